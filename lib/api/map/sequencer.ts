/**
 * The sequencer, which makes map operations atomic and linearizable on top of the eventually
 * consistent nodes.
 *
 * Every change of a cluster's maps goes through one sequencer, whichever thread or process requests
 * it. Only one process at a time holds the lock of the data directory, so the nodes need no
 * consensus protocol. A change has these steps:
 *
 * 1. Lock the keys in memory. Changes of the same key wait in a queue. Those that have waited
 *    together are applied in order and share one write (`combining/change-combiner.ts`).
 * 2. Complete any earlier write of these keys whose outcome is unknown (`unfinished-changes.ts`).
 * 3. For {@link Sequencer.change}, read the items from the cache or from a majority, and let the
 *    caller decide on their new values. {@link Sequencer.set} writes unconditionally, and normally
 *    skips the read.
 * 4. Assign the write a sequence number that is greater than all earlier ones
 *    (`sequence-numbers.ts`).
 * 5. Store the write on a majority of the replicas (`change-writer.ts`), and release the locks. A
 *    change of several keys is first stored as one intent record, which makes it atomic across a
 *    crash.
 *
 * A read takes no lock, unless the item has an unfinished change, may have an in-doubt write from
 * an earlier process, or has a newest write that is not yet on a majority
 * (`linearizable-reads.ts`). The first request of a process waits for crash recovery (`recovery.ts`).
 *
 * An operation whose client is cut off by a network partition fails before it takes any lock
 * (`lib/api/client/location-router.ts`).
 *
 * Invariants:
 *
 * 1. The write with the highest sequence number is the newest, whichever messages were lost or
 *    delayed.
 * 2. A write whose outcome is unknown is completed before the next change of its key decides
 *    anything. No caller sees a value that later turns out never to have been written.
 * 3. A read returns only a write that a majority of the replicas holds, so later reads see that
 *    write or a newer one.
 * 4. Once an item has been read, only the writes of this process change it (see
 *    {@link InDoubtWrites}).
 */

import { INTENT_PREFIX, type RecordKey } from '../../core/base/address.ts';
import { callName } from '../../core/base/check.ts';
import { bytes } from '../../core/base/codecs.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import { mapList } from '../../core/base/map-list.ts';
import type { StepTime } from '../../core/base/time.ts';
import { EMPTY_VECTOR } from '../../core/clock/version-vector.ts';
import type { Limits } from '../../core/config/limits.ts';
import type { Replication } from '../../core/config/replication.ts';
import { asDefinite, type ErrorCode, isRingletError, RingletError } from '../../core/errors.ts';
import { partitionOf, type Ring } from '../../core/ring/ring.ts';
import type { Client, RequestSettings } from '../client/client.ts';
import { closedError, TIMEOUT_ADVICE } from '../client/request-errors.ts';
import { AppliedIntents } from './applied-intents.ts';
import type { CacheSupport } from './cache-support.ts';
import { ChangeWriter } from './change-writer.ts';
import { ChangeCombiner } from './combining/change-combiner.ts';
import { InDoubtReadQueue } from './in-doubt-read-queue.ts';
import { InDoubtWrites } from './in-doubt-writes.ts';
import { type Indexer, ItemIndexes } from './index/item-indexes.ts';
import { indexerOf } from './index/value-indexer.ts';
import { IntentRecords } from './intent-records.ts';
import { type FoundItem, type Item, itemAt, NO_ITEM, removalWith, writeAsItem } from './item.ts';
import { BULK_UPDATE, type Decide, type Decision, type NewValue, writeOf } from './item-change.ts';
import { type ItemLocation, ItemRequests, type TimedSettings } from './item-requests.ts';
import { LatestWrites } from './latest-writes.ts';
import { LinearizableReads } from './linearizable-reads.ts';
import { OutageTracker } from './outage-tracker.ts';
import { majorityOf } from './quorum.ts';
import { Recovery } from './recovery.ts';
import { SequenceNumbers } from './sequence-numbers.ts';
import { all, awaited, type Scope, type Steps, wait } from './steps.ts';
import type { LocatedWrite } from './transaction.ts';
import { UnfinishedChanges } from './unfinished-changes.ts';
import { ChangeFeed, type WrittenItem } from './watch/change-feed.ts';

