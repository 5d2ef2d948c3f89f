/**
 * The hash trees of a node, one for each range of which it holds records. A range is the keys of
 * one partition with the same N (Dynamo §4.7: "each node maintains a separate Merkle tree for each
 * key range"). The trees are in memory. A tree changes in the same turn as the record, and is
 * discarded with the store if the turn fails.
 *
 * A scan reads a partition in the order of its keys, slice by slice, and builds new trees. A record
 * that changes meanwhile is also changed in the new trees if the scan has passed its key; otherwise
 * the scan will read it. When the scan ends, the new trees replace the old ones. The first scan
 * builds the trees; later scans check them.
 *
 * A partition is complete if it has trees.
 *
 * Invariants:
 * 1. The trees of a complete partition are exactly those of its sound records.
 * 2. The trees cover all records that the node holds as its own, including those of ranges that it
 *    no longer owns. Only trees of owned ranges are compared with other nodes.
 * 3. Damaged records are known by their keys, so that a repair needs no scan. If damage is found at
 *    another key, the trees still contain the original record: they are given up until the next
 *    scan.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import type { RangeName } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import { CORRUPT, type StoredRecord, type StoreEntry } from '../../lib/core/store/contract.ts';
import type { Digest } from '../../lib/core/store/digest.ts';
import { HashTree } from '../../lib/core/store/hash-tree.ts';

interface RangeTreesOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'firstFactor'>;
  /** The N of buckets that do not set their own. */
  readonly replicationFactor: number;
}

/** The result of a scan. */
interface TreeScanResult {
  /** Damaged records. */
  readonly corruptCount: number;
  /** Records of ranges that this node does not own. */
  readonly strayCount: number;
  /** The partition had no trees before. */
  readonly isBuilt: boolean;
  /** The earlier trees differed from those of the records, and damage does not explain it. */
  readonly isMismatch: boolean;
}

/**
 * How many damaged records of a partition are remembered by key. If there are more, the partition
 * is scanned again after a repair.
 */
const CORRUPT_COUNT_MAX = 1024;

const emptyTree = new HashTree();

/**
 * The trees of one partition. Most partitions have one tree, and many have none. So this uses short
 * lists and not a `Map`.
 */
class PartitionTrees {
  readonly factors: number[] = [];
  /** The number and the bytes of the sound records. */
  count = 0;
  bytes = 0;
  /** The tree of each of the {@link factors}, at the same index. */
  private readonly trees: HashTree[] = [];
  private corruptKeys: Set<RecordKey> | null = null;
  /** A record with another N than all before was added. */
  hasNewRange = false;

  /**
   * A record was put, replaced or removed. `null` stands for no record.
   *
   * @returns `false` if the earlier record was damaged and nobody knew: then the trees still have
   * the original
   */
  change(key: RecordKey, before: StoredRecord, after: Uint8Array | null): boolean {
    if (before === CORRUPT) {
      if (!this.removeCorruptKey(key)) return false;
    } else if (before !== null) {
      this.toggle(key, before);
      this.count--;
      this.bytes -= before.length;
    }
    if (after !== null) {
      this.toggle(key, after);
      this.count++;
      this.bytes += after.length;
    }
    return true;
  }

  /** Adds a record to the tree of its range, or takes it out if it is there. */
  private toggle(key: RecordKey, record: Uint8Array): void {
    const replicationFactor = replicationFactorOf(record);
    let index = this.factors.indexOf(replicationFactor);
    if (index < 0) {
      index = this.factors.push(replicationFactor) - 1;
      this.trees.push(new HashTree());
      this.hasNewRange = true;
    }
    this.trees[index]!.toggle(key, record);
  }

  treeOf(replicationFactor: number): HashTree {
    return this.trees[this.factors.indexOf(replicationFactor)] ?? emptyTree;
  }

  isEqual(other: PartitionTrees): boolean {
    const factors = [...this.factors, ...other.factors];
    return factors.every((factor) => this.treeOf(factor).isEqual(other.treeOf(factor)));
  }

  /** Damaged records, which are in no tree. */
  get corruptCount(): number {
    return this.corruptKeys === null ? 0 : this.corruptKeys.size;
  }

  /** With {@link CORRUPT_COUNT_MAX} damaged records any key counts as known. */
  isKnownCorrupt(key: RecordKey): boolean {
    return this.corruptCount >= CORRUPT_COUNT_MAX || (this.corruptKeys?.has(key) ?? false);
  }

  addCorruptKey(key: RecordKey): void {
    if (this.corruptCount >= CORRUPT_COUNT_MAX) return;
    this.corruptKeys ??= new Set();
    this.corruptKeys.add(key);
  }

