/**
 * Takes the jobs of a queue in their order, and has a handler do them.
 *
 * Its {@link PrefetchQueue} says which job is next, its {@link WorkerRegistry} which workers live and which gates are full. Both may be
 * behind: only the step that takes a job decides.
 *
 * Invariant: it has at most one attempt of a job at a time. It stores the end of each, through any outage, unless it
 * ends itself first. Then its record goes, and the job is free.
 */
import { type Backoff, backoffMs } from '../core/base/backoff.ts';
import { show } from '../core/base/check.ts';
import type { ItemChange } from '../index.ts';
import type { RunningJob } from './attempt.ts';
import { AttemptSupervisor } from './attempt-supervisor.ts';
import { isClosed, isFatal, isItemError, isOutage } from './error-kinds.ts';
import { isJob, type Job, sortKeyOf } from './job.ts';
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
import { WorkerRegistry } from './worker-registry.ts';

export interface WorkerOptions<Task> {
  readonly handle: (task: Task, job: RunningJob) => unknown;
  readonly concurrency: number;
  readonly graceMs: number;
  readonly limits: PrefetchLimits;
}

/** A job from the step that takes it to the one that ends its attempt. */
interface Run<Task> {
  /** The job while its handler runs. */
  claimed: Job<Task> | null;
  /** A change was told that may have claimed the job from this worker. */
  mayBeRevoked: boolean;
}

/** The delays before a failed step is retried. */
const RETRY_BACKOFF: Backoff = { firstMs: 20, maxMs: RETRY_DELAY_MS };
/** A step that finds its job claimed costs as much as one that gets it. A job may be passed for so long to avoid them. */
const CONTENTION_MS = 200;
/** For each worker, since shares are uneven. */
const EXTRA_LOOKAHEAD = 4;
/** A job that cannot be read or written is left alone for so long. */
const QUARANTINE_MS = 60_000;

