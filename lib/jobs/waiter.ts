/**
 * An interruptible sleep for the background loops of the job queue. A wake-up that arrives between
 * two waits is not lost.
 */
import { Alarm } from '../core/base/alarm.ts';
import type { HostTime } from '../core/base/time.ts';

/** The delay before a retry after a transient error, such as a node outage. */
export const RETRY_DELAY_MS = 1000;

/**
 * A loop that waits for a deadline rechecks the clock at this interval, because the machine may
 * sleep or its clock may be changed.
 */
export const CLOCK_CHECK_MS = 1000;

export class Waiter {
  private readonly time: HostTime;
  private readonly alarm: Alarm;
  private resume: (() => void) | null = null;
  private isWoken = false;

  constructor(time: HostTime) {
    this.time = time;
    this.alarm = new Alarm(time, this.wake);
  }

  /**
   * Sleeps for `durationMs` or until {@link wake} is called. It returns immediately if `wake` was
   * called since the last wait.
   */
  async wait(durationMs: number): Promise<void> {
    if (!this.isWoken) {
      this.alarm.set(this.time.nowMs + durationMs);
      await new Promise<void>((resolve) => {
        this.resume = resolve;
      });
    }
    this.isWoken = false;
  }

  /** Like {@link wait}, but caps a finite duration at {@link CLOCK_CHECK_MS}. */
  waitCapped(durationMs: number): Promise<void> {
    return this.wait(
      durationMs < Number.POSITIVE_INFINITY ? Math.min(CLOCK_CHECK_MS, durationMs) : durationMs,
    );
  }

  readonly wake = (): void => {
    this.isWoken = true;
    this.resume?.();
    this.resume = null;
  };
}
