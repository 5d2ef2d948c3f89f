/**
 * `cluster.map`: items that are changed in one step. A reader finds the last change, and of two
 * changes at the same time the second finds the first. There are no siblings.
 *
 * An item can be read and changed while more than half of its owners are up. A bucket stays
 * writable beyond that.
 */
import { keyAfter } from '../base/address.ts';
import {
  checkBoolean,
  checkFunction,
  invalidOption,
  noOptions,
  readOptions,
} from '../base/check.ts';
import type { Codec } from '../base/codec.ts';
import { inspect } from '../base/console.ts';
import { json } from '../base/json.ts';
import type { GroupedKey, ItemKey } from '../base/key.ts';
import { checkEach, withIndex } from '../base/lists.ts';
import { inParallel, partsOf } from '../base/parallel.ts';
import { refusePromise } from '../bucket/entry.ts';
import { ValueFormat } from '../bucket/value-format.ts';
import type { RequestSettings } from '../client/client.ts';
import { NO_EXPIRY } from '../clock/version-set.ts';
import { checkTtl } from '../config.ts';
import { indefinite, isRingletError, RingletError, withCaller } from '../errors.ts';
import {
  checkExpiry,
  type Expiry,
  type ExpiryOptions,
  splitExpiry,
  type ValueWithExpiry,
} from './expiry.ts';
import type { Indexer } from './index/item-indexes.ts';
import { checkIndexes, type WantedIndex } from './index/map-index.ts';
import { MapIndexes } from './index/map-indexes.ts';
import { hasFields, indexerOf } from './index/value-indexer.ts';
import type { Item } from './item.ts';
import type { ItemAccess } from './item-access.ts';
import { type NewValue, REMOVAL } from './item-keeper.ts';
import type { ItemReader, ItemScan, ListedRecord } from './item-reads.ts';
import type { ItemLocation } from './item-requests.ts';
import type { PlannedWrite } from './many-writes.ts';
import type { MapParts, StoreEnvironment } from './map-environment.ts';
import { MapFormat } from './map-format.ts';
import { MapReads } from './map-reads.ts';
import {
  type ChangeOptions,
  type ClearOptions,
  changeOptionNames,
  clearOptionNames,
  type EntryUpdateOptions,
  type GroupOptions,
  type IndexQuery,
  type ItemEntry,
  type ItemListOptions,
  type ItemOptions,
  type ItemUpdateOptions,
  type ListedItem,
  type MapOptions,
  mapOptionNames,
  queryOptionNames,
  type ReadOptions,
  type RemoveOptions,
  removeOptionNames,
  type StoreOptions,
  storeOptionNames,
  updateOptionNames,
  type WatchOptions,
  watchOptionNames,
} from './options.ts';
import type { StoredChange } from './watch/change-feed.ts';
import type { ItemRange } from './watch/change-source.ts';
import { type ItemChange, type ItemChanges, readChanges } from './watch/changes.ts';

/** An item of a map in a transaction: how it is found, read and written. */
export interface Part<T> {
  /** The cluster that has the item, as the map reaches it. */
  readonly items: ItemAccess;
  readonly location: ItemLocation;
  settingsOf(options: ItemOptions): RequestSettings;
  /** Resolves when the map has the indexes that it was opened with; `null` if it has them. */
  complete(settings: RequestSettings): Promise<void> | null;
  entryOf(item: Item): ItemEntry<T>;
  /** The value alone, which spares making the text of its version. */
  decode(item: Item): T | undefined;
  /** `undefined` deletes the item. */
  encode(value: T | undefined, expiry: ExpiryOptions): NewValue;
}

/** Items that {@link ClusterMap.clear} deletes at the same time. */
const CLEARED_COUNT = 64;

/** These read private members, for transactions and `instruments.ts`. */
export let partOf: <T>(map: ClusterMap<T>, key: ItemKey) => Part<T>;
export let environmentOfMap: <T>(map: ClusterMap<T>) => MapParts;

/**
 * Items that are changed in one step. `cluster.map` returns one.
 *
 * @example
 * const users = cluster.map<User>('users');
 * await users.set('ann', { name: 'Ann' });
 */
export class ClusterMap<T> {
  readonly name: string;
  private readonly environment: MapParts;
  private readonly format: MapFormat;
  private readonly valueFormat: ValueFormat<T>;
  /** When values expire that are written without an end of their own. */
  private readonly expiry: Expiry;
  private readonly indexer: Indexer;
  private readonly wantedIndexes: readonly WantedIndex[];
  private ownIndexes: MapIndexes | null = null;
  private readonly reads: MapReads;

