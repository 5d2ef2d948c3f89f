/** Maps as an application reaches them: through a cluster, a client or a table, or in the simulator. */
import { ClusterMap } from './cluster-map.ts';
import type { StoreEnvironment } from './map-environment.ts';
import type {
  EntryTransactionOptions,
  ItemOptions,
  MapOptions,
  TransactionOptions,
} from './options.ts';
import {
  type ChangeEntries,
  type ChangeItems,
  type ItemOf,
  transact,
  type ValuesOf,
} from './transact.ts';

/**
 * Anything with maps: a cluster, a client of one in another thread, or a table of `ringlet/dynamodb`. Code that takes
 * this runs on all of them.
 */
export interface MapStore extends Pick<MapAccess, 'map' | 'transaction'> {
  /** Lists the names of the maps that have an item, in the order of their characters. */
  maps(options?: Pick<ItemOptions, 'timeoutMs' | 'signal'>): Promise<string[]>;
  /** Ends requests and watches. */
  close(): Promise<void> | void;
}

export abstract class MapAccess {
  /** The parts that all maps of this cluster or client share. */
  protected abstract readonly mapEnvironment: StoreEnvironment;

  /**
   * Opens a map: items that are changed in one step, so that of two changes at the same time none
   * is lost. Maps need no creation.
   *
   * @param name Text of 1 to 64 bytes. A bucket of the same name is something else.
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_N
   * @example
   * const users = cluster.map<User>('users');
   * await users.set('ann', { name: 'Ann' });
   */
  map<T = unknown>(name: string, options: MapOptions<T> = {}): ClusterMap<T> {
    return new ClusterMap<T>(name, options, this.mapEnvironment);
  }

  /** Changes items by a function that also gets them as `map.entry` returns them. */
  transaction<const Items extends readonly ItemOf[]>(
    items: Items,
    change: ChangeEntries<Items>,
    options: EntryTransactionOptions,
  ): Promise<ValuesOf<Items>>;
  /**
   * Reads several items of maps as of one moment, and changes them in one step: all or none, also if
   * the process ends on the way.
   *
   * @param items Up to 256, each by its map and its key.
   * @param change Gets their values, in the same order, `undefined` for those that do not exist. With
   * the option `withEntries` it also gets the items as `map.entry` returns them. Returns the new
   * values; `undefined` deletes an item, and `withExpiry(value, { ttlMs })` gives it an end of its own.
   * To refuse, throw an error: nothing is written then. Without this function the items are only read.
   * @returns the values as they are now
   * @throws {RingletError} as `map.update`
   * @example
   * await cluster.transaction(
   *   [[accounts, 'ann'], [accounts, 'bob']],
   *   ([ann = 0, bob = 0]) => [ann - 10, bob + 10],
   * );
   */
  transaction<const Items extends readonly ItemOf[]>(
    items: Items,
    change?: ChangeItems<Items>,
    options?: TransactionOptions,
  ): Promise<ValuesOf<Items>>;
  transaction<const Items extends readonly ItemOf[]>(
    items: Items,
    change?: ChangeEntries<Items>,
    options?: TransactionOptions | EntryTransactionOptions,
  ): Promise<ValuesOf<Items>> {
    return transact(this.mapEnvironment.items, items, change, options);
  }
}
