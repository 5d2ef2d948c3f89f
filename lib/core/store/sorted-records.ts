/**
 * Records by their keys, which can also be listed in order. They are sorted when the order is first
 * asked for, and again after a key has gone or one has come that is not the last.
 */
import type { KeyOrder, RecordKey } from '../base/address.ts';
import { upperBound } from '../base/search.ts';
import type { StoreEntry } from './partition-store.ts';

export class SortedRecords<Content extends StoreEntry['record']> {
  private readonly records: Map<RecordKey, Content>;
  private sortedKeys: RecordKey[] | null = null;

  /** @param origin Copied. @default none: it is empty */
  constructor(origin?: SortedRecords<Content>) {
    this.records = new Map(origin?.records);
  }

  get size(): number {
    return this.records.size;
  }

  get(key: RecordKey): Content | null {
    return this.records.get(key) ?? null;
  }

  /** Replaces the record of a key; `null` removes it. @returns what was there */
  set(key: RecordKey, record: Content | null): Content | null {
    const previous = this.records.get(key) ?? null;
    if (record === null) this.records.delete(key);
    else this.records.set(key, record);
    if ((previous === null) === (record === null)) return previous;
    // Transfers come in the order of keys, and look between two batches at what is there.
    const isLast = record !== null && this.sortedKeys !== null && this.sortedKeys.at(-1)! < key;
    if (isLast) this.sortedKeys!.push(key);
    else this.sortedKeys = null;
    return previous;
  }

  /** All keys, in order. */
  keys(): readonly RecordKey[] {
    // The default order compares UTF-16 code units, which are bytes in a binary string.
    this.sortedKeys ??= [...this.records.keys()].sort();
    return this.sortedKeys;
  }

  [Symbol.iterator](): Iterator<[RecordKey, Content]> {
    return this.records.entries();
  }

  /** As `RecordSpace.entries`. */
  entries(after: RecordKey | null, countMax: number, order: KeyOrder): StoreEntry[] {
    const keys = keysAfter(this.keys(), after, countMax, order);
    return keys.map((key) => ({ key, record: this.records.get(key)! }));
  }
}

/**
 * Keys in this order after `after` (`null`: from the first), at most `countMax`.
 *
 * @param sorted Ascending, each once.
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
