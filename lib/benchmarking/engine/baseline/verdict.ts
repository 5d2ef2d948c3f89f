/** Judges one metric of a run against the same metric of a baseline. */
import { round } from '../../../terminal/output.ts';
import { isLatency, isThroughput, type Metric } from './metric.ts';
import {
  allowanceOf,
  hasFewOperations,
  isUnsteady,
  type SpeedMetric,
  slowdownOf,
} from './noise.ts';

export interface Judgment {
  /** The slowdown and the noise are ratios. They are `null` for errors, and without a measurement. */
  readonly slowdown: number | null;
  readonly noise: number | null;
  /** The highest slowdown or error rate that passes. */
  readonly allowed: number | null;
  readonly verdict: 'ok' | 'improved' | 'regressed' | 'too noisy' | 'missing' | 'not compared';
}

const NO_FIGURES = { slowdown: null, noise: null, allowed: null } as const;

/** An operation that ran fewer times in the baseline can be absent from a run by chance. */
const EXPECTED_OPERATIONS_MIN = 10;

/** A slowdown or speedup above this ratio is not attributed to noise. */
const CLEAR_RATIO = 10;

/** A slowdown of few operations is also a regression if it occurs in most periods, and in this many. */
const SLOW_PERIODS_MIN = 7;

/** The error rate may rise by half or by `count` errors, but within the range from `min` to `max`. */
const ERROR_MARGIN = { min: 0.001, max: 0.02, count: 5 } as const;

/** @param threshold The tolerated slowdown as a fraction: 0.3 allows a ratio of 1.3. */
export function judge(
  before: Metric | undefined,
  after: Metric | undefined,
  threshold: number,
): Judgment {
  if (before === undefined || !isMeasured(before))
    return { ...NO_FIGURES, verdict: 'not compared' };
  if (after === undefined || !isMeasured(after)) {
    const isRare = before.operation !== null && before.operations < EXPECTED_OPERATIONS_MIN;
    if (isRare || before.name === 'stall') return { ...NO_FIGURES, verdict: 'not compared' };
    return {
      ...NO_FIGURES,
      verdict: after?.value === 0 && isThroughput(after) ? 'regressed' : 'missing',
    };
  }
  return isSpeed(before) && isSpeed(after)
    ? judgeSpeed(before, after, threshold)
    : judgeErrors(before, after);
}

function isMeasured(metric: Metric): boolean {
  return (
    Number.isFinite(metric.value) && (isThroughput(metric) ? metric.value : metric.operations) > 0
  );
}

/** True if a check against this metric would be inconclusive even for an identical run. */
export function isNoisyBaseline(metric: Metric): boolean {
  return judge(metric, metric, 0).verdict === 'too noisy';
}

function isSpeed(metric: Metric): metric is SpeedMetric {
  return isLatency(metric) || isThroughput(metric);
}

function judgeSpeed(before: SpeedMetric, after: SpeedMetric, threshold: number): Judgment {
  const slowdown = slowdownOf(before, after.value);
  const noise = allowanceOf(before);
  const allowed = Math.max(1 + threshold, noise);
  const figures = {
    slowdown: round(slowdown, 3),
    noise: round(noise, 3),
    allowed: round(allowed, 3),
  };
  if (slowdown > allowed) {
    const slowCount = after.samples.filter((sample) => slowdownOf(before, sample) > allowed).length;
    // The samples of an SLO check are its two or three complete steps.
    const isSloCheck = before.operation === null && isLatency(before);
    const isPersistent =
      slowCount >= Math.max(isSloCheck ? 2 : SLOW_PERIODS_MIN, after.samples.length / 2);
    const isClear = !hasFewOperations(before) || isPersistent || slowdown > CLEAR_RATIO;
    return { ...figures, verdict: isClear ? 'regressed' : 'too noisy' };
  }
  const isNoisy = isUnsteady(before) || isUnsteady(after);
  if (isNoisy && 1 / slowdown <= CLEAR_RATIO) return { ...figures, verdict: 'too noisy' };
  const isFaster =
    !hasFewOperations(before) && 1 / slowdown > Math.max(allowed, allowanceOf(after));
  return { ...figures, verdict: isFaster ? 'improved' : 'ok' };
}

function judgeErrors({ value, operations }: Metric, after: Metric): Judgment {
  const { min, max, count } = ERROR_MARGIN;
  const standardError = Math.sqrt((2 * value * Math.max(0, 1 - value)) / Math.max(1, operations));
  const margin = Math.min(max, Math.max(min, value / 2, count / operations)) + 3 * standardError;
  const figures = { ...NO_FIGURES, allowed: round(Math.min(1, value + margin), 6) };
  if (after.value > value + margin) return { ...figures, verdict: 'regressed' };
  return { ...figures, verdict: after.value < value - margin ? 'improved' : 'ok' };
}
