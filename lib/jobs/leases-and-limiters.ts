/**
 * The format of a queue's map `NAME: held`, which stores job leases, limiters and barriers.
 *
 * - A **lease** is the record of one worker. It covers all jobs that the worker has claimed: they
 *   are the worker's for as long as the record exists. The worker renews it, and
 *   `dispatch/job-leases.ts` expires it.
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
   * The epoch of the map sequencer (the process that orders all map writes) that the worker last
   * reached. It increases with each failover or restart.
   */
  readonly term: number;
  readonly isBeside: boolean;
  readonly process: ProcessName;
}

export interface Limiter {
  /** The running jobs that hold a permit of this limiter, with their workers. */
  readonly holders: readonly (readonly [job: string, worker: string])[];
  /**
   * The rate limit's sliding window, divided into short time slots. For each slot, `count` is the
   * number of attempts that started in it. They stop counting toward the limit at `endMs`.
   */
  readonly starts: readonly (readonly [endMs: number, count: number])[];
}

export type LeaseOrLimiter = WorkerLease | Limiter;

/**
 * All leases and limiters of a queue share this key group, so they are stored on the same replica
 * nodes. A worker that can renew its own lease therefore knows that the other workers could renew
 * theirs.
 */
export const HELD_GROUP = 'all';

/** The name of the queue-wide limiter, which enforces `runningMax` and `rateMax`. */
export const QUEUE_LIMITER = 'queue';

/** The name of the record that exists, and blocks all claims, while the queue is paused. */
export const PAUSE_BARRIER = 'paused';

const REVOKED_PREFIX = 'revoked ';

export const LEASE_PREFIX = 'worker ';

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
 * Returns the name of the barrier record that blocks claims of a job id. The barrier is created
 * when a running job is canceled or removed. It lasts until the job's handler returns or times out,
 * or until the job's worker is gone.
 *
 * The name contains a hash of the id, because the id may already be as long as a key can be. A hash
 * collision would only delay a job.
 */
export function revokedBarrierName(id: string): string {
  return `${REVOKED_PREFIX}${hashString(id, 0).toString(36)}.${hashString(id, 1).toString(36)}`;
}

export function isRevokedBarrier(name: string): boolean {
  return name.startsWith(REVOKED_PREFIX);
}

/**
 * Returns the names of the barriers that can block the claim of a job. A barrier is a record that
 * blocks claims for as long as it exists. One exists while the queue is paused. The other exists
 * while a canceled job with the same id is still running.
 */
export function barriersOf({ id, sortKey }: { id: string; sortKey: string }): string[] {
  // An id that was generated from the job's sort key is unique, so no canceled or removed job with
  // that id can still be running.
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
