/**
 * Decides whether a run did the same work as its baseline. A run that does less is faster for the
 * wrong reason.
 */
import { round } from '../../../terminal/output.ts';
import type { Metric } from './metric.ts';
import { rangeOf } from './noise.ts';
import type { Judgment } from './verdict.ts';

/** The range of the factor by which a count per operation may fall. */
const DECREASE = { min: 1.1, max: 4 } as const;

/** A smaller total count can fall to zero by chance. */
const COUNT_MIN = 10;

/** Compares the reads, writes or items per operation. More work appears in the other metrics. */
export function judgeWork(before: Metric, after: Metric): Judgment {
  const count = before.value * Math.min(before.operations, after.operations);
  const [low, high] = rangeOf(before);
  // A count that depends on timing, such as the misses of an application's cache, varies much more
  // between runs than between periods. A constant count has no spread, and gets the minimum.
  const spread = high === low ? 1 : (high / low) ** 3;
  const samplingError = Math.exp(5 / Math.sqrt(count));
  const decrease = Math.min(DECREASE.max, Math.max(DECREASE.min, spread, samplingError));
  const allowed = count < COUNT_MIN ? 0 : before.value / decrease;
  const verdict = after.value < allowed ? 'regressed' : 'ok';
  return { slowdown: null, noise: null, allowed: round(allowed, 6), verdict };
}
