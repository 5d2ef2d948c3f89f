/**
 * The storage layer of a job queue: its four maps, and the state transitions of a job
 * (claim, complete, reschedule, release). Each transition is one transaction and is
 * idempotent, so it can be retried after a lost response.
 *
 * Invariants:
 * 1. A job leaves `jobs` only when it succeeds, moves to the dead-letter queue, or is removed.
 * 2. A running job is reassigned only by a transaction that finds its worker's lease deleted.
 * 3. A job is not claimed if one of its barriers existed before the claim began. A barrier is a
 *    record that blocks claims while the queue is paused, or while a canceled job with the same id
 *    is still running.
 */

import { backoffMs } from '../core/base/backoff.ts';
import { invalidOption, show } from '../core/base/check.ts';
import { FailureStreak } from '../core/base/failure-streak.ts';
import { json } from '../core/base/json.ts';
import { isRingletError, problemOf } from '../core/errors.ts';
import {
  type ClusterMap,
  changeItem,
  DEAD_SUFFIX,
  DONE_SUFFIX,
  type Environment,
  encodeItem,
  ensureIndexes,
  environmentOf,
  HELD_SUFFIX,
  type ItemOf,
  type Maps,
  QUEUE_INDEX,
  registerQueueMap,
  resuming,
  withExpiry,
} from '../maps/api/internal.ts';
import type { Failure } from './failure.ts';
import { type DoneJob, isSameTask, type Job, movedSortKey, newSortKey, sortKeyOf } from './job.ts';
import { JobOrder } from './job-order.ts';
import {
  heldKey,
  type LeaseOrLimiter,
  type Limiter,
  leaseName,
  limitersOf,
  QUEUE_LIMITER,
  revokedBarrierName,
} from './leases-and-limiters.ts';
import { LimiterRules } from './limiter-rules.ts';
import type { QueueSettings } from './options.ts';
import { nextTime } from './repetition.ts';

/**
 * A reference to a job as a dispatcher last saw it. A claim succeeds only if the stored job still
 * matches.
 */
export interface JobRef {
  readonly id: string;
  readonly sortKey: string;
  readonly key: string | undefined;
  /** The worker that was running the job, or `undefined` if the job was waiting. */
  readonly worker: string | undefined;
}

export type ClaimResult<Task> =
  /**
   * The claim succeeded. `isExhausted` is true if the job has no attempts left, and was claimed
   * only to move it to the dead-letter queue.
   */
  | { readonly type: 'claimed'; readonly job: Job<Task>; readonly isExhausted: boolean }
  /**
   * The stored job no longer matches the reference, for example because another dispatcher claimed
   * it first.
   */
  | { readonly type: 'changed'; readonly job: Job<Task> | undefined }
  /**
   * A record blocks the claim, and `name` identifies that record. It is one of these:
   *
   * - A concurrency or rate limit that is exhausted.
   * - A barrier, which exists while the queue is paused or a canceled job is still running.
   * - The lease of the job's current worker.
   */
  | { readonly type: 'blocked'; readonly name: string };

export type Outcome =
  | { readonly type: 'done'; readonly result: unknown }
  /**
   * The attempt failed. If `isFinal` is true, the job is not retried, even if it has attempts left.
   */
  | ({ readonly type: 'failed'; readonly isFinal?: boolean } & Failure)
  /** The job returns to the queue, and the attempt does not count toward `attemptsMax`. */
  | { readonly type: 'released' };

/**
 * An outcome in the form in which it is stored. A success has the record for the map of completed
 * jobs in place of the handler's result, or `null` if the job is not kept.
 */
export type Ending<Task> =
  | { readonly type: 'done'; readonly kept: DoneJob<Task> | null }
  | Exclude<Outcome, { type: 'done' }>;

export const RELEASED = { type: 'released' } as const;

export const ORDER_INDEX: string = QUEUE_INDEX.name;

/** The name of a map has at most 64 bytes, and each suffix takes six. */
const NAME_BYTES_MAX = 58;

