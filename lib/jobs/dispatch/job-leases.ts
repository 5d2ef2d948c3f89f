/**
 * Job leases: a dispatcher's schedule of heartbeats, and its detection of dead workers.
 *
 * Each worker has one lease, a record in the queue's `held` map that covers all of its jobs. The
 * dispatcher has its workers renew their leases four times per `leaseMs` (the shortest among all
 * workers), so a job can run for any length of time. Once a lease is deleted, its jobs can be claimed
 * for other workers, and its limiter permits are released. {@link WorkerRegistry} watches the `held`
 * map, and caches all leases, limiters and barriers.
 *
 * A lease is deleted in these cases:
 * 1. The worker stops and deletes it, or its thread or process exits. The lease is an ephemeral
 *    item, so the map's sequencer deletes it then.
 * 2. The lease dates from before a failover or restart, and the worker either ran in the old
 *    sequencer's process or its own process no longer exists. The dispatcher deletes it. If it cannot
 *    check that process, as in another container, the worker has only {@link RECONNECT_MS} to renew
 *    the lease.
 * 3. The worker has not renewed it for its `leaseMs`. The dispatcher deletes it with a
 *    compare-and-set, so a concurrent renewal wins.
 *
 * A worker's silence is counted only through the successful heartbeats of other workers, not by
 * elapsed time alone. No worker therefore loses a job because the machine slept, a clock was
 * changed, or the nodes were down.
 */
import { isAlive } from '../../../workers/system/processes.ts';
import { isRingletError } from '../../core/errors.ts';
import type { ItemChange } from '../../maps/api/internal.ts';
import { isClosed, isFatal } from '../error-kinds.ts';
import type { JobStore } from '../job-store.ts';
import {
  HELD_GROUP,
  heldKey,
  isLimiter,
  isRevokedBarrier,
  type LeaseOrLimiter,
  type Limiter,
  leaseName,
  type WorkerLease,
} from '../leases-and-limiters.ts';
import { RETRY_DELAY_MS, Waiter } from '../waiter.ts';
import { watchWithRetry } from '../watch-with-retry.ts';
import type { Heartbeat } from './protocol.ts';

interface CachedLease {
  readonly record: WorkerLease;
  readonly version: string;
  /**
   * How long the lease has gone without renewal, counted up to the monotonic time
   * `countedMs`.
   */
  silentMs: number;
  countedMs: number;
}

/** The number of heartbeats that a worker sends within the shortest `leaseMs` of all workers. */
const RENEWAL_COUNT = 4;

/**
 * After a failover, a worker in another container has this long to renew its lease, because the
 * dispatcher cannot check whether its process is alive.
 */
const RECONNECT_MS = 5000;

export class WorkerRegistry {
  /**
   * The number of changes to leases, limiters and other records of the `held` map that the registry
   * has received.
   */
  changeCount = 0;
  private readonly store: JobStore<unknown>;
  private readonly onRecordChanged: (name: string) => void;
  private readonly onHeartbeatDue: () => void;
  private readonly workers = new Map<string, CachedLease>();
  private readonly limiters = new Map<string, Limiter>();
  private readonly revokedBarriers = new Set<string>();
  private readonly waiter: Waiter;
  /**
   * The epoch of the map sequencer (the process that orders all map writes) at the last
   * heartbeat. It increases with each failover or restart.
   */
  private term = 0;
  /** The monotonic time at which the next heartbeats are due. */
  private renewMs = Number.POSITIVE_INFINITY;
  /** The monotonic time at which heartbeats were last due. */
  private renewedMs: number;

  /**
   * @param onRecordChanged Called with the name of each record of the `held` map that changes, such
   * as a lease or a limiter.
   * @param onHeartbeatDue Called when the dispatcher's workers must renew their leases.
   */
  constructor(
    store: JobStore<unknown>,
    onRecordChanged: (name: string) => void,
    onHeartbeatDue: () => void,
  ) {
    this.store = store;
    this.onRecordChanged = onRecordChanged;
    this.onHeartbeatDue = onHeartbeatDue;
    this.waiter = new Waiter(store.environment.time);
    this.renewedMs = store.environment.time.nowMs;
  }

  /**
   * Returns the index of a dispatcher among its competitors, and their total number. Each uses these
   * numbers to pick its own subset of the jobs. Every other worker counts as one competitor.
   * @param workers The dispatcher's own workers.
   */
  positionOf(workers: readonly string[]): { readonly index: number; readonly count: number } {
    const own = workers.map(leaseName).sort();
    const others = [...this.workers.keys()].filter((name) => !own.includes(name));
    return { index: others.filter((name) => name < own[0]!).length, count: others.length + 1 };
  }

