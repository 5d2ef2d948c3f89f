/**
 * The dispatcher of one queue. It claims jobs in order for the workers that ask for one, and stores
 * their outcomes. A worker sends an outcome and asks for its next job in one request, so both writes
 * start in the same round of the event loop and share an fsync.
 *
 * The {@link Backlog} supplies the next job, and the {@link WorkerRegistry} caches the leases and
 * limiters. Both caches can be stale, and a table has a dispatcher in each process. Only the claim's
 * transaction therefore decides who gets a job. A dispatcher keeps nothing that it cannot rebuild
 * from the maps and its workers, so a new host simply starts a new one.
 *
 * Invariants:
 * 1. A job is not claimed while a worker with a lease holds it, or while this dispatcher writes it.
 * 2. A job that is stored as running on a connected worker is held by that worker's session, or is
 *    released. Its attempt then does not count.
 * 3. An outcome is retried through any outage, until its session ends.
 */
import { encodeError } from '../../core/error-serialization.ts';
import { isClosed, isFatal } from '../error-kinds.ts';
import type { Job } from '../job.ts';
import { type ClaimResult, endingWithoutRun, type JobStore } from '../job-store.ts';
import {
  isRevokedBarrier,
  LEASE_PREFIX,
  leaseName,
  limitersOf,
  PAUSE_BARRIER,
  QUEUE_LIMITER,
  revokedBarrierName,
} from '../leases-and-limiters.ts';
import { retryTransient } from '../retry-transient.ts';
import { CLOCK_CHECK_MS, RETRY_DELAY_MS, Waiter } from '../waiter.ts';
import { Backlog } from './backlog.ts';
import { BarrierReader } from './barrier-reader.ts';
import { WorkerRegistry } from './job-leases.ts';
import {
  type Entry,
  type PrefetchLimits,
  RUN_PREFIX,
  type Shard,
  SUSPECT_LIMITER,
} from './prefetch-queue.ts';
import type { EndedAttempt, ListenRequest, NextRequest, NextResponse, Notice } from './protocol.ts';
import type { WorkerSession } from './worker-session.ts';

export interface DispatcherOptions {
  readonly limits: PrefetchLimits;
  /** The jobs that must not be claimed yet, because earlier jobs of their batch may be missing. */
  readonly addingIds: ReadonlySet<string>;
  /** Called when the dispatcher ends, after its last session or at an error. */
  readonly onEnd: () => void;
}

/**
 * Counts a job against its limiters until the operation on it has ended. A claim must do that to
 * leave no permit to another claim, and a release so that the job stays ahead of later ones.
 */
type Reserve = (job: { readonly key?: string | undefined }) => void;

/**
 * After losing a claim to another dispatcher, a dispatcher prefers its own hash-based subset of the
 * jobs for this long. A lost claim costs as much as a successful one, which justifies briefly
 * skipping jobs.
 */
const CONTENTION_MS = 200;
/**
 * When dispatchers compete, each searches the first ready jobs for one in its own hash-based subset.
 * The hash spreads jobs unevenly, so the search covers this many extra jobs per dispatcher.
 */
const EXTRA_LOOKAHEAD = 4;
/** A job that cannot be read or written is skipped for this long before it is tried again. */
const QUARANTINE_MS = 60_000;

export class Dispatcher {
  private readonly store: JobStore<unknown>;
  private readonly options: DispatcherOptions;
  private readonly backlog: Backlog;
  private readonly workerRegistry: WorkerRegistry;
  private readonly barriers: BarrierReader;
  private readonly waiter: Waiter;
  /** The session of each worker. The worker that has waited longest for a job comes first. */
  private readonly sessions = new Map<string, WorkerSession>();
  /** For each job, the number of this dispatcher's operations on it that are in flight. */
  private readonly writing = new Map<string, number>();
  /** For each limiter, the number of claims and releases that are in flight. */
  private readonly reserved = new Map<string, number>();
  /**
   * The names of the leases, limiters and other records that unexpectedly blocked a claim. The
   * cached copy of each record would have allowed the claim.
   */
  private readonly unexpectedBlockers = new Set<string>();
  private blockedMs = 0;
  /** The monotonic time until which this dispatcher prefers its own subset of the jobs. */
  private contendedUntilMs = 0;
  /** Aborted when the dispatcher ends, which stops all watches and retries. */
  private readonly shutdown = new AbortController();

