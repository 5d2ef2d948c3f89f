/**
 * The Merkle trees of one partition, with one tree for each replication factor in use, and the keys
 * of the partition's corrupt records. `range-trees.ts` builds and maintains them.
 *
 * Invariant: the trees, `count` and `bytes` cover exactly the intact records that were added.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { ByteReader, ByteWriter } from '../../lib/core/base/bytes.ts';
import { publicNames } from '../../lib/core/base/item-key.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import { HashTree, hasLeaf, LEAF_COUNT, leafOf } from '../../lib/core/store/hash-tree.ts';
import {
  CORRUPT,
  type RecordSummary,
  type StoredRecord,
} from '../../lib/core/store/partition-store.ts';

/**
 * The maximum number of corrupt keys that are tracked per partition. With more, the partition is
 * rescanned after a repair.
 */
const CORRUPT_COUNT_MAX = 1024;

const emptyTree = new HashTree();

/** A difference between a partition's trees and its records that corrupt records do not explain. */
export interface TreeDifference {
  /** The leaves that differ although they have no corrupt record. */
  readonly provenLeaves: ReadonlySet<number>;
  /** Those leaves, and the ones in which a corrupt record may hide a stale one. */
  readonly leaves: ReadonlySet<number>;
  /** True if the partition has fewer records than were written to it. */
  readonly hasMissingKeys: boolean;
}

/** The {@link PartitionTrees.checksum} of each partition that has valid trees and no corrupt record. */
export type TreeChecksums = ReadonlyMap<PartitionId, string>;

/**
 * True for the key of a bucket value, map item or index entry. Recovery treats other records as
 * absent when they are corrupt.
 */
export function isDataKey(key: RecordKey): boolean {
  const { kind } = publicNames(key);
  return kind !== 'transaction' && kind !== 'tickets';
}

/**
 * The Merkle trees of one partition. Most partitions have at most one tree, so short arrays are
 * used instead of a `Map`.
 */
export class PartitionTrees {
  readonly factors: number[] = [];
  /** The number and total size of the intact records. */
  count = 0;
  bytes = 0;
  /** The tree for each of the {@link factors}, at the same index. */
  private readonly trees: HashTree[] = [];
  /**
   * The first of the {@link factors} (-1 if there is none) and its tree. Every write needs them, and
   * reaching them through both arrays would cost four more CPU cache misses.
   */
  private firstFactor = -1;
  private firstTree = emptyTree;
  private corruptKeys: Set<RecordKey> | null = null;
  /** True if a scan has found more corrupt keys than can be tracked. */
  hasUntrackedKeys = false;
  /** The leaves that may still include the original content of a corrupt record. */
  private unreliableLeaves: Set<number> | null = null;
  /** True if a record with a new replication factor was added. */
  hasNewRange = false;

  /**
   * Updates the trees after a record was inserted, replaced or removed. `null` means no record.
   * @param complete The digest and size of the old record, if `before` is only its outline.
   * @returns `false` if the old record had undetected corruption. The trees then still include its
   * original content.
   */
  change(
    key: RecordKey,
    before: StoredRecord,
    after: Uint8Array | null,
    complete?: RecordSummary,
  ): boolean {
    if (before === CORRUPT) {
      if (this.removeCorruptKey(key)) return this.change(key, null, after);
      this.unreliableLeaves ??= new Set();
      this.unreliableLeaves.add(leafOf(key));
      return false;
    }
    if (before !== null && after !== null && this.treeFor(before) === this.treeFor(after)) {
      this.treeFor(after).replace(key, before, after, complete);
      this.bytes += after.length - (complete?.size ?? before.length);
      return true;
    }
    if (before !== null) {
      this.treeFor(before).toggle(key, before, complete);
      this.count--;
      this.bytes -= complete?.size ?? before.length;
    }
    if (after !== null) this.add(key, after);
    return true;
  }

  /** Adds an intact record, or its outline together with its digest and size. */
  add(key: RecordKey, record: Uint8Array, complete?: RecordSummary): void {
    this.treeFor(record).toggle(key, record, complete);
    this.count++;
    this.bytes += complete?.size ?? record.length;
  }

  /** Returns the tree of a record's range, and creates it if necessary. */
  private treeFor(record: Uint8Array): HashTree {
    const replicationFactor = replicationFactorOf(record);
    if (replicationFactor === this.firstFactor) return this.firstTree;
    return this.trees[this.factors.indexOf(replicationFactor)] ?? this.addTree(replicationFactor);
  }

