/**
 * The replica: a node's copy of each record (Dynamo §4.3, §4.4, §4.6). Of a key that the node owns
 * the copy is its own. If the node stands in for an owner that cannot be reached, the copy is a
 * hint.
 *
 * A write comes here at each node that keeps a copy. At its coordinator, {@link Replica.coordinate}
 * gives it its dot and makes the new record. At the others, {@link Replica.merge} takes that record.
 * A read calls {@link Replica.readWithHint}.
 *
 * Invariants:
 * 1. A dot is made once, by the coordinator of its write. All other nodes merge the record that
 *    carries it.
 * 2. A record only grows: the new one contains what the old one had, until a collection removes it.
 * 3. If a record comes with a dot of this store that the store does not know, the store has
 *    forgotten something. It then takes a new incarnation before it makes another dot. So it does if
 *    a record is damaged, because any dot may have been in it.
 * 4. A record that was read before the last collection of its partition is refused, because it may
 *    have been collected. Its sender reads it again, and what it still has then was not collected:
 *    see `actors/maintenance/collector.ts`.
 * 5. A store that has forgotten something may have agreed to a collection that it does not remember.
 *    When it hears of a later one, it gives up the records from before the loss, and gets them from
 *    the other owners. Records that were written since are kept: see {@link PartitionMetadata}.
 * 6. A node has one copy of a key, its own or a hint. It has both only if N was changed, or if it
 *    became an owner before the hint was handed over.
 */

