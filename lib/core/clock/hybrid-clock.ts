/**
 * A hybrid logical clock (HLC), which provides the timestamps for last-writer-wins buckets. They
 * stay close to real time. Once a node has seen a write, its next timestamp is greater, even if its
 * wall clock is behind.
 *
 * A timestamp is an integer: the Unix time in milliseconds times 2048, plus a logical counter that
 * overflows into the milliseconds. Timestamps stay below 2^53 until the year 2109.
 *
 * Invariants:
 * 1. {@link HybridClock.now} is strictly increasing, and greater than every timestamp that was
 *    accepted.
 * 2. A remote timestamp advances this clock by at most the permitted skew.
 */
import { assert } from '../base/assert.ts';

const TICKS_PER_MS = 2048;

export class HybridClock {
  private readonly clockSkewMsMax: number;
  private last = 0;

  /**
   * @param clockSkewMsMax How far ahead of the wall clock a timestamp may be and still be observed.
   */
  constructor(clockSkewMsMax: number) {
    assert(clockSkewMsMax >= 0, 'clock skew');
    this.clockSkewMsMax = clockSkewMsMax;
  }

  /**
   * Returns a timestamp that is greater than all earlier ones.
   * @param wallMs The Unix time in milliseconds, which may jump in either direction.
   */
  now(wallMs: number): number {
    this.last = Math.max(this.last + 1, ticksOf(wallMs));
    assert(Number.isSafeInteger(this.last), 'time out of range');
    return this.last;
  }

  /**
   * Advances the clock to another node's timestamp. A timestamp that is ahead of the wall clock by
   * more than the permitted skew is ignored, because one node with a wrong clock would otherwise
   * advance all others.
   */
  observe(timestamp: number, wallMs: number): 'accepted' | 'too-far-ahead' {
    if (timestamp > ticksOf(wallMs + this.clockSkewMsMax)) return 'too-far-ahead';
    this.last = Math.max(this.last, timestamp);
    return 'accepted';
  }
}

/** Returns the Unix time of a timestamp, in whole milliseconds. */
export function wallMsOfTimestamp(timestamp: number): number {
  return Math.floor(timestamp / TICKS_PER_MS);
}

/** Returns the first timestamp of a wall-clock millisecond. */
function ticksOf(wallMs: number): number {
  return Math.floor(wallMs) * TICKS_PER_MS;
}
