/** Readers of items limit the total size of the values that they read at once. */
import test from 'ava';
import { json } from '../../../lib/index.ts';
import { ReadWindow } from '../../../lib/maps/contract/reads/read-window.ts';
import { SimulatedCluster } from '../../../lib/simulator.ts';

const MIB = 2 ** 20;

test('the window follows the size of recent values', (t) => {
  const window = new ReadWindow();
  const countAfter = (bytes: number, times: number): number => {
    for (let count = 0; count < times; count++) window.onValue(new Uint8Array(bytes));
    return window.countMax;
  };
  t.deepEqual(
    [
      window.countMax,
      countAfter(100, 1),
      countAfter(MIB, 1),
      countAfter(100, 1),
      countAfter(100, 200),
    ],
    [1, 64, 8, 8, 64],
  );
});

test('a small memory budget narrows the window even for small values', (t) => {
  const window = new ReadWindow({ memoryBytesMax: 128 * MIB });
  window.onValue(null);
  t.is(window.countMax, 16);
});

test('a backfill and a query read only as many large items at once as fit the limit', async (t) => {
  const limits = { linkCreditBytes: 40_000 };
  const cluster = SimulatedCluster.open({
    seed: 1,
    nodes: 3,
    partitions: 8,
    limits,
    links: { latencyMs: 1 },
  });
  // Items that are decoded at the same virtual time were in memory together.
  const counts = new Map<number, number>();
  const fieldAt = (): number => {
    counts.set(cluster.nowMs, (counts.get(cluster.nowMs) ?? 0) + 1);
    return 1;
  };
  const codec = { ...json<string>(), name: 'counted', fieldAt };
  const entries = Array.from({ length: 40 }, (_, n) => [`k${n}`, 'x'.repeat(9000)] as const);
  await cluster.settle(cluster.map('m', { codec }).setMany(entries));
  const map = cluster.map('m', { codec, indexes: { n: 'n' } });
  await cluster.settle(map.count({ index: 'n', limit: 0 }));
  t.true(Math.max(...counts.values()) <= 4);
  counts.clear();
  const values = map.values({ index: 'n' });
  for (let count = 0; count < 2; count++) await cluster.settle(values.next());
  t.is(
    [...counts.values()].reduce((sum, count) => sum + count),
    4,
  );
});