  static {
    environmentOfMap = (map) => map.environment;
    partOf = (map, key) => ({
      items: map.environment.items,
      location: map.format.locate(key),
      settingsOf: (options) => map.reads.settingsOf(options),
      complete: (settings) =>
        map.ownIndexes?.isMissing ? map.ownIndexes.complete(settings) : null,
      entryOf: (item) => map.entryOf(key, item),
      decode: ({ value }) => (value === null ? undefined : map.valueFormat.decode(value, key)),
      encode: (value, expiry) => (value === undefined ? map.removal : map.newValue(value, expiry)),
    });
  }

  /** Use `cluster.map(name, options)`. */
  constructor(name: string, options: MapOptions<T>, environment: StoreEnvironment) {
    const given = readOptions('map option', options, mapOptionNames);
    const { codec = json<T>(), ttlMs = Number.POSITIVE_INFINITY, indexes = noOptions } = given;
    this.name = name;
    this.environment = environment;
    this.format = new MapFormat(name, environment);
    this.reads = new MapReads(environment, this.format);
    this.valueFormat = new ValueFormat('map', name, codec, environment.limits.valueBytesMax);
    this.expiry = { ttlMs: checkTtl(ttlMs), expiresMs: NO_EXPIRY };
    this.indexer = indexerOf(codec, environment.limits.keyBytesMax);
    this.wantedIndexes = checkIndexes(indexes, codec.name);
    if (this.wantedIndexes.length === 0) return;
    if (!hasFields(codec as Codec<never>)) {
      const expected = `none: values of the codec ${codec.name} have no fields`;
      throw invalidOption('indexes', indexes, expected);
    }
    // The first write notices if that fails.
    this.indexes.complete(this.reads.settingsOf(noOptions)).catch(() => {});
  }

  /**
   * Returns the value of a key; `undefined` if there is none.
   *
   * @throws {RingletError} as `bucket.get`; all definite
   * @example const ann = await users.get('ann');
   */
  async get(key: ItemKey, options: ReadOptions = noOptions): Promise<T | undefined> {
    return this.decode(key, await this.reads.read('get option', key, options));
  }

  /**
   * Returns the values of many keys, in their order; `undefined` for those that do not exist. For values as
   * of one moment use `cluster.transaction`.
   *
   * @param keys Up to 100,000.
   * @throws {RingletError} as {@link get}, with the number of the key
   * @example const [ann, bob] = await users.getMany(['ann', 'bob']);
   */
  async getMany(
    keys: readonly ItemKey[],
    options: ReadOptions = noOptions,
  ): Promise<(T | undefined)[]> {
    const locations = checkEach('keys', keys, (key) => this.format.locate(key));
    const items = await this.reads.readMany(locations, options);
    return checkEach('keys', items, (item, index) => this.decode(keys[index]!, item));
  }

  /**
   * Tells whether a key exists, without decoding its value.
   *
   * @throws {RingletError} as {@link get}
   * @example if (await users.has('ann')) console.log('taken');
   */
  async has(key: ItemKey, options: ReadOptions = noOptions): Promise<boolean> {
    const { value } = await this.reads.read('has option', key, options);
    return value !== null;
  }

  /**
   * Returns the value of a key, when it expires, and its version. With `ifVersion` a later `set` or
   * `delete` is refused if somebody has changed the item since.
   *
   * @throws {RingletError} as {@link get}
   * @example
   * const { value, version } = await users.entry('ann');
   * await users.set('ann', { ...value, name: 'Ann' }, { ifVersion: version });
   */
  async entry(key: ItemKey, options: ReadOptions = noOptions): Promise<ItemEntry<T>> {
    return this.entryOf(key, await this.reads.read('get option', key, options));
  }

  /**
   * Writes a value, whatever the key held.
   *
   * @returns the item's new version
   * @throws {RingletError} as `bucket.put`; RINGLET_CONTEXT_STALE with `ifVersion`
   * @example await users.set('ann', { name: 'Ann' });
   */
  async set(key: ItemKey, value: T, options: StoreOptions = noOptions): Promise<string> {
    const given = readOptions('set option', options, storeOptionNames);
    const next = this.newValue(value, given);
    const { items } = this.environment;
    const [location, settings] = [this.format.locate(key), this.reads.settingsOf(given)];
    const { ifVersion } = given;
    if (this.ownIndexes?.isMissing) await this.ownIndexes.complete(settings);
    if (ifVersion === undefined) return versionOf(await items.set('set', location, next, settings));
    const decide = ([item]: readonly Item[]) => {
      checkVersion(ifVersion, item!);
      return [next];
    };
    const [ticket] = await items.change('set', [location], decide, settings);
    return versionOf(ticket!);
  }