  /** @returns `false` if the key was not known to be damaged */
  private removeCorruptKey(key: RecordKey): boolean {
    return this.corruptKeys?.delete(key) ?? false;
  }
}

/** The scan that is under way. */
interface TreeScan {
  readonly partition: PartitionId;
  /** The last key that the scan has read; `null` at the beginning. */
  position: RecordKey | null;
  trees: PartitionTrees;
  corruptCount: number;
  strayCount: number;
}

export class RangeTrees {
  private readonly options: RangeTreesOptions;
  /** The trees of complete partitions. */
  private readonly partitions = new Map<PartitionId, PartitionTrees>();
  /** Partitions whose trees were given up. */
  private readonly invalid = new Set<PartitionId>();
  private scan: TreeScan | null = null;
  /** The greatest N of all records so far; 0 if there was none. */
  factorMax = 0;
  /**
   * Complete partitions with damaged records, or with a range that the node does not own. Only these
   * can have strays.
   */
  private readonly mixed = new Set<PartitionId>();
  /** A cache for {@link firstFactor}. */
  private readonly firstFactors = new Map<PartitionId, number>();

  constructor(options: RangeTreesOptions) {
    this.options = options;
  }

  /** True if the partition has trees. */
  isComplete(partition: PartitionId): boolean {
    return this.partitions.has(partition);
  }

  /** Records of the partition that are known to be damaged. */
  corruptCount(partition: PartitionId): number {
    return this.partitions.get(partition)?.corruptCount ?? 0;
  }

  /**
   * The least N for which this node owns the partition's keys; more than
   * {@link REPLICATION_FACTOR_MAX} if there is none.
   */
  firstFactor(partition: PartitionId): number {
    let factor = this.firstFactors.get(partition);
    if (factor === undefined) {
      factor = this.options.ring.firstFactor(partition, this.options.self);
      this.firstFactors.set(partition, factor);
    }
    return factor;
  }

  /** Other nodes own other ranges from now on. */
  onRingChanged(): void {
    this.firstFactors.clear();
    for (const [partition, trees] of this.partitions) this.findUnowned(partition, trees);
  }

  /** Must be called when the partition has got another range, or the node owns other ranges. */
  private findUnowned(partition: PartitionId, trees: PartitionTrees): void {
    const isOwned = trees.factors.every((replicationFactor) =>
      this.isOwner({ partition, replicationFactor }),
    );
    if (isOwned && trees.corruptCount === 0) this.mixed.delete(partition);
    else this.mixed.add(partition);
  }

  /** True if the node holds records of the partition that it does not own, or may hold some. */
  hasStrays(partition: PartitionId): boolean {
    const trees = this.partitions.get(partition);
    if (trees === undefined) return true;
    if (trees.corruptCount > 0 && !this.mayOwnCorrupt(partition)) return true;
    if (trees.count === 0) return false;
    return trees.factors.some((replicationFactor) => {
      const range = { partition, replicationFactor };
      return !this.isOwner(range) && !trees.treeOf(replicationFactor).isEmpty;
    });
  }

  /**
   * True if this node may own the partition's damaged records. Their N cannot be read, so the
   * greatest N in use is assumed.
   */
  mayOwnCorrupt(partition: PartitionId): boolean {
    const { replicationFactor } = this.options;
    return this.firstFactor(partition) <= Math.max(this.factorMax, replicationFactor);
  }

  /** The complete partitions that have strays, in order. */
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
   * The tree of a range, which is empty if the range has no records; `null` if the partition is not
   * complete.
   */
  treeOf(
    range: RangeName,
  ): Pick<HashTree, 'root' | 'isEmpty' | 'leaves' | 'differingLeaves'> | null {
    return this.partitions.get(range.partition)?.treeOf(range.replicationFactor) ?? null;
  }

  rootOf(range: RangeName): Digest | null {
    return this.treeOf(range)?.root ?? null;
  }

  /** The complete partitions that have trees, in order. */
  heldPartitions(): PartitionId[] {
    const held = [...this.partitions].filter(([, { factors }]) => factors.length > 0);
    return held.map(([partition]) => partition).sort((a, b) => a - b);
  }

  /** True if all partitions are complete and have no records, not even damaged ones. */
  isEmpty(partitionCount: number): boolean {
    if (this.partitions.size < partitionCount) return false;
    for (const { count, corruptCount } of this.partitions.values()) {
      if (count + corruptCount > 0) return false;
    }
    return true;
  }

  /** How many partitions are complete. */
  get completeCount(): number {
    return this.partitions.size;
  }

  /** Sound records of a partition; 0 if it is not complete. */
  countOf(partition: PartitionId): number {
    return this.partitions.get(partition)?.count ?? 0;
  }