export class Worker<Task> {
  private readonly store: JobStore<Task>;
  private readonly options: WorkerOptions<Task>;
  private readonly registry: WorkerRegistry<Task>;
  private readonly attempts: AttemptSupervisor<Task>;
  private readonly waiter: Waiter;
  private readonly polls: PollSchedule;
  private prefetch: PrefetchQueue;
  /** A poll has come due since the line was read. */
  private isOutdated = false;
  /** The line knows which lanes there are. */
  private areLanesKnown = false;
  /** Jobs without a place may exist. */
  private backfill: 'none' | 'wanted' | 'running' = 'none';
  private readonly runs = new Map<string, Run<Task>>();
  /** Runs whose handlers have not ended. */
  private busyCount = 0;
  /** By gate, the jobs that this worker is just taking through it. */
  private readonly acquiring = new Map<string, number>();
  /** By gate, the jobs whose handlers it has running. */
  private readonly holding = new Map<string, number>();
  /** Records that have held up a job although the roster said otherwise. */
  private readonly unexpectedBlockers = new Set<string>();
  /** Aborts when nothing is tried again any more. */
  private readonly shutdown = new AbortController();
  /** Resolves when the handler of the job that was offered last has begun, or need not be waited for. */
  private lastStart = Promise.resolve();
  private blockedMs = 0;
  /** Until then it keeps to its share of the jobs. */
  private contendedUntilMs = 0;
  private failure: { readonly error: unknown } | null = null;
  /** By how much the wall clock was ahead of the monotonic one. */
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
    this.registry = new WorkerRegistry(
      store,
      (name) => this.unblock(name),
      (id) => this.runs.has(id) || this.attempts.has(id),
    );
  }

  /** @returns after {@link stop} or the end of the cluster, when no job is left with it */
  async run(): Promise<void> {
    const { signal } = this.shutdown;
    const listener = { onStart: () => this.resetPrefetch(), onChange: this.onChange };
    const parts = [
      watchWithRetry(this.store.jobs, { signal }, listener),
      this.registry.run(signal),
    ].map((part) => part.then(() => this.stop(), this.fail));
    const claiming = this.claimLoop().catch(this.fail);
    await this.attempts.enforceDeadlines(() => this.runs.size === 0);
    this.shutdown.abort();
    await Promise.all([...parts, claiming]);
    if (this.failure !== null) throw this.failure.error;
  }

  /** Takes no further job. */
  stop(graceMs = this.options.graceMs): void {
    this.attempts.stop(graceMs);
    this.waiter.wake();
  }

  private readonly fail = (error: unknown): void => {
    if (!isClosed(error)) this.failure ??= { error };
    this.stop();
  };

  // --------------------------------------------------------------------------- what it knows

  private resetPrefetch(): void {
    this.prefetch = new PrefetchQueue(this.options.limits);
    this.areLanesKnown = false;
    for (const id of this.runs.keys()) this.verifyOwnership(id);
    this.waiter.wake();
  }

  private readonly onChange = ({ key: id, value }: ItemChange<Job<Task>>): void => {
    if (typeof id !== 'string') return;
    const job = isJob(value) ? value : undefined;
    const isOwn = job?.worker === this.registry.worker;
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
    // Its answer also shows that the watch has begun, which went the same way.
    if ((await store.jobs.indexNames()).includes(LEGACY_INDEX)) {
      await backfillSortKeys(store, this.shutdown.signal, true);
      // Jobs do not wait for this cleanup. If it fails, the next worker that starts retries it.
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
    // A busy worker reads the queue only when it can take a job again.
    if (!this.isOutdated || !this.areLanesKnown || !this.hasCapacity) return this.claimDue();
    this.isOutdated = false;
    this.areLanesKnown = false;
    this.prefetch = new PrefetchQueue(this.options.limits);
    await this.findLanes(this.prefetch);
    const dueMs = await this.claimDue();
    polls.onPolled(startMs);
    return dueMs;
  }

  /** Looks in the background for jobs that the application has written to the map itself. */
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
      const { worker } = this.registry;
      return page.map((item) => (item.job?.worker === worker ? { ...item, job: undefined } : item));
    };
    return prefetch.read(lane, list, this.store);
  }

  // --------------------------------------------------------------------------- taking jobs

  private get hasCapacity(): boolean {
    const { concurrency } = this.options;
    // The end of one job is stored while the next one is claimed.
    return this.busyCount < concurrency && this.runs.size < 2 * concurrency;
  }

  /** `null` unless another worker was quicker a moment ago. */
  private get shard(): Shard | null {
    if (this.store.environment.time.nowMs >= this.contendedUntilMs) return null;
    const { index, count } = this.registry.position;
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

  /** Takes as many jobs as it can. @returns when time alone may bring the next one */
  private async claimDue(): Promise<number> {
    this.checkClock();
    while (!this.attempts.isStopping) {
      const { prefetch, registry, store } = this;
      if (!this.areLanesKnown) {
        await this.initPrefetch(prefetch);
        continue;
      }
      if (!this.hasCapacity || !registry.isRegistered || this.isBlocked(PAUSE_BARRIER)) break;
      const isLimited = limitersOf(undefined, store.settings).length > 0;
      // Asked first: a slot that ends between both would leave nothing to wait for.
      const refillMs = isLimited ? store.rules.nextRefillMs(registry.limiter(QUEUE_LIMITER)) : 0;
      if (isLimited && this.isBlocked(QUEUE_LIMITER)) return refillMs;
      const action = prefetch.next(store.wallMs, this.isBlocked, isLimited ? null : this.shard);
      if ('dueMs' in action) return action.dueMs;
      if ('lane' in action) await this.read(prefetch, action.lane);
      else this.processJob(action.entry).catch(this.fail);
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Reads all moments anew if the clock was set back. Gives records another try that have refused a job. */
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
    if (name.startsWith(LEASE_PREFIX)) return this.registry.has(name);
    if (name === PAUSE_BARRIER || isRevokedBarrier(name))
      return this.registry.limiter(name) !== undefined;
    const [acquiring, holding] = [this.acquiring.get(name) ?? 0, this.holding.get(name) ?? 0];
    if (name === SUSPECT_LIMITER) return acquiring + holding > 0;
    // A gate lacks the jobs of a worker that is back after a silence. And it may be told as free before its job is.
    const others = this.prefetch
      .workersIn(name)
      .filter((worker) => this.registry.has(leaseName(worker)));
    return (
      this.store.rules.freePermits(name, this.registry.limiter(name), holding + others.length) <=
      acquiring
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
      this.registry.onJobEnded(id);
      this.unblock(RUN_PREFIX + id);
      if (this.attempts.isStopping) this.stop();
    }
  }

  /** @returns `null` if it has not got the job */
  private async attempt(
    entry: Entry,
    run: Run<Task>,
  ): Promise<{ job: Job<Task>; outcome: Outcome } | null> {
    const { store } = this;
    const { id } = entry;
    // Handlers begin in the order of their jobs, whichever step ends first. A step that fails holds up no other.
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
    const onHandlerDone = () => this.registry.onJobEnded(id);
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
    const { store, registry, prefetch } = this;
    const { changeCount } = registry;
    let tryCount = 0;
    const operation = () =>
      store.claim(entry, registry.worker, tryCount++ > 0).catch((error: unknown) => {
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
    if (claiming?.type === 'held') {
      prefetch.putBack(entry, 0);
      if (registry.changeCount === changeCount) this.unexpectedBlockers.add(claiming.name);
      this.blockedMs = store.environment.time.nowMs;
    }
    return null;
  }

  /** Repeats a step until it gets through. @returns `null` if it never will, or the worker has ended */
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

  /** Aborts the attempt of a job if the job is no longer this worker's. The change that was told may be an old one. */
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
