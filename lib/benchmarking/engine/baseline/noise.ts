/**
 * Estimates the noise of a run, and the slowdown that a baseline allows.
 *
 * The estimate is the spread of the samples, not their standard error. A shared machine stays slow
 * for seconds or minutes, so whole runs differ by about as much as their periods do.
 *
 * Invariant: the allowance depends only on the baseline, and noise cannot raise it above a cap.
 */
import { isLatency, type Metric } from './metric.ts';

export type SpeedMetric = Metric & { readonly name: keyof typeof tolerances };

interface Tolerance {
  /** The range of the allowance. Tail latencies vary more between runs than within one. */
  readonly min: number;
  readonly max: number;
  /** The increase in latency that can result from scheduling and garbage collection alone. */
  readonly increaseMs: number;
  /** With fewer operations, a few slow ones determine the figure. */
  readonly operationsMin: number;
  /** The spread of the samples above which a run is too noisy to judge. */
  readonly spreadMax: number;
}

/** After a change to these values, run `npm run bench -- verdicts`. */
const tolerances = {
  opsPerSecond: { min: 1, max: 1.5, increaseMs: 0, operationsMin: 100, spreadMax: 2 },
  maxOpsPerSecond: { min: 1.5, max: 1.5, increaseMs: 0, operationsMin: 0, spreadMax: 2 },
  p50: { min: 1, max: 1.7, increaseMs: 0.05, operationsMin: 100, spreadMax: 2 },
  p99: { min: 2, max: 2, increaseMs: 1, operationsMin: 1000, spreadMax: 5 },
  stall: { min: 3, max: 3, increaseMs: 100, operationsMin: 0, spreadMax: Number.POSITIVE_INFINITY },
} as const satisfies Record<string, Tolerance>;

/** The fraction of the samples at each end that is ignored, so that one stall hides no regression. */
const OUTLIER_FRACTION = 0.15;

/** Latencies are measured in whole microseconds. Smaller values are raised to keep ratios finite. */
const VALUE_MIN = 0.001;

function ratioOf(dividend: number, divisor: number): number {
  return Math.max(dividend, VALUE_MIN) / Math.max(divisor, VALUE_MIN);
}

/** Returns a ratio that is 2 both for half the baseline's throughput and for twice its latency. */
export function slowdownOf(baseline: Metric, value: number): number {
  return isLatency(baseline) ? ratioOf(value, baseline.value) : ratioOf(baseline.value, value);
}

/** Returns the largest slowdown that counts as noise, as a ratio of at least 1. */
export function allowanceOf(baseline: SpeedMetric): number {
  const { name, value, operations } = baseline;
  const { min, max, increaseMs } = tolerances[name];
  const [low, high] = rangeOf(baseline);
  const samplingError = Math.exp(3 / Math.sqrt(Math.max(1, operations)));
  // An unchanged run is as noisy as the baseline, and independent errors add in quadrature.
  const noise = Math.max(ratioOf(high, low), samplingError) ** Math.SQRT2;
  return Math.max(min, Math.min(noise, max), ratioOf(value + increaseMs, value));
}

export function hasFewOperations({ name, operations }: SpeedMetric): boolean {
  return operations < tolerances[name].operationsMin;
}

/** True if the periods of a run differ so much that its figure could hide a regression. */
export function isUnsteady(metric: SpeedMetric): boolean {
  const { spreadMax, increaseMs } = tolerances[metric.name];
  const [low, trimmedHigh] = rangeOf(metric);
  // A stall in one period can determine the p99 of the whole run.
  const high = isLatency(metric) ? Math.max(trimmedHigh, metric.value) : trimmedHigh;
  return ratioOf(high, low) > spreadMax && high - low > increaseMs;
}

/** Returns the lowest and the highest sample that are not outliers. */
function rangeOf(metric: Metric): [low: number, high: number] {
  // A period without operations has a throughput of zero, but no latency.
  const sorted = metric.samples
    .filter((sample) => sample > 0 || !isLatency(metric))
    .sort((a, b) => a - b);
  const ignored = Math.floor(sorted.length * OUTLIER_FRACTION);
  return [sorted[ignored] ?? metric.value, sorted.at(-1 - ignored) ?? metric.value];
}
