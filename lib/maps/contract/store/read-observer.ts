/**
 * The interface through which a checker sees what the reads of a client return, whether or not a cache has served them.
 * Reads with `copy`, and those in snapshots and transactions, are not reported.
 */
import type { KeyOrder, RecordKey } from '../../../core/base/address.ts';
import type { Batches } from '../../../core/base/batches.ts';
import type { FoundItem, Item, ItemLocation, LocatedWrite } from '../format/item.ts';
import type { KeyRange } from '../format/key-ranges.ts';

export interface ObservedRow {
  readonly key: RecordKey;
  readonly item?: Item;
}

/** A listing of keys in their order. */
export interface ObservedScan extends KeyRange {
  readonly order: KeyOrder;
  /** The number of items that the listing skips, and the most that it returns. */
  readonly offset: number;
  readonly limit: number;
}

export interface ObservedQuery extends Pick<ObservedScan, 'limit'> {
  /** The keys of the map, or `null` if the query skips its first items. */
  readonly items: KeyRange | null;
  matches(key: RecordKey, item: Item): boolean;
}

/** Receives the writes against which the reads are checked. `before` is the value that a write has read, if any. */
export type WriteListener = (
  written: LocatedWrite & { readonly before: FoundItem | null },
  state: 'pending' | 'committed' | 'failed',
) => void;

/** Each method is called when a read starts, and returns what it was given. */
export interface ReadObserver {
  onGet<Found extends Item | readonly Item[]>(
    locations: readonly ItemLocation[],
    found: Promise<Found>,
  ): Promise<Found>;
  onCount(range: KeyRange, count: Promise<number>): Promise<number>;
  onListing<Row extends ObservedRow>(scan: ObservedScan, rows: Batches<Row>): Batches<Row>;
  onQuery<Row extends ObservedRow>(query: ObservedQuery, rows: Batches<Row>): Batches<Row>;
}
