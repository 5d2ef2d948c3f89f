/**
 * The replica: reads, writes and merges the records that a node stores (Dynamo §4.3, §4.4, §4.6). A
 * replica node of a key stores its record as one of its own. A fallback node stores it as a hint
 * for the unreachable replica node.
 *
 * A write passes through this class on every node that stores it. On the coordinator,
 * {@link Replica.coordinate} assigns the write's dot and creates the new record. On the other
 * nodes, {@link Replica.merge} merges that record. Gets call {@link Replica.readForGet} on the
 * coordinator, and usually only {@link Replica.confirmDigest} on the other nodes.
 *
 * Invariants:
 * 1. Each dot is issued once, by the coordinator of its write. All other nodes merge the record
 *    that carries it.
 * 2. A record only grows: the new one includes the history of the old one, until garbage collection
 *    (GC) removes it.
 * 3. If a record arrives with a dot of this store that the store does not know, the store has lost
 *    committed data (amnesia). It then takes a new incarnation before it issues another dot. It
 *    does the same for a corrupt record, which may have contained any dot.
 * 4. A record that was read before the partition's last GC round is rejected, because it may have
 *    been collected. The sender rereads it, and whatever it still has was not collected (see
 *    `actors/maintenance/collector.ts`).
 * 5. A store that has lost data may have confirmed a GC round that it no longer knows. When it
 *    learns of a later epoch, it discards the records from before the loss, and fetches them from
 *    the other replica nodes. Records that were written after the loss are kept (see
 *    {@link PartitionMetadata}).
 * 6. A node stores a key either as its own record or as a hint. It has both only if the replication
 *    factor was changed, or if it became a replica node before the hint was handed off.
 * 7. A write that replaces all values of a record reads only the record's outline. Any other write
 *    reads the complete record, so a truncated value is never stored, and a corrupt value is never
 *    acknowledged as stored. A parameter `complete` is set if the old record is only an outline.
 * 8. A record that replaces a corrupt one leaves a gap, unless it is provably at least as new.
 */

import {
  type ActorAddress,
  isBucketKey,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { equalBytes } from '../../lib/core/base/bytes.ts';
import { HybridClock } from '../../lib/core/clock/hybrid-clock.ts';
import {
  isNextWrite,
  type NextRecord,
  recordAfter,
  vectorCountOf,
} from '../../lib/core/clock/next-write.ts';
import { withoutReplacedWrites } from '../../lib/core/clock/sequenced-record.ts';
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
  replicationFactorOf,
  siblingCount,
  timestampOf,
  updateVersionSet,
  type VersionSet,
  withoutExpired,
} from '../../lib/core/clock/version-set.ts';
import {
  type ActorId,
  counterOf,
  descends,
  joinVectors,
  VECTOR_COUNT_MAX,
  type VersionVector,
  type VersionVectorEntry,
} from '../../lib/core/clock/version-vector.ts';
import { COMMIT_BYTES_MAX, SIBLING_BYTES_MAX } from '../../lib/core/config/limits.ts';
import type {
  AckMode,
  ClientPut,
  CollectionEpoch,
  ReplicaWriteStatus,
} from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { type Digest, isEqualDigest } from '../../lib/core/store/digest.ts';
import { DigestedRecord } from '../../lib/core/store/digested-record.ts';
import { type Gap, isVersionCovered } from '../../lib/core/store/gaps.ts';
import { digestOfEntry } from '../../lib/core/store/outline.ts';
import {
  CORRUPT,
  type PartitionKey,
  type PartitionStore,
  type RecordSummary,
  type StoredRecord,
} from '../../lib/core/store/partition-store.ts';
import type { CollectedRecords } from './collected-records.ts';
import type { DotFloor } from './dot-floor.ts';
import type { HintTable } from './hint-table.ts';
import type { OwnRecords } from './own-records.ts';
import type { PartitionMetadata } from './partition-metadata.ts';
import type { ReadCachePublisher } from './read-cache-publisher.ts';
import type { RecordRemoval } from './record-removal.ts';