export interface SequencerEnvironment {
  /**
   * The client that sends requests to the nodes. Its `recall` checks whether a read may be served
   * from the sequencer's cache of latest writes. Without that method, reads never use the cache.
   */
  readonly client: Pick<
    Client,
    | 'startGet'
    | 'startPut'
    | 'startScan'
    | 'startRepair'
    | 'ring'
    | 'outageCount'
    | 'lastOutageOf'
    | 'minorityError'
  > &
    Partial<
      Pick<
        Client,
        | 'recall'
        | 'readCounts'
        | 'mayRecall'
        | 'drainWrites'
        | 'collectedExpiryMs'
        | 'takeCollectedExpiryMs'
        | 'zoneRoundTripMs'
      >
    >;
  readonly time: StepTime;
  readonly ring: Ring;
  readonly replication: Replication;
  readonly limits: Pick<
    Limits,
    'clientHeldCountMax' | 'clientHeldBytesMax' | 'keyBytesMax' | 'watchBytesMax'
  >;
  /** False if neither the sequencer nor other processes may cache items. @default true */
  readonly readCache?: boolean;
  /** The size of the cache of latest writes, and the idle time after which a full one is released. */
  readonly itemCache?: { readonly bytesMax: number; readonly idleMs: number };
  /** The async context that identifies the trace of the running code. */
  readonly traceScope?: Scope<unknown>;
  /** Checks whether a map has items from before a sequence number. Without it, every map does. */
  readonly hasOlderItems?: (
    map: string,
    sequenceNumber: number,
    settings: RequestSettings,
  ) => Promise<boolean>;
  /** Lets the simulator count the writes that store several changes. */
  readonly onCombinedWrite?: (itemCount: number) => void;
}

type DecidedWrite = WrittenItem & Pick<NewValue, 'indexer'>;

const BACKGROUND_TIMEOUT_MS = 5000;

/**
 * The timeout for recording a clean shutdown, so that unresponsive nodes cannot delay `close()` for
 * longer.
 */
const CLOSE_TIMEOUT_MS = 500;

/** With this many unfinished changes, new writes are rejected with RINGLET_OVERLOADED. */
const UNFINISHED_COUNT_MAX = 10_000;

export class Sequencer {
  private readonly environment: SequencerEnvironment;
  private readonly queue: KeyQueue;
  private readonly requests: ItemRequests;
  private readonly sequenceNumbers: SequenceNumbers;
  private readonly appliedIntents: AppliedIntents;
  /** Publishes each change to watches after it has taken effect. */
  readonly changes = new ChangeFeed();
  /**
   * The changes that are not known to be completely stored, by item key. Clients in other threads
   * can check through shared memory whether a key is among them.
   */
  readonly unfinished: UnfinishedChanges;
  private readonly writer: ChangeWriter;
  private readonly combiner: ChangeCombiner;
  private readonly latest: LatestWrites;
  private readonly inDoubtWrites: InDoubtWrites;
  private readonly recovery: Recovery;
  readonly reads: LinearizableReads;
  readonly indexes: ItemIndexes;
  /** The indexer for writes that do not provide one, such as writes of raw bytes. */
  private readonly bytesIndexer: Indexer;
  isClosed = false;

