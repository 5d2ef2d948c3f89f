/** The figures of a benchmark that a baseline stores. */

export const metricLabels = {
  opsPerSecond: 'throughput',
  p50: 'p50',
  p99: 'p99',
  maxOpsPerSecond: 'throughput within the SLO',
  stall: 'recurring stall',
  errorShare: 'error rate',
} as const;

export interface Metric {
  /** The compared setting or store, or `''` if the benchmark has only one. */
  readonly side: string;
  /** The name of the operation, or `null` for all operations together. */
  readonly operation: string | null;
  readonly name: keyof typeof metricLabels;
  /** A latency in milliseconds, a throughput in operations per second, or a fraction of errors. */
  readonly value: number;
  /** The number of operations from which the value was computed. */
  readonly operations: number;
  /** The same figure in each period or round. For an SLO search, these are its two bounds. */
  readonly samples: readonly number[];
}

export type MetricId = Pick<Metric, 'side' | 'operation' | 'name'>;

export function isLatency({ name }: MetricId): boolean {
  return name === 'p50' || name === 'p99' || name === 'stall';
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
