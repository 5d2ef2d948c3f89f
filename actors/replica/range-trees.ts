/**
 * A node's Merkle trees, one for each range in which it stores records. A range consists of the
 * keys of one partition that have the same replication factor (Dynamo §4.7: "each node maintains a
 * separate Merkle tree for each key range"). The trees are kept in memory. A tree is updated in the
 * same turn as its record, and is discarded together with the open store if the turn fails. A clean
 * shutdown saves the trees for the next start (`shutdown-snapshot.ts`).
 *
 * A scan reads a set of partitions in key order, in batches, and builds new trees. A concurrent
 * write is also applied to the new trees if the scan has passed its key. Otherwise the scan reads it
 * later. At the end, the new trees replace the old ones. The first scan builds the trees, and later
 * scans verify them. If a record that the scan has added turns out to be corrupt, its partition
 * leaves the scan and needs another one.
 *
 * If the new trees differ from the old ones, the store has stale records (`stale-keys.ts`). A second
 * scan confirms that and collects the keys. The old trees are the only evidence, so they are replaced
 * only once those keys are recorded as gaps.
 *
 * A partition is called complete if it has valid trees. A node of a large cluster stores few of the
 * partitions, so it tracks a partition only once it has seen a record of it. The untracked
 * partitions are scanned as a group, and are complete once they are known to be empty.
 *
 * Invariants:
 * 1. The trees of a complete partition reflect exactly its intact records.
 * 2. The trees cover all of the node's own records (but no hints), including ranges that it no
 *    longer replicates. Only ranges that it replicates are compared with other nodes.
 * 3. The keys of corrupt records are tracked, so that repairing them needs no scan. If another key
 *    is found to be corrupt, the trees still include its original record, so they are invalidated
 *    until the next scan.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import type { RangeName } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Digest } from '../../lib/core/store/digest.ts';
import type { Gap } from '../../lib/core/store/gaps.ts';
import type { HashTree } from '../../lib/core/store/hash-tree.ts';
import {
  CORRUPT,
  type PartitionEntry,
  type RecordSummary,
  type StoredRecord,
} from '../../lib/core/store/partition-store.ts';
import { PartitionTrees, type TreeChecksums } from './partition-trees.ts';
import { StaleKeys } from './stale-keys.ts';

interface RangeTreesOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'firstFactor'>;
  readonly partitionCount: number;
  /** The default replication factor. */
  readonly replicationFactor: number;
}

/** The result of scanning a partition to build its Merkle trees. */
interface TreeScanResult {
  readonly partition: PartitionId;
  /** The number of corrupt records. */
  readonly corruptCount: number;
  /** The number of records for which this node is not a replica node. */
  readonly strayCount: number;
  /** True if the partition had no valid trees before the scan. */
  readonly isBuilt: boolean;
  /**
   * True if the previous trees did not match the records, and corruption does not explain the
   * difference.
   */
  readonly isMismatch: boolean;
  /** True if another scan must confirm the mismatch. */
  readonly needsRescan: boolean;
}

/** The results of the running scan for one partition. */
interface TreeScan {
  readonly trees: PartitionTrees;
  /** The keys of the leaves that differed in the previous scan, or `null` if none did. */
  readonly staleKeys: StaleKeys | null;
  corruptCount: number;
  strayCount: number;
}

/** An unfinished scan of the untracked partitions, which the next start continues. */
export interface SavedScan {
  readonly position: RecordKey;
  /** The trees so far of each partition that the scan knows. They are `null` if the scan does not build them. */
  readonly partitions: readonly (readonly [PartitionId, PartitionTrees | null])[];
}

/** The trees of every untracked partition. They are never changed. */
const emptyTrees = new PartitionTrees();