  /**
   * Writes many values, each as {@link set} does. It takes half of the processor time of as many calls.
   * This is no transaction: after a failure some are written. A later entry of a key replaces an earlier
   * one.
   *
   * @param entries A list, a `Map`, or a generator, which is asked for more when there is room.
   * @throws {RingletError} as {@link set}, with the number of the entry. It is definite only if no other
   * entry may be written.
   * @example await users.setMany([['ann', { name: 'Ann' }], ['bob', { name: 'Bob' }]]);
   */
  async setMany(
    entries: Iterable<readonly [ItemKey, T]>,
    options: ChangeOptions = noOptions,
  ): Promise<void> {
    const given = readOptions('setMany option', options, changeOptionNames);
    const settings = this.reads.settingsOf(given);
    if (this.ownIndexes?.isMissing) await this.ownIndexes.complete(settings);
    await this.environment.items.setMany(this.plannedWrites(entries, given), settings);
  }

  private *plannedWrites(
    entries: Iterable<readonly [ItemKey, T]>,
    expiry: ExpiryOptions,
  ): Generator<PlannedWrite, void, void> {
    let index = 0;
    try {
      for (const entry of entries) {
        // A text has parts too: 'ab' would be the key `a` with the value `b`.
        if (!Array.isArray(entry)) throw invalidOption('entry', entry, '[key, value]');
        const [key, value] = entry as readonly [ItemKey, T];
        yield { location: this.format.locate(key), next: this.newValue(value, expiry) };
        index++;
      }
    } catch (error) {
      // The entries before it are written, or will be.
      throw withIndex(index > 0 ? indefinite(error) : error, 'entries', index);
    }
  }

  /**
   * Writes a value if the key does not exist. Of several callers at the same time only one gets
   * `true`.
   *
   * @returns `false` if the key exists, and stays as it is
   * @throws {RingletError} as {@link set}
   * @example if (!(await users.add('ann', { name: 'Ann' }))) throw new Error('taken');
   */
  async add(key: ItemKey, value: T, options: ChangeOptions = noOptions): Promise<boolean> {
    const given = readOptions('add option', options, changeOptionNames);
    const next = this.newValue(value, given);
    let isAdded = false;
    const decide = ([item]: readonly Item[]) => {
      isAdded = item!.value === null;
      return [isAdded ? next : null];
    };
    const settings = this.reads.settingsOf(given);
    if (this.ownIndexes?.isMissing) await this.ownIndexes.complete(settings);
    await this.environment.items.change('add', [this.format.locate(key)], decide, settings);
    return isAdded;
  }

  /** Changes a value by a function that also gets the item as {@link entry} returns it. */
  update(
    key: ItemKey,
    change: (value: T | undefined, entry: ItemEntry<T>) => T | ValueWithExpiry<T>,
    options: EntryUpdateOptions,
  ): Promise<T>;
  /**
   * Changes a value in one step: nobody else changes the item between the read and the write.
   *
   * @param change Gets the value, or `undefined` if there is none. With the option `withEntry` it also
   * gets the item as {@link entry} returns it. Returns the new value, not a promise; with `withExpiry`
   * that expires at a time of its own. To refuse the change, throw an error: nothing is written then,
   * and `update` throws the same. It may be called again if the first attempt did not get through.
   * @returns the new value
   * @throws {RingletError} as {@link set}
   * @example await counters.update('visits', (count = 0) => count + 1);
   */
  update(
    key: ItemKey,
    change: (value: T | undefined) => T | ValueWithExpiry<T>,
    options?: ItemUpdateOptions,
  ): Promise<T>;
  async update(
    key: ItemKey,
    change: (value: T | undefined, ...entry: ItemEntry<T>[]) => T | ValueWithExpiry<T>,
    options: ItemUpdateOptions | EntryUpdateOptions = noOptions,
  ): Promise<T> {
    const given = readOptions('update option', options, updateOptionNames);
    const { withEntry = false } = given;
    checkBoolean('withEntry', withEntry);
    checkFunction('change', change);
    let changed!: T;
    const decide = ([item]: readonly Item[]) => {
      const code = 'RINGLET_VALUE_TYPE';
      const expected = 'the new value';
      const entry = withEntry ? this.entryOf(key, item!) : null;
      // Without the option a second parameter keeps its default.
      const answer = entry === null ? change(this.decode(key, item!)) : change(entry.value, entry);
      const decided = refusePromise('change', answer, expected, code);
      const { value, expiry } = splitExpiry(decided, given);
      if (value === undefined) {
        throw new RingletError(code, `change: it returned nothing, expected ${expected}`);
      }
      changed = value;
      return [this.newValue(value, expiry)];
    };
    const settings = this.reads.settingsOf(given);
    if (this.ownIndexes?.isMissing) await this.ownIndexes.complete(settings);
    await this.environment.items.change('update', [this.format.locate(key)], decide, settings);
    return changed;
  }

