/**
 * A cursor that checks which of many keys exist in a partition. The keys are checked in ascending
 * order, so the store is read in batches instead of once per key.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { StoreEntry } from '../../lib/core/store/partition-store.ts';
import type { RecordSource } from './record-walk.ts';

/** The number of records that are read at a time. */
const SLICE_COUNT = 64;

export class StoredKeyCursor {
  private readonly store: RecordSource;
  private readonly partition: PartitionId;
  private page: readonly StoreEntry[];
  private index = 0;

  /**
   * @param after A key before the first one that will be checked, or `null` to start at the
   * beginning.
   */
  constructor(store: RecordSource, partition: PartitionId, after: RecordKey | null) {
    this.store = store;
    this.partition = partition;
    this.page = store.entries(partition, after, SLICE_COUNT);
  }

  /**
   * True if the partition has a record for the key, which must be greater than the key of the
   * previous call.
   */
  has(key: RecordKey): boolean {
    for (;;) {
      while (this.index < this.page.length && this.page[this.index]!.key < key) this.index++;
      if (this.index < this.page.length) return this.page[this.index]!.key === key;
      if (this.page.length < SLICE_COUNT) return false;
      this.page = this.store.entries(this.partition, this.page.at(-1)!.key, SLICE_COUNT);
      this.index = 0;
    }
  }
}
