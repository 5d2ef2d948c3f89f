/** On real threads, no read or map write fails when one node is killed, freezes or loses its thread. */
import { setImmediate as nextRound } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { Cluster, connect, string } from '../../../lib/index.ts';
import { keysOf, openThreads } from '../../helpers/cluster/cluster-threads.ts';
import test from '../../helpers/runner/serial.ts';

const options = { nodes: 5, threads: 2, partitions: 8, requestTimeoutMs: 30_000 };
const keys = keysOf('k', 20);

type Source = Pick<Cluster, 'map' | 'bucket' | 'session'>;

/** Returns operations of every kind that must survive a fault. Each one checks its result. */
async function operationsOf(t: ExecutionContext, source: Source, name: string) {
  const map = source.map<number>(`map-${name}`);
  const bucket = source.bucket(name, { codec: string });
  const value = 'v'.repeat(1000);
  await map.setMany(keys.map((key) => [key, 0] as const));
  await Promise.all(keys.map((key) => bucket.put(key, value, { w: 3 })));
  const session = source.session();
  let count = 0;
  return [
    async () => t.is(await map.update(keys[0]!, (old = 0) => old + 1), ++count),
    () => Promise.all(keys.slice(1, 6).map((key) => map.set(key, count))),
    async () => t.false((await map.getMany(keys)).includes(undefined)),
    async () => t.is(await map.count(), keys.length),
    async () => t.is((await map.page({ limit: 5 })).items.length, 5),
    async () => t.is((await bucket.page({ limit: 5 })).items.length, 5),
    async () => t.true((await bucket.getMany(keys, { session })).every((e) => e.value === value)),
  ];
}

/** Repeats all operations until the fault has been injected, and waits for those in flight. */
async function during(
  operations: readonly (() => Promise<unknown>)[],
  inject: () => Promise<unknown>,
): Promise<void> {
  let isInjected = false;
  const loops = operations.map(async (operation) => {
    while (!isInjected) await operation();
    await operation();
  });
  const injected = nextRound()
    .then(inject)
    .finally(() => {
      isInjected = true;
    });
  await Promise.all([...loops, injected]);
}

test('failover: reads and map writes survive 100 kills and 20 freezes of single nodes [slow]', async (t) => {
  await using cluster = await Cluster.open(options);
  await using client = await connect(await cluster.client());
  const operations = [
    ...(await operationsOf(t, cluster, 'host')),
    ...(await operationsOf(t, client, 'remote')),
  ];
  for (let round = 0; round < 120; round++) {
    const node = cluster.node(cluster.nodeIds[round % options.nodes]!);
    const isFreeze = round % 6 === 5;
    await during(operations, () => (isFreeze ? node.pause() : node.kill()));
    await during(operations, () => (isFreeze ? node.resume() : node.restart()));
  }
});

test('failover: reads and map writes survive the death of a thread with several replicas [slow]', async (t) => {
  const { cluster, host, events, nodesOf } = await openThreads(t, options);
  const operations = await operationsOf(t, cluster, 'host');
  for (const thread of [0, 1, 0, 1]) {
    await during(operations, async () => {
      await host.terminateThread(thread);
      await events.members('up', nodesOf(thread));
    });
  }
});

test('failover: bucket writes right after a node freezes succeed, and are applied once', async (t) => {
  await using cluster = await Cluster.open(options);
  const bucket = cluster.bucket('b', { codec: string });
  const written = keysOf('k', 200);
  await cluster.node('b').pause();
  await Promise.all(written.map((key, index) => bucket[index % 2 ? 'put' : 'set'](key, 'v')));
  await cluster.node('b').resume();
  for (const { siblings } of await bucket.getMany(written, { r: 3 })) t.deepEqual(siblings, ['v']);
});
