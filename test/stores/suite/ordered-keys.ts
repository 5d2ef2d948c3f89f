/** Tests numbers and tuples as keys, and the bounds of watches. */
import type { RingletError } from '../../../lib/index.ts';
import { recordKeyType } from '../../../lib/maps/api/internal.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, type Suite } from './fixture.ts';
import { nextOf } from './watches.ts';

const wrongType = { code: 'RINGLET_KEY_TYPE' };
const tuples = { keyType: ['string', 'number', 'number'] } as const;

export function testOrderedKeys(test: Suite): void {
  test('numbers as keys are sorted by value', async (t, { one, other, name }) => {
    const keys = [Number.MIN_SAFE_INTEGER, -2, -0.5, 0, 2, 10, Number.MAX_SAFE_INTEGER];
    const map = one.map<{ n: number }>(name, { keyType: 'number', indexes: { n: 'n' } });
    await map.setMany(keys.toReversed().map((n) => [n, { n }] as const));
    t.deepEqual(await listOf(other.map(name, { keyType: 'number' }).keys()), keys);
    t.deepEqual(await listOf(map.keys({ index: 'n', gt: 0 })), keys.slice(4));
    t.deepEqual(
      await listOf(map.keys({ gt: Number.NEGATIVE_INFINITY, lte: -2 })),
      keys.slice(0, 2),
    );
    t.deepEqual(await map.get(-0), { n: 0 });
    t.true((await one.maps()).includes(name));
    for (const key of [Number.NaN, Number.POSITIVE_INFINITY, '2', [2], 2n, null])
      await t.throwsAsync(map.set(key as never, { n: 1 }), wrongType);
    await t.throwsAsync(map.count({ prefix: 1 as never }), invalid);
    await t.throwsAsync(map.count({ group: 1 as never }), wrongType);
    t.is(await map.clear({ gte: 0, lt: 10 }), 2);
  });

  test('a clear deletes nothing if its bounds do not suit the keys', async (t, { one, name }) => {
    const [plain, numbers] = [one.map(name), one.map(name, { keyType: 'number' })];
    await plain.set(['a', '1'], 1);
    await t.throwsAsync(numbers.count({ lt: 100 }), wrongType);
    await t.throwsAsync(numbers.clear({ lt: 100 }), wrongType);
    await t.throwsAsync(plain.clear({ group: 'a', lt: ['a', undefined as never] }), wrongType);
    const any = one.map(name, { keyType: 'any' });
    await any.set(7, 1);
    await t.throwsAsync(plain.clear({ gte: 'z' }), wrongType);
    await any.setMany(['apple', 'pear'].map((fruit) => [[7, fruit], 1] as const));
    t.is(await any.clear({ group: 7, gt: 'b' }), 1);
    t.deepEqual(await listOf(any.keys({ prefix: [7] })), [[7, 'apple']]);
    t.is(await plain.clear(), 3);
  });

  test('a tuple can have eight parts of any type', async (t, { one, name }) => {
    const keyType = [
      'number',
      'bytes',
      'string',
      'number',
      'string',
      'bytes',
      'number',
      'string',
    ] as const;
    const map = one.map<number>(name, { keyType });
    const key = [7, Uint8Array.of(0, 1), 'a\0\x01', 0, '', Uint8Array.of(65), -1, 'é'] as const;
    await map.set(key, 1);
    t.deepEqual(await listOf(map.keys({ group: 7, prefix: Uint8Array.of(0) })), [key]);
    t.is(await map.count({ prefix: key.slice(0, 5) }), 1);
    t.is(await map.count({ prefix: [7, Uint8Array.of(0, 1), 'a'] }), 0);
  });

  test('a map with another `keyType` reports the type of the stored keys', async (t, {
    one,
    name,
  }) => {
    await one.map(name, tuples).set(['ann', 7, 2], 1);
    const message = /stored key \["ann", 7, 2\].*`keyType: \['string', 'number', 'number'\]`/;
    const others = [
      undefined,
      ['string', 'bytes'],
      ['string', 'number'],
      ['string', 'string', 'number'],
    ] as const;
    for (const keyType of others) {
      const map = one.map(name, { keyType });
      await t.throwsAsync(map.page(), { ...wrongType, message });
      await t.throwsAsync(listOf(map.keys({ group: 'ann' })), { ...wrongType, message });
    }
    await t.throwsAsync(one.map(name).set(7 as never, 1), { message: /`keyType: 'number'`/ });
    await recordKeyType(one.map(name), null);
    await one.map(name).set(['ann', '0007'], 2);
    await t.throwsAsync(one.map(name, tuples).page({ group: 'ann' }), wrongType);
    t.deepEqual(await listOf(one.map(name, { keyType: 'any' }).keys()), [
      ['ann', '0007'],
      ['ann', 7, 2],
    ]);
  });

  test('invalid leading parts are rejected before anything is deleted', async (t, {
    one,
    name,
  }) => {
    const map = one.map(name, tuples);
    await map.set(['ann', 7, 2], 1);
    for (const range of [
      { group: 'ann', prefix: 7 },
      { group: 'ann', lt: ['bob', 1, 1] },
    ])
      await t.throwsAsync(map.clear(range as never), invalid);
    const ranges = [
      { prefix: [] },
      { prefix: [7] },
      { group: 7 },
      { group: 'ann', gt: '7' },
      { lt: ['ann', 7, 2, 1] },
      { lte: ['ann', Number.NaN] },
    ];
    for (const range of ranges) await t.throwsAsync(map.clear(range as never), wrongType);
    t.is(await map.count(), 1);
  });

  test('a pair of strings accepts leading parts too', async (t, { one, name }) => {
    const map = one.map(name, { keyType: ['string', 'string'] });
    await map.setMany([
      [['ann', 'a'], 1],
      [['ann', 'ab'], 2],
      [['anna', 'a'], 3],
    ]);
    const counts = [
      { prefix: ['ann'] },
      { prefix: ['ann', 'a'] },
      { lte: ['ann'] },
      { prefix: 'ann' },
    ] as const;
    t.deepEqual(await Promise.all(counts.map((range) => map.count(range))), [2, 1, 2, 3]);
  });

  test.needing('transactions')(
    'errors have the key as it was written',
    async (t, { one, name }) => {
      const map = one
        .map<{ sku: string }>(name, tuples)
        .withIndexes({ sku: { fields: 'sku', unique: true } });
      await one.transaction([[map, ['ann', 7, 2]]], () => [{ sku: 'ink' }]);
      const error = await t.throwsAsync<new () => RingletError>(
        map.set(['bob', 1, 1], { sku: 'ink' }),
        {
          message: /Item \["bob",1,1\] .* as item \["ann",7,2\]/,
        },
      );
      t.deepEqual(error.conflictingKey, ['ann', 7, 2]);
      const failed = await t.throwsAsync(map.updateMany(() => ({ sku: {} as never })));
      t.like(failed, { key: ['ann', 7, 2] });
    },
  );

  test.needing('watches')(
    'a watch resumes after the last key that it has seen',
    async (t, { one, other, name }) => {
      const map = one.map<string>(name, { keyType: ['string', 'number'] });
      await map.setMany([2, 9, 10].map((id) => [['general', id], 'old'] as const));
      const theirs = other.map<string>(name, { keyType: ['string', 'number'] });
      await using changes = theirs.watch({
        group: 'general',
        gt: ['general', 9],
        lt: 100,
        initial: true,
      });
      await using none = theirs.watch({ gt: ['z'], lt: ['a'] });
      await none.ready;
      t.like(await nextOf(changes), { key: ['general', 10], isInitial: true });
      for (const key of [
        ['general', 9],
        ['general', 100],
        ['other', 11],
        ['general', 11],
      ] as const)
        await map.set(key, 'new');
      t.like(await nextOf(changes), { key: ['general', 11], value: 'new', isInitial: false });
      t.throws(() => map.watch({ key: ['general', 1], gt: 'a' }), invalid);
    },
  );
}