interface ReplicaOptions {
  readonly store: PartitionStore;
  readonly records: OwnRecords;
  readonly hints: HintTable;
  readonly metadata: PartitionMetadata;
  readonly floor: DotFloor;
  readonly removal: Pick<RecordRemoval, 'discardSuspect'>;
  /** The records that were garbage-collected recently. */
  readonly collected: CollectedRecords;
  /** The publisher for the shared-memory read cache, or `null` if the node has none. */
  readonly readCache: ReadCachePublisher | null;
  readonly siblingCountMax: number;
  /**
   * How far ahead of the wall clock another node's last-writer-wins timestamp may advance this
   * node's hybrid clock.
   */
  readonly clockSkewMsMax: number;
}

/**
 * The result of a write on its coordinator. Only the status `stored` means that the write was
 * applied.
 */
export type CoordinateResult =
  | {
      readonly status: 'stored';
      readonly record: Uint8Array;
      readonly epoch: CollectionEpoch;
      /**
       * The causal context to return to the writer: the record's version vector if the writer has
       * seen all its values, and otherwise empty.
       */
      readonly after: VersionVector;
      /** The unique ID of the write. */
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

/** A node's stored state of the key that a get reads, or `null` if the node has nothing. */
export type HeldRecord = DigestedRecord | typeof CORRUPT | null;

const DISK_FULL: CoordinateResult = Object.freeze({ status: 'disk-full' });

/**
 * The maximum number of version vector entries that a write may leave in its record. This is half
 * of a record's capacity, which leaves room for merges. Real clusters stay far below it, so a
 * larger context must contain invented actors.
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
  /** The number of records that were rejected because they did not fit in their commit. */
  private oversizedCount = 0;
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

  /**
   * Initializes the metadata and renews a retired incarnation. Call this in the node's first turn.
   */
  start({ random }: Context): void {
    const { metadata, floor } = this.options;
    metadata.start();
    // If the disk is full, the first write retries the renewal.
    if (floor.isIncarnationRetired) floor.renewIncarnation(random);
  }

  // --------------------------------------------------------------------- reading records and hints

  /** Returns the node's own record of a key, ignoring any hint. */
  read(partition: PartitionId, key: RecordKey): StoredRecord {
    return this.options.store.get(partition, key);
  }

  /**
   * Returns everything that the node stores for a key: its own record, its hint, or the merge of
   * both.
   */
  readWithHint(partition: PartitionId, key: RecordKey): StoredRecord {
    const { store, hints } = this.options;
    const own = store.get(partition, key);
    if (own === CORRUPT) return CORRUPT;
    const hint = hints.count === 0 ? null : hints.read(partition, key);
    if (own === null) return hint;
    if (hint instanceof Uint8Array) return mergeRecords(own, hint);
    return own;
  }

  /** Works like {@link readWithHint}, and offers the record to the read cache. */
  readForGet(partition: PartitionId, key: RecordKey): HeldRecord {
    const record = this.readWithHint(partition, key);
    if (record === null || record === CORRUPT) return record;
    const held = new DigestedRecord(key, record);
    if (!this.hasHint(partition, key)) this.options.readCache?.onRead(partition, key, held);
    return held;
  }

  /**
   * Returns true if the node stores exactly the record with this digest, and then offers the digest
   * to the read cache. A value that is stored apart from its key is neither read nor verified.
   */
  confirmDigest(partition: PartitionId, key: RecordKey, digest: Digest): boolean {
    if (this.hasHint(partition, key)) return false;
    const entry = this.options.store.outlines.get(partition, key);
    if (entry === null || entry.record === CORRUPT) return false;
    if (!isEqualDigest(digestOfEntry(entry), digest)) return false;
    this.options.readCache?.onRead(partition, key, { record: null, digest });
    return true;
  }

  private hasHint(partition: PartitionId, key: RecordKey): boolean {
    const { hints } = this.options;
    return hints.count > 0 && hints.read(partition, key) !== null;
  }

  // -------------------------------------------------------------------- writes on the coordinator

  /**
   * Stores a client's write and assigns its dot.
   * @param hintFor The replica node for which the record is stored as a hint, or `null` if this
   * node is a replica node.
   */
  coordinate(context: Context, put: ClientPut, hintFor: ActorAddress | null): CoordinateResult {
    const { store } = this.options;
    const { partition, key } = put;
    const outline = store.outlines.get(partition, key);
    return (
      this.coordinateOver(context, put, hintFor, outline?.record ?? null, outline?.complete) ??
      this.coordinateOver(context, put, hintFor, store.get(partition, key))!
    );
  }

  /**
   * Applies a client's write to the node's own record, or to its outline.
   * @returns `null` if `own` is an outline, and the write keeps some of the old values
   */
  private coordinateOver(
    context: Context,
    put: ClientPut,
    hintFor: ActorAddress | null,
    own: StoredRecord,
    complete?: RecordSummary,
  ): CoordinateResult | null {
    const { hints, floor } = this.options;
    const { partition, key } = put;
    // 1. Find the record that the write replaces. In rare cases, the node has both its own record
    //    and a hint for the key. If the node has its own record, the write always updates that
    //    record. This holds even if a lower replication factor means that the node is no longer a
    //    replica node.
    const hint = hints.count === 0 ? null : hints.read(partition, key);
    if (own instanceof Uint8Array) hintFor = null;
    const stored = hintFor === null ? own : hint;
    const other = hintFor === null ? hint : own;

    // 2. Choose the incarnation for the dot. A corrupt record requires a new one, because it may
    //    have contained any dot of the current incarnation.
    const isCorrupt = own === CORRUPT || hint === CORRUPT;
    if (isCorrupt && !floor.retireIncarnation()) return DISK_FULL;
    // The minimum counter for new dots is read before the check below, because finding it corrupt
    // also requires a new incarnation.
    const counterFloor = floor.of(partition, false);
    // The simulator forces a new incarnation only rarely, because each one adds an entry to the
    // version vectors that it writes.
    const isForced =
      context.probe.buggify('replica: renew the incarnation') && context.random.chance(1 / 128);
    assert(
      !isCorrupt || floor.isIncarnationRetired,
      'a write over a corrupt record takes a new incarnation',
    );
    if ((floor.isIncarnationRetired || isForced) && !floor.renewIncarnation(context.random)) {
      return DISK_FULL;
    }

    // 3. Fast path: a write usually replaces all siblings, so the new record can be built without
    //    decoding the old one.
    if (stored !== CORRUPT && other === null) {
      const next = recordAfter(stored, put, floor.actor, counterFloor);
      if (next !== null && next.vector.length <= COORDINATED_ACTOR_COUNT_MAX) {
        return this.storeWrite(context, put, stored, hintFor, next, next.vector, complete);
      }
    }
    return this.coordinateDecoded(context, put, stored, other, hintFor, complete);
  }

  /**
   * The slow path of {@link coordinate}, for writes that leave siblings, expire or use
   * last-writer-wins.
   * @param stored The record that the write replaces.
   * @param other The second record, if the node has both its own record and a hint.
   */
  private coordinateDecoded(
    context: Context,
    put: ClientPut,
    stored: StoredRecord,
    other: StoredRecord,
    hintFor: ActorAddress | null,
    complete: RecordSummary | undefined,
  ): CoordinateResult | null {
    const { floor } = this.options;
    const { actor } = floor;
    const { partition, key } = put;
    // The node's own record and its hint are merged first. The new dot implies all earlier dots of
    // this store, and either record may contain some of them.
    const held = joinRecords(stored, other);
    const current = forBucket(held, put.lastWriterWins, put.replicationFactor);
    const { lastWriterWins } = current;
    const known = contextOf(current);
    const counterFloor = floor.of(partition, lastWriterWins);

    // 1. Detect data loss. The client's context may include a write that this store issued but no
    //    longer knows.
    if (counterOf(put.context, actor) > Math.max(counterOf(known, actor), counterFloor)) {
      if (this.isReadOnly) return DISK_FULL;
      context.probe.sometimes('replica: a context reveals a lost write', true);
      this.onAmnesia(context);
      return { status: 'unknown-dot' };
    }
    const knownMax = Math.max(greatestCounter(known), counterFloor);
    if (lastWriterWins && !this.isPlausible(context, put.context, knownMax)) {
      context.probe.sometimes('replica: a context is from too far in the future', true);
      return { status: 'unknown-dot' };
    }

    // 2. The values that the write does not replace remain as siblings. Expired ones are dropped
    //    for a bucket's key, because writes without a context would accumulate them. They are kept
    //    for a map's key, where they suppress older writes that arrive late.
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
    if (isFull && !put.isImport) return { status: 'too-many-siblings' };
    const needsValues = count > 1 && complete !== undefined;
    context.probe.sometimes('replica: a write keeps values that the outline omits', needsValues);
    if (needsValues) return null;

    // 3. The writer gets the context of the whole record only if no other value remains. Otherwise,
    //    its next write would replace values that it has not seen.
    const dot = { actor, counter: counterOf(vector, actor) };
    assert(dot.counter > counterFloor, 'a new dot is above the dots of all removed records');
    assert(descends(vector, known), 'a write keeps the history of the record that it replaces');
    const seen = isOnlyValue(updated, dot) ? vector : [];
    const next = { record: encodeVersionSet(updated), vector, dot };
    const isAdded = count > Math.max(1, siblingCount(left)) && isBucketKey(key) && !put.isImport;
    if (isAdded && next.record.length > SIBLING_BYTES_MAX) return { status: 'too-many-siblings' };
    const result = this.storeWrite(context, put, stored, hintFor, next, seen, complete);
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
    complete: RecordSummary | undefined,
  ): CoordinateResult {
    const { floor } = this.options;
    assert(dot.actor === floor.actor, 'a new dot belongs to the current incarnation');
    assert(!floor.isIncarnationRetired, 'a retired incarnation issues no dot');
    const status = this.storeRecord(context, partition, key, before, record, hintFor, complete);
    if (status !== 'stored') return { status };
    this.onClientWrite(partition, key);
    const epoch = this.options.metadata.epochOf(partition);
    return { status, record, epoch, after: seen, dot };
  }

  /**
   * Records that a stored write comes from a client. Unlike a repair or a hint, such a write is meant
   * to replace whatever the node has lost of the key.
   */
  onClientWrite(partition: PartitionId, key: RecordKey): void {
    const { metadata } = this.options;
    if (metadata.gaps.onOverwritten(partition, key)) metadata.requireSync(partition);
  }

  // ----------------------------------------------------------------- writes on the other replicas

  /**
   * Merges another node's record into the local one. Nothing is written if the local record already
   * includes it.
   * @param epoch The GC epoch that the sender knew when it read the record.
   * @param hintFor The replica node for which the record is stored as a hint, or `null` if this
   * node is a replica node.
   */
  merge(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    epoch: CollectionEpoch,
    hintFor: ActorAddress | null = null,
  ): ReplicaWriteStatus {
    const status = this.replaceOrMerge(context, partition, key, record, epoch, hintFor);
    return status === 'replaced' ? 'stored' : status;
  }

  /**
   * Like {@link merge}, but returns `replaced` in the usual case that the record directly succeeds
   * the local one. The caller then knows that the node holds exactly this record.
   */
  replaceOrMerge(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    epoch: CollectionEpoch,
    hintFor: ActorAddress | null = null,
  ): ReplicaWriteStatus | 'replaced' {
    const { store, hints, metadata, floor, collected } = this.options;
    // 1. Reject a record that was read before the last GC round, because it may have been
    //    collected.
    const ownEpoch = metadata.epochOf(partition);
    const isStale = epoch < ownEpoch;
    context.probe.sometimes('replica: a record has an outdated GC epoch', isStale);
    if (isStale) {
      this.counters.staleCount++;
      return 'stale';
    }
    if (epoch > ownEpoch && !this.observeEpoch(context, partition, epoch)) return 'disk-full';
    assert(
      epoch === metadata.epochOf(partition),
      'a record is merged only in the GC epoch in which it was read',
    );

    // 2. Read the local record or hint. An existing own record is updated in place, as in
    //    `coordinate`.
    const outline = store.outlines.get(partition, key);
    let own = outline?.record ?? null;
    let complete = outline?.complete;
    if (complete !== undefined && !supersedes(key, record, own as Uint8Array, floor.actor)) {
      own = store.get(partition, key);
      complete = undefined;
    }
    if (own instanceof Uint8Array) hintFor = null;
    const stored = hintFor === null ? own : hints.read(partition, key);
    if (!collected.isEmptyAt(context.nowMs) && stored !== CORRUPT) {
      const isCollected = collected.has(partition, key, record, context.nowMs);
      context.probe.sometimes('replica: a write arrives after its garbage collection', isCollected);
      // A recently collected record is ignored, with one exception. GC may only have pruned the
      // version vector of a live record. If this node now stores nothing for that key, it has lost
      // or discarded the value and needs the record.
      const mayIgnore = stored !== null || expiryOf(decodeVersionSet(record)) <= context.wallMs;
      if (isCollected && mayIgnore) return 'stored';
    }

    // 3. Fast path: the record is usually the local one plus one write, and can be stored
    //    unchanged.
    if (stored !== CORRUPT && isNextWrite(stored, record, floor.actor)) {
      const status = this.storeRecord(context, partition, key, stored, record, hintFor, complete);
      if (status !== 'stored') return status;
      this.counters.mergeCount++;
      return 'replaced';
    }
    return this.mergeDecoded(context, partition, key, stored, record, hintFor, complete);
  }

  /**
   * The slow path of {@link merge}, for records that must be decoded and compared with the local
   * one.
   */
  private mergeDecoded(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    stored: StoredRecord,
    record: Uint8Array,
    hintFor: ActorAddress | null,
    complete?: RecordSummary,
  ): ReplicaWriteStatus {
    const isKnown = stored instanceof Uint8Array && equalBytes(stored, record);
    if (isKnown && hintFor === null) return this.confirmStored(partition, key);
    if (stored === CORRUPT && !this.options.floor.retireIncarnation()) return 'disk-full';
    const incoming = decodeVersionSet(record);
    const current = stored instanceof Uint8Array ? decodeVersionSet(stored) : null;
    if (!this.checkForAmnesia(context, partition, key, current, incoming, hintFor))
      return 'disk-full';
    if (incoming.lastWriterWins) this.observeTimestamp(context, incoming);
    const joined = current === null ? incoming : mergeVersionSets(current, incoming);
    assert(
      current === null || descends(contextOf(joined), contextOf(current)),
      'a merge keeps the history of the local record',
    );
    const merged = isBucketKey(key) ? joined : withoutReplacedWrites(joined);
    const hasNewData = merged !== current;
    if (!hasNewData && hintFor === null) return this.confirmStored(partition, key);
    if (contextOf(merged).length > VECTOR_COUNT_MAX) return 'overloaded';
    context.probe.sometimes('replica: a merge combines concurrent versions', merged !== incoming);
    assert(
      complete === undefined || merged === incoming,
      'the truncated values of an outline are never stored',
    );
    assert(
      stored !== CORRUPT || this.options.floor.isIncarnationRetired,
      'a merge over a corrupt record retires the incarnation',
    );
    const bytes = merged === incoming ? record : encodeVersionSet(merged);
    // A hint is stored again even if its record is unchanged, because it may gain a target.
    const status = this.storeRecord(context, partition, key, stored, bytes, hintFor, complete);
    if (status !== 'stored' || !hasNewData) return status;
    this.counters.mergeCount++;
    this.trackSiblingCount(siblingCount(merged));
    return 'stored';
  }

  /**
   * Treats a record as newly written although the merge left it unchanged, because the sender now
   * relies on it. After a data loss, this keeps the record from being discarded with the older
   * ones.
   */
  private confirmStored(partition: PartitionId, key: RecordKey): 'stored' | 'disk-full' {
    return this.options.metadata.markWritten(partition, key) ? 'stored' : 'disk-full';
  }

  // ------------------------------------------------------------------------------ storing records

  /**
   * Stores a record, either as the node's own or as a hint.
   * @param before The record that it replaces.
   */
  private storeRecord(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    record: Uint8Array,
    hintFor: ActorAddress | null,
    complete: RecordSummary | undefined,
  ): 'stored' | 'disk-full' | 'overloaded' {
    const { store, metadata, hints, records } = this.options;
    const { counters } = this;
    if ((store.uncommittedBytes ?? 0) + record.length > COMMIT_BYTES_MAX) {
      this.oversizedCount++;
      return 'overloaded';
    }
    // 1. Write any metadata that a full disk rejected earlier. After a data loss, also mark this
    //    record as new, so that it is not discarded with the partition's older records.
    if (!metadata.isSaved) metadata.save();
    if (metadata.suspects.size > 0 && !metadata.markWritten(partition, key)) return 'disk-full';
    // 2. Write the record.
    if (hintFor === null) {
      if (replicationFactorOf(record) === 1 && !metadata.markUnreplicated(partition))
        return 'disk-full';
      if (before === CORRUPT && !this.recordLoss(partition, key, record)) return 'disk-full';
      if (!records.change(partition, key, before, record, complete)) return 'disk-full';
      metadata.gaps.onStored(partition, key, record);
    } else {
      const status = hints.put(partition, key, record, hintFor);
      if (status !== 'stored') return status;
    }
    // 3. Update the statistics.
    counters.siblingCountMax ||= 1;
    counters.vectorCountMax = Math.max(counters.vectorCountMax, vectorCountOf(record));
    if (before === CORRUPT) {
      context.probe.sometimes('replica: a corrupt record is replaced', true);
      counters.replacedCount++;
      // The new record may be older than the corrupt one, and thus older than what this node has
      // acknowledged, so the partition needs anti-entropy.
      if (hintFor === null) metadata.markBehind(partition);
    }
    return 'stored';
  }

  /**
   * Leaves a gap for a corrupt record if its replacement may be older.
   * @returns `false` if the disk is full
   */
  private recordLoss(partition: PartitionId, key: RecordKey, replacement: Uint8Array): boolean {
    const { store, metadata } = this.options;
    const remains = store.remainsOf?.(partition, key) ?? null;
    const isProven =
      remains !== null && (isVersionCovered(remains, replacement) || remains.matches(replacement));
    return isProven || metadata.gaps.addKey(partition, key, remains?.version ?? null);
  }

  private trackSiblingCount(count: number): void {
    this.counters.siblingCountMax = Math.max(this.counters.siblingCountMax, count);
  }

  /**
   * Starts a batch of replicated writes. Their fsync may be deferred if no request waits for it.
   * @returns the acknowledgment mode to use. A full disk turns `early` (reply before the fsync)
   * into `synced` (reply after the fsync).
   */
  beginReplicaWrites(answer: AckMode): AckMode {
    const { store } = this.options;
    const granted = answer === 'early' && !store.allowLoss() ? 'synced' : answer;
    store.isPatient = granted !== 'synced';
    return granted;
  }

  /** @param granted The result of {@link beginReplicaWrites}. */
  endReplicaWrites(granted: AckMode): void {
    this.options.store.isPatient = false;
    if (granted === 'early') this.options.readCache?.onEarlyAcknowledgment();
  }

  private get isReadOnly(): boolean {
    return this.options.store.stats().isReadOnly;
  }

  // ------------------------------------------------------------- merging records that repairs send

  /**
   * Merges a record that was sent as a repair, without a request for a reply. No sender relies on
   * this record, so it is not protected when the records from before a data loss are discarded. If
   * the repair is for a hint that was already handed off, the hint is not recreated.
   */
  repair(
    context: Context,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
    epoch: CollectionEpoch,
    hintFor: ActorAddress | null,
  ): void {
    const { metadata, hints, store } = this.options;
    // A corrupt record is repaired even if its key now belongs to other nodes. Only then can this
    // node read its replication factor, and hand it over.
    if (hintFor !== null && store.outlines.get(partition, key)?.record === CORRUPT) hintFor = null;
    const isGone = hintFor !== null && hints.read(partition, key) === null;
    context.probe.sometimes('replica: a hint is delivered before its repair', isGone);
    if (isGone) return;
    const wasWritten = metadata.isWrittenSince(partition, key);
    this.merge(context, partition, key, record, epoch, hintFor);
    if (!wasWritten) metadata.unmarkWritten(partition, key);
  }

  /**
   * Runs {@link repair} for a batch of records, whose keys are looked up together.
   * @param epochs The GC epoch in which each of their partitions was read.
   * @returns `false` if the batch predates a GC round, or the disk or the commit is full. Some
   * records may have been merged
   */
  repairAll(
    context: Context,
    batch: readonly (PartitionKey & { readonly record: Uint8Array })[],
    epochs: ReadonlyMap<PartitionId, CollectionEpoch>,
  ): boolean {
    const { store, metadata, collected } = this.options;
    for (const [partition, epoch] of epochs) {
      if (epoch < metadata.epochOf(partition)) {
        this.counters.staleCount += batch.length;
        return false;
      }
      if (!this.observeEpoch(context, partition, epoch)) return false;
    }
    const { oversizedCount } = this;
    const held = store.getOutlines(batch);
    for (const [index, { partition, key, record }] of batch.entries()) {
      if (held[index] !== null || collected.has(partition, key, record, context.nowMs)) {
        this.repair(context, partition, key, record, epochs.get(partition)!, null);
        if (this.oversizedCount > oversizedCount) return false;
        continue;
      }
      const status = this.mergeDecoded(context, partition, key, null, record, null);
      metadata.unmarkWritten(partition, key);
      if (status !== 'stored') return false;
    }
    return !this.isReadOnly;
  }

  // --------------------------------------------------- epochs of tombstone garbage collection (GC)

  /**
   * Returns the epoch of the partition's latest GC round that this node knows of, whether or not it
   * completed.
   */
  epochOf(partition: PartitionId): CollectionEpoch {
    return this.options.metadata.epochOf(partition);
  }

  /**
   * Adopts a GC epoch that another node reported. A GC round needs every member, so there are two
   * explanations for an unknown epoch:
   * - The round has not reached this node yet.
   * - This node confirmed the round and then lost data. It now discards the partition's records
   *   from before the loss, and later fetches them from the other replica nodes.
   * @returns `false` if the disk is full and the epoch was not stored
   */
  observeEpoch(context: Context, partition: PartitionId, epoch: CollectionEpoch): boolean {
    return epoch <= this.epochOf(partition) || this.observeEpochs(context, [[partition, epoch]]);
  }

  /** Works like {@link observeEpoch} for distinct partitions, with at most one pass over the store. */
  observeEpochs(
    context: Context,
    epochs: readonly (readonly [PartitionId, CollectionEpoch])[],
  ): boolean {
    const { metadata, removal } = this.options;
    const outdated = epochs
      .filter(
        ([partition, epoch]) => metadata.suspects.has(partition) && epoch > this.epochOf(partition),
      )
      .map(([partition]) => partition);
    if (outdated.length > 0) {
      context.probe.sometimes('replica: a partition that missed a GC round is emptied', true);
      if (!removal.discardSuspect(context, outdated)) return false;
      this.counters.emptiedCount += outdated.length;
    }
    return epochs.every(([partition, epoch]) => {
      assert(
        !metadata.suspects.has(partition) || epoch <= this.epochOf(partition),
        'suspect records are discarded before a later GC epoch is adopted',
      );
      return metadata.raiseEpoch(partition, epoch);
    });
  }

  // ---------------------------------------------------------------- detecting data loss (amnesia)

  /**
   * Detects that this node's store has lost data (amnesia). The evidence is an incoming record with
   * a write that this node once coordinated but no longer knows. The node then starts its recovery,
   * which has to write to the store.
   * @param current The local record that the incoming one is merged into, or `null` if there is
   * none.
   * @returns `false` if data was lost but a full disk prevents the recovery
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
    // Unknown dots are expected after the store has dropped or replaced a corrupt record.
    if (floor.isIncarnationRetired) return true;
    if (this.isReadOnly) return false;
    context.probe.sometimes('replica: a replicated record reveals a lost write', true);
    this.onAmnesia(context);
    return true;
  }

  /**
   * Handles the discovery that the store was rolled back or has lost commits. It starts a new
   * incarnation, and marks all existing records as suspect because they may have been
   * garbage-collected since.
   */
  onAmnesia(context: Context): void {
    const { metadata, floor } = this.options;
    this.counters.amnesiaCount++;
    // If the disk is full, the next write retries the renewal.
    if (!floor.renewIncarnation(context.random)) floor.retireIncarnation();
    // Requests now wait until the node has learned the GC epochs from its peers (the rejoin check).
    // If that check is already running, its own timeout applies.
    if (!metadata.isRejoining) context.isWaiting = true;
    metadata.onAmnesia();
    this.options.readCache?.onAmnesia();
  }

  /**
   * Records the gaps of keys that may have reverted to older versions.
   * @returns `false` if the disk is full
   */
  onStaleRecords(gaps: readonly Gap[]): boolean {
    const { metadata, floor, readCache } = this.options;
    if (this.isReadOnly) return false;
    for (const gap of gaps) readCache?.onGap(gap);
    // The lost versions may have contained any dot of the current incarnation.
    return floor.retireIncarnation() && gaps.every((gap) => metadata.gaps.add(gap) !== null);
  }

  // -------------------------------------------------------- validating last-writer-wins timestamps

  /**
   * Checks the timestamps in a last-writer-wins context. Returns false if one is too far in the
   * future, because the write would then win over all later writes. A timestamp that is already
   * stored is always accepted. Otherwise, a record from a node with a fast clock could not be
   * replaced.
   */
  private isPlausible(context: Context, claimed: VersionVector, knownMax: number): boolean {
    return claimed.every(
      ({ counter }) =>
        counter <= knownMax || this.clock.observe(counter, context.wallMs) === 'accepted',
    );
  }

  /**
   * Advances the hybrid clock past another node's timestamp, so that later local writes are newer.
   */
  private observeTimestamp(context: Context, incoming: VersionSet): void {
    const verdict = this.clock.observe(timestampOf(incoming), context.wallMs);
    context.probe.sometimes("replica: a peer's clock is too far ahead", verdict !== 'accepted');
    if (verdict === 'too-far-ahead') this.counters.skewCount++;
  }
}

/** True if `record` is newer than the record with this outline, and their merge is `record`. */
function supersedes(
  key: RecordKey,
  record: Uint8Array,
  outline: Uint8Array,
  self: ActorId,
): boolean {
  if (isNextWrite(outline, record, self)) return true;
  // A merge of map items can depend on their values, because a sequence number can be reused.
  if (!isBucketKey(key)) return false;
  const incoming = decodeVersionSet(record);
  return mergeVersionSets(decodeVersionSet(outline), incoming) === incoming;
}

/**
 * Merges two stored records of a key, ignoring corrupt ones. Returns `null` if neither is usable.
 */
function joinRecords(one: StoredRecord, other: StoredRecord): VersionSet | null {
  const set = one instanceof Uint8Array ? decodeVersionSet(one) : null;
  if (!(other instanceof Uint8Array)) return set;
  const otherSet = decodeVersionSet(other);
  return set === null ? otherSet : mergeVersionSets(set, otherSet);
}

/**
 * Applies the bucket's current conflict mode and replication factor to a version set. They may have
 * changed since the last write.
 */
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