/**
 * The bytes reserved for fields that a job gains later, including a short error message. Without
 * this reserve, a job near the size limit could never be claimed.
 */
export const GROWTH_BYTES = 400;

/** The length to which an error message is truncated if the job would otherwise be too large. */
const SHORT_PROBLEM_LENGTH = 40;

/**
 * The `problem` of a canceled job. This string is stored and compared, also by other releases, so
 * do not reword it.
 */
export const CANCELLED = 'it was cancelled';
/**
 * The `problem` of a job whose worker lost its lease. This string is stored and compared, so do not
 * reword it.
 */
export const WORKER_LOST = 'its worker died, or was silent for longer than leaseMs';

const codec = json<unknown>();

/** @throws {RingletError} RINGLET_OPTION_INVALID */
export function checkSourceAndName(source: Maps, name: string): void {
  if (typeof source?.map !== 'function' || typeof source.transaction !== 'function') {
    throw invalidOption(
      'source',
      source,
      'the result of `await Cluster.open(…)`, a cluster client or a table store',
    );
  }
  if (typeof name !== 'string' || Buffer.byteLength(name) > NAME_BYTES_MAX || name === '') {
    throw invalidOption('name', name, `a string of 1 to ${NAME_BYTES_MAX} bytes`);
  }
}

/**
 * True if the handler of `own` can add a follow-up job, given the unfinished and the dead job that are
 * stored under its id.
 */
export function acceptsNext<Task>(
  id: string,
  own: Job<Task>,
  job: Job<Task> | undefined,
  dead: Job<Task> | undefined,
): boolean {
  const last = job ?? (dead?.problem === CANCELLED ? undefined : dead);
  return last !== undefined && isSameTask(id, last, own) && last.repeat === undefined;
}

export class JobStore<Task> {
  readonly source: Maps;
  readonly jobs: ClusterMap<Job<Task>>;
  readonly dead: ClusterMap<Job<Task>>;
  readonly done: ClusterMap<DoneJob<Task>>;
  readonly held: ClusterMap<LeaseOrLimiter>;
  readonly settings: QueueSettings;
  readonly environment: Environment;
  readonly order: JobOrder;
  /** Identifies the queue in warnings. */
  readonly label: string;

  constructor(source: Maps, name: string, settings: QueueSettings) {
    checkSourceAndName(source, name);
    this.source = source;
    this.label = `in the queue ${show(name)}`;
    this.settings = settings;
    this.order = new JobOrder(source, name, () => this.environment.time.nowMs);
    this.dead = source.map(name + DEAD_SUFFIX);
    this.done = source.map(name + DONE_SUFFIX);
    this.held = source.map(name + HELD_SUFFIX);
    for (const map of [source.map(name), this.dead, this.done, this.held])
      registerQueueMap<unknown>(map);
    this.jobs = source.map(name, { indexes: { [ORDER_INDEX]: QUEUE_INDEX.fields } });
    registerQueueMap(this.jobs);
    this.environment = environmentOf(this.jobs);
  }

  /** Opens one of the queue's maps again for a loop that survives a failover. The application's loops must see one state. */
  resumable<Value>({ name }: ClusterMap<Value>): ClusterMap<Value> {
    const map = this.source.map<Value>(name);
    registerQueueMap(map);
    return resuming(map);
  }

  /**
   * Reserves the queue's name, or returns `null` if it is already reserved. Writes to `jobs` do so
   * themselves, so only other operations need to call it.
   * @throws {RingletError} RINGLET_SUSPICIOUS_CALL if one of the queue's maps holds other data
   */
  reserveName(): Promise<void> | null {
    return ensureIndexes(this.jobs);
  }

  get wallMs(): number {
    return this.environment.time.wallMs;
  }

  get rules(): LimiterRules {
    return new LimiterRules(this.settings, this.wallMs);
  }

  /** Returns a new sort key for a job that is due at `dueMs`, or now if that is `null`. */
  newSortKey(dueMs: number | null): string {
    return newSortKey(this.environment.time, this.environment.random, dueMs);
  }

