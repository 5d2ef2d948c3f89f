/**
 * The writes that a transaction has buffered, sorted by their keys and by their entries in the indexes that it queries.
 *
 * Invariants:
 *
 * 1. A listing sees the writes that precede its *mark*, so a loop never meets its own writes. A replaced write is
 *    kept only if an open listing can still see it.
 * 2. A write is decoded at most once for each index.
 */
import {
  indexPrefix,
  mapPrefix,
  type RecordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { SortedMap } from '../../../core/base/sorted-map.ts';
import { RingletError } from '../../../core/errors.ts';
import type { Item, ItemLocation, ItemState } from '../../contract/format/item.ts';
import {
  ITEM_COUNT_MAX,
  type MemoryLimit,
  TransactionSize,
} from '../../contract/format/transaction-limits.ts';
import type { NewValue } from '../../contract/store/item-change.ts';
import type { ItemScan } from '../../contract/store/item-reads.ts';
import type { PlannedWrite } from '../../contract/store/many-writes.ts';

export interface OwnWrite extends PlannedWrite, ItemState {
  readonly item: Item;
  /** The number of earlier writes. */
  readonly order: number;
  readonly previous: OwnWrite | null;
}

/** The mark of a read that sees all writes. */
export const LATEST: number = Number.POSITIVE_INFINITY;

interface OwnIndex {
  /** The items that have or had each entry, with the orders of those writes. */
  readonly entries: SortedMap<RecordKey, { readonly key: RecordKey; readonly orders: Set<number> }>;
  /** The number of writes that have been indexed. */
  indexedCount: number;
}

export class OwnWrites {
  /** The number of written items, and the size of their keys and current values. */
  size = 0;
  keyBytes = 0;
  valueBytes = 0;
  /** The marks of the open listings. */
  readonly marks: number[] = [];
  private readonly latest = new SortedMap<RecordKey, OwnWrite>();
  /** The key of each write. */
  private readonly log: RecordKey[] = [];
  private indexes: Map<string, OwnIndex> | null = null;

  /** The number of writes so far. */
  get count(): number {
    return this.log.length;
  }

  all(): OwnWrite[] {
    return Array.from(this.latest.entries(), ([, write]) => write);
  }

  get(key: RecordKey, mark: number = LATEST): OwnWrite | null {
    let write = this.latest.get(key) ?? null;
    while (write !== null && write.order >= mark) write = write.previous;
    return write;
  }

  /** Returns the items that were written between two marks, as of the later one. */
  between(earlier: number, mark: number): OwnWrite[] {
    return this.log.slice(earlier, mark).flatMap((key) => this.get(key, mark) ?? []);
  }

  /** @throws {RingletError} if the transaction would exceed a limit, in which case nothing changes */
  add(location: ItemLocation, next: NewValue, item: Item, limits: MemoryLimit): void {
    const key = location.recordKey;
    const old = this.get(key);
    const size = this.size + Number(old === null);
    const keyBytes = this.keyBytes + (old === null ? key.length : 0);
    const valueBytes = this.valueBytes + (next.value?.length ?? 0) - (old?.next.value?.length ?? 0);
    if (size > ITEM_COUNT_MAX) {
      const problem = `transaction(): a transaction can write up to ${ITEM_COUNT_MAX} items`;
      throw new RingletError('RINGLET_OPTION_INVALID', problem, {
        advice: 'Split it into smaller transactions.',
      });
    }
    new TransactionSize(size, limits).addBytes(keyBytes, valueBytes, 'new');
    Object.assign(this, { size, keyBytes, valueBytes });
    const previous = this.get(key, this.marks.at(-1) ?? 0);
    this.latest.set(key, { location, next, item, order: this.log.push(key) - 1, previous });
  }

  /**
   * Returns the writes of the items in a range, or those that have an entry in a range of an index. It stops after
   * `limit` writes that have a value.
   */
  within(
    {
      from,
      to,
      order,
      limit,
      entriesOf,
    }: Pick<ItemScan, 'from' | 'to' | 'order' | 'limit' | 'entriesOf'>,
    mark: number,
  ): OwnWrite[] {
    const found: OwnWrite[] = [];
    if (this.size === 0) return found;
    const isDescending = order === 'descending';
    let leftCount = limit;
    const rows =
      entriesOf === undefined
        ? this.latest.between(from, to, isDescending)
        : this.entriesOf(from, entriesOf).between(from, to, isDescending);
    for (const row of rows) {
      const write = this.get('key' in row ? row.key : row.location.recordKey, mark);
      if (write === null || ('orders' in row && !row.orders.has(write.order))) continue;
      found.push(write);
      if (write.item.value !== null && --leftCount === 0) break;
    }
    return found;
  }

  private entriesOf(
    entryKey: RecordKey,
    locate: NonNullable<ItemScan['entriesOf']>,
  ): OwnIndex['entries'] {
    const { name } = splitRecordKey(entryKey);
    const prefix = entryKey.slice(0, indexPrefix(name, 1).length);
    this.indexes ??= new Map();
    const index: OwnIndex = this.indexes.get(prefix) ?? {
      entries: new SortedMap(),
      indexedCount: 0,
    };
    this.indexes.set(prefix, index);
    for (; index.indexedCount < this.log.length; index.indexedCount++) {
      const order = index.indexedCount;
      const key = this.log[order]!;
      const write = key.startsWith(mapPrefix(name)) ? this.get(key, order + 1) : null;
      if (write?.order !== order) continue;
      for (const { recordKey } of locate(key, write.item))
        index.entries.set(recordKey, {
          key,
          orders: (index.entries.get(recordKey)?.orders ?? new Set<number>()).add(order),
        });
    }
    return index.entries;
  }
}
