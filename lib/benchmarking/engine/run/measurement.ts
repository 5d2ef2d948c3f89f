/**
 * The measurements of a period of a benchmark. Periods can be merged, so the percentiles of a run
 * come from all of its samples, even if it ran in rounds.
 *
 * Invariant: memory does not depend on the number of operations.
 */
import type { Cluster } from '../../../index.ts';
import { Latencies, type OperationSummary } from '../../../terminal/latencies.ts';
import { round } from '../../../terminal/output.ts';
import { type ConsistencyReport, ReadCounts } from '../consistency/read-counts.ts';
import {
  NodeLoad,
  type NodeLoadReport,
  type NodeSample,
  sampleNodes,
} from '../probes/node-load.ts';
import { readCountsOf } from '../probes/read-cache.ts';
import type { Sample } from './task.ts';

/** How a target served its operations. A member is `null` if it does not apply to the run. */
export interface Observations {
  /** The reads of single keys in a cluster, and how many of them a cache served without a node. */
  readonly cache: { readonly reads: number; readonly hits: number; readonly share: number } | null;
  readonly consistency: ConsistencyReport | null;
  readonly nodeLoad: NodeLoadReport | null;
}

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
  /**
   * The user and system CPU time of all threads of this process, including the load generator, in
   * microseconds per successful operation. It is `null` if it was not measured.
   */
  readonly cpuMicrosPerOperation: number | null;
  readonly byOperation: Record<string, OperationSummary>;
  readonly errorsByCode: Record<string, number>;
}

/** The counters of a cluster at one time. */
export interface ClusterSample {
  readonly reads: number;
  readonly hits: number;
  readonly absent: number;
  readonly nodes: NodeSample;
}

export async function sampleCluster(cluster: Cluster): Promise<ClusterSample> {
  return { ...readCountsOf(cluster), nodes: await sampleNodes(cluster) };
}

export class Measurement {
  /** The results of the periods that were merged into this one. Their spread is the run's noise. */
  readonly parts: PhaseReport[] = [];
  seconds = 0;
  /** The part of `seconds` that does not count toward the throughput. See `full-load.ts`. */
  drainSeconds = 0;
  notStarted = 0;
  cpuMicros = 0;
  /** The successful YCSB operations that read, and those among them that found no record. */
  reads = 0;
  notFound = 0;
  /** The cluster's own count of reads of absent keys, which also covers workload modules. */
  absentKeyReads = 0;
  private readonly latencies = new Latencies();
  private readonly readCounts = new ReadCounts();
  private readonly cache = { reads: 0, hits: 0 };
  private nodeLoad: NodeLoad | null = null;
  private nodeCapacity: number | null = null;

  record({ kind, latencyMs, errorCode, result }: Sample): void {
    this.latencies.recordOutcome(kind, latencyMs, errorCode);
    if (result === undefined) return;
    this.reads += 1;
    if (!result.isFound) this.notFound += 1;
    this.readCounts.record(result);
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
    this.seconds += part.seconds;
    this.drainSeconds += part.drainSeconds;
    this.notStarted += part.notStarted;
    this.cpuMicros += part.cpuMicros;
    this.reads += part.reads;
    this.absentKeyReads += part.absentKeyReads;
    this.notFound += part.notFound;
    this.latencies.merge(part.latencies);
    this.readCounts.merge(part.readCounts);
    if (part.nodeLoad === null) return;
    this.cache.reads += part.cache.reads;
    this.cache.hits += part.cache.hits;
    this.nodeCapacity = part.nodeCapacity;
    this.nodeLoad ??= new NodeLoad();
    this.nodeLoad.merge(part.nodeLoad);
  }

  report(): PhaseReport {
    const { latencies, cpuMicros, cache } = this;
    const loadedSeconds = this.seconds - this.drainSeconds;
    const total = latencies.total(loadedSeconds);
    const succeeded = total.operations - total.errors;
    const hasCpuTime = succeeded > 0 && cpuMicros > 0;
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
    };
  }
}