import {
  type ActorAddress,
  isBucketKey,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import { HybridClock } from '../../lib/core/clock/hybrid-clock.ts';
import {
  isNextWrite,
  type NextRecord,
  recordAfter,
  vectorCountOf,
} from '../../lib/core/clock/next-write.ts';
import {
  contextOf,
  decodeVersionSet,
  emptyVersionSet,
  encodeVersionSet,
  expiryOf,
  greatestCounter,
  isOnlyValue,
  mergeRecords,
  mergeVersionSets,
  siblingCount,
  timestampOf,
  updateVersionSet,
  type VersionSet,
  withoutExpired,
} from '../../lib/core/clock/version-set.ts';
import {
  counterOf,
  joinVectors,
  VECTOR_COUNT_MAX,
  type VersionVector,
  type VersionVectorEntry,
} from '../../lib/core/clock/version-vector.ts';
import type {
  ClientPut,
  CollectionEpoch,
  CopyAnswer,
  CopyStatus,
} from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import {
  CORRUPT,
  type PartitionStore,
  type StoredRecord,
  type StoreEntry,
} from '../../lib/core/store/contract.ts';
import type { CollectedRecords } from './collected-records.ts';
import type { DotFloor } from './dot-floor.ts';
import type { HintTable } from './hint-table.ts';
import type { OwnRecords } from './own-records.ts';
import type { PartitionMetadata } from './partition-metadata.ts';
import type { ReadCachePublisher } from './read-cache-publisher.ts';
import type { RecordRemoval } from './record-removal.ts';
import { StoredKeyCursor } from './stored-key-cursor.ts';

interface ReplicaOptions {
  readonly store: PartitionStore;
  readonly records: OwnRecords;
  readonly hints: HintTable;
  readonly metadata: PartitionMetadata;
  readonly floor: DotFloor;
  readonly removal: Pick<RecordRemoval, 'discardSuspect'>;
  /** Records that were collected a short while ago. */
  readonly collected: CollectedRecords;
  /** The copies that clients can read without a message; `null`: there are none. */
  readonly readCache: ReadCachePublisher | null;
  readonly siblingCountMax: number;
  /** How far ahead of this node's clock another's last-writer-wins timestamp may pull it. */
  readonly clockSkewMsMax: number;
}

/** The outcome of a write at its coordinator. Only `stored` changed anything. */
export type CoordinateResult =
  | {
      readonly status: 'stored';
      readonly record: Uint8Array;
      readonly epoch: CollectionEpoch;
      /** The context of the whole record if the writer has seen all of it; else empty. */
      readonly after: VersionVector;
      /** The name of the write. */
      readonly dot: VersionVectorEntry;
    }
  | {
      readonly status:
        | 'unknown-dot'
        | 'too-many-siblings'
        | 'disk-full'
        | 'overloaded'
        | 'unavailable';
    };

const DISK_FULL: CoordinateResult = Object.freeze({ status: 'disk-full' });

/**
 * Entries that a write may leave in the version vector of its record. This is half of what a record
 * can hold, so that merging leaves room. Real stores come nowhere near it, so a context with more
 * names stores that never were.
 */
const COORDINATED_ACTOR_COUNT_MAX = VECTOR_COUNT_MAX / 2;

/** A node's counters for its work as a replica, which stores and merges records. */
export interface ReplicaCounters {
  /**
   * The number of times that a record from another node contained new data, and so changed the
   * record that this node stores.
   */
  mergeCount: number;
  /**
   * The number of times that this node detected that it had lost data that it once stored, for
   * example because its files were restored from an older backup.
   */
  amnesiaCount: number;
  /**
   * The number of corrupt records on this node that were overwritten with an intact replica or with
   * a new write.
   */
  replacedCount: number;
  /**
   * The number of records from other nodes that this node rejected as possibly outdated. These
   * records were read before the latest purge of deleted keys, so accepting them could bring a
   * deleted key back.
   */
  staleCount: number;
  /**
   * The number of partitions that this node discarded in order to copy them again from other
   * replicas. It does this if the others purged deleted keys without it, so that its old data
   * cannot bring those keys back.
   */
  emptiedCount: number;
  /**
   * The number of received timestamps that were too far in the future, which indicates clock skew.
   */
  skewCount: number;
  /** The largest number of siblings that any record on this node has had. */
  siblingCountMax: number;
  /** The largest number of entries that any version vector on this node has had. */
  vectorCountMax: number;
}

export class Replica {
  private readonly options: ReplicaOptions;
  private readonly clock: HybridClock;
  readonly counters: ReplicaCounters = {
    mergeCount: 0,
    amnesiaCount: 0,
    replacedCount: 0,
    staleCount: 0,
    emptiedCount: 0,
    skewCount: 0,
    siblingCountMax: 0,
    vectorCountMax: 0,
  };

  constructor(options: ReplicaOptions) {
    this.options = options;
    this.clock = new HybridClock(options.clockSkewMsMax);
  }

  /** Call this in the node's first turn. */
  start({ random }: Context): void {
    const { metadata, floor } = this.options;
    metadata.start();
    // On a full disk the first write tries again.
    if (floor.isIncarnationRetired) floor.renewIncarnation(random);
  }

  // ------------------------------------------------------------------------------------------- reads

  /** The node's own copy. */
  read(partition: PartitionId, key: RecordKey): StoredRecord {
    return this.options.store.get(partition, key);
  }

  /** All that the node has of a key: its own copy merged with the hint, if there are both. */
  readWithHint(partition: PartitionId, key: RecordKey): StoredRecord {
    const { store, hints, metadata, readCache } = this.options;
    const own = store.get(partition, key);
    if (own === CORRUPT) return CORRUPT;
    const hint = hints.count === 0 ? null : hints.read(partition, key);
    if (own === null) return hint;
    if (hint instanceof Uint8Array) return mergeRecords(own, hint);
    // After a loss the node's copy may be older than one that it has acknowledged.
    const isCacheable = hint === null && !metadata.isBehind(partition);
    if (isCacheable && readCache !== null) readCache.onRead(partition, key, own);
    return own;
  }

  /** Some of the node's own copies in a partition, in the order of their keys. */
  entries(
    partition: PartitionId,
    after: RecordKey | null,
    countMax: number,
    order?: KeyOrder,
  ): StoreEntry[] {
    return this.options.store.entries(partition, after, countMax, order);
  }

  // ------------------------------------------------------------------------------ a write at its coordinator

  /**
   * Stores a client's write, and gives it its dot.
   *
   * @param hintFor The owner for which the copy is kept as a hint; `null` if this node is an owner
   * itself.
   */
  coordinate(context: Context, put: ClientPut, hintFor: ActorAddress | null): CoordinateResult {
    const { store, hints, floor } = this.options;
    const { partition, key } = put;
    // 1. What the node has of the key: the copy that the write replaces, and rarely another one. A
    //    copy of its own stays its own, even if the write asks for so few copies that the node would
    //    be no owner.
    const own = store.get(partition, key);
    const hint = hints.count === 0 ? null : hints.read(partition, key);
    if (own instanceof Uint8Array) hintFor = null;
    const stored = hintFor === null ? own : hint;
    const other = hintFor === null ? hint : own;

    // 2. The incarnation that gives the dot. It has to be a new one if a copy is damaged, because any
    //    dot of the present one may have been in that copy.
    const isCorrupt = own === CORRUPT || hint === CORRUPT;
    if (isCorrupt && !floor.retireIncarnation()) return DISK_FULL;
    // The floor is read before the next check: if its note is damaged, that retires the
    // incarnation.
    const counterFloor = floor.of(partition, false);
    // Forced seldom, because each incarnation takes an entry in the vectors of what it writes.
    const isForced =
      context.probe.buggify('replica: renew the incarnation') && context.random.chance(1 / 128);
    if ((floor.isIncarnationRetired || isForced) && !floor.renewIncarnation(context.random)) {
      return DISK_FULL;
    }

    // 3. Usually the write replaces all that there is. The new record is then made without decoding
    //    the old one.
    if (stored !== CORRUPT && other === null) {
      const next = recordAfter(stored, put, floor.actor, counterFloor);
      if (next !== null && next.vector.length <= COORDINATED_ACTOR_COUNT_MAX) {
        return this.storeWrite(context, put, stored, hintFor, next, next.vector);
      }
    }
    return this.coordinateDecoded(context, put, stored, other, hintFor);
  }

  /**
   * The rest of {@link coordinate} for all other writes: those that leave siblings, that expire, or
   * of which the last one wins.
   *
   * @param stored The copy that the write replaces.
   * @param other The other copy if the node has both its own and a hint.
   */
  private coordinateDecoded(
    context: Context,
    put: ClientPut,
    stored: StoredRecord,
    other: StoredRecord,
    hintFor: ActorAddress | null,
  ): CoordinateResult {
    const { floor } = this.options;
    const { actor } = floor;
    const { partition, key } = put;
    // The new dot covers all earlier ones of this store, so it must know those of both copies.
    const held = joinRecords(stored, other);
    const current = forBucket(held, put.lastWriterWins, put.replicationFactor);
    const { lastWriterWins } = current;
    const known = contextOf(current);
    const counterFloor = floor.of(partition, lastWriterWins);

    // 1. A context with a dot that the store does not know shows that it has forgotten a write.
    if (counterOf(put.context, actor) > Math.max(counterOf(known, actor), counterFloor)) {
      if (this.isReadOnly) return DISK_FULL;
      context.probe.sometimes('replica: finds when coordinating that it forgot a write', true);
      this.onAmnesia(context);
      return { status: 'unknown-dot' };
    }
    const knownMax = Math.max(greatestCounter(known), counterFloor);
    if (lastWriterWins && !this.isPlausible(context, put.context, knownMax)) {
      context.probe.sometimes('replica: a context is from too far in the future', true);
      return { status: 'unknown-dot' };
    }

    // 2. The values that the write does not replace stay beside it. A bucket drops those that have
    //    expired: writes without a context would pile them up. A map keeps them, because they keep
    //    out older writes that come late.
    const left = isBucketKey(key) ? withoutExpired(current, context.wallMs) : current;
    const replaced = put.isReplacing ? joinVectors(put.context, known) : put.context;
    const timestamp = lastWriterWins ? this.clock.now(context.wallMs) : 0;
    const sibling = { value: put.value, timestamp, expiresMs: put.expiresMs };
    const updated = updateVersionSet(left, replaced, actor, sibling, counterFloor);
    const vector = contextOf(updated);
    if (vector.length > COORDINATED_ACTOR_COUNT_MAX) return { status: 'unknown-dot' };
    const count = siblingCount(updated);
    const isFull = count > this.options.siblingCountMax;
    context.probe.sometimes('replica: a key has too many siblings', isFull);
    if (isFull) return { status: 'too-many-siblings' };

    // 3. The writer gets the context of the whole record only if no other value is left. Otherwise
    //    its next write would replace values that it has not seen.
    const dot = { actor, counter: counterOf(vector, actor) };
    const seen = isOnlyValue(updated, dot) ? vector : [];
    const record = encodeVersionSet(updated);
    const result = this.storeWrite(context, put, stored, hintFor, { record, vector, dot }, seen);
    if (result.status === 'stored') this.trackSiblingCount(count);
    return result;
  }

  private storeWrite(
    context: Context,
    { partition, key }: ClientPut,
    before: StoredRecord,
    hintFor: ActorAddress | null,
    { record, dot }: NextRecord,
    seen: VersionVector,
  ): CoordinateResult {
    const status = this.storeRecord(context, partition, key, before, record, hintFor);
    if (status !== 'stored') return { status };
    const epoch = this.options.metadata.epochOf(partition);
    return { status, record, epoch, after: seen, dot };
  }

  // ---------------------------------------------------------------------------- a write at the other nodes

  /**
   * Merges a record of another node into this node's copy. Nothing is written if the copy has it
   * all.
   *
   * @param epoch The collection epoch that the sender knew when it read the record.
   * @param hintFor The owner for which the copy is kept as a hint; `null` if this node is an owner
   * itself.
   */
  merge(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    epoch: CollectionEpoch,
    hintFor: ActorAddress | null = null,
  ): CopyStatus {
    const { store, hints, metadata, floor, collected } = this.options;
    // 1. A record from before the last collection may have been collected.
    const ownEpoch = metadata.epochOf(partition);
    const isStale = epoch < ownEpoch;
    context.probe.sometimes('replica: a record is from before a collection', isStale);
    if (isStale) {
      this.counters.staleCount++;
      return 'stale';
    }
    if (epoch > ownEpoch && !this.observeEpoch(context, partition, epoch)) return 'disk-full';

    // 2. What the node has of the key. A copy of its own stays its own, as in `coordinate`.
    const own = store.get(partition, key);
    if (own instanceof Uint8Array) hintFor = null;
    const stored = hintFor === null ? own : hints.read(partition, key);
    if (!collected.isEmpty && stored !== CORRUPT) {
      const isCollected = collected.has(partition, key, record, context.nowMs);
      context.probe.sometimes('replica: a copy of what was collected comes late', isCollected);
      // A live record counts as collected too, because unused entries of its vector were removed. If
      // nothing is stored, the node has lost the value or given it up, and needs this copy.
      const mayIgnore = stored !== null || expiryOf(decodeVersionSet(record)) <= context.wallMs;
      if (isCollected && mayIgnore) return 'stored';
    }

    // 3. Usually the record is this node's copy after one more write, and replaces it as it is.
    if (stored !== CORRUPT && isNextWrite(stored, record, floor.actor)) {
      const status = this.storeRecord(context, partition, key, stored, record, hintFor);
      if (status === 'stored') this.counters.mergeCount++;
      return status;
    }
    return this.mergeDecoded(context, partition, key, stored, record, hintFor);
  }

  /** The rest of {@link merge} for records that have to be compared with the copy. */
  private mergeDecoded(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    stored: StoredRecord,
    record: Uint8Array,
    hintFor: ActorAddress | null,
  ): CopyStatus {
    const isKnown = stored instanceof Uint8Array && equalBytes(stored, record);
    if (isKnown && hintFor === null) return this.confirmStored(partition, key);
    if (stored === CORRUPT && !this.options.floor.retireIncarnation()) return 'disk-full';
    const incoming = decodeVersionSet(record);
    const current = stored instanceof Uint8Array ? decodeVersionSet(stored) : null;
    if (!this.checkForAmnesia(context, partition, key, current, incoming, hintFor))
      return 'disk-full';
    if (incoming.lastWriterWins) this.observeTimestamp(context, incoming);
    const merged = current === null ? incoming : mergeVersionSets(current, incoming);
    const hasNewData = merged !== current;
    if (!hasNewData && hintFor === null) return this.confirmStored(partition, key);
    if (contextOf(merged).length > VECTOR_COUNT_MAX) return 'overloaded';
    context.probe.sometimes('replica: both sides of a merge had news', merged !== incoming);
    const bytes = merged === incoming ? record : encodeVersionSet(merged);
    // A hint is stored again even without news, because it may get one more target.
    const status = this.storeRecord(context, partition, key, stored, bytes, hintFor);
    if (status !== 'stored' || !hasNewData) return status;
    this.counters.mergeCount++;
    this.trackSiblingCount(siblingCount(merged));
    return 'stored';
  }

  /**
   * The sender will rely on the copy, as if it had been written now. So a loss of which the store
   * hears later must not take it.
   */
  private confirmStored(partition: PartitionId, key: RecordKey): 'stored' | 'disk-full' {
    return this.options.metadata.markWritten(partition, key) ? 'stored' : 'disk-full';
  }

  // ------------------------------------------------------------------------------- storing, for both

  /**
   * Stores a copy, as the node's own or as a hint.
   *
   * @param before The copy that it replaces.
   */
  private storeRecord(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    record: Uint8Array,
    hintFor: ActorAddress | null,
  ): 'stored' | 'disk-full' | 'overloaded' {
    const { metadata, hints, records } = this.options;
    const { counters } = this;
    // 1. The notes: those that a full disk has refused, and the one that saves this record from
    //    being given up with its partition.
    if (!metadata.isSaved) metadata.save();
    if (metadata.suspects.size > 0 && !metadata.markWritten(partition, key)) return 'disk-full';
    // 2. The record.
    if (hintFor === null) {
      if (!records.change(partition, key, before, record)) return 'disk-full';
    } else {
      const status = hints.put(partition, key, record, hintFor);
      if (status !== 'stored') return status;
    }
    // 3. What the statistics say.
    counters.siblingCountMax ||= 1;
    counters.vectorCountMax = Math.max(counters.vectorCountMax, vectorCountOf(record));
    if (before === CORRUPT) {
      context.probe.sometimes('replica: a damaged record is replaced', true);
      counters.replacedCount++;
      // The new copy may be older than the damaged one, and than what this node has acknowledged.
      if (hintFor === null) metadata.requireSyncOfNew([partition]);
    }
    return 'stored';
  }

  private trackSiblingCount(count: number): void {
    this.counters.siblingCountMax = Math.max(this.counters.siblingCountMax, count);
  }

  /**
   * From now on the turn stores copies that no request waits for, or that their senders count before
   * they are synced.
   *
   * @returns when the answer may leave; `early` becomes `synced` if the disk is full
   */
  beginReplicaWrites(answer: CopyAnswer): CopyAnswer {
    const { store } = this.options;
    const granted = answer === 'early' && !store.allowLoss() ? 'synced' : answer;
    store.isPatient = granted !== 'synced';
    return granted;
  }

  endReplicaWrites(): void {
    this.options.store.isPatient = false;
  }

  private get isReadOnly(): boolean {
    return this.options.store.stats().isReadOnly;
  }

  // ------------------------------------------------------------------------------------------ repair

  /**
   * {@link merge} for a record whose sender wants no answer. Nobody relies on such a copy, so it is
   * given up with its partition if the store has forgotten something. A hint that was handed over in
   * the meantime is not begun again.
   */
  repair(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    epoch: CollectionEpoch,
    hintFor: ActorAddress | null,
  ): void {
    const { metadata, hints } = this.options;
    const isGone = hintFor !== null && hints.read(partition, key) === null;
    context.probe.sometimes('replica: a hint was handed over before its repair', isGone);
    if (isGone) return;
    const wasWritten = metadata.isWrittenSince(partition, key);
    this.merge(context, partition, key, record, epoch, hintFor);
    if (!wasWritten) metadata.unmarkWritten(partition, key);
  }

  /**
   * {@link repair} for many records of a partition, in the order of their keys. Records of keys that
   * the node lacks are written without a look for each.
   *
   * @param after A key before the first of them; `null`: before all.
   * @returns `false` if they are from before a collection, or the disk is full; some may have been
   * merged
   */
  repairAll(
    context: Context,
    partition: PartitionId,
    after: RecordKey | null,
    keys: readonly RecordKey[],
    records: readonly Uint8Array[],
    epoch: CollectionEpoch,
  ): boolean {
    const { store, metadata, collected } = this.options;
    if (epoch < metadata.epochOf(partition)) {
      this.counters.staleCount += keys.length;
      return false;
    }
    if (!this.observeEpoch(context, partition, epoch)) return false;
    const held = new StoredKeyCursor(store, partition, after);
    for (const [index, key] of keys.entries()) {
      const record = records[index]!;
      if (held.has(key) || collected.has(partition, key, record, context.nowMs)) {
        this.repair(context, partition, key, record, epoch, null);
        continue;
      }
      const status = this.mergeDecoded(context, partition, key, null, record, null);
      metadata.unmarkWritten(partition, key);
      if (status !== 'stored') return false;
    }
    return !this.isReadOnly;
  }

  // -------------------------------------------------------------------------------------- collections

  /**
   * The number of the partition's latest collection that this node has heard of, completed or not.
   */
  epochOf(partition: PartitionId): CollectionEpoch {
    return this.options.metadata.epochOf(partition);
  }

  /**
   * Hears of a collection epoch. No collection is completed without every member. So if this node
   * does not know the epoch, it was not asked yet, or it has agreed and has forgotten that. In the
   * second case its partition is suspect, and it begins again with what the others have.
   *
   * @returns `false` if the disk is full: the epoch is not noted
   */
  observeEpoch(context: Context, partition: PartitionId, epoch: CollectionEpoch): boolean {
    const { metadata, removal } = this.options;
    if (epoch <= metadata.epochOf(partition)) return true;
    if (metadata.suspects.has(partition)) {
      context.probe.sometimes(
        'replica: a partition that fell behind a collection is emptied',
        true,
      );
      if (!removal.discardSuspect(context, partition)) return false;
      this.counters.emptiedCount++;
    }
    return metadata.raiseEpoch(partition, epoch);
  }

  // ---------------------------------------------------------------------------------- what was forgotten

  /**
   * Looks whether another node's record has a dot of this store that the store does not know.
   *
   * @param current The copy that the record belongs to; `null`: none.
   * @returns `false` if the disk is full
   */
  private checkForAmnesia(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    current: VersionSet | null,
    incoming: VersionSet,
    hintFor: ActorAddress | null,
  ): boolean {
    const { floor, store, hints } = this.options;
    const claimed = counterOf(contextOf(incoming), floor.actor);
    const known = current === null ? 0 : counterOf(contextOf(current), floor.actor);
    if (claimed <= known) return true;
    if (claimed <= floor.of(partition, incoming.lastWriterWins)) return true;
    const other = hintFor === null ? hints.read(partition, key) : store.get(partition, key);
    if (other === CORRUPT) floor.retireIncarnation();
    const otherSet = joinRecords(null, other);
    if (otherSet !== null && claimed <= counterOf(contextOf(otherSet), floor.actor)) return true;
    // Others may well know more than a store that has given up something damaged.
    if (floor.isIncarnationRetired) return true;
    if (this.isReadOnly) return false;
    context.probe.sometimes('replica: finds when replicating that it forgot a write', true);
    this.onAmnesia(context);
    return true;
  }

  /**
   * Other nodes know more of this store than it does itself: it was put back to an earlier time, or
   * has lost something.
   */
  onAmnesia(context: Context): void {
    const { metadata, floor } = this.options;
    this.counters.amnesiaCount++;
    // On a full disk the next write tries again.
    if (!floor.renewIncarnation(context.random)) floor.retireIncarnation();
    // The rejoin check ends the wait. It has done so already if the node was rejoining before.
    if (!metadata.isRejoining) context.isWaiting = true;
    metadata.onAmnesia();
  }

  // -------------------------------------------------------------------------------------- last writer wins

  /**
   * Where the last writer wins, counters are times, and a write with a context from too far in the
   * future would win for ever. Such a context is taken only if the record itself is from there,
   * because a node's clock was ahead: it takes a still later write to replace that record.
   */
  private isPlausible(context: Context, claimed: VersionVector, knownMax: number): boolean {
    return claimed.every(
      ({ counter }) =>
        counter <= knownMax || this.clock.observe(counter, context.wallMs) === 'accepted',
    );
  }

  /** Sets the clock after another node's timestamp, so that later writes here are newer. */
  private observeTimestamp(context: Context, incoming: VersionSet): void {
    const verdict = this.clock.observe(timestampOf(incoming), context.wallMs);
    context.probe.sometimes("replica: another's clock is too far ahead", verdict !== 'accepted');
    if (verdict === 'too-far-ahead') this.counters.skewCount++;
  }
}

/** Merges two copies of a key, and leaves out damaged ones. `null`: neither has anything. */
function joinRecords(one: StoredRecord, other: StoredRecord): VersionSet | null {
  const set = one instanceof Uint8Array ? decodeVersionSet(one) : null;
  if (!(other instanceof Uint8Array)) return set;
  const otherSet = decodeVersionSet(other);
  return set === null ? otherSet : mergeVersionSets(set, otherSet);
}

/** Gives a set the kind and the N that its bucket has now. They may have changed since the last write. */
function forBucket(
  set: VersionSet | null,
  lastWriterWins: boolean,
  replicationFactor: number,
): VersionSet {
  const empty = emptyVersionSet(lastWriterWins, replicationFactor);
  if (set === null) return empty;
  const isSame =
    set.lastWriterWins === lastWriterWins && set.replicationFactor === replicationFactor;
  return isSame ? set : mergeVersionSets(set, empty);
}
