/**
 * Records the latencies of a workload phase by operation type, and formats them as a table for the
 * terminal.
 */
import { LatencyRecorder } from '../../workers/internal.ts';
import { isRingletError } from '../core/errors.ts';
import { formatCount, formatMs, round } from './output.ts';

/**
 * The statistics of one operation type, or of all operations. The throughput and the latencies cover
 * only successful operations. Latencies are in milliseconds, and are 0 if no operation succeeded.
 */
export interface OperationSummary {
  /** The number of completed operations, including those that failed. */
  readonly operations: number;
  readonly errors: number;
  readonly opsPerSecond: number;
  readonly mean: number;
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

/** The outcomes of one operation type. */
class Outcomes {
  readonly successes = new LatencyRecorder();
  errors = 0;

  add(other: Outcomes): void {
    this.successes.add(other.successes);
    this.errors += other.errors;
  }
}

/** The operation counts, error counts and latencies of one workload phase. */
export class Latencies {
  private readonly kinds = new Map<string, Outcomes>();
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
    const outcomes = this.outcomesOf(kind);
    if (code === null) outcomes.successes.record(latencyMs, false);
    else {
      outcomes.errors += 1;
      this.codes.set(code, (this.codes.get(code) ?? 0) + 1);
    }
  }

  /** Adds the operations of another phase. */
  merge(other: Latencies): void {
    for (const [kind, outcomes] of other.kinds) this.outcomesOf(kind).add(outcomes);
    for (const [code, count] of other.codes)
      this.codes.set(code, (this.codes.get(code) ?? 0) + count);
  }

  private outcomesOf(kind: string): Outcomes {
    let outcomes = this.kinds.get(kind);
    if (outcomes === undefined) {
      outcomes = new Outcomes();
      this.kinds.set(kind, outcomes);
    }
    return outcomes;
  }

  /** Returns a percentile of the successful operations of one type, or 0 if there are none. */
  percentileMs(kind: string, percent: number): number {
    return this.kinds.get(kind)?.successes.percentileMs(percent) ?? 0;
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
    const all = new Outcomes();
    for (const outcomes of this.kinds.values()) all.add(outcomes);
    return summarize(all, seconds);
  }

  /**
   * Returns the statistics of each operation type that occurred.
   * @param seconds The duration of the phase.
   */
  byKind(seconds: number): Record<string, OperationSummary> {
    return Object.fromEntries(
      [...this.kinds].map(([kind, outcomes]) => [kind, summarize(outcomes, seconds)]),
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

function summarize({ successes, errors }: Outcomes, seconds: number): OperationSummary {
  const { count, meanMs, p50Ms, p99Ms, p999Ms, maxMs } = successes.summary();
  return {
    operations: count + errors,
    errors,
    opsPerSecond: seconds > 0 ? round(count / seconds, 1) : 0,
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

/** Formats a latency of an {@link OperationSummary}, or returns `-` if no operation succeeded. */
export function formatLatency(latencyMs: number): string {
  return latencyMs === 0 ? '-' : formatMs(latencyMs);
}

export function summaryRow(label: string, summary: OperationSummary): string[] {
  return [
    label,
    formatCount(summary.operations),
    formatCount(summary.opsPerSecond),
    ...[summary.p50, summary.p99, summary.p999, summary.max].map(formatLatency),
    formatCount(summary.errors),
  ];
}
