/** The figures of a benchmark that a baseline stores. */
import { logicalCounters } from '../../core/base/work-counts.ts';

export const metricLabels = {
  opsPerSecond: 'throughput',
  maxOpsPerSecond: 'throughput within the SLO',
  mean: 'mean',
  p25: 'p25',
  p50: 'p50',
  p75: 'p75',
  p90: 'p90',
  p95: 'p95',
  p99: 'p99',
  p999: 'p99.9',
  stall: 'recurring stall',
  cpuMicrosPerOperation: 'CPU time per operation',
  reads: 'keys read',
  writes: 'keys written',
  items: 'items found',
  calls: 'calls',
  rowsExamined: 'rows examined',
  rowsReturned: 'rows returned',
  bytesRead: 'bytes read',
  rowsWritten: 'rows written',
  bytesWritten: 'bytes written',
  replicaWrites: 'replica writes',
  errorShare: 'error rate',
  notFoundShare: 'not-found rate',
} as const;

export type MetricName = keyof typeof metricLabels;

/** The latency percentiles of each operation. */
export const percents = {
  p25: 25,
  p50: 50,
  p75: 75,
  p90: 90,
  p95: 95,
  p99: 99,
  p999: 99.9,
} as const;

export interface Metric {
  /** The compared setting or store, or `''` if the benchmark has only one. */
  readonly side: string;
  /** The name of the operation, or `null` for all operations together. */
  readonly operation: string | null;
  readonly name: MetricName;
  /**
   * A latency in milliseconds, a throughput in operations per second, a CPU time in microseconds, a
   * mean count per operation, or a fraction of the operations.
   */
  readonly value: number;
  /** The number of operations from which the value was computed. */
  readonly operations: number;
  /** The same figure in each period or round. For an SLO search, these are its two bounds. */
  readonly samples: readonly number[];
  /** For a percentile, the factor by which it rises if slightly more operations are slow. */
  readonly stepRatio?: number;
  /** For a percentile, the lowest latency that is within its sampling error. */
  readonly lowerBound?: number;
}

export type MetricId = Pick<Metric, 'side' | 'operation' | 'name'>;

export function isLatency({ name }: MetricId): boolean {
  return name in percents || name === 'mean' || name === 'stall';
}

export function isWork(metric: MetricId): boolean {
  return isSampledWork(metric) || ['reads', 'writes', 'items'].includes(metric.name);
}

/** True for the counters that come from the cluster, and cover only a sample of the operations. */
export function isSampledWork({ name }: MetricId): boolean {
  return logicalCounters.some((counter) => counter === name);
}

export function isShare({ name }: MetricId): boolean {
  return name === 'errorShare' || name === 'notFoundShare';
}

export function isThroughput({ name }: MetricId): boolean {
  return name === 'opsPerSecond' || name === 'maxOpsPerSecond';
}

export interface ErrorCounts {
  readonly operations: number;
  readonly errors: number;
}

/** Returns the error rate of each type of operation. */
export function errorMetricsOf(
  side: string,
  byOperation: Readonly<Record<string, ErrorCounts>>,
): Metric[] {
  return Object.entries(byOperation).map(([operation, { operations, errors }]) => {
    const value = errors / Math.max(1, operations);
    return { side, operation, name: 'errorShare', value, operations, samples: [] };
  });
}

/**
 * Returns the highest latency that a run reached in two periods that are not adjacent, and thus in
 * separate stalls. In a closed loop, a stall delays too few operations to affect the p99.
 * @param samples The maximum latency of each period.
 */
export function stallMetricsOf(
  side: string,
  operations: number,
  samples: readonly number[],
): Metric[] {
  const pairs = samples.flatMap((first, index) =>
    samples.slice(index + 2).map((second) => Math.min(first, second)),
  );
  if (pairs.length === 0) return [];
  return [{ side, operation: null, name: 'stall', value: Math.max(...pairs), operations, samples }];
}

/** Lists the first three texts for a headline, and counts the others. */
export function shortList(texts: readonly string[]): string {
  return `${texts.slice(0, 3).join(', ')}${texts.length > 3 ? ` and ${texts.length - 3} more` : ''}`;
}

/** Keeps control characters in names from reaching the terminal. */
export function oneLine(text: string): string {
  return text.replace(/\p{Cc}+/gu, ' ');
}
