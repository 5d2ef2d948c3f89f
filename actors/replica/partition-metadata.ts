/**
 * A node's persistent metadata about its partitions. It is stored in the same commits as the
 * records, and consists of:
 * - The GC epoch of each partition, which counts the rounds of tombstone garbage collection that
 *   were started.
 * - The partitions that need anti-entropy, which compares them first. The reason is either `behind`
 *   (this store may have lost records) or `missed` (a write for one of the replica nodes was
 *   dropped).
 * - The suspect partitions. They contained records or hints when the store was found to have lost
 *   committed data (amnesia), so these may have been garbage-collected since.
 * - The keys of each suspect partition that were written after it became suspect.
 * - The gaps, which are the keys that the node has lost to corruption (`gap-table.ts`).
 * - The partitions that have held records without a second replica.
 * - Whether the node is rejoining, which means that it does not yet know which GC rounds it has
 *   lost (see `actors/maintenance/rejoin-check.ts`).
 *
 * A partition also needs anti-entropy if a ring change assigns more of it to this node (`assigned`).
 * That is no loss, because the node keeps the records that it already replicates. The mark is not
 * stored, because a node that restarts before it is ready for the next ring sets it again.
 *
 * For example, a store is restored from yesterday's backup, so its node marks all partitions as
 * behind and suspect. A client then writes key `a`, which is marked as written. The partition's
 * current GC epoch arrives and is higher than yesterday's. The node therefore discards all keys
 * except `a`, and fetches them from the other replica nodes. Once the replicas are in sync, the
 * partition is neither behind nor suspect.
 *
 * Invariants:
 * 1. An epoch never decreases unless the store loses data.
 * 2. A partition stays behind, even across restarts, until it has been compared with all its other
 *    replica nodes.
 * 3. Every record in a suspect partition either predates the loss or is marked as written. Marked
 *    records are never discarded.
 * 4. A ring change never makes a node behind in a partition that it replicates at the default
 *    replication factor. Reads of maps would otherwise need all replica nodes (`lib/client/reread.ts`).
 */

import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../lib/core/base/bytes.ts';
import { upperBound } from '../../lib/core/base/search.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import type { CollectionEpoch, KeyLoss, LossReport } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import { EPOCH } from '../../lib/core/store/epoch-keys.ts';
import {
  AMNESIA,
  behindEntry,
  encodeGap,
  type Gap,
  isAmnesiaEntry,
  UNREPLICATED_KEY,
  WRITTEN_PREFIX,
} from '../../lib/core/store/gaps.ts';
import { isAmnesia, type StoreLoss } from '../../lib/core/store/opening.ts';
import {
  CORRUPT,
  type PartitionStore,
  type RecordSpace,
} from '../../lib/core/store/partition-store.ts';
import { ForeignEpochs } from './foreign-epochs.ts';
import { GapTable } from './gap-table.ts';
import type { PendingWrites } from './pending-writes.ts';

/** The reason why a partition needs anti-entropy with its other replica nodes. */
type SyncReason = 'behind' | 'assigned' | 'missed';

type Interval = Pick<Gap, 'partition' | 'from' | 'to'>;

const MISSED = 'missed' as RecordKey;
const SUSPECT = 'doubted' as RecordKey;
/** The metadata keys for the node as a whole, which are stored under partition 0. */
const BEHIND = behindEntry.key;
const REJOINING = 'unsure' as RecordKey;
const NODE = 0 as PartitionId;

/** The number of metadata entries that are read and removed at a time. */
const SLICE_COUNT = 256;

/** The value of a metadata entry that serves only as a flag. */
const PRESENT = new Uint8Array([1]);

interface PartitionMetadataOptions {
  readonly self: ActorAddress;
  readonly store: PartitionStore;
  readonly pending: Pick<PendingWrites, 'onEpoch'>;
  readonly ring: Pick<RingView, 'firstFactor' | 'settledFactor' | 'partitionsOf'>;
  /** The cluster's default replication factor. */
  readonly replicationFactor: number;
  /** The kind of data loss that the store may have had since it was last open. */
  readonly loss: StoreLoss;
}