  constructor(store: JobStore<unknown>, options: DispatcherOptions) {
    const { signal } = this.shutdown;
    this.store = store;
    this.options = options;
    this.waiter = new Waiter(store.environment.time);
    this.barriers = new BarrierReader(store, signal);
    const { onChange, onRunning, onMissedChanges, end: onEnd } = this;
    const listener = { onChange, onRunning, onMissedChanges, onEnd };
    this.backlog = new Backlog(store, options.limits, listener, signal);
    this.workerRegistry = new WorkerRegistry(store, this.onRecordChanged, () => {
      for (const session of this.sessions.values())
        session.notify((notice) => (notice.isHeartbeatDue = true));
    });
    this.backlog.start();
    this.workerRegistry.run(signal).then(() => this.end(), this.end);
    this.claimLoop().catch(this.end);
  }

  // --------------------------------------------------------------------------- Requests of workers

  open(session: WorkerSession): void {
    const { worker } = session;
    const earlier = this.sessions.get(worker);
    this.sessions.set(worker, session);
    if (earlier !== undefined) this.close(earlier);
    for (const id of session.held.keys()) session.onJobChanged(id);
    for (const id of this.backlog.prefetch.jobsOf(worker)) this.onRunning(id, worker);
    for (const name of this.workerRegistry.barrierNames) this.reportBarrier(name);
  }

  /**
   * This method and {@link listen} return their promises directly. Their responses therefore reach
   * the worker in order, and a notice about a job never overtakes its claim.
   */
  next(session: WorkerSession, { ended, wantsJob }: NextRequest): Promise<NextResponse | null> {
    const { promise, resolve } = Promise.withResolvers<NextResponse | null>();
    let isRequested = false;
    const request = () => {
      isRequested = true;
      session.request(this.store.environment.time.nowMs);
      this.unblock(SUSPECT_LIMITER);
    };
    // No job is claimed for a request while its outcome fails to be stored.
    const withdraw = () => {
      if (isRequested) session.withdraw();
      isRequested = false;
      this.releaseSurplus(session);
    };
    const respond = () => {
      if (!wantsJob) return resolve(session.state === 'closed' ? null : { claim: null });
      if (!isRequested) request();
      session.wait(resolve);
    };
    if (wantsJob) request();
    if (ended === null) respond();
    else
      this.write(
        session,
        ended.id,
        (reserve) => this.finish(session, ended, reserve, withdraw),
        respond,
      );
    return promise;
  }

  listen(session: WorkerSession, { heartbeat }: ListenRequest): Promise<Notice | null> {
    if (heartbeat !== null) this.workerRegistry.onHeartbeat(heartbeat);
    return new Promise((resolve) => session.listen(resolve));
  }

  async stop(session: WorkerSession): Promise<true> {
    session.stop();
    this.releaseSurplus(session);
    while (session.operations.size > 0) await Promise.all(session.operations);
    return true;
  }

  /** Ends a session. The jobs that the worker is running stay its own while it has a lease. */
  close(session: WorkerSession): void {
    if (this.sessions.get(session.worker) === session) this.sessions.delete(session.worker);
    session.close(null);
    this.releaseSurplus(session);
    this.unblockJobsOf(session);
    this.endIfUnused();
  }

  wake(): void {
    if (this.isJobWanted) this.waiter.wake();
  }

  private endIfUnused(): void {
    if (this.sessions.size === 0 && this.writing.size === 0) this.end();
  }

  /** Ends the dispatcher and its sessions. An error other than RINGLET_CLOSED fails its workers. */
  private readonly end = (error?: unknown): void => {
    if (this.shutdown.signal.aborted) return;
    this.shutdown.abort();
    const failure = error === undefined || isClosed(error) ? null : { error };
    for (const session of this.sessions.values()) session.close(failure);
    this.sessions.clear();
    this.waiter.wake();
    this.options.onEnd();
  };

  // ------------------------------------------------------------ Changes of jobs, leases and limiters

  private readonly onChange = (id: string, job: Job<unknown> | undefined): void => {
    for (const session of this.sessions.values())
      if (session.worker !== job?.worker) session.onJobChanged(id);
    if (job?.worker !== undefined) this.onRunning(id, job.worker);
    this.wake();
  };

