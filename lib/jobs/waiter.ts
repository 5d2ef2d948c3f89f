/** The pauses of a loop that works until it is ended. */
import { Alarm } from '../core/base/alarm.ts';
import type { HostTime } from '../core/base/time.ts';

/** The pause after nodes have not answered. */
export const RETRY_DELAY_MS = 1000;

/** A loop that waits for a moment looks at the clock so often: the machine may sleep, or its clock be set. */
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

  /** Ends after this time, or earlier: at once if {@link wake} was called since the last wait. */
  async wait(durationMs: number): Promise<void> {
    if (!this.isWoken) {
      this.alarm.set(this.time.nowMs + durationMs);
      await new Promise<void>((resolve) => {
        this.resume = resolve;
      });
    }
    this.isWoken = false;
  }

  /** As {@link wait}, but for {@link CLOCK_CHECK_MS} at most unless there is nothing to wait for. */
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
