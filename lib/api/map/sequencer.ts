/**
 * Reads and changes items. Of two changes of an item at the same time the second begins when the first
 * has ended. {@link Sequencer.set} writes an item whatever it was. {@link Sequencer.change} reads
 * items, lets the caller decide, and then writes them.
 *
 * All changes of a cluster go through one keeper, whichever thread asks. That takes no consensus
 * between nodes, because one process has the data folder.
 *
 * Invariants:
 * 1. The newest write to an item is known by its ticket, whatever was lost or late.
 * 2. A write that may or may not have been stored is finished before the next change of its key
 *    decides anything. Nobody finds an item that later was never there.
 * 3. What a reader is told is held by more than half of the owners. So later readers find it too, or
 *    something newer.
 * 4. What an item is changes by writes of this process alone: see {@link InDoubtWrites}.
 */
import { INTENT_PREFIX, type RecordKey } from '../../core/base/address.ts';
import { callName } from '../../core/base/check.ts';
import { bytes } from '../../core/base/codecs.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import type { StepTime } from '../../core/base/time.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { NOTHING } from '../../core/clock/version-vector.ts';
import type { Limits } from '../../core/config/limits.ts';
import type { Replication } from '../../core/config/replication.ts';
import { asDefinite, type ErrorCode, isRingletError, RingletError } from '../../core/errors.ts';
import { partitionOf, type Ring } from '../../core/ring/ring.ts';
import type { Client, RequestSettings } from '../client/client.ts';
import { closedError, TIMEOUT_ADVICE } from '../client/request-errors.ts';
import { AppliedIntents } from './applied-intents.ts';
import type { Expiry } from './expiry.ts';
import { InDoubtWrites } from './in-doubt-writes.ts';
import { type Indexer, ItemIndexes } from './index/item-indexes.ts';
import { indexerOf } from './index/value-indexer.ts';
import { IntentRecords } from './intent-records.ts';
import {
  type FoundItem,
  type Item,
  type ItemWrite,
  itemAt,
  removalWith,
  writeAsItem,
} from './item.ts';
import { type ItemLocation, ItemRequests, type TimedSettings } from './item-requests.ts';
import { LatestWrites } from './latest-writes.ts';
import { majorityOf } from './quorum.ts';
import { Recovery } from './recovery.ts';
import { SequenceNumbers } from './sequence-numbers.ts';
import { SharedKeyMap } from './shared-key-map.ts';
import { all, runInBackground, type Steps, wait } from './steps.ts';
import { type LocatedWrite, Transaction } from './transaction.ts';
import { ChangeFeed, type WrittenItem } from './watch/change-feed.ts';

export interface SequencerEnvironment {
  /** Without `recall` every read asks the nodes. */
  readonly client: Pick<
    Client,
    'startGet' | 'startPut' | 'startScan' | 'startRepair' | 'ring' | 'outageCount'
  > &
    Partial<Pick<Client, 'recall'>>;
  readonly time: StepTime;
  readonly ring: Ring;
  readonly replication: Replication;
  readonly limits: Pick<Limits, 'clientHeldBytesMax' | 'keyBytesMax'>;
}

/** The value and the end that a change gives an item. */
export interface NewValue extends Expiry {
  /** `null` deletes the item. */
  readonly value: Uint8Array | null;
  /** Reads what the indexes of the map want of values. Without it they are read as bytes. */
  readonly indexer?: Indexer | undefined;
}

/** Deletes an item. */
export const REMOVAL: NewValue = Object.freeze({ value: null, ttlMs: 0, expiresMs: NO_EXPIRY });

/** For each item what becomes of it; `null` leaves it as it is. */
export type Decision = readonly (NewValue | null)[];

/** Decides what to write. If it throws an error, nothing is written and the caller gets the error. */
export type Decide = (items: readonly Item[]) => Decision | Promise<Decision>;

/** A change that may take effect, and therefore has to. */
interface Unfinished {
  readonly location: ItemLocation;
  complete(settings: TimedSettings): Steps<void>;
}

type DecidedWrite = WrittenItem & Pick<FoundItem, 'context'> & Pick<NewValue, 'indexer'>;

/** The pause between attempts to finish what callers have given up, and how long one takes. */
const FINISH_DELAY_MS = 1000;
const FINISH_TIMEOUT_MS = 5000;

