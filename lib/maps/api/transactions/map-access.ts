/**
 * The `map()`, `snapshot()` and `transaction()` methods that clusters, clients, tables and simulated clusters
 * have in common.
 */

import { nestedWriteCheck } from '../../../client/nested-writes.ts';
import type { ItemKey, MapKey, TupleKey } from '../../../core/base/key.ts';
import { definePublicCalls } from '../../../core/base/public-calls.ts';
import type { KeyPartType } from '../../contract/format/key-type.ts';
import type { StoreEnvironment } from '../../contract/store/map-environment.ts';
import type {
  EntryTransactionOptions,
  ItemOptions,
  MapOptions,
  TransactionOptions,
} from '../options/options.ts';
import { ClusterMap, partsOf } from '../public/cluster-map.ts';
import { runSnapshot, type SnapshotOptions } from './run-snapshot.ts';
import { type InteractiveTransactionOptions, runTransaction } from './run-transaction.ts';
import {
  type AnyItemOf,
  type ChangeEntries,
  type ChangeItems,
  shedTransaction,
  transact,
  type ValuesOf,
} from './transact.ts';
import type { Snapshot, Transaction } from './views.ts';

type LongKeyType = readonly [KeyPartType, KeyPartType, KeyPartType, ...KeyPartType[]];

/**
 * The interface shared by everything that provides maps: a cluster, a client in another thread, a
 * simulated cluster and a `ringlet/dynamodb` table. Code that is written against it runs on all of
 * them.
 */
export interface MapStore extends Pick<MapAccess, 'map' | 'snapshot' | 'transaction'> {
  /** Returns the sorted names of all maps that contain at least one item. */
  maps(options?: Pick<ItemOptions, 'timeoutMs' | 'signal'>): Promise<string[]>;
  /** Closes the store, which ends its pending requests and watches. */
  close(): Promise<void> | void;
}

/** The base class that provides `map()`, `snapshot()` and `transaction()` to clusters, clients and tables. */
export abstract class MapAccess {
  /** Internal. The services that all maps of this cluster or client share. */
  protected abstract readonly mapEnvironment: StoreEnvironment;
  /** Internal. Receives the name of each map that is opened. */
  protected onMapOpened?(name: string): void;

  static {
    definePublicCalls(
      MapAccess.prototype,
      {
        clockOf: ({ mapEnvironment }) => mapEnvironment.time,
        budgetOf: ({ mapEnvironment }, [items]) =>
          Array.isArray(items) && items.every(isItemOfQueue)
            ? undefined
            : mapEnvironment.items.admission?.budget,
        refuseWrite: nestedWriteCheck(),
      },
      {
        snapshot: { bytes: 4300 },
        // A transaction with only a callback rejects its nesting itself.
        transaction: {
          bytes: 4400,
          keyBytes: 520,
          isWrite: ([items, change]) => typeof items !== 'function' && change !== undefined,
        },
      },
    );
  }