  /**
   * Deletes a key. Of several callers at the same time only one gets `true`.
   *
   * @returns `false` if there was nothing to delete
   * @throws {RingletError} as {@link set}
   * @example await users.delete('ann');
   */
  async delete(key: ItemKey, options: RemoveOptions = noOptions): Promise<boolean> {
    const given = readOptions('delete option', options, removeOptionNames);
    return this.remove(this.format.locate(key), this.reads.settingsOf(given), given.ifVersion);
  }

  private async remove(
    location: ItemLocation,
    settings: RequestSettings,
    ifVersion?: string,
  ): Promise<boolean> {
    let isDeleted = false;
    const decide = ([item]: readonly Item[]) => {
      if (ifVersion !== undefined) checkVersion(ifVersion, item!);
      isDeleted = item!.value !== null;
      return [isDeleted ? this.removal : null];
    };
    const { items } = this.environment;
    try {
      await items.change('delete', [location], decide, settings);
      return isDeleted;
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT') || ifVersion !== undefined) throw error;
      // Nobody can read the item, but it can go.
      await items.set('delete', location, this.removal, settings);
      return true;
    }
  }

  /**
   * Lists items in the order of their keys. With `group` this asks the nodes of one group, and
   * without it all nodes.
   *
   * This is no snapshot: an item that is written or deleted meanwhile may come or not.
   *
   * @throws {RingletError} as {@link get}, from the iterator
   * @example
   * for await (const [[, order], value] of orders.entries({ group: 'ann' })) {
   *   console.log(order, value);
   * }
   */
  entries(options: GroupOptions): AsyncGenerator<[GroupedKey, T], void, void>;
  entries(options?: ItemListOptions | IndexQuery): AsyncGenerator<[ItemKey, T], void, void>;
  async *entries(
    options: ItemListOptions | IndexQuery = noOptions,
  ): AsyncGenerator<[ItemKey, T], void, void> {
    for await (const { key, value } of this.items(options)) yield [key, value];
  }

  /**
   * Lists the same items as {@link entries}, with their versions and the moments at which they expire.
   *
   * @throws {RingletError} as {@link entries}
   * @example
   * for await (const { key, expiresMs } of sessions.items()) {
   *   console.log(key, expiresMs === null ? 'stays' : new Date(expiresMs));
   * }
   */
  async *items(
    options: ItemListOptions | IndexQuery = noOptions,
  ): AsyncGenerator<ListedItem<T>, void, void> {
    for await (const { key, item } of this.listed(options)) {
      if (item.value === null) continue;
      const itemKey = this.format.keyOf(key);
      yield {
        key: itemKey,
        value: this.valueFormat.decode(item.value, itemKey),
        version: versionOf(item.ticket),
        expiresMs: item.expiresMs === NO_EXPIRY ? null : item.expiresMs,
      };
    }
  }

  /**
   * Lists the keys of {@link entries}. Nodes do not send the values.
   *
   * @throws {RingletError} as {@link entries}
   * @example for await (const key of users.keys({ prefix: 'a' })) console.log(key);
   */
  keys(options: GroupOptions): AsyncGenerator<GroupedKey, void, void>;
  keys(options?: ItemListOptions | IndexQuery): AsyncGenerator<ItemKey, void, void>;
  async *keys(
    options: ItemListOptions | IndexQuery = noOptions,
  ): AsyncGenerator<ItemKey, void, void> {
    if (isQuery(options) || options.copy !== undefined) {
      // Values tell how old a copy is, and whether an index is right.
      for await (const [key] of this.entries(options)) yield key;
      return;
    }
    for await (const { key, isSure } of this.reads.scan(options, listKeys)) {
      const itemKey = this.format.keyOf(key);
      if (isSure || (await this.has(itemKey))) yield itemKey;
    }
  }

