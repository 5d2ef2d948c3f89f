/**
 * A service with sessions, listings and jobs at a fixed rate. It checks its own results, and logs
 * its memory usage as `memory MIB`. It uses the built package, because type stripping uses memory.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { reportMemoryLimit, resetHeapFlags } from '../../../bench/footprint/container.ts';
import { MIB, peakMiB, rssMiB } from '../../../bench/footprint/usage.ts';
import { importJobs, importPackage } from '../../../bench/harness/package.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { SessionClient } from './session-client.ts';

export interface SoakSettings {
  readonly dataDir: string;
  readonly containerMiB: number;
  readonly perSecond: number;
  readonly ttlMs: number;
}

export interface Usage {
  readonly budgetMiB: number;
  /** The size of the process before it opened the cluster. */
  readonly baselineMiB: number;
  readonly peakMiB: number;
  readonly cpuPercent: number;
  readonly operationCount: number;
  readonly jobCount: number;
}

const CLIENT_COUNT = 8;
const OPERATIONS_PER_JOB = 30;
const OPERATIONS_PER_LISTING = 300;
const SAMPLE_MS = 250;

const { random, settings } = workloadContext<SoakSettings>();
const { dataDir, containerMiB, perSecond, ttlMs } = settings;
resetHeapFlags();
reportMemoryLimit(containerMiB);
const { Cluster } = await importPackage(true);
const { JobQueue } = await importJobs(true);
const baselineMiB = rssMiB();
const cluster = await Cluster.open({
  dataDir,
  requestTimeoutMs: 60_000,
  controlTimeoutMs: 300_000,
});
const queue = new JobQueue<number>(cluster, 'mails');
const waitingJobs = new Set<number>();
const closing = new AbortController();
let isRunning = true;
let operationCount = 0;
let jobCount = 0;

/** Repeats a step at a fixed interval. A late step causes no burst afterwards. */
async function repeat(intervalMs: number, step: () => Promise<unknown>): Promise<void> {
  while (isRunning) {
    await step().catch((error: unknown) => record(`problem ${error}`));
    await sleep(Math.ceil(intervalMs - (performance.now() % intervalMs)) + 1);
  }
}

async function runClient(prefix: string): Promise<void> {
  const choices = random.split(prefix);
  const client = new SessionClient(cluster.map<string>('sessions'), prefix, choices, ttlMs);
  await repeat((1000 * CLIENT_COUNT) / perSecond, () => {
    operationCount++;
    return choices.chance(1 / OPERATIONS_PER_LISTING) ? client.list() : client.step();
  });
  await client.list();
}

function addJob(): Promise<unknown> {
  waitingJobs.add(++jobCount);
  return queue.add(jobCount);
}

function runJob(job: number): void {
  if (!waitingJobs.delete(job)) record(`problem job ${job} ran twice`);
}

const working = queue.work(runJob, { concurrency: 4, signal: closing.signal });
const load = Promise.all([
  ...Array.from({ length: CLIENT_COUNT }, (_, index) => runClient(`${index}/`)),
  repeat((1000 * OPERATIONS_PER_JOB) / perSecond, addJob),
  repeat(SAMPLE_MS, async () => record(`memory ${rssMiB() - baselineMiB}`)),
]);

serveCommands({
  kill: () => cluster.node('b').kill(),
  restart: () => cluster.node('b').restart(),
  async join() {
    const { done } = await cluster.plan().join('joined').commit();
    void done.then(() => record('joined'));
  },
  usage(): Usage {
    const { user, system } = process.cpuUsage();
    return {
      budgetMiB: cluster.config.limits.memoryBytesMax / MIB,
      baselineMiB,
      peakMiB: peakMiB(),
      cpuPercent: (user + system) / 1e4 / process.uptime(),
      operationCount,
      jobCount,
    };
  },
  async close() {
    isRunning = false;
    await load;
    await queue.drain();
    for (const job of waitingJobs) record(`problem job ${job} never ran`);
    closing.abort();
    await working;
    await cluster.close();
  },
});