  /** Returns a failure streak for one of the queue's background tasks, such as `Reading jobs`. */
  newStreak(activity: string): FailureStreak {
    return new FailureStreak(this.environment.time, `${activity} ${this.label}`);
  }

  /** Returns a random id for a new worker. */
  newWorkerId(): string {
    const { random } = this.environment;
    return random.uint32().toString(36) + random.uint32().toString(36);
  }

  // ------------------------------------------------------------------- Changing the state of a job

  /**
   * Claims a job for a worker, and acquires its permits under the concurrency and rate limits in
   * the same transaction.
   * @param barrier The name of a barrier that was found to block the job, if any.
   * @param isRetry True if an earlier call failed, and may have claimed the job anyway.
   */
  async claim(
    ref: JobRef,
    worker: string,
    barrier: string | undefined,
    isRetry: boolean,
  ): Promise<ClaimResult<Task>> {
    const { id } = ref;
    const limiters = limitersOf(ref.key, this.settings);
    const names = ref.worker === undefined ? limiters : [...limiters, leaseName(ref.worker)];
    if (barrier !== undefined && !isRetry) return { type: 'blocked', name: barrier };
    let result!: ClaimResult<Task>;
    await this.change(id, names, [], (job, heldRecords) => {
      const { rules, wallMs: sinceMs } = this;
      result = { type: 'changed', job };
      if (job === undefined || sortKeyOf(id, job) !== ref.sortKey) return null;
      if (isRetry && job.worker === worker) {
        // An earlier call reported an error, but did claim the job. A missing `sinceMs` means that
        // the job had no attempts left at that claim.
        result = { type: 'claimed', job, isExhausted: job.sinceMs === undefined };
        return null;
      }
      if (job.worker !== ref.worker || job.key !== ref.key) return null;
      const name =
        barrier ??
        names.find((name, index) =>
          index < limiters.length
            ? rules.freePermits(name, heldRecords[index]) <= 0
            : heldRecords[index] !== undefined,
        );
      if (name !== undefined) {
        result = { type: 'blocked', name };
        return null;
      }
      const isExhausted = job.attempts >= this.attemptsMaxOf(job);
      const { progress: _, sinceMs: __, ...rest } = job;
      const claimed: Job<Task> = {
        ...(job.state === 'running' ? failed(rest, { problem: WORKER_LOST }) : rest),
        ...(!isExhausted && { attempts: job.attempts + 1, sinceMs }),
        state: 'running',
        worker,
      };
      result = { type: 'claimed', job: claimed, isExhausted };
      const acquired = limiters.map((limiter, index) =>
        rules.acquire(limiter, heldRecords[index], id, worker),
      );
      return [claimed, ...(ref.worker === undefined ? acquired : [...acquired, undefined])];
    });
    return result;
  }

  private attemptsMaxOf(job: Job<Task>): number {
    return job.attemptsMax ?? this.settings.attemptsMax;
  }

  /** Converts the outcome of an attempt to the form that {@link finish} stores. */
  endingOf(id: string, claimed: Job<Task>, outcome: Outcome): Ending<Task> {
    if (outcome.type !== 'done') return outcome;
    const kept = claimed.keepMs === undefined ? null : this.doneOf(id, claimed, outcome.result);
    return { type: 'done', kept };
  }

  /**
   * Stores the outcome of an attempt and releases its concurrency permits. A success counts even if
   * the job has since been reassigned.
   * @param claimed The job as {@link claim} returned it. Its task is not used.
   * @param isLate True if the worker stopped waiting for the handler and already finished the
   * attempt. No permits are released then, because the worker may hold them for the next attempt.
   */
  async finish(
    id: string,
    claimed: Job<Task>,
    ending: Ending<Task>,
    isLate = false,
  ): Promise<void> {
    const hasPermits = (name: string) =>
      name !== QUEUE_LIMITER || Number.isFinite(this.settings.runningMax);
    const limiters = isLate ? [] : limitersOf(claimed.key, this.settings).filter(hasPermits);
    if (ending.type === 'done') return this.succeed(id, claimed, limiters, ending.kept);
    await this.reschedule(id, claimed, limiters, ending.type === 'failed' ? ending : null);
  }

