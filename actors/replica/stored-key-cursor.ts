/**
 * A cursor that looks up the outlines of many keys in a partition. The keys come in ascending
 * order, so the store is read in pages instead of once per key. The pages grow while they contain
 * the keys, and shrink when the keys are far apart.
 *
 * A cursor is valid for one turn, during which only records that it has passed may change.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { OutlineEntry, OutlineSource } from '../../lib/core/store/partition-store.ts';

const PAGE_COUNT_MIN = 4;
const PAGE_COUNT_MAX = 64;

export class StoredKeyCursor {
  private readonly outlines: OutlineSource;
  private readonly partition: PartitionId;
  private previous: RecordKey | null;
  private page: readonly OutlineEntry[] = [];
  private index = 0;
  private isLastPage = false;
  private pageCount = PAGE_COUNT_MIN;

  /** @param after A key before the first one that will be looked up, or `null` if none is known. */
  constructor(outlines: OutlineSource, partition: PartitionId, after: RecordKey | null = null) {
    this.outlines = outlines;
    this.partition = partition;
    this.previous = after;
  }

  /** Sizes the first page for keys that are probably consecutive in the store. */
  expect(keyCount: number): this {
    this.pageCount = Math.max(PAGE_COUNT_MIN, Math.min(PAGE_COUNT_MAX, keyCount));
    return this;
  }

  /** Returns the outline of a key, which must be greater than the key of the previous call. */
  find(key: RecordKey): OutlineEntry | null {
    // A page from the start of the partition might have to skip many recently removed records.
    const isFirst = this.previous === null;
    if (!this.seek(key) && !isFirst) this.readPage();
    this.previous = key;
    if (this.seek(key)) return this.page[this.index]?.key === key ? this.page[this.index]! : null;
    if (!isFirst) this.pageCount = PAGE_COUNT_MIN;
    return this.outlines.get(this.partition, key);
  }

  /** Skips the entries before a key, and returns true if the page shows whether the key exists. */
  private seek(key: RecordKey): boolean {
    while (this.index < this.page.length && this.page[this.index]!.key < key) this.index++;
    return this.index < this.page.length || this.isLastPage;
  }

  private readPage(): void {
    this.page = this.outlines.entries(this.partition, this.previous, this.pageCount);
    this.index = 0;
    this.isLastPage = this.page.length < this.pageCount;
    this.pageCount = Math.min(PAGE_COUNT_MAX, 4 * this.pageCount);
  }
}
