/**
 * Computes request rates and latency percentiles over a time window. The cluster's metrics are
 * cumulative, so an hour of fast requests would otherwise hide a current slowdown.
 *
 * Invariant: a failed request counts only as an error, never toward throughput or latency.
 */
import type { RequestRates } from './view.ts';

/** The subset of a metric family that is needed to compute request rates. */
export type RequestMetric = { readonly name: string } & (
  | { readonly type: 'counter' | 'gauge'; readonly samples: readonly { readonly value: number }[] }
  | {
      readonly type: 'histogram';
      readonly samples: readonly {
        readonly count: number;
        /** The cumulative histogram buckets, with bounds in seconds. */
        readonly buckets: readonly { readonly bound: number; readonly count: number }[];
      }[];
    }
);

/** Cumulative request counts since the cluster was opened. */
export interface RequestTotals {
  readonly atMs: number;
  /** The number of successful requests. */
  readonly count: number;
  readonly failedCount: number;
  /** For each latency bound, the number of successful requests that took at most that long. */
  readonly buckets: readonly { readonly boundMs: number; readonly count: number }[];
}

/** Sums the metrics of all request types into one set of totals. */
export function requestTotals(families: readonly RequestMetric[], atMs: number): RequestTotals {
  const durations = families.find(({ name }) => name === 'request_success_duration_seconds');
  const failed = families.find(({ name }) => name === 'requests_failed_total');
  const samples = durations?.type === 'histogram' ? durations.samples : [];
  const failures = failed?.type === 'counter' ? failed.samples : [];
  const bounds = samples[0]?.buckets ?? [];
  return {
    atMs,
    count: sum(samples.map(({ count }) => count)),
    failedCount: sum(failures.map(({ value }) => value)),
    buckets: bounds.map(({ bound }, index) => ({
      boundMs: bound * 1000,
      count: sum(samples.map(({ buckets }) => buckets[index]!.count)),
    })),
  };
}

export function ratesBetween(before: RequestTotals, after: RequestTotals): RequestRates {
  const seconds = (after.atMs - before.atMs) / 1000;
  const count = after.count - before.count;
  const buckets = after.buckets.map(({ boundMs, count }, index) => ({
    boundMs,
    count: count - before.buckets[index]!.count,
  }));
  return {
    perSecond: count / seconds,
    failedPerSecond: (after.failedCount - before.failedCount) / seconds,
    p50Ms: percentileMs(buckets, count, 0.5),
    p99Ms: percentileMs(buckets, count, 0.99),
  };
}

/**
 * Estimates a percentile by linear interpolation within its histogram bucket. Returns the last
 * bound if the percentile lies beyond it.
 */
function percentileMs(
  buckets: RequestTotals['buckets'],
  count: number,
  share: number,
): number | null {
  if (count === 0) return null;
  const wanted = count * share;
  let lower = { boundMs: 0, count: 0 };
  for (const upper of buckets) {
    if (upper.count >= wanted) {
      const part = (wanted - lower.count) / (upper.count - lower.count);
      return lower.boundMs + part * (upper.boundMs - lower.boundMs);
    }
    lower = upper;
  }
  return lower.boundMs;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