  private readonly onRunning = (id: string, worker: string): void => {
    const session = this.sessions.get(worker);
    if (session !== undefined && !this.writing.has(id)) this.releaseUnlessHeld(session, id);
  };

  private readonly onMissedChanges = (): void => {
    for (const session of this.sessions.values())
      for (const id of session.held.keys()) session.onJobChanged(id);
    this.wake();
  };

  private readonly onRecordChanged = (name: string): void => {
    if (name.startsWith(LEASE_PREFIX)) {
      const session = this.sessions.get(name.slice(LEASE_PREFIX.length));
      if (session !== undefined && !this.hasLease(session)) this.unblockJobsOf(session);
      this.unblock(SUSPECT_LIMITER);
    }
    this.reportBarrier(name);
    this.unblock(name);
  };

  /** Tells workers to lift a canceled job's barrier, once the outcome of its attempt is stored. */
  private reportBarrier(name: string): void {
    if (!isRevokedBarrier(name)) return;
    for (const [id, worker] of this.workerRegistry.limiter(name)?.holders ?? []) {
      const session = this.sessions.get(worker);
      if (session?.held.has(id) === false) session.notify(({ barrierIds }) => barrierIds.push(id));
    }
  }

  private unblock(name: string): void {
    this.unexpectedBlockers.delete(name);
    this.backlog.prefetch.unblock(name);
    this.wake();
  }

  private unblockJobsOf(session: WorkerSession): void {
    for (const id of session.held.keys()) this.unblock(RUN_PREFIX + id);
  }

  // ---------------------------------------------------------------------- Choosing jobs and workers

  private hasLease({ worker }: WorkerSession): boolean {
    return this.workerRegistry.has(leaseName(worker));
  }

  /**
   * True if a worker can be given a job. Without a lease it cannot, because other workers would take
   * the job over.
   */
  private canTake(session: WorkerSession, isSuspect: boolean): boolean {
    return session.wantsJob && this.hasLease(session) && !(isSuspect && session.suspectId !== null);
  }

  private canAnyTake(isSuspect: boolean): boolean {
    for (const session of this.sessions.values()) if (this.canTake(session, isSuspect)) return true;
    return false;
  }

  private get isJobWanted(): boolean {
    return this.canAnyTake(false);
  }

  /**
   * Returns the next worker in round-robin order that can take a job. If all such workers have been
   * silent for a while, it probes them and returns `null`.
   */
  private chooseWorker({ isSuspect }: Entry): WorkerSession | null {
    const { nowMs } = this.store.environment.time;
    const able = [...this.sessions.values()].filter((one) => this.canTake(one, isSuspect));
    const session = able.find((one) => one.isResponsive(nowMs));
    if (session === undefined) {
      for (const silent of able) silent.probe();
      return null;
    }
    this.sessions.delete(session.worker);
    this.sessions.set(session.worker, session);
    return session;
  }

  /**
   * The hash-based subset of the jobs that this dispatcher prefers if it has recently lost a claim,
   * and otherwise `null`.
   */
  private get shard(): Shard | null {
    if (this.store.environment.time.nowMs >= this.contendedUntilMs) return null;
    const { index, count } = this.workerRegistry.positionOf([...this.sessions.keys()]);
    const concurrency = [...this.sessions.values()].reduce((sum, one) => sum + one.concurrency, 0);
    return { index, count, lookahead: count * (2 * concurrency + EXTRA_LOOKAHEAD) };
  }

  private async claimLoop(): Promise<void> {
    const { time } = this.store.environment;
    const { signal } = this.shutdown;
    while (!signal.aborted) {
      try {
        const dueMs = await this.backlog.pollAnd(this.claimDue, this.isJobWanted);
        await this.waiter.waitCapped(
          Math.min(
            dueMs - time.wallMs,
            this.backlog.pollWaitMs,
            this.unexpectedBlockers.size > 0 ? CLOCK_CHECK_MS : dueMs,
          ),
        );
      } catch (error) {
        if (isFatal(error) || isClosed(error)) throw error;
        if (!signal.aborted) await time.sleep(RETRY_DELAY_MS, true);
      }
    }
  }

