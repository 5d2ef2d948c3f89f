/**
 * A node's notes on its partitions. It is kept in the store's notes, and so
 * in the same commits as the records:
 *
 * - The collection epoch of each partition: how many collections of deleted keys were begun.
 * - Which partitions must be compared with their other owners, and why. `behind`: the node's store
 *   may have lost some of its records. `missed`: a record that was meant for one of the owners was
 *   given up. Anti-entropy compares these partitions first.
 * - Which partitions are suspect. The store was found to have forgotten something while it had
 *   records or hints in them, and these may have been collected since.
 * - Which keys of a suspect partition were written after that.
 * - Whether the node is rejoining: it does not know yet which collections it has forgotten. See
 *   `actors/maintenance/rejoin-check.ts`.
 *
 * Example: a store is put back to yesterday's copy. Its node marks all partitions behind and
 * suspect. A client then writes key `a`, which is noted as written since. Today's epoch of the
 * partition arrives and is greater than yesterday's. So the node gives up all keys but `a`, and
 * fetches the others from the other owners. When they agree, the partition is neither behind nor
 * suspect.
 *
 * Invariants:
 * 1. An epoch never goes back in one life of the store.
 * 2. A partition that is behind stays so over restarts, until it has been compared with all its
 *    other owners.
 * 3. In a suspect partition every record is either from before or noted as written since. Those
 *    written since are never given up.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { ByteReader, ByteWriter } from '../../lib/core/base/bytes.ts';
import { upperBound } from '../../lib/core/base/search.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import type { CollectionEpoch } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import { CORRUPT, type PartitionStore, type RecordSpace } from '../../lib/core/store/contract.ts';
import type { StoreLoss } from '../../lib/core/store/opening.ts';

/** Why a partition must be compared with its other owners. */
type SyncReason = 'behind' | 'missed';

const EPOCH = 'epoch' as RecordKey;
const MISSED = 'missed' as RecordKey;
const SUSPECT = 'doubted' as RecordKey;
/**
 * Begins the note of a key that was written since its partition became suspect. All other notes are
 * words, which come later in the order of keys.
 */
const WRITTEN_PREFIX = '+';
/** Notes of the node itself, kept with its first partition. */
const BEHIND = 'behind' as RecordKey;
const REJOINING = 'unsure' as RecordKey;
const NODE = 0 as PartitionId;

/** Notes that are read and removed at once. */
const SLICE_COUNT = 256;

/** The content of a note that has nothing to say beyond being there. */
const PRESENT = new Uint8Array([1]);

interface PartitionMetadataOptions {
  readonly self: ActorAddress;
  readonly store: PartitionStore;
  readonly ring: Pick<RingView, 'firstFactor'>;
  readonly partitionCount: number;
  /** The records and notes that the store may have lost since its last session. */
  readonly loss: StoreLoss;
}

export class PartitionMetadata {
  private readonly options: PartitionMetadataOptions;
  private readonly metadata: RecordSpace;
  private readonly epochs = new Map<PartitionId, CollectionEpoch>();
  private readonly behind = new Set<PartitionId>();
  private readonly missed = new Set<PartitionId>();
  /** See {@link markSuspect}. */
  readonly suspects = new Set<PartitionId>();
  /** The node may have agreed to collections that it has forgotten. */
  isRejoining: boolean;
  /** The partitions to compare, in order; `null` when that has to be computed again. */
  private toSyncInOrder: readonly PartitionId[] | null = null;
  /**
   * For each partition the number of the latest request to compare it. A comparison that began
   * earlier does not answer it.
   */
  private readonly syncRequests = new Map<PartitionId, number>();
  /** Requests to compare a partition so far. */
  syncRequestCount = 0;
  /** False if the disk was too full for some notes: see {@link save}. */
  isSaved = true;

