/** Judges one metric of a run against the same metric of a baseline. */
import { round } from '../../../terminal/output.ts';
import { simulationModel } from '../../options/simulation-model.ts';
import { isLatency, isThroughput, isWork, type Metric } from '../../run/metric.ts';
import {
  allowanceOf,
  hasFewOperations,
  isSpeed,
  isTransient,
  isUnsteady,
  rangeOf,
  type SpeedMetric,
  samplingRatioOf,
  slowdownOf,
  workMarginOf,
} from './noise.ts';
import { compareWork, type WorkFigures, type WorkName } from './work.ts';

export interface Judgment {
  /** The slowdown and the noise are ratios. They are `null` unless a speed was compared. */
  readonly slowdown: number | null;
  readonly noise: number | null;
  /** The highest slowdown, rate or amount of work that passes. */
  readonly allowed: number | null;
  readonly verdict:
    | 'ok'
    | 'improved'
    | 'transient'
    | 'regressed'
    | 'missing'
    | 'too noisy'
    | 'too few samples'
    | 'not compared';
}

const NO_FIGURES = { slowdown: null, noise: null, allowed: null } as const;

/** An operation that ran fewer times in the baseline can be absent from a run by chance. */
const EXPECTED_OPERATIONS_MIN = 10;

/** The successful operations that a conclusive check needs, in total and of each type. */
export const SAMPLES_MIN = { total: 100, operation: 30 } as const;

/** A slowdown or speedup above this ratio is not attributed to noise. */
const CLEAR_RATIO = 10;

/** A slowdown of few operations is also a regression if it occurs in most periods, and in this many. */
const SLOW_PERIODS_MIN = 7;

/** A rate may rise by half or by `count` operations, but within the range from `min` to `max`. */
const ERROR_MARGIN = { min: 0.001, max: 0.02, count: 5 };

/** Reads of new records race with their replication, so this rate depends on timing. */
const NOT_FOUND_MARGIN = { min: 0.02, max: 0.05, count: 5 };

/** Work that fewer operations do can be absent from a run by chance. */
const WORKING_OPERATIONS_MIN = 10;

/** All counts of the work of a metric's operation, in the baseline and in the run. */
type RelatedWork = readonly [before: WorkFigures, after: WorkFigures];

/** @param threshold The tolerated slowdown as a fraction: 0.3 allows a ratio of 1.3. */
export function judge(
  before: Metric | undefined,
  after: Metric | undefined,
  threshold: number,
  isSimulated = false,
  related: RelatedWork = [{}, {}],
): Judgment {
  const judgeFigures = (was: Metric, is: Metric): Judgment => {
    if (isSpeed(was) && isSpeed(is))
      return (isSimulated ? judgeSimulated : judgeSpeed)(was, is, threshold);
    return isWork(was) ? judgeWork(was, is, related) : judgeShare(was, is);
  };
  const absence = absenceOf(before, after);
  const judgment = absence ? { ...NO_FIGURES, verdict: absence } : judgeFigures(before!, after!);
  const hasPassed = judgment.verdict !== 'regressed' && judgment.verdict !== 'missing';
  const isTooFew = hasPassed && [before, after].some(hasTooFewSamples);
  return isTooFew ? { ...judgment, verdict: 'too few samples' } : judgment;
}

/** One metric stands for the samples of each operation, so that a lack of them is reported once. */
function hasTooFewSamples(metric: Metric | undefined): boolean {
  if (metric?.name !== 'p50' && metric?.name !== 'opsPerSecond') return false;
  return metric.operations < SAMPLES_MIN[metric.operation === null ? 'total' : 'operation'];
}

/** Returns the verdict if one of the runs has not measured the metric, or else `null`. */
function absenceOf(before?: Metric, after?: Metric): Judgment['verdict'] | null {
  if (before === undefined || !isMeasured(before)) return 'not compared';
  if (after !== undefined && isMeasured(after)) return null;
  const isRare = before.operation !== null && before.operations < EXPECTED_OPERATIONS_MIN;
  // If an operation is missing, its latencies report that.
  const isOptional = isWork(before) || ['stall', 'cpuMicrosPerOperation'].includes(before.name);
  if (isRare || isOptional) return 'not compared';
  return after?.value === 0 && isThroughput(after) ? 'regressed' : 'missing';
}