  /**
   * Claims as many due jobs as possible. Returns the wall-clock time at which to try again if
   * nothing else changes, such as the due time of the next job.
   */
  private readonly claimDue = async (): Promise<number> => {
    const { backlog, workerRegistry, store } = this;
    backlog.checkClock();
    // An unexpected blocker may go away without a change in the cache, so its jobs are retried.
    if (store.environment.time.nowMs - this.blockedMs >= CLOCK_CHECK_MS)
      for (const name of this.unexpectedBlockers) this.unblock(name);
    const isLimited = limitersOf(undefined, store.settings).length > 0;
    while (!this.shutdown.signal.aborted) {
      if (!backlog.isLoaded) {
        await backlog.load();
        continue;
      }
      if (!this.isJobWanted || this.isBlocked(PAUSE_BARRIER)) break;
      // The rate limit's next refill time must be read before the limit is checked. In the other
      // order, the refill could happen between the two steps, and the dispatcher would have no
      // wake-up time.
      const refillMs = isLimited
        ? store.rules.nextRefillMs(workerRegistry.limiter(QUEUE_LIMITER))
        : 0;
      if (isLimited && this.isBlocked(QUEUE_LIMITER)) return refillMs;
      const shard = isLimited ? null : this.shard;
      const action = backlog.prefetch.next(store.wallMs, this.isBlocked, shard);
      if ('dueMs' in action) return action.dueMs;
      if ('lane' in action) await backlog.read(action.lane);
      else if (this.options.addingIds.has(action.entry.id)) break;
      else this.assign(action.entry);
    }
    return Number.POSITIVE_INFINITY;
  };

  private readonly isBlocked = (name: string): boolean => {
    const { workerRegistry } = this;
    if (name.startsWith(RUN_PREFIX)) return this.isInUse(name.slice(RUN_PREFIX.length));
    if (name === SUSPECT_LIMITER) return !this.canAnyTake(true);
    if (this.unexpectedBlockers.has(name)) return true;
    if (name.startsWith(LEASE_PREFIX)) return workerRegistry.has(name);
    if (name === PAUSE_BARRIER || isRevokedBarrier(name))
      return workerRegistry.limiter(name) !== undefined;
    // Running jobs are also counted in the prefetch queue, because the concurrency limiter's record
    // can undercount them. The record lacks the jobs of a worker that regained an expired lease. An
    // update of the record can also arrive before the matching update of the job.
    const running = this.backlog.prefetch
      .workersIn(name)
      .filter((worker) => workerRegistry.has(leaseName(worker)));
    const freeCount = this.store.rules.freePermits(
      name,
      workerRegistry.limiter(name),
      running.length,
    );
    return freeCount <= (this.reserved.get(name) ?? 0);
  };

  private isInUse(id: string): boolean {
    if (this.writing.has(id)) return true;
    for (const session of this.sessions.values())
      if (session.held.has(id) && this.hasLease(session)) return true;
    return false;
  }

  // --------------------------------------------------------- Claiming, finishing and releasing jobs

  private assign(entry: Entry): void {
    const session = this.chooseWorker(entry);
    if (session === null) return;
    this.backlog.prefetch.remove(entry);
    session.beginClaim(entry.id, entry.isSuspect);
    this.write(session, entry.id, (reserve) => {
      reserve(entry);
      return this.claimFor(session, entry);
    });
  }

  private async claimFor(session: WorkerSession, entry: Entry): Promise<void> {
    const { id } = entry;
    // A worker receives its jobs in order, even if their claims complete out of order. A claim that
    // fails does not delay the others.
    const before = session.lastClaim;
    const turn = Promise.withResolvers<void>();
    session.lastClaim = turn.promise;
    const result = await this.claim(session, entry, () => turn.resolve(before));
    await before;
    turn.resolve();
    if (result?.type === 'claimed' && !result.isExhausted) {
      session.endClaim({ id, job: result.job });
      this.releaseSurplus(session);
      return;
    }
    session.endClaim(null);
    this.forget(session, id);
    // A job without attempts left moves to the dead-letter queue. A claim that was given up may have
    // been stored nevertheless.
    const isGivenUp = result === null && session.state !== 'open';
    if (isGivenUp || result?.type === 'claimed') this.releaseUnlessHeld(session, id);
  }

