/** The figures of a benchmark that a baseline stores. */

export const metricLabels = {
  opsPerSecond: 'throughput',
  p50: 'p50',
  p99: 'p99',
  maxOpsPerSecond: 'throughput within the SLO',
} as const;

export interface Metric {
  /** The compared setting or store, or `''` if the benchmark has only one. */
  readonly side: string;
  /** The name of the operation, or `null` for all operations together. */
  readonly operation: string | null;
  readonly name: keyof typeof metricLabels;
  /** A latency in milliseconds, or a throughput in operations per second. */
  readonly value: number;
  /** The number of operations from which the value was computed. */
  readonly operations: number;
  /** The same figure in each time slice or round. For an SLO search, these are its two bounds. */
  readonly samples: readonly number[];
}

export type MetricId = Pick<Metric, 'side' | 'operation' | 'name'>;

export function isLatency({ name }: MetricId): boolean {
  return name === 'p50' || name === 'p99';
}
