/**
 * Tells sustained overload from a burst. The backlog of a burst, or of a fixed number of callers, stops growing.
 * A queue is overloaded if its backlog keeps reaching new peaks, and would take longer than the timeout to drain.
 * It then accepts only the work of two intervals, until an interval passes without a rejection.
 */

import { callName } from '../../../core/base/check.ts';
import { RingletError } from '../../../core/errors.ts';

const INTERVALS_PER_TIMEOUT = 10;
/**
 * The number of intervals with a new peak that show overload. A busy server can need many of them to accept the
 * connections of one burst. Fewer suffice if the backlog takes much memory.
 */
const PEAK_COUNT_MAX = 60;
const PEAK_COUNT_MIN = 3;
const PEAKS_TIMES_BACKLOG = 100_000;

export class OverloadDetector {
  isOverloaded = false;
  /** The number of operations that have ended in this interval. */
  endedCount = 0;
  private readonly intervalMs: number;
  private startMs: number;
  private endedPerMs = 0;
  private peak = 0;
  private peakCount = 0;
  private totalPeak = 0;
  private readonly rejections = new Map<string, Promise<never>>();

  constructor(timeoutMs: number, nowMs: number) {
    // Over shorter intervals, the arrivals of one burst would look like a trend.
    this.intervalMs = Math.max(500, timeoutMs / INTERVALS_PER_TIMEOUT);
    this.startMs = nowMs;
  }

  /**
   * Returns true if the overload has just begun.
   *
   * @param totalCount The waiting calls of all queues. It does not grow while a burst moves from one queue to the next.
   */
  update(backlogCount: number, totalCount: number, nowMs: number): boolean {
    if (nowMs < this.startMs + this.intervalMs) return false;
    const rate = this.endedCount / (nowMs - this.startMs);
    this.endedPerMs = (rate + (this.endedPerMs || rate)) / 2;
    const isGrowing =
      backlogCount > this.peak + this.endedCount / 10 && totalCount > this.totalPeak;
    if (isGrowing) {
      this.totalPeak = totalCount;
      this.peak = backlogCount;
      this.peakCount++;
    } else if (backlogCount < this.peak / 2) this.totalPeak = this.peak = this.peakCount = 0;
    const hasBegun =
      !this.isOverloaded &&
      backlogCount === this.peak &&
      this.peakCount >=
        Math.max(PEAK_COUNT_MIN, Math.min(PEAK_COUNT_MAX, PEAKS_TIMES_BACKLOG / backlogCount)) &&
      backlogCount > this.endedPerMs * this.intervalMs * INTERVALS_PER_TIMEOUT;
    this.isOverloaded = hasBegun || this.rejections.size > 0;
    this.rejections.clear();
    this.endedCount = 0;
    this.startMs = nowMs;
    return hasBegun;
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
