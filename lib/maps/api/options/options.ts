/**
 * The public option and result types of maps, and the lists of option names that validation
 * accepts.
 */

import { type PageOptions, pageOptionNames } from '../../../client/scans/page.ts';
import type { ScanOptions } from '../../../client/scans/scan.ts';
import type { Codec } from '../../../core/base/codec.ts';
import type { ItemKey, Key, MapKey } from '../../../core/base/key.ts';
import type { IndexedValue } from '../../../core/base/ordered-value.ts';
import type { UpdateProgress } from '../../../core/errors.ts';
import type { IndexOptions } from '../../contract/format/index-options.ts';
import type { KeyType } from '../../contract/format/key-type.ts';
import type { CopyChoice } from '../../contract/store/item-reads.ts';
import { type ExpiryOptions, expiryOptionNames } from './expiry.ts';

/** The options of `cluster.map()`. */
export interface MapOptions<T> {
  /** The codec that serializes the map's values. @default json() */
  readonly codec?: Codec<T> | undefined;
  /**
   * The type of the keys that this map object accepts and returns: `'string'`, `'number'`, `'bytes'`, or an
   * array of two to eight of these for [tuples](maps.md#keys), whose first part is the group. Using or listing a
   * key of another type fails with RINGLET_KEY_TYPE. The first write with a number or tuple type records it with
   * the map, and a later call with a key that this type cannot list [is rejected](maps.md#the-recorded-key-type).
   *
   * `'any'` is for tools, for repairs and for maps with keys of several types. It records no type, and its bounds must be entire keys.
   *
   * With `group`, a bound or a prefix starts at the second part of a tuple, or is an entire key. A
   * string prefix matches the start of a part. A function that is generic in the key type takes a
   * `ClusterMap<T, K>` with `K extends MapKey`.
   *
   * @default strings, bytes and pairs of these, which are returned as strings if they are valid UTF-8
   */
  readonly keyType?: KeyType | undefined;
  /**
   * The default time to live (TTL) of items in milliseconds, counted from their last write. It
   * ranges from 1 ms to 20 years, or is `Infinity` for no expiry.
   *
   * @default Infinity
   */
  readonly ttlMs?: number | undefined;
  /**
   * The map's secondary indexes, as an object that maps each index name to a field path or an array
   * of field paths. Query an index with a scan such as
   * `jobs.entries({ index: 'state', equals: 'open' })`.
   *
   * Index definitions are stored with the map, so every writer maintains them, even one that did
   * not declare them. Use `removeIndex()` to remove one. To have TypeScript check the names and
   * paths, declare the indexes with `map.withIndexes()` instead.
   *
   * @default the indexes that the map already has
   */
  readonly indexes?: IndexOptions | undefined;
  /**
   * Receives the progress of each index backfill that this map object starts or waits for: at the
   * start, after every 1,000 items, and at the end. It is not awaited, and its errors become process
   * warnings.
   *
   * @default no reports
   */
  readonly onBackfillProgress?: ((progress: BackfillProgress) => unknown) | undefined;
  /**
   * The zone or node from which this map object sends its requests, or `null` for no location. They
   * fail with RINGLET_UNAVAILABLE while that location cannot reach a majority of an item's replicas.
   *
   * @default the cluster's `location`
   */
  readonly location?: string | null | undefined;
}

/** The options that every single-item map request and every transaction accepts. */
export interface ItemOptions {
  /**
   * The request's timeout in milliseconds, counted from the call. As an exception, the timer of a
   * process's first map requests starts only when the application next yields to the event loop.
   *
   * @default the cluster's `requestTimeoutMs`
   */
  readonly timeoutMs?: number | undefined;
  /**
   * A signal that cancels the request with RINGLET_ABORTED. If a write has already been sent, it
   * may still be applied.
   *
   * @default none
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * The ID of the node to send this call's requests to. A majority of the item's replicas must
   * still agree. See {@link RequestOptions.coordinator}.
   *
   * @default none for writes, which normally go directly to the item's replica nodes, and the least
   * busy replica node for reads
   */
  readonly coordinator?: string | undefined;
}

/** The options of `map.get()`, `map.getMany()`, `map.has()` and `map.entry()`. */
export interface ReadOptions extends ItemOptions {
  /**
   * Makes the read eventually consistent: it returns the value of a single replica, which may be
   * stale, and succeeds as long as one replica is reachable. `'any'` reads a random replica.
   * `'oldest'` returns the most outdated replica, which is useful for testing how an application
   * handles stale reads.
   *
   * @default a linearizable read from a majority of replicas
   */
  readonly copy?: CopyChoice | undefined;
}