  has(name: string): boolean {
    return this.workers.has(name);
  }

  limiter(name: string): Limiter | undefined {
    return this.limiters.get(name);
  }

  /** The names of the barriers that block the ids of canceled or removed jobs. */
  get barrierNames(): ReadonlySet<string> {
    return this.revokedBarriers;
  }

  /**
   * Watches the queue's leases and limiters (the `held` map), schedules heartbeats and expires
   * leases until the signal is aborted or the cluster closes.
   */
  async run(signal: AbortSignal): Promise<void> {
    let isStopped = false;
    const options = { group: HELD_GROUP, initial: true, signal };
    const listener = { onStart: () => this.reset(), onChange: this.onChange };
    const watching = watchWithRetry(this.store.held, options, listener).finally(() => {
      isStopped = true;
      this.waiter.wake();
    });
    await Promise.all([watching, this.heartbeatLoop(() => isStopped)]);
  }

  /** Counts the silence of all workers up to now, if one worker could renew its lease. */
  onHeartbeat(heartbeat: Heartbeat): void {
    const { nowMs } = this.store.environment.time;
    if (heartbeat === 'failed') {
      this.forgiveSilence();
      this.renewAt(nowMs + this.retryDelayMs);
      return;
    }
    this.term = heartbeat.term;
    const { heartbeatMs } = this;
    for (const lease of this.workers.values()) {
      lease.silentMs += Math.min(heartbeatMs, nowMs - lease.countedMs);
      lease.countedMs = nowMs;
    }
    this.renewAt(this.renewedMs + heartbeatMs);
  }

  /** Restarts the countdown of every lease, because an outage may have kept it from being renewed. */
  private forgiveSilence(): void {
    for (const lease of this.workers.values()) lease.silentMs = 0;
  }

  private get retryDelayMs(): number {
    return Math.min(RETRY_DELAY_MS, this.store.settings.leaseMs / RENEWAL_COUNT);
  }

  private reset(): void {
    const names = [...this.workers.keys(), ...this.limiters.keys()];
    this.workers.clear();
    this.limiters.clear();
    this.revokedBarriers.clear();
    for (const name of names) this.onRecordChanged(name);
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
      this.revokedBarriers.delete(name);
      if (this.workers.delete(name)) this.renewAt(0);
    } else if (isLimiter(value)) {
      this.limiters.set(name, value);
      const isAbandoned = value.holders.some(([, worker]) => !this.has(leaseName(worker)));
      if (isRevokedBarrier(name)) this.revokedBarriers.add(name);
      if (isAbandoned) this.waiter.wake();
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
    // reconnected to it. That worker's lease is therefore checked more often.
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
    const failures = this.store.newStreak('Expiring leases');
    while (!isStopped()) {
      if (time.nowMs >= this.renewMs) {
        // The first worker that reports its heartbeat schedules the next one.
        this.renewMs = Number.POSITIVE_INFINITY;
        this.renewedMs = time.nowMs;
        this.onHeartbeatDue();
      }
      try {
        await this.reapDeadWorkers();
        failures.reset();
      } catch (error) {
        if (isFatal(error)) throw error;
        if (isClosed(error)) return;
        failures.add(error);
        this.forgiveSilence();
        await time.sleep(this.retryDelayMs, true);
        this.waiter.wake();
      }
      await this.waiter.wait(this.renewMs - time.nowMs);
    }
  }

  /** Deletes the expired leases, and releases the permits of workers that have no lease. */
  private async reapDeadWorkers(): Promise<void> {
    for (const [name, lease] of [...this.workers]) {
      if (lease.silentMs >= this.leaseMsOf(lease.record)) await this.expireLease(name, lease);
    }
    for (const [name, { holders }] of [...this.limiters]) {
      for (const worker of new Set(holders.map(([, worker]) => worker))) {
        if (!this.has(leaseName(worker))) await this.store.releaseAllPermits(name, worker);
      }
    }
  }

  /**
   * Deletes a worker's lease, unless it has been renewed or deleted in the meantime.
   */
  private async expireLease(name: string, lease: CachedLease): Promise<void> {
    const { held } = this.store;
    const key = heldKey(name);
    try {
      await held.delete(key, { ifVersion: lease.version });
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_CONTEXT_STALE')) throw error;
      // After a crash, the lease may get a new version that no watch reports. That is
      // indistinguishable from a renewal, so the time until the lease expires starts over.
      const { value, version } = await held.entry(key);
      const isUnreported = value !== undefined && this.workers.get(name) === lease;
      if (isUnreported) this.onChange({ key, value, version });
    }
  }
}
