/**
 * Scans a range of a secondary index. It lists the entries, reads their items, and skips each entry
 * that no longer matches its item. A listing of keys does not read the items of exact entries.
 *
 * Invariant: a batch is yielded only if the index still existed after its entries were listed. The
 * entries of a removed index are being deleted, so a batch could otherwise skip items.
 */

import {
  keyAfter,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../../core/base/address.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { regroup } from '../../../core/base/batches.ts';
import { mapList } from '../../../core/base/map-list.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import type { RequestSettings } from '../../client/client.ts';
import type { ReadWindow } from '../reads/read-window.ts';
import type { ItemLocation } from '../sequencer/item-requests.ts';
import type { Item } from '../store/item.ts';
import type { ItemReader, ItemScan, ListedKey, ListedRecord } from '../store/item-reads.ts';
import { locateEntries, splitEntry } from './entry-keys.ts';
import type { IndexAccess } from './index-access.ts';
import { failureError, failureOf } from './index-failure.ts';
import type { MapIndex } from './map-index.ts';
import type { LocalIndexer } from './value-indexer.ts';

/** A decoded value with its entries in one index. */
export interface DecodedValue {
  readonly value: unknown;
  readonly entries: readonly string[];
}

/** Stands for an item that a listing of keys has not read. */
const UNREAD: Item = { ticket: 0, value: null, expiresMs: 0 };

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
}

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

/** An index entry and the location of the item that it points to. */
interface Entry {
  readonly entryLocation: ItemLocation;
  readonly values: string;
  readonly location: ItemLocation;
}

function itemOf({ location }: Entry): ItemLocation {
  return location;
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
 * Yields the items that a range of index entries points to, in batches. Stale entries are skipped and
 * removed.
 *
 * @param scan The range of entries. Its limit counts items, not entries.
 * @returns The number of items.
 */
export async function* scanIndex(
  { indexes, map, index, reader, window, settings, checkIndex, isExact }: IndexReading,
  scan: ItemScan,
): AsyncGenerator<IndexedRecord[], number, void> {
  const itemPrefix = mapPrefix(map.name);
  const entryOf = ({ key: entryKey, partition }: ListedKey): Entry => {
    const { values, itemKey } = splitEntry(map.name, index, entryKey);
    const key = recordKey(itemPrefix, itemKey);
    const location = { partition: map.partitionOf(key), recordKey: key };
    return { entryLocation: { partition, recordKey: entryKey }, values, location };
  };
  const indexList = [index] as const;
  const isRight = (
    { entryLocation, values, location }: Entry,
    item: Item,
    decoded: DecodedValue | null,
  ): boolean => {
    const entries = decoded?.entries ?? entriesOfItem(map, indexList, location.recordKey, item);
    if (entries.includes(values)) return true;
    // The index entry looks stale, but its item may be in the middle of a write. The store
    // therefore verifies the entry again before it deletes it.
    if (!reader.mayBeStale)
      indexes.check(location, entryLocation, bindContext(map.indexer), settings).catch(() => {});
    return false;
  };
  const recordsOf = (entries: readonly Entry[], items: readonly Item[] | null): IndexedRecord[] => {
    const batch: IndexedRecord[] = [];
    for (let at = 0; at < entries.length; at++) {
      const entry = entries[at]!;
      const item = items?.[at] ?? UNREAD;
      const decoded = (item.value && map.decode?.(item.value, index)) ?? null;
      if (items !== null) {
        window.onValue(item.value);
        if (!isRight(entry, item, decoded)) continue;
      }
      batch.push({
        key: entry.location.recordKey,
        item,
        decoded,
        entryKey: entry.entryLocation.recordKey,
      });
    }
    return batch;
  };
  const { order, isHomeOnly = false } = scan;
  let { from, to, limit } = scan;
  const home = map.partitionOfEntry(index, from);
  const entriesOf = (key: RecordKey, item: Item) => locateEntriesOf(map, index, key, item);
  let totalCount = 0;
  while (limit > 0) {
    let [foundCount, entryCount] = [0, 0];
    const found = reader.keys({ from, to, order, limit, home, isHomeOnly, entriesOf });
    for await (const part of regroup(found, window)) {
      const entries = mapList(part, entryOf);
      const isTrusted =
        isExact !== undefined && part.every((one) => one.isKnownToExist) && (await isExact());
      const reading = isTrusted ? null : reader.readMany(mapList(entries, itemOf), null);
      const [items] = await Promise.all([reading, checkIndex()]);
      const batch = recordsOf(entries, items);
      foundCount += batch.length;
      yield batch;
      entryCount += part.length;
      const last = part.at(-1)!.key;
      if (order === 'ascending') from = keyAfter(last);
      else to = last;
    }
    totalCount += foundCount;
    if (entryCount < limit) break;
    // Stale entries used up part of the limit, so the scan continues for the remaining items.
    limit -= foundCount;
  }
  return totalCount;
}