  /**
   * Lists the values of {@link entries}.
   *
   * @throws {RingletError} as {@link entries}
   * @example for await (const order of orders.values({ group: 'ann' })) console.log(order);
   */
  async *values(options: ItemListOptions | IndexQuery = noOptions): AsyncGenerator<T, void, void> {
    for await (const [, value] of this.entries(options)) yield value;
  }

  /**
   * Counts the items of the map, or those of a group, a range or an index. Nodes look at each of them.
   *
   * @throws {RingletError} as {@link entries}
   * @example const waiting = await jobs.count({ group: 'open' });
   */
  async count(options: ClearOptions | IndexQuery = noOptions): Promise<number> {
    if (!isQuery(options)) readOptions('count option', options, clearOptionNames);
    let count = 0;
    for await (const _ of this.keys(options)) count++;
    return count;
  }

  /**
   * Returns the names of the indexes that the map has, whoever has declared them.
   *
   * @throws {RingletError} as {@link get}
   * @example if ((await jobs.indexNames()).includes('state')) console.log(await jobs.count({ index: 'state' }));
   */
  async indexNames(
    options: Pick<ItemOptions, 'timeoutMs' | 'signal'> = noOptions,
  ): Promise<string[]> {
    const given = readOptions('indexNames option', options, { timeoutMs: true, signal: true });
    return this.indexes.names(this.reads.settingsOf(given));
  }

  /**
   * Removes an index from the map, whoever has declared it.
   *
   * @returns `false` if it has none of this name
   * @throws {RingletError} as {@link clear}; call it again then
   * @example await jobs.removeIndex('state');
   */
  async removeIndex(
    name: string,
    options: Pick<ItemOptions, 'timeoutMs' | 'signal'> = noOptions,
  ): Promise<boolean> {
    const given = readOptions('removeIndex option', options, { timeoutMs: true, signal: true });
    return this.indexes.remove(name, this.reads.settingsOf(given));
  }

  /**
   * Deletes all items of the map, or those of a group or a range. This is no transaction: an item that
   * is written meanwhile may stay, and after a failure some items are gone. After a process was killed it
   * fails while a node is away that may have items of that process: they would come back with the node.
   *
   * @param options A group or bound that is there must not be `undefined`.
   * @returns how many it has deleted
   * @throws {RingletError} as {@link entries} and {@link delete}
   * @example await orders.clear({ group: 'ann' });
   */
  async clear(options: ClearOptions = noOptions): Promise<number> {
    const given = readOptions('clear option', options, clearOptionNames);
    const { timeoutMs, signal, ...bounds } = given;
    for (const [name, value] of Object.entries(bounds)) {
      // Elsewhere it counts as left out. Here a variable that was not set would delete everything.
      if (value === undefined) throw invalidOption(name, value, 'a key, or no such option');
    }
    const settings = this.reads.settingsOf({ timeoutMs, signal });
    let count = 0;
    let begunCount = 0;
    try {
      // The list has to be whole: an item that it lacks would be there again later.
      for await (const found of partsOf(this.reads.scan(given, listKeys, true), CLEARED_COUNT)) {
        begunCount += found.length;
        await inParallel(found, found.length, async ({ key: recordKey, partition }) => {
          if (await this.remove({ recordKey, partition }, settings)) count++;
        });
      }
    } catch (error) {
      throw count > 0 || begunCount > 1 ? indefinite(error) : error;
    }
    return count;
  }

  /**
   * Tells of each change of an item from now on: writes, deletes, and items that expire, whoever
   * changes them. The changes of an item come in their order. Call it before the first look at what there
   * is, or pass `initial`.
   *
   * @throws {RingletError} RINGLET_WATCH_BEHIND if the loop is too slow; with `initial` as
   * {@link entries}. Both come from the iterator.
   * @example
   * for await (const { key, value, before } of jobs.watch({ group: 'open' })) {
   *   console.log(key, before, value);
   * }
   */
  watch(options: WatchOptions = noOptions): ItemChanges<T> {
    const given = readOptions('watch option', options, watchOptionNames);
    const { key, group, prefix, initial = false, latestOnly = false, signal } = given;
    const isInitial = checkBoolean('initial', initial);
    const isLatestOnly = checkBoolean('latestOnly', latestOnly);
    const range =
      key === undefined ? this.reads.rangeOf(group, { prefix }) : this.rangeOfKey(key, given);
    const settings = this.reads.settingsOf({ signal });
    const request = { ...range, isInitial, isLatestOnly };
    const source = this.environment.items.watch(request, settings);
    return readChanges(source, settings.signal, (change) => this.changeOf(change));
  }

