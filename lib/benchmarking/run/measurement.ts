/**
 * The measurements of a period of a benchmark. Periods can be merged, so the percentiles of a run
 * come from all of its samples, even if it ran in rounds.
 *
 * Invariant: memory does not depend on the number of operations.
 */
import { logicalCounters, type WorkCounts } from '../../core/base/work-counts.ts';
import type { Cluster } from '../../index.ts';
import { addCounts, Latencies, type OperationSummary } from '../../terminal/latencies.ts';
import { round } from '../../terminal/output.ts';
import { type ConsistencyReport, ReadCounts } from '../workloads/consistency/read-counts.ts';
import {
  NodeLoad,
  type NodeLoadReport,
  type NodeSample,
  queuedCountOf,
  sampleNodes,
} from '../workloads/probes/node-load.ts';
import { readCountsOf } from '../workloads/probes/read-cache.ts';
import type { Sample } from '../workloads/task.ts';
import type { Account } from './account.ts';
import { type MetricName, percents } from './metric.ts';

/** `clients` is the limit on operations in flight, whether `--clients` or the memory has set it. */
export type Bottleneck = 'clients' | 'generator' | 'window';

/** An interval in which the backlog of an open loop grew. Its times count from the start of the run. */
export interface Backlog {
  readonly atSeconds: number;
  readonly endSeconds: number;
  /** The offered rate at the start of the interval. */
  readonly offeredPerSecond: number;
  readonly meanOfferedPerSecond: number;
  /** The mean rate of successful operations in the interval. */
  readonly completedPerSecond: number;
  /** The last event before the interval, as in `26s slow-disk a 50ms`, or `null`. */
  readonly event: string | null;
}

/** How a target served its operations. A member is `null` if it does not apply to the run. */
export interface Observations {
  /** The reads of single keys in a cluster, and how many of them a cache served without a node. */
  readonly cache: { readonly reads: number; readonly hits: number; readonly share: number } | null;
  readonly consistency: ConsistencyReport | null;
  readonly nodeLoad: NodeLoadReport | null;
  /** The mean work of each type of operation in a cluster. */
  readonly work: Record<string, SampledWork> | null;
  /** The intervals in which an open loop fell behind. There are none if it kept up. */
  readonly backlogs: readonly Backlog[];
  /** The first of those intervals, or `null`. */
  readonly fellBehind: Backlog | null;
  /** This names the resource that limited a closed loop or made an open loop fall behind, unless it was the store. */
  readonly bottleneck: Bottleneck | null;
  /** The number of operations whose start the limit on operations in flight has delayed. */
  readonly heldBack: number;
  /** The number of successful operations that finished more than the request timeout after they were due. */
  readonly late: number;
}

/** Returns the observations of a run, without its other members. */
export function observationsIn(run: Observations): Observations {
  const { cache, consistency, nodeLoad, work, backlogs, fellBehind, bottleneck, heldBack, late } =
    run;
  return { cache, consistency, nodeLoad, work, backlogs, fellBehind, bottleneck, heldBack, late };
}

/** The counters of the successful operations in a sample, and the size of that sample. */
export type SampledWork = Record<keyof WorkCounts | 'samples', number>;

/** The results of a phase, such as the load, the warm-up or the run. */
export interface PhaseReport extends OperationSummary, Observations {
  readonly seconds: number;
  /** The number of reads and scans that found no record. */
  readonly notFound: number;
  /**
   * The number of operations that an open loop had scheduled but not started when the phase ended.
   * They are not part of `operations` or of the latencies.
   */
  readonly notStarted: number;
  /** The highest rate that an open loop offered and the store completed in time, or `null` in a closed loop. */
  readonly sustainedPerSecond: number | null;
  /**
   * The user and system CPU time of all threads of this process, including the load generator but not
   * its polling, in microseconds per successful operation. It is `null` if it was not measured.
   */
  readonly cpuMicrosPerOperation: number | null;
  readonly byOperation: Record<string, OperationSummary>;
  readonly errorsByCode: Record<string, number>;
}

/** The measured run that stands for one side. */
export interface SideRun
  extends Observations,
    Pick<PhaseReport, 'operations' | 'errors' | 'opsPerSecond' | 'notStarted'> {
  readonly label: string;
}

/**
 * Returns the figures of an operation in a list, which is empty if the operation did not occur. A
 * user's operation can have the name of an inherited property, such as `constructor`.
 */
