/**
 * Measures the costs of all operations with the sources of a checkout, and prints them as JSON. `measure.ts` starts
 * it with the options that it needs, and passes the checkout and an empty data directory.
 *
 * Each figure is the median of several samples, so it omits rare work such as the flush of a write buffer.
 */
import type { Cluster } from '../../../lib/index.ts';
import { median } from '../../harness/measurement.ts';
import { importPackage } from '../../harness/package.ts';
import { counters, type Figures } from './baseline.ts';
import { inRealTime, measureUsage, runSerially } from './lockstep.ts';
import { loadItems, type Operation, operations } from './operations.ts';

/** The warm-up is as long as this many samples. */
const WARM_UP_COUNT = 8;
const SAMPLE_COUNT = 7;
const HOUR_MS = 3_600_000;

// The nodes' threads preload the same modules as this one.
process.env.RINGLET_NODE_OPTIONS = process.env.NODE_OPTIONS;
const [checkout, dataDir] = process.argv.slice(2) as [string, string];
const library = await importPackage(false, checkout);

/** The options fix the defaults that depend on the machine, and postpone the work that no operation causes. */
function open(readCache: boolean): Promise<Cluster> {
  return library.Cluster.open({
    ...{ dataDir, readCache, seed: 1, threads: 1, warmUpMs: 0 },
    ...{ requestTimeoutMs: 60_000, controlTimeoutMs: 120_000 },
    limits: { memoryBytesMax: 1280 * 2 ** 20 },
    background: {
      ...{ idleProbeMs: HOUR_MS, gossipMs: HOUR_MS, antiEntropyMs: HOUR_MS },
      ...{ collectMs: HOUR_MS, idleMs: HOUR_MS },
    },
  });
}

async function countMessages(cluster: Cluster): Promise<number> {
  let count = 0;
  await runSerially(1, async () => {
    for (const { messageCount } of await cluster.stats()) count += messageCount;
  });
  return count;
}

async function measure(cluster: Cluster, operation: Operation): Promise<Figures> {
  const { callCount, unitCount } = operation;
  const call = operation.prepare(cluster);
  let index = 0;
  const callNext = (): Promise<unknown> => call(index++);
  await runSerially(WARM_UP_COUNT * callCount, callNext);
  const samples: Figures[] = [];
  while (samples.length < SAMPLE_COUNT) {
    const before = await countMessages(cluster);
    const usage = await measureUsage(() => runSerially(callCount, callNext));
    samples.push({ ...usage, messages: (await countMessages(cluster)) - before });
  }
  const entries = Object.entries(counters).map(([name, { decimals }]) => {
    const total = median(samples.map((sample) => sample[name as keyof Figures]));
    return [name, Number(Math.max(0, total / callCount / unitCount).toFixed(decimals))];
  });
  return Object.fromEntries(entries);
}

const costs: Record<string, Figures> = {};
let hasCache = true;
let cluster = await inRealTime(() => open(hasCache));
await runSerially(1, () => loadItems(cluster));
for (const [name, operation] of Object.entries(operations)) {
  if (operation.hasCache !== hasCache) {
    // Closing also flushes the write buffers, so the nodes then read from SQLite.
    hasCache = operation.hasCache;
    cluster = await inRealTime(() => cluster.close().then(() => open(hasCache)));
  }
  costs[name] = await measure(cluster, operation);
}
await inRealTime(() => cluster.close());
// The workers wait for ticks forever, so they would keep the process alive.
process.stdout.write(JSON.stringify(costs), () => process.exit());
