/**
 * Reads and writes single items, for one caller at a time: the one that has their key.
 *
 * Invariants:
 * 1. Writing an item again does no harm, because its ticket says that it is the same write.
 * 2. A write that fails as definite is not stored, and never will be.
 */

import type { ActorAddress, PartitionId, RecordKey } from '../../core/base/address.ts';
import { type Backoff, backoffMs } from '../../core/base/backoff.ts';
import { NO_BYTES } from '../../core/base/bytes.ts';
import type { StepTime } from '../../core/base/time.ts';
import { isTransient } from '../../core/base/transient.ts';
import { NOTHING } from '../../core/clock/version-vector.ts';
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

/** Where an item is stored. */
export interface ItemLocation {
  readonly partition: PartitionId;
  readonly recordKey: RecordKey;
}

/** The settings of a request that is made of several. */
export interface TimedSettings extends RequestSettings {
  readonly caller: string;
  /** When the time of all of them is over. */
  readonly endMs: number;
}

/** The backoff between retries of a failed write. */
const BACKOFF: Backoff = { firstMs: 2, maxMs: 250 };

export class ItemRequests {
  private readonly client: Pick<Client, 'startGet' | 'startPut' | 'ring'>;
  private readonly time: StepTime;
  /**
   * For each partition the node that took the last write. It takes the next one too, because it is near,
   * and because a record that several nodes write to needs an entry for each of them.
   */
  private readonly coordinators: (ActorAddress | undefined)[] = [];

  constructor(client: ItemRequests['client'], time: StepTime) {
    this.client = client;
    this.time = time;
  }

  /**
   * Reads an item from R nodes. If some of them have lost records, all owners must answer: one of the
   * others may have the only copy of the last write.
   */
  *read(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const found = yield* this.get(location, settings);
    if (found.isWhole) return findItem(found.record, found.isAgreed);
    return yield* this.readAllReplicas(location, settings);
  }

  /** Reads an item from all its owners, except those that are excused: others have all their writes. */
  *readAllReplicas(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const count = Math.min(settings.replication.n, this.client.ring.members.length);
    return yield* this.readReplicas(location, count, settings);
  }

  /** Reads an item from this many of its owners. */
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

  /** Makes sure that every later read finds what was found, or something newer. */
  *writeBack(location: ItemLocation, found: FoundItem, settings: TimedSettings): Steps<void> {
    const isNothing = found.sequenceNumber === 0;
    if (!found.isOnMajority && !isNothing) {
      yield* this.store(location, found, found.context, settings);
    }
  }

  /** Makes sure that a write is stored, unless there is a newer one. */
  *ensureStored(location: ItemLocation, write: ItemWrite, settings: TimedSettings): Steps<void> {
    const found = yield* this.read(location, settings);
    if (found.sequenceNumber >= write.sequenceNumber)
      yield* this.writeBack(location, found, settings);
    else yield* this.store(location, write, found.context, settings);
  }

  /**
   * Completes an in-doubt write before any newer one is made. A corrupt record is overwritten, because it
   * cannot have held anything newer.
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
   * Writes to W nodes. If nobody knows whether the write was stored, this tries again while there is
   * time, until the nodes have it or a newer one. A definite failure ends it at once, except for
   * RINGLET_CONTEXT_UNKNOWN_DOT: the next attempt replaces what it has read anew.
   *
   * @param context What the write replaces: see {@link FoundItem}.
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

  /** @param failure Of the first attempt. */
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
      // After an attempt that may have been stored, a later refusal says nothing about it.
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
      context: context ?? NOTHING,
      isReplacing: context === null,
      // Its ticket tells that it is the same write. One that replaces everything could replace a
      // newer one, if it comes late.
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

  /** The settings of the next request: it has the time that is left. */
  remaining(settings: TimedSettings): RequestSettings {
    const leftMs = settings.endMs - this.time.nowMs;
    // The first request has all of it, but for some microseconds.
    if (leftMs > settings.timeoutMs - 1) return settings;
    return { ...settings, timeoutMs: Math.max(1, leftMs) };
  }
}

/** A coordinator found out that it had forgotten a write. Another attempt succeeds. */
function isUnknownDot(error: unknown): boolean {
  return isRingletError(error, 'RINGLET_CONTEXT_UNKNOWN_DOT');
}
