/**
 * A map of records that can also be listed in key order. The keys are sorted lazily, and must be
 * sorted again after a key is removed or is inserted anywhere but at the end.
 */
import type { KeyOrder, RecordKey } from '../base/address.ts';
import { upperBound } from '../base/search.ts';
import type { StoreEntry } from './partition-store.ts';

export class SortedRecords<Content extends StoreEntry['record']> {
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
  entries(after: RecordKey | null, countMax: number, order: KeyOrder): StoreEntry[] {
    const keys = keysAfter(this.keys(), after, countMax, order);
    return keys.map((key) => ({ key, record: this.records.get(key)! }));
  }
}

/**
 * Returns up to `countMax` keys that follow `after` in the given order, or the first keys if
 * `after` is `null`.
 *
 * @param sorted Distinct keys in ascending order.
 */
export function keysAfter(
  sorted: readonly RecordKey[],
  after: RecordKey | null,
  countMax: number,
  order: KeyOrder,
): RecordKey[] {
  if (order === 'ascending') {
    const start = after === null ? 0 : upperBound(sorted, after);
    return sorted.slice(start, start + countMax);
  }
  let end = after === null ? sorted.length : upperBound(sorted, after);
  if (end > 0 && sorted[end - 1] === after) end--;
  return sorted.slice(Math.max(0, end - countMax), end).reverse();
}
