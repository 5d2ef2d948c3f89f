/**
 * The dispatcher of one queue. It claims jobs in order for the workers that ask for one, and stores
 * their outcomes. A worker sends an outcome and asks for its next job in one request, so both writes
 * start in the same round of the event loop and share an fsync.
 *
 * The {@link Backlog} supplies the next job, {@link ClaimBlockers} skips the jobs that must wait, the
 * {@link WorkerPool} chooses a worker, and the {@link JobWriter} stores the claim.
 *
 * The backlog and the leases and limiters in the {@link WorkerRegistry} are caches that can be stale,
 * and a table has a dispatcher in each process. Only the claim's transaction therefore decides who
 * gets a job. A dispatcher keeps nothing that it cannot rebuild from the maps and its workers, so a
 * new host simply starts a new one.
 *
 * Invariants:
 * 1. A job is not claimed while a worker with a lease holds it, or while this dispatcher writes it.
 * 2. A job that is stored as running on a connected worker is held by that worker's session, or is
 *    released. Its attempt then does not count.
 * 3. An outcome is retried through any outage, until its session ends.
 */
import { isClosed, isFatal } from '../error-kinds.ts';
import type { Job } from '../job.ts';
import type { JobStore } from '../job-store.ts';
import {
  isRevokedBarrier,
  LEASE_PREFIX,
  limitersOf,
  PAUSE_BARRIER,
  QUEUE_LIMITER,
} from '../leases-and-limiters.ts';
import { CLOCK_CHECK_MS, RETRY_DELAY_MS, Waiter } from '../waiter.ts';
import { Backlog } from './backlog.ts';
import { ClaimBlockers } from './claim-blockers.ts';
import { WorkerRegistry } from './job-leases.ts';
import { JobWriter } from './job-writer.ts';
import type { PendingBatches } from './pending-batches.ts';
import {
  type Entry,
  type PrefetchLimits,
  PrefetchQueue,
  RUN_PREFIX,
  type Shard,
  SUSPECT_LIMITER,
} from './prefetch-queue.ts';
import type { ListenRequest, NextRequest, NextResponse, Notice, StopRequest } from './protocol.ts';
import { WorkerPool } from './worker-pool.ts';
import type { WorkerSession } from './worker-session.ts';

export interface DispatcherOptions {
  readonly limits: PrefetchLimits;
  readonly batches: PendingBatches;
  /** Called when the dispatcher ends, after its last session or at an error. */
  readonly onEnd: () => void;
}

/**
 * When dispatchers compete, each searches the first ready jobs for one in its own hash-based subset.
 * The hash spreads jobs unevenly, so the search covers this many extra jobs per dispatcher.
 */
const EXTRA_LOOKAHEAD = 4;

export class Dispatcher {
  private readonly store: JobStore<unknown>;
  private readonly options: DispatcherOptions;
  private readonly backlog: Backlog;
  private readonly registry: WorkerRegistry;
  private readonly pool: WorkerPool;
  private readonly blockers: ClaimBlockers;
  private readonly writer: JobWriter;
  private readonly waiter: Waiter;
  /** Aborted when the dispatcher ends, which stops all watches and retries. */
  private readonly shutdown = new AbortController();

  constructor(store: JobStore<unknown>, options: DispatcherOptions) {
    const { signal } = this.shutdown;
    const { batches } = options;
    this.store = store;
    this.options = options;
    this.waiter = new Waiter(store.environment.time);
    const { onChange, onRunning, onMissedChanges, end: onEnd } = this;
    const listener = { onChange, onRunning, onMissedChanges, onEnd };
    this.backlog = new Backlog(
      store,
      () => new PrefetchQueue(options.limits, batches.nameOf),
      listener,
      signal,
    );
    this.registry = new WorkerRegistry(store, this.onRecordChanged, () => {
      for (const session of this.pool.sessions.values())
        session.notify((notice) => (notice.isHeartbeatDue = true));
    });
    this.pool = new WorkerPool(this.registry);
    const state = {
      store,
      backlog: this.backlog,
      registry: this.registry,
      pool: this.pool,
      batches,
    };
    this.blockers = new ClaimBlockers(state);
    const writerListener = {
      onSettled: this.onSettled,
      onBlocked: this.waiter.wake,
      onError: onEnd,
    };
    this.writer = new JobWriter(state, this.blockers, writerListener, signal);
    this.backlog.start();
    this.registry.run(signal).then(() => this.end(), this.end);
    this.claimLoop().catch(this.end);
  }

