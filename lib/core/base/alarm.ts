/**
 * An alarm that serves many deadlines with a single timer. A `sleep` cannot be canceled, so the
 * alarm starts a new one only for a deadline that is earlier than the current one.
 */
import { runDetached } from './async-context.ts';
import type { StepTiming } from './time.ts';

/** The default for the longest single sleep. Timers overflow at about 25 days. */
const WAIT_MS_MAX = 86_400_000;

export class Alarm {
  private readonly time: StepTiming;
  private readonly callback: () => void;
  private readonly waitMsMax: number;
  private dueMs = Number.POSITIVE_INFINITY;

  /**
   * @param callback Called when the alarm fires, which may be early. It must set the next deadline.
   * @param waitMsMax The longest single sleep, after which the alarm fires early.
   */
  constructor(time: StepTiming, callback: () => void, waitMsMax: number = WAIT_MS_MAX) {
    this.time = time;
    this.callback = callback;
    this.waitMsMax = waitMsMax;
  }

  /**
   * Sets the alarm to `timeMs`, unless it is already set to fire by then. The timer does not keep
   * the process alive.
   */
  set(timeMs: number): void {
    if (timeMs >= this.dueMs) return;
    this.dueMs = timeMs;
    const waitMs = Math.max(1, Math.min(Math.ceil(timeMs - this.time.nowMs), this.waitMsMax));
    const onTimer = (): void => {
      // This timer is obsolete if an earlier deadline was set in the meantime.
      if (this.dueMs !== timeMs) return;
      this.dueMs = Number.POSITIVE_INFINITY;
      this.callback();
    };
    // The timer outlives the request that sets it, and must not retain that request's async context.
    runDetached(() => void this.time.sleep(waitMs, true).then(onTimer));
  }
}
