/** Tests single items: their values, versions and keys, and concurrent changes. */
import { bytes, type ItemKey, string } from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, type Suite, upTo } from './fixture.ts';

const stale = { code: 'RINGLET_CONTEXT_STALE' };

export function testItems(test: Suite): void {
  test('a map reflects the latest set, add, update or delete', async (t, { both }) => {
    const [users, theirs] = both<{ name: string }>();
    t.is(await users.get('ann'), undefined);
    t.true(await users.add('ann', { name: 'Ann' }));
    t.false(await users.add('ann', { name: 'Bob' }));
    t.false(await theirs.add('ann', { name: 'Bob' }));
    t.deepEqual(await theirs.get('ann'), { name: 'Ann' });
    const changed = await theirs.update('ann', (ann) => ({ name: `${ann?.name} Lee` }));
    t.deepEqual([changed, await users.get('ann')], [{ name: 'Ann Lee' }, { name: 'Ann Lee' }]);
    await users.set('ann', { name: 'Eve' });
    t.true(await theirs.has('ann'));
    t.true(await theirs.delete('ann'));
    t.false(await theirs.delete('ann'));
    t.false(await users.has('ann'));
  });

  test("linearizability: a store sees another store's write that follows its own", async (t, {
    both,
  }) => {
    const [mine, theirs] = both<number>();
    const afterBoth = async (own: number | undefined, last: number | undefined) => {
      await mine.set('k', own ?? 0);
      if (own === undefined) await mine.delete('k');
      await (last === undefined ? theirs.delete('k') : theirs.set('k', last));
      return mine;
    };
    t.true(await (await afterBoth(1, undefined)).add('k', 2));
    t.false(await (await afterBoth(undefined, 1)).add('k', 2));
    t.false(await (await afterBoth(1, undefined)).delete('k'));
    t.true(await (await afterBoth(undefined, 1)).delete('k'));
    t.is(await (await afterBoth(1, 2)).get('k'), 2);
    const refuseOne = (value = 0) => {
      if (value === 1) throw new Error('an old value');
      return value + 1;
    };
    t.is(await (await afterBoth(1, 5)).update('k', refuseOne), 6);
    await (await afterBoth(1, 2)).set('k', 1);
    t.is(await theirs.get('k'), 1);
  });

  test('`ifVersion` rejects a change after any other write', async (t, { both }) => {
    const [mine, theirs] = both<string>();
    const first = await mine.set('k', 'a');
    t.deepEqual(await theirs.entry('k'), { value: 'a', version: first, expiresMs: null });
    // Writing the same value creates a new version.
    const second = await theirs.set('k', 'a', { ifVersion: first });
    t.not(second, first);
    t.like(await t.throwsAsync(mine.set('k', 'b', { ifVersion: first })), {
      ...stale,
      definite: true,
    });
    await t.throwsAsync(mine.delete('k', { ifVersion: first }), stale);
    await t.throwsAsync(mine.set('k', 'b', { ifVersion: 'no version' }), invalid);
    const third = await mine.set('k', 'c', { ifVersion: second });
    t.true(await theirs.delete('k', { ifVersion: third }));
    // A deleted key behaves like one that never existed.
    const none = await mine.entry('k');
    t.deepEqual(none, await mine.entry('nobody'));
    t.like(none, { value: undefined, expiresMs: undefined });
    await t.throwsAsync(mine.set('k', 'd', { ifVersion: third }), stale);
    t.false(await mine.delete('k', { ifVersion: none.version }));
    const again = await mine.set('k', 'a', { ifVersion: none.version });
    t.false([first, second, third].includes(again));
    await t.throwsAsync(theirs.set('k', 'e', { ifVersion: none.version }), stale);
  });

  test('linearizability: no concurrent update is lost', async (t, { both }) => {
    const maps = both<number>();
    const increase = (index: number) => maps[index % 2]!.update('k', (count = 0) => count + 1);
    const results = await Promise.all(upTo(30).map(increase));
    t.is(new Set(results).size, 30);
    t.is(await maps[0].get('k'), 30);
  });

  test('linearizability: exactly one of several concurrent adds, compare-and-sets or deletes succeeds', async (t, {
    both,
  }) => {
    const maps = both<number>();
    const [map] = maps;
    const race = async (call: (own: typeof map, index: number) => Promise<boolean>) => {
      const results = await Promise.all(upTo(6).map((index) => call(maps[index % 2]!, index)));
      t.is(results.filter(Boolean).length, 1);
      return results.indexOf(true);
    };
    for (let round = 0; round < 2; round++) {
      const adder = await race((own, index) => own.add('k', index));
      const { value, version: ifVersion } = await map.entry('k');
      t.is(value, adder);
      const replacer = await race((own, index) =>
        own.set('k', index, { ifVersion }).then(Boolean, ({ code }) => code !== stale.code),
      );
      t.is(await map.get('k'), replacer);
      await race((own) => own.delete('k'));
    }
  });

  test('the changes of one store are applied in the order of their calls', async (t, { both }) => {
    const [mine, theirs] = both<string>();
    const append = (letter: string) => mine.update('k', (text = '') => text + letter);
    await Promise.all([append('a'), mine.delete('k'), mine.add('k', 'b'), append('c')]);
    t.is(await theirs.get('k'), 'bc');
    await Promise.all([append('d'), mine.set('k', 'e'), mine.set('k', 'f'), append('g')]);
    t.is(await theirs.get('k'), 'fg');
  });

  test('the last call of an update callback receives the current item', async (t, {
    both,
    traits,
  }) => {
    const [mine, theirs] = both<number>();
    await mine.set('k', 1);
    await theirs.set('k', 2);
    const seen: number[] = [];
    await mine.update('k', (value) => seen.push(value!));
    t.deepEqual(traits.decidesOnce ? seen : seen.slice(-1), [2]);
  });

  test('an update callback that throws writes nothing', async (t, { one, both }) => {
    const [jobs] = both<{ owner: string }>();
    const version = await jobs.set('job', { owner: 'ann' });
    for (const refusal of [new TypeError('taken'), { reason: 'taken' }]) {
      const refuse = () => {
        throw refusal;
      };
      t.is(await jobs.update('job', refuse).catch((error) => error), refusal);
      t.is(await one.transaction([[jobs, 'job']], refuse).catch((error) => error), refusal);
    }
    const empty = jobs.update('job', (() => {}) as never);
    await t.throwsAsync(empty, { message: /returned undefined/ });
    const slow = jobs.update('job', (async () => ({ owner: 'bob' })) as never);
    await t.throwsAsync(slow, {
      message:
        'update(): the callback must be synchronous, but it returned a Promise. Do the asynchronous work first, then call update() with a synchronous callback.',
    });
    t.like(await jobs.entry('job'), { value: { owner: 'ann' }, version });
  });

  test("an update callback receives the item's version and expiry only with withEntry", async (t, {
    one,
    both,
  }) => {
    const [map] = both<number>();
    const items = [[map, 'a']] as const;
    const increase = (count = 0, by = 1) => count + by;
    const increaseAll = ([count]: [number | undefined], by = 1): [number] => [increase(count, by)];
    t.is(await map.update('a', increase), 1);
    t.is(await map.update('a', increase, { withEntry: false }), 2);
    t.deepEqual(await one.transaction(items, increaseAll), [3]);
    t.deepEqual(await one.transaction(items, increaseAll, { withEntries: false }), [4]);

    const entry = await map.entry('a');
    const found: unknown[] = [];
    const keep = (_: unknown, given: unknown) => {
      found.push(given);
      return 4;
    };
    await one.transaction(items, (_, [given]) => [keep(_, given)], { withEntries: true });
    await map.update('a', keep, { withEntry: true });
    t.deepEqual(found, [entry, entry]);

    const message = /^Invalid with(Entry|Entries): got 1, expected true or false/;
    await t.throwsAsync(map.update('a', increase, { withEntry: 1 as never }), { message });
    const wrong = one.transaction(items, increaseAll, { withEntries: 1 as never });
    await t.throwsAsync(wrong, { message });
  });

  test('an empty value is distinct from a missing item', async (t, { both }) => {
    const [mine, theirs] = both({ codec: string });
    t.true(await mine.add('k', ''));
    t.false(await theirs.add('k', 'x'));
    t.deepEqual(await theirs.getMany(['k']), ['']);
    t.deepEqual(await listOf(theirs.entries()), [['k', '']]);
    t.deepEqual(await both({ codec: bytes })[1].get('k'), new Uint8Array());
    t.true(await theirs.delete('k'));
  });

  test('mutating a buffer after a call does not change the item', async (t, { both }) => {
    const [mine, theirs] = both({ codec: bytes });
    const value = Uint8Array.of(1, 2);
    const written = mine.set('k', value);
    value.fill(7);
    await written;
    (await mine.get('k'))!.fill(8);
    const spoil = (found: Uint8Array | undefined) => {
      found!.fill(9);
      throw new Error('refused');
    };
    await t.throwsAsync(mine.update('k', spoil), { message: 'refused' });
    (await mine.update('k', (found) => Uint8Array.of(...found!, 3))).fill(6);
    await mine.update('k', (found) => Uint8Array.of(...found!, 4));
    t.deepEqual(await theirs.get('k'), Uint8Array.of(1, 2, 3, 4));
  });

  test('a value that another codec cannot read can still be deleted', async (t, { both }) => {
    const [[texts], [, values]] = [both({ codec: string }), both()];
    await texts.set('k', '{no JSON');
    const unreadable = { code: 'RINGLET_VALUE_UNREADABLE' };
    await t.throwsAsync(values.get('k'), unreadable);
    await t.throwsAsync(values.getMany(['none', 'k']), { ...unreadable, message: /^keys\[1\]/ });
    await t.throwsAsync(values.update('k', String), unreadable);
    t.deepEqual(await listOf(values.keys()), ['k']);
    t.true(await values.delete('k'));
  });

  test('the largest value fits with the longest key and map name', async (t, stores) => {
    const { one, other, name, traits } = stores;
    const open = (store: typeof one) => store.map(name.padEnd(64, 'n'), { codec: string });
    const [mine, theirs] = [open(one), open(other)];
    const [key, value] = ['k'.repeat(1024), 'v'.repeat(traits.valueBytesMax)];
    await mine.set(key, value, { ttlMs: 1e12 / 2 });
    t.true((await theirs.get(key)) === value);
    const error = await t.throwsAsync(mine.set('k', `${value}v`));
    t.like(error, { code: 'RINGLET_VALUE_TOO_LARGE', definite: true });
    t.true(await theirs.delete(key));
  });

  test('a key that exceeds the size limit is rejected, never truncated', async (t, {
    both,
    traits,
  }) => {
    const [mine, theirs] = both<number>();
    const tooLarge = { code: 'RINGLET_KEY_TOO_LARGE' };
    await t.throwsAsync(mine.set('k'.repeat(1025), 1), tooLarge);
    await t.throwsAsync(mine.set('', 1), { code: 'RINGLET_KEY_EMPTY' });
    const cases: [key: ItemKey, wholeBytes: number][] = [
      ['\0'.repeat(512), 1024],
      ['\0'.repeat(513), 1026],
      [['g'.repeat(511), 'k'.repeat(511)], 1024],
      [['g'.repeat(511), 'k'.repeat(512)], 1025],
      [['g'.repeat(1024), 'k'.repeat(1024)], 2050],
      ['é'.repeat(512), 1024],
    ];
    const stored: ItemKey[] = [];
    for (const [key, wholeBytes] of cases) {
      if (wholeBytes > traits.wholeKeyBytesMax) {
        const message = new RegExp(
          `${wholeBytes} bytes, and the limit .* is ${traits.wholeKeyBytesMax}`,
        );
        await t.throwsAsync(mine.set(key, 1), { ...tooLarge, message });
      } else if (await mine.add(key, 1)) stored.push(key);
    }
    t.deepEqual(await listOf(theirs.keys()), stored);
  });

  test('a single-replica read eventually returns the latest write', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    await mine.set(['g', 'k'], 1);
    for (const copy of ['any', 'oldest'] as const) {
      await askUntil(() => theirs.has(['g', 'k'], { copy }));
      await askUntil(async () => (await theirs.entry(['g', 'k'], { copy })).value === 1);
      await askUntil(async () => (await theirs.getMany([['g', 'k']], { copy }))[0] === 1);
      await askUntil(async () => (await listOf(theirs.keys({ copy }))).length === 1);
    }
    await t.throwsAsync(mine.get('k', { copy: 'new' as 'any' }), invalid);
  });

  test('`coordinator` must name a node if the store has nodes', async (t, { both, traits }) => {
    const [map] = both<number>();
    await map.set('k', 1, { coordinator: 'b' });
    t.is(await map.get('k', { coordinator: 'c' }), 1);
    const unknown = map.set('k', 2, { coordinator: 'nobody' });
    await (traits.hasNodes ? t.throwsAsync(unknown) : t.notThrowsAsync(unknown));
    await t.throwsAsync(map.get('k', { coordinator: 'a', copy: 'any' }), invalid);
  });

  test('maps are independent, and are listed while they contain an item', async (t, {
    one,
    other,
    name,
  }) => {
    const names = ['', '/0', '/0#1', 'A', 'a\né'].map((end) => name + end);
    const listed = async () => (await other.maps()).filter((found) => found.startsWith(name));
    await Promise.all(names.map((own) => one.map(own).set('k', own)));
    await one.map(`${name}unused`, { indexes: { a: 'a' } }).count({ index: 'a' });
    await one.map(`${name}ended`).set('k', 1, { expiresMs: Date.now() - 1 });
    t.deepEqual(await listed(), names);
    for (const own of names) t.deepEqual(await listOf(other.map(own).values()), [own]);
    await one.map(name).delete('k');
    t.deepEqual(await listed(), names.slice(1));
    t.throws(() => one.map(''), invalid);
    t.throws(() => one.map('n'.repeat(65)), invalid);
  });
}
