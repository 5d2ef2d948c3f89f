/**
 * Writes that a killed process has left: they reached some of their copies, and their callers got no
 * answer. Such a write takes effect before the next process tells anybody of its item,
 * or never.
 *
 * So an item is read from all its owners at first. The newest write that they have goes to more than
 * half of them. If an owner cannot answer, nobody knows what it has. Then the item is written anew with
 * a ticket of this process, which beats whatever that owner brings later.
 *
 * Meanwhile the owners of each partition are compared in the background, by the hash trees that they build
 * when they start. Where they have become equal, reads are as quick as ever.
 *
 * Invariant: once a partition is free, no copy of it has a write that most copies lack, unless this
 * process has made it.
 */

import { INTENT_PREFIX, type PartitionId, type RecordKey } from '../../core/base/address.ts';
import { type Backoff, backoffMs } from '../../core/base/backoff.ts';
import type { StepTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import type { Replication } from '../../core/config/replication.ts';
import { isRingletError } from '../../core/errors.ts';
import type { Ring } from '../../core/ring/ring.ts';
import type { Client } from '../client/client.ts';
import type { FoundItem } from './item.ts';
import type { ItemLocation, ItemRequests, TimedSettings } from './item-requests.ts';
import { run, runInBackground, type Steps, sleep, wait } from './steps.ts';

interface InDoubtWritesOptions {
  readonly client: Pick<Client, 'startRepair'>;
  readonly requests: ItemRequests;
  readonly time: StepTime;
  readonly ring: Ring;
  readonly replication: Replication;
  /** A ticket for a write that replaces one with this ticket. */
  readonly nextSequenceNumber: (above: number, settings: TimedSettings) => number;
  /** The settings of requests in the background. */
  readonly settings: () => TimedSettings;
}

/** An owner that has not answered for this long is taken for one that cannot be reached. */
const REPLICA_TIMEOUT_MS = 500;
/** For this time nobody waits for a silent owner again. */
const UNRESPONSIVE_MS = 5000;

/** The backoff between background passes over the unresolved partitions. */
const BACKOFF: Backoff = { firstMs: 100, maxMs: 10_000 };
const COMPARISON_TIMEOUT_MS = 30_000;

export class InDoubtWrites {
  private readonly options: InDoubtWritesOptions;
  /** The partitions that may have any. */
  private readonly partitions = new Set<PartitionId>();
  /** The greatest ticket of earlier processes. */
  private earlierMax = 0;
  private unresponsiveUntilMs = 0;
  private isClosed = false;

  constructor(options: InDoubtWritesOptions) {
    this.options = options;
  }

  /** Call this if an earlier process may have left writes, before any item is read. */
  begin(earlierMax: number): void {
    this.earlierMax = earlierMax;
    const { partitionCount } = this.options.ring;
    for (let id = 0; id < partitionCount; id++) this.partitions.add(id as PartitionId);
    runInBackground(this.compareAll());
  }

  get mayExist(): boolean {
    return this.partitions.size > 0;
  }

  mayBeIn(partition: PartitionId): boolean {
    return this.partitions.has(partition);
  }

  /** Ends the work in the background. */
  close(): void {
    this.isClosed = true;
  }

  /**
   * Reads an item from all its owners. @returns `null` if one of them does not answer
   */
  *readAllReplicas(location: ItemLocation, settings: TimedSettings): Steps<FoundItem | null> {
    const { requests, time } = this.options;
    const { nowMs } = time;
    if (nowMs < this.unresponsiveUntilMs) return null;
    const endMs = Math.min(nowMs + REPLICA_TIMEOUT_MS, (nowMs + settings.endMs) / 2);
    try {
      // An excused owner has no acknowledged write that the others lack, but it may have a leftover.
      const found = yield* requests.readAllReplicas(location, {
        ...settings,
        endMs,
        countsExcused: true,
      });
      // If no owner has a record of the item, none can turn up later.
      return found.sequenceNumber === 0 ? { ...found, isOnMajority: true } : found;
    } catch (error) {
      if (!isTransient(error) && !isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      if (time.nowMs >= endMs) this.unresponsiveUntilMs = time.nowMs + UNRESPONSIVE_MS;
      return null;
    }
  }

  /** Reads an item for the caller that has its key. The result stays true until the next change. */
  *resolve(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const { requests, nextSequenceNumber, time } = this.options;
    const fromAll = yield* this.readAllReplicas(location, settings);
    const found = fromAll ?? (yield* requests.read(location, settings));
    // Nothing that an owner may still bring is newer than a write of this process.
    const isNewest = fromAll !== null || found.sequenceNumber > this.earlierMax;
    if (isNewest && found.isOnMajority) return found;
    if (isNewest) return yield* requests.store(location, found, found.context, settings);
    const { value, context } = found;
    const sequenceNumber = nextSequenceNumber(found.sequenceNumber, settings);
    const expiresMs = value === null ? Math.ceil(time.wallMs) : found.expiresMs;
    return yield* requests.store(location, { value, expiresMs, sequenceNumber }, context, settings);
  }

  private *compareAll(): Steps<void> {
    for (let retryCount = 0; ; retryCount++) {
      for (const partition of [...this.partitions]) {
        if (this.isClosed) return;
        if (yield* this.compare(partition)) this.partitions.delete(partition);
      }
      if (this.partitions.size === 0) return;
      yield* sleep(this.options.time, backoffMs(BACKOFF, retryCount), true);
    }
  }

  /**
   * @returns true if all owners of the partition have the same. A record that is damaged in all its
   * copies does not count: it can bring no write back, and whoever reads it gets an error.
   */
  private *compare(partition: PartitionId): Steps<boolean> {
    const { client, replication, requests, settings } = this.options;
    const timeoutMs = COMPARISON_TIMEOUT_MS;
    const request = {
      partition,
      replicationFactor: replication.n,
      prefix: '',
      isThorough: false,
      timeoutMs,
      signal: null,
    };
    const isDone = yield* wait<boolean>((onDone) =>
      client.startRepair(
        request,
        ({ status }) => onDone(status === 'done' || status === 'damaged'),
        () => onDone(false),
      ),
    );
    if (isDone) return true;
    // The node may not own the partition any more. It tells that to those who ask it for an item.
    const location = { partition, recordKey: INTENT_PREFIX as RecordKey };
    yield* wait<void>((onDone) =>
      run(
        requests.read(location, settings()),
        () => onDone(),
        () => onDone(),
      ),
    );
    return false;
  }
}