export function summariesOf<T>(
  { byOperation }: { readonly byOperation: Readonly<Record<string, T>> },
  kind: string,
): T[] {
  return Object.hasOwn(byOperation, kind) ? [byOperation[kind]!] : [];
}

/** The counters of a cluster at one time. */
export interface ClusterSample {
  readonly reads: number;
  readonly hits: number;
  readonly absent: number;
  /** The number of calls and requests that have waited for the client's window. */
  readonly queued: number;
  readonly nodes: NodeSample;
}

export async function sampleCluster(cluster: Cluster): Promise<ClusterSample> {
  return {
    ...readCountsOf(cluster),
    queued: queuedCountOf(cluster),
    nodes: await sampleNodes(cluster),
  };
}

/** The figures of one type of operation that a baseline compares. */
export type Profile = ReadonlyMap<MetricName, number>;

/** The sums over the successful operations of one type that were counted, and their number. */
type Sums = Partial<Record<'count' | 'reads' | 'writes' | 'items' | 'notFoundShare', number>>;

export class Measurement {
  /** The results of the periods that were merged into this one. Their spread is the run's noise. */
  readonly parts: PhaseReport[] = [];
  /** The profiles of the same periods. */
  readonly partProfiles: ReadonlyMap<string, Profile>[] = [];
  seconds = 0;
  /** The part of `seconds` that does not count toward the throughput. See {@link setLoadedMs}. */
  drainSeconds = 0;
  notStarted = 0;
  heldBack = 0;
  late = 0;
  /** The account of an open loop. */
  account: Account | null = null;
  /** The loaded time that applies instead if an open loop has fallen behind. See {@link setLoadedMs}. */
  overloadedMs: number | null = null;
  /** These findings apply to one uninterrupted phase, so merging does not pass them on. */
  backlogs: readonly Backlog[] = [];
  sustainedPerSecond: number | null = null;
  bottleneck: Bottleneck | null = null;
  /** True if the operations spent most of their latency waiting for the load generator's thread. */
  hasStartedLate = false;
  /** True if the completions spanned clearly more time than the arrivals. This also works in a run too short for a verdict. */
  hasOverrun = false;
  /** The mean time from the actual start of an operation to its end, as a multiple of the shortest. */
  serviceRatio = 1;
  cpuMicros = 0;
  /** The successful YCSB operations that read, and those among them that found no record. */
  reads = 0;
  notFound = 0;
  /** The reads that found no record because the workload had deleted it. */
  deleted = 0;
  /** The cluster's own count of reads of absent keys, which also covers workload modules. */
  absentKeyReads = 0;
  readonly latencies: Latencies = new Latencies();
  private readonly sums = new Map<string, Sums>();
  private readonly sampled = new Map<string, SampledWork>();
  private readonly readCounts = new ReadCounts();
  private readonly cache = { reads: 0, hits: 0 };
  private nodeLoad: NodeLoad | null = null;
  private nodeCapacity: number | null = null;

  record({ kind, latencyMs, errorCode, isLate, result, work, counts }: Sample): void {
    if (isLate) this.late += 1;
    this.latencies.recordOutcome(kind, latencyMs, errorCode);
    if (counts !== undefined && errorCode === null)
      this.addSampled(kind, { samples: 1, ...counts });
    if (work !== undefined && errorCode === null) {
      const sums = this.sumsOf(kind);
      sums.count = (sums.count ?? 0) + 1;
      sums.reads = (sums.reads ?? 0) + work.reads;
      sums.writes = (sums.writes ?? 0) + work.writes;
      sums.items = (sums.items ?? 0) + work.items;
    }
    if (result === undefined) return;
    const sums = this.sumsOf(kind);
    sums.count = (sums.count ?? 0) + 1;
    sums.notFoundShare = (sums.notFoundShare ?? 0) + Number(!result.isFound);
    this.reads += 1;
    if (!result.isFound) this.notFound += 1;
    if (result.isDeleted) this.deleted += 1;
    this.readCounts.record(result);
  }

  /**
   * Sets the time that the operations take under the full load. At its end, a phase waits for the operations
   * in flight and starts no new ones. Counting that wait would understate the throughput of a short round.
   */
  setLoadedMs(loadedMs: number): void {
    this.drainSeconds = Math.max(0, this.seconds - loadedMs / 1000) || 0;
  }

  /** Returns the number of operations of one type whose work or result was counted. */
  countedOf(kind: string): number {
    return this.sumsOf(kind).count ?? 0;
  }

