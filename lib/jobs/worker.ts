/**
 * A job worker: it claims the jobs of a queue in order, runs the handler for each, and stores the
 * outcomes.
 *
 * Its {@link PrefetchQueue} chooses the next job, and its {@link WorkerRegistry} renews its lease
 * and caches the other leases and the limiters. Both caches can be stale, so only the claim's
 * transaction decides who gets a job.
 *
 * The worker is in one of these states:
 * - **Loading** (`areLanesKnown` is false). It finds out which priorities have jobs, and then
 *   starts claiming. It returns to this state with an empty prefetch queue when its watch restarts,
 *   the clock is set back, or it polls a DynamoDB table.
 * - **Claiming.** It claims jobs while it has a lease and spare capacity, and the queue is neither
 *   paused nor at a limit. Otherwise it sleeps until a change, a due time or a finished job wakes
 *   it.
 * - **Stopping** (`attempts.isStopping`), after `stop()`, a fatal error or the close of the
 *   cluster. It claims nothing more. Running jobs get `graceMs` to finish, and are then aborted and
 *   released.
 * - **Stopped** (`shutdown` is aborted), once all outcomes are stored or the time for that has run
 *   out. Watches and retries end, and the lease is deleted.
 *
 * Invariant: a worker has at most one attempt of a job at a time. It retries storing each outcome
 * through any outage, unless it stops first. Its lease is then deleted, which frees the job.
 */
import { type Backoff, backoffMs } from '../core/base/backoff.ts';
import { show } from '../core/base/check.ts';
import type { ItemChange } from '../index.ts';
import type { RunningJob } from './attempt.ts';
import { AttemptSupervisor } from './attempt-supervisor.ts';
import { isClosed, isFatal, isItemError, isOutage } from './error-kinds.ts';
import { isJob, type Job, sortKeyOf } from './job.ts';
import { WorkerRegistry } from './job-leases.ts';
import { isAttempt, type JobStore, type Outcome, WORKER_LOST } from './job-store.ts';
import { backfillSortKeys, findPriorities, LEGACY_INDEX, listLane } from './lanes.ts';
import {
  isRevokedBarrier,
  LEASE_PREFIX,
  leaseName,
  limitersOf,
  PAUSE_BARRIER,
  QUEUE_LIMITER,
} from './leases-and-limiters.ts';
import { PollSchedule } from './poll-schedule.ts';
import {
  type Entry,
  type Lane,
  type PrefetchLimits,
  PrefetchQueue,
  RUN_PREFIX,
  type Shard,
  SUSPECT_LIMITER,
} from './prefetch-queue.ts';
import { CLOCK_CHECK_MS, RETRY_DELAY_MS, Waiter } from './waiter.ts';
import { watchWithRetry } from './watch-with-retry.ts';

export interface WorkerOptions<Task> {
  readonly handle: (task: Task, job: RunningJob) => unknown;
  readonly concurrency: number;
  readonly graceMs: number;
  readonly limits: PrefetchLimits;
}

/** The state of one job on this worker, from the start of its claim until its outcome is stored. */
interface Run<Task> {
  /** The claimed job while its handler is running, and `null` before and after. */
  claimed: Job<Task> | null;
  /**
   * True if this worker may no longer own the job, because a change to the job was reported or
   * changes may have been missed.
   */
  mayBeRevoked: boolean;
}

/** The backoff between retries of a store operation that failed with a transient error. */
const RETRY_BACKOFF: Backoff = { firstMs: 20, maxMs: RETRY_DELAY_MS };
/**
 * After losing a claim to another worker, a worker prefers its own hash-based subset of the jobs
 * for this long. A lost claim costs as much as a successful one, which justifies briefly skipping
 * jobs.
 */
const CONTENTION_MS = 200;
/**
 * When workers compete, each searches the first ready jobs for one in its own hash-based subset.
 * The hash spreads jobs unevenly, so the search covers this many extra jobs per worker.
 */
const EXTRA_LOOKAHEAD = 4;
/** A job that cannot be read or written is skipped for this long before it is tried again. */
const QUARANTINE_MS = 60_000;