  /** Returns `null` if the claim has failed, and is not retried any more. */
  private async claim(
    session: WorkerSession,
    entry: Entry,
    onFailed: () => void,
  ): Promise<ClaimResult<unknown> | null> {
    const { store, workerRegistry } = this;
    const { prefetch } = this.backlog;
    const { changeCount } = workerRegistry;
    let tryCount = 0;
    const claim = async () => {
      const isRetry = tryCount++ > 0;
      return store.claim(entry, session.worker, await this.barriers.find(entry), isRetry);
    };
    const result = await this.retry(session, claim, () => session.state !== 'open', onFailed);
    const { nowMs, wallMs } = store.environment.time;
    if (result === null)
      prefetch.putBack(entry, session.state === 'open' ? wallMs + QUARANTINE_MS : 0);
    else if (result.type === 'changed') {
      prefetch.addIfUnknown(entry.id, result.job, wallMs);
      this.contendedUntilMs = nowMs + CONTENTION_MS;
    } else if (result.type === 'blocked') {
      prefetch.putBack(entry, 0);
      if (workerRegistry.changeCount === changeCount) this.unexpectedBlockers.add(result.name);
      this.blockedMs = nowMs;
      this.waiter.wake();
    }
    return result;
  }

  private async finish(
    session: WorkerSession,
    { id, job, ending }: EndedAttempt,
    reserve: Reserve,
    onFailed: () => void,
  ): Promise<void> {
    const isInherited = session.held.get(id) === 'inherited';
    session.held.set(id, 'ending');
    if (ending.type === 'released') reserve(job);
    const finish = () => this.store.finish(id, job, ending);
    const result = await this.retry(session, finish, () => session.state === 'closed', onFailed);
    if (result === null) session.stuckIds.add(id);
    this.forget(session, id);
    // The earlier session may have stored this outcome already, and claimed the job again.
    if (isInherited) this.releaseUnlessHeld(session, id);
  }

  private forget(session: WorkerSession, id: string): void {
    session.forget(id);
    this.backlog.prefetch.unblock(SUSPECT_LIMITER);
    if (this.workerRegistry.barrierNames.size > 0) this.reportBarrier(revokedBarrierName(id));
  }

  private releaseSurplus(session: WorkerSession): void {
    for (const { id } of session.takeSurplus()) {
      this.forget(session, id);
      this.releaseUnlessHeld(session, id);
    }
  }

  /** Ends a job's attempt if it is assigned to the session's worker, which has not received it. */
  private releaseUnlessHeld(session: WorkerSession, id: string): void {
    const { store } = this;
    const { worker } = session;
    const current = this.sessions.get(worker) ?? session;
    if (current.held.has(id) || current.stuckIds.has(id)) return;
    this.write(current, id, async (reserve) => {
      const release = async () => {
        const job = await store.jobs.get(id);
        if (job?.worker !== worker) return;
        reserve(job);
        await store.finish(id, job, endingWithoutRun(job));
      };
      const result = await this.retry(current, release, () => !this.sessions.has(worker));
      if (result === null) current.stuckIds.add(id);
    });
  }

  /** Runs an operation on a job in the background, and keeps the job from being claimed meanwhile. */
  private write(
    session: WorkerSession,
    id: string,
    operation: (reserve: Reserve) => Promise<void>,
    onDone?: () => void,
  ): void {
    addTo(this.writing, id, 1);
    let limiters: readonly string[] | undefined;
    const reserve: Reserve = ({ key }) => {
      if (limiters !== undefined) return;
      limiters = limitersOf(key, this.store.settings);
      for (const name of limiters) addTo(this.reserved, name, 1);
    };
    const settle = () => {
      for (const name of limiters ?? []) {
        addTo(this.reserved, name, -1);
        this.backlog.prefetch.unblock(name);
      }
      addTo(this.writing, id, -1);
      session.operations.delete(running);
      onDone?.();
      this.unblock(RUN_PREFIX + id);
      this.endIfUnused();
    };
    const running = operation(reserve).then(settle, (error: unknown) => {
      this.end(error);
      settle();
    });
    session.operations.add(running);
  }

  private retry<T>(
    session: WorkerSession,
    operation: () => Promise<T>,
    shouldGiveUp: () => boolean,
    onFailed?: () => void,
  ): Promise<T | null> {
    const onItemError = (error: Error) =>
      session.notify(({ itemErrors }) => itemErrors.push(encodeError(error)));
    const { time } = this.store.environment;
    return retryTransient(operation, { time, shouldGiveUp, onFailed, onItemError });
  }
}

function addTo(counts: Map<string, number>, name: string, step: 1 | -1): void {
  const count = (counts.get(name) ?? 0) + step;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}
