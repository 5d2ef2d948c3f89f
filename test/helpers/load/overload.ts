/**
 * Offers a cluster a multiple of its peak throughput, in an open loop from two threads. It measures
 * how many requests succeed, queue or are rejected, how much memory that takes, and how quickly
 * write latency recovers.
 */
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import type { NodeStats } from '../../../workers/transport/thread-messages.ts';
import { openThreads, type ThreadCluster } from '../cluster/cluster-threads.ts';
import { NetClock } from '../runner/net-clock.ts';
import {
  addCounts,
  closedLoad,
  type LoadCounts,
  type LoadOptions,
  openLoad,
  yieldToNodes,
} from './load.ts';
import type { LoadCommand } from './overload-worker.ts';

interface OverloadOptions {
  readonly dataDir: string;
  /** The duration of each phase. */
  readonly durationMs: number;
  /** The load, as a multiple of the peak throughput. */
  readonly factor: number;
}

interface OverloadReport {
  /**
   * The peak throughput in successful requests/s. `before` and `after` are measured with few
   * requests in flight, and `during` under overload.
   */
  readonly peak: number;
  readonly before: number;
  readonly during: number;
  readonly after: number;
  /**
   * The latency of a single write on the idle cluster, before the overload and one second after its
   * last request.
   */
  readonly singlePutMsBefore: number;
  readonly singlePutMsAfter: number;
  /** The offered load during the overload, in requests/s. */
  readonly offered: number;
  /** The number of requests that failed during the overload, by error code. */
  readonly failures: Readonly<Record<string, number>>;
  /** The growth of the process's resident memory during the overload. */
  readonly memoryBytes: number;
  /**
   * The greatest mailbox length of any node, followed by the limit. Both cover the data and control
   * lanes together.
   */
  readonly mailboxCount: number;
  readonly mailboxCountMax: number;
  /** The number of requests that nodes dropped because their deadlines had passed. */
  readonly expiredCount: number;
  /**
   * The number of statistics calls during the overload, followed by the duration of the slowest
   * call without its waits for a CPU.
   */
  readonly statsCount: number;
  readonly statsMsMax: number;
  /** The number of times that the statistics showed a node considering a peer to be down. */
  readonly downCount: number;
}

const MEBIBYTE = 1024 * 1024;
const IN_FLIGHT = 64;
/**
 * The number of requests in flight at which throughput peaks. Each of the two clients sends half of
 * them.
 */
const PEAK_IN_FLIGHT = 1024;
const SINGLE_PUT_COUNT = 100;
/** The pause between the last request of the overload and the measurement of single writes. */
const CALM_MS = 1000;
const SAMPLE_MS = 50;

const clusterOptions: ClusterOptions = {
  nodes: 5,
  // The other core is left to the threads that generate the load.
  threads: 1,
  durability: 'normal',
  requestTimeoutMs: 1000,
  limits: {
    mailboxCountMax: 2000,
    mailboxBytesMax: 8 * MEBIBYTE,
    linkCreditBytes: 8 * MEBIBYTE,
    linkBacklogBytes: 8 * MEBIBYTE,
    clientHeldCountMax: 10_000,
    bufferBytesMax: 8 * MEBIBYTE,
  },
};

/** The values are large, so that serving a request costs much more than rejecting it. */
const load: Omit<LoadOptions, 'durationMs'> = { seed: 1, keyCount: 1000, valueBytes: 8192 };

/**
 * Runs all phases of the measurement.
 * @param t Receives the teardown functions that close the cluster.
 */
export async function runOverload(
  t: { teardown(work: () => Promise<void>): void },
  { dataDir, durationMs, factor }: OverloadOptions,
): Promise<OverloadReport> {
  const threads = await openThreads(t, { ...clusterOptions, dataDir });
  const { cluster } = threads;
  const { limits } = cluster.config;
  const bucket = cluster.bucket('load', { lastWriterWins: true });
  const worker = new LoadWorker();
  t.teardown(() => worker.end());
  await worker.connect(threads);
  // The priority is lowered only after the node thread has started, so that the thread does not
  // inherit it.
  yieldToNodes();
  const options = { ...load, durationMs };
  const perSecond = ({ inTimeCount }: LoadCounts) => (inTimeCount * 1000) / durationMs;
  const sustainable = async (inFlight = IN_FLIGHT) =>
    perSecond(await runBoth(worker, bucket, { ...options, inFlight: inFlight / 2 }));

  await sustainable();
  const singlePutMsBefore = await measureSinglePut(bucket);
  const before = await sustainable();
  const peak = Math.max(before, await sustainable(PEAK_IN_FLIGHT));
  const watch = new Watch(threads);
  const watching = watch.run();
  const overload = { ...options, perSecond: (peak * factor) / 2 };
  const counts = await withoutStacks(() => runBoth(worker, bucket, overload));
  watch.end();
  await watching;
  await setTimeout(CALM_MS);
  const singlePutMsAfter = await measureSinglePut(bucket);
  const after = await sustainable();
  return {
    peak,
    before,
    during: perSecond(counts),
    after,
    singlePutMsBefore,
    singlePutMsAfter,
    offered: (counts.sentCount * 1000) / durationMs,
    failures: counts.failures,
    mailboxCountMax: 2 * limits.mailboxCountMax + limits.controlCountMax,
    ...watch.result(),
  };
}

