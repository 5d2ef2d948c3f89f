/**
 * Makes a reader return the items that were live at an earlier time. A listing that undoes the later writes needs that,
 * because it would otherwise show an expiry without the writes that preceded it.
 */
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import type { ItemReader } from '../../contract/store/item-reads.ts';

/** The time of a pinned listing. */
export interface PinnedTime {
  /** The Unix time as of which items count as expired. */
  readonly wallMs: number;
  /** Reads items from the listing's snapshot. Returns `null` if it has none. */
  read(locations: readonly ItemLocation[]): Promise<readonly Item[] | null>;
}

export function readerAsOf(reader: ItemReader, pinned: PinnedTime): ItemReader {
  const asOfMs = pinned.wallMs;
  // A get omits the value of an expired item, but still returns its expiry time.
  const mayHaveExpired = ({ ticket, value, expiresMs }: Item): boolean =>
    value === null && ticket !== 0 && expiresMs > asOfMs;
  const restore = async (locations: readonly ItemLocation[], items: Item[]): Promise<Item[]> => {
    if (!items.some(mayHaveExpired)) return items;
    const earlier = await pinned.read(locations.filter((_, at) => mayHaveExpired(items[at]!)));
    let next = 0;
    return earlier ? items.map((item) => (mayHaveExpired(item) ? earlier[next++]! : item)) : items;
  };
  return {
    mayBeStale: reader.mayBeStale,
    asOfMs,
    list: (scan) => reader.list({ ...scan, asOfMs }),
    keys: (scan) => reader.keys({ ...scan, asOfMs }),
    read: async (location) => (await restore([location], [await reader.read(location)]))[0]!,
    readMany: async (locations, name) => restore(locations, await reader.readMany(locations, name)),
  };
}
