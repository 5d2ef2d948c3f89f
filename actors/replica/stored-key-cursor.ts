/**
 * Tells which of many keys a partition has. The keys come in their order, so the store is read in
 * slices and not once for each key.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { StoreEntry } from '../../lib/core/store/contract.ts';
import type { RecordSource } from './record-walk.ts';

/** Records that are read at once. */
const SLICE_COUNT = 64;

export class StoredKeyCursor {
  private readonly store: RecordSource;
  private readonly partition: PartitionId;
  private page: readonly StoreEntry[];
  private index = 0;

  /** @param after A key before the first of them; `null`: before all. */
  constructor(store: RecordSource, partition: PartitionId, after: RecordKey | null) {
    this.store = store;
    this.partition = partition;
    this.page = store.entries(partition, after, SLICE_COUNT);
  }

  /** @param key Later than that of the last call. */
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
