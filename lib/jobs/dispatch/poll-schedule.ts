/**
 * Schedules the polls of a dispatcher on a DynamoDB table. It must re-read the queue
 * periodically, because it is not notified of changes by other processes.
 */
import type { Clocks } from '../../core/base/time.ts';

/** After a slow poll, the dispatcher waits this many times as long as the poll took, to limit its cost. */
const PAUSE_FACTOR = 4;
const PAUSE_MS_MAX = 30_000;

/**
 * The interval between scans for jobs that the application wrote directly to the map, which lack a
 * sort key. Each scan reads all jobs with custom ids.
 */
const BACKFILL_MS = 600_000;

export class PollSchedule {
  private readonly time: Clocks;
  private readonly pollMs: number;
  private pollDueMs: number;
  private backfillDueMs: number;

  /**
   * @param pollMs The minimum interval between polls, or `undefined` if the store reports all
   * changes and needs no polling.
   */
  constructor(time: Clocks, pollMs: number | undefined) {
    this.time = time;
    this.pollMs = pollMs ?? Number.POSITIVE_INFINITY;
    this.pollDueMs = time.nowMs + this.pollMs;
    this.backfillDueMs = time.nowMs + BACKFILL_MS;
  }

  /** The time until the next poll. It is not positive if a poll is due. */
  get waitMs(): number {
    return this.pollDueMs - this.time.nowMs;
  }

  /** Schedules the next poll after one that started at `startMs` on the monotonic clock. */
  onPolled(startMs: number): void {
    const { nowMs } = this.time;
    const delayMs = Math.min(PAUSE_FACTOR * (nowMs - startMs), PAUSE_MS_MAX);
    this.pollDueMs = nowMs + Math.max(this.pollMs, delayMs);
  }

  /** Returns true if a scan for jobs without a sort key is due, and then schedules the next one. */
  consumeBackfill(): boolean {
    if (this.time.nowMs < this.backfillDueMs) return false;
    this.backfillDueMs = this.time.nowMs + BACKFILL_MS;
    return true;
  }
}
