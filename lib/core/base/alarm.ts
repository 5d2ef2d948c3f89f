/**
 * One timer for many moments. A `sleep` cannot be taken back, so a new one starts only for a moment before the
 * present one.
 */
import type { StepTiming } from './time.ts';

/** Timers cannot wait for a month. */
const WAIT_MS_MAX = 86_400_000;

export class Alarm {
  private readonly time: StepTiming;
  private readonly callback: () => void;
  private dueMs = Number.POSITIVE_INFINITY;

  /** @param callback May be called too early, and has to set the next moment. */
  constructor(time: StepTiming, callback: () => void) {
    this.time = time;
    this.callback = callback;
  }

  /** Does nothing if it rings by then anyway. It keeps no process running. */
  set(timeMs: number): void {
    if (timeMs >= this.dueMs) return;
    this.dueMs = timeMs;
    const waitMs = Math.max(1, Math.min(Math.ceil(timeMs - this.time.nowMs), WAIT_MS_MAX));
    void this.time.sleep(waitMs, true).then(() => {
      // Otherwise an earlier moment was set since.
      if (this.dueMs !== timeMs) return;
      this.dueMs = Number.POSITIVE_INFINITY;
      this.callback();
    });
  }
}
