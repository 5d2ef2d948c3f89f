/**
 * A short listing that the sequencer reads as a whole, so that it costs one call from any thread or process.
 * The sequencer decodes nothing. The caller verifies each index entry against its item, and applies the states.
 */
import { rangeAfter } from '../../../client/scans/page.ts';
import {
  type KeyOrder,
  keyAfter,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../../core/base/address.ts';
import { splitEntry } from '../format/entry-keys.ts';
import type { Item, ItemLocation, ItemState } from '../format/item.ts';
import type { KeyRange, SelectedEntries } from '../format/key-ranges.ts';
import type { MapIndex } from '../format/map-index.ts';

export interface ListRequest {
  /** The map's name as it is encoded in record keys. */
  readonly map: string;
  /** The ID of the index, or 0 to list the items in the order of their keys. */
  readonly index: number;
  readonly selected: readonly SelectedEntries[];
  readonly order: KeyOrder;
  /** The position after which the listing starts, or `null`. */
  readonly after: string | null;
  readonly count: number;
  /** The number of leading rows whose values the caller does not need. */
  readonly unreadCount: number;
}

/** An index entry and the location of its item. In a listing without an index, the item is its own entry. */
export interface LocatedEntry {
  readonly listed: ListedEntry;
  readonly values: string;
  readonly location: ItemLocation;
}

export interface ShortListing {
  readonly rows: readonly LocatedEntry[];
  /** The items of the last rows. The rows before them are known to match their items. */
  readonly items: readonly Item[];
  /** True if no further rows exist. */
  readonly hasEnded: boolean;
  /** The items that must replace their rows, so that the listing shows one state. */
  readonly states: readonly ItemState[];
  /** The Unix time as of which items count as expired. */
  readonly wallMs: number;
}

/** It is `null` if the map has no such complete index, or if the caller must read the nodes. */
export type ListResult = ShortListing | null;

export function locateItem(
  {
    name,
    partitionOf,
  }: { readonly name: string; readonly partitionOf: (key: RecordKey) => PartitionId },
  index: MapIndex,
  listed: ListedEntry,
): LocatedEntry {
  const { values, itemKey } = splitEntry(name, index, listed.key);
  const key = recordKey(mapPrefix(name), itemKey);
  return {
    listed,
    values,
    location: { partition: partitionOf(key), recordKey: key },
  };
}

export function itemOf({ location }: LocatedEntry): ItemLocation {
  return location;
}

export interface ListedKey {
  readonly key: RecordKey;
  readonly partition: PartitionId;
  /** The item's expiry time, if the store reports it. */
  readonly expiresMs?: number;
  /** True if the item certainly exists. Otherwise the caller must read the item to find out. */
  readonly isKnownToExist: boolean;
}

/** An index entry. Its twins are the entries of other alternatives that have the same position. */
export interface ListedEntry extends ListedKey {
  readonly twins?: readonly ListedKey[];
}

/** Returns the position of a listing's last row, or `null` if the listing has ended. */
export function lastPositionOf(
  request: ListRequest,
  { rows, hasEnded }: Pick<ShortListing, 'rows' | 'hasEnded'>,
): string | null {
  return hasEnded ? null : positionOf(request, rows.at(-1)!.listed.key);
}

export function positionOf({ selected }: ListRequest, key: RecordKey): string {
  return key.slice(selected.find(({ start }) => key.startsWith(start))!.start.length);
}

/** Returns the key ranges from the start of a listing to its last row. */
export function coveredBy(
  request: ListRequest,
  listing: Pick<ShortListing, 'rows' | 'hasEnded'>,
): KeyRange[] {
  const { selected, order, after } = request;
  const last = lastPositionOf(request, listing);
  const covered: KeyRange[] = [];
  for (const { start, ranges } of selected) {
    for (const range of ranges) {
      let { from, to } = rangeAfter({ from: range.from, to: range.to, order }, start, after);
      const key = (start + last) as RecordKey;
      if (last !== null && order === 'ascending' && key < to) to = keyAfter(key);
      if (last !== null && order === 'descending' && key > from) from = key;
      if (from < to) covered.push({ from, to });
    }
  }
  return covered;
}
