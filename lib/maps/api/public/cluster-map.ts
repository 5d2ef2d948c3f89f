/**
 * The public map API, which `cluster.map()` returns. Its methods delegate to functions that validate the
 * options, encode keys and values, and pass each operation to the store: the sequencer of a cluster
 * (`sequencer.ts`), or a DynamoDB table. A method that returns such a function's promise directly is not
 * `async`, which saves a promise in each call.
 *
 * Map operations are atomic and linearizable, so there are no siblings. An item is available while
 * a majority of its replica nodes is up, whereas a bucket stays writable with fewer.
 */

import { nestedWriteCheck } from '../../../client/nested-writes.ts';
import type { Page, PageOptions } from '../../../client/scans/page.ts';
import { checkBoolean, noOptions, readOptions } from '../../../core/base/check.ts';
import { inspect } from '../../../core/base/console.ts';
import type { ItemKey, MapKey } from '../../../core/base/key.ts';
import { checkEach } from '../../../core/base/lists.ts';
import { definePublicCalls, eachOf } from '../../../core/base/public-calls.ts';
import { countCall, runUncounted } from '../../../core/base/work-counts.ts';
import { renameCall, type UpdateProgress } from '../../../core/errors.ts';
import type { IndexOptions } from '../../contract/format/index-options.ts';
import type { MapServices, StoreEnvironment } from '../../contract/store/map-environment.ts';
import { clear, drop } from '../bulk/clear.ts';
import { setMany } from '../bulk/set-many.ts';
import { BulkUpdate } from '../bulk/update-many.ts';
import {
  countMatches,
  firstMatch,
  hasFilter,
  listMatches,
  pageOfMatches,
} from '../calls/filtered-listings.ts';
import { ItemHandle } from '../calls/item-handle.ts';
import { addItem, deleteItem, setItem, updateItem } from '../calls/item-writes.ts';
import {
  countItems,
  firstItem,
  listedItem,
  listItems,
  listKeys,
  listPage,
} from '../calls/listings.ts';
import { MapParts } from '../calls/map-parts.ts';
import type { CheckedConditions } from '../options/checked-conditions.ts';
import type { CheckedIndexes } from '../options/checked-indexes.ts';
import type { ValueWithExpiry } from '../options/expiry.ts';
import type { ForPlainKeys, KeyInGroup, KeyOptions, Selection } from '../options/key-options.ts';
import type {
  ChangeOptions,
  ClearOptions,
  EntryUpdateOptions,
  FilterOptions,
  GroupOptions,
  IndexConditions,
  IndexFilter,
  IndexQuery,
  IndexUpdateOptions,
  ItemEntry,
  ItemListOptions,
  ItemOptions,
  ItemUpdateOptions,
  ListedItem,
  MapOptions,
  MapPageOptions,
  ReadOptions,
  RemoveOptions,
  SetManyOptions,
  StoreOptions,
  UpdateManyItem,
  UpdateManyOptions,
  WatchOptions,
  WithGroup,
  WithIndexesOptions,
} from '../options/options.ts';
import type { ItemChanges } from '../watch/changes.ts';
import { watchMap } from '../watch/watch-map.ts';

/** Gives transactions and `internal.ts` access to the private parts of a map. */
export let partsOf: <T>(map: ClusterMap<T, MapKey>) => MapParts<T>;

export function environmentOfMap<T>(map: ClusterMap<T, MapKey>): MapServices {
  return partsOf(map).environment;
}

export function handleOf<T>(map: ClusterMap<T, MapKey>, key: MapKey): ItemHandle<T> {
  return new ItemHandle(partsOf(map), key);
}