  // All overloads have the type parameter `K`, so that an application's own function with a single
  // signature, such as a wrapper of `map`, is assignable to them.
  // A call that passes `T` infers no other type argument, so each common `keyType` has its own overload.
  // Options of type `any` select the first overload, which must therefore allow every key.
  /** Opens a map with options, but without a `keyType`. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType?: undefined },
  ): ClusterMap<T, NoInfer<K> & ItemKey>;
  /** Opens a map whose keys are strings. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: 'string' },
  ): ClusterMap<T, K & string>;
  /** Opens a map whose keys are bytes. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: 'bytes' },
  ): ClusterMap<T, K & Uint8Array>;
  /** Opens a map whose keys are `[string, string]` pairs. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['string', 'string'] },
  ): ClusterMap<T, K & readonly [group: string, key: string]>;
  /** Opens a map whose keys are `[string, Uint8Array]` pairs. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['string', 'bytes'] },
  ): ClusterMap<T, K & readonly [group: string, key: Uint8Array]>;
  /** Opens a map whose keys are `[Uint8Array, string]` pairs. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['bytes', 'string'] },
  ): ClusterMap<T, K & readonly [group: Uint8Array, key: string]>;
  /** Opens a map whose keys are `[Uint8Array, Uint8Array]` pairs. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['bytes', 'bytes'] },
  ): ClusterMap<T, K & readonly [group: Uint8Array, key: Uint8Array]>;
  /** Opens a map whose keys are numbers. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: 'number' },
  ): ClusterMap<T, K & number>;
  /** Opens a map whose keys are `[string, number]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['string', 'number'] },
  ): ClusterMap<T, K & readonly [string, number]>;
  /** Opens a map whose keys are `[number, string]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['number', 'string'] },
  ): ClusterMap<T, K & readonly [number, string]>;
  /** Opens a map whose keys are `[number, number]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['number', 'number'] },
  ): ClusterMap<T, K & readonly [number, number]>;
  /** Opens a map whose keys are `[number, Uint8Array]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['number', 'bytes'] },
  ): ClusterMap<T, K & readonly [number, Uint8Array]>;
  /** Opens a map whose keys are `[Uint8Array, number]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['bytes', 'number'] },
  ): ClusterMap<T, K & readonly [Uint8Array, number]>;
  /** Opens a map whose keys are `[string, string, string]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['string', 'string', 'string'] },
  ): ClusterMap<T, K & readonly [string, string, string]>;
  /** Opens a map whose keys are `[string, string, number]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['string', 'string', 'number'] },
  ): ClusterMap<T, K & readonly [string, string, number]>;
  /** Opens a map whose keys are `[string, number, string]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['string', 'number', 'string'] },
  ): ClusterMap<T, K & readonly [string, number, string]>;
  /** Opens a map whose keys are `[string, number, number]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['string', 'number', 'number'] },
  ): ClusterMap<T, K & readonly [string, number, number]>;
  /** Opens a map whose keys are `[number, string, string]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['number', 'string', 'string'] },
  ): ClusterMap<T, K & readonly [number, string, string]>;
  /** Opens a map whose keys are `[number, string, number]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['number', 'string', 'number'] },
  ): ClusterMap<T, K & readonly [number, string, number]>;
  /** Opens a map whose keys are `[number, number, string]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['number', 'number', 'string'] },
  ): ClusterMap<T, K & readonly [number, number, string]>;
  /** Opens a map whose keys are `[number, number, number]` tuples. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: readonly ['number', 'number', 'number'] },
  ): ClusterMap<T, K & readonly [number, number, number]>;
  /**
   * Opens a map whose keys are other tuples. To have TypeScript check their parts, pass the key type as
   * `K`, as in `map<Line, [string, number, number, number]>()`.
   */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: LongKeyType },
  ): ClusterMap<T, [K] extends [TupleKey] ? K : TupleKey>;
  /** Opens a map whose keys are of any type. */
  map<T = unknown, K = unknown>(
    name: string,
    options: MapOptions<T> & { readonly keyType: 'any' },
  ): ClusterMap<T, K & MapKey>;
  /**
   * Opens a map, a collection of items with atomic, linearizable reads and writes. A map does not
   * need to be created first. A `keyType` in the options also narrows the TypeScript type of its keys.
   *
   * @param name A string of 1 to 64 bytes. Maps and buckets have separate namespaces.
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_N
   * @example
   * const users = cluster.map<User>('users');
   * await users.set('ann', { name: 'Ann' });
   */
  map<T = unknown, K = unknown>(
    name: string,
    options?: MapOptions<T>,
  ): ClusterMap<T, NoInfer<K> & ItemKey>;
  map<T>(name: string, options: MapOptions<T> = {}): ClusterMap<T, MapKey> {
    const map = new ClusterMap<T, MapKey>(name, options, this.mapEnvironment);
    this.onMapOpened?.(name);
    return map;
  }

  /**
   * Calls a function that can read all maps as they were at one moment. Items that expire later stay
   * visible.
   *
   * If the values that writes have replaced exceed their memory, the oldest snapshots can no longer read
   * the map that uses the most of it. After a minute, the reads of a map also fail if items that have
   * expired since the snapshot was opened may have been garbage-collected. In both cases, the other maps
   * stay readable.
   *
   * The callback never runs twice. A DynamoDB table has [further
   * limits](migrate-to-dynamodb.md#differences-from-a-local-cluster).
   *
   * @returns The result of the callback.
   * @throws {RingletError} A read fails with RINGLET_SNAPSHOT_EXPIRED after `timeoutMs`, after a
   * failover, or once the replaced values exceed 1/16 of `limits.memoryBytesMax`. On a table, a range or
   * too many keys fail with RINGLET_OPTION_INVALID.
   * @example
   * const { page, total } = await cluster.snapshot(async (view) => ({
   *   page: await view.map(orders).page({ limit: 20 }),
   *   total: await view.map(orders).count(),
   * }));
   */
  snapshot<Result>(
    callback: (view: Snapshot) => Result | Promise<Result>,
    options?: SnapshotOptions,
  ): Promise<Result> {
    return runSnapshot(this.mapEnvironment, callback, options);
  }

  // Items of type `any` must select this overload instead of the next one.
  /** Reads several map items as a consistent snapshot and updates them atomically, with the default options. */
  transaction<const Items extends readonly AnyItemOf[]>(
    items: Items,
    change: ChangeItems<Items>,
  ): Promise<ValuesOf<Items>>;
  // An application's wrapper that has only the signatures with `items` must be assignable to this overload.
  // TypeScript replaces `Any` with `any` when it compares overloads, and `object` matches `change`.
  /**
   * Runs a serializable transaction that reads and writes through `tx.map()`. Its reads see a snapshot and
   * its own writes. The writes take effect atomically after the callback has returned, and not at all if
   * it throws.
   *
   * If another write has changed a key or range that it has read, the callback runs again, so it should
   * have no other side effects. It never runs again after a commit whose outcome is unknown.
   *
   * At a [hot key](maps.md#hot-keys), the callback can wait, and see writes that are not durable yet.
   * After a timeout in the callback, nothing is written.
   *
   * The expiry of an item that the transaction has read conflicts like a delete. In a cluster, reads that
   * would see the item as expired wait during the commit, and during a retry after repeated conflicts.
   * On a DynamoDB table, the item can expire during the commit.
   *
   * Await every call. If the callback returns early, the commit waits for the chains that await only
   * `tx` calls. The transaction fails if such a chain is still reading. Any later call fails.
   *
   * A write that exceeds the [size limit](configuration.md#fixed-limits) aborts the transaction, even if
   * you catch its error. A DynamoDB table has [lower
   * limits](migrate-to-dynamodb.md#differences-from-a-local-cluster).
   *
   * @returns The result of the callback.
   * @throws {RingletError} The same errors as `map.update()`.
   * @example
   * await cluster.transaction(async (tx) => {
   *   const taken = await tx.map(seats).count({ index: 'byShow', equals: show });
   *   if (taken < 100) await tx.map(seats).set(id, { show });
   * });
   */
  transaction<Result, Any = unknown>(
    callback: ((tx: Transaction) => Result | Promise<Result>) & NoInfer<Any>,
    options?: InteractiveTransactionOptions & object,
  ): Promise<Result>;
  /**
   * Atomically updates several map items with a callback that also receives their versions and
   * expiry times, as `map.entry()` returns them. This overload needs `withEntries: true`.
   */
  transaction<const Items extends readonly AnyItemOf[]>(
    items: Items,
    change: ChangeEntries<Items>,
    options: EntryTransactionOptions,
  ): Promise<ValuesOf<Items>>;
  /**
   * Reads several map items as a consistent snapshot and updates them atomically. Either all writes
   * are applied or none is, even if the process crashes.
   *
   * Transactions have [size limits](configuration.md#fixed-limits). The timeout covers the entire
   * transaction, so raise `timeoutMs` for thousands of items. Index entries do not count as items.
   *
   * A transaction with more than 256 items yields to the event loop while it decodes and encodes
   * them. Do not modify the objects that its callback returns until the call has settled.
   *
   * Shortly after a transaction, deleting one of its items or giving it a TTL also needs a majority
   * of the replicas of the transaction's record.
   *
   * An item that the callback returns unmodified keeps its version and expiry. To remove only its
   * expiry, return `withExpiry(value, { expiresMs: null })`.
   *
   * @param items From 1 to 5,000 `[map, key]` pairs, or up to 100 in a DynamoDB table.
   * @param change A synchronous callback that receives the items' values in the same order, with
   * `undefined` for missing items, and returns an array of their new values. Return `undefined` to
   * delete an item, or `withExpiry(value, { ttlMs })` to set its expiry. With `withEntries`, the
   * callback also receives the results of `map.entry()`. If it throws, nothing is written. Without
   * a callback, the transaction is read-only. An item whose value is returned unmodified is not
   * written, unless it contains a class instance and its codec encodes it differently each time.
   * @returns The items' values after the transaction.
   * @throws {RingletError} The same errors as `map.update()`.
   * @example
   * await cluster.transaction(
   *   [[accounts, 'ann'], [accounts, 'bob']],
   *   ([ann = 0, bob = 0]) => [ann - 10, bob + 10],
   * );
   */
  transaction<const Items extends readonly AnyItemOf[]>(
    items: Items,
    change?: ChangeItems<Items>,
    options?: TransactionOptions,
  ): Promise<ValuesOf<Items>>;
  transaction<const Items extends readonly AnyItemOf[]>(
    items: Items | ((tx: Transaction) => unknown),
    second?: ChangeEntries<Items> | InteractiveTransactionOptions,
    options?: TransactionOptions | EntryTransactionOptions,
  ): Promise<unknown> {
    const { mapEnvironment } = this;
    if (typeof items === 'function')
      return runTransaction(mapEnvironment, items, second as InteractiveTransactionOptions);
    const change = second as ChangeEntries<Items> | undefined;
    const shed = options === undefined && shedTransaction(mapEnvironment.items, items);
    return shed || transact(mapEnvironment.items, items, change, options);
  }
}

/** A job queue's transactions are steps of its own calls, which have been counted. */
function isItemOfQueue(item: unknown): boolean {
  return Array.isArray(item) && item[0] instanceof ClusterMap && partsOf(item[0]).isOpenedByQueue;
}