/** The options of `map.delete()`. */
export interface RemoveOptions extends ItemOptions {
  /**
   * The version that the item must still have, from `map.entry()` or `map.set()`. If the item has
   * another version, the write fails with RINGLET_CONTEXT_STALE (compare-and-set). A `set()` with
   * this option keeps the item's expiry, unless the call or the map gives another one.
   *
   * @default an unconditional write
   */
  readonly ifVersion?: string | undefined;
}

/** The options of `map.set()`. */
export interface StoreOptions extends RemoveOptions, ExpiryOptions {}

/** The options of `map.add()` and `map.setMany()`, which `map.update()` also accepts. */
export type ChangeOptions = Omit<StoreOptions, 'ifVersion'>;

/** The options of `map.setMany()`. */
export interface SetManyOptions extends ChangeOptions {
  /**
   * Receives the progress after each batch of up to 1,024 entries. If it returns a promise, the next
   * batch waits for it. If it throws, the call fails with RINGLET_CALLBACK_FAILED.
   *
   * @default no reports
   */
  readonly onProgress?: ((progress: SetManyProgress) => unknown) | undefined;
}

/** The progress of one call of `map.setMany()`. */
export interface SetManyProgress {
  /** The number of leading entries that are stored, which a retry can skip. */
  readonly completedCount: number;
}

/** The progress of a backfill, which builds all new indexes of a map in one pass over its items. */
export interface BackfillProgress {
  /** The number of items that the pass has visited. It restarts at 0 if another pass is needed. */
  readonly completedCount: number;
  /** True in the last report, when every index is complete, has failed or was removed. */
  readonly isDone: boolean;
}

/** The options of `map.update()`. */
export interface ItemUpdateOptions extends ChangeOptions {
  /**
   * Whether the callback receives a second argument with the item's value, version and expiry time,
   * as `map.entry()` returns them.
   *
   * @default false
   */
  readonly withEntry?: false | undefined;
  /**
   * Whether an existing item keeps its expiry time, or its lack of one. `ttlMs`, `expiresMs` and the
   * map's TTL then apply only to a new item. `withExpiry()` overrides this option.
   *
   * @default an item keeps its expiry unless the call or the map gives another one
   */
  readonly keepExpiry?: boolean | undefined;
}

/** The options of `map.update()` for a callback that also receives the item's entry. */
export interface EntryUpdateOptions extends Omit<ItemUpdateOptions, 'withEntry'> {
  /** Passes the item's value, version and expiry time to the callback as a second argument. */
  readonly withEntry: true;
}

/** The options of `cluster.transaction()`. */
export interface TransactionOptions extends ItemOptions {
  /**
   * Whether the callback receives a second argument with each item's value, version and expiry
   * time, as `map.entry()` returns them.
   *
   * @default false
   */
  readonly withEntries?: false | undefined;
  /**
   * Whether the existing items that the callback changes keep their expiry times, or their lack of
   * one. The TTL of a map then applies only to new items. `withExpiry()` overrides this option.
   *
   * @default an item keeps its expiry unless the call or the map gives another one
   */
  readonly keepExpiry?: boolean | undefined;
}

/** The options of `cluster.transaction()` for a callback that also receives the items' entries. */
export interface EntryTransactionOptions extends Omit<TransactionOptions, 'withEntries'> {
  /** Passes each item's value, version and expiry time to the callback as a second argument. */
  readonly withEntries: true;
}

/**
 * The options of a map scan. Keys are compared by their bytes, and string keys by their UTF-8
 * encoding. The items of a group sort right after the single key that equals the group's name.
 */
export interface ListOptions
  extends Omit<ReadOptions, 'coordinator'>,
    Omit<ScanOptions, 'r' | 'local' | 'timeoutMs' | 'signal'> {
  /**
   * Includes only the items in this group. `prefix` and the range bounds then apply to the keys
   * within the group.
   *
   * @default the whole map
   */
  readonly group?: Key | undefined;
  /**
   * The number of items to skip before the first result. Skipped items are not decoded, but the time
   * still grows with their number, so prefer the cursor of `page()` for deep pagination.
   *
   * `page()` applies the offset only to the first page. A `cursor` already points past the skipped items.
   *
   * @default 0
   */
  readonly offset?: number | undefined;
}

