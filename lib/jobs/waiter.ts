/** The pauses of a loop that works until it is ended, and the errors after which it goes on. */
import { Alarm } from '../core/base/alarm.ts';
import type { HostTime } from '../core/base/time.ts';
import { isRingletError, type RingletError } from '../core/errors.ts';

/** The pause after nodes have not answered. */
export const RETRY_DELAY_MS = 1000;

/** A loop that waits for a moment looks at the clock so often: the machine may sleep, or its clock be set. */
export const LOOK_MS = 1000;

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

  /** As {@link wait}, but for {@link LOOK_MS} at most unless there is nothing to wait for. */
  look(durationMs: number): Promise<void> {
    return this.wait(
      durationMs < Number.POSITIVE_INFINITY ? Math.min(LOOK_MS, durationMs) : durationMs,
    );
  }

  readonly wake = (): void => {
    this.isWoken = true;
    this.resume?.();
    this.resume = null;
  };
}

export function isClosed(error: unknown): boolean {
  return isRingletError(error, 'RINGLET_CLOSED');
}

/** True for a bug, and for a table that cannot be used: to wait would only hide these. */
export function isFatal(error: unknown): boolean {
  return !isRingletError(error) || /^RINGLET_(TABLE|UNSUPPORTED)$/.test(error.code);
}

/** True for the error of an outage. */
export function isPassing(error: unknown): boolean {
  if (isFatal(error) || isOfItem(error)) return false;
  return !/^RINGLET_(CLOSED|JOB_|OPTION_)/.test((error as RingletError).code);
}

/** True for an error that concerns one item, and would come again. */
export function isOfItem(error: unknown): error is RingletError {
  return isRingletError(error) && /^RINGLET_(VALUE|KEY|RECORD)_/.test(error.code);
}
