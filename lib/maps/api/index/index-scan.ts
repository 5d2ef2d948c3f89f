/**
 * Scans a secondary index. It lists the entries, reads their items, and skips each entry
 * that no longer matches its item. A listing of keys does not read the items of exact entries.
 *
 * Invariant: a batch is yielded only if the index still existed after its entries were listed. The
 * entries of a removed index are being deleted, so a batch could otherwise skip items.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { rangeAfter } from '../../../client/scans/page.ts';
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { type Batches, regroup } from '../../../core/base/batches.ts';
import { mapList } from '../../../core/base/map-list.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import { locateEntries, splitEntry } from '../../contract/format/entry-keys.ts';
import { failureError, failureOf } from '../../contract/format/index-failure.ts';
import { type Item, type ItemLocation, UNREAD_ITEM } from '../../contract/format/item.ts';
import type { MapIndex } from '../../contract/format/map-index.ts';
import type { LocalIndexer } from '../../contract/format/value-indexer.ts';
import type { ReadWindow } from '../../contract/reads/read-window.ts';
import type { IndexAccess } from '../../contract/store/index-access.ts';
import type { ItemReader, ItemScan, ListedRecord } from '../../contract/store/item-reads.ts';
import type { ListedEntry } from '../../contract/store/listing.ts';
import { itemOf, type LocatedEntry, locateItem } from '../../contract/store/listing.ts';

/** A decoded value with its entries in one index. */
export interface DecodedValue {
  readonly value: unknown;
  readonly entries: readonly string[];
}

/** A window grows only with the values that are read, so a listing of keys checks its entries in groups of this size. */
const TRUSTED_GROUP = { countMax: 1024 };

/** The properties of a map that index queries and backfills need. */
export interface ScannedMap {
  /** The map's name as it is encoded in record keys. */
  readonly name: string;
  readonly ring: Ring;
  readonly indexer: LocalIndexer;
  /** Decodes a value with the map's codec. Returns `null` if that fails, or the index has another codec. */
  readonly decode?: (value: Uint8Array, index: MapIndex) => DecodedValue | null;
  /** Returns the partition of an item's record key. */
  readonly partitionOf: (key: RecordKey) => PartitionId;
  /** Returns the partition of an index entry. */
  readonly partitionOfEntry: (index: MapIndex, key: RecordKey) => PartitionId;
}

/** An item that a query found, and the key of the index entry that led to it. */
export interface IndexedRecord extends ListedRecord {
  readonly entryKey: RecordKey;
  /** The expiry time of the entry, which stands for that of an item that was not read. */
  readonly expiresMs?: number | undefined;
}

/** Yields the next `limit` entries, or all that remain. `last` is the key of the previous one. */
type ListEntries = (last: RecordKey | null, limit: number) => Batches<ListedEntry>;

/** The parts of a query that all of its scans share. */
export interface IndexReading {
  readonly indexes: Pick<IndexAccess, 'check'>;
  readonly map: ScannedMap;
  readonly index: MapIndex;
  readonly reader: ItemReader;
  readonly window: ReadWindow;
  readonly settings: RequestSettings;
  /** Rejects if the index has been removed or has failed. */
  readonly checkIndex: () => Promise<void>;
  /** For a listing of keys, returns true if all entries that were listed so far match their items. */
  readonly isExact?: (() => Promise<boolean>) | undefined;
}

/** Returns the result for an exact entry, without its item. */
export function unreadRecordOf({ listed, location }: LocatedEntry): IndexedRecord {
  const { key: entryKey, expiresMs } = listed;
  return { key: location.recordKey, item: UNREAD_ITEM, decoded: null, entryKey, expiresMs };
}

/** Returns the result for an entry and its item, or `null` if the entry and all of its twins are stale. */
export function verifiedRecordOf(
  map: ScannedMap,
  index: MapIndex,
  { listed, values, location }: LocatedEntry,
  item: Item,
): IndexedRecord | null {
  const key = location.recordKey;
  const decoded = (item.value && map.decode?.(item.value, index)) ?? null;
  const entries = decoded?.entries ?? entriesOfItem(map, [index], key, item);
  const isMatch =
    entries.includes(values) ||
    listed.twins?.some((twin) => entries.includes(splitEntry(map.name, index, twin.key).values));
  return isMatch ? { key, item, decoded, entryKey: listed.key, expiresMs: undefined } : null;
}

