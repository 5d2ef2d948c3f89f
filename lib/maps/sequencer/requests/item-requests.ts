/**
 * The quorum reads and writes of single items that the sequencer sends to the nodes, including
 * retries. Only the caller that holds a key's lock may write its item.
 *
 * Invariants:
 *
 * 1. Writes are idempotent, because the sequence number identifies a repeated write.
 * 2. A write that fails with a definite error is not stored, and never will be.
 */

import type {
  Client,
  ClientPutResult,
  GetResult,
  RequestSettings,
  ScanResult,
} from '../../../client/client.ts';
import { LostKeys } from '../../../client/lost-keys.ts';
import type { SequencedWrite } from '../../../client/request.ts';
import type { ScannedRecord } from '../../../client/scans/live-records.ts';
import { countRequest, type Scan } from '../../../client/scans/scan.ts';
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { type Backoff, backoffMs } from '../../../core/base/backoff.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { ALL_REPLICAS, type Quorum } from '../../../core/base/quorum-size.ts';
import { all, type Begin, run, type Steps, sleep, wait } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { isTransient } from '../../../core/base/transient.ts';
import { encodeRewrite, encodeSequencedRecord } from '../../../core/clock/sequenced-record.ts';
import { counterOf, SEQUENCER } from '../../../core/clock/version-vector.ts';
import { isRingletError, type RingletError } from '../../../core/errors.ts';
import { preferenceList } from '../../../core/ring/preference-lists.ts';
import {
  type FoundItem,
  findItem,
  type ItemLocation,
  type ItemWrite,
  type LocatedWrite,
} from '../../contract/format/item.ts';
import { Semaphore } from './semaphore.ts';
import type { TimedSettings } from './timed-settings.ts';

/** Scans the records on a majority of the nodes. It uses no cache, and waits for no lock. */
export type ScanRecords = (scan: Scan, settings: RequestSettings) => Batches<ScannedRecord>;

/** The backoff between retries of a failed write. */
const BACKOFF: Backoff = { firstMs: 2, maxMs: 250 };

/** A write gives up after this many retries if replica nodes reject it for lack of space. */
const FULL_DISK_RETRY_COUNT = 4;

/** The disk counts as full for this long after such a write. */
const FULL_DISK_MS = 2000;

/** The index entries in flight may fill a quarter of the smallest default queue of a client. */
const ENTRY_COUNT_MAX = 4096;
/** The number of entries of one item that are written concurrently. */
const ENTRY_GROUP_COUNT_MAX = 1024;

export class ItemRequests {
  private readonly client: Pick<Client, 'startGet' | 'startPut' | 'startScan' | 'ring'> &
    Partial<Pick<Client, 'lostKeys'>>;
  private readonly time: StepTime;
  /** Backpressure for the writes of index entries. The items of a bulk operation wait behind all others. */
  readonly entryWindow: Semaphore;
  readonly lostKeys: LostKeys;
  /** Is called whenever a majority has acknowledged a write, before its caller resumes. */
  onStored: (key: RecordKey, sequenceNumber: number) => void = () => {};
  private diskFullMs = Number.NEGATIVE_INFINITY;

  constructor(client: ItemRequests['client'], time: StepTime) {
    this.client = client;
    this.time = time;
    this.lostKeys = client.lostKeys ?? new LostKeys();
    this.entryWindow = new Semaphore(time, {
      countMax: ENTRY_COUNT_MAX,
      event: 'entries',
      isPatient: ({ isBatched }) => isBatched === true,
    });
  }

  /** True if a write has recently failed because of a full disk, whatever its error code was. */
  get isDiskFull(): boolean {
    return this.time.nowMs < this.diskFullMs + FULL_DISK_MS;
  }

  /** Returns true if an operation that had to write may have failed because of a full disk. */
  isOfFullDisk(error: unknown): boolean {
    return isRingletError(error, 'RINGLET_DISK_FULL') || (this.isDiskFull && isTransient(error));
  }

  /** Reads an item from R replicas. */
  *read(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    try {
      const found = (yield this.get(location, settings)) as GetResult;
      return findItem(found.record, found.isAgreed);
    } catch (error) {
      this.lostKeys.onReadFailed(location.recordKey, error);
      throw error;
    }
  }

  /** Works like {@link read}, but returns the merged record. */
  *readRecord(location: ItemLocation, settings: TimedSettings): Steps<Uint8Array | null> {
    return (yield* wait(this.get(location, settings))).record;
  }

  /**
   * Reads an item from all replica nodes. By default, it skips nodes that are excluded from quorums
   * after a disk failure, because the others also have their acknowledged writes.
   */
  *readAllReplicas(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    return yield* this.readReplicas(location, ALL_REPLICAS, settings);
  }

