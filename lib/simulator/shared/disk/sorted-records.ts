/**
 * A map of records that can also be listed in key order. The keys are sorted lazily, and must be
 * sorted again after a key is removed or is inserted anywhere but at the end.
 */
import type { KeyOrder, RecordKey } from '../../../core/base/address.ts';
import { upperBound } from '../../../core/base/search.ts';

interface Entry<Content> {
  readonly key: RecordKey;
  readonly record: Content;
}

export class SortedRecords<Content> {
  private readonly records: Map<RecordKey, Content>;
  private sortedKeys: RecordKey[] | null = null;

  /** @param origin The records to copy. @default none */
  constructor(origin?: SortedRecords<Content>) {
    this.records = new Map(origin?.records);
  }

  get size(): number {
    return this.records.size;
  }

  get(key: RecordKey): Content | null {
    return this.records.get(key) ?? null;
  }

  /** Sets the record of a key, or removes it if `record` is `null`. Returns the previous record. */
  set(key: RecordKey, record: Content | null): Content | null {
    const previous = this.records.get(key) ?? null;
    if (record === null) this.records.delete(key);
    else this.records.set(key, record);
    if ((previous === null) === (record === null)) return previous;
    // A new key that sorts last is appended to the sorted keys, which avoids sorting them again.
    // This matters for partition transfers, which insert in key order and scan between batches.
    const isLast = record !== null && this.sortedKeys !== null && this.sortedKeys.at(-1)! < key;
    if (isLast) this.sortedKeys!.push(key);
    else this.sortedKeys = null;
    return previous;
  }

  /** Returns all keys in ascending order. */
  keys(): readonly RecordKey[] {
    // The default sort compares UTF-16 code units, which equal the bytes of a binary string.
    this.sortedKeys ??= [...this.records.keys()].sort();
    return this.sortedKeys;
  }

  [Symbol.iterator](): Iterator<[RecordKey, Content]> {
    return this.records.entries();
  }

  /** Lists records in key order, with the same paging as `RecordSpace.entries`. */
  entries(
    after: RecordKey | null,
    countMax: number,
    order: KeyOrder,
    through: RecordKey | null = null,
  ): Entry<Content>[] {
    const sorted = this.keys();
    const isAscending = order === 'ascending';
    const bound = isAscending ? upperBound : lowerBound;
    const [low, high] = isAscending ? [after, through] : [through, after];
    const start = low === null ? 0 : bound(sorted, low);
    const end = high === null ? sorted.length : bound(sorted, high);
    const page: Entry<Content>[] = [];
    for (let offset = 0; offset < Math.min(countMax, end - start); offset++) {
      const index = isAscending ? start + offset : end - 1 - offset;
      page.push({ key: sorted[index]!, record: this.records.get(sorted[index]!)! });
    }
    return page;
  }
}

/** Returns the index of the first key that is not less than `key`. */
function lowerBound(sorted: readonly RecordKey[], key: RecordKey): number {
  const index = upperBound(sorted, key);
  return index > 0 && sorted[index - 1] === key ? index - 1 : index;
}
