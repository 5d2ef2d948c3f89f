/**
 * Predicts whether a claim would be blocked, so that a dispatcher starts only claims that are likely
 * to succeed. A **blocker** is a lease, a limiter, a barrier, a pending batch or an earlier attempt
 * of the job, and is identified by a name. The prediction uses the cached records and the
 * dispatcher's own writes.
 */
import type { JobStore } from '../job-store.ts';
import {
  isRevokedBarrier,
  LEASE_PREFIX,
  leaseName,
  PAUSE_BARRIER,
} from '../leases-and-limiters.ts';
import { CLOCK_CHECK_MS } from '../waiter.ts';
import type { Backlog } from './backlog.ts';
import type { WorkerRegistry } from './job-leases.ts';
import { BATCH_PREFIX, type PendingBatches } from './pending-batches.ts';
import { RUN_PREFIX, SUSPECT_LIMITER } from './prefetch-queue.ts';
import type { WorkerPool } from './worker-pool.ts';

/** The parts of a dispatcher that describe the current state of its queue. */
export interface QueueState {
  readonly store: JobStore<unknown>;
  readonly backlog: Backlog;
  readonly registry: WorkerRegistry;
  readonly pool: WorkerPool;
  readonly batches: PendingBatches;
}

export class ClaimBlockers {
  private readonly state: QueueState;
  /** For each job, the number of the dispatcher's operations on it that are in flight. */
  private readonly writing = new Map<string, number>();
  /** For each limiter, the number of claims and releases that are in flight. */
  private readonly reserved = new Map<string, number>();
  /**
   * The names of the leases, limiters and other records that unexpectedly blocked a claim. The
   * cached copy of each record would have allowed the claim.
   */
  private readonly unexpected = new Set<string>();
  /** The monotonic time at which a claim was last blocked. */
  private blockedMs = 0;

  constructor(state: QueueState) {
    this.state = state;
  }

  readonly isBlocked = (name: string): boolean => {
    const { store, backlog, registry, pool, batches } = this.state;
    if (name.startsWith(RUN_PREFIX)) return this.isInUse(name.slice(RUN_PREFIX.length));
    if (name.startsWith(BATCH_PREFIX)) return batches.has(name);
    if (name === SUSPECT_LIMITER) return !pool.canAnyTake(true);
    if (this.unexpected.has(name)) return true;
    if (name.startsWith(LEASE_PREFIX)) return registry.has(name);
    if (name === PAUSE_BARRIER || isRevokedBarrier(name))
      return registry.limiter(name) !== undefined;
    // Running jobs are also counted in the prefetch queue, because the concurrency limiter's record
    // can undercount them. The record lacks the jobs of a worker that regained an expired lease. An
    // update of the record can also arrive before the matching update of the job.
    const running = backlog.prefetch
      .workersIn(name)
      .filter((worker) => registry.has(leaseName(worker)));
    const freeCount = store.rules.freePermits(name, registry.limiter(name), running.length);
    return freeCount <= (this.reserved.get(name) ?? 0);
  };

  private isInUse(id: string): boolean {
    return this.writing.has(id) || this.state.pool.isHeld(id);
  }

  /** Records that a blocker has changed, so that the jobs that it blocks are checked again. */
  unblock(name: string): void {
    this.unexpected.delete(name);
    this.state.backlog.prefetch.unblock(name);
  }

  // ------------------------------------------------------------------ The dispatcher's own writes

  get hasWrites(): boolean {
    return this.writing.size > 0;
  }

  isWriting(id: string): boolean {
    return this.writing.has(id);
  }

  beginWrite(id: string): void {
    addTo(this.writing, id, 1);
  }

  /** Takes one permit of each limiter until {@link endWrite}. */
  reserve(limiters: readonly string[]): void {
    for (const name of limiters) addTo(this.reserved, name, 1);
  }

  endWrite(id: string, limiters: readonly string[]): void {
    for (const name of limiters) {
      addTo(this.reserved, name, -1);
      this.state.backlog.prefetch.unblock(name);
    }
    addTo(this.writing, id, -1);
    this.unblock(RUN_PREFIX + id);
  }

  // ------------------------------------------------------------------------- Mispredicted claims

  get hasUnexpected(): boolean {
    return this.unexpected.size > 0;
  }

  /** @param isUnexpected True if no cached record has changed since the claim began. */
  onClaimBlocked(name: string, isUnexpected: boolean): void {
    if (isUnexpected) this.unexpected.add(name);
    this.blockedMs = this.state.store.environment.time.nowMs;
  }

  /** An unexpected blocker may go away without a change in the cache, so it expires after a while. */
  expireUnexpected(): void {
    if (!this.hasUnexpected) return;
    if (this.state.store.environment.time.nowMs - this.blockedMs < CLOCK_CHECK_MS) return;
    for (const name of this.unexpected) this.unblock(name);
  }
}

function addTo(counts: Map<string, number>, name: string, step: 1 | -1): void {
  const count = (counts.get(name) ?? 0) + step;
  if (count === 0) counts.delete(name);
  else counts.set(name, count);
}
