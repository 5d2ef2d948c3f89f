/**
 * Tells sustained overload from a burst. The backlog of a burst, or of a fixed number of callers, stops growing.
 * A queue is overloaded if its backlog keeps reaching new peaks, and would take longer than the timeout to drain.
 * It then accepts only the work of one interval, until an interval passes without a rejection.
 */
const INTERVALS_PER_TIMEOUT = 5;
/** The number of intervals with a new peak that show overload. Fewer suffice if the backlog takes much memory. */
const PEAK_COUNT = 10;
const LARGE_PEAK_COUNT = 4;
const LARGE_BACKLOG_COUNT = 10_000;

export class OverloadDetector {
  isOverloaded = false;
  /** The number of operations that have ended in this interval. */
  endedCount = 0;
  private readonly intervalMs: number;
  private startMs: number;
  private endedPerMs = 0;
  private peak = 0;
  private peakCount = 0;
  private hasRejected = false;

  constructor(timeoutMs: number, nowMs: number) {
    // Over shorter intervals, the arrivals of one burst would look like a trend.
    this.intervalMs = Math.max(1000, timeoutMs / INTERVALS_PER_TIMEOUT);
    this.startMs = nowMs;
  }

  /** Returns true if the overload has just begun. */
  update(backlogCount: number, nowMs: number): boolean {
    if (nowMs < this.startMs + this.intervalMs) return false;
    const rate = this.endedCount / (nowMs - this.startMs);
    this.endedPerMs = (rate + (this.endedPerMs || rate)) / 2;
    if (backlogCount > this.peak + this.endedCount / 10) {
      this.peak = backlogCount;
      this.peakCount++;
    } else if (backlogCount < this.peak / 2) this.peak = this.peakCount = 0;
    const hasBegun =
      !this.isOverloaded &&
      backlogCount === this.peak &&
      this.peakCount >= (backlogCount > LARGE_BACKLOG_COUNT ? LARGE_PEAK_COUNT : PEAK_COUNT) &&
      backlogCount > this.endedPerMs * this.intervalMs * INTERVALS_PER_TIMEOUT;
    this.isOverloaded = hasBegun || this.hasRejected;
    this.hasRejected = false;
    this.endedCount = 0;
    this.startMs = nowMs;
    return hasBegun;
  }

  /** Returns true if a call behind some others must be rejected. An explicit timeout says how long it may wait. */
  rejects(aheadCount: number, timeoutMs: number | null): boolean {
    if (!this.isOverloaded || aheadCount <= this.endedPerMs * (timeoutMs ?? this.intervalMs))
      return false;
    this.hasRejected = true;
    return true;
  }
}
