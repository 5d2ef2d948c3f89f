/**
 * The records that a node keeps as its own, and everything that has to change with one of them: the
 * copy that clients can read without a message, the hash trees, the number of records, and what
 * scans and the collector know of deleted keys.
 *
 * Invariant: a record of the node's own changes only here, so all of these agree with the store at
 * the end of each turn.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { isPermanentValue } from '../../lib/core/clock/version-set.ts';
import type { SharedCopies } from '../../lib/core/runtime/shared-copies.ts';
import type { PartitionStore, StoredRecord } from '../../lib/core/store/contract.ts';
import type { DeletedRanges } from './deleted-ranges.ts';
import type { RangeTrees } from './range-trees.ts';
import type { RecordCount } from './record-count.ts';
import type { TombstoneSearch } from './tombstone-search.ts';

interface OwnRecordsOptions {
  readonly store: Pick<PartitionStore, 'put' | 'remove' | 'commitNumber'>;
  /** The copies that clients can read without a message; `null`: there are none. */
  readonly copies: Pick<SharedCopies, 'drop'> | null;
  readonly trees: Pick<RangeTrees, 'onChange'>;
  readonly count: Pick<RecordCount, 'onChange'>;
  readonly search: Pick<TombstoneSearch, 'onChange'>;
  readonly deletedRanges: Pick<DeletedRanges, 'onChange'>;
  /** Unused entries that a version vector may have before they are collected. */
  readonly spentCountMax: number;
}

export class OwnRecords {
  private readonly options: OwnRecordsOptions;

  constructor(options: OwnRecordsOptions) {
    this.options = options;
  }

  /**
   * Stores, replaces or removes a record.
   *
   * @param before The record that is in the store; `null`: none.
   * @param after The record that is to be there; `null`: none.
   * @returns `false` if the disk is full: then nothing has changed
   */
  change(
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    after: Uint8Array | null,
  ): boolean {
    const { store, copies, trees, count, search, deletedRanges, spentCountMax } = this.options;
    const isDone = after === null ? store.remove(partition, key) : store.put(partition, key, after);
    if (!isDone) return false;
    // Clients must not find the old record once they have heard of the change.
    if (copies !== null) copies.drop(partition, key, store.commitNumber);
    trees.onChange(partition, key, before, after);
    count.onChange(before, after);
    if (after === null) return true;
    deletedRanges.onChange(partition, key, after);
    // Deletes, and values that expire, are work for the collector.
    if (!isPermanentValue(after, spentCountMax)) search.onChange(partition, after);
    return true;
  }
}