  constructor(environment: SequencerEnvironment) {
    const { client, time, ring, replication, limits, itemCache } = environment;
    this.environment = environment;
    this.queue = new KeyQueue({ time, bytesMax: limits.clientHeldBytesMax });
    this.latest = new LatestWrites(client, {
      outages: new OutageTracker(client, replication.n),
      bytesMax: environment.readCache === false ? 0 : itemCache?.bytesMax,
      awaitIdleTimeout: itemCache && (() => time.sleep(itemCache.idleMs, true)),
    });
    this.bytesIndexer = indexerOf(bytes, limits.keyBytesMax);
    this.requests = new ItemRequests(client, time);
    const partition = partitionOf(ring, INTENT_PREFIX);
    const intents = new IntentRecords(client, this.requests, partition);
    const settings = () => this.backgroundSettings(BACKGROUND_TIMEOUT_MS);
    const { requests } = this;
    this.unfinished = new UnfinishedChanges({
      time,
      finish: (location) => this.changeByDeadline([location], () => [null], settings()),
    });
    this.sequenceNumbers = new SequenceNumbers({
      requests,
      time,
      partition,
      replicationFactor: replication.n,
      settings,
    });
    this.appliedIntents = new AppliedIntents({
      time,
      requests,
      sequenceNumbers: this.sequenceNumbers,
      records: intents,
      settings,
      retry: (location, complete) => this.unfinished.completeLater({ location, complete }),
    });
    this.writer = new ChangeWriter({
      client,
      lock: (keys, settings) => this.waitForLocks(keys, settings),
      unlock: (keys) => this.queue.release(keys),
      requests,
      sequenceNumbers: this.sequenceNumbers,
      intents,
      appliedIntents: this.appliedIntents,
      unfinished: this.unfinished,
      latest: this.latest,
      changes: this.changes,
    });
    const nextSequenceNumber = (above: number, settings: TimedSettings) =>
      this.nextSequenceNumber(above, settings);
    this.inDoubtWrites = new InDoubtWrites({
      client,
      requests,
      time,
      ring,
      replication,
      nextSequenceNumber,
      settings,
      onResolved: () => this.indexes.onInDoubtResolved(),
    });
    this.indexes = new ItemIndexes({
      hasOlderItems: async (map, sequenceNumber, timed) =>
        environment.hasOlderItems?.(map, sequenceNumber, requests.remaining(timed)) ?? true,
      collectedExpiryMs: () => this.environment.client.collectedExpiryMs ?? 0,
      takeCollectedExpiryMs: () => this.environment.client.takeCollectedExpiryMs?.() ?? 0,
      isSettled: () => this.isSettled,
      requests,
      ring,
      time,
      partition,
      nextSequenceNumber,
      lock: (key, settings) => this.waitForLocks([key], settings),
      unlock: (key) => this.queue.release([key]),
    });
    this.combiner = new ChangeCombiner({
      time,
      requests,
      queue: this.queue,
      writer: this.writer,
      appliedIntents: this.appliedIntents,
      intentPartition: partition,
      isHealthy: (partition, settings) => client.mayRecall?.(partition, settings) === true,
      mayBeInDoubt: (location) =>
        this.unfinished.has(location.recordKey) || this.inDoubtWrites.mayBeIn(location.partition),
      latest: this.latest,
      indexes: this.indexes,
      changes: this.changes,
      unfinished: this.unfinished,
      sequenceNumbers: this.sequenceNumbers,
      bytesIndexer: this.bytesIndexer,
      current: (location, settings) => this.current(location, settings),
      nextSequenceNumber,
      watchBytesMax: limits.watchBytesMax,
      traceScope: environment.traceScope,
      onCombinedWrite: environment.onCombinedWrite,
    });
    this.recovery = new Recovery({
      time,
      requests,
      indexes: this.indexes,
      sequenceNumbers: this.sequenceNumbers,
      intents,
      inDoubtWrites: this.inDoubtWrites,
      settings,
    });
    this.reads = new LinearizableReads({
      client,
      time,
      requests,
      latest: this.latest,
      unfinished: this.unfinished,
      inDoubtWrites: this.inDoubtWrites,
      inDoubtReads: new InDoubtReadQueue(time, limits.clientHeldCountMax),
      recovery: this.recovery,
      withDeadline: (settings) => this.withDeadline('get', settings, settings.countsWaiting),
      change: (location, ...request) => this.changeByDeadline([location], ...request),
    });
  }

  /**
   * Reads an item linearizably.
   *
   * @throws {RingletError} The same errors as `bucket.get()`.
   */
  read(location: ItemLocation, settings: RequestSettings): Steps<Item> {
    return wait((onDone, onFailed) => this.reads.start(location, settings, { onDone, onFailed }));
  }