export class PartitionMetadata {
  private readonly options: PartitionMetadataOptions;
  private readonly metadata: RecordSpace;
  private readonly epochs = new Map<PartitionId, CollectionEpoch>();
  private readonly foreignEpochs: ForeignEpochs;
  private readonly behind = new Set<PartitionId>();
  /** The partitions that are behind because the store was lost or rolled back. */
  private amnesic = new Set<PartitionId>();
  readonly gaps: GapTable;
  /** The partitions that have the row {@link UNREPLICATED_KEY}. */
  readonly unreplicated = new Set<PartitionId>();
  private readonly assigned = new Set<PartitionId>();
  private readonly missed = new Set<PartitionId>();
  /** The partitions whose records may predate a data loss. See {@link markSuspect}. */
  readonly suspects = new Set<PartitionId>();
  /** True if the node may have confirmed GC rounds that it has since lost. */
  isRejoining: boolean;
  /**
   * A sorted cache of the partitions that need anti-entropy, or `null` if it must be recomputed.
   */
  private toSyncInOrder: readonly PartitionId[] | null = null;
  /**
   * The sequence number of each partition's latest anti-entropy request. A comparison that began
   * before a request does not resolve it.
   */
  private readonly syncRequests = new Map<PartitionId, number>();
  /** The number of anti-entropy requests so far, which also numbers them. */
  syncRequestCount = 0;
  /**
   * False while some metadata has not been written, for example because the disk is full. See
   * {@link save}.
   */
  isSaved = true;

  constructor(options: PartitionMetadataOptions) {
    this.options = options;
    this.metadata = options.store.notes;
    this.foreignEpochs = new ForeignEpochs(this.metadata);
    this.isRejoining = this.metadata.get(NODE, REJOINING) !== null;
    let partition = this.metadata.nextPartition(null);
    for (; partition !== null; partition = this.metadata.nextPartition(partition)) {
      this.load(partition);
    }
    if (this.foreignEpochs.hasCorruptRow) this.relearnForeignEpochs();
    this.gaps = new GapTable(options.store);
    for (const other of this.gaps.partitions) if (this.isOwned(other)) this.missed.add(other);
    const behind = this.metadata.get(NODE, BEHIND);
    if (behind !== null) this.fillBehind();
    if (behind !== null && isAmnesiaEntry({ key: BEHIND, record: behind })) this.markAmnesic();
    if (options.loss === 'nothing') return;
    // The records of a salvaged store are current, but it may have lost GC epochs.
    if (options.loss === 'gaps') this.isRejoining = true;
    else this.fillBehind();
    if (this.hasAmnesia) this.markAmnesic();
    this.isRejoining ||= this.hasAmnesia;
    this.isSaved = false;
  }

  private load(partition: PartitionId): void {
    this.foreignEpochs.load(partition);
    const epoch = this.metadata.get(partition, EPOCH);
    if (epoch !== null) this.epochs.set(partition, epoch === CORRUPT ? 0 : readNumber(epoch));
    if (this.metadata.get(partition, MISSED) !== null) this.missed.add(partition);
    if (this.metadata.get(partition, UNREPLICATED_KEY) !== null) this.unreplicated.add(partition);
    const isSuspect = this.metadata.get(partition, SUSPECT) !== null;
    if (!isSuspect && epoch !== CORRUPT) return;
    if (isSuspect) this.suspects.add(partition);
    if (this.isOwned(partition)) this.behind.add(partition);
    if (epoch !== CORRUPT) return;
    // The node must relearn the epoch. Its records are not suspect, because it has lost no commit.
    this.isRejoining = true;
    this.isSaved = false;
  }

  private relearnForeignEpochs(): void {
    const { ring, self } = this.options;
    // The node may have become a replica node of a partition since it stored the epoch.
    for (const partition of ring.partitionsOf(self))
      if (this.foreignEpochs.isCorrupt(partition)) this.behind.add(partition);
    this.isRejoining = true;
    this.isSaved = false;
  }

  /**
   * True if the store is new or may have lost any acknowledged change, including the removal of a
   * key. A store that is only missing replicated writes does not count. If it did, all nodes could
   * distrust their records at once and discard the only fsynced replica.
   */
  private get hasAmnesia(): boolean {
    return isAmnesia(this.options.loss);
  }

  /**
   * Marks all existing data as suspect if the store may have lost commits, and saves the metadata.
   * Call this in the node's first turn.
   *
   * A power loss makes nothing suspect, because it hits all nodes at once. All replica nodes could
   * lose the epoch of a GC round that another node has kept, and would then discard the partition.
   * As a result, a key can reappear if its delete was among the lost commits.
   */
  start(): void {
    if (this.options.loss === 'promises') this.markAllSuspect();
    this.save();
  }

