/** Tests `withIndexes()` at run time. Its type tests are in `test/package/consumer/index-types.mts`. */
import { string } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { invalid, type Suite } from './fixture.ts';

type Order = { status: string; lines: { sku: string }[] };

export function testTypedIndexes(test: Suite): void {
  test('`withIndexes` declares indexes and keeps the options', async (t, { one, name }) => {
    const orders = one
      .map<Order>(name, { keyType: 'bytes', ttlMs: 3_600_000 })
      .withIndexes({ byStatus: ['status', 'lines.length'] })
      .withIndexes({ bySku: 'lines.0.sku' }, { checkConditions: true });
    const key = Uint8Array.of(65);
    await orders.set(key, { status: 'open', lines: [{ sku: 'tea' }] });
    const keys: Uint8Array[] = await listOf(orders.keys({ index: 'bySku', equals: 'tea' }));
    t.deepEqual(keys, [key]);
    t.is(await orders.count({ index: 'byStatus', equals: ['open', 1] }), 1);
    t.is(typeof (await orders.entry(key)).expiresMs, 'number');
  });

  test.needing('transactions')(
    'a transaction accepts a map with typed indexes',
    async (t, { one, name }) => {
      const totals = one.map<{ total: number }>(name).withIndexes({ byTotal: 'total' });
      const [result] = await one.transaction(
        [
          [totals, 'a'],
          [totals, 'b'],
        ],
        ([old]) => [{ total: old?.total ?? 5 }, { total: 6 }],
      );
      t.is(result?.total, 5);
      t.is(await totals.count({ index: 'byTotal', equals: 5 }), 1);
    },
  );

  test('`withIndexes` rejects invalid definitions', async (t, { one, name }) => {
    for (const indexes of [undefined, null, 'status', ['status'], { a: [] }, { a: 'b..c' }])
      t.throws(() => one.map(name).withIndexes(indexes as never), invalid);
    t.throws(() => one.map(name).withIndexes({}, { checkConditions: 1 } as never), invalid);
    t.throws(() => one.map<unknown>(name, { codec: string }).withIndexes({ a: 'a' }), invalid);
  });
}