  constructor(options: PartitionMetadataOptions) {
    this.options = options;
    this.metadata = options.store.notes;
    this.isRejoining = this.metadata.get(NODE, REJOINING) !== null;
    let partition = this.metadata.nextPartition(null);
    for (; partition !== null; partition = this.metadata.nextPartition(partition)) {
      this.load(partition);
    }
    if (this.metadata.get(NODE, BEHIND) !== null) this.fillBehind();
    if (options.loss === 'nothing') return;
    this.fillBehind();
    this.isRejoining ||= this.hasAmnesia;
    this.isSaved = false;
  }

  private load(partition: PartitionId): void {
    const epoch = this.metadata.get(partition, EPOCH);
    this.epochs.set(partition, epoch instanceof Uint8Array ? readNumber(epoch) : 0);
    if (this.metadata.get(partition, MISSED) !== null) this.missed.add(partition);
    const isSuspect = this.metadata.get(partition, SUSPECT) !== null;
    // A damaged epoch counts as lost. The node may then have forgotten collections of this
    // partition.
    if (!isSuspect && epoch !== CORRUPT) return;
    this.suspects.add(partition);
    if (this.isOwned(partition)) this.behind.add(partition);
    if (isSuspect) return;
    this.isRejoining = true;
    this.isSaved = false;
  }

  /**
   * The store is new, or may have forgotten what it had promised, such as that a key was removed. One
   * that lacks copies alone is not suspect. Otherwise all nodes could become so together, and give up
   * the only copy that was synced.
   */
  private get hasAmnesia(): boolean {
    return this.options.loss === 'promises';
  }

  /** Call this in the node's first turn. */
  start(): void {
    if (this.hasAmnesia) this.markAllSuspect();
    this.save();
  }

  private fillBehind(): void {
    this.toSyncInOrder = null;
    for (let index = 0; index < this.options.partitionCount; index++) {
      const partition = index as PartitionId;
      if (this.isOwned(partition)) this.behind.add(partition);
    }
  }

  /**
   * Writes the notes that could not be written yet: those made before the first turn, and those
   * that a full disk refused.
   */
  save(): void {
    if (this.isSaved) return;
    let isSaved =
      this.behind.size > 0
        ? this.metadata.put(NODE, BEHIND, PRESENT)
        : this.metadata.remove(NODE, BEHIND);
    isSaved &&= this.isRejoining
      ? this.metadata.put(NODE, REJOINING, PRESENT)
      : this.metadata.remove(NODE, REJOINING);
    for (const partition of this.suspects) {
      isSaved &&= this.metadata.put(partition, SUSPECT, PRESENT);
    }
    this.isSaved = isSaved;
  }

  // ------------------------------------------------------------------------------------------ epochs

  /**
   * The number of the partition's latest collection that this node has heard of, completed or not.
   */
  epochOf(partition: PartitionId): CollectionEpoch {
    return this.epochs.get(partition) ?? 0;
  }

  /** Notes an epoch if it is greater than the known one. @returns `false` if the disk is full */
  raiseEpoch(partition: PartitionId, epoch: CollectionEpoch): boolean {
    if (epoch <= this.epochOf(partition)) return true;
    if (!this.metadata.put(partition, EPOCH, bytesOf(epoch))) return false;
    this.epochs.set(partition, epoch);
    return true;
  }

  // ------------------------------------------------------------------------- partitions to compare

  /**
   * A record that was meant for an owner of the partition was given up. Only owners can fetch it
   * from each other, so any other node notes nothing.
   */
  requireSync(partition: PartitionId): void {
    if (!this.isOwned(partition)) return;
    this.syncRequests.set(partition, ++this.syncRequestCount);
    if (this.missed.has(partition)) return;
    this.missed.add(partition);
    this.toSyncInOrder = null;
    this.metadata.put(partition, MISSED, PRESENT);
  }

  /** The node lacks records of these partitions: it is a new owner, or has replaced a damaged record. */
  requireSyncOfNew(partitions: readonly PartitionId[]): void {
    for (const partition of partitions) {
      this.syncRequests.set(partition, ++this.syncRequestCount);
      this.behind.add(partition);
    }
    this.toSyncInOrder = null;
    this.isSaved = false;
    this.save();
  }