  private markAmnesic(): void {
    this.amnesic = new Set(this.behind);
  }

  private fillBehind(): void {
    this.toSyncInOrder = null;
    const { ring, self } = this.options;
    for (const partition of ring.partitionsOf(self)) this.behind.add(partition);
  }

  /**
   * Writes the metadata that is still unsaved, because it changed before the first turn or the disk
   * was full.
   */
  save(): void {
    if (this.isSaved) return;
    let isSaved =
      this.behind.size > 0
        ? this.metadata.put(NODE, BEHIND, this.amnesic.size > 0 ? AMNESIA : PRESENT)
        : this.metadata.remove(NODE, BEHIND);
    isSaved &&= this.isRejoining
      ? this.metadata.put(NODE, REJOINING, PRESENT)
      : this.metadata.remove(NODE, REJOINING);
    for (const partition of this.suspects) {
      isSaved &&= this.metadata.put(partition, SUSPECT, PRESENT);
    }
    this.isSaved = isSaved;
  }

  // --------------------------------------------------- epochs of tombstone garbage collection (GC)

  /**
   * Returns the epoch of the partition's latest GC round that this node knows of, whether or not it
   * completed.
   */
  epochOf(partition: PartitionId): CollectionEpoch {
    return Math.max(this.epochs.get(partition) ?? 0, this.foreignEpochs.get(partition));
  }

  /** Returns the epochs by partition, without trailing zeros. */
  listEpochs(): CollectionEpoch[] {
    let { end } = this.foreignEpochs;
    for (const partition of this.epochs.keys()) end = Math.max(end, partition + 1);
    const list: CollectionEpoch[] = [];
    while (list.length < end) list.push(this.epochOf(list.length as PartitionId));
    while (list.at(-1) === 0) list.pop();
    return list;
  }

  /**
   * Stores a GC epoch if it is higher than the known one.
   * @returns `false` if the disk is full
   */
  raiseEpoch(partition: PartitionId, epoch: CollectionEpoch): boolean {
    if (epoch <= this.epochOf(partition)) return true;
    // A partition that has a row of its own keeps it, so that a corrupt row is replaced.
    const hasOwnRow = this.epochs.has(partition) || this.isOwned(partition);
    if (hasOwnRow && !this.foreignEpochs.isCorrupt(partition)) {
      if (!this.metadata.put(partition, EPOCH, bytesOf(epoch))) return false;
      this.epochs.set(partition, epoch);
    } else if (!this.foreignEpochs.set(partition, epoch)) return false;
    this.options.pending.onEpoch(partition);
    return true;
  }

  // ------------------------------------------------------------ partitions that need anti-entropy

  /**
   * Marks a partition for anti-entropy because one of its replica nodes may have missed a write.
   * This does nothing unless this node is a replica node, because only those compare with each
   * other.
   */
  requireSync(partition: PartitionId): void {
    if (!this.isOwned(partition)) return;
    this.syncRequests.set(partition, ++this.syncRequestCount);
    if (this.missed.has(partition)) return;
    this.missed.add(partition);
    this.toSyncInOrder = null;
    this.metadata.put(partition, MISSED, PRESENT);
  }

  /** Marks partitions for anti-entropy because the next ring assigns more of their records to this node. */
  markAssigned(partitions: readonly PartitionId[]): void {
    for (const partition of partitions) {
      this.syncRequests.set(partition, ++this.syncRequestCount);
      this.assigned.add(partition);
    }
    this.toSyncInOrder = null;
  }

  /** Marks a partition as possibly missing acknowledged writes until anti-entropy has run. */
  markBehind(partition: PartitionId): void {
    this.syncRequests.set(partition, ++this.syncRequestCount);
    this.behind.add(partition);
    this.toSyncInOrder = null;
    this.isSaved = false;
    this.save();
  }

  /** Clears the anti-entropy marks of partitions that this node no longer replicates. */
  onRingChanged(): void {
    for (const partition of this.owed) {
      if (!this.isOwned(partition)) this.finishSync(partition);
    }
  }

  isOwned(partition: PartitionId): boolean {
    const { ring, self } = this.options;
    return ring.firstFactor(partition, self) <= REPLICATION_FACTOR_MAX;
  }