  /** Reads an item from `count` replica nodes. */
  *readReplicas(location: ItemLocation, count: Quorum, settings: TimedSettings): Steps<FoundItem> {
    const replication = { ...settings.replication, r: count };
    return yield* this.read(location, { ...settings, replication });
  }

  /**
   * Reads an item from each replica node separately. A result is `null` if that node has lost data
   * or had to consult another one.
   */
  *readEachReplica(location: ItemLocation, settings: TimedSettings): Steps<(ItemWrite | null)[]> {
    const { ring } = this.client;
    const replication = { ...settings.replication, r: 1, pr: 0 };
    const own = { ...settings, replication, readsOnlyNodes: true };
    const owners = preferenceList(ring, location.partition, replication.n);
    const writes: (ItemWrite | null)[] = [];
    for (const { id, address } of ring.members.filter((one) => owners.includes(one.address))) {
      const found = yield* wait(this.get(location, { ...own, coordinatorId: id }));
      const isOwn = found.isAgreed && found.replicaCount === 1 && found.preferred === address;
      writes.push(isOwn ? findItem(found.record, false) : null);
    }
    return writes;
  }

  /** Succeeds if a majority of the replica nodes responds in each partition of some writes. */
  *probePartitions(writes: readonly LocatedWrite[], settings: TimedSettings): Steps<void> {
    const byPartition = new Map(writes.map(({ location }) => [location.partition, location]));
    yield* all(Array.from(byPartition.values(), (location) => this.probe(location, settings)));
  }

  /** Reads the key after an item, because the item may be large. */
  private *probe({ partition, recordKey }: ItemLocation, settings: TimedSettings): Steps<void> {
    const next = { partition, recordKey: keyAfter(recordKey) };
    try {
      yield* wait(this.get(next, { ...settings, readsOnlyNodes: true }));
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    }
  }

  /** Returns true if R replicas agree that an item exists. None of them reads its value. */
  *existsOnMajority(
    { partition, recordKey }: ItemLocation,
    settings: TimedSettings,
  ): Steps<boolean> {
    const slice = {
      partitions: [partition],
      from: recordKey,
      to: keyAfter(recordKey),
      countMax: 1,
    };
    const wanted = countRequest(slice, this.time.wallMs);
    const { count } = yield* wait<ScanResult>((onDone, onFailed) =>
      this.client.startScan(wanted, this.remaining(settings), onDone, onFailed),
    );
    return count === 1;
  }

  private get({ partition, recordKey }: ItemLocation, settings: TimedSettings): Begin<GetResult> {
    const own = this.remaining(settings);
    return (onDone, onFailed) =>
      this.client.startGet(partition, recordKey, 'quorum', own, onDone, onFailed);
  }

  /**
   * Writes the result of a read back to a majority of the replicas, unless it is already there, so
   * that every later read sees it or a newer write.
   */
  *writeBack(location: ItemLocation, found: FoundItem, settings: TimedSettings): Steps<void> {
    const isNothing = found.sequenceNumber === 0;
    if (found.isOnMajority || isNothing) return;
    try {
      yield* this.store(location, found, settings);
    } catch (error) {
      if (!this.isOfFullDisk(error)) throw error;
      // A replica that the read did not ask may complete the majority.
      const all = yield* this.readAllReplicas(location, settings);
      if (!all.isOnMajority || all.sequenceNumber !== found.sequenceNumber) throw error;
    }
  }

  /**
   * Ensures that a majority stores this write or a newer one. Unlike {@link store}, it fails if the
   * record is corrupt, because that record may have held a newer write.
   */
  *ensureStored(location: ItemLocation, write: ItemWrite, settings: TimedSettings): Steps<void> {
    const found = yield* this.read(location, settings);
    if (found.sequenceNumber >= write.sequenceNumber)
      yield* this.writeBack(location, found, settings);
    else yield* this.store(location, write, settings);
  }

  /**
   * Writes an item to a majority of its replicas, each of which keeps it unless it has a newer write.
   * If the outcome is unknown, the write is retried with backoff until the deadline. A definite
   * failure is not retried, and a full disk ends the retries early.
   *
   * @returns The write's sequence number, or a higher one if the nodes reported a newer write.
   */
  *store(location: ItemLocation, write: ItemWrite, settings: TimedSettings): Steps<number> {
    const sent = encodeWrite(write, settings);
    let result: ClientPutResult;
    try {
      // Every write takes this path, so it yields directly instead of creating a `wait` coroutine.
      result = (yield this.attempt(location, sent, settings)) as ClientPutResult;
    } catch (error) {
      result = yield* this.retry(location, sent, settings, error);
    }
    this.onStored(location.recordKey, sent.sequenceNumber);
    const { context } = result;
    return Math.max(sent.sequenceNumber, context === null ? 0 : counterOf(context, SEQUENCER));
  }