export class Worker<Task> {
  private readonly store: JobStore<Task>;
  private readonly options: WorkerOptions<Task>;
  private readonly workerRegistry: WorkerRegistry<Task>;
  private readonly attempts: AttemptSupervisor<Task>;
  private readonly waiter: Waiter;
  private readonly polls: PollSchedule;
  private prefetch: PrefetchQueue;
  /**
   * True if the prefetch queue must be reloaded. It is set when it is time to poll for the changes
   * of other processes.
   */
  private isOutdated = false;
  /** True once the prefetch queue knows which priorities have stored jobs. */
  private areLanesKnown = false;
  /** The state of the background scan that assigns sort keys to jobs that have none. */
  private backfill: 'none' | 'wanted' | 'running' = 'none';
  private readonly runs = new Map<string, Run<Task>>();
  /** The number of jobs that are being claimed or whose handlers are running. */
  private busyCount = 0;
  /** For each limiter, the number of this worker's claims that are in flight. */
  private readonly acquiring = new Map<string, number>();
  /** For each limiter, the number of jobs whose handlers this worker is running. */
  private readonly holding = new Map<string, number>();
  /**
   * The names of the leases, limiters and other records that unexpectedly blocked a claim. This
   * worker's cached copy of each record would have allowed the claim.
   */
  private readonly unexpectedBlockers = new Set<string>();
  /** Aborted at the end of the shutdown, which stops all watches and retries. */
  private readonly shutdown = new AbortController();
  /**
   * Resolves when the most recently chosen job has started, or its claim has failed. The next
   * handler waits for it.
   */
  private lastStart = Promise.resolve();
  private blockedMs = 0;
  /**
   * After losing a claim to another worker, this worker prefers its own hash-based subset of the
   * jobs until this monotonic time.
   */
  private contendedUntilMs = 0;
  private failure: { readonly error: unknown } | null = null;
  /**
   * The wall-clock time minus the monotonic time at the last check. A drop shows that the clock was
   * set back.
   */
  private offsetMs: number;

  constructor(store: JobStore<Task>, options: WorkerOptions<Task>) {
    const { time } = store.environment;
    this.store = store;
    this.options = options;
    this.waiter = new Waiter(time);
    this.polls = new PollSchedule(time, store.environment.queues?.pollMs);
    this.prefetch = new PrefetchQueue(options.limits);
    this.attempts = new AttemptSupervisor(time, store.settings);
    this.offsetMs = time.wallMs - time.nowMs;
    this.workerRegistry = new WorkerRegistry(
      store,
      (name) => this.unblock(name),
      (id) => this.runs.has(id) || this.attempts.has(id),
    );
  }

  /**
   * Processes jobs until {@link stop} is called or the cluster closes, and returns when the
   * shutdown is complete.
   */
  async run(): Promise<void> {
    const { signal } = this.shutdown;
    const listener = { onStart: () => this.resetPrefetch(), onChange: this.onChange };
    const parts = [
      watchWithRetry(this.store.jobs, { signal }, listener),
      this.workerRegistry.run(signal),
    ].map((part) => part.then(() => this.stop(), this.fail));
    const claiming = this.claimLoop().catch(this.fail);
    await this.attempts.enforceDeadlines(() => this.runs.size === 0);
    this.shutdown.abort();
    await Promise.all([...parts, claiming]);
    if (this.failure !== null) throw this.failure.error;
  }

  /**
   * Starts a graceful shutdown: the worker claims no more jobs, and running jobs get `graceMs` to
   * finish.
   */
  stop(graceMs = this.options.graceMs): void {
    this.attempts.stop(graceMs);
    this.waiter.wake();
  }

  private readonly fail = (error: unknown): void => {
    if (!isClosed(error)) this.failure ??= { error };
    this.stop();
  };

  // ------------------------------------------------------- Loading and updating the prefetch queue

  private resetPrefetch(): void {
    this.prefetch = new PrefetchQueue(this.options.limits);
    this.areLanesKnown = false;
    for (const id of this.runs.keys()) this.verifyOwnership(id);
    this.waiter.wake();
  }

  private readonly onChange = ({ key: id, value }: ItemChange<Job<Task>>): void => {
    if (typeof id !== 'string') return;
    const job = isJob(value) ? value : undefined;
    const isOwn = job?.worker === this.workerRegistry.worker;
    if (!isOwn) this.verifyOwnership(id);
    if (job !== undefined && sortKeyOf(id, job) === null) this.requestBackfill();
    this.prefetch.update(id, isOwn ? undefined : job, this.store.wallMs);
    if (!isOwn && this.hasCapacity) this.waiter.wake();
  };