  /**
   * Writes an item unconditionally. It reads the old value only if an index or a watch needs it.
   *
   * @param shouldCache Whether to cache the write, so that the item's next change needs no read.
   * Caching costs as much CPU time as all other work for the write in this thread.
   * @returns The sequence number of the write, or 0 if `next.ifConfirmed` prevented it.
   * @throws {RingletError} The same errors as `bucket.put()`.
   */
  *set(
    operation: string,
    location: ItemLocation,
    next: NewValue,
    settings: RequestSettings,
    shouldCache = true,
  ): Steps<number> {
    const { recordKey } = location;
    if (settings.location !== undefined) this.checkReachable(operation, location, settings);
    const keys = [recordKey];
    // 1. Lock the key. The first change of a process also waits for recovery.
    let timed = this.withDeadline(operation, settings);
    if (!this.tryLock(keys)) {
      timed = yield* this.awaitRecovery(timed);
      const request = {
        locations: [location],
        keys,
        action: next,
        settings: timed,
        skipsQueue: false,
      };
      const combined = yield* this.combiner.lockOrApply(request);
      if (combined !== null) return combined[0]!;
    }
    try {
      // 2. Complete an earlier write to the key whose outcome is unknown.
      if (this.unfinished.size > 0) yield* this.unfinished.finishFirst(recordKey, timed);
      // 3. Read the old value if watches must report it, or if its index entries must be removed.
      const indexed = this.indexes.of(recordKey);
      const needsOldValue = indexed !== null || this.changes.isWatched(recordKey);
      let found = next.isNew === true ? NO_ITEM : null;
      if (found === null && needsOldValue)
        found = this.latest.take(recordKey) ?? (yield* this.currentUnlessCorrupt(location, timed));
      if (next.ifConfirmed === true && !(yield* this.confirmExists(location, found, timed)))
        return 0;
      const seenMs = this.environment.time.wallMs;
      this.latest.forget(recordKey);
      for (let above = found?.sequenceNumber ?? 0; ; ) {
        // 4. Assign a sequence number greater than all earlier ones, which makes this the newest
        //    write.
        const write = writeOf(next, this.nextSequenceNumber(above, timed), seenMs);
        // 5. Store the write on a majority.
        const removeObsolete =
          indexed &&
          (yield* this.indexes.add(
            location,
            found,
            write,
            next.indexer ?? this.bytesIndexer,
            timed,
          ));
        above = yield* this.writer.store({ location, write, before: found, seenMs }, timed);
        // The item can have a higher number if the record of reserved numbers was lost.
        if (above > write.sequenceNumber) continue;
        if (shouldCache) this.latest.put(location, write);
        removeObsolete?.();
        return write.sequenceNumber;
      }
    } finally {
      // 6. Release the lock, which starts the next change of the key.
      this.queue.release(keys);
    }
  }

  /**
   * Atomically reads items, calls `decide`, and writes the new values. Either all are written or
   * none.
   *
   * @returns The sequence number of each item after the change.
   * @throws {RingletError} The same errors as `bucket.get()` and `bucket.put()`. An error is
   * definite unless the change may still take effect.
   */
  change(
    operation: string,
    locations: readonly ItemLocation[],
    decide: Decide,
    settings: RequestSettings,
  ): Steps<readonly number[]> {
    return this.changeByDeadline(locations, decide, this.withDeadline(operation, settings));
  }

  /**
   * Rejects an operation whose client's location is down, or is cut off from a majority of the replicas.
   *
   * @param item The item to reach, or `null` if the operation has no particular item.
   * @throws {RingletError} RINGLET_UNAVAILABLE
   */
  private checkReachable(
    operation: string,
    item: ItemLocation | null,
    settings: RequestSettings,
  ): void {
    const error = this.environment.client.minorityError(
      operation,
      item?.partition ?? null,
      settings,
    );
    if (error !== null) throw error;
  }

