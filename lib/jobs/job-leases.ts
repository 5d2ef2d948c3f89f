/**
 * Job leases: the heartbeat of one worker, and its detection of dead peers.
 *
 * Each worker has one lease, a record in the queue's `held` map that covers all jobs that it has
 * claimed. A heartbeat renews the lease four times per `leaseMs` (the shortest among all workers),
 * so a job can run for any length of time. Once a lease is deleted, other workers may claim its
 * jobs, and they release its limiter permits. {@link WorkerRegistry} watches the `held` map, and
 * caches all leases, limiters and barriers.
 *
 * A lease is deleted in these cases:
 * 1. The worker stops and deletes it, or its thread or process exits. The lease is an ephemeral
 *    item, so the map's sequencer deletes it then.
 * 2. The lease dates from before a failover or restart, and the worker either ran in the old
 *    sequencer's process or its own process no longer exists. A peer deletes it. If the peer cannot
 *    check that process, as in another container, the worker has only {@link RECONNECT_MS} to renew
 *    the lease.
 * 3. The worker has not renewed it for its `leaseMs`. A peer deletes it with a compare-and-set, so
 *    a concurrent renewal wins.
 *
 * A peer's silence is counted only through the observer's own successful heartbeats, not by elapsed
 * time alone. No worker therefore loses a job because the machine slept, a clock was changed, or
 * the nodes were down.
 */
import { isAlive, ownProcessName } from '../../workers/system/processes.ts';
import { setEphemeral } from '../api/map/internal.ts';
import { isRingletError } from '../core/errors.ts';
import type { ItemChange } from '../index.ts';
import { isClosed, isFatal } from './error-kinds.ts';
import type { JobStore } from './job-store.ts';
import {
  HELD_GROUP,
  heldKey,
  isLimiter,
  isRevokedBarrier,
  LEASE_PREFIX,
  type LeaseOrLimiter,
  type Limiter,
  leaseName,
  revokedBarrierName,
  type WorkerLease,
} from './leases-and-limiters.ts';
import { RETRY_DELAY_MS, Waiter } from './waiter.ts';
import { watchWithRetry } from './watch-with-retry.ts';

interface Peer {
  readonly record: WorkerLease;
  readonly version: string;
  /**
   * How long the peer's lease has gone without renewal, counted up to the monotonic time
   * `countedMs`.
   */
  silentMs: number;
  countedMs: number;
}

/** The number of heartbeats that a worker sends within the shortest `leaseMs` of all workers. */
const RENEWAL_COUNT = 4;

/**
 * After a failover, a worker in another container has this long to renew its lease, because its
 * peers cannot check whether its process is alive.
 */
const RECONNECT_MS = 5000;

export class WorkerRegistry<Task> {
  /** This worker's id, which is stored in the jobs that it claims. */
  readonly worker: string;
  /**
   * The number of changes to leases, limiters and other records of the `held` map that the registry
   * has received.
   */
  changeCount = 0;
  private readonly store: JobStore<Task>;
  private readonly onRecordChanged: (name: string) => void;
  private readonly isRunning: (id: string) => boolean;
  private readonly workers = new Map<string, Peer>();
  private readonly limiters = new Map<string, Limiter>();
  private readonly waiter: Waiter;
  /**
   * The epoch of the map sequencer (the process that orders all map writes) at this worker's last
   * heartbeat. It increases with each failover or restart.
   */
  private term = 0;
  /** The monotonic time at which this worker's next heartbeat is due. */
  private renewMs = 0;
  private renewedMs = 0;

  /**
   * @param onRecordChanged Called with the name of each record of the `held` map that changes, such
   * as a lease or a limiter.
   * @param isRunning Returns whether a handler of this worker may be running for a job.
   */
  constructor(
    store: JobStore<Task>,
    onRecordChanged: (name: string) => void,
    isRunning: (id: string) => boolean,
  ) {
    this.isRunning = isRunning;
    this.store = store;
    this.onRecordChanged = onRecordChanged;
    this.worker = store.newWorkerId();
    this.waiter = new Waiter(store.environment.time);
  }

