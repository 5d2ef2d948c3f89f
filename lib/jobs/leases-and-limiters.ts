/**
 * The format of a queue's map `NAME: held`, which stores job leases, limiters and barriers.
 *
 * - A **lease** is the record of one worker. It covers all jobs that the worker has claimed: they
 *   are the worker's for as long as the record exists. `worker-registry.ts` renews and expires
 *   leases.
 * - A **limiter** enforces a concurrency limit or a rate limit, for the whole queue or for one
 *   concurrency key. A job acquires a permit from each of its limiters in the transaction that
 *   claims it, and releases the permits in the transaction that finishes its attempt.
 * - A **barrier** has the format of a limiter, but blocks jobs for as long as its record exists. A
 *   claim only reads it.
 */
import type { ProcessName } from '../../workers/system/processes.ts';
import { hashString } from '../core/base/hash.ts';
import type { GroupedKey } from '../core/base/key.ts';
import type { QueueSettings } from './options.ts';

/**
 * A worker's lease, which it rewrites with every heartbeat. The worker owns its claimed jobs for as
 * long as this record exists.
 */
export interface WorkerLease {
  readonly leaseMs: number;
  /**
   * The epoch of the map sequencer that the worker last reached. It increases with each failover or
   * restart.
   */
  readonly term: number;
  readonly isBeside: boolean;
  readonly process: ProcessName;
}

export interface Limiter {
  /** The running jobs that hold a permit of this limiter, with their workers. */
  readonly holders: readonly (readonly [job: string, worker: string])[];
  /**
   * The rate limit's sliding window. Each entry is a time slot, with the time at which its attempts
   * stop counting and their number.
   */
  readonly starts: readonly (readonly [endMs: number, count: number])[];
}

export type LeaseOrLimiter = WorkerLease | Limiter;

/**
 * All records of the `held` map share this group, and so the same replica nodes. A worker that can
 * renew its own lease therefore knows that its peers could too.
 */
export const HELD_GROUP = 'all';

/** The name of the queue-wide limiter, which enforces `runningMax` and `rateMax`. */
export const QUEUE_LIMITER = 'queue';

/** The name of the barrier that exists while the queue is paused. */
export const PAUSE_BARRIER = 'paused';

const REVOKED_PREFIX = 'revoked ';

export const LEASE_PREFIX = 'worker ';

/**
 * The number of time slots in the rate limit's window. More slots would enlarge the record, and
 * fewer would delay jobs more than the rate requires.
 */
const SLOT_COUNT = 60;

export const EMPTY_LIMITER: Limiter = { holders: [], starts: [] };

export function heldKey(name: string): GroupedKey {
  return [HELD_GROUP, name];
}

export function leaseName(worker: string): string {
  return LEASE_PREFIX + worker;
}

export function keyLimiterName(key: string): string {
  return `key ${key}`;
}

/**
 * Returns the name of the barrier for a job that was canceled or removed while it was running. The
 * barrier lasts until the handler returns or times out, or its worker is gone. The id is hashed
 * because it may already be as long as a key can be. A collision would only delay a job.
 */
export function revokedBarrierName(id: string): string {
  return `${REVOKED_PREFIX}${hashString(id, 0).toString(36)}.${hashString(id, 1).toString(36)}`;
}

export function isRevokedBarrier(name: string): boolean {
  return name.startsWith(REVOKED_PREFIX);
}

/** Returns the names of the barriers that can block a job. */
export function barriersOf({ id, sortKey }: { id: string; sortKey: string }): string[] {
  // An id that was generated from the job's sort key is unique, so no earlier job with that id can
  // have been revoked.
  return id.endsWith(sortKey) ? [PAUSE_BARRIER] : [PAUSE_BARRIER, revokedBarrierName(id)];
}

export function isLimiter(record: LeaseOrLimiter): record is Limiter {
  return 'holders' in record;
}

/** Returns the names of the limiters that apply to a job with this concurrency key. */
export function limitersOf(
  key: string | undefined,
  { runningMax, rateMax }: QueueSettings,
): string[] {
  const isLimited = Number.isFinite(runningMax) || Number.isFinite(rateMax);
  return [
    ...(key === undefined ? [] : [keyLimiterName(key)]),
    ...(isLimited ? [QUEUE_LIMITER] : []),
  ];
}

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
   * Returns the time at which the oldest slot leaves the rate limit's window and frees permits, or
   * `Infinity` if there is none.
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
   * Returns the slots that still count toward the rate limit. It omits expired slots, and those
   * written before the clock was set back by more than `rateMs`.
   */
  private startsOf({ starts }: Limiter): Limiter['starts'] {
    const { wallMs, settings } = this;
    return starts.filter(([endMs]) => endMs > wallMs && endMs <= wallMs + 2 * settings.rateMs);
  }
}
