/**
 * The operations with which an application or an operator controls a queue. Each is one atomic
 * write, and those for a single job return whether they found a job to change.
 *
 * Invariant: an operation that is given a state does not change a job that has left that state.
 */

import { hasJobFields } from '../maps/api/internal.ts';
import { isItemError } from './error-kinds.ts';
import { isJob, type Job, type JobState, stateOf } from './job.ts';
import { READS } from './job-order.ts';
import { CANCELLED, type JobStore, movedTo } from './job-store.ts';
import {
  EMPTY_LIMITER,
  heldKey,
  type Limiter,
  PAUSE_BARRIER,
  revokedBarrierName,
} from './leases-and-limiters.ts';

/** Orders the calls that concern the pause. No job has this id. */
const PAUSE_ID = '';

export class Controls<Task> {
  private readonly store: JobStore<Task>;

  constructor(store: JobStore<Task>) {
    this.store = store;
  }

  /** Makes a delayed job, or one that is awaiting a retry, due now. */
  async promote(id: string, state: JobState | null): Promise<boolean> {
    let isWaiting = false;
    await this.store.change(id, [], [], (job) => {
      isWaiting = this.isIn(job, state) && job.state === 'waiting';
      return isWaiting ? [this.dueNow(id, job!)] : null;
    });
    return isWaiting;
  }

  /**
   * Moves a job from the dead-letter queue back to the queue, unless another job now has its id. If
   * that other job is the next run of the same schedule, it becomes due now instead.
   */
  async revive(id: string): Promise<boolean> {
    let isRevived = false;
    await this.store.change(id, [], [[this.store.dead, id]], (job, _, [found]) => {
      const dead = found as Job<Task> | undefined;
      const isRecurring = job?.repeat !== undefined && job.state === 'waiting';
      isRevived = hasJobFields(dead) && (job === undefined || isRecurring);
      if (!isRevived) return null;
      if (isRecurring) return [this.dueNow(id, job), undefined];
      const { wallMs } = this.store;
      const times = { dueMs: wallMs, sinceMs: wallMs, place: this.store.newSortKey(null) };
      return [{ priority: 0, ...dead!, ...times, state: 'waiting', attempts: 0 }, undefined];
    });
    return isRevived;
  }

  async cancel(id: string, state: JobState | null): Promise<boolean> {
    let isFound = false;
    const { store } = this;
    await store.change(id, [revokedBarrierName(id)], [[store.dead, id]], (job, [barrier]) => {
      isFound = this.isIn(job, state);
      if (!isFound) return null;
      return [undefined, revoked(id, job, barrier), store.deadOf(job!, { problem: CANCELLED })];
    });
    return isFound;
  }

  async remove(id: string, state: JobState | null): Promise<boolean> {
    if (state === 'dead' || state === 'done') {
      await this.store.reserveName();
      const map = this.store[state];
      // An unreadable record counts as a job, so that it can be removed.
      const found = await map.get(id).catch((error: unknown) => {
        if (!isItemError(error)) throw error;
      });
      return (found === undefined || hasJobFields(found)) && map.delete(id);
    }
    const others =
      state === null ? [this.store.dead, this.store.done].map((map) => [map, id] as const) : [];
    let isFound = false;
    await this.store.change(id, [revokedBarrierName(id)], others, (job, [barrier], found) => {
      isFound = this.isIn(job, state) || found.some(hasJobFields);
      const [left, ...rest] = [job, ...found].map((one) => (hasJobFields(one) ? undefined : one));
      return isFound ? [left, revoked(id, job, barrier), ...rest] : null;
    });
    return isFound;
  }

  async setPaused(isPaused: boolean): Promise<void> {
    const { held, order } = this.store;
    const key = heldKey(PAUSE_BARRIER);
    await order.run([PAUSE_ID], async () => {
      if (isPaused) await this.store.reserveName();
      await (isPaused ? held.set(key, EMPTY_LIMITER) : held.delete(key));
    });
  }

  isPaused(): Promise<boolean> {
    const { held, order } = this.store;
    return order.run([PAUSE_ID], () => held.has(heldKey(PAUSE_BARRIER)), READS);
  }

  private isIn(job: Job<Task> | undefined, state: JobState | null): job is Job<Task> {
    return isJob(job) && (state === null || stateOf(job, this.store.wallMs) === state);
  }

  private dueNow(id: string, job: Job<Task>): Job<Task> {
    const sinceMs = this.store.wallMs;
    return job.dueMs <= sinceMs ? job : movedTo(id, { ...job, sinceMs }, sinceMs);
  }
}

/**
 * Returns the barrier to store when a job is canceled or removed. A barrier is a record that blocks
 * claims of a job id. If the job is running, it is added to the barrier. The id then cannot run
 * again until the job's handler has returned.
 */
function revoked(
  id: string,
  job: Job<unknown> | undefined,
  barrier: Limiter | undefined,
): Limiter | undefined {
  if (job?.worker === undefined) return barrier;
  return { ...EMPTY_LIMITER, holders: [...(barrier?.holders ?? []), [id, job.worker]] };
}