  /** The number and the bytes of the sound records in all complete partitions. */
  get size(): { count: number; bytes: number } {
    let [count, bytes] = [0, 0];
    for (const trees of this.partitions.values()) {
      count += trees.count;
      bytes += trees.bytes;
    }
    return { count, bytes };
  }

  /** The N of each range of the partition that has or had records, in order. */
  factorsOf(partition: PartitionId): number[] {
    return [...(this.partitions.get(partition)?.factors ?? [])].sort((a, b) => a - b);
  }

  // ------------------------------------------------------------------------------------------- changes

  /**
   * Must be called in the turn in which a record was put, replaced or removed. `null` stands for no
   * record.
   */
  onChange(
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    after: Uint8Array | null,
  ): void {
    const { scan } = this;
    if (scan !== null && hasPassed(scan, partition, key)) {
      if (!scan.trees.change(key, before, after)) restart(scan);
    }
    const trees = this.partitions.get(partition);
    if (trees !== undefined && !trees.change(key, before, after)) this.invalidate(partition);
    else if (trees?.hasNewRange === true) {
      trees.hasNewRange = false;
      this.findUnowned(partition, trees);
    }
    if (after !== null) this.factorMax = Math.max(this.factorMax, replicationFactorOf(after));
  }

  /**
   * A record was found to be damaged. @returns `true` if that was not known, so that the partition
   * needs a scan
   */
  markCorrupt(partition: PartitionId, key: RecordKey): boolean {
    const { scan } = this;
    if (scan !== null && hasPassed(scan, partition, key) && !scan.trees.isKnownCorrupt(key)) {
      restart(scan);
    }
    const trees = this.partitions.get(partition);
    if (trees === undefined || trees.isKnownCorrupt(key)) return false;
    this.invalidate(partition);
    return true;
  }

  /** Gives up the trees of a partition until its next scan. */
  invalidate(partition: PartitionId): void {
    this.partitions.delete(partition);
    this.mixed.delete(partition);
    this.invalid.add(partition);
  }

  // --------------------------------------------------------------------------------------------- scans

  /** A partition whose trees were given up; `null` if there is none. */
  get invalidPartition(): PartitionId | null {
    for (const partition of this.invalid) return partition;
    return null;
  }

  /** The scan that is under way, which goes on after `position`; `null` if there is none. */
  get scanned(): Readonly<Pick<TreeScan, 'partition' | 'position'>> | null {
    return this.scan;
  }

  beginScan(partition: PartitionId): void {
    assert(this.scan === null, 'one scan at a time');
    const trees = new PartitionTrees();
    this.scan = { partition, position: null, trees, corruptCount: 0, strayCount: 0 };
  }

  /** Adds the partition's next entry after the scan's position. */
  addScanned({ key, record }: StoreEntry): void {
    const { scan } = this;
    assert(
      scan !== null && (scan.position === null || scan.position < key),
      'a scan goes in order',
    );
    scan.position = key;
    if (record === CORRUPT) {
      scan.corruptCount++;
      scan.trees.addCorruptKey(key);
      return;
    }
    scan.trees.change(key, null, record);
    const replicationFactor = replicationFactorOf(record);
    this.factorMax = Math.max(this.factorMax, replicationFactor);
    const range = { partition: scan.partition, replicationFactor };
    if (!this.isOwner(range)) scan.strayCount++;
  }

  /** The scan has reached the end of the partition: its trees replace the earlier ones. */
  endScan(): TreeScanResult {
    const { scan } = this;
    assert(scan !== null, 'a scan is under way');
    const { partition, trees, corruptCount, strayCount } = scan;
    const before = this.partitions.get(partition);
    this.scan = null;
    this.invalid.delete(partition);
    this.partitions.set(partition, trees);
    this.findUnowned(partition, trees);
    const isBuilt = before === undefined;
    const isMismatch = !isBuilt && hasSameCorruption(before, trees) && !before.isEqual(trees);
    return { corruptCount, strayCount, isBuilt, isMismatch };
  }
}

/** False if the two may have different damaged records. */
function hasSameCorruption(before: PartitionTrees, after: PartitionTrees): boolean {
  return before.corruptCount === after.corruptCount && after.corruptCount < CORRUPT_COUNT_MAX;
}

/** True if the scan is past the key, whether or not there was a record then. */
function hasPassed(scan: TreeScan, partition: PartitionId, key: RecordKey): boolean {
  return scan.partition === partition && scan.position !== null && key <= scan.position;
}

/** Starts the scan from the beginning. */
function restart(scan: TreeScan): void {
  scan.position = null;
  scan.trees = new PartitionTrees();
  scan.corruptCount = 0;
  scan.strayCount = 0;
}
