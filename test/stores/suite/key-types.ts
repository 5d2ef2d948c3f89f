/** Tests the `keyType` option. The type annotations test the types that `map()` infers from it. */
import type { ClusterMap, MapOptions, MapStore, RingletError } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, type Suite } from './fixture.ts';

const wrongType = { code: 'RINGLET_KEY_TYPE' };

/** Keys in ascending order, of which only the last is not valid UTF-8. */
const ids = [Uint8Array.of(0, 1), Uint8Array.of(65), Uint8Array.of(195, 169), Uint8Array.of(255)];

export function testKeyTypes(test: Suite): void {
  test("with `keyType: 'bytes'`, every listing returns bytes", async (t, { one, name }) => {
    const map = one.map<{ n: number }>(name, { keyType: 'bytes', indexes: { n: 'n' } });
    await map.setMany(ids.map((id, n) => [id, { n }] as const));
    const visited: Uint8Array[] = [];
    await map.updateMany((_, { key }) => void visited.push(key));
    const listings: Uint8Array[][] = [
      visited,
      await listOf(map.keys()),
      await listOf(map.keys({ index: 'n' })),
      (await listOf(map.entries())).map(([key]) => key),
      (await listOf(map.items({ copy: 'any' }))).map(({ key }) => key),
      (await map.page()).items.map(({ key }) => key),
    ];
    for (const keys of listings) t.deepEqual(keys, ids);
    const error = (await t.throwsAsync(map.updateMany(() => ({ n: Number.NaN })))) as RingletError;
    t.deepEqual(error.key, ids[0]);
    t.deepEqual(await listOf(one.map(name).keys()), ['\0\x01', 'A', 'é', ids[3]]);
  });

  test.needing('watches')('a watch returns keys of the `keyType`', async (t, { one, name }) => {
    const map = one.map<number>(name, { keyType: 'bytes' });
    await using changes = map.watch();
    await map.set(ids[1]!, 1);
    const key: Uint8Array | undefined = (await changes.next()).value?.key;
    t.deepEqual(key, ids[1]);
  });

  test.needing('transactions')(
    'a pair of types applies to the group and the key',
    async (t, { one, name }) => {
      const map = one.map<number>(name, { keyType: ['string', 'bytes'] });
      const keys = ids.map((id) => ['ann', id] as const);
      await one.transaction(
        keys.map((key) => [map, key] as const),
        () => [0, 1, 2, 3],
      );
      const listed: (readonly [string, Uint8Array])[] = await listOf(map.keys({ group: 'ann' }));
      t.deepEqual(listed, keys);
      t.is(await map.count({ gt: 'ann', lte: keys[1] }), 2);
    },
  );

  test('a key that does not match the `keyType` is rejected', async (t, { one, name }) => {
    const map = one.map<number>(name, { keyType: 'string' });
    const untyped: ClusterMap<number> = map;
    await t.throwsAsync(untyped.set(ids[1]!, 1), wrongType);
    await t.throwsAsync(untyped.delete(['a', 'b']), wrongType);
    await t.throwsAsync(one.transaction([[map, ['a', 'b']]]), wrongType);
    for (const key of [ids[3]!, ['ann', '1'] as const]) {
      await one.map(name).set(key, 1);
      const stored = { ...wrongType, message: /^The stored key .* does not match `keyType/ };
      await t.throwsAsync(listOf(map.keys()), stored);
      const error = await t.throwsAsync(
        map.updateMany(() => 2),
        stored,
      );
      t.like(error, { progress: { updated: 0 } });
      t.is(await map.clear(), 1);
    }
    for (const keyType of ['buffer', null, ['bytes'], ['string', 'any'], Array(9).fill('number')])
      t.throws(() => one.map(name, { keyType: keyType as never }), invalid);
  });

  test('a function with one signature can wrap `map`', async (t, { one, name }) => {
    const inferred: MapStore['map'] = (own, options) => one.map(name + own, options);
    const annotated: MapStore['map'] = <T>(own: string, options?: MapOptions<T>): ClusterMap<T> =>
      one.map<T>(name + own, options);
    await inferred('m').set('k', 1);
    const keys: string[] = await listOf(annotated('m', { keyType: 'string' }).keys());
    t.deepEqual(keys, ['k']);
  });
}
