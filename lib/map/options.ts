/** Options of maps and of requests to them. */
import type { Codec } from '../base/codec.ts';
import type { ItemKey, Key } from '../base/key.ts';
import type { RequestOptions } from '../bucket/options.ts';
import type { ScanOptions } from '../bucket/scan.ts';
import { type ExpiryOptions, expiryOptionNames } from './expiry.ts';
import type { IndexOptions } from './index/map-index.ts';
import type { IndexedValue } from './index/ordered-value.ts';
import type { CopyChoice } from './single-copies.ts';

/** Options of `cluster.map`. */
export interface MapOptions<T> {
  /**
   * Turns values into bytes and back.
   *
   * @default json()
   */
  readonly codec?: Codec<T> | undefined;
  /**
   * Milliseconds until an item expires, counted from its last write. At least 1 ms, at most 20
   * years; with `Infinity` items stay until they are deleted.
   *
   * @default Infinity
   */
  readonly ttlMs?: number | undefined;
  /**
   * Indexes by their names, each with the path of a field of the values, or of several: items can be listed
   * by them, as in `jobs.entries({ index: 'state', equals: 'open' })`. They are stored with the map, so all who
   * write to it keep them. `removeIndex` takes one away.
   *
   * @default those that the map has
   */
  readonly indexes?: IndexOptions | undefined;
}

/** Options of a single request to a map. */
export interface ItemOptions {
  /**
   * Milliseconds until the request fails, counted from the call. For the first ones of a process they
   * count once the program lets the event loop go on.
   *
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
  /** Ends the request early. If a write was sent already, the error is indefinite. */
  readonly signal?: AbortSignal | undefined;
  /**
   * The id of the node that takes what is asked of nodes for this call: see
   * {@link RequestOptions.coordinator}. More than half of the item's copies must still agree.
   *
   * @default the least busy owner of the item
   */
  readonly coordinator?: string | undefined;
}

/** Options of reads of a map. */
export interface ReadOptions extends ItemOptions {
  /**
   * Reads a single copy, which may lack the last writes: `any` one, or the `oldest` of all, for tests
   * of programs that meet such reads. It succeeds as long as one copy can be reached.
   *
   * @default the last write, which more than half of the copies know
   */
  readonly copy?: CopyChoice | undefined;
}

/** Options of `map.delete`. */
export interface RemoveOptions extends ItemOptions {
  /**
   * Refuses the change with RINGLET_CONTEXT_STALE unless the item still has this version: see
   * `map.entry`.
   */
  readonly ifVersion?: string | undefined;
}

/** Options of `map.set`. */
export interface StoreOptions extends RemoveOptions, ExpiryOptions {}

/** Options of `map.update` and `map.add`. */
export type ChangeOptions = Omit<StoreOptions, 'ifVersion'>;

/** Options of `map.update`. */
export interface ItemUpdateOptions extends ChangeOptions {
  /**
   * With `true` the function gets a second argument: the item as `map.entry` returns it.
   *
   * @default false
   */
  readonly withEntry?: false | undefined;
}

/** Options of `map.update` whose function has two parameters. */
export interface EntryUpdateOptions extends ChangeOptions {
  /** As in {@link ItemUpdateOptions}. */
  readonly withEntry: true;
}

/** Options of `cluster.transaction`. */
export interface TransactionOptions extends ItemOptions {
  /**
   * With `true` the function gets a second argument: the items as `map.entry` returns them.
   *
   * @default false
   */
  readonly withEntries?: false | undefined;
}

/** Options of `cluster.transaction` whose function has two parameters. */
export interface EntryTransactionOptions extends ItemOptions {
  /** As in {@link TransactionOptions}. */
  readonly withEntries: true;
}

/**
 * Which items of a map are listed. Keys are compared by their bytes; for text these are its UTF-8. The
 * items of a group come after the key that has its name.
 */
export interface ListOptions
  extends Omit<ReadOptions, 'coordinator'>,
    Omit<ScanOptions, 'r' | 'timeoutMs' | 'signal'> {
  /** Only items of this group. The other bounds are then keys in it. */
  readonly group?: Key | undefined;
}

/** {@link ListOptions} whose bounds may also be keys in groups. */
export interface ItemListOptions extends Omit<ListOptions, 'gt' | 'gte' | 'lt' | 'lte'> {
  /** Only items after this key. With the last key of a listing the next one goes on, also in a group. */
  readonly gt?: ItemKey | undefined;
  /** Only this key and those after it. */
  readonly gte?: ItemKey | undefined;
  /** Only items before this key. */
  readonly lt?: ItemKey | undefined;
  /** Only this key and those before it. */
  readonly lte?: ItemKey | undefined;
}