  /** Partitions that this node no longer owns need no comparison. */
  onRingChanged(): void {
    for (const partition of [...this.behind, ...this.missed]) {
      if (!this.isOwned(partition)) this.finishSync(partition);
    }
  }

  private isOwned(partition: PartitionId): boolean {
    const { ring, self } = this.options;
    return ring.firstFactor(partition, self) <= REPLICATION_FACTOR_MAX;
  }

  /**
   * The store was found to have forgotten something. Every partition may lack records, and may have
   * some that were collected.
   */
  onAmnesia(): void {
    this.fillBehind();
    this.isRejoining = true;
    this.markAllSuspect();
    this.save();
  }

  /**
   * The node has heard the epochs of all completed collections. @returns `false` if the disk is
   * full
   */
  finishRejoining(): boolean {
    if (!this.metadata.remove(NODE, REJOINING)) return false;
    this.isRejoining = false;
    return true;
  }

  syncReason(partition: PartitionId): SyncReason | null {
    if (this.behind.has(partition)) return 'behind';
    return this.missed.has(partition) ? 'missed' : null;
  }

  /**
   * True if the node's records or hints of the partition are unreliable. Some that it promised to
   * keep may be missing, and some that it agreed to remove may be back.
   */
  isBehind(partition: PartitionId): boolean {
    return this.behind.has(partition) || this.suspects.has(partition);
  }

  /** Partitions of which the node's copy may lack something. */
  get behindCount(): number {
    return this.behind.size;
  }

  /** Partitions that must be compared with their other owners, for either reason. */
  get owedCount(): number {
    return this.behind.union(this.missed).size;
  }

  /**
   * The partition was compared with all its other owners, and they agree. If the disk is full the
   * partition will be compared again.
   *
   * @param countAtStart The value of {@link syncRequestCount} when the comparison began. Later
   * requests stay open.
   */
  finishSync(partition: PartitionId, countAtStart = this.syncRequestCount): void {
    if ((this.syncRequests.get(partition) ?? 0) > countAtStart) return;
    if (!this.clearSuspect(partition)) return;
    this.syncRequests.delete(partition);
    this.toSyncInOrder = null;
    if (this.missed.delete(partition)) this.metadata.remove(partition, MISSED);
    if (!this.behind.delete(partition) || this.behind.size > 0) return;
    this.isSaved = false;
    this.save();
  }

  /**
   * The first partition to compare after `after`, or the first of all if that is `null`. Returns
   * `null` if there is none.
   */
  nextToSync(after: PartitionId | null): PartitionId | null {
    this.toSyncInOrder ??= [...this.behind.union(this.missed)].sort((a, b) => a - b);
    return this.toSyncInOrder[after === null ? 0 : upperBound(this.toSyncInOrder, after)] ?? null;
  }

  // ---------------------------------------------------------------------------- suspect partitions

  /**
   * The store has forgotten something, and its records and hints of this partition are from before
   * that.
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
   * Notes that a key is written, if its partition is suspect. @returns `false` if the disk is full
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

  /** True if the key was written since its partition became suspect. */
  isWrittenSince(partition: PartitionId, key: RecordKey): boolean {
    return this.suspects.has(partition) && this.metadata.get(partition, writtenKey(key)) !== null;
  }

  /**
   * The partition has no records from before left, or they were found to be sound. @returns `false`
   * if the disk is full
   */
  clearSuspect(partition: PartitionId): boolean {
    if (!this.suspects.has(partition)) return true;
    if (!this.unmarkAllWritten(partition) || !this.metadata.remove(partition, SUSPECT))
      return false;
    this.suspects.delete(partition);
    return true;
  }

  /**
   * The partition's last hint is gone. If the node does not own the partition, nothing suspect is
   * left of it.
   */
  onHintsGone(partition: PartitionId): void {
    if (!this.behind.has(partition)) this.clearSuspect(partition);
  }

  private unmarkAllWritten(partition: PartitionId): boolean {
    let after: RecordKey | null = null;
    for (;;) {
      // A damaged table may list a note that it does not find, so each slice begins after the last.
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