  private async succeed(
    id: string,
    claimed: Job<Task>,
    limiters: readonly string[],
    done: DoneJob<Task> | null,
  ): Promise<void> {
    const kept = done === null ? [] : [[this.done, id] as const];
    const record = kept.map(() => withExpiry(done!, { ttlMs: claimed.keepMs! }));
    let isFound = false;
    await this.change(id, limiters, kept, (job, heldRecords, present) => {
      isFound = job !== undefined && isSameTask(id, job, claimed);
      const remaining = this.releasePermits(heldRecords, id, claimed);
      return isFound
        ? [this.successorOf(job!), ...remaining, ...record]
        : [job, ...remaining, ...present];
    });
    if (isFound) return;
    // The job may have moved to the dead-letter queue before its handler succeeded. It is then
    // deleted from the dead-letter queue. A canceled recurring job stays there, so that it can be
    // revived.
    await this.source.transaction([[this.dead, id], ...kept], ([dead, ...present]) =>
      dead !== undefined && dead.repeat === undefined && isSameTask(id, dead, claimed)
        ? [undefined, ...record]
        : ([dead, ...present] as never),
    );
  }

  private doneOf(
    id: string,
    { task, attempts, place: sortKey }: Job<Task>,
    result: unknown,
  ): DoneJob<Task> {
    const done = {
      task,
      attempts,
      ...(sortKey !== undefined && { place: sortKey }),
      doneMs: this.wallMs,
    };
    try {
      // The record is a copy, because the application can modify the result before it is stored.
      return codec.decode(encodeItem(this.done, id, { ...done, result })) as DoneJob<Task>;
    } catch (error) {
      return { ...done, problem: problemOf(error).slice(0, 4 * SHORT_PROBLEM_LENGTH) };
    }
  }

  /**
   * Schedules a retry of a failed job, or moves it to the dead-letter queue after its last attempt.
   * @param failure `null` releases the job without counting the attempt.
   */
  private async reschedule(
    id: string,
    claimed: Job<Task>,
    limiters: readonly string[],
    failure: (Failure & { readonly isFinal?: boolean }) | null,
  ): Promise<void> {
    const isLast =
      failure !== null && (failure.isFinal || claimed.attempts >= this.attemptsMaxOf(claimed));
    await this.change(
      id,
      limiters,
      isLast ? [[this.dead, id]] : [],
      (job, heldRecords, present) => {
        const remaining = this.releasePermits(heldRecords, id, claimed);
        if (!isAttempt(id, job, claimed)) return [job, ...remaining, ...present];
        const sinceMs = this.wallMs;
        const waiting = { ...withoutWorker(job), state: 'waiting', sinceMs } as const;
        if (failure === null) {
          return [
            { ...waiting, dueMs: Math.min(job.dueMs, sinceMs), attempts: job.attempts - 1 },
            ...remaining,
          ];
        }
        const kept = this.fitFailure(id, waiting, failure);
        if (isLast) {
          const { repeat: _, ...deadJob } = this.deadOf(job, kept);
          return [this.successorOf(job), ...remaining, deadJob];
        }
        return [failed(movedTo(id, waiting, this.retryTimeOf(job, sinceMs)), kept), ...remaining];
      },
    );
  }

  /**
   * Returns the time of a failed job's retry: the end of the backoff, or the next scheduled run of
   * a recurring job if that is sooner.
   */
  private retryTimeOf(job: Job<Task>, wallMs: number): number {
    const { retryMs: firstMs, retryMsMax: maxMs, retryJitter: jitter } = this.settings;
    const { random } = this.environment;
    const delayMs = backoffMs({ firstMs, maxMs, jitter }, job.attempts - 1, random);
    return Math.min(
      wallMs + Math.ceil(delayMs),
      nextRunOf(job, wallMs) ?? Number.POSITIVE_INFINITY,
    );
  }

