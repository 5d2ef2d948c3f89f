/**
 * Estimates the noise of a run, and the slowdown that a baseline allows.
 *
 * The estimate is the spread of the samples, not their standard error. A shared machine stays slow
 * for seconds or minutes, so whole runs differ by about as much as their periods do.
 *
 * Every metric is another chance of a false alarm. The throughput, p50 and p99 detect a general
 * slowdown. The other metrics have wider allowances, and must exceed them in several periods, so that
 * a slow machine rarely fails one of them alone.
 *
 * Invariant: the allowance depends only on the baseline, and noise cannot raise it above a cap.
 */
import { isLatency, isThroughput, type Metric } from '../../run/metric.ts';

export type SpeedMetric = Metric & { readonly name: keyof typeof tolerances };

interface Tolerance {
  /** The range of the allowance. Tail latencies vary more between runs than within one. */
  readonly min: number;
  readonly max: number;
  /** The increase, in the metric's unit, that scheduling and garbage collection alone can cause. */
  readonly increase: number;
  /** With fewer operations, a few slow ones determine the figure. */
  readonly operationsMin: number;
  /** The spread of the samples above which a run is too noisy to judge. @default no limit */
  readonly spreadMax?: number;
  /** The fraction of the periods that must exceed the allowance too. @default 0 */
  readonly periodShareMin?: number;
}

const tolerances = {
  opsPerSecond: { min: 1, max: 1.5, increase: 0, operationsMin: 100, spreadMax: 2 },
  maxOpsPerSecond: { min: 1.5, max: 1.5, increase: 0, operationsMin: 0, spreadMax: 2 },
  p50: { min: 1, max: 1.7, increase: 0.05, operationsMin: 100, spreadMax: 2 },
  p99: { min: 2, max: 2, increase: 1, operationsMin: 1000, spreadMax: 5 },
  stall: { min: 3, max: 3, increase: 100, operationsMin: 0 },
  mean: { min: 1.6, max: 2.5, increase: 0.5, operationsMin: 100, periodShareMin: 0.3 },
  p25: { min: 2, max: 2, increase: 0.1, operationsMin: 100, periodShareMin: 0.3 },
  p75: { min: 1.7, max: 2, increase: 0.25, operationsMin: 100, periodShareMin: 0.3 },
  p90: { min: 2, max: 2, increase: 0.5, operationsMin: 100, periodShareMin: 0.3 },
  p95: { min: 2, max: 2, increase: 1, operationsMin: 200, periodShareMin: 0.3 },
  p999: { min: 3, max: 3, increase: 10, operationsMin: 1000, periodShareMin: 0.5 },
  cpuMicrosPerOperation: {
    min: 1.6,
    max: 1.8,
    increase: 5,
    operationsMin: 100,
    periodShareMin: 0.5,
  },
} as const satisfies Record<string, Tolerance>;

function toleranceOf({ name }: SpeedMetric): Tolerance {
  return tolerances[name];
}

export function isSpeed(metric: Metric): metric is SpeedMetric {
  return metric.name in tolerances;
}

/** The fraction of the samples at each end that is ignored, so that one stall hides no regression. */
const OUTLIER_FRACTION = 0.15;

/** Latencies are measured in whole microseconds. Smaller values are raised to keep ratios finite. */
const VALUE_MIN = 0.001;

function ratioOf(dividend: number, divisor: number): number {
  return Math.max(dividend, VALUE_MIN) / Math.max(divisor, VALUE_MIN);
}

/** Returns a ratio that is 2 both for half the baseline's throughput and for twice its latency. */
export function slowdownOf(baseline: Metric, value: number): number {
  return isThroughput(baseline) ? ratioOf(baseline.value, value) : ratioOf(value, baseline.value);
}

/** Returns the largest slowdown that counts as noise, as a ratio of at least 1. */
export function allowanceOf(baseline: SpeedMetric): number {
  const { value, operations, stepRatio = 1 } = baseline;
  const { min, max, increase } = toleranceOf(baseline);
  const [low, high] = rangeOf(baseline);
  const samplingError = Math.exp(3 / Math.sqrt(Math.max(1, operations)));
  // An unchanged run is as noisy as the baseline, and independent errors add in quadrature.
  const noise = Math.max(ratioOf(high, low), samplingError) ** Math.SQRT2;
  const allowance = Math.max(min, Math.min(noise, max));
  // If 5% of the operations miss a cache, chance decides whether the p95 is a hit or a miss.
  const step = stepRatio > max ? stepRatio : 1;
  return Math.max(step * allowance, ratioOf(value + increase, value));
}

