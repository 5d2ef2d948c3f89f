/**
 * Counts the consecutive failures of a background task, and reports them to the host once they
 * persist. Every loop that retries without a limit uses it, unless it reports its failures as events.
 */
import type { HostTime } from './time.ts';

/** A streak is reported once it reaches both limits, so a failover or a restart stays quiet. */
const FAILURE_COUNT_MIN = 3;
const DURATION_MS_MIN = 10_000;
/** A long-running task that was not interrupted for this long is assumed to have been healthy. */
const STABLE_MS = 60_000;

type Host = Pick<HostTime, 'nowMs' | 'onKeepsFailing'>;

export class FailureStreak {
  private readonly host: Host;
  private readonly activity: string;
  private count = 0;
  private startMs = 0;
  private interruptedMs = 0;

  /** @param activity The subject of the warning, such as `Deleting expired items`. */
  constructor(host: Host, activity: string) {
    this.host = host;
    this.activity = activity;
  }

  add(error: unknown): void {
    const { nowMs } = this.host;
    if (this.count++ === 0) this.startMs = nowMs;
    const durationMs = nowMs - this.startMs;
    if (this.count >= FAILURE_COUNT_MIN && durationMs >= DURATION_MS_MIN)
      this.host.onKeepsFailing?.(this.activity, durationMs, error);
  }

  /** Works like {@link add} for a task that has no moment of success, such as an idle watch. */
  addInterruption(error: unknown): void {
    const { nowMs } = this.host;
    if (nowMs - this.interruptedMs >= STABLE_MS) this.reset();
    this.interruptedMs = nowMs;
    this.add(error);
  }

  /** Ends the streak after a success. */
  reset(): void {
    this.count = 0;
  }
}
