/** Tests the deadlines of a burst of map reads that takes longer than their timeout. */
import test from 'ava';
import type { ItemOptions } from '../../lib/maps/api/options/options.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';

const READ_COUNT = 3000;
const TIMEOUT_MS = 1000;

async function openCluster(hasCrashed: boolean): Promise<SimulatedCluster> {
  const first = SimulatedCluster.open({
    seed: 1,
    nodes: 3,
    requestTimeoutMs: TIMEOUT_MS,
    links: { latencyMs: 20 },
    limits: { clientSentCountMax: 64 },
  });
  await first.settle(first.map('m').set('first', 1));
  const cluster = hasCrashed ? first.fork() : first;
  cluster.node('c').kill();
  await cluster.run(10_000);
  await cluster.settle(cluster.map('m').get('first'));
  return cluster;
}

/** Starts the reads, and returns counters that follow their outcomes. */
function startReads(cluster: SimulatedCluster, options?: ItemOptions) {
  const counts = { succeeded: 0, failed: 0 };
  const map = cluster.map('m');
  for (let index = 0; index < READ_COUNT; index++) {
    map.get(`k${index}`, options).then(
      () => counts.succeeded++,
      () => counts.failed++,
    );
  }
  return counts;
}

test('a burst of reads succeeds after a crash while a node is down', async (t) => {
  const cluster = await openCluster(true);
  const counts = startReads(cluster);
  await cluster.run(30 * TIMEOUT_MS);
  t.deepEqual(counts, { succeeded: READ_COUNT, failed: 0 });
});

test('a burst of queued reads fails together if no node responds', async (t) => {
  const cluster = await openCluster(true);
  for (const id of ['a', 'b']) cluster.node(id).pause();
  const counts = startReads(cluster);
  await cluster.run(4 * TIMEOUT_MS);
  t.deepEqual(counts, { succeeded: 0, failed: READ_COUNT });
});

for (const hasCrashed of [false, true]) {
  test(`timeoutMs includes the time in the queue ${hasCrashed ? 'after' : 'without'} a crash`, async (t) => {
    const cluster = await openCluster(hasCrashed);
    const counts = startReads(cluster, { timeoutMs: TIMEOUT_MS });
    await cluster.run(1.2 * TIMEOUT_MS);
    t.true(counts.failed > 0);
    t.is(counts.succeeded + counts.failed, READ_COUNT);
  });
}
