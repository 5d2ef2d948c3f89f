/** Every form of index query returns what a plain model returns, for values and bounds of all types. */
import { inspect } from 'node:util';
import { fc, testProp } from '@fast-check/ava';
import { structured } from '../../../lib/adapters/structured.ts';
import type { IndexedValue, IndexQuery } from '../../../lib/index.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { allPages } from '../../helpers/cluster/page-cases.ts';
import { type Fields, queryModel } from '../../helpers/cluster/query-model.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import '../../helpers/runner/same-cases.ts';

const FIELDS = ['x', 'y', 'z'];

const anyValue = fc.constantFrom<IndexedValue[]>(
  ...[null, false, true, Number.NEGATIVE_INFINITY, 0, 1, Number.POSITIVE_INFINITY, -1n, 1n],
  ...[new Date(-1), new Date(1), '', 'a', 'a\0', new Uint8Array(), Uint8Array.of(255)],
);
/** Most values come from a smaller set, so that entries and bounds often share their leading fields. */
const value = fc.oneof(anyValue, fc.constantFrom<IndexedValue[]>(null, 1, 'a'));
const field = fc.oneof(value, fc.array(value, { maxLength: 4 }));
const item = fc.record({ x: field, y: field, z: field });

const query = fc.array(value, { maxLength: 2 }).chain((equals) => {
  const tuple = fc.array(value, { minLength: 1, maxLength: FIELDS.length - equals.length });
  const rarely = <T>(given: fc.Arbitrary<T>, weight: number) =>
    fc.oneof(given, { arbitrary: fc.constant(undefined), weight });
  const bound = rarely(fc.oneof(value, tuple, tuple), 2);
  return fc
    .record({
      ...{ gt: bound, gte: bound, lt: bound, lte: bound },
      prefix: rarely(fc.constantFrom('', 'a', Uint8Array.of(255)), 8),
      limit: rarely(fc.nat(20), 2),
      reverse: fc.boolean(),
    })
    .map(
      ({ prefix, ...options }): IndexQuery => ({
        index: 'i',
        mixedTypes: true,
        ...(equals.length > 0 && { equals }),
        ...(prefix !== undefined && { prefix }),
        ...options,
      }),
    );
});

testProp(
  'keys, counts and pages of an index query agree with a model [slow]',
  [fc.array(item, { minLength: 30 }), fc.array(query, { minLength: 40, maxLength: 40 })],
  async (t, values, queries) => {
    const cluster = SimulatedCluster.open({ seed: 1, nodes: 1, partitions: 8 });
    const map = cluster.map<Fields>('m', { codec: structured(), indexes: { i: FIELDS } });
    const items = values.map((fields, at) => [`k${100 + at}`, fields] as const);
    await cluster.settle(map.setMany(items));
    for (const options of queries) {
      const about = inspect(options);
      const keys = queryModel(items, FIELDS, options);
      t.deepEqual(await cluster.settle(listOf(map.keys(options))), keys, about);
      t.is(await cluster.settle(map.count(options)), keys.length, about);
      if (options.limit !== undefined) continue;
      const limit = Math.ceil((keys.length + 1) / 4);
      const pages = await cluster.settle(
        allPages((cursor) => map.page({ ...options, limit, cursor })),
      );
      t.deepEqual(
        pages.flat().map(({ key }) => key),
        keys,
        about,
      );
    }
  },
  { numRuns: 8 },
);
