/**
 * Records the latencies of a workload phase by operation type, and formats them as a table for the
 * terminal.
 */
import { LatencyRecorder } from '../../workers/internal.ts';
import { isRingletError } from '../core/errors.ts';
import { formatCount, formatMs, round } from './output.ts';

/**
 * The statistics of one operation type, or of all operations. Latencies are in milliseconds and
 * include failed operations.
 */
export interface OperationSummary {
  readonly operations: number;
  readonly errors: number;
  readonly opsPerSecond: number;
  readonly mean: number;
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

/** The operation counts, error counts and latencies of one workload phase. */
export class Latencies {
  private readonly kinds = new Map<string, LatencyRecorder>();
  private readonly codes = new Map<string, number>();

  /**
   * Records one operation.
   * @param error The error with which the operation failed, or `null` if it succeeded.
   * @throws `error` if it is not a {@link RingletError}, because any other error is a bug
   */
  record(kind: string, latencyMs: number, error: unknown): void {
    if (error === null) this.recordOutcome(kind, latencyMs, null);
    else if (isRingletError(error)) this.recordOutcome(kind, latencyMs, error.code);
    else throw error;
  }

  /**
   * Records one operation.
   * @param code The error code with which the operation failed, or `null` if it succeeded.
   */
  recordOutcome(kind: string, latencyMs: number, code: string | null): void {
    if (code !== null) this.codes.set(code, (this.codes.get(code) ?? 0) + 1);
    this.recorderOf(kind).record(latencyMs, code !== null);
  }

  /** Adds the operations of another phase. */
  merge(other: Latencies): void {
    for (const [kind, recorder] of other.kinds) this.recorderOf(kind).add(recorder);
    for (const [code, count] of other.codes)
      this.codes.set(code, (this.codes.get(code) ?? 0) + count);
  }

  private recorderOf(kind: string): LatencyRecorder {
    let recorder = this.kinds.get(kind);
    if (recorder === undefined) {
      recorder = new LatencyRecorder();
      this.kinds.set(kind, recorder);
    }
    return recorder;
  }

  /** Returns the number of errors for each error code. */
  errorsByCode(): Record<string, number> {
    return Object.fromEntries(this.codes);
  }

  /**
   * Returns the statistics over all operation types.
   * @param seconds The duration of the phase.
   */
  total(seconds: number): OperationSummary {
    const all = new LatencyRecorder();
    for (const recorder of this.kinds.values()) all.add(recorder);
    return summarize(all, seconds);
  }

  /**
   * Returns the statistics of each operation type that occurred.
   * @param seconds The duration of the phase.
   */
  byKind(seconds: number): Record<string, OperationSummary> {
    return Object.fromEntries(
      [...this.kinds].map(([kind, recorder]) => [kind, summarize(recorder, seconds)]),
    );
  }
}

/** Adds up several records of counts by key, such as error counts by error code. */
export function addCounts(
  records: readonly Readonly<Record<string, number>>[],
): Record<string, number> {
  const total: Record<string, number> = {};
  for (const [name, count] of records.flatMap(Object.entries)) {
    total[name] = (total[name] ?? 0) + count;
  }
  return total;
}

function summarize(recorder: LatencyRecorder, seconds: number): OperationSummary {
  const { count, failedCount, meanMs, p50Ms, p99Ms, p999Ms, maxMs } = recorder.summary();
  return {
    operations: count,
    errors: failedCount,
    opsPerSecond: seconds > 0 ? round((count - failedCount) / seconds, 1) : 0,
    mean: round(meanMs, 3),
    p50: round(p50Ms, 3),
    p99: round(p99Ms, 3),
    p999: round(p999Ms, 3),
    max: round(maxMs, 3),
  };
}

/**
 * Returns the header row for a table of {@link summaryRow} rows.
 * @param label The header of the first column.
 */
export function summaryHead(label: string): string[] {
  return [label, 'operations', 'ops/s', 'p50 ms', 'p99 ms', 'p99.9 ms', 'max ms', 'errors'];
}

export function summaryRow(label: string, summary: OperationSummary): string[] {
  return [
    label,
    formatCount(summary.operations),
    formatCount(summary.opsPerSecond),
    formatMs(summary.p50),
    formatMs(summary.p99),
    formatMs(summary.p999),
    formatMs(summary.max),
    formatCount(summary.errors),
  ];
}
