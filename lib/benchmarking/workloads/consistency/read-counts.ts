/** Counts the stale reads of a phase, and the reads that returned siblings. */
import { LatencyRecorder } from '../../../../workers/internal.ts';
import type { TaskResult } from '../task.ts';

export interface ConsistencyReport {
  /** The number of successful reads of single records. */
  readonly reads: number;
  /** The number of reads that missed a write which was acknowledged before they started. */
  readonly staleReads: number;
  readonly staleShare: number;
  /** The time from that acknowledgment to the start of the read, or `null` without stale reads. */
  readonly stalenessMs: Readonly<Record<'p50' | 'p99' | 'max', number>> | null;
  /** The number of reads that returned more than one value. */
  readonly siblingReads: number;
  /** The highest number of values that one read returned. */
  readonly siblingsMax: number;
}

export class ReadCounts {
  private reads = 0;
  private siblingReads = 0;
  private siblingsMax = 0;
  private readonly staleness = new LatencyRecorder();

  record({ valueCount, staleMs }: TaskResult): void {
    if (valueCount === undefined) return;
    this.reads += 1;
    if (valueCount > 1) this.siblingReads += 1;
    this.siblingsMax = Math.max(this.siblingsMax, valueCount);
    if (staleMs !== undefined) this.staleness.record(staleMs, false);
  }

  merge(other: ReadCounts): void {
    this.reads += other.reads;
    this.siblingReads += other.siblingReads;
    this.siblingsMax = Math.max(this.siblingsMax, other.siblingsMax);
    this.staleness.add(other.staleness);
  }

  /** Returns `null` if no read was checked. */
  report(): ConsistencyReport | null {
    const { reads, siblingReads, siblingsMax } = this;
    if (reads === 0) return null;
    const { count, p50Ms, p99Ms, maxMs } = this.staleness.summary();
    return {
      reads,
      staleReads: count,
      staleShare: count / reads,
      stalenessMs: count === 0 ? null : { p50: p50Ms, p99: p99Ms, max: maxMs },
      siblingReads,
      siblingsMax,
    };
  }
}