function isMeasured(metric: Metric): boolean {
  return (
    Number.isFinite(metric.value) && (isThroughput(metric) ? metric.value : metric.operations) > 0
  );
}

/** In virtual time, the machine adds no noise, but a harmless edit can draw another sample of operations. */
function judgeSimulated(before: SpeedMetric, after: SpeedMetric, threshold: number): Judgment {
  const isTail = isLatency(before) && !['p50', 'mean'].includes(before.name);
  if (before.name === 'stall' || (isTail && hasFewOperations(before)))
    return { ...NO_FIGURES, verdict: 'not compared' };
  const slowdown = slowdownOf(before, after.value);
  // A latency of microseconds may change by the time of a round trip, however large the ratio is.
  const slack = slowdownOf(before, before.value + 2 * simulationModel.linkMs);
  const noise = isLatency(before) ? samplingRatioOf(before, after) : 1;
  const allowed = Math.max(1 + threshold, slack, noise);
  const verdict = slowdown > allowed ? 'regressed' : 1 / slowdown > allowed ? 'improved' : 'ok';
  return { ...ratiosOf(slowdown, noise, allowed), verdict };
}

function ratiosOf(slowdown: number, noise: number, allowed: number): Omit<Judgment, 'verdict'> {
  return { slowdown: round(slowdown, 3), noise: round(noise, 3), allowed: round(allowed, 3) };
}

function judgeSpeed(before: SpeedMetric, after: SpeedMetric, threshold: number): Judgment {
  const slowdown = slowdownOf(before, after.value);
  const noise = allowanceOf(before);
  const allowed = Math.max(1 + threshold, noise);
  const figures = ratiosOf(slowdown, noise, allowed);
  if (slowdown > allowed) {
    const slowCount = after.samples.filter((sample) => slowdownOf(before, sample) > allowed).length;
    // A single long stall can raise the mean severalfold, but so can a regression that is rare.
    if (isTransient(after, slowCount))
      return { ...figures, verdict: before.name === 'mean' ? 'too noisy' : 'transient' };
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

/** A rare execution with many rows can dominate a mean, so a regression must also show in most periods. */
function judgeWork(before: Metric, after: Metric, [old, current]: RelatedWork): Judgment {
  const name = before.name as WorkName;
  const operations = Math.min(before.operations, after.operations);
  const { change, allowed } = compareWork(
    name,
    { ...old, [name]: before.value },
    { ...current, [name]: after.value },
    workMarginOf(before, operations),
  );
  const figures = { ...NO_FIGURES, allowed: round(allowed, 6) };
  const workingCount = Math.min(1, Math.max(before.value, after.value)) * operations;
  if (change === 'same' || workingCount < WORKING_OPERATIONS_MIN)
    return { ...figures, verdict: 'ok' };
  if (change === 'less work') return { ...figures, verdict: 'improved' };
  if (change !== 'more work')
    return { ...figures, verdict: rangeOf(before)[0] > 0 ? 'regressed' : 'ok' };
  const highCount = after.samples.filter((sample) => sample > allowed).length;
  return { ...figures, verdict: highCount < after.samples.length / 2 ? 'transient' : 'regressed' };
}

function judgeShare({ name, value, operations }: Metric, after: Metric): Judgment {
  const { min, max, count } = name === 'errorShare' ? ERROR_MARGIN : NOT_FOUND_MARGIN;
  const standardError = Math.sqrt((2 * value * Math.max(0, 1 - value)) / Math.max(1, operations));
  const margin = Math.min(max, Math.max(min, value / 2, count / operations)) + 3 * standardError;
  const figures = { ...NO_FIGURES, allowed: round(Math.min(1, value + margin), 6) };
  if (after.value > value + margin) return { ...figures, verdict: 'regressed' };
  return { ...figures, verdict: after.value < value - margin ? 'improved' : 'ok' };
}