  private *changeByDeadline(
    locations: readonly ItemLocation[],
    decide: Decide,
    settings: TimedSettings,
    skipsQueue = false,
  ): Steps<readonly number[]> {
    if (settings.location !== undefined) {
      for (const item of locations) this.checkReachable(settings.caller, item, settings);
    }
    const keys = mapList(locations, ({ recordKey }) => recordKey);
    let timed = settings;
    if (!this.tryLock(keys)) {
      try {
        timed = yield* this.awaitRecovery(settings);
      } catch (error) {
        return yield* this.recovery.changeWithoutWriting(locations, decide, settings, error);
      }
      const request = { locations, keys, action: decide, settings: timed, skipsQueue };
      const combined = yield* this.combiner.lockOrApply(request);
      if (combined !== null) return combined;
    }
    try {
      const cached = keys.length === 1 ? this.latest.take(keys[0]!) : null;
      const found =
        cached === null
          ? yield* all(locations.map((location) => this.current(location, timed)))
          : [cached];
      const seenMs = this.environment.time.wallMs;
      const items = mapList(found, (item) => itemAt(item, seenMs));
      let decision: Decision;
      try {
        const decided = decide(items);
        decision = 'then' in decided ? yield* awaited(decided) : decided;
      } catch (error) {
        // The callback's error may depend on the values that the callback saw. Those values must
        // therefore be on a majority of the replicas before the error is reported.
        yield* this.writeBack(locations, found, timed);
        throw error;
      }
      if (decision.includes(null)) yield* this.writeBack(locations, found, timed);
      let above = 0;
      for (const item of found) above = Math.max(above, item.sequenceNumber);
      for (;;) {
        const writes = this.writesOf(decision, locations, found, seenMs, above, timed);
        const first = writes[0];
        if (first === undefined) return items.map((item) => item.ticket);
        const { sequenceNumber } = first.write;
        const cleanups = this.indexes.isEmpty ? [] : yield* this.addEntries(writes, timed);
        if (writes.length > 1) yield* this.writer.storeAtomically(sequenceNumber, writes, timed);
        else {
          above = yield* this.writer.store(first, timed);
          // A replica that the read did not ask can have a higher number, as in `set`.
          if (above > sequenceNumber) continue;
          if (timed.caller !== BULK_UPDATE) this.latest.put(first.location, first.write);
        }
        for (const remove of cleanups) remove();
        return mapList(items, (item, index) =>
          decision[index] === null ? item.ticket : sequenceNumber,
        );
      }
    } finally {
      this.queue.release(keys);
    }
  }

  /**
   * Converts the new values that a change's callback returned into writes, which all share one
   * sequence number that is greater than `above`.
   */
  private writesOf(
    decision: Decision,
    locations: readonly ItemLocation[],
    found: readonly FoundItem[],
    seenMs: number,
    above: number,
    settings: TimedSettings,
  ): DecidedWrite[] {
    const writes: DecidedWrite[] = [];
    for (let index = 0; index < decision.length; index++) {
      const next = decision[index]!;
      if (next === null) continue;
      const write = writeOf(
        next,
        writes[0]?.write.sequenceNumber ?? this.nextSequenceNumber(above, settings),
        this.environment.time.wallMs,
      );
      const before = found[index]!;
      writes.push({
        location: locations[index]!,
        write,
        before,
        seenMs,
        indexer: next.indexer,
      });
    }
    return writes;
  }

  /**
   * Stores the new index entries of some writes. Returns the functions that remove their obsolete
   * entries.
   */
  private addEntries(
    writes: readonly (Omit<WrittenItem, 'seenMs'> & Pick<NewValue, 'indexer'>)[],
    settings: TimedSettings,
  ): Steps<readonly (() => void)[]> {
    return all(
      mapList(writes, ({ location, before, write, indexer = this.bytesIndexer }) =>
        this.indexes.add(location, before, write, indexer, settings),
      ),
    );
  }

