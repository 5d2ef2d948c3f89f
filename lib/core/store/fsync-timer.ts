/**
 * Times the write-ahead log fsyncs of one node's disk. Inline fsyncs, the batch wait, delay reports,
 * suspended timers and the size of checkpoints all depend on this one estimate.
 *
 * Invariant: a busy thread does not make a disk slow. A thread may notice the end of a background
 * fsync late, so that fsync is slow only if a turn has found it still running.
 */

/** From this duration, the other nodes of the thread no longer wait for a disk. */
const SLOW_FSYNC_MS = 15;
/** From this duration, a node suspends its timers and runs fewer checkpoints. */
export const VERY_SLOW_FSYNC_MS = 100;
/** A background fsync counts for at most this long, unless a turn has seen it take longer. */
const UNOBSERVED_MS_MAX = 5;
/** A disk stops counting as slow after this long without an fsync. */
const MEMORY_MS = 5000;
const NOT_SET = Number.POSITIVE_INFINITY;

export class FsyncTimer {
  /** The expected duration of an fsync: a moving average, or the decaying peak of a slow disk. */
  expectedMs = 0;
  /** The time for which a write must now expect to wait, or 0 if the disk is not slow. */
  delayMs = 0;
  /** The time of the first turn that found the current fsync running, or Infinity. */
  sinceMs: number = NOT_SET;
  /** The time of the last turn that found any fsync running. */
  private seenMs = Number.NEGATIVE_INFINITY;
  private isRunning = false;

  start(): void {
    this.isRunning = true;
  }

  /** Updates {@link delayMs}. Every turn calls this method. */
  observe(nowMs: number): void {
    if (this.isRunning) {
      // An expired estimate must not be reported again when the next fsync starts.
      if (this.delayMs === 0) this.expectedMs = Math.min(this.expectedMs, UNOBSERVED_MS_MAX);
      this.sinceMs = Math.min(this.sinceMs, nowMs);
      this.seenMs = nowMs;
    }
    const recentMs = nowMs - this.seenMs < MEMORY_MS ? this.expectedMs : 0;
    const delayMs = Math.max(recentMs, nowMs - this.sinceMs);
    this.delayMs = delayMs < SLOW_FSYNC_MS ? 0 : delayMs;
  }

  /** Ends a background fsync. `elapsedMs` includes the time until the thread noticed that. */
  end(elapsedMs = 0): void {
    this.record(Math.max(this.seenMs - this.sinceMs, Math.min(elapsedMs, UNOBSERVED_MS_MAX)));
    this.isRunning = false;
    this.sinceMs = NOT_SET;
  }

  /** Records an fsync whose exact duration is known. */
  record(durationMs: number): void {
    const { expectedMs } = this;
    this.expectedMs =
      Math.max(durationMs, expectedMs) >= SLOW_FSYNC_MS
        ? Math.max(durationMs, expectedMs / 2)
        : expectedMs + (durationMs - expectedMs) / 8;
  }
}
