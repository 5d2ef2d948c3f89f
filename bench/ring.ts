/**
 * The benchmark `npm run bench -- ring`, which applies a series of membership changes under load,
 * on real threads and files. Clients run YCSB workload A continuously while the cluster grows from
 * three nodes to six, one node is replaced, two leave, and weights change.
 *
 * The benchmark also checks for lost writes. Every value contains its key and a write number. An
 * update uses the last context that the client saw for the key, without a new read, and a ledger
 * records which writes that context supersedes. At the end, every acknowledged write must either
 * exist or be superseded, directly or transitively, by a write that exists.
 *
 * The exit status is 1 if a request failed, a write was lost, replicas diverge at the end, or a
 * node's partition count differs from its weighted target by one or more.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { Command } from 'commander';
import type { Bucket } from '../lib/api/bucket/bucket.ts';
import { RunningCluster } from '../lib/api/cluster/cluster.ts';
import type { RingPlan } from '../lib/api/cluster/ring/ring-plan.ts';
import type { RingTransition } from '../lib/api/cluster/ring/ring-transition.ts';
import { runPhase } from '../lib/benchmarking/engine/run/phase.ts';
import { CoreWorkload, type Operation } from '../lib/benchmarking/engine/workload/core-workload.ts';
import { resolveWorkload } from '../lib/benchmarking/engine/workload/settings.ts';
import { standardWorkloads } from '../lib/benchmarking/engine/workload/standard-workloads.ts';
import { WriteLedger } from '../lib/benchmarking/engine/workload/write-ledger.ts';
import { string } from '../lib/core/base/codecs.ts';
import { inParallel } from '../lib/core/base/parallel.ts';
import { isRingletError } from '../lib/core/errors.ts';
import { divide } from '../lib/core/ring/quota.ts';
import { Latencies, type OperationSummary } from '../lib/terminal/latencies.ts';
import { integer } from '../lib/terminal/options.ts';
import { createOutput, formatCount, formatMs, formatTable, round } from '../lib/terminal/output.ts';
import { openHost } from '../workers/host/open-host.ts';
import type { NodeStats } from '../workers/transport/thread-messages.ts';
import { positive, readArguments } from './harness/command.ts';
import { runDuring } from './harness/phase.ts';
import { untilIdle } from './harness/rest.ts';

/** The interval at which the progress of a membership change is polled. */
const POLL_MS = 100;
/** The timeout for one membership change. */
const STEP_MS_MAX = 900_000;
const REPLICA_COUNT = 3;

const steps: Readonly<Record<string, (plan: RingPlan, ids: readonly string[]) => RingPlan>> = {
  'd joins': (plan) => plan.join('d'),
  'e joins': (plan) => plan.join('e'),
  'f joins': (plan) => plan.join('f'),
  'b is replaced by g': (plan) => plan.replace('b', 'g'),
  'a and d leave': (plan) => plan.leave('a').leave('d'),
  'all weights are doubled': (plan, ids) => ids.reduce((all, id) => all.setWeight(id, 2), plan),
  'the weight of c is doubled again': (plan) => plan.setWeight('c', 4),
};

interface RingBenchOptions {
  /**
   * The duration of the measured phases before the first change and after the last. The warm-up has
   * the same duration.
   */
  readonly seconds: number;
  readonly recordCount: number;
  readonly partitionCount: number;
  readonly clients: number;
  /** The target rate in operations per second, or `null` for a closed loop without a rate limit. */
  readonly targetPerSecond: number | null;
}

interface Balance {
  readonly id: string;
  readonly partitionCount: number;
  /**
   * The node's target partition count according to its weight, capped so that the replicas of a key
   * stay on distinct nodes.
   */
  readonly share: number;
}

interface PhaseResult {
  readonly name: string;
  readonly seconds: number;
  /** The seconds that the membership change spent in each stage of `RingProgress`. */
  readonly stages: Readonly<Record<string, number>>;
  /** The number of records that were transferred to new replica nodes. */
  readonly movedCount: number;
  readonly movedBytes: number;
  readonly reads: OperationSummary;
  readonly writes: OperationSummary;
  readonly errorsByCode: Record<string, number>;
  readonly balance: readonly Balance[];
  readonly isBalanced: boolean;
}