/**
 * The options of a map scan, such as `map.entries()`. They extend {@link ListOptions} so that range
 * bounds can also be `[group, key]` pairs.
 */
export interface ItemListOptions extends Omit<ListOptions, 'gt' | 'gte' | 'lt' | 'lte'> {
  /** Includes only keys greater than this one. @default no bound */
  readonly gt?: ItemKey | undefined;
  /** Includes only keys greater than or equal to this one. @default no bound */
  readonly gte?: ItemKey | undefined;
  /** Includes only keys less than this one. @default no bound */
  readonly lt?: ItemKey | undefined;
  /** Includes only keys less than or equal to this one. @default no bound */
  readonly lte?: ItemKey | undefined;
}

/**
 * A query on a secondary index, as passed to `map.entries()` and the other scans. Results are
 * sorted by the index's fields in order, and then by key.
 */
export interface IndexQuery
  extends Pick<ListOptions, 'copy' | 'limit' | 'offset' | 'reverse' | 'signal'> {
  /**
   * The name of the index. If the index is new, the query waits until it has been built for all
   * existing items.
   */
  readonly index: string;
  /**
   * The value that the index's first field must have, or an array of values for its leading fields.
   * `undefined` and an empty array are rejected. So is `null` among the values for all fields of a unique
   * index, because any number of items can have it. Select those items with `anyOf`.
   *
   * @default all items in the index
   */
  readonly equals?: IndexedValue | readonly IndexedValue[];
  /**
   * Up to 10,000 alternatives for `equals`, which it replaces. Each is a value of the index's first
   * field, or an array of values for its leading fields, and all must cover the same number of fields.
   * Duplicates are ignored, and an empty array matches no item.
   *
   * The results of all alternatives are merged in the order of the remaining fields, and then by key.
   * With the index `['author', 'createdMs']`, `anyOf: ['ann', 'bob']` thus lists the items of both
   * authors by time. An item whose array field matches several alternatives appears once.
   *
   * @default all items in the index
   */
  readonly anyOf?: readonly (IndexedValue | readonly IndexedValue[])[];
  /**
   * Includes only items whose range field is greater than this value. The range field is the first
   * indexed field that `equals` or `anyOf` does not cover: with the index `['status', 'total']` and
   * `equals: 'open'`, it is `total`.
   *
   * Each of the four bounds matches only values of its own type, unless the opposite bound has another
   * type. `gt: null` matches every value except `null`. A bound can also be an array, which is compared
   * with the range field and the fields after it in turn.
   *
   * @default no bound
   */
  readonly gt?: IndexedValue | readonly IndexedValue[] | undefined;
  /**
   * Includes only items whose range field (the first field after `equals` or `anyOf`) is greater than
   * or equal to this value.
   *
   * @default no bound
   */
  readonly gte?: IndexedValue | readonly IndexedValue[] | undefined;
  /**
   * Includes only items whose range field (the first field after `equals` or `anyOf`) is less than
   * this value.
   *
   * @default no bound
   */
  readonly lt?: IndexedValue | readonly IndexedValue[] | undefined;
  /**
   * Includes only items whose range field (the first field after `equals` or `anyOf`) is less than or
   * equal to this value.
   *
   * @default no bound
   */
  readonly lte?: IndexedValue | readonly IndexedValue[] | undefined;
  /**
   * Includes only items whose range field (the first field after `equals` or `anyOf`) is a string or
   * byte array that starts with this prefix.
   *
   * @default no prefix
   */
  readonly prefix?: string | Uint8Array | undefined;
  /**
   * Confirms that the indexed fields can have several types. Otherwise, bounds of different types and
   * a condition whose type is not in the index are [suspicious](configuration.md#suspicious-calls). The
   * option does not change the result.
   *
   * The type of a condition is checked only after an empty result or if a bound is `null`, because the
   * check scans the index. After three checks without a mismatch, it is repeated less often, and at least once a
   * minute. A check that fails is skipped.
   *
   * @default false
   */
  readonly mixedTypes?: boolean | undefined;
  /**
   * The timeout in milliseconds for each page of items, and for waiting until a new index is built.
   *
   * @default the cluster's `requestTimeoutMs` for each page, and no timeout for the index build
   */
  readonly timeoutMs?: number | undefined;
}

