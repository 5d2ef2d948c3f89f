/** Compares bucket scans with a sorted map, for any range, direction and record size. */
import { fc, testProp } from '@fast-check/ava';
import type { ScanOptions } from '../../../lib/client/scans/scan.ts';
import type { Key } from '../../../lib/core/base/key.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import '../../helpers/runner/same-cases.ts';

/**
 * Few different bytes, with the smallest and the greatest among them, so that keys are often equal
 * or begin alike.
 */
const key = fc
  .array(fc.constantFrom(0, 0x61, 0x62, 0xff), { minLength: 1, maxLength: 3 })
  .map((codes) => Uint8Array.from(codes));

const step = fc.record({ key, size: fc.constantFrom(0, 1, 1, 10, 70_000), isDelete: fc.boolean() });

const range: fc.Arbitrary<ScanOptions> = fc.record(
  {
    gt: key,
    gte: key,
    lt: key,
    lte: key,
    prefix: fc.oneof(key, fc.constant('')),
    limit: fc.nat(12),
    reverse: fc.boolean(),
  },
  { requiredKeys: [] },
);

testProp(
  'a bucket scan matches a sorted map for any range, limit and direction [slow]',
  [fc.array(step, { maxLength: 60 }), fc.array(range, { minLength: 1, maxLength: 8 }), fc.nat()],
  async (t, steps, ranges, seed) => {
    const cluster = SimulatedCluster.open({ seed, nodes: 4, partitions: 8 });
    const bucket = cluster.bucket('b');
    // Buckets whose keys come before and after this one's in every partition.
    for (const name of ['a', 'c']) {
      await cluster.settle(cluster.bucket(name).put('a', new Uint8Array(1)));
    }
    const model = new Map<string, number>();
    for (const { key, size, isDelete } of steps) {
      const name = binaryOf(key);
      if (isDelete) {
        model.delete(name);
        await cluster.settle(bucket.delete(key));
      } else {
        model.set(name, size);
        const { context } = await cluster.settle(bucket.get(key));
        await cluster.settle(bucket.put(key, new Uint8Array(size), { context }));
      }
    }
    for (const options of ranges) {
      const found = await cluster.settle(allOf(bucket.entries(options)));
      const sizes = found.map(([name, { value }]) => [binaryOf(name), value?.length]);
      t.deepEqual(sizes, expected(model, options), JSON.stringify(options));
      const keys = await cluster.settle(allOf(bucket.keys(options)));
      t.deepEqual(
        keys.map(binaryOf),
        sizes.map(([name]) => name),
      );
    }
  },
  { numRuns: 40 },
);

function expected(model: ReadonlyMap<string, number>, options: ScanOptions): [string, number][] {
  const { gt, gte, lt, lte, prefix = '', limit = Number.POSITIVE_INFINITY, reverse } = options;
  const names = [...model.keys()]
    .sort()
    .filter(
      (name) =>
        (gt === undefined || name > binaryOf(gt)) &&
        (gte === undefined || name >= binaryOf(gte)) &&
        (lt === undefined || name < binaryOf(lt)) &&
        (lte === undefined || name <= binaryOf(lte)) &&
        name.startsWith(binaryOf(prefix)),
    );
  if (reverse === true) names.reverse();
  return names.slice(0, limit).map((name) => [name, model.get(name)!]);
}

function binaryOf(key: Key): string {
  return Buffer.from(key).toString('latin1');
}

async function allOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}
