/**
 * The records of a queue's map `NAME: held`: one for each worker, and a **gate** for each limit that is in use.
 * A job passes its gates in the transaction that takes it, and leaves them in the one that ends its attempt.
 *
 * A **barrier** is a gate that blocks jobs for as long as its record exists. A worker only reads it.
 */
import type { ProcessName } from '../../workers/system/processes.ts';
import { hashString } from '../core/base/hash.ts';
import type { GroupedKey } from '../core/base/key.ts';
import type { QueueSettings } from './options.ts';

/** A worker writes this again and again. It holds its jobs as long as this exists. */
export interface WorkerLease {
  readonly leaseMs: number;
  /** The term of the keeper that it has reached last: see `SequencerEpoch`. */
  readonly term: number;
  readonly isBeside: boolean;
  readonly process: ProcessName;
}

export interface Limiter {
  /** The jobs that are running behind it. */
  readonly holders: readonly (readonly [job: string, worker: string])[];
  /** Attempts that have begun, in slots of time: until when they count, and how many they are. */
  readonly starts: readonly (readonly [endMs: number, count: number])[];
}

export type LeaseOrLimiter = WorkerLease | Limiter;

/** All records are in one group. A worker that can write its own one knows that the others could too. */
export const HELD_GROUP = 'all';

/** The gate for `runningMax` and `rateMax`. */
export const QUEUE_LIMITER = 'queue';

/** The barrier that exists while the queue is paused. */
export const PAUSE_BARRIER = 'paused';

const REVOKED_PREFIX = 'revoked ';

export const LEASE_PREFIX = 'worker ';

/** With more slots the gate would be larger; with fewer, jobs would wait longer than the rate demands. */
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
 * The barrier for the id of a job that was canceled or removed while it was running. It lasts until
 * the handler returns or times out, or its worker is gone. The id is hashed because it may already
 * be as long as a key can be. A collision would only delay a job.
 */
export function revokedBarrierName(id: string): string {
  return `${REVOKED_PREFIX}${hashString(id, 0).toString(36)}.${hashString(id, 1).toString(36)}`;
}

export function isRevokedBarrier(name: string): boolean {
  return name.startsWith(REVOKED_PREFIX);
}

/** The names of the barriers that can block a job. */
export function barriersOf({ id, sortKey }: { id: string; sortKey: string }): string[] {
  // No earlier job can have had an id that was generated from this job's place.
  return id.endsWith(sortKey) ? [PAUSE_BARRIER] : [PAUSE_BARRIER, revokedBarrierName(id)];
}

export function isLimiter(record: LeaseOrLimiter): record is Limiter {
  return 'holders' in record;
}

/** The names of the gates that a job with this key passes. */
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

/** The rules of the gates of a queue, at a moment. */
export class LimiterRules {
  private readonly settings: QueueSettings;
  private readonly wallMs: number;

  constructor(settings: QueueSettings, wallMs: number) {
    this.settings = settings;
    this.wallMs = wallMs;
  }

  /** How many jobs may pass now. @param runningCount At least so many run behind it, whatever it says. */
  freePermits(name: string, limiter: Limiter = EMPTY_LIMITER, runningCount = 0): number {
    const { runningMax, keyRunningMax, rateMax } = this.settings;
    const heldCount = Math.max(limiter.holders.length, runningCount);
    if (name !== QUEUE_LIMITER) return keyRunningMax - heldCount;
    const begunCount = this.startsOf(limiter).reduce((sum, [, count]) => sum + count, 0);
    return Math.min(runningMax - heldCount, rateMax - begunCount);
  }

  /** When time alone makes more room. */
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

  /** @param job `null`: all jobs of the worker. @returns `undefined` if the gate need not be stored any more */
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

  /** Without those that are over, and those of a clock that has been set back since by more than `rateMs`. */
  private startsOf({ starts }: Limiter): Limiter['starts'] {
    const { wallMs, settings } = this;
    return starts.filter(([endMs]) => endMs > wallMs && endMs <= wallMs + 2 * settings.rateMs);
  }
}