  /**
   * True if this worker's lease exists. Without it the worker must not claim jobs, because its
   * peers would take them over.
   */
  get isRegistered(): boolean {
    return this.has(leaseName(this.worker));
  }

  /**
   * This worker's index among the registered workers, and the total number of workers. When workers
   * compete for the same jobs, each uses these numbers to pick its own subset of the jobs.
   */
  get position(): { readonly index: number; readonly count: number } {
    const own = leaseName(this.worker);
    const names = [...this.workers.keys()];
    return { index: names.filter((name) => name < own).length, count: names.length };
  }

  has(name: string): boolean {
    return this.workers.has(name);
  }

  limiter(name: string): Limiter | undefined {
    return this.limiters.get(name);
  }

  /**
   * Lets the id of a canceled or removed job run again. If a barrier record blocks the id, this
   * wakes the heartbeat loop, which removes the barrier. Call this whenever `isRunning` may have
   * become false for the job.
   */
  onJobEnded(id: string): void {
    if (this.limiters.has(revokedBarrierName(id))) this.waiter.wake();
  }

  /**
   * Watches the queue's leases and limiters (the `held` map) and sends heartbeats until the signal
   * is aborted or the cluster closes. It then deletes this worker's lease.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { held } = this.store;
    let isStopped = false;
    const listener = { onStart: () => this.reset(), onChange: this.onChange };
    const watching = watchWithRetry(
      held,
      { group: HELD_GROUP, initial: true, signal },
      listener,
    ).finally(() => {
      isStopped = true;
      this.waiter.wake();
    });
    await Promise.all([watching, this.heartbeatLoop(() => isStopped)]);
    const key = heldKey(leaseName(this.worker));
    // A failure to delete the lease is ignored, because the other workers expire the lease later.
    await held
      .delete(key)
      .then(() => setEphemeral(held, key, false))
      .catch(() => {});
  }

  private reset(): void {
    const names = [...this.workers.keys(), ...this.limiters.keys()];
    this.workers.clear();
    this.limiters.clear();
    for (const name of names) this.onRecordChanged(name);
    // The watch may have restarted because of a failover, so the lease is renewed immediately.
    this.renewAt(0);
  }

  private readonly onChange = ({
    key,
    value,
    version,
  }: Pick<ItemChange<LeaseOrLimiter>, 'key' | 'value' | 'version'>): void => {
    const name = String(key[1]);
    this.changeCount++;
    if (value === undefined) {
      this.limiters.delete(name);
      if (this.workers.delete(name)) this.renewAt(0);
    } else if (isLimiter(value)) {
      this.limiters.set(name, value);
      const isAbandoned = value.holders.some(([, worker]) => !this.has(leaseName(worker)));
      if (isAbandoned || isRevokedBarrier(name)) this.waiter.wake();
    } else {
      const countedMs = this.store.environment.time.nowMs;
      this.workers.set(name, { record: value, version, silentMs: 0, countedMs });
      this.renewAt(this.renewedMs + this.heartbeatMs);
    }
    this.onRecordChanged(name);
  };

  private renewAt(timeMs: number): void {
    this.renewMs = Math.min(this.renewMs, timeMs);
    this.waiter.wake();
  }

  private get heartbeatMs(): number {
    const records = [...this.workers.values()].map(({ record }) => record);
    const leases = records.map(({ leaseMs }) => leaseMs);
    const heartbeatMs = Math.min(this.store.settings.leaseMs, ...leases) / RENEWAL_COUNT;
    const isAnyMissed = records.some(({ term }) => term < this.term);
    // After a failover, the new map sequencer cannot notice the exit of a worker that has not
    // reconnected to it. The other workers therefore check that worker's lease more often.
    return isAnyMissed ? Math.min(heartbeatMs, RETRY_DELAY_MS) : heartbeatMs;
  }

  private leaseMsOf({ term, isBeside, process, leaseMs }: WorkerLease): number {
    if (term >= this.term) return leaseMs;
    const isProcessAlive = isBeside ? false : isAlive(process);
    if (isProcessAlive === null) return Math.min(leaseMs, RECONNECT_MS);
    return isProcessAlive ? leaseMs : 0;
  }

  private async heartbeatLoop(isStopped: () => boolean): Promise<void> {
    const { time } = this.store.environment;
    while (!isStopped()) {
      try {
        if (time.nowMs >= this.renewMs) await this.renewLease();
        await this.reapDeadWorkers();
      } catch (error) {
        if (isFatal(error)) throw error;
        if (isClosed(error)) return;
        // The outage may also keep the other workers from renewing their leases. The countdown to
        // the expiry of each lease therefore starts over.
        for (const peer of this.workers.values()) peer.silentMs = 0;
        const delayMs = Math.min(RETRY_DELAY_MS, this.store.settings.leaseMs / RENEWAL_COUNT);
        this.renewMs = time.nowMs + delayMs;
        await time.sleep(delayMs);
      }
      await this.waiter.wait(this.renewMs - time.nowMs);
    }
  }

  private async renewLease(): Promise<void> {
    const { held, settings, environment } = this.store;
    const key = heldKey(leaseName(this.worker));
    // The next heartbeat time is cleared before the write, so that a change that arrives during the
    // write can still schedule an early heartbeat.
    this.renewMs = Number.POSITIVE_INFINITY;
    this.renewedMs = environment.time.nowMs;
    const epoch = await setEphemeral(held, key, true);
    await held.set(key, { leaseMs: settings.leaseMs, ...epoch, process: ownProcessName() });
    this.term = epoch.term;
    const { nowMs } = environment.time;
    const { heartbeatMs } = this;
    for (const peer of this.workers.values()) {
      peer.silentMs += Math.min(heartbeatMs, nowMs - peer.countedMs);
      peer.countedMs = nowMs;
    }
    this.renewMs = Math.min(this.renewMs, this.renewedMs + heartbeatMs);
  }

  /**
   * Cleans up after dead workers and canceled jobs:
   *
   * - It deletes the expired leases of other workers.
   * - It releases the concurrency permits of workers that have no lease.
   * - It unblocks the id of a canceled or removed job once the job's handler has finished on this
   *   worker.
   */
  private async reapDeadWorkers(): Promise<void> {
    const { store } = this;
    for (const [name, peer] of [...this.workers]) {
      const isOwn = name.slice(LEASE_PREFIX.length) === this.worker;
      if (isOwn || peer.silentMs < this.leaseMsOf(peer.record)) continue;
      await this.expireLease(name, peer);
    }
    for (const [name, { holders }] of [...this.limiters]) {
      for (const worker of new Set(holders.map(([, worker]) => worker))) {
        if (worker !== this.worker && !this.has(leaseName(worker)))
          await store.releaseAllPermits(name, worker);
      }
      for (const [id, worker] of isRevokedBarrier(name) ? holders : []) {
        const isRunning = () => this.isRunning(id);
        if (worker === this.worker && !isRunning())
          await store.liftBarrier(name, id, worker, isRunning);
      }
    }
  }

  /**
   * Deletes a peer's lease, unless the peer has renewed it or another worker has already deleted
   * it.
   */
  private async expireLease(name: string, peer: Peer): Promise<void> {
    const { held } = this.store;
    const key = heldKey(name);
    try {
      await held.delete(key, { ifVersion: peer.version });
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_CONTEXT_STALE')) throw error;
      // After a crash, the lease may get a new version that no watch reports. That is
      // indistinguishable from a renewal, so the time until the lease expires starts over.
      const { value, version } = await held.entry(key);
      const isUnreported = value !== undefined && this.workers.get(name) === peer;
      if (isUnreported) this.onChange({ key, value, version });
    }
  }
}
