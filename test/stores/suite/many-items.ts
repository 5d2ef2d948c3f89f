/** Tests `setMany` and `getMany`. */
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
    await t.throwsAsync(map.setMany(null as never), { name: 'TypeError' });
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