/** The part of an index query that selects its items. */
export type IndexConditions = Pick<
  IndexQuery,
  'index' | 'equals' | 'anyOf' | 'gt' | 'gte' | 'lt' | 'lte' | 'prefix' | 'mixedTypes'
>;

/**
 * The options of a scan or an index query. A query must either have one of the given names as its
 * `index`, or match one of the checked `Conditions`.
 */
export type WithIndexName<Options, Name extends string, Conditions = never> =
  | (Options & {
      /** The name of the index to query. */
      readonly index?: Name | undefined;
    })
  | (Conditions & (Options extends IndexFilter ? Omit<Options, keyof IndexConditions> : never));

/** The option of the listings, `map.first()`, `map.page()` and `map.count()` that tests each item. */
export interface FilterOptions<T, K extends MapKey = ItemKey> {
  /**
   * A synchronous callback that returns whether to include an item. `limit` and `offset` count only the
   * items that it accepts. It receives each item that the other options select, so narrow those first.
   * If it throws, the call fails with its error. The call sees one state, however many items it examines.
   *
   * @default all items
   */
  readonly filter?: ItemPredicate<T, K> | undefined;
}

// The type of a method keeps a map assignable to one with a wider key type.
/** The callback of the option `filter`. */
export type ItemPredicate<T, K extends MapKey = ItemKey> = {
  test(value: T, item: ListedItem<T, K>): unknown;
}['test'];

/** The options of `map.withIndexes()`. */
export interface WithIndexesOptions<IsChecked extends boolean = boolean> {
  /**
   * Lets TypeScript check the values in queries on these indexes against the types of their fields. To query
   * values of another type, assign the map to a `ClusterMap<T>`. The option has no effect at run time.
   *
   * A query with conditions must then name a single index. To keep the check in a function that takes
   * the map, declare the parameter with `typeof`, because `ClusterMap<T>` accepts any query.
   *
   * @default false
   */
  readonly checkConditions?: IsChecked | undefined;
}

/** The options of `map.page()`: a scan or an index query, with a cursor and a page size. */
export type MapPageOptions = (ItemListOptions | IndexQuery) & PageOptions;

/** The options of a map scan that is restricted to one group. */
export type GroupOptions = ItemListOptions & { readonly group: Key };

/**
 * The options of `map.clear()` and `map.count()`. They restrict the call to a range of keys, or to
 * the items whose `[group, key]` keys have one group.
 */
export type ClearOptions = Omit<ItemListOptions, 'copy' | 'limit' | 'offset' | 'reverse'>;

/** The conditions of an index query, which select the items of `map.clear()` or `map.updateMany()`. */
export type IndexFilter = Omit<IndexQuery, 'copy' | 'limit' | 'offset' | 'reverse'>;

/** The options of `map.clear()` or `map.updateMany()`, in which a wrapper can always read `group`. */
export type WithGroup<Options> = Options & Pick<ClearOptions, 'group'>;

/** The options of `map.updateMany()`. */
export interface UpdateManyOptions extends ClearOptions {
  /**
   * The cursor from the progress of an interrupted call with the same group, range or index query.
   *
   * @default the start of the range
   */
  readonly cursor?: string | null | undefined;
  /**
   * Receives the progress after each batch of up to 1,000 items. If it returns a promise, the next
   * batch waits for it. When all items are done, it is called once more with `cursor: null`.
   *
   * @default no reports
   */
  readonly onProgress?: ((progress: UpdateProgress) => unknown) | undefined;
}

/** The options of `map.updateMany()` for the items that match an index query. */
export interface IndexUpdateOptions
  extends IndexFilter,
    Pick<UpdateManyOptions, 'cursor' | 'onProgress'> {}

/** The item whose value the callback of `map.updateMany()` receives. */
export interface UpdateManyItem<K extends MapKey = ItemKey>
  extends Omit<ListedItem<unknown, K>, 'value'> {
  /** Marks the item for deletion. The callback's return value is then ignored. */
  delete(): undefined;
}