  private unblock(name: string): void {
    this.unexpectedBlockers.delete(name);
    this.prefetch.unblock(name);
    if (this.hasCapacity) this.waiter.wake();
  }

  private async initPrefetch(prefetch: PrefetchQueue): Promise<void> {
    const { store } = this;
    // The response also proves that the watch on the map has started, because this request takes
    // the same route as the request for the watch.
    if ((await store.jobs.indexNames()).includes(LEGACY_INDEX)) {
      await backfillSortKeys(store, this.shutdown.signal, true);
      // Jobs do not wait for the removal of the old index. If it fails, the next worker that starts
      // retries it.
      store.jobs.removeIndex(LEGACY_INDEX).catch(() => {});
    } else this.requestBackfill();
    await this.findLanes(prefetch);
  }

  private async findLanes(prefetch: PrefetchQueue): Promise<void> {
    for (const priority of [null, ...(await findPriorities(this.store))])
      prefetch.markUnread(priority);
    this.areLanesKnown = prefetch === this.prefetch;
  }

  /** Runs {@link claimDue}, after looking for the changes of other processes if a poll is due. */
  private async pollAndClaim(): Promise<number> {
    const { polls } = this;
    const startMs = this.store.environment.time.nowMs;
    if (polls.waitMs <= 0) {
      for (const id of this.runs.keys()) this.verifyOwnership(id);
      if (polls.consumeBackfill()) this.requestBackfill();
      this.isOutdated = true;
      polls.onPolled(startMs);
    }
    // A busy worker postpones reloading its prefetch queue until it can take a job again.
    if (!this.isOutdated || !this.areLanesKnown || !this.hasCapacity) return this.claimDue();
    this.isOutdated = false;
    this.areLanesKnown = false;
    this.prefetch = new PrefetchQueue(this.options.limits);
    await this.findLanes(this.prefetch);
    const dueMs = await this.claimDue();
    polls.onPolled(startMs);
    return dueMs;
  }

  /**
   * Starts a background scan that assigns sort keys to jobs that the application wrote directly to
   * the map.
   */
  private requestBackfill(): void {
    const isRunning = this.backfill !== 'none';
    this.backfill = 'wanted';
    if (isRunning) return;
    const runBackfills = async () => {
      while (this.backfill === 'wanted') {
        this.backfill = 'running';
        await this.retryTransient(() => backfillSortKeys(this.store, this.shutdown.signal));
      }
      this.backfill = 'none';
    };
    runBackfills().catch(this.fail);
  }

  private read(prefetch: PrefetchQueue, lane: Lane): Promise<void> {
    const list = async (after: string, count: number) => {
      const page = await listLane(this.store, lane.priority, after, count);
      const { worker } = this.workerRegistry;
      return page.map((item) => (item.job?.worker === worker ? { ...item, job: undefined } : item));
    };
    return prefetch.read(lane, list, this.store);
  }

  // --------------------------------------------------------------------- Claiming and running jobs

  private get hasCapacity(): boolean {
    const { concurrency } = this.options;
    // Up to twice `concurrency` jobs are in flight, so that one job's outcome is stored while the
    // next job is claimed.
    return this.busyCount < concurrency && this.runs.size < 2 * concurrency;
  }

  /**
   * The hash-based subset of the jobs that this worker prefers if it has recently lost a claim to
   * another worker, and otherwise `null`.
   */
  private get shard(): Shard | null {
    if (this.store.environment.time.nowMs >= this.contendedUntilMs) return null;
    const { index, count } = this.workerRegistry.position;
    return { index, count, lookahead: count * (2 * this.options.concurrency + EXTRA_LOOKAHEAD) };
  }

  private async claimLoop(): Promise<void> {
    const { time } = this.store.environment;
    while (!this.attempts.isStopping) {
      try {
        const dueMs = await this.pollAndClaim();
        await this.waiter.waitCapped(
          Math.min(
            dueMs - time.wallMs,
            this.polls.waitMs,
            this.unexpectedBlockers.size > 0 ? CLOCK_CHECK_MS : dueMs,
          ),
        );
      } catch (error) {
        if (isFatal(error) || isClosed(error)) throw error;
        if (!this.attempts.isStopping) await time.sleep(RETRY_DELAY_MS);
      }
    }
  }

