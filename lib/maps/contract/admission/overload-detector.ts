/**
 * Tells sustained overload from a burst. The backlog of a burst, or of a fixed number of callers, stops growing.
 * A queue is overloaded if its backlog keeps reaching new peaks, and would take longer than the timeout to drain.
 * It then accepts only the work of two intervals, until an interval passes in which it has ended more calls than have
 * arrived, and has rejected none.
 *
 * Invariant: the intervals follow the real clock. A saturated thread is late for everything, and its backlog grows anyway.
 */

import { callName } from '../../../core/base/check.ts';
import type { HostTime } from '../../../core/base/time.ts';
import { RingletError } from '../../../core/errors.ts';

const INTERVALS_PER_TIMEOUT = 10;
/**
 * The number of intervals with a new peak that show overload. A busy server can need many of them to accept the
 * connections of one burst. Fewer suffice if the backlog takes much memory.
 */
const GROWING_COUNT_MAX = 60;
const PEAK_COUNT_MIN = 3;
const PEAKS_TIMES_BACKLOG = 100_000;
/** Below this backlog, that shortcut omits the time in which the thread was blocked, because it may be making a burst. */
const LARGE_COUNT_MIN = 50_000;
/** A late update counts as this many intervals at most, so that one long pause within a burst is not a trend. */
const LATE_INTERVAL_COUNT_MAX = 8;

export class OverloadDetector {
  isOverloaded = false;
  /** The number of operations that have ended in this interval. */
  endedCount = 0;
  private readonly intervalMs: number;
  private readonly time: HostTime;
  private startMs: number;
  private startBlockedMs: number;
  private endedPerMs = 0;
  private peak = 0;
  private peakCount = 0;
  /** The number of intervals that those peaks span, with and without the time in which the thread was blocked. */
  private growingCount = 0;
  private unblockedCount = 0;
  private lastBacklogCount = 0;
  private totalPeak = 0;
  private readonly rejections = new Map<string, Promise<never>>();

  constructor(timeoutMs: number, time: HostTime) {
    // Over shorter intervals, the arrivals of one burst would look like a trend.
    this.intervalMs = Math.max(500, timeoutMs / INTERVALS_PER_TIMEOUT);
    this.time = time;
    this.startMs = time.nowMs;
    this.startBlockedMs = time.lag?.blockedMs ?? 0;
  }

  /**
   * Returns true if the overload has just begun.
   *
   * @param totalCount The waiting calls of all queues. It does not grow while a burst moves from one queue to the next.
   */
  update(backlogCount: number, totalCount: number): boolean {
    const { intervalMs, time } = this;
    const elapsedMs = time.nowMs - this.startMs;
    if (elapsedMs < intervalMs) return false;
    const blockedMs = time.lag?.blockedMs ?? 0;
    const rate = this.endedCount / elapsedMs;
    this.endedPerMs = (rate + (this.endedPerMs || rate)) / 2;
    const isGrowing =
      backlogCount > this.peak + this.endedCount / 10 && totalCount > this.totalPeak;
    if (isGrowing) {
      this.totalPeak = totalCount;
      this.peak = backlogCount;
      this.peakCount++;
      this.growingCount += Math.min(LATE_INTERVAL_COUNT_MAX, elapsedMs / intervalMs);
      this.unblockedCount += Math.min(
        1,
        (elapsedMs - blockedMs + this.startBlockedMs) / intervalMs,
      );
    } else if (backlogCount < this.peak / 2)
      this.totalPeak = this.peak = this.peakCount = this.growingCount = this.unblockedCount = 0;
    const hasBegun =
      !this.isOverloaded &&
      backlogCount === this.peak &&
      this.hasGrownLong(totalCount) &&
      backlogCount > this.endedPerMs * intervalMs * INTERVALS_PER_TIMEOUT;
    const goesOn = this.isOverloaded && backlogCount > this.lastBacklogCount;
    this.isOverloaded = hasBegun || goesOn || this.rejections.size > 0;
    this.lastBacklogCount = backlogCount;
    this.rejections.clear();
    this.endedCount = 0;
    this.startMs += elapsedMs;
    this.startBlockedMs = blockedMs;
    return hasBegun;
  }

  private hasGrownLong(totalCount: number): boolean {
    if (this.growingCount >= GROWING_COUNT_MAX) return true;
    const count = totalCount >= LARGE_COUNT_MIN ? this.peakCount : this.unblockedCount;
    return count >= PEAK_COUNT_MIN && count * totalCount >= PEAKS_TIMES_BACKLOG;
  }

  /** The rejected calls of an interval share their error, because creating one costs almost as much as a write. */
  rejectionOf(caller: string): Promise<never> {
    const known = this.rejections.get(caller);
    if (known !== undefined) return known;
    const problem = `${callName(caller)}: calls have been arriving faster than the cluster can complete them, so this one was not started`;
    const error = new RingletError('RINGLET_OVERLOADED', problem, {
      advice: 'Reduce the rate of calls, or retry with backoff.',
    });
    return this.rejections.set(caller, Promise.reject(error)).get(caller)!;
  }

  /** Returns true if a call behind some others must be rejected. An explicit timeout says how long it may wait. */
  rejects(aheadCount: number, timeoutMs: number | null): boolean {
    return this.isOverloaded && aheadCount > this.endedPerMs * (timeoutMs ?? 2 * this.intervalMs);
  }
}
