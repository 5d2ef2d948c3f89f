/**
 * Turns a difference between a partition's records and its Merkle trees into gaps.
 *
 * If a disk loses a page write, the page keeps older rows whose checksums are valid. Only the trees,
 * which were updated by the writes themselves, show that the rows are stale. They identify the leaves
 * that differ but not the keys, so all keys of those leaves count as possibly stale.
 */
import { keyAfter, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import { entirePartitionGap, type Gap } from '../../lib/core/store/gaps.ts';
import { leafOf } from '../../lib/core/store/hash-tree.ts';
import type { TreeDifference } from './partition-trees.ts';

/** With more keys than this, one gap covers the entire partition. */
const KEY_COUNT_MAX = 1024;

/** Collects the keys of some leaves during a scan of their partition. */
export class StaleKeys {
  readonly leaves: ReadonlySet<number>;
  private readonly keys = new Set<RecordKey>();

  constructor(leaves: ReadonlySet<number>) {
    this.leaves = leaves;
  }

  visit(key: RecordKey): void {
    if (this.keys.size <= KEY_COUNT_MAX && this.leaves.has(leafOf(key))) this.keys.add(key);
  }

  /** Returns the gaps for a difference whose leaves were all collected. */
  gapsOf(partition: PartitionId, { leaves, provenLeaves, hasMissingKeys }: TreeDifference): Gap[] {
    const entire = entirePartitionGap(partition);
    const keys = [...this.keys].filter((key) => leaves.has(leafOf(key)));
    const hasEmptyLeaf = !provenLeaves.isSubsetOf(new Set(keys.map(leafOf)));
    if (hasMissingKeys || hasEmptyLeaf || this.keys.size > KEY_COUNT_MAX) return [entire];
    return keys.map((key) => ({ ...entire, from: key, to: keyAfter(key) }));
  }
}