  private changeOf({ recordKey, item, before, isInitial }: StoredChange): ItemChange<T> {
    const key = this.format.keyOf(recordKey);
    const old = before === null ? undefined : this.valueFormat.decode(before, key);
    return { key, ...this.entryOf(key, item), before: old, isInitial };
  }

  private rangeOfKey(key: ItemKey, { group, prefix }: WatchOptions): ItemRange {
    if (group !== undefined) throw invalidOption('group', group, 'nothing beside `key`');
    if (prefix !== undefined) throw invalidOption('prefix', prefix, 'nothing beside `key`');
    const { recordKey: from, partition } = this.format.locate(key);
    return { from, to: keyAfter(from), partition };
  }

  [inspect](): string {
    return `ClusterMap(${this.name}, codec ${this.valueFormat.codec.name})`;
  }

  private listed(options: ItemListOptions | IndexQuery): AsyncIterable<ListedRecord> {
    if (isQuery(options)) return this.queried(options);
    return this.reads.scan(options, (reader, scan) => reader.list(scan));
  }

  private async *queried(options: IndexQuery): AsyncGenerator<ListedRecord, void, void> {
    const given = readOptions('query option', options, queryOptionNames);
    const { timeoutMs, signal, copy, ...query } = given;
    const settings = this.reads.settingsOf({ timeoutMs, signal });
    const waitMs = timeoutMs ?? Number.POSITIVE_INFINITY;
    try {
      yield* this.indexes.scan(query, waitMs, this.reads.readerOf(copy, settings), settings);
    } catch (error) {
      throw withCaller(error);
    }
  }

  private get indexes(): MapIndexes {
    const { environment, format, indexer, wantedIndexes, reads } = this;
    const codec = this.valueFormat.codec as Codec<never>;
    this.ownIndexes ??= new MapIndexes(environment, format, codec, indexer, wantedIndexes, reads);
    return this.ownIndexes;
  }

  /** Deletes an item, and its entries in indexes. */
  private get removal(): NewValue {
    return { ...REMOVAL, indexer: this.indexer };
  }

  private decode(key: ItemKey, { value }: Item): T | undefined {
    return value === null ? undefined : this.valueFormat.decode(value, key);
  }

  private entryOf(key: ItemKey, item: Item): ItemEntry<T> {
    const { value, ticket, expiresMs } = item;
    // All keys that do not exist have the same version.
    if (value === null) return { value: undefined, version: versionOf(0), expiresMs: undefined };
    return {
      value: this.valueFormat.decode(value, key),
      version: versionOf(ticket),
      expiresMs: expiresMs === NO_EXPIRY ? null : expiresMs,
    };
  }

  /** @throws {RingletError} what is wrong with the value or its end */
  private newValue(value: T, given: ExpiryOptions): NewValue {
    const { ttlMs, expiresMs } =
      given === noOptions ? this.expiry : checkExpiry(given, this.expiry);
    return { value: this.valueFormat.encode(value), ttlMs, expiresMs, indexer: this.indexer };
  }
}

function listKeys(reader: ItemReader, scan: ItemScan) {
  return reader.keys(scan);
}

/** True for a question to an index. A text in place of options counts as a list, whose check refuses it. */
function isQuery(options: ItemListOptions | IndexQuery): options is IndexQuery {
  return 'index' in Object(options);
}

/** A version is the ticket of a write, in letters and digits. */
function versionOf(ticket: number): string {
  return ticket.toString(36);
}

function checkVersion(version: string, { value, ticket }: Item): void {
  if (version === versionOf(value === null ? 0 : ticket)) return;
  if (typeof version !== 'string' || !/^[0-9a-z]{1,11}$/.test(version)) {
    throw invalidOption('ifVersion', version, 'the version of an entry');
  }
  throw new RingletError(
    'RINGLET_CONTEXT_STALE',
    'the item was changed after `ifVersion` was read',
  );
}