  /** True if this node stores the partition's records that have a replication factor of 1. */
  isFirstOwner(partition: PartitionId): boolean {
    const { ring, self } = this.options;
    return ring.firstFactor(partition, self) === 1;
  }

  /**
   * Records that a partition holds a record with a replication factor of 1.
   * @returns `false` if the disk is full
   */
  markUnreplicated(partition: PartitionId): boolean {
    if (this.options.replicationFactor === 1 || this.unreplicated.has(partition)) return true;
    if (!this.metadata.put(partition, UNREPLICATED_KEY, PRESENT)) return false;
    this.unreplicated.add(partition);
    return true;
  }

  /**
   * Handles the discovery that the store has lost committed data. Every partition may be missing
   * records, and may contain records that were garbage-collected.
   */
  onAmnesia(): void {
    this.fillBehind();
    this.markAmnesic();
    this.isRejoining = true;
    this.markAllSuspect();
    this.save();
  }

  /**
   * Leaves the rejoining state, after the node has learned the epochs of all completed GC rounds.
   * @returns `false` if the disk is full
   */
  finishRejoining(): boolean {
    if (!this.metadata.remove(NODE, REJOINING)) return false;
    this.isRejoining = false;
    return true;
  }

  syncReason(partition: PartitionId): SyncReason | null {
    if (this.behind.has(partition)) return 'behind';
    if (this.assigned.has(partition)) return 'assigned';
    return this.missed.has(partition) ? 'missed' : null;
  }

  /**
   * True if the node's records or hints of the partition are unreliable: acknowledged ones may be
   * missing, and garbage-collected ones may have reappeared.
   */
  isBehind(partition: PartitionId): boolean {
    return this.behind.has(partition) || this.suspects.has(partition) || this.isNew(partition);
  }

  /**
   * True if the node is still fetching a partition that it does not replicate in the settled ring. A
   * ring change also moves nodes up in preference lists. Such a node fetches only the keys with a lower
   * replication factor, and its replicas of all other keys remain valid.
   */
  private isNew(partition: PartitionId): boolean {
    const { ring, self, replicationFactor } = this.options;
    return this.assigned.has(partition) && ring.settledFactor(partition, self) > replicationFactor;
  }

  get amnesicPartitions(): PartitionId[] {
    return [...this.amnesic];
  }

  hasAmnesiaIn(partition: PartitionId): boolean {
    return this.amnesic.has(partition);
  }

  /** Like {@link isBehind}, but also true if the key is in a gap. */
  isBehindAt(partition: PartitionId, key: RecordKey): boolean {
    return this.isBehind(partition) || this.gaps.covers(partition, key);
  }

  /** Like {@link isBehind}, but also true if a gap overlaps the interval. */
  isBehindIn({ partition, from, to }: Interval): boolean {
    if (this.isBehind(partition)) return true;
    return this.gaps
      .of(partition)
      .some((gap) => (to === null || gap.from < to) && (gap.to === null || from < gap.to));
  }

  lossAt(partition: PartitionId, key: RecordKey): KeyLoss {
    if (this.gaps.isUnfilled(partition, key)) return 'gap';
    return this.hasAmnesiaIn(partition) ? 'amnesia' : null;
  }

  lossIn({ partition, from, to }: Interval): LossReport | null {
    const hasAmnesia = this.hasAmnesiaIn(partition);
    if (!hasAmnesia && !this.gaps.hasAny(partition)) return null;
    const gaps = this.gaps.within({ partition, from, to, fingerprints: null, version: null });
    return { hasAmnesia, gaps: gaps.map(encodeGap) };
  }

  /** The number of partitions in which this node may have lost records. */
  get behindCount(): number {
    const repairing = this.gaps.partitions.filter(
      (partition) =>
        !this.behind.has(partition) &&
        this.gaps.of(partition).some((gap) => !this.gaps.lost.has(gap)),
    );
    return this.behind.size + repairing.length;
  }

  /** The number of partitions that need anti-entropy, for any reason. */
  get owedCount(): number {
    return this.owed.size;
  }

  private get owed(): Set<PartitionId> {
    return this.behind.union(this.assigned).union(this.missed);
  }