  /**
   * Works like {@link store} for any number of index entries that get the same write.
   *
   * @throws The first error, once all started writes have settled.
   */
  *storeAll(
    locations: readonly ItemLocation[],
    write: ItemWrite,
    settings: TimedSettings,
  ): Steps<void> {
    if (locations.length === 0) return;
    const sent = encodeWrite(write, settings);
    yield* this.writeEntries(locations, settings, (group) =>
      wait(this.putAll(group, () => sent, settings)),
    );
  }

  /** Waits for room in the entry window, and then writes the entries of one item in consecutive groups. */
  writeEntries<Entry>(
    entries: readonly Entry[],
    settings: TimedSettings,
    writeGroup: (group: readonly Entry[]) => Steps<unknown>,
  ): Steps<void> {
    return this.entryWindow.run(entries.length, settings, () => inGroups(entries, writeGroup));
  }

  /** Works like {@link store} for several concurrent writes, and throws once all have settled. */
  *storeEach(
    writes: readonly { readonly location: ItemLocation; readonly write: ItemWrite }[],
    settings: TimedSettings,
  ): Steps<void> {
    if (writes.length === 0) return;
    const locations = writes.map(({ location }) => location);
    const sent = writes.map(({ write }) => encodeWrite(write, settings));
    yield this.putAll(locations, (index) => sent[index]!, settings);
  }

  /** Sends one or more writes, and starts a coroutine only for a key that needs a retry. */
  private putAll(
    locations: readonly ItemLocation[],
    writeAt: (index: number) => SequencedWrite,
    settings: TimedSettings,
  ): Begin<unknown> {
    const own = this.remaining(settings);
    return (onDone, onFailed) => {
      let leftCount = locations.length;
      let failure: { readonly error: unknown } | null = null;
      const end = (): void => {
        if (--leftCount > 0) return;
        if (failure === null) onDone(undefined);
        else onFailed(failure.error);
      };
      for (let index = 0; index < locations.length; index++) {
        const location = locations[index]!;
        const sent = writeAt(index);
        const onStored = (): void => {
          this.onStored(location.recordKey, sent.sequenceNumber);
          end();
        };
        this.client.startPut(location.partition, location.recordKey, sent, own, onStored, (first) =>
          run(this.retry(location, sent, settings, first), onStored, (error) => {
            failure ??= { error };
            end();
          }),
        );
      }
    };
  }

  private attempt(
    { partition, recordKey }: ItemLocation,
    sent: SequencedWrite,
    settings: TimedSettings,
  ): Begin<ClientPutResult> {
    this.lostKeys.onWrite(recordKey);
    return (onDone, onFailed) =>
      this.client.startPut(partition, recordKey, sent, this.remaining(settings), onDone, onFailed);
  }

  /** Continues a write whose first attempt has failed. */
  private *retry(
    location: ItemLocation,
    sent: SequencedWrite,
    settings: TimedSettings,
    firstError: unknown,
  ): Steps<ClientPutResult> {
    let reason: RingletError | null = null;
    let error = firstError;
    for (let retryCount = 0; ; retryCount++) {
      if (!isRingletError(error)) throw error;
      // Once an attempt may have been stored, a later definite error must not replace its
      // indefinite one.
      reason ??= error;
      const staysFull =
        isRingletError(error.cause, 'RINGLET_DISK_FULL') &&
        (this.isDiskFull || retryCount >= FULL_DISK_RETRY_COUNT);
      if (error.code === 'RINGLET_DISK_FULL' || staysFull) {
        this.diskFullMs = this.time.nowMs;
        throw reason;
      }
      const delayMs = backoffMs(BACKOFF, retryCount);
      const mayRetry = !reason.definite && isTransient(error) && !settings.signal?.aborted;
      if (!mayRetry || this.time.nowMs + delayMs >= settings.endMs) throw reason;
      yield* sleep(this.time, delayMs);
      try {
        return yield* wait(this.attempt(location, sent, settings));
      } catch (next) {
        error = next;
      }
    }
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

function encodeWrite(
  write: ItemWrite & Pick<FoundItem, 'rewriteOf'>,
  { replication: { n } }: TimedSettings,
): SequencedWrite {
  const { sequenceNumber, rewriteOf } = write;
  const record =
    rewriteOf === undefined ? encodeSequencedRecord(write, n) : encodeRewrite(write, rewriteOf, n);
  return { record, sequenceNumber };
}

function* inGroups<Entry>(
  entries: readonly Entry[],
  write: (group: readonly Entry[]) => Steps<unknown>,
): Steps<void> {
  for (let start = 0; start < entries.length; start += ENTRY_GROUP_COUNT_MAX)
    yield* write(entries.slice(start, start + ENTRY_GROUP_COUNT_MAX));
}
