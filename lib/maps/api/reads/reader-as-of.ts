/**
 * Makes a reader return the items that were live at an earlier time. A listing that undoes the later writes needs that,
 * because it would otherwise show an expiry without the writes that preceded it.
 */
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import { rangeOfKey } from '../../contract/format/range-set.ts';
import type { ItemReader } from '../../contract/store/item-reads.ts';

/** @param asOfMs The Unix time as of which items count as expired. */
export function readerAsOf(reader: ItemReader, asOfMs: number): ItemReader {
  // A get omits the value of an expired item, but still returns its expiry time.
  const mayHaveExpired = ({ itemVersion, value, expiresMs }: Item): boolean =>
    value === null && itemVersion !== 0 && expiresMs > asOfMs;
  const restore = async ({ recordKey, partition }: ItemLocation, item: Item): Promise<Item> => {
    if (!mayHaveExpired(item)) return item;
    // Unlike a read from the snapshot, a scan also works on a full disk.
    const range = { ...rangeOfKey(recordKey), home: partition, isHomeOnly: true };
    // Another write may still be pending. The listing undoes it.
    for await (const batch of reader.list({ ...range, order: 'ascending', limit: 1, asOfMs }))
      for (const found of batch) if (found.item.itemVersion === item.itemVersion) return found.item;
    return item;
  };
  return {
    mayBeStale: reader.mayBeStale,
    asOfMs,
    list: (scan) => reader.list({ ...scan, asOfMs }),
    keys: (scan) => reader.keys({ ...scan, asOfMs }),
    read: async (location) => restore(location, await reader.read(location)),
    async readMany(locations, name) {
      const items = await reader.readMany(locations, name);
      if (!items.some(mayHaveExpired)) return items;
      return Promise.all(items.map((item, at) => restore(locations[at]!, item)));
    },
  };
}
