/**
 * The quorum reads and writes of single items that the sequencer sends to the nodes, including
 * retries. Only the caller that holds a key's lock may write its item.
 *
 * Invariants:
 *
 * 1. Writes are idempotent, because the sequence number identifies a repeated write.
 * 2. A write that fails with a definite error is not stored, and never will be.
 */

import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import { type Backoff, backoffMs } from '../../core/base/backoff.ts';
import { NO_BYTES } from '../../core/base/bytes.ts';
import type { StepTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { EMPTY_VECTOR } from '../../core/clock/version-vector.ts';
import { isRingletError, type RingletError } from '../../core/errors.ts';
import type {
  Client,
  ClientPutResult,
  ClientWrite,
  GetResult,
  RequestSettings,
} from '../client/client.ts';
import { type FoundItem, findItem, headOf, type ItemWrite } from './item.ts';
import { type Steps, sleep, wait } from './steps.ts';

/** The partition and record key of an item. */
export interface ItemLocation {
  readonly partition: PartitionId;
  readonly recordKey: RecordKey;
}

/** The settings of an operation that consists of several requests with one deadline. */
export interface TimedSettings extends RequestSettings {
  readonly caller: string;
  /** The deadline of the entire operation, on the monotonic clock. */
  readonly endMs: number;
}

/** The backoff between retries of a failed write. */
const BACKOFF: Backoff = { firstMs: 2, maxMs: 250 };

export class ItemRequests {
  private readonly client: Pick<Client, 'startGet' | 'startPut' | 'ring'>;
  private readonly time: StepTime;
  /**
   * The coordinator of the last write in each partition. The next write prefers the same node,
   * because that node is close. Each additional coordinator would also add an entry to a record's
   * version vector.
   */
  private readonly coordinators: (ActorAddress | undefined)[] = [];

  constructor(client: ItemRequests['client'], time: StepTime) {
    this.client = client;
    this.time = time;
  }

  /**
   * Reads an item from R replicas. If one of those nodes has lost records, the item is read from
   * all replicas instead. The latest write may then survive on only a single node.
   */
  *read(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const found = yield* this.get(location, settings);
    if (found.isWhole) return findItem(found.record, found.isAgreed);
    return yield* this.readAllReplicas(location, settings);
  }

  /**
   * Reads an item from all replica nodes. By default, it skips nodes that are excluded from quorums
   * after a disk failure, because the others also have their acknowledged writes.
   */
  *readAllReplicas(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const count = Math.min(settings.replication.n, this.client.ring.members.length);
    return yield* this.readReplicas(location, count, settings);
  }

  /** Reads an item from `count` replica nodes. */
  *readReplicas(location: ItemLocation, count: number, settings: TimedSettings): Steps<FoundItem> {
    const replication = { ...settings.replication, r: count };
    const { record, isAgreed } = yield* this.get(location, { ...settings, replication });
    return findItem(record, isAgreed);
  }

  private *get({ partition, recordKey }: ItemLocation, settings: TimedSettings): Steps<GetResult> {
    const own = this.remaining(settings);
    return yield* wait<GetResult>((onDone, onFailed) =>
      this.client.startGet(partition, recordKey, 'quorum', own, onDone, onFailed),
    );
  }

  /**
   * Writes the result of a read back to a majority of the replicas, unless it is already there, so
   * that every later read sees it or a newer write.
   */
  *writeBack(location: ItemLocation, found: FoundItem, settings: TimedSettings): Steps<void> {
    const isNothing = found.sequenceNumber === 0;
    if (!found.isOnMajority && !isNothing) {
      yield* this.store(location, found, found.context, settings);
    }
  }

  /** Ensures that a majority stores this write or a newer one. */
  *ensureStored(location: ItemLocation, write: ItemWrite, settings: TimedSettings): Steps<void> {
    const found = yield* this.read(location, settings);
    if (found.sequenceNumber >= write.sequenceNumber)
      yield* this.writeBack(location, found, settings);
    else yield* this.store(location, write, found.context, settings);
  }

  /**
   * Completes an in-doubt write by ensuring that a majority stores it. Call this before any newer
   * write of the item. A corrupt record then cannot have held anything newer, so it is safe to
   * overwrite.
   *
   * @param context The context of the first attempt.
   */
  *completeInDoubt(
    location: ItemLocation,
    write: ItemWrite,
    context: FoundItem['context'],
    settings: TimedSettings,
  ): Steps<void> {
    try {
      yield* this.ensureStored(location, write, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
      yield* this.store(location, write, context, settings);
    }
  }

  /**
   * Writes an item to W replicas. If the outcome is unknown, it retries until the deadline, or
   * until the nodes have this write or a newer one. A definite failure is not retried, except for
   * RINGLET_CONTEXT_UNKNOWN_DOT, after which the next attempt reads a new context.
   *
   * @param context The versions that the write replaces. See {@link FoundItem}.
   */
  *store(
    location: ItemLocation,
    write: ItemWrite,
    context: FoundItem['context'],
    settings: TimedSettings,
  ): Steps<FoundItem> {
    try {
      return yield* this.put(location, write, context, settings);
    } catch (error) {
      return yield* this.storeAgain(error, location, write, settings);
    }
  }

  /**
   * Retries a failed write with exponential backoff, reading the item before each attempt.
   *
   * @param failure The error of the first attempt.
   */
  private *storeAgain(
    failure: unknown,
    location: ItemLocation,
    write: ItemWrite,
    settings: TimedSettings,
  ): Steps<FoundItem> {
    let newest = write;
    let error = failure;
    let reason: RingletError | null = null;
    for (let retryCount = 0; ; retryCount++) {
      const delayMs = backoffMs(BACKOFF, retryCount);
      if (!isRingletError(error)) throw error;
      this.coordinators[location.partition] = undefined;
      // Once an attempt may have been stored, a later definite error must not replace its
      // indefinite one.
      if (reason === null || reason.definite) reason = error;
      const mayRetry = isUnknownDot(error) || (!reason.definite && isTransient(error));
      if (!mayRetry || this.time.nowMs + delayMs >= settings.endMs) throw reason;
      yield* sleep(this.time, delayMs);
      try {
        const found = yield* this.read(location, settings);
        if (found.sequenceNumber >= newest.sequenceNumber) {
          if (found.isOnMajority) return found;
          newest = found;
        }
        return yield* this.put(location, newest, found.context, settings);
      } catch (next) {
        error = next;
      }
    }
  }

  private *put(
    { partition, recordKey }: ItemLocation,
    write: ItemWrite,
    context: FoundItem['context'],
    settings: TimedSettings,
  ): Steps<FoundItem> {
    const { sequenceNumber, value, expiresMs } = write;
    const sent: ClientWrite = {
      head: headOf(write),
      value: value ?? NO_BYTES,
      context: context ?? EMPTY_VECTOR,
      isReplacing: context === null,
      // The sequence number makes a repeated write harmless. A write without a context is the
      // exception, because a delayed duplicate could replace a newer write.
      isRepeatable: context !== null,
      preferred: context === null ? 'first' : (this.coordinators[partition] ?? null),
      lastWriterWins: false,
      expiresMs,
    };
    const own = this.remaining(settings);
    const stored = yield* wait<ClientPutResult>((onDone, onFailed) =>
      this.client.startPut(partition, recordKey, sent, own, onDone, onFailed),
    );
    this.coordinators[partition] = stored.coordinator;
    return { sequenceNumber, value, expiresMs, context: stored.context, isOnMajority: true };
  }

  /** Returns the settings for the next request, with the time until the deadline as its timeout. */
  remaining(settings: TimedSettings): RequestSettings {
    const leftMs = settings.endMs - this.time.nowMs;
    // If less than a millisecond of the timeout has elapsed, the settings are reused to avoid a
    // copy.
    if (leftMs > settings.timeoutMs - 1) return settings;
    return { ...settings, timeoutMs: Math.max(1, leftMs) };
  }
}

/**
 * True if a coordinator rejected a write's context. This happens if the context includes a write
 * that the coordinator made and has since lost. A retry with a new context then succeeds.
 */
function isUnknownDot(error: unknown): boolean {
  return isRingletError(error, 'RINGLET_CONTEXT_UNKNOWN_DOT');
}