/** The options of `map.watch()`. Its bounds select keys as in a scan. */
export interface WatchOptions extends Pick<ItemListOptions, 'gt' | 'gte' | 'lt' | 'lte'> {
  /**
   * Watches only the item with this key. It cannot be combined with `group`, `prefix` or a bound.
   *
   * @default all items
   */
  readonly key?: ItemKey | undefined;
  /** Watches only the items in this group. @default all items */
  readonly group?: Key | undefined;
  /**
   * Watches only keys that start with this prefix. With `group`, it applies to the keys within the
   * group.
   *
   * @default all items
   */
  readonly prefix?: Key | undefined;
  /**
   * Whether to also yield the existing items, marked with `isInitial`. Each item
   * precedes its own changes, and no change is missed. A change of one item can arrive before
   * further existing items, so it does not mark the end of the listing. In a cluster, the existing items
   * arrive in key order, except that one which is written during the listing can arrive after greater keys.
   *
   * Such a watch of up to 1,000,000 items also reports an unacknowledged write that appears when a
   * node returns after a crash, which is possible if its fence could not be stored.
   *
   * @default false
   */
  readonly initial?: boolean | undefined;
  /**
   * Whether to coalesce the unread changes of each item, so that a slow consumer receives only the
   * latest one.
   *
   * @default false
   */
  readonly latestOnly?: boolean | undefined;
  /** A signal that stops the watch. The iterator then throws RINGLET_ABORTED. @default none */
  readonly signal?: AbortSignal | undefined;
}

/** An item's value, version and expiry time, as returned by `map.entry()`. */
export interface ItemEntry<T> {
  /** The item's value, or `undefined` if the item does not exist. */
  readonly value: T | undefined;
  /**
   * An opaque version string for `ifVersion`, which changes with every write. A missing item also
   * has a version.
   *
   * After a process was killed, the version can change once without a write if a node is
   * unresponsive. `watch()` does not report this, so read the item again when `ifVersion` fails.
   */
  readonly version: string;
  /**
   * The item's expiry as Unix time in milliseconds. It is `null` if the item never expires, and
   * `undefined` if the item does not exist.
   */
  readonly expiresMs: number | null | undefined;
}

/** An item with its metadata, as yielded by `map.items()`. */
export interface ListedItem<T, K extends MapKey = ItemKey> {
  /** The item's key, which is an array if it is in a group. */
  readonly key: K;
  /** The item's value. */
  readonly value: T;
  /** An opaque version string for `ifVersion`, which changes with every write. */
  readonly version: string;
  /** The item's expiry as Unix time in milliseconds, or `null` if it never expires. */
  readonly expiresMs: number | null;
}

export const mapOptionNames = {
  codec: true,
  keyType: true,
  ttlMs: true,
  indexes: true,
  onBackfillProgress: true,
  location: true,
} as const;
export const filterOptionNames = {
  index: true,
  equals: true,
  anyOf: true,
  mixedTypes: true,
  gt: true,
  gte: true,
  lt: true,
  lte: true,
  prefix: true,
  timeoutMs: true,
  signal: true,
} as const;
export const queryOptionNames = {
  ...filterOptionNames,
  limit: true,
  offset: true,
  reverse: true,
  copy: true,
  filter: true,
} as const;
export const itemOptionNames = { timeoutMs: true, signal: true, coordinator: true } as const;
export const readOptionNames = { ...itemOptionNames, copy: true } as const;
export const removeOptionNames = { ...itemOptionNames, ifVersion: true } as const;
export const storeOptionNames = { ...removeOptionNames, ...expiryOptionNames } as const;
export const changeOptionNames = { ...itemOptionNames, ...expiryOptionNames } as const;
export const setManyOptionNames = { ...changeOptionNames, onProgress: true } as const;
export const updateOptionNames = {
  ...changeOptionNames,
  withEntry: true,
  keepExpiry: true,
} as const;
export const transactionOptionNames = {
  ...itemOptionNames,
  withEntries: true,
  keepExpiry: true,
} as const;
export const watchOptionNames = {
  key: true,
  group: true,
  prefix: true,
  gt: true,
  gte: true,
  lt: true,
  lte: true,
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
export const updateManyOptionNames = {
  ...clearOptionNames,
  cursor: true,
  onProgress: true,
} as const;
export const indexUpdateOptionNames = {
  ...filterOptionNames,
  cursor: true,
  onProgress: true,
} as const;
export const countOptionNames = { ...clearOptionNames, filter: true } as const;
export const listOptionNames = {
  ...countOptionNames,
  copy: true,
  limit: true,
  offset: true,
  reverse: true,
} as const;
export const listPageOptionNames = { ...listOptionNames, ...pageOptionNames } as const;
export const queryPageOptionNames = { ...queryOptionNames, ...pageOptionNames } as const;
