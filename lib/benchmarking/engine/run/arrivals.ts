/**
 * The schedule of an open loop, which says when each operation is due.
 *
 * Invariant: both kinds of arrivals schedule the same number of operations in a phase, so the offered
 * rate is exactly the target rate.
 */
import type { Prng } from '../../../core/base/prng.ts';

/** Poisson arrivals are random, like those of independent users. Uniform ones are evenly spaced. */
export type Arrivals = 'poisson' | 'uniform';

/**
 * How long after the time limit an open loop still starts operations that were due before it. A
 * short delay at the very end therefore does not count as falling behind.
 */
const CATCH_UP_MS = 100;

/**
 * Returns the number of operations by which a burst of Poisson arrivals can plausibly exceed an
 * expected count. It is two standard deviations.
 */
export function burstCountOf(expectedCount: number): number {
  return 2 * Math.sqrt(expectedCount);
}

export class Schedule {
  /** The delay that does not count as falling behind. */
  readonly catchUpMs: number;
  /** How much later the latest operation is due than it would be with even spacing. */
  offsetMs = 0;
  private readonly rate: number;
  private readonly count: number;
  private readonly lengthMs: number;
  private readonly random: Prng | null;
  private dueMs = 0;

  /** @param random The source of Poisson arrivals, which need a finite count, or `null`. */
  constructor(rate: number, count: number, secondsMax: number, random: Prng | null) {
    this.rate = rate;
    this.count = count;
    this.lengthMs = 1000 * Math.min(secondsMax, count / rate);
    this.random = random;
    this.catchUpMs = Math.max(CATCH_UP_MS, random ? (1000 * burstCountOf(count)) / rate : 0);
  }

  /** Returns the time of an operation from the start of the phase. Call it for each index in order. */
  next(index: number): number {
    const evenMs = (index * 1000) / this.rate;
    if (this.random === null || index >= this.count) return evenMs;
    // Given their number, Poisson arrivals are independent and uniform over the phase. This draws the
    // earliest of the remaining ones, so the schedule needs no memory.
    const fraction = -Math.expm1(Math.log1p(-this.random.float()) / (this.count - index));
    this.dueMs += fraction * (this.lengthMs - this.dueMs);
    this.offsetMs = this.dueMs - evenMs;
    return this.dueMs;
  }
}