/** Returns an item's entries in one index. If it cannot be indexed, the error names its key. */
export function entriesOfItem(
  map: Omit<ScannedMap, 'decode'>,
  indexes: readonly [MapIndex],
  key: RecordKey,
  { value }: Item,
): readonly string[] {
  try {
    return (value && map.indexer(value, indexes))?.[0] ?? [];
  } catch (error) {
    throw failureError(indexes[0], failureOf(key, error), error);
  }
}

/** Returns the locations of an item's entries in one index. */
export function locateEntriesOf(
  map: ScannedMap,
  index: MapIndex,
  key: RecordKey,
  item: Item,
): ItemLocation[] {
  return locateEntries(map.ring, key, [index], [entriesOfItem(map, [index], key, item)], null);
}

/**
 * Yields the items that a range of index entries points to, like {@link scanEntries}.
 *
 * @param scan The range of entries. Its limit counts items, not entries.
 */
export function scanIndex(
  reading: IndexReading,
  { from, to, order, limit, isHomeOnly = false }: ItemScan,
): AsyncGenerator<IndexedRecord[], number, void> {
  const { map, index, reader } = reading;
  const home = map.partitionOfEntry(index, from);
  const entriesOf = (key: RecordKey, item: Item) => locateEntriesOf(map, index, key, item);
  const list: ListEntries = (last, limit) =>
    reader.keys(rangeAfter({ from, to, order, limit, home, isHomeOnly, entriesOf }, '', last));
  return scanEntries(reading, list, limit);
}

/**
 * Yields the items that index entries point to, in batches. Stale entries are skipped and removed.
 *
 * @returns The number of items.
 */
export async function* scanEntries(
  { indexes, map, index, reader, window, settings, checkIndex, isExact }: IndexReading,
  list: ListEntries,
  itemCountMax: number,
): AsyncGenerator<IndexedRecord[], number, void> {
  const recordsOf = (entries: readonly LocatedEntry[], items: readonly Item[]): IndexedRecord[] => {
    const batch: IndexedRecord[] = [];
    for (let at = 0; at < entries.length; at++) {
      const entry = entries[at]!;
      window.onValue(items[at]!.value);
      const record = verifiedRecordOf(map, index, entry, items[at]!);
      if (record !== null) batch.push(record);
      else if (!reader.mayBeStale) removeIfStale(indexes, map, entry, settings);
    }
    return batch;
  };
  let last: RecordKey | null = null;
  let limit = itemCountMax;
  let totalCount = 0;
  while (limit > 0) {
    let [foundCount, entryCount] = [0, 0];
    const size = isExact === undefined ? window : TRUSTED_GROUP;
    for await (const group of regroup<ListedEntry>(list(last, limit), size)) {
      const isTrusted =
        isExact !== undefined && group.every((one) => one.isKnownToExist) && (await isExact());
      for (let at = 0; at < group.length; ) {
        const part = isTrusted ? group : group.slice(at, at + window.countMax);
        at += part.length;
        const entries = mapList(part, (listed) => locateItem(map, index, listed));
        const reading = isTrusted ? null : reader.readMany(mapList(entries, itemOf), null);
        const [items] = await Promise.all([reading, checkIndex()]);
        const batch = items === null ? mapList(entries, unreadRecordOf) : recordsOf(entries, items);
        foundCount += batch.length;
        yield batch;
      }
      entryCount += group.length;
      last = group.at(-1)!.key;
    }
    totalCount += foundCount;
    if (entryCount < limit) break;
    // Stale entries used up part of the limit, so the scan continues for the remaining items.
    limit -= foundCount;
  }
  return totalCount;
}

/** The item may be in the middle of a write, so the store verifies the entry again before it deletes it. */
export function removeIfStale(
  indexes: IndexReading['indexes'],
  map: ScannedMap,
  { location, listed }: LocatedEntry,
  settings: RequestSettings,
): void {
  const stale = { partition: listed.partition, recordKey: listed.key };
  indexes.check(location, stale, bindContext(map.indexer), settings).catch(() => {});
}
