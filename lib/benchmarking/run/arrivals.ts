/**
 * The schedule of an open loop, which says when each operation is due.
 *
 * Invariant: all kinds of arrivals schedule the same number of operations in a phase, so the offered
 * rate is exactly the target rate.
 */
import type { Prng } from '../../core/base/prng.ts';
import type { LoadCurve } from '../plan/load-curve.ts';

/**
 * How long after the time limit an open loop still starts operations that were due before it. A
 * short delay at the very end therefore does not count as falling behind.
 */
export const CATCH_UP_MS = 100;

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
  private readonly lengthMs: number;
  private readonly curve: LoadCurve;
  private readonly count: number;
  /** The number of operations that the curve has in the phase, which `count` rounds up. */
  private readonly exactCount: number;
  private readonly random: Prng | null;
  /** The position of the latest operation, as the curve's count of operations until its time. */
  private position = 0;

  /** @param random The source of Poisson arrivals, which need a finite count, or `null`. */
  constructor(curve: LoadCurve, count: number, lengthMs: number, random: Prng | null) {
    this.curve = curve;
    this.count = count;
    this.lengthMs = lengthMs;
    this.exactCount = curve.countUntil(lengthMs / 1000);
    this.random = random;
    const burstMs = random && count > 0 ? (lengthMs * burstCountOf(count)) / count : 0;
    this.catchUpMs = Math.max(CATCH_UP_MS, burstMs);
  }

  /**
   * Returns the time of an operation from the start of the phase. Call it for each index in order.
   * @param burstCount The number of evenly spaced operations that start together.
   */
  next(index: number, burstCount = 1): number {
    if (index >= this.count) return this.lengthMs;
    const evenMs = this.curve.msOf(index - (index % burstCount));
    if (this.random === null) return evenMs;
    // Given their number, Poisson arrivals are independent and uniform over the count of the curve. This draws
    // the earliest of the remaining ones, so the schedule needs no memory.
    const fraction = -Math.expm1(Math.log1p(-this.random.float()) / (this.count - index));
    this.position += fraction * (this.exactCount - this.position);
    const dueMs = this.curve.msOf(this.position);
    this.offsetMs = dueMs - evenMs;
    return dueMs;
  }
}