export class RangeTrees {
  private readonly options: RangeTreesOptions;
  /** The Merkle trees of each tracked partition whose trees are valid. */
  private readonly partitions = new Map<PartitionId, PartitionTrees>();
  /** The partitions whose trees were invalidated and must be rebuilt. */
  private readonly invalid = new Set<PartitionId>();
  /** The invalidated trees. They are still updated, so that the next scan can verify their other leaves. */
  private readonly retained = new Map<PartitionId, PartitionTrees>();
  /** The leaves that differed in each partition's last scan, until their keys are recorded as gaps. */
  private readonly staleLeaves = new Map<PartitionId, ReadonlySet<number>>();
  /** True if the store is known to have no records outside the tracked partitions. */
  areUntrackedEmpty = false;
  /**
   * The partitions that cannot join the running scan, because they were tracked when it began or have
   * already joined it. It is `null` unless the scan includes the untracked partitions.
   */
  private scanExclusions: Set<PartitionId> | null = null;
  /** The partitions of the running scan. An untracked partition joins it with its first record. */
  private readonly scans = new Map<PartitionId, TreeScan>();
  /** The key through which the scan has read all its partitions, or `null` at the start. */
  scanPosition: RecordKey | null = null;
  /** The highest replication factor of any record so far, or 0 if there was none. */
  factorMax = 0;
  /**
   * The partitions that may contain strays, which are records that belong to other nodes. Such a
   * partition has corrupt records, or a key range that this node does not replicate. Only
   * partitions with valid trees are listed.
   */
  private readonly mixed = new Set<PartitionId>();
  /** A cache for {@link firstFactor}. */
  private readonly firstFactors = new Map<PartitionId, number>();

  constructor(options: RangeTreesOptions) {
    this.options = options;
  }

  /** True if the partition has valid Merkle trees. */
  isComplete(partition: PartitionId): boolean {
    return this.validTrees(partition) !== undefined;
  }

  private validTrees(partition: PartitionId): PartitionTrees | undefined {
    const trees = this.partitions.get(partition);
    if (trees !== undefined) return trees;
    return this.areUntrackedEmpty && !this.invalid.has(partition) ? emptyTrees : undefined;
  }

  trackedPartitions(): PartitionId[] {
    return [...this.partitions.keys(), ...this.invalid];
  }

  /** Returns the number of the partition's records that are known to be corrupt. */
  corruptCount(partition: PartitionId): number {
    return this.partitions.get(partition)?.corruptCount ?? 0;
  }

  /** True if the range may contain application data that is known to be corrupt. */
  hasCorruptData({ partition, replicationFactor }: RangeName): boolean {
    if (replicationFactor > Math.max(this.factorMax, this.options.replicationFactor)) return false;
    return (this.partitions.get(partition)?.corruptDataKey ?? null) !== null;
  }

  /** Returns one key for each partition with application data that is known to be corrupt. */
  corruptData(): { partition: PartitionId; key: RecordKey }[] {
    return [...this.mixed].flatMap((partition) => {
      const key = this.partitions.get(partition)?.corruptDataKey ?? null;
      return key === null ? [] : [{ partition, key }];
    });
  }

  /**
   * Returns the lowest replication factor at which this node is a replica node of the partition, or
   * more than {@link REPLICATION_FACTOR_MAX} if there is none.
   */
  firstFactor(partition: PartitionId): number {
    let factor = this.firstFactors.get(partition);
    if (factor === undefined) {
      factor = this.options.ring.firstFactor(partition, this.options.self);
      this.firstFactors.set(partition, factor);
    }
    return factor;
  }

  /** Recomputes which ranges this node replicates after a ring change. */
  onRingChanged(): void {
    this.firstFactors.clear();
    for (const [partition, trees] of this.partitions) this.findUnowned(partition, trees);
  }

  /**
   * Updates whether a partition may contain misplaced records. Call this when it gains a range or
   * the ring changes.
   */
  private findUnowned(partition: PartitionId, trees: PartitionTrees): void {
    const isOwned = trees.factors.every((replicationFactor) =>
      this.isOwner({ partition, replicationFactor }),
    );
    if (isOwned && trees.corruptCount === 0) this.mixed.delete(partition);
    else this.mixed.add(partition);
  }