/**
 * A collection of items whose single-key reads and writes are atomic and linearizable. Open one
 * with `cluster.map(name, options)`.
 *
 * An item is available as long as a majority of its replica nodes is up. `T` is the type of the
 * values, and `K` is the type of the keys, which the `keyType` option narrows. `I` is the type of
 * the index names, which `withIndexes()` narrows. With `checkConditions`, it adds the valid queries of
 * its indexes to `Q` instead.
 *
 * Callbacks, iterables and codecs run in the `AsyncLocalStorage` context of the call that needs
 * them. A backfill uses the context of the call that started it, which is normally `map()`.
 *
 * A client's calls on one item take effect [in order](maps.md#order-of-calls). That covers reads
 * without `copy`, writes, jobs, `getMany`, `setMany` of an array, a `Map` or a `Set`, transactions
 * on known keys, and the commit of a callback transaction. If you do not await the earlier call,
 * these cases are exceptions:
 *
 * - A snapshot, a listing or a read through `tx` can miss an earlier write.
 * - Any call can overtake a callback transaction, a listing, `setMany` of a stream, `clear`,
 *   `updateMany` or `drop`.
 * - A call from the `onProgress` of `setMany`, or without `tx` from a retried transaction, starts
 *   at once, to avoid a deadlock.
 * - A `setMany` whose `onProgress` takes longer than `requestTimeoutMs` can overwrite a later
 *   write.
 * - A read can overtake a write that waits for a retried transaction, because that may be waiting
 *   for the read.
 * - Of two overlapping reads, one of which is a `getMany`, the later can miss another client's
 *   write that the earlier sees.
 * - If a transaction on known keys runs again after a failed write, a read can miss a write that
 *   only the second run makes.
 *
 * A listing can [lose its state](maps.md#limits). While a loop over an index pauses, all writes to
 * its map count toward that limit. A filtered loop with a `limit` of up to 1,000 can also fail
 * after a minute if items expire.
 *
 * If the system clock is set back, expired items that have not been garbage-collected reappear,
 * even if you deleted them while they were expired. On DynamoDB, their index entries do not.
 *
 * @example
 * const users = cluster.map<User>('users');
 * await users.set('ann', { name: 'Ann' });
 */
export class ClusterMap<
  T,
  K extends MapKey = ItemKey,
  I extends string = string,
  Q extends IndexConditions = never,
