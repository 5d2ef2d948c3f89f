/**
 * Estimates the ratio by which two runs of unchanged code can differ.
 *
 * The estimate is the spread of the samples, not their standard error. A shared machine stays slow
 * for seconds or minutes, so whole runs differ by about as much as their time slices do.
 */
import { isLatency, type Metric } from './metric.ts';

/** The fraction of the samples at each end that is ignored, so that one stall hides no regression. */
const OUTLIER_FRACTION = 0.15;

/** Tail latencies, and SLO searches that depend on them, vary more between runs than within one. */
const NOISE_MIN = { opsPerSecond: 1, p50: 1, p99: 3, maxOpsPerSecond: 1.5 } as const;

/** Smaller increases in latency can result from scheduling and garbage collection alone. */
const INCREASE_MS_MIN = { p50: 0.05, p99: 5 } as const;

/** Without this limit, a run that stalls most of the time would hide behind its own noise. */
const THROUGHPUT_NOISE_MAX = 3;

/** Latencies are measured in whole microseconds. Smaller values are raised to keep ratios finite. */
const VALUE_MIN = 0.001;

export function ratioOf(dividend: number, divisor: number): number {
  return Math.max(dividend, VALUE_MIN) / Math.max(divisor, VALUE_MIN);
}

/** Returns the largest slowdown that noise explains, as a ratio of at least 1. */
export function noiseOf(before: Metric, after: Metric): number {
  const { name, value } = before;
  const spread = Math.exp(Math.hypot(logSpreadOf(before), logSpreadOf(after)));
  const measured =
    name === 'p50' || name === 'p99'
      ? Math.max(spread, ratioOf(value + INCREASE_MS_MIN[name], value))
      : Math.min(spread, THROUGHPUT_NOISE_MAX);
  const sampling = Math.exp(3 * Math.hypot(samplingErrorOf(before), samplingErrorOf(after)));
  return Math.max(measured, sampling, NOISE_MIN[name]);
}

function logSpreadOf(metric: Metric): number {
  // A slice without operations has a throughput of zero, but no latency.
  const sorted = metric.samples
    .filter((sample) => sample > 0 || !isLatency(metric))
    .sort((a, b) => a - b);
  if (sorted.length === 0) return 0;
  const ignored = Math.floor(sorted.length * OUTLIER_FRACTION);
  return Math.log(ratioOf(sorted.at(-1 - ignored)!, sorted[ignored]!));
}

/** Approximates the relative standard error. Only the slowest 1% of the operations determine p99. */
function samplingErrorOf({ name, operations }: Metric): number {
  if (name === 'maxOpsPerSecond') return 0;
  return 1 / Math.sqrt(Math.max(1, name === 'p99' ? operations / 100 : operations));
}