  /**
   * True if the node stores, or may store, records of the partition for which it is not a replica
   * node.
   */
  hasStrays(partition: PartitionId): boolean {
    const trees = this.validTrees(partition);
    if (trees === undefined) return true;
    if (trees.corruptCount > 0 && !this.mayOwnCorrupt(partition)) return true;
    if (trees.count === 0) return false;
    return trees.factors.some((replicationFactor) => {
      const range = { partition, replicationFactor };
      return !this.isOwner(range) && !trees.treeOf(replicationFactor).isEmpty;
    });
  }

  /**
   * True if this node may be a replica node for the partition's corrupt records. Their replication
   * factor is unreadable, so the highest one in use is assumed.
   */
  mayOwnCorrupt(partition: PartitionId): boolean {
    const { replicationFactor } = this.options;
    return this.firstFactor(partition) <= Math.max(this.factorMax, replicationFactor);
  }

  /**
   * Returns the partitions with valid trees that contain records belonging to other nodes, in
   * ascending order.
   */
  strayPartitions(): PartitionId[] {
    return [...this.mixed].filter((partition) => this.hasStrays(partition)).sort((a, b) => a - b);
  }

  isOwner({ partition, replicationFactor }: RangeName): boolean {
    return (
      this.firstFactor(partition) <= replicationFactor &&
      replicationFactor <= REPLICATION_FACTOR_MAX
    );
  }

  /**
   * Returns the Merkle tree of a range, which is empty if the range has no records, or `null` if
   * the partition has no valid trees.
   */
  treeOf(
    range: RangeName,
  ): Pick<HashTree, 'root' | 'isEmpty' | 'leaves' | 'differingLeaves'> | null {
    return this.validTrees(range.partition)?.treeOf(range.replicationFactor) ?? null;
  }

  rootOf(range: RangeName): Digest | null {
    return this.treeOf(range)?.root ?? null;
  }

  /** Returns the partitions that have at least one valid Merkle tree, in ascending order. */
  heldPartitions(): PartitionId[] {
    const held = [...this.partitions].filter(([, { factors }]) => factors.length > 0);
    return held.map(([partition]) => partition).sort((a, b) => a - b);
  }

  /** True if all partitions were scanned and contain no records, not even corrupt ones. */
  isEmpty(partitionCount: number): boolean {
    if (this.completeCount < partitionCount) return false;
    for (const { count, corruptCount } of this.partitions.values()) {
      if (count + corruptCount > 0) return false;
    }
    return true;
  }

  /** The number of partitions that have valid Merkle trees. */
  get completeCount(): number {
    const { partitionCount } = this.options;
    return this.areUntrackedEmpty ? partitionCount - this.invalid.size : this.partitions.size;
  }

  /** Returns the number of intact records in a partition, or 0 if it has no valid trees. */
  countOf(partition: PartitionId): number {
    return this.partitions.get(partition)?.count ?? 0;
  }

  /** The number and total size of the intact records in all partitions that have valid trees. */
  get size(): { count: number; bytes: number } {
    let [count, bytes] = [0, 0];
    for (const trees of this.partitions.values()) {
      count += trees.count;
      bytes += trees.bytes;
    }
    return { count, bytes };
  }

  /**
   * Returns the replication factors of the partition's ranges that have or had records, in
   * ascending order.
   */
  factorsOf(partition: PartitionId): number[] {
    return [...(this.partitions.get(partition)?.factors ?? [])].sort((a, b) => a - b);
  }

  // -------------------------------------------------------- updating the trees when records change