  /**
   * Claims as many due jobs as possible. Returns the wall-clock time at which to try again if
   * nothing else changes, such as the due time of the next job.
   */
  private async claimDue(): Promise<number> {
    this.checkClock();
    while (!this.attempts.isStopping) {
      const { prefetch, workerRegistry, store } = this;
      if (!this.areLanesKnown) {
        await this.initPrefetch(prefetch);
        continue;
      }
      if (!this.hasCapacity || !workerRegistry.isRegistered || this.isBlocked(PAUSE_BARRIER)) break;
      const isLimited = limitersOf(undefined, store.settings).length > 0;
      // The rate limit's next refill time must be read before the limit is checked. In the other
      // order, the refill could happen between the two steps, and the worker would have no wake-up
      // time.
      const refillMs = isLimited
        ? store.rules.nextRefillMs(workerRegistry.limiter(QUEUE_LIMITER))
        : 0;
      if (isLimited && this.isBlocked(QUEUE_LIMITER)) return refillMs;
      const action = prefetch.next(store.wallMs, this.isBlocked, isLimited ? null : this.shard);
      if ('dueMs' in action) return action.dueMs;
      if ('lane' in action) await this.read(prefetch, action.lane);
      else this.processJob(action.entry).catch(this.fail);
    }
    return Number.POSITIVE_INFINITY;
  }

  /**
   * Reloads the prefetch queue if the clock was set back. It also periodically retries unexpectedly
   * blocked claims, where this worker's cache did not show the blocking record.
   */
  private checkClock(): void {
    const { nowMs, wallMs } = this.store.environment.time;
    if (wallMs - nowMs < this.offsetMs - CLOCK_CHECK_MS) this.resetPrefetch();
    this.offsetMs = wallMs - nowMs;
    if (nowMs - this.blockedMs < CLOCK_CHECK_MS) return;
    for (const name of this.unexpectedBlockers) this.unblock(name);
  }

  private readonly isBlocked = (name: string): boolean => {
    if (name.startsWith(RUN_PREFIX)) return this.runs.has(name.slice(RUN_PREFIX.length));
    if (this.unexpectedBlockers.has(name)) return true;
    if (name.startsWith(LEASE_PREFIX)) return this.workerRegistry.has(name);
    if (name === PAUSE_BARRIER || isRevokedBarrier(name))
      return this.workerRegistry.limiter(name) !== undefined;
    const [acquiring, holding] = [this.acquiring.get(name) ?? 0, this.holding.get(name) ?? 0];
    if (name === SUSPECT_LIMITER) return acquiring + holding > 0;
    // Running jobs are also counted locally, because the concurrency limiter's record can
    // undercount them. The record lacks the jobs of a worker that regained an expired lease. An
    // update of the record can also arrive before the matching update of the job.
    const others = this.prefetch
      .workersIn(name)
      .filter((worker) => this.workerRegistry.has(leaseName(worker)));
    return (
      this.store.rules.freePermits(
        name,
        this.workerRegistry.limiter(name),
        holding + others.length,
      ) <= acquiring
    );
  };

  private async processJob(entry: Entry): Promise<void> {
    const { id } = entry;
    const run: Run<Task> = { claimed: null, mayBeRevoked: false };
    this.runs.set(id, run);
    this.busyCount++;
    try {
      let ended: { job: Job<Task>; outcome: Outcome } | null;
      try {
        ended = await this.attempt(entry, run);
      } finally {
        this.busyCount--;
        run.claimed = null;
        this.waiter.wake();
      }
      if (ended !== null)
        await this.retryTransient(() => this.store.finish(id, ended.job, ended.outcome));
    } finally {
      this.runs.delete(id);
      this.workerRegistry.onJobEnded(id);
      this.unblock(RUN_PREFIX + id);
      if (this.attempts.isStopping) this.stop();
    }
  }