/**
 * Returns the highest percentile of a run that an unchanged run could report in place of `percent`.
 * The fraction of slow operations may differ by 20% plus its sampling error, and at most by half.
 */
export function upperPercentOf(percent: number, operations: number): number {
  const share = Math.min(percent, 100 - percent) / 100;
  const standardError = Math.sqrt((share * (1 - share)) / Math.max(1, operations));
  return percent + 100 * Math.min(share / 2, 0.2 * share + 4 * standardError);
}

/** Returns the lowest percentile of a run that a second sample of its size could report in place of `percent`. */
export function lowerPercentOf(percent: number, operations: number): number {
  const standardError = Math.sqrt((2 * percent * (100 - percent)) / Math.max(1, operations));
  // A histogram has no percentile 0.
  return Math.max(0.001, percent - 4 * standardError);
}

/**
 * Returns the ratio by which two simulated latencies can differ only because the runs drew other keys or times.
 * The rank of a percentile gives its error for independent operations. A queue delays many operations at once,
 * which shows in the differences between adjacent periods. Their median ignores the steps that faults cause.
 */
export function samplingRatioOf({ value, samples }: Metric, after: Metric): number {
  const steps = samples.slice(1).map((sample, index) => Math.abs(sample - samples[index]!));
  // The median step is about one standard deviation, so this is three standard errors of a difference.
  const stepMs = steps.sort((a, b) => a - b)[steps.length >> 1] ?? 0;
  const errorMs = 3 * stepMs * Math.sqrt(2 / Math.max(1, samples.length));
  return Math.max(
    ratioOf(value + errorMs, value),
    ratioOf(after.value, after.lowerBound ?? after.value),
  );
}

/** True if too few periods are slow to tell a regression from a disturbance of the machine. */
export function isTransient(metric: SpeedMetric, slowCount: number): boolean {
  return slowCount < (toleranceOf(metric).periodShareMin ?? 0) * metric.samples.length;
}

export function hasFewOperations({ name, operations }: SpeedMetric): boolean {
  return operations < tolerances[name].operationsMin;
}

/** True if the periods of a run differ so much that its figure could hide a regression. */
export function isUnsteady(metric: SpeedMetric): boolean {
  const { spreadMax = Number.POSITIVE_INFINITY, increase } = toleranceOf(metric);
  const [low, trimmedHigh] = rangeOf(metric);
  // A stall in one period can determine the p99 of the whole run.
  const high = isLatency(metric) ? Math.max(trimmedHigh, metric.value) : trimmedHigh;
  return ratioOf(high, low) > spreadMax && high - low > increase;
}

/** The range of the factor by which a count per operation may differ between unchanged runs. */
const WORK_MARGIN = { min: 1.1, max: 4 } as const;

/** Returns the factor by which a count per operation varies by chance, in a sample of `operations`. */
export function workMarginOf(baseline: Metric, operations: number): number {
  const [low, high] = rangeOf(baseline);
  // A count that depends on timing, such as the misses of an application's cache, varies much more
  // between runs than between periods. A constant count has no spread, and gets the minimum.
  const spread = high === low ? 1 : (high / low) ** 3;
  const samplingError = Math.exp(5 / Math.sqrt(Math.min(1, baseline.value) * operations));
  return Math.min(WORK_MARGIN.max, Math.max(WORK_MARGIN.min, spread, samplingError));
}

/** Returns the lowest and the highest sample that are not outliers. */
export function rangeOf(metric: Metric): [low: number, high: number] {
  // A period without operations has a throughput of zero, but no latency.
  const sorted = metric.samples
    .filter((sample) => sample > 0 || !isLatency(metric))
    .sort((a, b) => a - b);
  const ignored = Math.floor(sorted.length * OUTLIER_FRACTION);
  return [sorted[ignored] ?? metric.value, sorted.at(-1 - ignored) ?? metric.value];
}