  /**
   * Deletes an item if it has expired, so that watches are notified. Returns the item's resulting
   * state.
   */
  expire(location: ItemLocation): Steps<Item> {
    const settings = this.backgroundSettings(BACKGROUND_TIMEOUT_MS);
    return this.withLock(location, settings, (found, timed) =>
      this.deleteIfExpired(location, found, timed),
    );
  }

  private *deleteIfExpired(
    location: ItemLocation,
    found: FoundItem,
    settings: TimedSettings,
  ): Steps<Item> {
    const { wallMs } = this.environment.time;
    if (found.value === null || found.expiresMs > wallMs) return writeAsItem(found);
    const write = removalWith(this.nextSequenceNumber(found.sequenceNumber, settings), wallMs);
    yield* this.writer.store({ location, write, before: found, seenMs: wallMs }, settings);
    return writeAsItem(write);
  }

  /** Locks an item, reads it, and runs `work` while no other change of the item can run. */
  *withLock<Result>(
    location: ItemLocation,
    settings: RequestSettings,
    work: (found: FoundItem, settings: TimedSettings) => Steps<Result>,
  ): Steps<Result> {
    const keys = [location.recordKey];
    const timed = yield* this.lock(keys, this.withDeadline('map', settings));
    try {
      return yield* work(yield* this.current(location, timed), timed);
    } finally {
      this.queue.release(keys);
    }
  }

  /** Waits until all changes that have started so far are complete. */
  *awaitChanges(settings: RequestSettings): Steps<void> {
    const timed = yield* this.lock([], this.withDeadline('map', settings));
    const keys = this.queue.lockedKeys as readonly RecordKey[];
    yield* all(keys.map((key) => this.passThrough(key, timed)));
    for (const { location } of [...this.unfinished.values()]) {
      yield* this.withLock(location, settings, function* () {});
    }
  }

  private *passThrough(key: RecordKey, settings: TimedSettings): Steps<void> {
    yield* this.waitForLocks([key], settings);
    this.queue.release([key]);
  }

  /**
   * True if a write to the item may already be stored, although {@link changes} has not published
   * it yet.
   */
  isChanging(key: RecordKey): boolean {
    return this.queue.isLocked(key) || this.unfinished.has(key);
  }

  /** Returns the interface through which the caches of other processes follow the items. */
  cacheSupport(): CacheSupport {
    const settings = this.backgroundSettings(BACKGROUND_TIMEOUT_MS);
    return {
      bytesMax: this.environment.itemCache?.bytesMax,
      observeLocks: (observer) => this.queue.observe(observer),
      mayCache: ({ partition, recordKey }) =>
        this.environment.readCache !== false &&
        !this.isChanging(recordKey) &&
        this.environment.client.mayRecall?.(partition, settings) === true,
      collectedExpiryMs: () => this.environment.client.collectedExpiryMs ?? 0,
      peek: (key) => {
        const latest = this.latest.peek(key);
        return latest && writeAsItem(latest);
      },
    };
  }

  /** The items whose delete may be stored, although {@link changes} has not published it yet. */
  get unpublishedRemovals(): readonly ItemLocation[] {
    return this.writer.unpublishedRemovals;
  }

  /**
   * Waits for recovery, which replays the transactions of earlier processes. Returns true if no
   * in-doubt writes can exist (see {@link isSettled}).
   */
  *ready(settings: RequestSettings): Steps<boolean> {
    if (settings.location !== undefined) this.checkReachable('scan', null, settings);
    if (!this.recovery.isDone) yield* this.recovery.complete(this.withDeadline('scan', settings));
    return this.isSettled;
  }

  /** Works like {@link ready}, but also succeeds while a full disk postpones recovery. */
  *readyToRead(settings: RequestSettings): Steps<boolean> {
    const { recovery, unfinished } = this;
    if (settings.location !== undefined) this.checkReachable('scan', null, settings);
    if (!recovery.isDone) yield* recovery.prepareReads(this.withDeadline('scan', settings));
    if (recovery.unrecovered !== null) return recovery.unrecovered.isSettled;
    return this.isSettled && (unfinished.size === 0 || this.unappliedWrites().length === 0);
  }