  /**
   * Returns the failure to store with a job. It keeps only the start of the error message if the
   * full failure would bring the job too close to the size limit.
   */
  private fitFailure(id: string, job: Job<Task>, failure: Failure): Failure {
    try {
      const { length } = encodeItem(this.jobs, id, failed(job, failure));
      if (length + GROWTH_BYTES <= this.environment.limits.valueBytesMax) return failure;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_VALUE_TOO_LARGE')) throw error;
    }
    return { problem: failure.problem.slice(0, SHORT_PROBLEM_LENGTH) };
  }

  /** Stores a job's progress. It does nothing if the attempt has already ended. */
  async saveProgress(id: string, claimed: Job<Task>, progress: unknown): Promise<void> {
    await this.change(id, [], [], (job) =>
      isAttempt(id, job, claimed) ? [{ ...job, progress }] : null,
    );
  }

  /**
   * Removes all of a dead worker's jobs from the named record. The record is a concurrency limiter,
   * or a barrier that blocks a job id. Nothing changes if the worker still has its lease.
   */
  async releaseAllPermits(name: string, worker: string): Promise<void> {
    const items = [name, leaseName(worker)].map((one) => [this.held, heldKey(one)] as const);
    await this.source.transaction(items, ([limiter, record]) => [
      record === undefined
        ? this.rules.release(limiter as Limiter | undefined, null, worker)
        : limiter,
      record,
    ]);
  }

  /**
   * Unblocks the id of a canceled or removed job, by removing the job from its barrier record.
   * Nothing changes while `isRunning` reports that the job's handler is still running.
   */
  async liftBarrier(id: string, worker: string, isRunning: () => boolean): Promise<void> {
    await this.source.transaction([[this.held, heldKey(revokedBarrierName(id))]], ([limiter]) => [
      isRunning() ? limiter : this.rules.release(limiter as Limiter | undefined, id, worker),
    ]);
  }

  /** Assigns a sort key to a job that has none, so that dispatchers can find it through the index. */
  async assignSortKey(id: string): Promise<void> {
    await this.change(id, [], [], (job) => {
      if (job === undefined || sortKeyOf(id, job) !== null) return null;
      const sortKey = this.newSortKey(job.state === 'running' ? 0 : job.dueMs);
      return [{ ...job, priority: 0, place: sortKey }];
    });
  }

  /**
   * Stores a follow-up job that a handler has added under the id of its own job.
   * @param withNext Returns the value to store, given the current one.
   * @returns `false` if the handler's job was canceled or removed, or is a recurring job
   */
  async addNext(
    id: string,
    own: Job<Task>,
    withNext: (job: Job<Task> | undefined) => Job<Task>,
  ): Promise<boolean> {
    let isAdded = false;
    await this.change(id, [], [[this.dead, id]], (job, _, [found]) => {
      const dead = found as Job<Task> | undefined;
      isAdded = acceptsNext(id, own, job, dead);
      return isAdded ? [withNext(job), dead] : null;
    });
    return isAdded;
  }

  // --------------------------------------------------------- Helpers for the transactions on a job

  /**
   * Atomically updates a job, the named leases and limiters in the `held` map, and other items.
   * @param decide Returns the new values of all of them in that order, or `null` to change nothing.
   */
  async change(
    id: string,
    heldRecords: readonly string[],
    others: readonly ItemOf[],
    decide: (
      job: Job<Task> | undefined,
      heldRecords: readonly (Limiter | undefined)[],
      others: readonly unknown[],
    ) => unknown[] | null,
  ): Promise<void> {
    if (heldRecords.length + others.length === 0) {
      await changeItem(this.jobs, id, (job) => (decide(job, [], []) ?? [job])[0] as typeof job);
      return;
    }
    const heldItems = heldRecords.map((name) => [this.held, heldKey(name)] as const);
    const items: readonly ItemOf[] = [[this.jobs, id], ...heldItems, ...others];
    const finish = 1 + heldRecords.length;
    await this.source.transaction(
      items,
      (all) => decide(all[0], all.slice(1, finish), all.slice(finish)) ?? all,
    );
  }