  /** Claims a job and runs its handler. It returns `null` if the claim fails. */
  private async attempt(
    entry: Entry,
    run: Run<Task>,
  ): Promise<{ job: Job<Task>; outcome: Outcome } | null> {
    const { store } = this;
    const { id } = entry;
    // Handlers start in job order, even if their claims complete out of order. A claim that fails
    // does not delay the others.
    const before = this.lastStart;
    const start = Promise.withResolvers<void>();
    this.lastStart = start.promise;
    const limiters = [
      ...limitersOf(entry.key, store.settings),
      ...(entry.isSuspect ? [SUSPECT_LIMITER] : []),
    ];
    this.count(this.acquiring, limiters, 1);
    const claiming = await this.claim(entry, () => start.resolve(before));
    await before;
    start.resolve();
    this.count(this.acquiring, limiters, -1);
    if (claiming === null) return null;
    const { job, isExhausted } = claiming;
    if (isExhausted) {
      const { problem = WORKER_LOST, stack, errorCode } = job;
      return { job, outcome: { type: 'failed', problem, stack, errorCode } };
    }
    run.claimed = job;
    if (run.mayBeRevoked) this.verifyOwnership(id);
    const saveProgress = (progress: unknown) => store.saveProgress(id, job, progress);
    const onLateSuccess = (outcome: Outcome) => {
      this.retryTransient(() => store.finish(id, job, outcome, true)).catch(this.fail);
    };
    this.count(this.holding, limiters, 1);
    const onHandlerDone = () => this.workerRegistry.onJobEnded(id);
    const given = { queue: store.jobs.name, id, job, saveProgress, onLateSuccess, onHandlerDone };
    const outcome = await this.attempts.run(given, this.options.handle);
    this.count(this.holding, limiters, -1);
    return { job, outcome };
  }

  private count(counts: Map<string, number>, limiters: readonly string[], operation: 1 | -1): void {
    for (const name of limiters) {
      const count = (counts.get(name) ?? 0) + operation;
      if (count === 0) counts.delete(name);
      else counts.set(name, count);
      if (operation < 0) this.prefetch.unblock(name);
    }
    this.waiter.wake();
  }

  private async claim(
    entry: Entry,
    onFailed: () => void,
  ): Promise<{ job: Job<Task>; isExhausted: boolean } | null> {
    const { store, workerRegistry, prefetch } = this;
    const { changeCount } = workerRegistry;
    let tryCount = 0;
    const operation = () =>
      store.claim(entry, workerRegistry.worker, tryCount++ > 0).catch((error: unknown) => {
        onFailed();
        throw error;
      });
    const claiming = await this.retryTransient(operation, () => this.attempts.isStopping);
    if (claiming?.type === 'claimed') return claiming;
    if (claiming === null) prefetch.putBack(entry, store.wallMs + QUARANTINE_MS);
    if (claiming?.type === 'changed' && isJob(claiming.job))
      prefetch.addIfUnknown(entry.id, claiming.job, store.wallMs);
    if (claiming?.type === 'changed')
      this.contendedUntilMs = store.environment.time.nowMs + CONTENTION_MS;
    if (claiming?.type === 'blocked') {
      prefetch.putBack(entry, 0);
      if (workerRegistry.changeCount === changeCount) this.unexpectedBlockers.add(claiming.name);
      this.blockedMs = store.environment.time.nowMs;
    }
    return null;
  }

  /**
   * Retries an operation with backoff for as long as it fails with transient errors.
   * @returns `null` if the error is permanent, or `shouldGiveUp` returns true
   */
  private async retryTransient<T>(
    operation: () => Promise<T>,
    shouldGiveUp = () => this.shutdown.signal.aborted,
  ): Promise<T | null> {
    const { time } = this.store.environment;
    for (let retryCount = 0; ; retryCount++) {
      try {
        return await operation();
      } catch (error) {
        if (isFatal(error)) throw error;
        if (isItemError(error)) this.warn(error);
        if (!isOutage(error) || shouldGiveUp()) return null;
      }
      await time.sleep(backoffMs(RETRY_BACKOFF, retryCount));
    }
  }

  private warn(cause: Error): void {
    const text = `A job in the queue ${show(this.store.jobs.name)} is stuck because it cannot be read or updated. ${cause.message}`;
    const warning = new Error(text, { cause });
    process.emitWarning(Object.assign(warning, { name: 'Warning', code: 'RINGLET_JOB_STUCK' }));
  }

  /**
   * Aborts a job's attempt if this worker no longer owns the job. It re-reads the job, because the
   * change that prompted the check may be outdated.
   */
  private verifyOwnership(id: string): void {
    const run = this.runs.get(id);
    if (run === undefined) return;
    run.mayBeRevoked = true;
    const { claimed } = run;
    if (claimed === null) return;
    const check = async () => {
      const job = await this.store.jobs.get(id);
      if (run.claimed !== null && !isAttempt(id, job, claimed)) this.attempts.revoke(id);
    };
    this.retryTransient(check, () => run.claimed === null).catch(this.fail);
  }
}