  /** Returns the writes of the committed transactions that a full disk keeps from being applied. */
  unappliedWrites(): LocatedWrite[] {
    const { unrecovered } = this.recovery;
    if (unrecovered !== null) return [...unrecovered.committed.values()];
    return this.requests.isDiskFull ? this.unfinished.committedWrites() : [];
  }

  /** The size of the values in the cache of latest writes. */
  get cachedBytes(): number {
    return this.latest.valueBytes;
  }

  get isRecovered(): boolean {
    return this.recovery.isDone;
  }

  /**
   * True if no earlier process has written items, so that this process's change feed has published
   * every item.
   */
  get hasWrittenAll(): boolean {
    return this.recovery.isDone && this.sequenceNumbers.isFirst;
  }

  /**
   * An upper bound on the sequence numbers of earlier processes, or `Infinity` until it is known.
   */
  get earlierMax(): number {
    return this.sequenceNumbers.earlierMax;
  }

  /**
   * True if recovery is done and no in-doubt writes can exist, so that the nodes' records match
   * what {@link read} returns.
   */
  get isSettled(): boolean {
    return this.recovery.isDone && !this.inDoubtWrites.mayExist;
  }

  /**
   * Rejects all further changes.
   *
   * @returns `true` if the shutdown is clean, and should be recorded with
   * {@link recordCleanShutdown}. It is `false` if changes are in flight or in doubt, if recovery
   * never ran, or if the sequencer was already closed.
   */
  close(): boolean {
    const isFirst = !this.isClosed;
    this.isClosed = true;
    this.latest.close();
    this.inDoubtWrites.close();
    this.appliedIntents.removeAll();
    return isFirst && this.isSettled && this.unfinished.size === 0 && this.queue.isIdle;
  }

  /** Records a clean shutdown, and lets the replicas that no write waited for catch up. */
  *recordCleanShutdown(): Steps<void> {
    const { client, time } = this.environment;
    const settings = this.backgroundSettings(CLOSE_TIMEOUT_MS + 2 * (client.zoneRoundTripMs ?? 0));
    yield* this.indexes.recordEarlyCollections(settings);
    yield* this.sequenceNumbers.close(settings);
    if (client.drainWrites === undefined) return;
    const drained = new Promise<void>((resolve) => client.drainWrites!(resolve));
    yield* awaited(Promise.race([drained, time.sleep(settings.endMs - time.nowMs, true)]));
  }

  // ---------------------------------------------- Locking items and reading their current state

  /** Locks the keys if that needs no waiting, which is cheaper than the coroutine {@link lock}. */
  private tryLock(keys: readonly RecordKey[]): boolean {
    return !this.isClosed && this.recovery.isDone && this.queue.tryAcquire(keys);
  }

  /** Waits for recovery, and then locks the keys. The caller must release the locks. */
  private *lock(keys: readonly RecordKey[], settings: TimedSettings): Steps<TimedSettings> {
    const timed = yield* this.awaitRecovery(settings);
    if (!this.queue.tryAcquire(keys)) yield* this.waitForLocks(keys, timed);
    return timed;
  }

  /** Waits until changes may start, and returns the settings with which the caller continues. */
  private *awaitRecovery(settings: TimedSettings): Steps<TimedSettings> {
    if (this.isClosed) throw closedError(settings.caller);
    return this.recovery.isDone ? settings : yield* this.recovery.complete(settings);
  }

  private waitForLocks(
    keys: readonly RecordKey[],
    { caller: operation, endMs, signal }: TimedSettings,
  ): Steps<void> {
    const caller = { operation, endMs, signal };
    return wait<void>((begin, reject) => this.queue.acquire(keys, caller, begin, reject));
  }