  private releasePermits(
    limiters: readonly (Limiter | undefined)[],
    id: string,
    { worker }: Job<Task>,
  ): (Limiter | undefined)[] {
    return limiters.map((limiter) => this.rules.release(limiter, id, worker!));
  }

  deadOf(job: Job<Task>, failure: Failure): Job<Task> {
    const { next: _, scheduledMs: __, ...rest } = withoutWorker(job);
    return failed({ ...rest, state: 'dead', dueMs: this.wallMs }, failure);
  }

  /**
   * Returns the job that takes over the id when this job ends: its follow-up job, or the next run
   * of its schedule.
   */
  private successorOf(job: Job<Task>): Job<Task> | undefined {
    if (job.repeat === undefined) return job.next;
    const { next: _, scheduledMs: __, ...rest } = withoutFailure(withoutWorker(job));
    const sinceMs = this.wallMs;
    const dueMs = nextRunOf(job, sinceMs);
    if (dueMs === null) return undefined;
    return {
      ...rest,
      state: 'waiting',
      attempts: 0,
      dueMs,
      sinceMs,
      place: this.newSortKey(dueMs),
    };
  }
}

/**
 * True if the stored job is still running the same attempt, on the same worker, as when it was
 * `claimed`.
 */
export function isAttempt<Task>(
  id: string,
  job: Job<Task> | undefined,
  claimed: Job<Task>,
): job is Job<Task> {
  if (job === undefined || job.worker !== claimed.worker) return false;
  return job.attempts === claimed.attempts && isSameTask(id, job, claimed);
}

/**
 * Returns the outcome of a claimed job whose handler was never called. The job is released, unless
 * it had no attempts left at its claim, which a missing `sinceMs` shows.
 */
export function endingWithoutRun(claimed: Job<unknown>): Ending<never> {
  const { sinceMs, problem = WORKER_LOST, stack, errorCode } = claimed;
  return sinceMs === undefined ? { type: 'failed', problem, stack, errorCode } : RELEASED;
}

/** Returns a recurring job's first scheduled time after `wallMs`, or `null` if there is none. */
function nextRunOf({ repeat, scheduledMs, dueMs }: Job<unknown>, wallMs: number): number | null {
  return repeat === undefined ? null : nextTime(repeat, scheduledMs ?? dueMs, wallMs);
}

function failed<Task>(job: Job<Task>, { problem, stack, errorCode }: Failure): Job<Task> {
  return {
    ...withoutFailure(job),
    problem,
    ...(stack !== undefined && { stack }),
    ...(errorCode !== undefined && { errorCode }),
  };
}

function withoutFailure<Task>(job: Job<Task>): Job<Task> {
  const { problem: _, stack: __, errorCode: ___, ...rest } = job;
  return rest;
}

function withoutWorker<Task>({ worker: _, progress: __, ...rest }: Job<Task>): Job<Task> {
  return rest;
}

/**
 * Changes the time at which a job is due, without shifting its recurring schedule. A job that was
 * ordered by its id alone gets an entry in the index.
 */
export function movedTo<Task>(id: string, job: Job<Task>, dueMs: number): Job<Task> {
  const sortKey = sortKeyOf(id, job);
  const everyMs = job.repeat?.everyMs;
  // `scheduledMs` keeps a recurring job on its original schedule, because intervals are counted
  // from it. It must be in the past when the job runs, even if the job runs early. It is therefore
  // set one interval before the original due time.
  const moved =
    everyMs === undefined ? { ...job, dueMs } : { scheduledMs: job.dueMs - everyMs, ...job, dueMs };
  return sortKey === null ? moved : { priority: 0, ...moved, place: movedSortKey(sortKey, dueMs) };
}