  /**
   * Updates the trees. Call this in the turn that inserts, replaces or removes a record. `null`
   * means no record.
   * @param complete The digest and size of the old record, if `before` is only its outline.
   */
  onChange(
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    after: Uint8Array | null,
    complete?: RecordSummary,
  ): void {
    const scanned = this.scannedTreesAt(partition, key);
    if (scanned?.change(key, before, after, complete) === false) this.leaveScan(partition);
    let trees = this.validTrees(partition);
    if (trees === undefined) this.retained.get(partition)?.change(key, before, after, complete);
    if (trees === emptyTrees) {
      trees = new PartitionTrees();
      this.partitions.set(partition, trees);
    }
    if (trees !== undefined && !trees.change(key, before, after, complete))
      this.invalidate(partition);
    else if (trees?.hasNewRange === true) {
      trees.hasNewRange = false;
      this.findUnowned(partition, trees);
    }
    if (after !== null) this.factorMax = Math.max(this.factorMax, replicationFactorOf(after));
  }

  /**
   * Handles a record that was found to be corrupt.
   * @returns `true` if the corruption is new, so the partition's trees were invalidated
   */
  markCorrupt(partition: PartitionId, key: RecordKey): boolean {
    const scanned = this.scannedTreesAt(partition, key);
    if (scanned?.isKnownCorrupt(key) === false) this.leaveScan(partition);
    const trees = this.validTrees(partition);
    if (trees === undefined || trees.isKnownCorrupt(key)) return false;
    this.invalidate(partition);
    return true;
  }

  /** Returns a partition's trees for saving, or `null` if the next start must rebuild them. */
  treesOf(partition: PartitionId): Pick<PartitionTrees, 'write'> | null {
    const trees = this.validTrees(partition);
    return trees === undefined || trees.hasUntrackedKeys ? null : trees;
  }

  get checksums(): TreeChecksums {
    const intact = [...this.partitions].filter(([, { corruptCount }]) => corruptCount === 0);
    return new Map(intact.map(([partition, { checksum }]) => [partition, checksum]));
  }

  /** Adopts trees that are known to match the partition's records, instead of scanning it. */
  restore(partition: PartitionId, trees: PartitionTrees): void {
    this.partitions.set(partition, trees);
    this.factorMax = Math.max(this.factorMax, ...trees.factors);
    this.findUnowned(partition, trees);
  }

  /** Stops using a partition's trees until its next scan. */
  invalidate(partition: PartitionId): void {
    const trees = this.partitions.get(partition);
    if (trees !== undefined) this.retained.set(partition, trees);
    this.partitions.delete(partition);
    this.mixed.delete(partition);
    this.invalid.add(partition);
  }

  // ------------------------------------------------------ scanning partitions to build their trees

  /** The partitions whose trees must be rebuilt. */
  get invalidPartitions(): ReadonlySet<PartitionId> {
    return this.invalid;
  }

  get isScanning(): boolean {
    return this.hasScanResults || this.scanExclusions !== null;
  }

  /** True while {@link endScan} has another partition to end. */
  get hasScanResults(): boolean {
    return this.scans.size > 0;
  }

  beginScan(partitions: readonly PartitionId[], includesUntracked = false): void {
    assert(!this.isScanning, 'one scan at a time');
    this.scanPosition = null;
    this.scanExclusions = includesUntracked ? new Set(this.trackedPartitions()) : null;
    for (const partition of partitions) this.joinScan(partition);
  }

  /** Returns the running scan if it builds the trees of the untracked partitions. */
  saveScan(): SavedScan | null {
    const { scanExclusions, scanPosition: position } = this;
    if (scanExclusions === null || position === null || this.areUntrackedEmpty) return null;
    const partitions = Array.from(scanExclusions, (partition) => {
      const trees = this.scans.get(partition)?.trees;
      return [partition, trees?.hasUntrackedKeys === false ? trees : null] as const;
    });
    return { position, partitions };
  }

  /** Continues a scan. Call this after {@link restore}, and before any record changes. */
  resumeScan({ position, partitions }: SavedScan): void {
    this.beginScan([], true);
    this.scanPosition = position;
    for (const [partition, trees] of partitions) {
      if (this.partitions.has(partition)) continue;
      this.scanExclusions!.add(partition);
      if (trees === null) this.invalid.add(partition);
      else {
        const { corruptCount } = trees;
        this.scans.set(partition, { trees, staleKeys: null, corruptCount, strayCount: 0 });
        this.factorMax = Math.max(this.factorMax, ...trees.factors);
      }
    }
  }