> {
  /** The map's name. */
  readonly name: string;
  private readonly parts: MapParts<T>;

  static {
    // Admission control sees the other calls from their start to their end.
    const long = { isTracked: true };
    const longWrite = { ...long, isWrite: true };
    definePublicCalls(
      ClusterMap.prototype,
      {
        clockOf: ({ parts }) => parts.environment.time,
        budgetOf: ({ parts }) => parts.budget,
        trackerOf: ({ parts }) => parts.environment.items.admission?.tracked,
        refuseWrite: nestedWriteCheck('map'),
      },
      {
        ...eachOf(['get', 'has', 'entry'], { bytes: 4000 }),
        getMany: { bytes: 4200 },
        page: { bytes: 10_000, ...long },
        ...eachOf(['first', 'count'], { bytes: 8600, ...long }),
        ...eachOf(['entries', 'items', 'keys', 'values'], { bytes: 7000, isListing: true }),
        indexNames: { bytes: 5200, ...long },
        set: { bytes: 3400, isWrite: true },
        ...eachOf(['add', 'update', 'delete'], { bytes: 4200, isWrite: true }),
        setMany: { bytes: 9400, keyBytes: 600, keyCountMax: 16_384, ...longWrite },
        updateMany: { bytes: 8600, ...longWrite },
        ...eachOf(['clear', 'drop', 'removeIndex'], { bytes: 5200, ...longWrite }),
      },
    );
    partsOf = (map) => map.parts;
  }

  /** For internal use. Applications open a map with `cluster.map(name, options)`. */
  constructor(name: string, options: MapOptions<T>, environment: StoreEnvironment) {
    this.name = name;
    this.parts = new MapParts(name, options, environment);
  }

  // The types are inferred from `this`, because conditional types of `T` and `I` would make the class
  // invariant in them.
  /**
   * Declares secondary indexes like the `indexes` option, and lets TypeScript check their field paths
   * and the index names in queries. With `checkConditions`, it also checks the values in queries.
   *
   * Add `as const` to definitions or queries that you keep in a variable. Paths into `unknown` or
   * `any` are not checked. Use the `indexes` option if the stored fields differ from the value
   * type.
   *
   * @returns A new map object with the options and indexes of this one, plus the given indexes.
   * @throws {RingletError} RINGLET_OPTION_INVALID
   * @example
   * const users = cluster.map<User>('users').withIndexes({ byName: 'name' });
   * await users.count({ index: 'byName', equals: 'Ann' });
   */
  withIndexes<
    Value,
    Known extends string,
    const Indexes extends IndexOptions & CheckedIndexes<Value, Indexes>,
    IsChecked extends boolean = false,
  >(
    this: ClusterMap<Value, K, Known, Q>,
    indexes: Indexes,
    options: WithIndexesOptions<IsChecked> = noOptions,
  ): ClusterMap<
    Value,
    K,
    | (string extends Known ? never : Known)
    | (IsChecked extends true ? never : `${Exclude<keyof Indexes, symbol>}`),
    Q | (IsChecked extends true ? CheckedConditions<Value, Indexes> : never)
  > {
    const given = readOptions('withIndexes option', options, { checkConditions: true });
    checkBoolean('checkConditions', given.checkConditions ?? false);
    return new ClusterMap(this.name, this.parts.optionsWith(indexes), this.parts.environment);
  }

  /**
   * Returns the value of a key, or `undefined` if the key does not exist.
   *
   * @throws {RingletError} The same errors as `bucket.get()`, such as RINGLET_UNAVAILABLE or
   * RINGLET_TIMEOUT. All are definite.
   * @example const ann = await users.get('ann');
   */
  async get(key: K, options: ReadOptions = noOptions): Promise<T | undefined> {
    const { reads, values } = this.parts;
    const meter = countCall();
    const { value } = await reads.read('get option', key, options);
    if (value === null) await reads.recordedType.checkKeys([key], options);
    meter?.addLookup(value);
    return values.decode(key, value);
  }

  /**
   * Returns the values of several keys in the same order, with `undefined` for missing keys. The
   * values belong to one state, except with `copy` and on a DynamoDB table.
   *
   * @param keys Up to 100,000 keys.
   * @throws {RingletError} The same errors as {@link get}. The message gives the index of the key
   * that failed.
   * @example const [ann, bob] = await users.getMany(['ann', 'bob']);
   */
  async getMany(keys: readonly K[], options: ReadOptions = noOptions): Promise<(T | undefined)[]> {
    const { format, reads, values } = this.parts;
    const meter = countCall();
    const locations = checkEach('keys', keys, (key) => format.locate(key));
    const own = [...keys];
    try {
      const items = await reads.readMany(locations, options);
      const absent = own.filter((_, at) => items[at]!.value === null);
      if (absent.length > 0) await reads.recordedType.checkKeys(absent, options);
      if (meter !== undefined) for (const { value } of items) meter.addLookup(value);
      return checkEach('keys', items, ({ value }, index) => values.decode(own[index]!, value));
    } catch (error) {
      throw renameCall(error, 'getMany');
    }
  }

  /**
   * Returns whether a key exists, without decoding its value.
   *
   * @throws {RingletError} The same errors as {@link get}.
   * @example if (await users.has('ann')) console.log('taken');
   */
  has(key: K, options: ReadOptions = noOptions): Promise<boolean> {
    return this.parts.reads.has(key, options, countCall());
  }

  /**
   * Returns an item's value, version and expiry time. Pass the version as `ifVersion` to `set()` or
   * `delete()` for a compare-and-set, which fails if the item has changed since.
   *
   * @throws {RingletError} The same errors as {@link get}.
   * @example
   * const { value, version } = await users.entry('ann');
   * await users.set('ann', { ...value, name: 'Ann' }, { ifVersion: version });
   */
  async entry(key: K, options: ReadOptions = noOptions): Promise<ItemEntry<T>> {
    const { reads, values } = this.parts;
    const meter = countCall();
    try {
      const item = await reads.read('entry option', key, options);
      if (item.value === null) await reads.recordedType.checkKeys([key], options);
      meter?.addLookup(item.value);
      return values.entryOf(key, item);
    } catch (error) {
      throw renameCall(error, 'entry');
    }
  }

  /**
   * Writes a value, replacing any existing one. With `ifVersion`, it is a compare-and-set.
   *
   * @returns The item's new version.
   * @throws {RingletError} The same errors as `bucket.put()`, such as RINGLET_UNAVAILABLE or
   * RINGLET_TIMEOUT, and RINGLET_CONTEXT_STALE if `ifVersion` does not match.
   * @example await users.set('ann', { name: 'Ann' });
   */
  set(key: K, value: T | ValueWithExpiry<T>, options?: StoreOptions): Promise<string>;
  /** Writes a plain value. Generic code infers the map's value type from this signature. */
  set(key: K, value: T, options?: StoreOptions): Promise<string>;
  set(key: K, value: T | ValueWithExpiry<T>, options: StoreOptions = noOptions): Promise<string> {
    return setItem(this.parts, key, value, options);
  }

  /**
   * Writes many items, using about half the CPU time of separate {@link set} calls. It is not
   * atomic: after an error, some items may have been written. If a key appears more than once, its
   * last entry wins.
   *
   * If `entries` throws, the first `error.completedCount` entries are stored. In a client process,
   * one timeout covers up to 1,024 items, so raise `timeoutMs` if each has hundreds of index
   * entries.
   *
   * @param entries An iterable or async iterable of `[key, value]` pairs, such as an array, a `Map`,
   * a generator or a stream. An array, a `Map` or a `Set` is copied at the call, but do not modify its
   * values until the call has settled. Any other source is consumed lazily, with backpressure. Wrap a value in
   * `withExpiry()` to give it its own expiry.
   * @throws {RingletError} The same errors as {@link set}. The message gives the index of the entry
   * that failed. The error is definite only if no entry can have been written. If an async iterable
   * throws, the code is RINGLET_CALLBACK_FAILED, and the message says how many entries were written.
   * @example await users.setMany([['ann', { name: 'Ann' }], ['bob', { name: 'Bob' }]]);
   */
  setMany(
    entries:
      | Iterable<readonly [K, T | ValueWithExpiry<T>]>
      | AsyncIterable<readonly [K, T | ValueWithExpiry<T>]>,
    options: SetManyOptions = noOptions,
  ): Promise<void> {
    return setMany(this.parts, entries, options);
  }

  /**
   * Atomically writes a value only if the key does not exist. If several callers add the same key
   * concurrently, only one succeeds.
   *
   * @returns `true` if the item was added, or `false` if the key exists and was left unchanged.
   * @throws {RingletError} The same errors as {@link set}.
   * @example if (!(await users.add('ann', { name: 'Ann' }))) throw new Error('taken');
   */
  add(key: K, value: T | ValueWithExpiry<T>, options?: ChangeOptions): Promise<boolean>;
  /** Adds a plain value. Generic code infers the map's value type from this signature. */
  add(key: K, value: T, options?: ChangeOptions): Promise<boolean>;
  add(key: K, value: T | ValueWithExpiry<T>, options: ChangeOptions = noOptions): Promise<boolean> {
    return addItem(this.parts, key, value, options);
  }

  /**
   * Atomically updates a value with a callback that also receives the item's version and expiry
   * time, as {@link entry} returns them. This overload needs `withEntry: true`.
   */
  update(
    key: K,
    change: (value: T | undefined, entry: ItemEntry<T>) => T | ValueWithExpiry<T>,
    options: EntryUpdateOptions,
  ): Promise<T>;
  /**
   * Atomically reads a value, passes it to a callback, and writes the result. No other write to the
   * item can happen in between.
   *
   * In a cluster, concurrent changes of one item can share a write. Each call still gets its own
   * result, but all of them fail with `definite: false` if the outcome of that write is unknown.
   *
   * @param change A synchronous callback that receives the current value, or `undefined` if the key
   * does not exist, and returns the new value. The item keeps its expiry, unless the map or the call has
   * another one, or you wrap the result in `withExpiry()`.
   * With `withEntry`, the callback also receives the result of {@link entry}. If it throws, nothing
   * is written and `update()` rethrows the error. It may be retried, so keep it free of side
   * effects.
   * @returns The new value.
   * @throws {RingletError} The same errors as {@link set}.
   * @example await counters.update('visits', (count = 0) => count + 1);
   */
  update(
    key: K,
    change: (value: T | undefined) => T | ValueWithExpiry<T>,
    options?: ItemUpdateOptions,
  ): Promise<T>;
  update(
    key: K,
    change: (value: T | undefined, ...entry: ItemEntry<T>[]) => T | ValueWithExpiry<T>,
    options: ItemUpdateOptions | EntryUpdateOptions = noOptions,
  ): Promise<T> {
    return updateItem(this.parts, key, change, options);
  }

  /**
   * Updates all items in the map, or in a group, key range or index query, while other writes continue.
   * Each item changes atomically, but the call as a whole is not atomic. An item that is deleted
   * concurrently stays deleted, and one that is added concurrently may or may not be visited.
   *
   * With an index query, an item is updated only if it still matches, and only once, even if the
   * callback changes its indexed fields.
   *
   * @param change A synchronous callback that returns the item's new value, returns `undefined` to
   * skip the item, or calls `item.delete()`. The item keeps its expiry unless you wrap the value in
   * `withExpiry()`. The callback may be retried, so keep it free of side effects.
   * @param options A group, index or condition that is present but `undefined` is rejected, as in {@link clear}.
   * @returns The numbers of updated, deleted and skipped items.
   * @throws {RingletError} RINGLET_CALLBACK_FAILED if a callback throws, and the same errors as
   * {@link page} and {@link set}. To continue, pass the error's `progress.cursor` as `cursor`.
   * @example await users.updateMany((user) => ({ ...user, name: user.name.trim() }));
   */
  async updateMany(
    change: (value: T, item: UpdateManyItem<K>) => T | ValueWithExpiry<T> | undefined,
    options: Selection<
      UpdateManyOptions,
      WithGroup<IndexUpdateOptions>,
      K,
      I,
      Q
    > = noOptions as never,
  ): Promise<UpdateProgress> {
    return await new BulkUpdate(this.parts, change, options as UpdateManyOptions).run();
  }

  /**
   * Atomically deletes an item. If several callers delete the same key concurrently, only one gets
   * `true`.
   *
   * @returns `true` if the item was deleted, or `false` if it did not exist.
   * @throws {RingletError} The same errors as {@link set}.
   * @example await users.delete('ann');
   */
  delete(key: K, options: RemoveOptions = noOptions): Promise<boolean> {
    return deleteItem(this.parts, key, options);
  }

  /**
   * Scans one group in key order, and yields `[[group, key], value]` pairs. It queries only the
   * nodes that store this group.
   *
   * In a cluster, a scan sees one state of the writes.
   *
   * @throws {RingletError} The iterator throws the same errors as {@link get}, and RINGLET_SNAPSHOT_EXPIRED if it
   * [loses that state](maps.md#limits).
   * @example
   * for await (const [[, order], value] of orders.entries({ group: 'ann' })) {
   *   console.log(order, value);
   * }
   */
  entries(
    // The second member matches nothing. The compiler infers a nested call such as `anyOf: ids.map(…)` only
    // against the first overload, so this one must also show the tuples that a query expects.
    options: (ForPlainKeys<GroupOptions, K> | (Q & { readonly group: never })) &
      FilterOptions<T, K>,
  ): AsyncGenerator<[KeyInGroup<K>, T], void, void>;
  /**
   * Scans the map in key order, or a secondary index in its order, and yields `[key, value]` pairs.
   * A scan without `group` queries all nodes. To paginate, use {@link page}.
   *
   * In a cluster, a scan sees one state of the writes, however long its loop takes.
   *
   * Unless its `limit` is at most 1,000, a scan skips the items that expire during its loop. If such an
   * item was renewed in time, the scan yields it as it was when the loop began.
   *
   * @throws {RingletError} The iterator throws the same errors as {@link get}, and RINGLET_SNAPSHOT_EXPIRED if it
   * [loses its state](maps.md#limits).
   */
  entries(
    options?: Selection<ItemListOptions, IndexQuery, K, I, Q, FilterOptions<T, K>>,
  ): AsyncGenerator<[K, T], void, void>;
  entries(options: object = noOptions): AsyncGenerator<[K, T], void, void> {
    countCall();
    return (hasFilter(options) ? listMatches : listItems)(
      this.parts,
      'map.entries()',
      options,
      (key: K, value) => [key, value],
    );
  }

  /**
   * Scans the map like {@link entries}, and yields each item's key, value, version and expiry time.
   *
   * @throws {RingletError} The same errors as {@link entries}.
   * @example
   * for await (const { key, expiresMs } of sessions.items()) {
   *   console.log(key, expiresMs === null ? 'stays' : new Date(expiresMs));
   * }
   */
  items(
    options: Selection<
      ItemListOptions,
      IndexQuery,
      K,
      I,
      Q,
      FilterOptions<T, K>
    > = noOptions as never,
  ): AsyncGenerator<ListedItem<T, K>, void, void> {
    countCall();
    return (hasFilter(options) ? listMatches : listItems)(
      this.parts,
      'map.items()',
      options as ItemListOptions,
      listedItem<T, K>,
    );
  }

  /**
   * Returns the first item of a scan or an index query, as {@link items} yields it, or `undefined` if
   * there is none. Use it to look up an item by a unique value. `null` is not unique, so looking it up
   * with `equals` in a unique index is a [suspicious call](configuration.md#suspicious-calls).
   *
   * @throws {RingletError} The same errors as {@link entries}, and RINGLET_OPTION_INVALID if `equals` is
   * an empty array.
   * @example const user = await users.first({ index: 'byEmail', equals: 'ann@example.com' });
   */
  first(
    options: Selection<
      ItemListOptions,
      IndexQuery,
      K,
      I,
      Q,
      FilterOptions<T, K>
    > = noOptions as never,
  ): Promise<ListedItem<T, K> | undefined> {
    return (hasFilter(options) ? firstMatch : firstItem)(this.parts, options as ItemListOptions);
  }

  /**
   * Returns one page of a scan or an index query, and a cursor for the next page. It accepts the
   * options of {@link entries}, and its items are those of {@link items}.
   *
   * Each page of a cluster's map sees one state, unless you pass `copy`.
   *
   * An item that exists throughout appears on exactly one page, whatever is written meanwhile. In an
   * index query, an item whose indexed values change counts as deleted and added again. A query of an
   * index on an array field returns an item once for each matching element.
   *
   * You can change `limit`, the range bounds and the alternatives of `anyOf` between pages, but not the
   * index, `group`, `equals` or the direction. `offset` applies only to the first page, which has no
   * cursor. A page holds all of its items in memory.
   *
   * With `filter`, a page examines at most 1,000 items, or ten times its `limit` if that is more. It can then be
   * short or empty although more matches follow, so continue until `cursor` is `null`.
   *
   * @throws {RingletError} The same errors as {@link get}, and RINGLET_CURSOR_INVALID.
   * @example
   * const first = await orders.page({ index: 'byStatus', equals: 'open', limit: 20 });
   * const second = await orders.page({ index: 'byStatus', equals: 'open', cursor: first.cursor });
   */
  page(
    options: Selection<
      ItemListOptions & PageOptions,
      IndexQuery & PageOptions,
      K,
      I,
      Q,
      FilterOptions<T, K>
    > = noOptions as never,
  ): Promise<Page<ListedItem<T, K>>> {
    return (hasFilter(options) ? pageOfMatches : listPage)(this.parts, options as MapPageOptions);
  }

  /**
   * Scans one group like {@link entries}, and yields only the `[group, key]` keys.
   *
   * @throws {RingletError} The same errors as {@link entries}.
   * @example for await (const [, id] of orders.keys({ group: 'ann' })) console.log(id);
   */
  keys(
    options: (ForPlainKeys<GroupOptions, K> | (Q & { readonly group: never })) &
      FilterOptions<T, K>,
  ): AsyncGenerator<KeyInGroup<K>, void, void>;
  /**
   * Scans the map like {@link entries}, and yields only the keys. Nodes do not read the values,
   * unless you pass `copy` or an index entry may be stale.
   *
   * @throws {RingletError} The same errors as {@link entries}.
   * @example for await (const key of users.keys({ prefix: 'a' })) console.log(key);
   */
  keys(
    options?: Selection<ItemListOptions, IndexQuery, K, I, Q, FilterOptions<T, K>>,
  ): AsyncGenerator<K, void, void>;
  keys(options: object = noOptions): AsyncGenerator<K, void, void> {
    countCall();
    if (hasFilter(options)) return listMatches(this.parts, 'map.keys()', options, (key: K) => key);
    return listKeys(this.parts, options);
  }

  /**
   * Scans the map like {@link entries}, and yields only the values.
   *
   * @throws {RingletError} The same errors as {@link entries}.
   * @example for await (const order of orders.values({ group: 'ann' })) console.log(order);
   */
  values(
    options: Selection<
      ItemListOptions,
      IndexQuery,
      K,
      I,
      Q,
      FilterOptions<T, K>
    > = noOptions as never,
  ): AsyncGenerator<T, void, void> {
    countCall();
    return (hasFilter(options) ? listMatches : listItems)(
      this.parts,
      'map.values()',
      options as ItemListOptions,
      (_, value) => value,
    );
  }

  /**
   * Counts the items in the map, or in a group, key range or index query. In a cluster, the count
   * reflects one moment during the call. The first count of a
   * range reads all of its keys, and later counts reuse subtotals that the nodes keep up to date. An
   * index query normally counts its entries in the same way, without reading the items. On an array
   * field, it counts an item as often as {@link entries} yields it.
   *
   * With `filter`, a count reads and decodes all items that the other options select.
   *
   * The first count of an index range also reads the items after a crash, a restore, a membership
   * change, a possible data loss or a write without the index's codec. To verify an entire index
   * for later counts, call `count({ index })` while all nodes are healthy. A large one can need
   * several calls.
   *
   * Every index count reads the items with `copy`, on a DynamoDB table, with a codec named `json`
   * that has its own `decode` or `fieldAt`, and until a clock that was set back has caught up.
   * After 10,000 failed entry writes or the repair of a corrupt entry, it does so until the cluster
   * is reopened.
   *
   * @throws {RingletError} The same errors as {@link entries}.
   * @example const waiting = await jobs.count({ group: 'open' });
   */
  count(
    options: Selection<ClearOptions, IndexQuery, K, I, Q, FilterOptions<T, K>> = noOptions as never,
  ): Promise<number> {
    return (hasFilter(options) ? countMatches : countItems)(this.parts, options as ClearOptions);
  }

  /**
   * Returns the names of all the map's secondary indexes, including those declared by other code or
   * processes, and those that have failed.
   *
   * @throws {RingletError} The same errors as {@link get}.
   * @example const hasIndex = (await jobs.indexNames()).includes('state');
   */
  async indexNames(
    options: Pick<ItemOptions, 'timeoutMs' | 'signal'> = noOptions,
  ): Promise<string[]> {
    countCall();
    const given = readOptions('indexNames option', options, { timeoutMs: true, signal: true });
    return asCall('indexNames', this.parts.indexes.names(this.parts.reads.settingsOf(given)));
  }

  /**
   * Removes a secondary index and its entries, regardless of which code or process declared it.
   * On a DynamoDB table, another process's query of the index can miss recent writes during the removal.
   *
   * @returns `true` if the index was removed, or `false` if the map has no index of this name.
   * @throws {RingletError} The same errors as {@link clear}. After an error, call it again to
   * finish the removal.
   * @example await jobs.removeIndex('state');
   */
  async removeIndex(
    name: string,
    options: Pick<ItemOptions, 'timeoutMs' | 'signal'> = noOptions,
  ): Promise<boolean> {
    countCall();
    const given = readOptions('removeIndex option', options, { timeoutMs: true, signal: true });
    const settings = this.parts.reads.settingsOf(given);
    return asCall('removeIndex', this.parts.indexes.remove(name, settings));
  }

  /**
   * Deletes all items in the map, or in a group, key range or index query. It is not atomic: an item
   * that is written concurrently may remain, and after an error some items may already be deleted. With
   * an index query, an item is deleted only if it still matches.
   *
   * A write that was never acknowledged because its process was killed counts as concurrent.
   *
   * @param options The group, range or index query to delete. An option that is present but `undefined` is
   * rejected, and so is an empty prefix, so that an unset variable cannot clear the whole map.
   * @returns The number of deleted items.
   * @throws {RingletError} The same errors as {@link entries} and {@link delete}.
   * @example await orders.clear({ group: 'ann' });
   */
  async clear(
    options: Selection<ClearOptions, WithGroup<IndexFilter>, K, I, Q> = noOptions as never,
  ): Promise<number> {
    return await asCall('clear', clear(this.parts, options as ClearOptions));
  }

  /**
   * Deletes the map's secondary indexes, their definitions, its recorded key type and all items. It is not atomic, so stop
   * the map's writers first. Map objects that are already open then see an empty map without indexes.
   * As an exception, those that declare a unique index create their indexes again at their next write or
   * index query, in any process.
   *
   * An index entry whose write had an unknown outcome can remain on disk, but no query reads it.
   *
   * @returns The number of deleted items.
   * @throws {RingletError} The same errors as {@link clear}. After an error or a crash, call it again
   * to finish.
   * @example await cluster.map('old-orders').drop();
   */
  async drop(options: Pick<ItemOptions, 'timeoutMs' | 'signal'> = noOptions): Promise<number> {
    countCall();
    const given = readOptions('drop option', options, { timeoutMs: true, signal: true });
    return await asCall('drop', drop(this.parts, given));
  }

  /**
   * Subscribes to the map's changes from now on, and returns an async iterator of writes, deletes
   * and expirations from all writers. The changes of each item arrive in order.
   *
   * To avoid missing a change, call `watch()` before you read the current items, or pass
   * `initial: true`. Before you tell another thread or process to write, await the iterator's
   * `ready` promise.
   *
   * @throws {RingletError} The iterator throws RINGLET_WATCH_BEHIND if the consumer is too slow, and
   * RINGLET_CLOSED if the cluster or the client was already closed. With `initial`, the iterator can also throw the same errors as
   * {@link entries}.
   * @example
   * for await (const { key, value, before } of jobs.watch({ group: 'open' })) {
   *   console.log(key, before, value);
   * }
   */
  watch(options: KeyOptions<WatchOptions, K> = noOptions as never): ItemChanges<T, K> {
    countCall();
    return runUncounted(() => watchMap(this.parts, options as WatchOptions));
  }

  /** Returns the summary that `console.log()` prints for the map. */
  [inspect](): string {
    return `ClusterMap(${this.name}, codec ${this.parts.values.codec.name})`;
  }
}

/** Makes the error of a call name its method instead of the step that has failed. */
function asCall<Result>(method: string, call: Promise<Result>): Promise<Result> {
  return call.catch((error: unknown) => {
    throw renameCall(error, method);
  });
}