  private addSampled(kind: string, added: SampledWork): void {
    this.sampled.set(kind, addCounts([this.sampled.get(kind) ?? {}, added]) as SampledWork);
  }

  /** Returns the mean counters of one type of operation, if its sample is not empty. */
  meanWorkOf(kind: string): SampledWork | undefined {
    const sums = this.sampled.get(kind);
    if (sums === undefined) return undefined;
    const means = Object.entries(sums).map(([name, sum]) => [name, round(sum / sums.samples, 3)]);
    return { ...Object.fromEntries(means), samples: sums.samples };
  }

  private sumsOf(kind: string): Sums {
    return this.sums.get(kind) ?? this.sums.set(kind, {}).get(kind)!;
  }

  /** Records what the cluster did between two samples. */
  recordCluster(before: ClusterSample, after: ClusterSample, nodeCapacity: number | null): void {
    this.cache.reads += after.reads - before.reads;
    this.cache.hits += after.hits - before.hits;
    this.absentKeyReads += after.absent - before.absent;
    this.nodeCapacity = nodeCapacity;
    this.nodeLoad ??= new NodeLoad();
    this.nodeLoad.add(before.nodes, after.nodes);
  }

  merge(part: Measurement): void {
    this.parts.push(part.report());
    this.partProfiles.push(part.profiles());
    for (const [kind, sums] of part.sums) this.sums.set(kind, addCounts([this.sumsOf(kind), sums]));
    for (const [kind, sums] of part.sampled) this.addSampled(kind, sums);
    this.seconds += part.seconds;
    this.drainSeconds += part.drainSeconds;
    this.notStarted += part.notStarted;
    this.cpuMicros += part.cpuMicros;
    this.reads += part.reads;
    this.absentKeyReads += part.absentKeyReads;
    this.notFound += part.notFound;
    this.deleted += part.deleted;
    this.heldBack += part.heldBack;
    this.late += part.late;
    this.latencies.merge(part.latencies);
    this.readCounts.merge(part.readCounts);
    if (part.nodeLoad === null) return;
    this.cache.reads += part.cache.reads;
    this.cache.hits += part.cache.hits;
    this.nodeCapacity = part.nodeCapacity;
    this.nodeLoad ??= new NodeLoad();
    this.nodeLoad.merge(part.nodeLoad);
  }

  /** Returns the profile of each type of operation that has succeeded. */
  profiles(): Map<string, Profile> {
    const profiles = new Map<string, Profile>();
    for (const [kind, { operations, errors, mean }] of Object.entries(this.latencies.byKind(0))) {
      if (operations === errors) continue;
      const figures = new Map([['mean', mean]]);
      for (const [name, percent] of Object.entries(percents))
        figures.set(name, round(this.latencies.percentileMs(kind, percent), 3));
      const { count = 0, ...sums } = this.sumsOf(kind);
      for (const [name, sum] of Object.entries(sums)) figures.set(name, round(sum / count, 6));
      const means = this.meanWorkOf(kind);
      if (means !== undefined) for (const name of logicalCounters) figures.set(name, means[name]);
      profiles.set(kind, figures as Map<MetricName, number>);
    }
    return profiles;
  }

  report(): PhaseReport {
    const { latencies, cpuMicros, cache } = this;
    const loadedSeconds = this.seconds - this.drainSeconds;
    const total = latencies.total(loadedSeconds);
    const succeeded = total.operations - total.errors;
    const hasCpuTime = succeeded > 0 && cpuMicros > 0;
    const work = [...this.sampled.keys()].map((kind) => [kind, this.meanWorkOf(kind)!] as const);
    return {
      seconds: round(this.seconds, 3),
      ...total,
      notFound: this.notFound,
      notStarted: this.notStarted,
      cpuMicrosPerOperation: hasCpuTime ? round(cpuMicros / succeeded, 1) : null,
      byOperation: latencies.byKind(loadedSeconds),
      errorsByCode: latencies.errorsByCode(),
      cache: cache.reads === 0 ? null : { ...cache, share: cache.hits / cache.reads },
      consistency: this.readCounts.report(),
      nodeLoad: this.nodeLoad?.report(this.nodeCapacity) ?? null,
      work: work.length === 0 ? null : Object.fromEntries(work),
      backlogs: this.backlogs,
      fellBehind: this.backlogs[0] ?? null,
      bottleneck: this.bottleneck,
      heldBack: this.heldBack,
      late: this.late,
      sustainedPerSecond: this.sustainedPerSecond,
    };
  }
}
