/** Runs one trial of the ablation benchmark on a new cluster, and prints its figures as JSON. */
import { Cluster } from '../../lib/index.ts';
import { createRoot } from '../stages/comparison.ts';
import { type Trial, workloadOf } from './workloads.ts';

export interface Figures {
  readonly cpuMs: number;
  readonly elapsedMs: number;
  readonly peakMiB: number;
  readonly failedCount: number;
}

const FSYNC_MS = 20;
const LATENCY_MS = 5;
/** With slow disks or links, a trial makes this fraction of its calls. */
const SLOW_FRACTION = 1 / 10;

const [trial, scale] = JSON.parse(process.argv[2]!) as [Trial, number];
const [, condition] = trial;
const { load, call, callerCount, callCount } = workloadOf(trial);
const options = {
  dataDir: createRoot('ablation'),
  readCache: condition !== 'uncached',
  shared: condition === 'client',
};
let host = await Cluster.open(options);
await load?.(host, scale);
if (condition === 'cold') {
  await host.close();
  host = await Cluster.open(options);
}
if (condition === 'slow-disks')
  for (const id of host.nodeIds) await host.node(id).slowDisk(FSYNC_MS);
if (condition === 'slow-links') await host.network.setDefault({ latencyMs: LATENCY_MS });
const cluster = condition === 'client' ? await Cluster.open({ ...options, host: false }) : host;

const count = Math.ceil(scale * callCount * (condition.startsWith('slow') ? SLOW_FRACTION : 1));
let [startedCount, failedCount] = [0, 0];
const [startMs, startUsage] = [performance.now(), process.cpuUsage()];
await Promise.all(
  Array.from({ length: callerCount }, async () => {
    while (startedCount < count) await call(cluster, startedCount++).catch(() => failedCount++);
  }),
);
const { user, system } = process.cpuUsage(startUsage);
const figures: Figures = {
  cpuMs: (user + system) / 1000,
  elapsedMs: performance.now() - startMs,
  peakMiB: process.resourceUsage().maxRSS / 1024,
  failedCount,
};
await cluster.close();
await host.close();
console.log(JSON.stringify(figures));