/** The state of a key as the client last read or wrote it. */
interface View {
  readonly context: string | undefined;
  /** The numbers of the writes that produced the key's siblings. */
  readonly writes: readonly number[];
}

/**
 * A client that records its writes in a ledger, so that it can detect lost acknowledged writes at
 * the end of the run.
 */
class RecordClient {
  private readonly bucket: Bucket<string>;
  private readonly ledger = new WriteLedger();
  private readonly views = new Map<string, View>();
  private writeCount = 0;

  constructor(bucket: Bucket<string>) {
    this.bucket = bucket;
  }

  get acknowledgedCount(): number {
    return this.ledger.writeCount;
  }

  async perform({ kind, key, value }: Operation): Promise<undefined> {
    if (kind === 'READ') await this.read(key);
    else await this.write(key, Buffer.from(value).toString('latin1'));
  }

  private async read(key: string): Promise<readonly number[]> {
    const { siblings, context } = await this.bucket.get(key);
    const writes = siblings.map((value) => this.writeOf(key, value));
    this.views.set(key, { context, writes });
    return writes;
  }

  private async write(key: string, content: string): Promise<void> {
    const { context, writes } = this.views.get(key) ?? { context: undefined, writes: [] };
    const write = this.writeCount++;
    this.ledger.replace(writes, write);
    const value = `${key} ${write} ${content}`;
    const result = await this.bucket.put(key, value, context === undefined ? {} : { context });
    this.ledger.add(key, write);
    // A put returns no context if the key has siblings that this client has not seen, so the old
    // view is kept.
    if (result.context === undefined) return;
    this.views.set(key, { context: result.context, writes: [write] });
  }

  /**
   * Returns the number of the write that produced a value.
   * @throws if the value was never written to this key
   */
  private writeOf(key: string, value: string): number {
    const [ofKey, write] = value.split(' ', 2);
    if (ofKey === key && Number(write) < this.writeCount) return Number(write);
    throw new Error(
      `The key ${key} has a value that was never written to it: ${value.slice(0, 64)}`,
    );
  }

  /**
   * Reads every key and returns the acknowledged writes that were lost, each as `KEY WRITE_NUMBER`.
   */
  async findLost(clients: number): Promise<string[]> {
    const lost: string[] = [];
    await inParallel(this.ledger.keys, clients, async (key) => {
      const found = await this.read(key);
      lost.push(...this.ledger.lostOf(key, found).map((write) => `${key} ${write}`));
    });
    return lost;
  }
}

class RingBench {
  private readonly cluster: RunningCluster<NodeStats>;
  private readonly options: RingBenchOptions;
  private readonly client: RecordClient;
  private readonly workload: CoreWorkload;
  /** The latencies of the current phase. */
  private latencies = new Latencies();
  /** The number of errors by error code, across the initial load and all phases. */
  readonly errorsByCode: Record<string, number> = {};

  constructor(cluster: RunningCluster<NodeStats>, options: RingBenchOptions) {
    this.cluster = cluster;
    this.options = options;
    this.client = new RecordClient(cluster.bucket('bench', { codec: string }));
    const properties = new Map([
      ...standardWorkloads.get('workloada')!,
      ['recordcount', String(options.recordCount)] as const,
    ]);
    this.workload = new CoreWorkload(resolveWorkload(properties), 1);
  }

  async run(onPhase: (phase: PhaseResult) => void) {
    await this.load();
    await untilIdle(this.cluster);
    const phases: PhaseResult[] = [];
    const phase = async (name: string, work: () => Promise<PhaseResult['stages']>) => {
      const result = await this.measure(name, work);
      phases.push(result);
      onPhase(result);
    };
    const { seconds, clients } = this.options;
    const calm = () => setTimeout(seconds * 1000, {});
    await this.underLoad(async () => {
      await calm();
      await phase('before', calm);
      for (const [name, collect] of Object.entries(steps)) {
        const plan = collect(this.cluster.plan(), this.cluster.nodeIds);
        await phase(name, async () => stagesOf(await plan.commit()));
      }
      await phase('after', calm);
    });
    await untilIdle(this.cluster);
    const lost = await this.client.findLost(clients);
    const { acknowledgedCount } = this.client;
    return { phases, acknowledgedCount, lost, verified: await this.cluster.verify() };
  }

