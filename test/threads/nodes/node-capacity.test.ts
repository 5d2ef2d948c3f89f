/** The modeled capacity and the load counters of a real cluster. */
import {
  NodeLoad,
  sampleNodes,
  setNodeCapacity,
} from '../../../lib/benchmarking/workloads/probes/node-load.ts';
import { type Cluster, string } from '../../../lib/index.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { unhurried } from '../../helpers/store/several-folders.ts';

const options = { nodes: 1, durability: 'full', restartNodes: false, ...unhurried } as const;

/** Writes 5 records, and returns how many milliseconds that took. */
async function timeWrites(cluster: Pick<Cluster, 'bucket'>): Promise<number> {
  const bucket = cluster.bucket('b', { codec: string });
  const startMs = performance.now();
  await Promise.all([...'abcde'].map((key) => bucket.put(key, 'value')));
  return performance.now() - startMs;
}

for (const threads of [0, 1]) {
  test(`the modeled node capacity and the load counters survive a node restart (threads: ${threads})`, async (t) => {
    const { cluster } = await openThreads(t, { ...options, threads });
    await timeWrites(cluster);
    await setNodeCapacity(cluster, 20);
    t.true((await timeWrites(cluster)) > 150);
    await cluster.node('a').restart();
    t.true((await timeWrites(cluster)) > 150);
    await cluster.node('a').kill();
    t.like((await sampleNodes(cluster)).threads, [{ nodes: [{ id: 'a', operationCount: 15 }] }]);
  });
}

test('the modeled node capacity still applies after a thread restarts', async (t) => {
  const { cluster, host } = await openThreads(t, { ...options, threads: 1 });
  await setNodeCapacity(cluster, 20);
  host.terminateThread(0);
  await askUntil(
    async () => cluster.node('a').isUp,
    (isUp) => !isUp,
  );
  await sampleNodes(cluster);
  await cluster.node('a').restart();
  t.true((await timeWrites(cluster)) > 150);
  for (const capacity of [0, -1, Number.NaN, Number.POSITIVE_INFINITY]) {
    await t.throwsAsync(setNodeCapacity(cluster, capacity), { code: 'RINGLET_OPTION_INVALID' });
  }
});

test('the load report includes a node that joined and the bytes moved by rebalancing', async (t) => {
  const { cluster } = await openThreads(t, { ...options, threads: 1, partitions: 8 });
  const bucket = cluster.bucket('large');
  await Promise.all(
    Array.from({ length: 100 }, (_, key) => bucket.put(`${key}`, new Uint8Array(1000))),
  );
  await setNodeCapacity(cluster, 500);
  const before = await sampleNodes(cluster);
  const change = await cluster.plan().join('b').commit();
  await change.done;
  const load = new NodeLoad();
  load.add(before, await sampleNodes(cluster));
  const { nodes, bytesMoved } = load.report(500);
  t.like(nodes, [{ id: 'a' }, { id: 'b' }]);
  t.true(bytesMoved > 20_000, `${bytesMoved}`);
});