/** Returns the median latency of sequential writes. */
async function measureSinglePut(bucket: Bucket<Uint8Array>): Promise<number> {
  const value = new Uint8Array(100);
  const durationsMs: number[] = [];
  for (let count = 0; count < SINGLE_PUT_COUNT; count++) {
    const startMs = performance.now();
    // The timeout is long, because other programs may be using the CPU.
    await bucket.put('single', value, { timeoutMs: 60_000 });
    durationsMs.push(performance.now() - startMs);
  }
  return durationsMs.sort((a, b) => a - b)[SINGLE_PUT_COUNT / 2]!;
}

/**
 * Runs `work` without stack traces, because capturing thousands of them would take CPU time from
 * the nodes.
 */
async function withoutStacks<T>(work: () => Promise<T>): Promise<T> {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return await work();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Runs the same load from this thread and from the worker. */
async function runBoth(
  worker: LoadWorker,
  bucket: Bucket<Uint8Array>,
  command: LoadCommand,
): Promise<LoadCounts> {
  const own =
    'inFlight' in command
      ? closedLoad(bucket, command.inFlight, command)
      : openLoad(bucket, command.perSecond, command);
  const [one, other] = await Promise.all([own, worker.run({ ...command, seed: command.seed + 1 })]);
  return addCounts(one, other);
}

class LoadWorker {
  /** The worker's garbage must not distort the measured memory. */
  private readonly worker = new Worker(new URL('./overload-worker.ts', import.meta.url), {
    resourceLimits: { maxYoungGenerationSizeMb: 8 },
  });

  async connect({ host }: ThreadCluster): Promise<void> {
    const port = await host.openClientPort();
    this.worker.postMessage(port, [port]);
    await once(this.worker, 'message');
  }

  async run(command: LoadCommand): Promise<LoadCounts> {
    this.worker.postMessage(command);
    const [counts] = await once(this.worker, 'message');
    return counts as LoadCounts;
  }

  async end(): Promise<void> {
    await this.worker.terminate();
  }
}

/** Periodically samples the process's memory and the nodes' statistics. */
class Watch {
  private readonly threads: ThreadCluster;
  private readonly baselineBytes = process.memoryUsage.rss();
  private peakBytes = this.baselineBytes;
  private mailboxCount = 0;
  private expiredCount = 0;
  private statsCount = 0;
  private statsMsMax = 0;
  private downCount = 0;
  private hasEnded = false;

  constructor(threads: ThreadCluster) {
    this.threads = threads;
  }

  async run(): Promise<void> {
    using clock = new NetClock();
    while (!this.hasEnded) {
      const startMs = Date.now();
      const nodes = (await this.threads.host.stats()).flatMap((thread) => thread.nodes);
      this.statsCount++;
      this.statsMsMax = Math.max(this.statsMsMax, clock.between(startMs, Date.now()));
      this.take(nodes);
      this.peakBytes = Math.max(this.peakBytes, process.memoryUsage.rss());
      await setTimeout(SAMPLE_MS);
    }
  }

  private take(nodes: readonly NodeStats[]): void {
    for (const { mailboxCount } of nodes) {
      this.mailboxCount = Math.max(this.mailboxCount, mailboxCount);
    }
    this.expiredCount = nodes.reduce((sum, { expiredCount }) => sum + expiredCount, 0);
    this.downCount += nodes.flatMap(({ peers }) => peers).filter(isTakenForDown).length;
  }

  end(): void {
    this.hasEnded = true;
  }

  result() {
    const { mailboxCount, expiredCount, statsCount, statsMsMax, downCount } = this;
    const memoryBytes = this.peakBytes - this.baselineBytes;
    return { memoryBytes, mailboxCount, expiredCount, statsCount, statsMsMax, downCount };
  }
}

function isTakenForDown({ verdict }: NodeStats['peers'][number]): boolean {
  return verdict === 'down';
}

/** Formats the report as lines of text. */
export function describeOverload(report: OverloadReport): string[] {
  const { peak, before, during, after, offered, failures, memoryBytes } = report;
  const { singlePutMsBefore, singlePutMsAfter } = report;
  const rate = (perSecond: number) => `${Math.round(perSecond)}/s`;
  const percent = (part: number) => `${Math.round((part * 100) / peak)} % of the peak`;
  return [
    `throughput: ${rate(peak)} at the peak, ${rate(during)} under overload (${percent(during)})`,
    `throughput with ${IN_FLIGHT} requests in flight: ${rate(before)} before, ${rate(after)} after`,
    `latency of a single put: ${singlePutMsBefore.toFixed(2)} ms before, ${singlePutMsAfter.toFixed(2)} ms one second after`,
    `offered load: ${rate(offered)} (${percent(offered)}); failures: ${JSON.stringify(failures)}`,
    `peak memory growth: ${Math.round(memoryBytes / MEBIBYTE)} MiB`,
    `longest mailbox: ${report.mailboxCount} of ${report.mailboxCountMax}; expired: ${report.expiredCount}`,
    `stats calls: ${report.statsCount}, slowest ${Math.round(report.statsMsMax)} ms; nodes marked down: ${report.downCount}`,
  ];
}
