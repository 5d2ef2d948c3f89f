/** Lists items by an index, and makes the entries of an index that is new. */
import {
  indexPrefix,
  keyAfter,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../base/address.ts';
import { inParallel, partsOf } from '../../base/parallel.ts';
import { keyAfterPrefix } from '../../bucket/scan.ts';
import type { RequestSettings } from '../../client/client.ts';
import type { Item } from '../item.ts';
import type { ItemAccess } from '../item-access.ts';
import { REMOVAL } from '../item-keeper.ts';
import type { ItemReader, ItemScan, ListedKey, ListedRecord } from '../item-reads.ts';
import type { ItemLocation } from '../item-requests.ts';
import type { Indexer } from './item-indexes.ts';
import { type MapIndex, splitEntry } from './map-index.ts';

/** A map as its indexes see it. */
export interface ScannedMap {
  /** As record keys have it. */
  readonly name: string;
  readonly indexer: Indexer;
  /** The partition of a stored key. */
  readonly partitionOf: (key: RecordKey) => PartitionId;
}

/** An entry of an index, and the item that it names. */
interface Entry {
  readonly place: ItemLocation;
  readonly values: string;
  readonly location: ItemLocation;
}

/** Items that are read or written at the same time. */
const PARALLEL_COUNT = 64;

/**
 * The items of a range of entries. An entry whose item has other values by now is left out, and removed.
 *
 * @param scan The entries. Its limit is that of the items.
 * @returns `true` if there are no more than it has listed
 */
export async function* scanIndex(
  { indexes }: ItemAccess,
  map: ScannedMap,
  index: MapIndex,
  scan: ItemScan,
  reader: ItemReader,
  settings: RequestSettings,
): AsyncGenerator<ListedRecord, boolean, void> {
  const entryOf = ({ key: entryKey, partition }: ListedKey): Entry => {
    const { values, itemKey } = splitEntry(map.name, index, entryKey);
    const key = recordKey(mapPrefix(map.name), itemKey);
    const location = { partition: map.partitionOf(key), recordKey: key };
    return { place: { partition, recordKey: entryKey }, values, location };
  };
  const isRight = async ({ place, values, location }: Entry, item: Item): Promise<boolean> => {
    const [entries = []] = (item.value && (await map.indexer(item.value, [index]))) ?? [];
    if (entries.includes(values)) return true;
    // Perhaps the item is just being written. That is known once nobody writes it.
    if (!reader.isOfCopies) indexes.check(location, place, map.indexer, settings).catch(() => {});
    return false;
  };
  let { from, to, limit } = scan;
  while (limit > 0) {
    let [foundCount, entryCount] = [0, 0];
    for await (const part of partsOf(reader.keys({ ...scan, from, to, limit }), PARALLEL_COUNT)) {
      const entries = part.map(entryOf);
      const locations = entries.map(({ location }) => location);
      const items = await reader.readMany(locations, null);
      const areRight = await Promise.all(entries.map((entry, at) => isRight(entry, items[at]!)));
      for (const [at, item] of items.entries()) {
        if (!areRight[at]) continue;
        yield { key: locations[at]!.recordKey, item };
        foundCount++;
      }
      entryCount += part.length;
      const last = part.at(-1)!.key;
      if (scan.order === 'ascending') from = keyAfter(last);
      else to = last;
    }
    if (entryCount < limit) return true;
    // Some were left out, so there may be more.
    limit -= foundCount;
  }
  return false;
}

/** Makes the entries that items lack, until all indexes of the map are whole. */
export async function fillIndexes(
  { indexes }: ItemAccess,
  map: ScannedMap,
  reader: ItemReader,
  settings: RequestSettings,
): Promise<void> {
  for (;;) {
    const fill = await indexes.beginFill(map.name, settings);
    if (fill === null) return;
    await eachRecord(reader, mapPrefix(map.name), (location) =>
      indexes.fill(location, map.indexer, settings),
    );
    await indexes.endFill(map.name, fill, settings);
  }
}

/** Deletes the entries of an index that was dropped. */
export function clearIndex(
  items: ItemAccess,
  map: string,
  { id }: MapIndex,
  reader: ItemReader,
  settings: RequestSettings,
): Promise<void> {
  return eachRecord(reader, indexPrefix(map, id), async (location) => {
    await items.set('removeIndex', location, REMOVAL, settings);
  });
}

async function eachRecord(
  reader: ItemReader,
  prefix: string,
  work: (location: ItemLocation) => Promise<void>,
): Promise<void> {
  const range = { from: prefix as RecordKey, to: keyAfterPrefix(prefix) as RecordKey };
  const limit = Number.POSITIVE_INFINITY;
  const keys = reader.keys({ ...range, order: 'ascending', limit });
  for await (const part of partsOf(keys, PARALLEL_COUNT)) {
    await inParallel(part, PARALLEL_COUNT, ({ key, partition }) =>
      work({ partition, recordKey: key }),
    );
  }
}
