/**
 * The Merkle trees of one partition, with one tree for each replication factor in use, and the keys
 * of the partition's corrupt records. `range-trees.ts` builds and maintains them.
 *
 * Invariant: the trees, `count` and `bytes` cover exactly the intact records that were added.
 */
import type { RecordKey } from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import { HashTree } from '../../lib/core/store/hash-tree.ts';
import { CORRUPT, type StoredRecord } from '../../lib/core/store/partition-store.ts';

/**
 * The maximum number of corrupt keys that are tracked per partition. With more, the partition is
 * rescanned after a repair.
 */
export const CORRUPT_COUNT_MAX = 1024;

const emptyTree = new HashTree();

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
  private corruptKeys: Set<RecordKey> | null = null;
  /** True if a record with a new replication factor was added. */
  hasNewRange = false;

  /**
   * Updates the trees after a record was inserted, replaced or removed. `null` means no record.
   * @returns `false` if the old record had undetected corruption. The trees then still include its
   * original content.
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

  /** Adds a record to the tree of its range, or removes it if it is already included. */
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

  addCorruptKey(key: RecordKey): void {
    if (this.corruptCount >= CORRUPT_COUNT_MAX) return;
    this.corruptKeys ??= new Set();
    this.corruptKeys.add(key);
  }

  /** @returns `false` if the key was not known to be corrupt */
  private removeCorruptKey(key: RecordKey): boolean {
    return this.corruptKeys?.delete(key) ?? false;
  }
}
