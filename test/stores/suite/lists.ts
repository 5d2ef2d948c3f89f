/** Tests scans, `count` and `clear` on groups, ranges and pages. */
import type { ItemKey, ItemListOptions } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { HOUR_MS, invalid, keyAt, numbered, type Suite, upTo } from './fixture.ts';

const withNumbers = <Key>(keys: readonly Key[]) => keys.map((key, index) => [key, index] as const);

export function testLists(test: Suite): void {
  test('a scan of a group returns only its items, in order', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    const groups = ['a\0', 'a\0b', 'ann', 'ann\0\x01x', 'anna', 'é'];
    const keysIn = (group: string, keys = ['\0', '1', '10', '2', '3']) =>
      keys.map((key) => [group, key] as const);
    const keys: ItemKey[] = groups.flatMap((group) => [group, ...keysIn(group)]);
    await mine.setMany(withNumbers(keys).reverse());
    t.deepEqual(await listOf<unknown>(theirs.entries()), withNumbers(keys));
    for (const group of groups) {
      t.deepEqual(await listOf(theirs.keys({ group })), keysIn(group));
      const some = theirs.keys({ group, gte: '1', lt: '3', reverse: true });
      t.deepEqual(await listOf(some), keysIn(group, ['2', '10', '1']));
    }
    t.deepEqual(await listOf(theirs.keys({ gt: 'a\0b', lt: 'ann', prefix: 'a' })), keysIn('a\0b'));
    t.is(await theirs.count({ group: 'ann', prefix: '1' }), 2);
    t.is(await theirs.count({ group: 'an' }), 0);
    await mine.delete(['ann', '2']);
    const left = await listOf(theirs.keys({ group: 'ann', limit: 4 }));
    t.deepEqual(left, keysIn('ann', ['\0', '1', '10', '3']));
  });

  test('bounds, `limit` and `reverse` can be combined', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    await mine.setMany(withNumbers(['a', 'b', 'ba', 'bb', 'c']));
    const cases: [ItemListOptions, number[]][] = [
      [{ gt: 'b' }, [2, 3, 4]],
      [{ gte: 'b', lt: 'c' }, [1, 2, 3]],
      [{ lte: 'ba' }, [0, 1, 2]],
      [{ prefix: 'b', gt: 'b' }, [2, 3]],
      [{ prefix: '', gte: '' }, [0, 1, 2, 3, 4]],
      [{ prefix: 'b', gte: 'c' }, []],
      [{ gt: 'c', lt: 'a' }, []],
      [{ gte: 'b', lt: 'b' }, []],
      [{ lt: '' }, []],
    ];
    for (const [bounds, expected] of cases) {
      const list = (more: ItemListOptions) => listOf(theirs.values({ ...bounds, ...more }));
      const about = JSON.stringify(bounds);
      t.deepEqual(await list({}), expected, about);
      t.deepEqual(
        await list({ reverse: true, limit: 2 }),
        expected.toReversed().slice(0, 2),
        about,
      );
    }
    t.deepEqual(await listOf(theirs.values({ limit: 0 })), []);
    await t.throwsAsync(listOf(theirs.values({ limit: -1 })), invalid);
  });

  test('binary keys are sorted by their bytes', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    const lists = [[0], [0, 0], [0, 1], [0, 255], [1], [127], [128], [255], [255, 0], [255, 255]];
    const keys = lists.map((list) => Uint8Array.from(list));
    const group = Uint8Array.of(255, 255, 255);
    await mine.setMany(withNumbers([...keys, ...keys.map((key) => [group, key] as const)]));
    const values = (options: ItemListOptions) => listOf(theirs.values(options));
    t.deepEqual(await values({}), upTo(20));
    t.deepEqual(await values({ reverse: true }), upTo(20).reverse());
    t.deepEqual(await theirs.getMany(await listOf(theirs.keys())), upTo(20));
    t.deepEqual(await values({ prefix: Uint8Array.of(0) }), [0, 1, 2, 3]);
    t.deepEqual(await values({ prefix: Uint8Array.of(255) }), upTo(20).slice(7));
    t.deepEqual(await values({ gt: keys[3], lte: keys[7] }), [4, 5, 6, 7]);
    t.deepEqual(await values({ group, prefix: Uint8Array.of(0), reverse: true }), [13, 12, 11, 10]);
    t.deepEqual(await values({ group, prefix: Uint8Array.of(255) }), [17, 18, 19]);
  });

  test('a scan can resume after the last key of another, even within a group', async (t, stores) => {
    const [mine, theirs] = stores.both<number>();
    const long = 'k'.repeat(511);
    const inGroup = (group: string): ItemKey[] => ['\0', long, 'x'].map((key) => [group, key]);
    const longest = ['y', 'z'].map((last) => last.padStart(1024, 'z'));
    const all = [...['a', 'a\0', long].flatMap((one) => [one, ...inGroup(one)]), ...longest];
    await mine.setMany(withNumbers(all));
    const list = (bounds: ItemListOptions) => listOf(theirs.keys(bounds));
    for (const [index, key] of all.entries()) {
      t.deepEqual(await list({ gt: key, limit: 2 }), all.slice(index + 1, index + 3));
      t.deepEqual(await list({ lt: key, reverse: true, limit: 1 }), all.slice(0, index).slice(-1));
    }
    const [last] = longest;
    t.deepEqual(await list({ gte: last, lte: last }), [last]);
    t.deepEqual(await list({ prefix: last }), [last]);
    // In a group the bounds may be keys as they are listed, or without the group.
    const ofGroup = (bounds: ItemListOptions) => list({ group: 'a', ...bounds });
    const own = inGroup('a');
    for (const bound of [own[1], long]) {
      t.deepEqual(await ofGroup({ gt: bound }), own.slice(2));
      t.deepEqual(await ofGroup({ gte: bound, lte: bound }), [own[1]]);
      t.deepEqual(await ofGroup({ lt: bound }), own.slice(0, 1));
    }
    t.deepEqual(await ofGroup({ gt: 'k'.repeat(1024), lt: 'z'.repeat(1024) }), own.slice(2));
    await t.throwsAsync(ofGroup({ gt: ['b', 'x'] }), {
      ...invalid,
      message: /gt: got an array, expected a key in the group "a"/,
    });
  });

  test('a scan returns the versions and expiry times of items', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    const expiresMs = Date.now() + HOUR_MS;
    const versions = await Promise.all([mine.set('a', 1, { expiresMs }), mine.set(['a', 'x'], 2)]);
    t.deepEqual(await listOf(theirs.items()), [
      { key: 'a', value: 1, version: versions[0], expiresMs },
      { key: ['a', 'x'], value: 2, version: versions[1], expiresMs: null },
    ]);
  });

  test('a scan returns the right items across page boundaries and long runs of tombstones', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<number>();
    // The items of a group are in one partition, whose first page has 128 items.
    const group = 'g';
    await mine.setMany(numbered(140).map(([key, value]) => [[group, key], value] as const));
    await mine.setMany([
      ['a', -1],
      ['z', 140],
    ]);
    const values = (options: ItemListOptions) => listOf(theirs.values(options));
    t.deepEqual(await values({}), [-1, ...upTo(141)]);
    t.deepEqual(await values({ group, reverse: true, limit: 130 }), upTo(140).slice(10).reverse());
    t.is(await mine.clear({ group, gt: keyAt(0), lt: keyAt(138) }), 137);
    t.deepEqual(await values({ group, limit: 2 }), [0, 138]);
    t.deepEqual(await values({ reverse: true, lt: [group, keyAt(138)], limit: 1 }), [0]);
    t.is(await theirs.count(), 5);
  });

  test('a scan returns each item that exists throughout, despite concurrent changes', async (t, {
    both,
  }) => {
    const [mine, theirs] = both<number>();
    await mine.setMany(numbered(6));
    const found: ItemKey[] = [];
    for await (const key of mine.keys({ prefix: 'k' })) {
      found.push(key);
      await Promise.all([mine.delete(key), theirs.set(`a${key}`, 1), theirs.set(keyAt(5), 9)]);
    }
    t.deepEqual(found, upTo(6).map(keyAt));
  });

  test('`clear` deletes a group or a range, and counts each item once', async (t, { both }) => {
    const [mine, theirs] = both<number>();
    await mine.setMany([...numbered(12), ['g', 12], [['g', 'a'], 13], [['g', 'b'], 14]]);
    t.is(await mine.clear({ group: 'g' }), 2);
    t.is(await mine.clear({ prefix: 'k01' }), 2);
    t.is(await mine.clear({ gte: keyAt(1), lte: keyAt(2) }), 2);
    t.deepEqual(await listOf(theirs.values()), [12, 0, 3, 4, 5, 6, 7, 8, 9]);
    const [own, others] = await Promise.all([mine.clear(), theirs.clear()]);
    t.is(own + others, 9);
    t.is(await mine.count(), 0);
  });

  test('`clear` deletes nothing if a bound is undefined', async (t, { both }) => {
    const [map] = both<number>();
    await map.set(['ann', '1'], 1);
    for (const options of [{ group: undefined }, { group: 'ann', prefix: undefined }]) {
      await t.throwsAsync(map.clear(options), invalid);
    }
    t.is(await map.clear({ timeoutMs: undefined, signal: undefined }), 1);
  });

  test('the name of a group is not accepted in place of scan options', async (t, { both }) => {
    const [map] = both<number>();
    const group: object = 'ann' as never;
    const refused = { ...invalid, message: /options: got "ann", expected a plain/ };
    for (const list of [map.entries(group), map.items(group), map.keys(group), map.values(group)]) {
      await t.throwsAsync(listOf<unknown>(list), refused);
    }
    await t.throwsAsync(map.count(group), refused);
    await t.throwsAsync(map.count({ limit: 1 } as never), { code: 'RINGLET_OPTION_UNKNOWN' });
  });
}
