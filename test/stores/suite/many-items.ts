/** Tests `setMany` and `getMany`. */
import { Readable } from 'node:stream';
import type { ItemKey } from '../../../lib/index.ts';
import { HOUR_MS, invalid, keyAt, numbered, type Suite, upTo } from './fixture.ts';

export function testManyItems(test: Suite): void {
  test('`setMany` and `getMany` write and read more than 100 items in one call', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<unknown>();
    await theirs.setMany([
      [keyAt(3), 'old'],
      [keyAt(105), 'old'],
    ]);
    await mine.setMany(numbered(110).values());
    t.is(await theirs.count({ prefix: 'k0' }), 100);
    t.deepEqual(await theirs.getMany(upTo(111).map(keyAt)), [...upTo(110), undefined]);
    t.deepEqual(await theirs.getMany([keyAt(9), 'none', keyAt(0), keyAt(0)]), [9, undefined, 0, 0]);
    const expiresMs = Date.now() + HOUR_MS;
    const later = new Map<ItemKey, string>().set(keyAt(0), 'new').set(['g', 'a'], 'new');
    await theirs.setMany(later, { expiresMs });
    for (const key of later.keys()) t.like(await mine.entry(key), { value: 'new', expiresMs });
    await mine.setMany([]);
    t.deepEqual(await mine.getMany([]), []);
  });

  test('in `setMany`, the later of two entries with the same key wins', async (t, { both }) => {
    const [map] = both<number>();
    await map.set('a', 0);
    await map.setMany([...'abaab'].map((key, index) => [key, index] as const));
    t.is(await map.update('a', (value = 0) => value + 10), 13);
    t.is(await map.get('b'), 4);
  });

  test("an invalid entry stops `setMany`, and the error has the entry's index", async (t, {
    both,
  }) => {
    const [map] = both<unknown>();
    const cases: [string, readonly [string, unknown]][] = [
      ['RINGLET_VALUE_TYPE', ['b', () => {}]],
      ['RINGLET_KEY_EMPTY', ['', 1]],
      ['RINGLET_KEY_TOO_LARGE', ['k'.repeat(1025), 1]],
    ];
    for (const [code, bad] of cases) {
      const first = map.setMany([bad, ['c', 1]]);
      t.like(await t.throwsAsync(first, { message: /^entries\[0\]: / }), { code, definite: true });
      const second = map.setMany([['a', 1], bad, ['c', 1]]);
      t.like(await t.throwsAsync(second, { message: /^entries\[1\]: / }), {
        code,
        definite: false,
      });
    }
    t.false(await map.has('c'));
    const message = /^keys\[1\]: /;
    await t.throwsAsync(map.getMany(['a', '']), { code: 'RINGLET_KEY_EMPTY', message });
    await t.throwsAsync(map.setMany(null as never), { code: 'RINGLET_OPTION_INVALID' });
    await t.throwsAsync(map.setMany(['ab'] as never), {
      ...invalid,
      message: /^entries\[0\]: Invalid entry: got "ab", expected a \[key, value\]/,
    });
  });

  test('an entry that the store rejects in `setMany` is also identified by its index', async (t, {
    both,
    traits,
  }) => {
    const [map] = both<unknown>({ indexes: { a: 'a' } });
    const unordered = map.setMany(Object.entries({ a: { a: 1 }, b: { a: {} } }));
    const error = await t.throwsAsync(unordered, { message: /^entries\[1\]: / });
    t.like(error, { code: 'RINGLET_VALUE_TYPE', definite: false });
    if (traits.wholeKeyBytesMax > 2050) return;
    const long = ['g'.repeat(1024), 'k'.repeat(1024)] as const;
    const tooLarge = { code: 'RINGLET_KEY_TOO_LARGE', message: /^(entries|keys)\[1\]: / };
    await t.throwsAsync(map.setMany(['a', long].map((key) => [key, 1] as const)), tooLarge);
    await t.throwsAsync(map.getMany(['a', long]), tooLarge);
  });

  test('`setMany` writes a stream in order, and says how far it got if the stream fails', async (t, {
    both,
  }) => {
    const [map] = both<unknown>();
    async function* stream(count: number, end: () => [string, unknown]) {
      for (const index of upTo(count)) yield [keyAt(index % 5), index] as const;
      yield end();
    }
    await map.setMany(stream(10, () => ['last', 1]));
    t.deepEqual(await map.getMany([keyAt(0), keyAt(4), 'last']), [5, 9, 1]);
    const cause = new Error('connection lost');
    const broken = stream(3, () => {
      throw cause;
    });
    const message = /connection lost\. The call stopped after writing the first 3 entries/;
    const error = await t.throwsAsync(map.setMany(broken), { message });
    t.like(error, { code: 'RINGLET_CALLBACK_FAILED', cause, definite: false, completedCount: 3 });
    t.deepEqual(await map.getMany(upTo(4).map(keyAt)), [0, 1, 2, 8]);
    const empty = await t.throwsAsync(map.setMany(stream(0, () => ['', 1])));
    t.like(empty, { code: 'RINGLET_KEY_EMPTY', definite: true });
  });

  test('`setMany` rethrows the error of a generator with the number of stored entries', async (t, {
    both,
  }) => {
    const [map] = both<unknown>({ indexes: { a: 'a' } });
    function* failing(error: Error, ...values: unknown[]) {
      for (const [index, a] of values.entries()) yield [keyAt(index), { a }] as const;
      throw error;
    }
    const own = Object.assign(new Error('bad row'), { code: 'CSV' });
    await t.throwsAsync(map.setMany(failing(own, 1, 2, 3)), { is: own });
    t.like(own, { message: 'bad row', code: 'CSV', completedCount: 3 });
    t.is(await map.count(), 3);
    // The index rejects the first entry after the generator has thrown.
    await t.throwsAsync(map.setMany(failing(own, {}, 2)), { is: own });
    t.like(own, { completedCount: 0 });
    const taken = Object.assign(new Error('taken'), { completedCount: 7 });
    for (const error of [Object.freeze(new Error('frozen')), taken])
      await t.throwsAsync(map.setMany(failing(error, 1)), { is: error });
    t.is(taken.completedCount, 7);
  });

  test('`setMany` rejects entries that are not iterable', async (t, { both }) => {
    const [map] = both<unknown>();
    for (const entries of [{ a: 1 }, 5, undefined, Promise.resolve([]), function* () {}])
      await t.throwsAsync(map.setMany(entries as never), { code: 'RINGLET_OPTION_INVALID' });
  });

  test('`setMany` reports the index of a streamed entry that is invalid or rejected', async (t, {
    both,
  }) => {
    const [map] = both<unknown>({ indexes: { a: 'a' } });
    for (const bad of [undefined, { a: {} }]) {
      const stream = Readable.from(Object.entries({ a: { a: 1 }, b: { a: 2 }, c: bad }));
      const expected = { code: 'RINGLET_VALUE_TYPE', message: /^entries\[2\]: / };
      t.like(await t.throwsAsync(map.setMany(stream), expected), { definite: false });
    }
  });

  test('`setMany` writes an entry while its stream is idle, and can then be aborted', async (t, {
    both,
  }) => {
    const [map] = both<number>();
    const controller = new AbortController();
    async function* stream() {
      yield ['a', 1] as const;
      while (!(await map.has('a')));
      controller.abort();
      await new Promise(() => {});
    }
    const error = await t.throwsAsync(map.setMany(stream(), { signal: controller.signal }));
    t.like(error, { code: 'RINGLET_ABORTED', definite: false });
  });

  test('`setMany` closes a generator that it does not exhaust', async (t, { both }) => {
    const [map] = both<unknown>();
    let isClosed = false;
    function* entries() {
      try {
        yield* Object.entries({ a: 1, b: undefined, c: 1 });
      } finally {
        isClosed = true;
      }
    }
    await t.throwsAsync(map.setMany(entries()), { message: /^entries\[1\]/ });
    t.true(isClosed);
  });
}