  private addTree(replicationFactor: number): HashTree {
    const tree = new HashTree();
    this.factors.push(replicationFactor);
    this.trees.push(tree);
    this.firstFactor = this.factors[0]!;
    this.firstTree = this.trees[0]!;
    this.hasNewRange = true;
    return tree;
  }

  treeOf(replicationFactor: number): HashTree {
    return this.trees[this.factors.indexOf(replicationFactor)] ?? emptyTree;
  }

  /**
   * Compares these trees with those that a scan has built from the stored records. Leaves with corrupt
   * records are ignored.
   * @returns `null` if no other leaf differs, or if the corrupt keys are not all known
   */
  compare(scanned: PartitionTrees): TreeDifference | null {
    if (this.hasUntrackedKeys || scanned.hasUntrackedKeys) return null;
    const corruptKeys = [...(this.corruptKeys ?? []), ...(scanned.corruptKeys ?? [])];
    const ignored = new Set([...(this.unreliableLeaves ?? []), ...corruptKeys.map(leafOf)]);
    const leaves = new Set<number>();
    for (const factor of new Set([...this.factors, ...scanned.factors])) {
      const [own, other] = [this.treeOf(factor), scanned.treeOf(factor)];
      if (own.isEqual(other)) continue;
      const differing = own.differingLeaves(other.leaves());
      for (let leaf = 0; leaf < LEAF_COUNT; leaf++)
        if (hasLeaf(differing, leaf) && !ignored.has(leaf)) leaves.add(leaf);
    }
    if (leaves.size === 0) return null;
    const hasMissingKeys = ignored.size === 0 && scanned.count < this.count;
    return { provenLeaves: leaves, leaves: leaves.union(ignored), hasMissingKeys };
  }

  /** A string that is equal for trees over the same records. */
  get checksum(): string {
    const roots = this.trees.filter((tree) => !tree.isEmpty).map(({ root }) => root);
    return roots
      .map(({ high, low }) => `${high}-${low}`)
      .sort()
      .join();
  }

  /** Encodes the trees, the counts and the corrupt keys. */
  write(writer: ByteWriter): void {
    writer.varint(this.count);
    writer.varint(this.bytes);
    const factors = this.factors.filter((factor) => !this.treeOf(factor).isEmpty);
    writer.varint(factors.length);
    for (const factor of factors) {
      writer.uint8(factor);
      this.treeOf(factor).write(writer);
    }
    writer.varint(this.corruptCount);
    for (const key of this.corruptKeys ?? []) writer.binaryString(key);
  }

  /**
   * Decodes the output of {@link write}.
   * @param isCorrupt Reads a record, so that the store reports its outline as corrupt again.
   * @returns `null` if the trees must be rebuilt, because their list of corrupt keys is wrong or
   * may be incomplete
   */
  static read(reader: ByteReader, isCorrupt: (key: RecordKey) => boolean): PartitionTrees | null {
    const trees = new PartitionTrees();
    trees.count = reader.varint();
    trees.bytes = reader.varint();
    for (let left = reader.varint(); left > 0; left--) trees.addTree(reader.uint8()).read(reader);
    const corruptCount = reader.varint();
    for (let left = corruptCount; left > 0; left--) {
      const key = reader.binaryString() as RecordKey;
      if (isCorrupt(key)) trees.addCorruptKey(key);
    }
    return trees.corruptCount === corruptCount && corruptCount < CORRUPT_COUNT_MAX ? trees : null;
  }

  /** The number of known corrupt records, which are in no tree. */
  get corruptCount(): number {
    return this.corruptKeys === null ? 0 : this.corruptKeys.size;
  }

  /**
   * True if the key is known to be corrupt. Once {@link CORRUPT_COUNT_MAX} keys are tracked, every
   * key counts as known.
   */
  isKnownCorrupt(key: RecordKey): boolean {
    return this.corruptCount >= CORRUPT_COUNT_MAX || (this.corruptKeys?.has(key) ?? false);
  }

  /** The key of a corrupt record with application data, or `null` if none is known. */
  get corruptDataKey(): RecordKey | null {
    for (const key of this.corruptKeys ?? []) if (isDataKey(key)) return key;
    return null;
  }

  addCorruptKey(key: RecordKey): void {
    this.hasUntrackedKeys ||= this.corruptCount >= CORRUPT_COUNT_MAX;
    if (this.hasUntrackedKeys) return;
    this.corruptKeys ??= new Set();
    this.corruptKeys.add(key);
  }

  /** @returns `false` if the key was not known to be corrupt */
  private removeCorruptKey(key: RecordKey): boolean {
    return this.corruptKeys?.delete(key) ?? false;
  }
}
