/** The unit of work that a workload hands to the load generator, and the record of its outcome. */
import type { WorkCounts } from '../../core/base/work-counts.ts';

/** One operation of a workload, bound to a target. */
export interface Task {
  /** The name under which the operation is reported. */
  readonly kind: string;
  /** The work that `run` has done. Only a workload module counts it, and may do so for a sample. */
  readonly work?: Work | undefined;
  /** The cluster's counters of the work that `run` has caused, if the task is part of the sample. */
  readonly counts?: WorkCounts | undefined;
  /** Rejects with a RingletError or a StoreError if the operation fails. Other errors end the run. */
  run(): Promise<TaskResult | undefined>;
}

/** The keys that an operation read and wrote, and the items that it found. A scan is one read. */
export interface Work {
  readonly reads: number;
  readonly writes: number;
  readonly items: number;
}

/** An operation reports the outcome of its read in this form. */
export interface TaskResult {
  readonly isFound: boolean;
  /** True if no record was found because the workload has deleted it. */
  readonly isDeleted?: boolean;
  /** The number of values that a read of one record returned. Other operations omit it. */
  readonly valueCount?: number;
  /** How long before the start of a stale read its value had been replaced. */
  readonly staleMs?: number | undefined;
}

/** A completed task. */
export interface Sample {
  readonly kind: string;
  readonly latencyMs: number;
  readonly errorCode: string | null;
  /** True if it succeeded in an open loop, but more than the request timeout after it was due. */
  readonly isLate?: boolean;
  readonly result: TaskResult | undefined;
  readonly work?: Work | undefined;
  readonly counts?: WorkCounts | undefined;
}
