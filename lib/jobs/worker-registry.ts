/**
 * A worker among the others of its queue. It keeps its own record in the map `held`, knows all records there, and
 * deletes those of workers that have gone.
 *
 * A worker has gone if
 * 1. its thread or process has ended: then the keeper deletes its record, to which it is tied;
 * 2. its record is of an earlier keeper, and it ended with that one, or its process is no longer there;
 * 3. it has not written its record for its `leaseMs`.
 *
 * That silence is measured by the observer's own writes, not by a clock. So nobody loses a job because the machine
 * slept, a clock was set, or the nodes were away.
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
  /** For how long its record has stayed the same, and until when that is counted. */
  silentMs: number;
  countedMs: number;
}

/** How often a worker writes its record within the shortest lease of all. */
const RENEWAL_COUNT = 4;

/** A worker in another container has this long to reach a new keeper. Nobody can see whether it lives. */
const RECONNECT_MS = 5000;

export class WorkerRegistry<Task> {
  /** Names this worker in its jobs. */
  readonly worker: string;
  /** Counts the changes that were told. */
  changeCount = 0;
  private readonly store: JobStore<Task>;
  private readonly onRecordChanged: (name: string) => void;
  private readonly isRunning: (id: string) => boolean;
  private readonly workers = new Map<string, Peer>();
  private readonly limiters = new Map<string, Limiter>();
  private readonly waiter: Waiter;
  /** The keeper that this worker has reached last. */
  private term = 0;
  /** When its own record has to be written, by the monotonic clock. */
  private renewMs = 0;
  private renewedMs = 0;

  /**
   * @param onRecordChanged Gets the name of a record.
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

  /** Others would take the jobs of this worker as long as this is false. */
  get isRegistered(): boolean {
    return this.has(leaseName(this.worker));
  }

  /** The number of workers, and this one's place among them. */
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

  /** Call this when `isRunning` may have become false for a job. */
  onJobEnded(id: string): void {
    if (this.limiters.has(revokedBarrierName(id))) this.waiter.wake();
  }

  /** @returns when the signal aborts or the cluster closes */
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
    // If this fails, others find out by themselves.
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
    // There may be a new keeper.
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
    // The process of a worker that has not come back may end, and no keeper would notice.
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
        // The others may not get through either.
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
    // A change that is told meanwhile may set it again.
    this.renewMs = Number.POSITIVE_INFINITY;
    this.renewedMs = environment.time.nowMs;
    const keeper = await setEphemeral(held, key, true);
    await held.set(key, { leaseMs: settings.leaseMs, ...keeper, process: ownProcessName() });
    this.term = keeper.term;
    const { nowMs } = environment.time;
    const { heartbeatMs } = this;
    for (const peer of this.workers.values()) {
      peer.silentMs += Math.min(heartbeatMs, nowMs - peer.countedMs);
      peer.countedMs = nowMs;
    }
    this.renewMs = Math.min(this.renewMs, this.renewedMs + heartbeatMs);
  }

  /** Deletes the records of workers that have gone, and lets their jobs out of the gates. */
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

  /** Deletes a worker's record, unless the worker has written again or another one was quicker. */
  private async expireLease(name: string, peer: Peer): Promise<void> {
    const { held } = this.store;
    const key = heldKey(name);
    try {
      await held.delete(key, { ifVersion: peer.version });
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_CONTEXT_STALE')) throw error;
      // After a kill the record may get a new version that no watch tells of. That looks like a renewal, so the
      // worker's silence counts anew.
      const { value, version } = await held.entry(key);
      const isUnreported = value !== undefined && this.workers.get(name) === peer;
      if (isUnreported) this.onChange({ key, value, version });
    }
  }
}
