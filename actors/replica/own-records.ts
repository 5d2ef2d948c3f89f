/**
 * The single write path for a node's own records, as opposed to hints. It keeps all derived state
 * up to date: the read cache, the pending writes, the Merkle trees, the record count, the summaries
 * for counts, the deleted ranges for scans, the candidates for tombstone garbage collection, and the
 * buckets with a low replication factor.
 *
 * Invariant: the node's own records change only here, so all derived state matches the store at the
 * end of each turn.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type {
  PartitionStore,
  RecordSummary,
  StoredRecord,
} from '../../lib/core/store/partition-store.ts';
import type { CountIndex } from './count-index.ts';
import type { DeletedRanges } from './deleted-ranges.ts';
import type { LowFactorSearch } from './low-factor-search.ts';
import type { PendingWrites } from './pending-writes.ts';
import type { RangeTrees } from './range-trees.ts';
import type { ReadCachePublisher } from './read-cache-publisher.ts';
import type { RecordCount } from './record-count.ts';
import type { TombstoneSearch } from './tombstone-search.ts';

interface OwnRecordsOptions {
  readonly store: Pick<PartitionStore, 'put' | 'remove'>;
  /** The shared-memory read cache, or `null` if the node has none. */
  readonly readCache: Pick<ReadCachePublisher, 'onChange'> | null;
  readonly pending: Pick<PendingWrites, 'onChange'>;
  readonly trees: Pick<RangeTrees, 'onChange'>;
  readonly count: Pick<RecordCount, 'onChange'>;
  readonly countIndex: Pick<CountIndex, 'onChange'>;
  readonly search: Pick<TombstoneSearch, 'onChange'>;
  readonly deletedRanges: Pick<DeletedRanges, 'onChange'>;
  readonly lowFactors: Pick<LowFactorSearch, 'onChange'>;
}

export class OwnRecords {
  private readonly options: OwnRecordsOptions;

  constructor(options: OwnRecordsOptions) {
    this.options = options;
  }

  /**
   * Inserts, replaces or removes a record.
   * @param before The record that is currently stored, or `null` if there is none.
   * @param after The new record, or `null` to remove it.
   * @param complete The digest and size of the old record, if `before` is only its outline.
   * @returns `false` if the disk is full, in which case nothing has changed
   */
  change(
    partition: PartitionId,
    key: RecordKey,
    before: StoredRecord,
    after: Uint8Array | null,
    complete?: RecordSummary,
  ): boolean {
    const { store, readCache, pending, trees, count, countIndex, search, deletedRanges } =
      this.options;
    const isDone = after === null ? store.remove(partition, key) : store.put(partition, key, after);
    if (!isDone) return false;
    readCache?.onChange(partition, key, before, after);
    pending.onChange(key);
    trees.onChange(partition, key, before, after, complete);
    count.onChange(before, after, complete);
    countIndex.onChange(partition, key, before, after);
    if (after === null) return true;
    deletedRanges.onChange(partition, key, after);
    search.onChange(partition, after);
    this.options.lowFactors.onChange(key, after);
    return true;
  }
}
