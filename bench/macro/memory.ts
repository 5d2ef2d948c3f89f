/**
 * Measures a cluster's memory usage per node and per key. Memory per node is based on the growth in
 * RSS when the cluster opens, including its threads. Memory per stored replica of a key is based on
 * the growth of the node threads' heaps between loading 10% and 100% of the keys.
 *
 * The stores' caches are excluded. The write buffers are so small that they are already full at the
 * first reading, and SQLite's page cache is outside the heaps.
 */
import { Session } from 'node:inspector/promises';
import type { Cluster, Durability } from '../../lib/index.ts';
import type { Point } from '../harness/matrix.ts';
import type { Measurement } from '../harness/measurement.ts';
import { performAll } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { openCluster } from './open-cluster.ts';

const BUFFER_COUNT = 512;

/** The fields of an inspector protocol response that this benchmark reads. */
interface InspectorResponse {
  readonly id?: number;
  readonly result?: { readonly usedSize?: number; readonly backingStorageSize?: number };
}

/**
 * Runs garbage collection in all worker threads, and returns the total size of their live heaps,
 * including the contents of buffers.
 */
async function liveBytes(): Promise<number> {
  const session = new Session();
  session.connect();
  const threads: string[] = [];
  const waiting = new Map<string, (answer: InspectorResponse) => void>();
  session.on('NodeWorker.attachedToWorker', ({ params }) => threads.push(params.sessionId));
  session.on('NodeWorker.receivedMessageFromWorker', ({ params }) => {
    const answer = JSON.parse(params.message) as InspectorResponse;
    waiting.get(`${params.sessionId} ${answer.id}`)?.(answer);
  });
  const ask = async (sessionId: string, id: number, method: string): Promise<InspectorResponse> => {
    const { promise, resolve } = Promise.withResolvers<InspectorResponse>();
    waiting.set(`${sessionId} ${id}`, resolve);
    const message = JSON.stringify({ id, method });
    await session.post('NodeWorker.sendMessageToWorker', { sessionId, message });
    return promise;
  };
  await session.post('NodeWorker.enable', { waitForDebuggerOnStart: false });
  let total = 0;
  for (const thread of threads) {
    await ask(thread, 1, 'HeapProfiler.collectGarbage');
    const { result } = await ask(thread, 2, 'Runtime.getHeapUsage');
    total += result!.usedSize! + result!.backingStorageSize!;
  }
  await session.post('NodeWorker.disable');
  session.disconnect();
  return total;
}

/** Returns the total number of replicas that the nodes store. */
async function heldCount(cluster: Cluster): Promise<number> {
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  return nodes.reduce((sum, { counters }) => sum + counters.recordCount, 0);
}

await runAsTrial(async ({ point }: { readonly point: Point }) => {
  const { nodes, threads, keys, valueBytes } = point;
  const durability = point.durability as Durability;
  const atStart = process.memoryUsage.rss();
  const limits = { bufferCountMax: BUFFER_COUNT };
  const { cluster } = await openCluster({ nodes, threads, durability, limits });
  await using _ = cluster;
  const bytesPerNode = Math.round((process.memoryUsage.rss() - atStart) / nodes);

  const bucket = cluster.bucket<Uint8Array>('bench', { lastWriterWins: true });
  const value = new Uint8Array(valueBytes).fill(1);
  let next = 0;
  const writeUpTo = async (count: number) => {
    await performAll(
      () => (next < count ? next++ : null),
      async (index) => {
        await bucket.put(`key${index}`, value);
      },
    );
    return { bytes: await liveBytes(), held: await heldCount(cluster) };
  };
  const few = await writeUpTo(Math.ceil(keys / 10));
  const all = await writeUpTo(keys);
  const bytesPerKey = Number(((all.bytes - few.bytes) / (all.held - few.held)).toFixed(1));
  const settings = { nodes, threads, durability, keys, valueBytes };
  const measurement: Measurement = {
    name: 'memory',
    settings,
    figures: { bytesPerKey, bytesPerNode },
  };
  return [measurement];
});