  private async load(): Promise<void> {
    const { clients, recordCount: count } = this.options;
    const loaded = await runPhase(
      { label: 'load', clients, targetPerSecond: null, count, secondsMax: null },
      () => ({ kind: 'INSERT', run: () => this.client.perform(this.workload.nextLoad()!) }),
      new AbortController().signal,
    );
    Object.assign(this.errorsByCode, loaded.report().errorsByCode);
  }

  private underLoad(work: () => Promise<void>): Promise<void> {
    return runDuring(work, {
      clients: this.options.clients,
      targetPerSecond: this.options.targetPerSecond,
      next: () => this.workload.drawOperation(),
      perform: (operation) => this.client.perform(operation),
      finish: ({ kind }, latencyMs, error) => {
        this.latencies.record(kind, latencyMs, error);
        if (!isRingletError(error)) return;
        this.errorsByCode[error.code] = (this.errorsByCode[error.code] ?? 0) + 1;
      },
    });
  }

  private async measure(
    name: string,
    work: () => Promise<PhaseResult['stages']>,
  ): Promise<PhaseResult> {
    const moved = await this.movedByNode();
    const latencies = new Latencies();
    this.latencies = latencies;
    const startMs = performance.now();
    const stages = await work();
    const seconds = (performance.now() - startMs) / 1000;
    let [movedCount, movedBytes] = [0, 0];
    for (const [id, { count, bytes }] of await this.movedByNode()) {
      movedCount += count - (moved.get(id)?.count ?? 0);
      movedBytes += bytes - (moved.get(id)?.bytes ?? 0);
    }
    const { READ: reads, UPDATE: writes } = latencies.byKind(seconds);
    const none = new Latencies().total(seconds);
    const balance = this.balance();
    return {
      name,
      seconds: round(seconds, 2),
      stages,
      movedCount,
      movedBytes,
      reads: reads ?? none,
      writes: writes ?? none,
      errorsByCode: latencies.errorsByCode(),
      balance,
      isBalanced: balance.every((node) => Math.abs(node.partitionCount - node.share) < 1),
    };
  }

  private async movedByNode(): Promise<Map<string, { count: number; bytes: number }>> {
    return new Map(
      (await this.nodes()).map(({ id, counters }) => [
        id,
        { count: counters.transferRecordCount, bytes: counters.transferBytes },
      ]),
    );
  }

  private balance(): Balance[] {
    const { members, partitionCount } = this.cluster.ring();
    const max = Math.floor(partitionCount / REPLICA_COUNT);
    const claims = members.map(({ weight }) => ({ weight, maxima: [max], size: 1 }));
    const shares = divide(partitionCount, claims);
    return members.map(({ id, partitionCount: count }, index) => {
      return { id, partitionCount: count, share: round(shares[index]!, 2) };
    });
  }

  private async nodes(): Promise<NodeStats[]> {
    return (await this.cluster.stats()).flatMap(({ nodes }) => nodes);
  }
}

/**
 * Waits for a membership change to finish and returns the seconds that it spent in each stage.
 * @throws if the change times out
 */
async function stagesOf(change: RingTransition): Promise<PhaseResult['stages']> {
  const stages: Record<string, number> = {};
  const startMs = performance.now();
  for (let lastMs = startMs; lastMs - startMs < STEP_MS_MAX; ) {
    const { stage } = await change.progress();
    if (stage === 'done') return stages;
    await Promise.race([change.done, setTimeout(POLL_MS)]);
    const nowMs = performance.now();
    stages[stage] = round((stages[stage] ?? 0) + (nowMs - lastMs) / 1000, 2);
    lastMs = nowMs;
  }
  throw new Error(
    `A membership change did not finish within ${STEP_MS_MAX / 60_000} minutes. Its progress: ${JSON.stringify(await change.progress())}`,
  );
}

