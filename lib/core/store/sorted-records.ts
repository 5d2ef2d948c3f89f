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
    const keys = this.keys();
    return pageOfSorted(keys, after, countMax, order, (index) => this.records.get(keys[index]!)!);
  }
}

/**
 * Returns the entries of up to `countMax` keys that follow `after` in the given order, or of the
 * first keys if `after` is `null`.
 *
 * @param sorted Distinct keys in ascending order.
 * @param recordAt Returns the record of the key at an index of `sorted`.
 */
export function pageOfSorted(
  sorted: readonly RecordKey[],
  after: RecordKey | null,
  countMax: number,
  order: KeyOrder,
  recordAt: (index: number) => StoreEntry['record'],
): StoreEntry[] {
  const step = order === 'ascending' ? 1 : -1;
  let index = step === 1 ? 0 : sorted.length - 1;
  if (after !== null) {
    index = upperBound(sorted, after);
    if (step === -1) index -= index > 0 && sorted[index - 1] === after ? 2 : 1;
  }
  const page: StoreEntry[] = [];
  for (; index >= 0 && index < sorted.length && page.length < countMax; index += step) {
    page.push({ key: sorted[index]!, record: recordAt(index) });
  }
  return page;
}