  /** Abandons the running scan, if there is one. */
  cancelScan(): void {
    this.scans.clear();
    this.scanExclusions = null;
  }

  private joinScan(partition: PartitionId): void {
    const leaves = this.staleLeaves.get(partition);
    const staleKeys = leaves === undefined ? null : new StaleKeys(leaves);
    const trees = new PartitionTrees();
    this.scans.set(partition, { trees, staleKeys, corruptCount: 0, strayCount: 0 });
    this.scanExclusions?.add(partition);
  }

  private leaveScan(partition: PartitionId): void {
    this.scans.delete(partition);
    // An untracked partition would count as empty at the end of the scan.
    if (!this.partitions.has(partition)) this.invalid.add(partition);
  }

  private scanOf(partition: PartitionId): TreeScan | undefined {
    if (this.scanExclusions?.has(partition) === false) this.joinScan(partition);
    return this.scans.get(partition);
  }

  /** Returns a partition's new trees if the scan has passed the key, even if it had no record. */
  private scannedTreesAt(partition: PartitionId, key: RecordKey): PartitionTrees | undefined {
    if (!this.isScanning || this.scanPosition === null || key > this.scanPosition) return undefined;
    return this.scanOf(partition)?.trees;
  }

  /** Adds the next record to the running scan, unless its partition has left the scan. */
  addScanned({ partition, key, record, complete }: PartitionEntry): void {
    assert(this.scanPosition === null || this.scanPosition <= key, 'a scan goes in order');
    this.scanPosition = key;
    const scan = this.scanOf(partition);
    if (scan === undefined) return;
    if (record === CORRUPT) {
      scan.corruptCount++;
      scan.trees.addCorruptKey(key);
      return;
    }
    scan.trees.add(key, record, complete);
    scan.staleKeys?.visit(key);
    const replicationFactor = replicationFactorOf(record);
    this.factorMax = Math.max(this.factorMax, replicationFactor);
    const range = { partition, replicationFactor };
    if (!this.isOwner(range)) scan.strayCount++;
  }

  /**
   * Ends the scan of its next partition, after it has read all records.
   * @param recordGaps Stores the gaps of a confirmed mismatch, and returns `false` if the disk is full.
   */
  endScan(recordGaps: (gaps: readonly Gap[]) => boolean = () => true): TreeScanResult {
    assert(this.hasScanResults, 'a scan is in progress');
    const [partition, { trees, staleKeys, ...counts }] = this.scans.entries().next().value!;
    this.scans.delete(partition);
    const before = this.validTrees(partition);
    const difference = (before ?? this.retained.get(partition))?.compare(trees) ?? null;
    const isBuilt = before === undefined;
    const isMismatch = difference !== null;
    const result = { ...counts, partition, isBuilt, isMismatch, needsRescan: false };
    if (difference !== null) {
      if (staleKeys === null || !difference.leaves.isSubsetOf(staleKeys.leaves)) {
        this.staleLeaves.set(partition, difference.leaves.union(staleKeys?.leaves ?? new Set()));
        return { ...result, needsRescan: true };
      }
      // On a full disk, a later scan retries, unless the partition has no other trees to use until then.
      if (!recordGaps(staleKeys.gapsOf(partition, difference)) && !isBuilt) return result;
    }
    this.staleLeaves.delete(partition);
    this.retained.delete(partition);
    this.invalid.delete(partition);
    this.partitions.set(partition, trees);
    this.findUnowned(partition, trees);
    return result;
  }

  /**
   * Ends a scan of the untracked partitions, after {@link endScan} has ended all that have records.
   * @returns the number of partitions that became complete
   */
  endUntrackedScan(): number {
    assert(this.scanExclusions !== null && !this.hasScanResults, 'only empty partitions remain');
    const { completeCount } = this;
    this.scanExclusions = null;
    this.areUntrackedEmpty = true;
    return this.completeCount - completeCount;
  }
}