  // --------------------------------------------------------------------------- Requests of workers

  open(session: WorkerSession): void {
    const { worker } = session;
    const earlier = this.pool.sessions.get(worker);
    this.pool.sessions.set(worker, session);
    if (earlier !== undefined) this.close(earlier);
    for (const id of earlier?.held.keys() ?? []) this.onRunning(id, worker);
    for (const id of session.held.keys()) session.onJobChanged(id);
    for (const id of this.backlog.prefetch.jobsOf(worker)) this.onRunning(id, worker);
    for (const name of this.registry.barrierNames) this.pool.reportBarrier(name);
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
      this.writer.releaseSurplus(session);
    };
    const respond = () => {
      if (!wantsJob) return resolve(session.state === 'closed' ? null : { claim: null });
      if (!isRequested) request();
      session.wait(resolve);
    };
    if (wantsJob) request();
    if (ended === null) respond();
    else this.writer.finish(session, ended, withdraw, respond);
    return promise;
  }

  listen(session: WorkerSession, { heartbeat }: ListenRequest): Promise<Notice | null> {
    if (heartbeat !== null) this.registry.onHeartbeat(heartbeat);
    return new Promise((resolve) => session.listen(resolve));
  }

  async stop(session: WorkerSession, { isResumed }: StopRequest): Promise<true> {
    session.stop();
    this.writer.releaseSurplus(session);
    // A dispatcher reads jobs only while a worker wants one, so it may not have seen a lost claim.
    if (isResumed) await this.backlog.findRunning(this.options.limits.pageSize);
    while (session.operations.size > 0) await Promise.all(session.operations);
    return true;
  }

  /** Ends a session. The jobs that the worker is running stay its own while it has a lease. */
  close(session: WorkerSession): void {
    if (this.pool.sessions.get(session.worker) === session)
      this.pool.sessions.delete(session.worker);
    session.close(null);
    this.writer.releaseSurplus(session);
    this.unblockJobsOf(session);
    this.endIfUnused();
  }

  private wake(): void {
    if (this.pool.isJobWanted) this.waiter.wake();
  }

  private readonly onSettled = (): void => {
    this.wake();
    this.endIfUnused();
  };

  private endIfUnused(): void {
    if (this.pool.sessions.size === 0 && !this.blockers.hasWrites) this.end();
  }

  /** Ends the dispatcher and its sessions. An error other than RINGLET_CLOSED fails its workers. */
  private readonly end = (error?: unknown): void => {
    if (this.shutdown.signal.aborted) return;
    this.shutdown.abort();
    const failure = error === undefined || isClosed(error) ? null : { error };
    for (const session of this.pool.sessions.values()) session.close(failure);
    this.pool.sessions.clear();
    this.waiter.wake();
    this.options.onEnd();
  };

  // ------------------------------------------------------------ Changes of jobs, leases and limiters

  private readonly onChange = (id: string, job: Job<unknown> | undefined): void => {
    for (const session of this.pool.sessions.values())
      if (session.worker !== job?.worker) session.onJobChanged(id);
    if (job?.worker !== undefined) this.onRunning(id, job.worker);
    this.wake();
  };

  private readonly onRunning = (id: string, worker: string): void => {
    const session = this.pool.sessions.get(worker);
    if (session !== undefined && !this.blockers.isWriting(id))
      this.writer.releaseUnlessHeld(session, id);
  };

  private readonly onMissedChanges = (): void => {
    for (const session of this.pool.sessions.values())
      for (const id of session.held.keys()) session.onJobChanged(id);
    this.wake();
  };

  private readonly onRecordChanged = (name: string): void => {
    if (name.startsWith(LEASE_PREFIX)) {
      const session = this.pool.sessions.get(name.slice(LEASE_PREFIX.length));
      if (session !== undefined && !this.pool.hasLease(session)) this.unblockJobsOf(session);
      this.unblock(SUSPECT_LIMITER);
    }
    if (isRevokedBarrier(name)) this.pool.reportBarrier(name);
    this.unblock(name);
  };

  /** Checks the jobs that wait for the named blocker again. */
  unblock(name: string): void {
    this.blockers.unblock(name);
    this.wake();
  }

  private unblockJobsOf(session: WorkerSession): void {
    for (const id of session.held.keys()) this.unblock(RUN_PREFIX + id);
  }

  // ---------------------------------------------------------------------- Choosing jobs and workers

  /**
   * The hash-based subset of the jobs that this dispatcher prefers if it has recently lost a claim,
   * and otherwise `null`.
   */
  private get shard(): Shard | null {
    if (this.store.environment.time.nowMs >= this.writer.contendedUntilMs) return null;
    const { index, count } = this.registry.positionOf([...this.pool.sessions.keys()]);
    const concurrency = [...this.pool.sessions.values()].reduce(
      (sum, one) => sum + one.concurrency,
      0,
    );
    return { index, count, lookahead: count * (2 * concurrency + EXTRA_LOOKAHEAD) };
  }

  private async claimLoop(): Promise<void> {
    const { time } = this.store.environment;
    const { signal } = this.shutdown;
    const failures = this.store.newStreak('Reading jobs');
    while (!signal.aborted) {
      try {
        const dueMs = await this.backlog.pollAnd(this.claimDue, this.pool.isJobWanted);
        failures.reset();
        await this.waiter.waitCapped(
          Math.min(
            dueMs - time.wallMs,
            this.backlog.pollWaitMs,
            this.blockers.hasUnexpected ? CLOCK_CHECK_MS : dueMs,
          ),
        );
      } catch (error) {
        if (isFatal(error) || isClosed(error)) throw error;
        failures.add(error);
        if (!signal.aborted) await time.sleep(RETRY_DELAY_MS, true);
      }
    }
  }

  /**
   * Claims as many due jobs as possible. Returns the wall-clock time at which to try again if
   * nothing else changes, such as the due time of the next job.
   */
  private readonly claimDue = async (): Promise<number> => {
    const { backlog, blockers, registry, store } = this;
    backlog.checkClock();
    blockers.expireUnexpected();
    const isLimited = limitersOf(undefined, store.settings).length > 0;
    while (!this.shutdown.signal.aborted) {
      if (!backlog.isLoaded) {
        await backlog.load();
        continue;
      }
      if (!this.pool.isJobWanted || blockers.isBlocked(PAUSE_BARRIER)) break;
      // The rate limit's next refill time must be read before the limit is checked. In the other
      // order, the refill could happen between the two steps, and the dispatcher would have no
      // wake-up time.
      const refillMs = isLimited ? store.rules.nextRefillMs(registry.limiter(QUEUE_LIMITER)) : 0;
      if (isLimited && blockers.isBlocked(QUEUE_LIMITER)) return refillMs;
      const shard = isLimited ? null : this.shard;
      const action = backlog.prefetch.next(store.wallMs, blockers.isBlocked, shard);
      if ('dueMs' in action) return action.dueMs;
      if ('lane' in action) await backlog.read(action.lane);
      else this.assign(action.entry);
    }
    return Number.POSITIVE_INFINITY;
  };

  private assign(entry: Entry): void {
    const session = this.pool.choose(entry.isSuspect, this.store.environment.time.nowMs);
    if (session !== null) this.writer.assign(session, entry);
  }
}
