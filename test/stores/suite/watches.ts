/**
 * Tests `map.watch`. To show that nothing else was reported, a test makes a final change and
 * expects that change next.
 */
import { type ItemChanges, type ItemKey, type MapKey, string } from '../../../lib/index.ts';
import { within } from '../../helpers/runner/ask-until.ts';
import { HOUR_MS, invalid, itemsOf, keyAt, numbered, type Suite, upTo } from './fixture.ts';

export async function nextOf<T, K extends MapKey>(changes: ItemChanges<T, K>) {
  const { value } = await within(changes.next(), () => 'the last change');
  if (value === undefined) throw new Error('the watch has ended');
  return value;
}

/** Returns the next changes, each formatted as its key, old value and new value. */
async function told<T>(changes: ItemChanges<T>, count: number): Promise<string[]> {
  const texts: string[] = [];
  while (texts.length < count) {
    const { key, before = '-', value = '-' } = await nextOf(changes);
    texts.push(`${key} ${before}>${value}`);
  }
  return texts;
}

export function testWatches(suite: Suite): void {
  const test = suite.needing('watches');

  test('a watch delivers the changes of an item in order, with the previous value', async (t, stores) => {
    const [mine, theirs] = stores.both<number>();
    await mine.set('a', 1);
    await using changes = mine.watch();
    await Promise.all([mine.set('a', 2), mine.set('a', 3)]);
    await stores.one.map(`${stores.name}other`).set('a', 9);
    await theirs.update('a', (value = 0) => value + 1);
    await theirs.add('a', 9);
    await theirs.delete('a');
    await mine.delete('a');
    await mine.set('a', 9, { expiresMs: Date.now() - 1000 });
    const expiresMs = Date.now() + HOUR_MS;
    const version = await theirs.set('a', 5, { expiresMs });
    t.deepEqual(await told(changes, 3), ['a 1>2', 'a 2>3', 'a 3>4']);
    const common = { key: 'a', isInitial: false };
    t.deepEqual(await nextOf(changes), { ...common, ...(await mine.entry('none')), before: 4 });
    const last = { ...common, value: 5, version, expiresMs, before: undefined };
    t.deepEqual(await nextOf(changes), last);
  });

  test('a watch receives the changes of another store from its start', async (t, {
    both,
    traits,
  }) => {
    const [mine, theirs] = both({ codec: string });
    for (const read of [() => mine.has('a'), () => mine.getMany(['b']), () => mine.count()]) {
      await theirs.set('a', 'old');
      await using changes = mine.watch();
      if (!traits.watchesAtOnce) await read();
      await theirs.set('a', '');
      await theirs.delete('a');
      t.deepEqual(await told(changes, 2), ['a old>', 'a >-']);
    }
  });

  suite.needing('transactions', 'watches')(
    'a watch reports each item that a transaction changes, but no index entries',
    async (t, { other, both }) => {
      const [mine, theirs] = both<{ v: number }>({ indexes: { v: 'v' } });
      await mine.setMany(['a', 'b'].map((key) => [key, { v: 1 }] as const));
      await using changes = mine.watch();
      await changes.ready;
      const items = itemsOf(theirs, ['a', 'b', 'c', 'd']);
      await other.transaction(items, ([, b]) => [undefined, b, { v: 2 }, undefined]);
      const keys = [(await nextOf(changes)).key, (await nextOf(changes)).key];
      t.deepEqual(keys.sort(), ['a', 'c']);
      await theirs.set('b', { v: 3 });
      t.like(await nextOf(changes), { key: 'b', before: { v: 1 }, value: { v: 3 } });
    },
  );

  test('a watch can be restricted to a key, a group or a prefix', async (t, { one, name }) => {
    const map = one.map<number>(`${name}é/1`);
    const binary = Uint8Array.of(255, 0);
    const cases = [
      [{ key: 'ann' }, 'ann'],
      [{ key: ['ann', 'x1'] }, 'ann,x1'],
      [{ group: 'ann' }, 'ann,x1 ann,y'],
      [{ group: 'ann', prefix: 'x' }, 'ann,x1'],
      [{ prefix: 'an' }, 'ann ann,x1 ann,y anna'],
      [{ prefix: Uint8Array.of(255) }, '255,0'],
    ] as const;
    const watches = cases.map(([options]) => map.watch(options));
    t.teardown(async () => void (await Promise.all(watches.map((changes) => changes.return()))));
    const keys: ItemKey[] = [
      'ann',
      ['ann', 'x1'],
      ['ann', 'y'],
      'bob',
      ['bob', 'x1'],
      'anna',
      binary,
    ];
    for (const round of [1, 2]) {
      await map.setMany(keys.map((key) => [key, round] as const));
      for (const [index, [, wanted]] of cases.entries()) {
        const expected = wanted.split(' ').map((key) => `${key} ${round - 1 || '-'}>${round}`);
        t.deepEqual((await told(watches[index]!, expected.length)).sort(), expected);
      }
    }
    t.throws(() => map.watch({ key: 'a', group: 'b' }), invalid);
    t.throws(() => map.watch({ key: 'a', prefix: 'b' }), invalid);
    t.throws(() => map.watch({ initial: 1 as never }), invalid);
  });

  test('a watch with `initial` first reports the existing items', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    const keys: ItemKey[] = ['g', ['g', 'a'], ['g', 'deleted'], ['h', 'a']];
    await theirs.setMany(keys.map((key) => [key, 1] as const));
    await theirs.delete(['g', 'deleted']);
    await using changes = mine.watch({ group: 'g', initial: true });
    const first = { key: ['g', 'a'], ...(await mine.entry(['g', 'a'])), before: undefined };
    t.deepEqual<unknown, unknown>(await nextOf(changes), { ...first, isInitial: true });
    await theirs.set(['g', 'deleted'], 2);
    t.like(await nextOf(changes), { before: undefined, value: 2, isInitial: false });
  });

  test('a watch that starts during concurrent writes misses no change', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    const [keyCount, last] = [4, 15];
    await theirs.setMany(numbered(keyCount).map(([key]) => [key, 0] as const));
    const read = async () => {
      const known = new Map<ItemKey, number>();
      await using changes = mine.watch({ initial: true });
      while ([...known.values()].filter((value) => value === last).length < keyCount) {
        const { key, before, value, isInitial } = await nextOf(changes);
        // An item that is being written may come as that change instead.
        if (known.has(key))
          t.deepEqual([before, value, isInitial], [known.get(key), before! + 1, false]);
        known.set(key, value!);
      }
    };
    const readers: Promise<void>[] = [];
    const write = async (index: number) => {
      for (let count = 1; count <= last; count++) {
        if (count === 2 + 3 * index) readers.push(read());
        readers.at(-1)?.catch(() => {});
        await theirs.set(keyAt(index), count);
      }
    };
    await Promise.all(upTo(keyCount).map(write));
    await Promise.all(readers);
    t.is(readers.length, keyCount);
  });

  test('a later watch receives no earlier changes, and outlives the first watch', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<number>();
    await using first = mine.watch();
    await mine.set('a', 1);
    await theirs.set('a', 2);
    await using second = mine.watch();
    await mine.set('a', 3);
    t.deepEqual(await told(first, 3), ['a ->1', 'a 1>2', 'a 2>3']);
    await first.return();
    t.true((await first.next()).done);
    await theirs.set('a', 4);
    t.deepEqual(await told(second, 2), ['a 2>3', 'a 3>4']);
    await second.return();
    // The same holds for a watch that starts after all others have closed.
    await theirs.set('a', 5);
    await using third = mine.watch();
    await mine.set('a', 6);
    t.deepEqual(await told(third, 1), ['a 5>6']);
  });

  test('`latestOnly` coalesces the unread changes of a slow consumer', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    await mine.set('a', 0);
    await using slow = mine.watch({ latestOnly: true });
    await using quick = mine.watch();
    await Promise.all([slow.ready, quick.ready]);
    await theirs.set('passing', 1);
    await theirs.delete('passing');
    for (const value of [1, 2, 3]) await theirs.set('a', value);
    await told(quick, 5);
    t.deepEqual(await told(slow, 1), ['a 0>3']);
    await theirs.set('a', 4);
    t.deepEqual(await told(slow, 1), ['a 3>4']);
  });

  test('each watch reports an expired item once', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    await using own = mine.watch();
    await using others = theirs.watch();
    await others.ready;
    await mine.set('a', 1, { ttlMs: 1 });
    for (const changes of [own, others]) t.deepEqual(await told(changes, 2), ['a ->1', 'a 1>-']);
    // The expiry of a value is reported before the write that replaces it.
    await mine.set('a', 2, { ttlMs: 1 });
    while (!(await theirs.add('a', 3)));
    const expected = ['a ->2', 'a 2>-', 'a ->3'];
    for (const changes of [own, others]) t.deepEqual(await told(changes, 3), expected);
  });

  test('a watch reports the expiry of an item that was written before the watch started', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<number>();
    for (const initial of [false, true]) {
      // On a busy machine, the item may expire before the watch starts. The next attempt then doubles the
      // TTL.
      for (let ttlMs = 150; ; ttlMs *= 2) {
        const key = `${initial} ${ttlMs}`;
        await theirs.set(key, 1, { ttlMs });
        await using changes = mine.watch({ key, initial });
        await changes.ready;
        if (!(await mine.has(key))) continue;
        const expected = [`${key} ->1`, `${key} 1>-`].slice(initial ? 0 : 1);
        t.deepEqual(await told(changes, expected.length), expected);
        break;
      }
    }
  });

  test('a signal aborts one watch with an error, and does not affect other watches', async (t, {
    both,
  }) => {
    const [map] = both<number>();
    const aborter = new AbortController();
    const { signal } = aborter;
    await using lasting = map.watch();
    const changes = map.watch({ signal });
    await map.set('a', 1);
    await nextOf(changes);
    const waiting = changes.next();
    aborter.abort();
    await t.throwsAsync(waiting, { code: 'RINGLET_ABORTED' });
    await t.throwsAsync(map.watch({ signal, initial: true }).next(), { code: 'RINGLET_ABORTED' });
    await map.set('a', 2);
    t.deepEqual(await told(lasting, 2), ['a ->1', 'a 1>2']);
  });
}