  /**
   * Records that a partition no longer needs anti-entropy, after it was found to be in sync with
   * all other replica nodes. If the disk is full, the partition is compared again later.
   * @param countAtStart The value of {@link syncRequestCount} when the comparison began. Later
   * requests remain pending.
   */
  finishSync(partition: PartitionId, countAtStart = this.syncRequestCount): void {
    // Later requests concern other losses, so they do not prolong the amnesia.
    if (this.amnesic.delete(partition) && this.amnesic.size === 0) this.isSaved = false;
    if ((this.syncRequests.get(partition) ?? 0) > countAtStart) return;
    if (!this.clearSuspect(partition)) return;
    this.syncRequests.delete(partition);
    this.toSyncInOrder = null;
    this.assigned.delete(partition);
    if (this.missed.delete(partition)) this.metadata.remove(partition, MISSED);
    if (!this.behind.delete(partition) || this.behind.size > 0) return;
    this.isSaved = false;
    this.save();
  }

  /**
   * Returns the first partition after `after` that needs anti-entropy, or `null` if there is none.
   * If `after` is `null`, the search starts at the beginning.
   */
  nextToSync(after: PartitionId | null): PartitionId | null {
    this.toSyncInOrder ??= [...this.owed].sort((a, b) => a - b);
    return this.toSyncInOrder[after === null ? 0 : upperBound(this.toSyncInOrder, after)] ?? null;
  }

  // ------------------------------------- suspect partitions, whose records may predate a data loss

  /**
   * Marks a partition as suspect, which means that all its current records and hints predate a data
   * loss.
   */
  markSuspect(partition: PartitionId): void {
    this.suspects.add(partition);
    this.isSaved = false;
    this.unmarkAllWritten(partition);
  }

  private markAllSuspect(): void {
    const { store } = this.options;
    this.isSaved = false;
    for (const space of [store, store.hints]) {
      let partition = space.nextPartition(null);
      for (; partition !== null; partition = space.nextPartition(partition)) {
        this.markSuspect(partition);
      }
    }
  }

  /**
   * Records that a key was written after a data loss, so that it is not discarded with the
   * partition's older records. It does nothing if the partition has no such records.
   * @returns `false` if the disk is full
   */
  markWritten(partition: PartitionId, key: RecordKey): boolean {
    if (!this.suspects.has(partition)) return true;
    const marker = writtenKey(key);
    return (
      this.metadata.get(partition, marker) !== null || this.metadata.put(partition, marker, PRESENT)
    );
  }

  /** Undoes {@link markWritten}. */
  unmarkWritten(partition: PartitionId, key: RecordKey): void {
    if (this.suspects.has(partition)) this.metadata.remove(partition, writtenKey(key));
  }

  /**
   * True if the partition has records from before a data loss, and this key was written after the
   * loss was detected.
   */
  isWrittenSince(partition: PartitionId, key: RecordKey): boolean {
    return this.suspects.has(partition) && this.metadata.get(partition, writtenKey(key)) !== null;
  }

  /**
   * Stops treating a partition as suspect, after its records from before a data loss were discarded
   * or found to be valid.
   * @returns `false` if the disk is full
   */
  clearSuspect(partition: PartitionId): boolean {
    if (!this.suspects.has(partition)) return true;
    if (!this.unmarkAllWritten(partition) || !this.metadata.remove(partition, SUSPECT))
      return false;
    this.suspects.delete(partition);
    return true;
  }

  /**
   * Handles the removal of a partition's last hint. The partition stops being suspect, because no
   * data from before a data loss remains. The exception is a partition whose own records still
   * await repair.
   */
  onHintsGone(partition: PartitionId): void {
    if (!this.behind.has(partition)) this.clearSuspect(partition);
  }

  private unmarkAllWritten(partition: PartitionId): boolean {
    let after: RecordKey | null = null;
    for (;;) {
      // A corrupt table may list an entry that cannot be removed, so each batch starts after the
      // previous one.
      const slice = this.metadata.entries(partition, after, SLICE_COUNT);
      const written = slice.filter(({ key }) => key.startsWith(WRITTEN_PREFIX));
      for (const { key } of written) if (!this.metadata.remove(partition, key)) return false;
      if (written.length < SLICE_COUNT) return true;
      after = written.at(-1)!.key;
    }
  }
}

function writtenKey(key: RecordKey): RecordKey {
  return (WRITTEN_PREFIX + key) as RecordKey;
}

function bytesOf(value: number): Uint8Array {
  const writer = new ByteWriter(16);
  writer.varint(value);
  return writer.take();
}

function readNumber(bytes: Uint8Array): number {
  return new ByteReader(bytes).varint();
}
