/** The admission rules of limiters: a semaphore for concurrency, and a sliding window for rates. */

import { EMPTY_LIMITER, type Limiter, QUEUE_LIMITER } from './leases-and-limiters.ts';
import type { QueueSettings } from './options.ts';

/**
 * The number of time slots in the rate limit's window. More slots would enlarge the record, and
 * fewer would delay jobs more than the rate requires.
 */
const SLOT_COUNT = 60;

/**
 * Applies a queue's concurrency and rate limits to its limiter records, at one fixed wall-clock
 * time.
 */
export class LimiterRules {
  private readonly settings: QueueSettings;
  private readonly wallMs: number;

  constructor(settings: QueueSettings, wallMs: number) {
    this.settings = settings;
    this.wallMs = wallMs;
  }

  /**
   * Returns how many more jobs the limiter admits now.
   * @param runningCount A lower bound on the number of running jobs, for when the record lists
   * fewer.
   */
  freePermits(name: string, limiter: Limiter = EMPTY_LIMITER, runningCount = 0): number {
    const { runningMax, keyRunningMax, rateMax } = this.settings;
    const heldCount = Math.max(limiter.holders.length, runningCount);
    if (name !== QUEUE_LIMITER) return keyRunningMax - heldCount;
    const begunCount = this.startsOf(limiter).reduce((sum, [, count]) => sum + count, 0);
    return Math.min(runningMax - heldCount, rateMax - begunCount);
  }

  /**
   * Returns the time at which the rate limit next frees permits, because its oldest attempts leave
   * the sliding window. Returns `Infinity` if the window is empty.
   */
  nextRefillMs(limiter: Limiter = EMPTY_LIMITER): number {
    return Math.min(...this.startsOf(limiter).map(([endMs]) => endMs));
  }

  acquire(name: string, limiter: Limiter = EMPTY_LIMITER, job: string, worker: string): Limiter {
    const { runningMax, rateMax, rateMs } = this.settings;
    const isQueue = name === QUEUE_LIMITER;
    const hasPermits = !isQueue || Number.isFinite(runningMax);
    const holders = hasPermits ? [...limiter.holders, [job, worker] as const] : limiter.holders;
    if (!isQueue || !Number.isFinite(rateMax)) return { ...limiter, holders };
    const starts = this.startsOf(limiter);
    const endMs = this.wallMs + rateMs;
    const slotOf = (timeMs: number) => Math.floor((timeMs * SLOT_COUNT) / rateMs);
    const [lastMs = 0, count = 0] = starts.at(-1) ?? [];
    if (slotOf(lastMs) < slotOf(endMs)) return { holders, starts: [...starts, [endMs, 1]] };
    return { holders, starts: [...starts.slice(0, -1), [Math.max(lastMs, endMs), count + 1]] };
  }

  /**
   * Returns the limiter without a job's permit, or `undefined` if it is then empty and can be
   * deleted.
   * @param job The job's id, or `null` for all jobs of the worker.
   */
  release(
    limiter: Limiter = EMPTY_LIMITER,
    job: string | null,
    worker: string,
  ): Limiter | undefined {
    const holders = limiter.holders.filter(
      (one) => one[1] !== worker || (job ?? one[0]) !== one[0],
    );
    return holders.length === 0 && limiter.starts.length === 0
      ? undefined
      : { ...limiter, holders };
  }

  /**
   * Returns the entries of the rate limit's sliding window that still count. Expired entries are
   * omitted. So are entries too far in the future, which remain if the clock is set back by more
   * than `rateMs`.
   */
  private startsOf({ starts }: Limiter): Limiter['starts'] {
    const { wallMs, settings } = this;
    return starts.filter(([endMs]) => endMs > wallMs && endMs <= wallMs + 2 * settings.rateMs);
  }
}