/** Lists items by an index of their map, in its order: by the first of its fields, then the next, then keys. */
export interface IndexQuery extends Pick<ListOptions, 'copy' | 'limit' | 'reverse' | 'signal'> {
  /** The name of the index. If it is new, its entries for earlier items are waited for. */
  readonly index: string;
  /** The value of its first field, or a list of those of its first fields. @default all */
  readonly equals?: IndexedValue | readonly IndexedValue[];
  /** Only items whose next field is greater. */
  readonly gt?: IndexedValue | undefined;
  /** Only items whose next field is this or greater. */
  readonly gte?: IndexedValue | undefined;
  /** Only items whose next field is less. */
  readonly lt?: IndexedValue | undefined;
  /** Only items whose next field is this or less. */
  readonly lte?: IndexedValue | undefined;
  /** Only items whose next field is text or bytes that begin with this. */
  readonly prefix?: string | Uint8Array | undefined;
  /**
   * Milliseconds for each page of items, and for the wait until a new index is whole.
   *
   * @default the cluster's `requestTimeoutMs` for a page, and no end for the wait
   */
  readonly timeoutMs?: number | undefined;
}

/** Options that list a single group. */
export type GroupOptions = ItemListOptions & { readonly group: Key };

/** Options of `map.clear`. */
export type ClearOptions = Omit<ItemListOptions, 'copy' | 'limit' | 'reverse'>;

/** Options of `map.watch`. */
export interface WatchOptions {
  /** Only this item. */
  readonly key?: ItemKey | undefined;
  /** Only items of this group. */
  readonly group?: Key | undefined;
  /** Only keys that begin with this; with `group` those of its items. */
  readonly prefix?: Key | undefined;
  /**
   * With `true` it first tells of the items that exist. No change is missed in between.
   *
   * @default false
   */
  readonly initial?: boolean | undefined;
  /**
   * With `true` a slow reader is told only the last of several changes of an item that wait for it.
   *
   * @default false
   */
  readonly latestOnly?: boolean | undefined;
  /** Ends the loop with RINGLET_ABORTED. */
  readonly signal?: AbortSignal | undefined;
}

/** An item as `map.entry` returns it. */
export interface ItemEntry<T> {
  /** `undefined` if there is none. */
  readonly value: T | undefined;
  /**
   * Changes with every write. A key that does not exist has one too. After a process was killed it may change once
   * without a write, if a node does not answer. No watch tells of that, so read it again when `ifVersion` is refused.
   */
  readonly version: string;
  /**
   * The moment at which the item expires, in milliseconds since 1970. `null` if it never does,
   * `undefined` if there is none.
   */
  readonly expiresMs: number | null | undefined;
}

/** An item as `map.items` lists it. */
export interface ListedItem<T> {
  readonly key: ItemKey;
  readonly value: T;
  /** As in {@link ItemEntry}. */
  readonly version: string;
  /** The moment at which the item expires, in milliseconds since 1970. `null` if it never does. */
  readonly expiresMs: number | null;
}

export const mapOptionNames = { codec: true, ttlMs: true, indexes: true } as const;
export const queryOptionNames = {
  index: true,
  equals: true,
  gt: true,
  gte: true,
  lt: true,
  lte: true,
  prefix: true,
  limit: true,
  reverse: true,
  timeoutMs: true,
  signal: true,
  copy: true,
} as const;
export const itemOptionNames = { timeoutMs: true, signal: true, coordinator: true } as const;
export const readOptionNames = { ...itemOptionNames, copy: true } as const;
export const removeOptionNames = { ...itemOptionNames, ifVersion: true } as const;
export const storeOptionNames = { ...removeOptionNames, ...expiryOptionNames } as const;
export const changeOptionNames = { ...itemOptionNames, ...expiryOptionNames } as const;
export const updateOptionNames = { ...changeOptionNames, withEntry: true } as const;
export const transactionOptionNames = { ...itemOptionNames, withEntries: true } as const;
export const watchOptionNames = {
  key: true,
  group: true,
  prefix: true,
  initial: true,
  latestOnly: true,
  signal: true,
} as const;
export const clearOptionNames = {
  timeoutMs: true,
  signal: true,
  group: true,
  gt: true,
  gte: true,
  lt: true,
  lte: true,
  prefix: true,
} as const;
export const listOptionNames = {
  ...clearOptionNames,
  copy: true,
  limit: true,
  reverse: true,
} as const;
