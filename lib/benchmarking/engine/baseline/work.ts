/**
 * Estimates how much less work than its baseline an unchanged run can do. A run that does less than
 * that is faster for the wrong reason.
 */
import type { Metric } from './metric.ts';
import { rangeOf } from './noise.ts';

/** The range of the factor by which a count per operation may fall. */
const DECREASE = { min: 1.1, max: 4 } as const;

/** A smaller total count can fall to zero by chance. */
const COUNT_MIN = 10;

/** Returns the fewest reads, writes or items per operation that pass in a run of `operations`. */
export function workMinOf(before: Metric, operations: number): number {
  const count = before.value * Math.min(before.operations, operations);
  const [low, high] = rangeOf(before);
  // A count that depends on timing, such as the misses of an application's cache, varies much more
  // between runs than between periods. A constant count has no spread, and gets the minimum.
  const spread = high === low ? 1 : (high / low) ** 3;
  const samplingError = Math.exp(5 / Math.sqrt(count));
  const decrease = Math.min(DECREASE.max, Math.max(DECREASE.min, spread, samplingError));
  return count < COUNT_MIN ? 0 : before.value / decrease;
}