  /**
   * Adds a deadline to a call's settings. The timeout counts from now, before the call waits for
   * anything.
   *
   * @param countsWaiting True if requests also time out while they are in the client's queue.
   */
  withDeadline(caller: string, settings: RequestSettings, countsWaiting = false): TimedSettings {
    const { replication, timeoutMs, signal, required, coordinatorId, location } = settings;
    const endMs = this.environment.time.nowMs + timeoutMs;
    return {
      replication,
      timeoutMs,
      signal,
      required,
      coordinatorId,
      location,
      mayRelocate: true,
      // Batched reads override this property in a copy, which is much cheaper than adding it.
      isBatched: caller === BULK_UPDATE || caller === 'setMany',
      countsWaiting,
      caller,
      endMs,
    };
  }

  /**
   * Returns the current state of a locked item, after resolving any unfinished or in-doubt write to
   * it.
   */
  private *current(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const { recordKey } = location;
    const latest = this.latest.take(recordKey);
    if (latest !== null) return latest;
    if (this.unfinished.size > 0) yield* this.unfinished.finishFirst(recordKey, settings);
    if (!this.inDoubtWrites.mayBeIn(location.partition))
      return yield* this.requests.read(location, settings);
    try {
      return yield* this.inDoubtWrites.resolve(location, settings);
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /** Returns true if a locked item certainly exists. `found` is the item if it was already read. */
  private *confirmExists(
    location: ItemLocation,
    found: FoundItem | null,
    settings: TimedSettings,
  ): Steps<boolean> {
    const known = found ?? this.latest.take(location.recordKey);
    if (known !== null) return itemAt(known, this.environment.time.wallMs).value !== null;
    if (this.inDoubtWrites.mayBeIn(location.partition)) return false;
    return yield* this.requests.existsOnMajority(location, settings);
  }

  /**
   * Works like {@link current}, but returns `null` for a corrupt item, which can still be
   * overwritten.
   */
  private *currentUnlessCorrupt(
    location: ItemLocation,
    settings: TimedSettings,
  ): Steps<FoundItem | null> {
    try {
      return yield* this.current(location, settings);
    } catch (error) {
      if (isRingletError(error, 'RINGLET_RECORD_CORRUPT')) return null;
      throw asDefinite(error);
    }
  }

  /**
   * Stores the items that were read on a majority of their replicas, unless they are there already.
   *
   * @throws {RingletError} Always definite, because only existing values are rewritten.
   */
  private *writeBack(
    locations: readonly ItemLocation[],
    found: readonly FoundItem[],
    settings: TimedSettings,
  ): Steps<void> {
    if (found.every(({ isOnMajority }) => isOnMajority)) return;
    try {
      yield* all(
        locations.map((location, index) =>
          this.requests.writeBack(location, found[index]!, settings),
        ),
      );
    } catch (error) {
      throw asDefinite(error);
    }
  }

  // -------------------------------------------------- Sequence numbers and settings for writes

  /**
   * Returns the sequence number for a new write.
   *
   * @throws {RingletError} A definite error if the deadline has passed, or if too many changes are
   * unfinished.
   */
  private nextSequenceNumber(above: number, settings: TimedSettings): number {
    if (this.environment.time.nowMs >= settings.endMs) {
      throw rejection(
        settings,
        'RINGLET_TIMEOUT',
        'timed out before the write was sent',
        TIMEOUT_ADVICE,
      );
    }
    if (this.unfinished.size >= UNFINISHED_COUNT_MAX) {
      const problem = `${this.unfinished.size} earlier writes have an unknown outcome and must be completed first`;
      const advice =
        'Check `cluster.events.recent` for nodes that are down, and retry when they are back.';
      throw rejection(settings, 'RINGLET_OVERLOADED', problem, advice);
    }
    return this.sequenceNumbers.take(above);
  }

  /** Returns the settings for a background request, which uses majority quorums. */
  backgroundSettings(timeoutMs: number): TimedSettings {
    const quorums = majorityOf(this.environment.replication);
    const settings = { replication: quorums, timeoutMs, signal: null, required: EMPTY_VECTOR };
    return this.withDeadline('maps', settings);
  }
}

function rejection(
  { caller }: TimedSettings,
  code: ErrorCode,
  problem: string,
  advice: string,
): RingletError {
  return new RingletError(code, `${callName(caller)}: ${problem}`, { definite: true, advice });
}