/** Closing a cluster takes no longer, even if its nodes do not answer. */
const CLOSE_TIMEOUT_MS = 500;

/** Unfinished changes. With more of them nothing else can be changed. */
const UNFINISHED_COUNT_MAX = 10_000;

export class Sequencer {
  private readonly environment: SequencerEnvironment;
  private readonly queue: KeyQueue;
  private readonly requests: ItemRequests;
  private readonly sequenceNumbers: SequenceNumbers;
  private readonly intents: IntentRecords;
  private readonly appliedIntents: AppliedIntents;
  /** Tells of each change that has taken effect. */
  readonly changes = new ChangeFeed();
  /** By the keys of their items. Clients in other threads see the keys. */
  readonly unfinished = new SharedKeyMap<Unfinished>();
  /** Deletes of single items that the nodes have not answered yet. */
  private readonly removals = new Set<ItemLocation>();
  private isFinishing = false;
  private readonly latest: LatestWrites;
  private readonly inDoubtWrites: InDoubtWrites;
  private readonly recovery: Recovery;
  readonly indexes: ItemIndexes;
  /** For values that somebody writes as bytes. */
  private readonly bytesIndexer: Indexer;
  isClosed = false;

  constructor(environment: SequencerEnvironment) {
    const { client, time, ring, replication, limits } = environment;
    this.environment = environment;
    this.queue = new KeyQueue({ time, bytesMax: limits.clientHeldBytesMax });
    this.latest = new LatestWrites(client);
    this.bytesIndexer = indexerOf(bytes, limits.keyBytesMax);
    this.requests = new ItemRequests(client, time);
    const partition = partitionOf(ring, INTENT_PREFIX);
    this.intents = new IntentRecords(client, this.requests, partition);
    const settings = () => this.backgroundSettings(FINISH_TIMEOUT_MS);
    const { requests } = this;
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
      records: this.intents,
      settings,
      retry: (location, complete) => this.completeLater({ location, complete }),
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
    });
    this.indexes = new ItemIndexes({
      requests,
      latest: this.latest,
      ring,
      time,
      partition,
      nextSequenceNumber,
      lock: (key, settings) => this.waitForLocks([key], settings),
      unlock: (key) => this.queue.free([key]),
    });
    this.recovery = new Recovery({
      time,
      requests,
      indexes: this.indexes,
      sequenceNumbers: this.sequenceNumbers,
      intents: this.intents,
      inDoubtWrites: this.inDoubtWrites,
      settings,
    });
  }

  /** @throws {RingletError} as `bucket.get` */
  *read(location: ItemLocation, settings: RequestSettings): Steps<Item> {
    const called = this.withDeadline('get', settings);
    const withDeadline = this.recovery.isDone ? called : yield* this.recovery.complete(called);
    if (!this.unfinished.has(location.recordKey)) {
      const latest = this.latest.peek(location.recordKey);
      if (latest !== null && (yield* this.recall(location, withDeadline)))
        return this.itemOf(latest);
      const found = this.inDoubtWrites.mayBeIn(location.partition)
        ? yield* this.inDoubtWrites.readAllReplicas(location, withDeadline)
        : yield* this.requests.read(location, withDeadline);
      if (found?.isOnMajority === true) return this.itemOf(found);
    }
    // Somebody is writing, or did not get to the end.
    let item!: Item;
    const decide = ([present]: readonly Item[]) => {
      item = present!;
      return [null];
    };
    yield* this.changeByDeadline([location], decide, withDeadline);
    return item;
  }

  private recall({ partition }: ItemLocation, settings: TimedSettings): Steps<boolean> {
    const { client } = this.environment;
    return wait((onDone) => {
      if (client.recall === undefined) onDone(false);
      else client.recall(partition, settings, onDone);
    });
  }

  /**
   * Writes an item whatever it was, without reading it.
   *
   * @param shouldCache The next change of the item need not read it. That costs as much as the rest of
   * the work in this thread.
   * @returns its ticket
   * @throws {RingletError} as `bucket.put`
   */
  *set(
    operation: string,
    location: ItemLocation,
    next: NewValue,
    settings: RequestSettings,
    shouldCache = true,
  ): Steps<number> {
    const { recordKey } = location;
    const keys = [recordKey];
    // 1. Changes of an item follow each other. The first of all waits for what an earlier process has left.
    const withDeadline = yield* this.lock(
      keys,
      this.withDeadline(operation, settings),
      next.value?.length,
    );
    try {
      // 2. A write whose fate is unknown is finished.
      if (this.unfinished.size > 0) yield* this.finishFirst(recordKey, withDeadline);
      // 3. Those who watch the item are told what it was, and its indexes lose what they had of it.
      const indexed = this.indexes.of(recordKey);
      const needsOldValue = indexed !== null || this.changes.isWatched(recordKey);
      const found = needsOldValue ? yield* this.currentUnlessCorrupt(location, withDeadline) : null;
      const seenMs = this.environment.time.wallMs;
      // 4. This write gets a ticket. It is greater than all before, so this is the newest write.
      const latest = found ?? this.latest.takeVersion(recordKey);
      const write = this.writeOf(
        next,
        this.nextSequenceNumber(latest?.sequenceNumber ?? 0, withDeadline),
      );
      // 5. Most owners store it. It replaces the last write if its context is remembered, else
      //    everything that the coordinator has.
      const cleanups =
        indexed &&
        (yield* this.addEntries([{ location, write, before: found, ...next }], withDeadline));
      const written = { location, write, before: found, seenMs };
      const stored = yield* this.store(written, latest?.context ?? null, withDeadline);
      if (shouldCache) this.latest.put(recordKey, stored);
      for (const remove of cleanups ?? []) remove();
      return write.sequenceNumber;
    } finally {
      // 6. The next change of the item begins.
      this.queue.free(keys);
    }
  }

  /**
   * Reads items, decides what becomes of them, and writes that: all of it or nothing.
   *
   * @returns the tickets of the items as they are now
   * @throws {RingletError} as `bucket.get` and `bucket.put`. A failure is definite unless the change
   * may take effect.
   */
  change(
    operation: string,
    locations: readonly ItemLocation[],
    decide: Decide,
    settings: RequestSettings,
  ): Steps<readonly number[]> {
    return this.changeByDeadline(locations, decide, this.withDeadline(operation, settings));
  }

  private *changeByDeadline(
    locations: readonly ItemLocation[],
    decide: Decide,
    settings: TimedSettings,
  ): Steps<readonly number[]> {
    const keys = locations.map(({ recordKey }) => recordKey);
    const withDeadline = yield* this.lock(keys, settings);
    try {
      const found = yield* all(locations.map((location) => this.current(location, withDeadline)));
      const seenMs = this.environment.time.wallMs;
      const items = found.map((item) => itemAt(item, seenMs));
      let decision: Decision;
      try {
        const decided = decide(items);
        decision = 'then' in decided ? yield* awaited(decided) : decided;
      } catch (error) {
        // The items on which the refusal rests must stay.
        yield* this.writeBack(locations, found, withDeadline);
        throw error;
      }
      if (decision.includes(null)) yield* this.writeBack(locations, found, withDeadline);
      const writes = this.writesOf(decision, locations, found, seenMs, withDeadline);
      const first = writes[0];
      if (first === undefined) return items.map((item) => item.ticket);
      const { sequenceNumber } = first.write;
      const cleanups = this.indexes.isEmpty ? [] : yield* this.addEntries(writes, withDeadline);
      if (writes.length > 1) yield* this.storeAtomically(sequenceNumber, writes, withDeadline);
      else
        this.latest.put(
          first.location.recordKey,
          yield* this.store(first, first.context, withDeadline),
        );
      for (const remove of cleanups) remove();
      return items.map((item, index) => (decision[index] === null ? item.ticket : sequenceNumber));
    } finally {
      this.queue.free(keys);
    }
  }

  /** The writes that a decision asks for. They have the same ticket. */
  private writesOf(
    decision: Decision,
    locations: readonly ItemLocation[],
    found: readonly FoundItem[],
    seenMs: number,
    settings: TimedSettings,
  ): DecidedWrite[] {
    let above = 0;
    for (const item of found) above = Math.max(above, item.sequenceNumber);
    const writes: DecidedWrite[] = [];
    for (let index = 0; index < decision.length; index++) {
      const next = decision[index]!;
      if (next === null) continue;
      const write = this.writeOf(
        next,
        writes[0]?.write.sequenceNumber ?? this.nextSequenceNumber(above, settings),
      );
      const before = found[index]!;
      const { context } = before;
      writes.push({
        location: locations[index]!,
        write,
        context,
        before,
        seenMs,
        indexer: next.indexer,
      });
    }
    return writes;
  }

  /** Stores the entries that indexes get for some writes. @returns what removes those that go */
  private *addEntries(
    writes: readonly (Omit<WrittenItem, 'seenMs'> & Pick<NewValue, 'indexer'>)[],
    settings: TimedSettings,
  ): Steps<readonly (() => void)[]> {
    const added = writes.flatMap(({ location, before, write, indexer = this.bytesIndexer }) => {
      const indexed = this.indexes.of(location.recordKey);
      return indexed === null
        ? []
        : [this.indexes.add(indexed, location, before, write, indexer, settings)];
    });
    return added.length === 0 ? [] : yield* all(added);
  }

  /**
   * Deletes an item if it has expired, so that those who watch it are told.
   *
   * @returns the item as it is then
   */
  expire(location: ItemLocation): Steps<Item> {
    const settings = this.backgroundSettings(FINISH_TIMEOUT_MS);
    return this.withLock(location, settings, (found, withDeadline) =>
      this.deleteIfExpired(location, found, withDeadline),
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
    yield* this.store({ location, write, before: found, seenMs: wallMs }, found.context, settings);
    return writeAsItem(write);
  }

  /** Does something with an item while nobody else changes it. */
  *withLock<Result>(
    location: ItemLocation,
    settings: RequestSettings,
    work: (found: FoundItem, settings: TimedSettings) => Steps<Result>,
  ): Steps<Result> {
    const keys = [location.recordKey];
    const withDeadline = yield* this.lock(keys, this.withDeadline('map', settings));
    try {
      return yield* work(yield* this.current(location, withDeadline), withDeadline);
    } finally {
      this.queue.free(keys);
    }
  }

  /** Waits until all changes have ended that have begun by now. */
  *awaitChanges(settings: RequestSettings): Steps<void> {
    const withDeadline = yield* this.lock([], this.withDeadline('map', settings));
    const keys = this.queue.takenKeys as readonly RecordKey[];
    yield* all(keys.map((key) => this.passThrough(key, withDeadline)));
    for (const { location } of [...this.unfinished.values()]) {
      yield* this.withLock(location, settings, function* () {});
    }
  }

  private *passThrough(key: RecordKey, settings: TimedSettings): Steps<void> {
    yield* this.waitForLocks([key], settings);
    this.queue.free([key]);
  }

  /** True if the last write of an item may have been stored before {@link changes} tells of it. */
  isChanging(key: RecordKey): boolean {
    return this.queue.isTaken(key) || this.unfinished.has(key);
  }

  /** The items that may be gone from the nodes before {@link changes} tells of it. */
  get unpublishedRemovals(): readonly ItemLocation[] {
    return [...this.removals, ...Array.from(this.unfinished.values(), ({ location }) => location)];
  }

  /**
   * Carries out the transactions that an earlier process has left, unless that is done.
   *
   * @returns {@link isSettled}
   */
  *ready(settings: RequestSettings): Steps<boolean> {
    if (!this.recovery.isDone) yield* this.recovery.complete(this.withDeadline('scan', settings));
    return this.isSettled;
  }

  /** True if it is known that {@link changes} has told of all items that there are. */
  get hasWrittenAll(): boolean {
    return this.recovery.isDone && this.sequenceNumbers.isFirst;
  }

  /** All tickets of earlier processes are at most this. `Infinity` until that is known. */
  get earlierMax(): number {
    return this.sequenceNumbers.earlierMax;
  }

  /** False as long as what nodes hold of an item may not be what {@link read} returns. */
  get isSettled(): boolean {
    return this.recovery.isDone && !this.inDoubtWrites.mayExist;
  }

  /**
   * Refuses all further changes.
   *
   * @returns `false` if some are under way or in doubt, so that the next process must look for them, or
   * if there is nothing to tell it. Otherwise {@link recordCleanShutdown} tells it.
   */
  close(): boolean {
    const isFirst = !this.isClosed;
    this.isClosed = true;
    this.inDoubtWrites.close();
    this.appliedIntents.removeAll();
    return isFirst && this.isSettled && this.unfinished.size === 0 && this.queue.isIdle;
  }

  recordCleanShutdown(): Steps<void> {
    return this.sequenceNumbers.close(this.backgroundSettings(CLOSE_TIMEOUT_MS));
  }

  // --------------------------------------------------------------------------------- changes

  /**
   * Waits until nobody else changes one of the keys. They must be freed then.
   *
   * @param bytes Of a value that stays in memory meanwhile.
   */
  private *lock(
    keys: readonly RecordKey[],
    settings: TimedSettings,
    bytes = 0,
  ): Steps<TimedSettings> {
    if (this.isClosed) throw closedError(settings.caller);
    const withDeadline = this.recovery.isDone ? settings : yield* this.recovery.complete(settings);
    if (!this.queue.takeFree(keys)) yield* this.waitForLocks(keys, withDeadline, bytes);
    return withDeadline;
  }

  private waitForLocks(
    keys: readonly RecordKey[],
    { caller: operation, endMs, signal }: TimedSettings,
    bytes = 0,
  ): Steps<void> {
    const caller = { operation, endMs, signal, bytes };
    return wait<void>((begin, reject) => this.queue.take(keys, caller, begin, reject));
  }

  /** The time of a call begins here, before it waits for anything. */
  withDeadline(caller: string, settings: RequestSettings): TimedSettings {
    const { replication, timeoutMs, signal, required, coordinatorId } = settings;
    const endMs = this.environment.time.nowMs + timeoutMs;
    return { replication, timeoutMs, signal, required, coordinatorId, caller, endMs };
  }

  /** An item as the next change has to find it. */
  private *current(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const { recordKey } = location;
    const latest = this.latest.take(recordKey);
    if (latest !== null) return latest;
    yield* this.finishFirst(recordKey, settings);
    if (!this.inDoubtWrites.mayBeIn(location.partition))
      return yield* this.requests.read(location, settings);
    try {
      return yield* this.inDoubtWrites.resolve(location, settings);
    } catch (error) {
      throw asDefinite(error);
    }
  }

  /** As {@link current}; `null` if nobody can read the item. It may be replaced all the same. */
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

  /** @throws {RingletError} definite: the caller's own change has not begun */
  private *finishFirst(key: RecordKey, settings: TimedSettings): Steps<void> {
    const unfinished = this.unfinished.get(key);
    if (unfinished === undefined) return;
    try {
      yield* unfinished.complete(settings);
    } catch (error) {
      throw asDefinite(error);
    }
    this.unfinished.delete(key);
  }

  /** @throws {RingletError} definite: nothing but what was there is written */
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

  // --------------------------------------------------------------------------------- writes

  /** @throws {RingletError} if nothing more may be written; definite */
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

  private writeOf({ value, ttlMs, expiresMs }: NewValue, sequenceNumber: number): ItemWrite {
    const { wallMs } = this.environment.time;
    const endMs = Math.min(expiresMs, wallMs + ttlMs);
    if (value === null || endMs <= wallMs) return removalWith(sequenceNumber, wallMs);
    return { sequenceNumber, value, expiresMs: Math.ceil(endMs) };
  }

  private itemOf(found: ItemWrite): Item {
    return itemAt(found, this.environment.time.wallMs);
  }

  /** @returns the item as the nodes have it */
  private *store(
    written: WrittenItem,
    context: FoundItem['context'],
    settings: TimedSettings,
  ): Steps<FoundItem> {
    const { location, write } = written;
    if (write.expiresMs !== NO_EXPIRY && this.appliedIntents.hasValueOf(location.recordKey)) {
      yield* this.appliedIntents.removeOf(location.recordKey, settings);
    }
    if (write.value === null) this.removals.add(location);
    try {
      const stored = yield* this.requests.store(location, write, context, settings);
      this.changes.publish(written);
      return stored;
    } catch (error) {
      if (isRingletError(error) && !error.definite) {
        const complete = (settings: TimedSettings) => this.complete(written, context, settings);
        this.completeLater({ location, complete });
      }
      throw error;
    } finally {
      if (write.value === null) this.removals.delete(location);
    }
  }

  /** Finishes a write whose fate is unknown. */
  private *complete(
    written: WrittenItem,
    context: FoundItem['context'],
    settings: TimedSettings,
  ): Steps<void> {
    yield* this.requests.completeInDoubt(written.location, written.write, context, settings);
    this.changes.publish(written);
  }

  private *storeAtomically(
    sequenceNumber: number,
    writes: readonly (LocatedWrite & WrittenItem)[],
    settings: TimedSettings,
  ): Steps<void> {
    const expiringKeys: RecordKey[] = [];
    for (const { location, write } of writes) {
      if (write.expiresMs !== NO_EXPIRY) expiringKeys.push(location.recordKey);
    }
    const { outageCount } = this.environment.client;
    const replaced = yield* this.appliedIntents.take(expiringKeys, settings);
    const { location: record, context } = replaced ?? this.intents.allocate();
    // The record may have got a greater ticket than that of the items while their entries were stored.
    const own = this.sequenceNumbers.take(sequenceNumber);
    const intent = { location: record, context, isStored: false, sequenceNumber: own, writes };
    const transaction = new Transaction(this.requests, intent, (context) => {
      this.appliedIntents.add({ location: record, context }, writes);
      for (const written of writes) this.changes.publish(written);
    });
    const complete = (settings: TimedSettings) =>
      this.applyTransaction(transaction, record, settings);
    // From here on, a caller that wants one of the items first completes all of them.
    for (const { location } of writes) {
      this.unfinished.set(location.recordKey, { location, complete });
    }
    try {
      if (replaced !== undefined)
        yield* this.appliedIntents.replace(replaced, transaction.begin(settings));
      yield* complete(settings);
    } catch (error) {
      if (transaction.mayBeCommitted) {
        this.finishLater();
        throw asIndefinite(error, settings);
      }
      this.forget(writes);
      throw error;
    }
    this.forget(writes);
    // Nodes that went down meanwhile may have lost the items that were written first.
    if (this.environment.client.outageCount !== outageCount) return;
    for (const [key, stored] of transaction.firstStored) this.latest.put(key, stored);
  }

  private forget(writes: readonly LocatedWrite[]): void {
    for (const { location } of writes) this.unfinished.delete(location.recordKey);
  }

  private *applyTransaction(
    transaction: Transaction,
    { recordKey }: ItemLocation,
    settings: TimedSettings,
  ): Steps<void> {
    // One at a time: the slower one of two would write items that others have changed and deleted since.
    const keys = [recordKey];
    yield* this.waitForLocks(keys, settings);
    try {
      yield* transaction.complete(settings);
    } finally {
      this.queue.free(keys);
    }
  }

  // ------------------------------------------------------------------------------ left behind

  private completeLater(change: Unfinished): void {
    this.unfinished.set(change.location.recordKey, change);
    this.finishLater();
  }

  /** Finishes what callers have given up, so that it does not stay in memory. */
  private finishLater(): void {
    if (this.isFinishing) return;
    this.isFinishing = true;
    const finish = () => runInBackground(this.finishAll());
    // A process need not wait for this after it has closed the cluster.
    void this.environment.time.sleep(FINISH_DELAY_MS, true).then(finish);
  }

  private *finishAll(): Steps<void> {
    for (const { location } of [...this.unfinished.values()]) {
      try {
        yield* this.changeByDeadline(
          [location],
          () => [null],
          this.backgroundSettings(FINISH_TIMEOUT_MS),
        );
      } catch (error) {
        if (isRingletError(error, 'RINGLET_CLOSED')) this.unfinished.clear();
      }
    }
    this.isFinishing = false;
    if (this.unfinished.size > 0) this.finishLater();
  }

  /** The settings of work that no caller waits for. */
  backgroundSettings(timeoutMs: number): TimedSettings {
    const { client, replication } = this.environment;
    const quorums = majorityOf(replication, client.ring);
    const settings = { replication: quorums, timeoutMs, signal: null, required: NOTHING };
    return this.withDeadline('maps', settings);
  }
}

function awaited<Result>(promise: Promise<Result>): Steps<Result> {
  return wait<Result>((onDone, onFailed) => promise.then(onDone, onFailed));
}

function rejection(
  { caller }: TimedSettings,
  code: ErrorCode,
  problem: string,
  advice: string,
): RingletError {
  return new RingletError(code, `${callName(caller)}: ${problem}`, { definite: true, advice });
}

/** A transaction that failed on its way takes effect later. */
function asIndefinite(error: unknown, { caller }: TimedSettings): unknown {
  if (!isRingletError(error) || !error.definite) return error;
  const problem = `${callName(caller)}: the transaction could not be completed in time, and will be completed in the background`;
  const advice = 'Check `cluster.events.recent` for nodes that are down.';
  return new RingletError('RINGLET_TIMEOUT', problem, { cause: error, advice });
}
