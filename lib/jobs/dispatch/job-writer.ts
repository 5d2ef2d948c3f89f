/**
 * The writes of a dispatcher: it claims jobs for workers, stores their outcomes, and releases the
 * claims that a worker has not received. Each write runs in the background, and is retried through
 * outages.
 */
import { encodeError } from '../../core/error-serialization.ts';
import { type ClaimResult, endingWithoutRun, type JobStore } from '../job-store.ts';
import { limitersOf, revokedBarrierName } from '../leases-and-limiters.ts';
import { retryTransient } from '../retry-transient.ts';
import type { Backlog } from './backlog.ts';
import { BarrierReader } from './barrier-reader.ts';
import type { ClaimBlockers, QueueState } from './claim-blockers.ts';
import type { WorkerRegistry } from './job-leases.ts';
import { type Entry, SUSPECT_LIMITER } from './prefetch-queue.ts';
import type { EndedAttempt } from './protocol.ts';
import type { WorkerPool } from './worker-pool.ts';
import type { WorkerSession } from './worker-session.ts';

export interface WriterListener {
  /** Called when an operation has ended, whatever its result. */
  onSettled(): void;
  /** Called when a record has blocked a claim. */
  onBlocked(): void;
  /** Called with a fatal error or RINGLET_CLOSED. */
  onError(error: unknown): void;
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
/** A job that cannot be read or written is skipped for this long before it is tried again. */
const QUARANTINE_MS = 60_000;

export class JobWriter {
  /** The monotonic time until which the dispatcher prefers its own subset of the jobs. */
  contendedUntilMs = 0;
  private readonly store: JobStore<unknown>;
  private readonly backlog: Backlog;
  private readonly registry: WorkerRegistry;
  private readonly pool: WorkerPool;
  private readonly blockers: ClaimBlockers;
  private readonly barriers: BarrierReader;
  private readonly listener: WriterListener;

  /** @param signal Aborted when the dispatcher ends. */
  constructor(
    state: QueueState,
    blockers: ClaimBlockers,
    listener: WriterListener,
    signal: AbortSignal,
  ) {
    ({
      store: this.store,
      backlog: this.backlog,
      registry: this.registry,
      pool: this.pool,
    } = state);
    this.blockers = blockers;
    this.barriers = new BarrierReader(state.store, signal);
    this.listener = listener;
  }

  /** Claims a job, and passes it to the session once the claim is stored. */
  assign(session: WorkerSession, entry: Entry): void {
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
    const claimed = Promise.withResolvers<void>();
    session.lastClaim = claimed.promise;
    const result = await this.claim(session, entry, () => claimed.resolve(before));
    await before;
    claimed.resolve();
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
    const { store, registry } = this;
    const { prefetch } = this.backlog;
    const { changeCount } = registry;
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
      this.blockers.onClaimBlocked(result.name, registry.changeCount === changeCount);
      this.listener.onBlocked();
    }
    return result;
  }

  /**
   * Stores the outcome of an attempt.
   * @param onFailed Called after each failed write.
   * @param onDone Called once the outcome is stored, or is no longer retried.
   */
  finish(
    session: WorkerSession,
    ended: EndedAttempt,
    onFailed: () => void,
    onDone: () => void,
  ): void {
    const operation = (reserve: Reserve) => this.storeOutcome(session, ended, reserve, onFailed);
    this.write(session, ended.id, operation, onDone);
  }

  private async storeOutcome(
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
    if (this.registry.barrierNames.size > 0) this.pool.reportBarrier(revokedBarrierName(id));
  }

  /** Releases the stored claims that the worker is not going to receive. */
  releaseSurplus(session: WorkerSession): void {
    for (const { id } of session.takeSurplus()) {
      this.forget(session, id);
      this.releaseUnlessHeld(session, id);
    }
  }

  /** Ends a job's attempt if it is assigned to the session's worker, which has not received it. */
  releaseUnlessHeld(session: WorkerSession, id: string): void {
    const { store } = this;
    const { worker } = session;
    const current = this.pool.sessions.get(worker) ?? session;
    if (current.held.has(id) || current.stuckIds.has(id)) return;
    this.write(current, id, async (reserve) => {
      const release = async () => {
        const job = await store.jobs.get(id);
        if (job?.worker !== worker) return;
        reserve(job);
        await store.finish(id, job, endingWithoutRun(job));
      };
      const result = await this.retry(current, release, () => !this.pool.sessions.has(worker));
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
    this.blockers.beginWrite(id);
    let limiters: readonly string[] | undefined;
    const reserve: Reserve = ({ key }) => {
      if (limiters !== undefined) return;
      limiters = limitersOf(key, this.store.settings);
      this.blockers.reserve(limiters);
    };
    const settle = () => {
      this.blockers.endWrite(id, limiters ?? []);
      session.operations.delete(running);
      onDone?.();
      this.listener.onSettled();
    };
    const running = operation(reserve).then(settle, (error: unknown) => {
      this.listener.onError(error);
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
    const failures = this.store.newStreak('Updating a job');
    return retryTransient(operation, { time, failures, shouldGiveUp, onFailed, onItemError });
  }
}