interface RingArguments {
  readonly json?: boolean;
  readonly seconds: number;
  readonly records: number;
  readonly partitions: number;
  readonly clients: number;
  readonly target: number;
}

const values = readArguments<RingArguments>(
  new Command('npm run bench -- ring')
    .description(
      'Add, replace, remove and reweight nodes under load, then check that no acknowledged write was lost.',
    )
    .option(
      '--seconds <count>',
      'seconds to measure before the first change and after the last',
      positive(3600),
      20,
    )
    .option('--records <count>', 'number of records', integer(10, 100_000_000), 50_000)
    .option('--partitions <count>', 'number of partitions, a power of two', integer(8, 65_536), 256)
    .option('--clients <count>', 'maximum number of requests in flight', integer(1, 65_536), 64)
    .option('--target <rate>', 'requests per second, or 0 for no limit', integer(0, 1e9), 500)
    .option('--json', 'print the result as one JSON object'),
);
const options: RingBenchOptions = {
  seconds: values.seconds,
  recordCount: values.records,
  partitionCount: values.partitions,
  clients: values.clients,
  targetPerSecond: values.target === 0 ? null : values.target,
};

const output = createOutput(values.json ?? false);
const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-ring-'));
try {
  const opened = await openHost({
    dataDir,
    nodes: REPLICA_COUNT,
    partitions: options.partitionCount,
    threads: 2,
    durability: 'full',
    seed: 1,
  });
  const cluster = new RunningCluster<NodeStats>(opened);
  try {
    const bench = new RingBench(cluster, options);
    const result = await bench.run(({ name, seconds, stages }) => {
      output.remark(`${name}: ${seconds} s, seconds per stage: ${JSON.stringify(stages)}`);
    });
    const { phases, acknowledgedCount, lost, verified } = result;
    const { errorsByCode } = bench;
    const errorCount = Object.values(errorsByCode).reduce((sum, count) => sum + count, 0);
    const isBalanced = phases.every((phase) => phase.isBalanced);
    report(phases);
    output.say(
      `${formatCount(acknowledgedCount)} writes acknowledged, ${lost.length} lost; ${errorCount} errors; ` +
        `${verified.divergedCount} keys with divergent replicas`,
    );
    for (const write of lost.slice(0, 10))
      output.say(`Lost write (key and write number): ${write}`);
    output.result({
      options,
      phases,
      acknowledgedCount,
      lostCount: lost.length,
      lost: lost.slice(0, 100),
      errorCount,
      errorsByCode,
      isBalanced,
      verified,
      nodeVersion: process.version,
    });
    const isCorrect = errorCount === 0 && lost.length === 0 && isBalanced;
    if (!isCorrect || verified.divergedCount > 0) process.exitCode = 1;
  } finally {
    await cluster.close();
  }
} finally {
  fs.rmSync(dataDir, { recursive: true, force: true });
}

function report(phases: readonly PhaseResult[]): void {
  const percentiles = ({ p50, p99, p999 }: OperationSummary) =>
    [p50, p99, p999].map(formatMs).join(' / ');
  const rows = phases.map((phase) => [
    phase.name,
    phase.seconds.toFixed(1),
    formatCount(phase.movedCount),
    (phase.movedBytes / 1e6).toFixed(1),
    percentiles(phase.reads),
    percentiles(phase.writes),
    Object.entries(phase.errorsByCode)
      .map(([code, count]) => `${count} ${code}`)
      .join(', ') || '0',
    phase.balance.map(({ id, partitionCount }) => `${id} ${partitionCount}`).join(', '),
  ]);
  const head = [
    'step',
    'seconds',
    'records moved',
    'MB moved',
    'read p50/p99/p99.9 ms',
    'write p50/p99/p99.9 ms',
    'errors',
    'partitions per node',
  ];
  for (const line of formatTable([head, ...rows])) output.say(line);
  for (const { name, isBalanced, balance } of phases) {
    if (!isBalanced)
      output.say(`The ring is unbalanced after the step "${name}": ${JSON.stringify(balance)}`);
  }
}
