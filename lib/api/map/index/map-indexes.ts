/**
 * The secondary indexes of an open map, on the application's side. It declares, backfills, queries
 * and removes them through the store's {@link IndexAccess}.
 *
 * A query scans the index entries, reads their items, and skips each entry that no longer matches
 * its item.
 */

import {
  indexPrefix,
  type KeyOrder,
  keyAfter,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../../core/base/address.ts';
import { bindContext } from '../../../core/base/async-context.ts';
import { type Batches, flatten, regroup } from '../../../core/base/batches.ts';
import { NO_BYTES } from '../../../core/base/bytes.ts';
import { checkBoolean, invalidOption, noOptions, show } from '../../../core/base/check.ts';
import type { Codec } from '../../../core/base/codec.ts';
import type { CursorScope } from '../../../core/base/cursor.ts';
import { binaryKey } from '../../../core/base/key.ts';
import { mapList } from '../../../core/base/map-list.ts';
import { suggestion } from '../../../core/base/suggestion.ts';
import { untilAborted } from '../../../core/base/until-aborted.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { checkAborted, indefinite, RingletError } from '../../../core/errors.ts';
import { type Listing, rangeAfter } from '../../bucket/page.ts';
import type { RequestSettings } from '../../client/client.ts';
import type { Item } from '../item.ts';
import type { ItemAccess } from '../item-access.ts';
import type { ItemReader, ItemScan, ListedKey, ListedRecord } from '../item-reads.ts';
import type { ItemLocation } from '../item-requests.ts';
import type { MapServices } from '../map-environment.ts';
import type { MapFormat } from '../map-format.ts';
import type { MapReads } from '../map-reads.ts';
import type { IndexQuery } from '../options.ts';
import { type BulkTarget, backfillIndexes, purgeIndex } from './backfill.ts';
import { entryBytesMax, entryPartition, splitEntry } from './entry-keys.ts';
import { encodeConditions, selectEntries } from './entry-ranges.ts';
import type { IndexAccess } from './index-access.ts';
import { failureError, failureOf } from './index-failure.ts';
import { isQueueIndex } from './internal-indexes.ts';
import { type IndexFailure, type MapIndex, pendingIds, type WantedIndex } from './map-index.ts';
import { declareQueue } from './queue-maps.ts';
import { checkReadable, hasCustomFields, type LocalIndexer } from './value-indexer.ts';

/** The properties of a map that index queries and backfills need. */
interface ScannedMap {
  /** The map's name as it is encoded in record keys. */
  readonly name: string;
  readonly indexer: LocalIndexer;
  /** Returns the partition of an item's record key. */
  readonly partitionOf: (key: RecordKey) => PartitionId;
  /** Returns the partition of an index entry. */
  readonly partitionOfEntry: (index: MapIndex, key: RecordKey) => PartitionId;
}

/** An item that a query found, and the key of the index entry that led to it. */
export interface IndexedRecord extends ListedRecord {
  readonly entryKey: RecordKey;
}

/** A validated query on a complete index. */
export interface PreparedQuery {
  /** Yields up to `limit` items that follow the position `after`. */
  batches(after: string | null, limit: number): Batches<IndexedRecord>;
  /** Adapts the query for pagination. */
  listing(): Listing<IndexedRecord>;
}

/** An index entry and the location of the item that it points to. */
interface Entry {
  readonly entryLocation: ItemLocation;
  readonly values: string;
  readonly location: ItemLocation;
}

/** The number of items that a query reads concurrently. */
const PARALLEL_COUNT = 64;

/** The backfills in progress, by map name. All map objects of a cluster or client share them. */
const backfills = new WeakMap<IndexAccess, Map<string, Promise<void>>>();

export class MapIndexes {
  private readonly environment: MapServices;
  private readonly map: ScannedMap;
  private readonly mapName: string;
  private readonly codec: Codec<never>;
  private readonly wanted: readonly WantedIndex[];
  private readonly reads: MapReads;
  /**
   * The request that declares the map's indexes. It is reset after a failure, so that the next call
   * retries.
   */
  private defining: Promise<void> | null = null;

  constructor(
    environment: MapServices,
    format: MapFormat,
    codec: Codec<never>,
    indexer: LocalIndexer,
    wanted: readonly WantedIndex[],
    reads: MapReads,
  ) {
    this.reads = reads;
    this.environment = environment;
    this.codec = codec;
    this.wanted = wanted;
    this.isMissing = wanted.length > 0;
    this.mapName = format.publicName;
    this.map = {
      name: format.name,
      indexer,
      partitionOf: (key) => format.partitionOf(key),
      partitionOfEntry: (index, key) => entryPartition(environment.ring, format.name, index, key),
    };
  }

  /** True until the indexes that the map was opened with have been declared in the store. */
  isMissing: boolean;

  /**
   * Declares the indexes that the map was opened with, and starts their backfill.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if an index of the same name has other fields.
   */
  ensureDefined(settings: RequestSettings): Promise<void> {
    this.defining ??= this.define(settings).then(
      (indexes) => {
        this.isMissing = false;
        this.startBackfill(indexes);
      },
      (error: unknown) => {
        this.defining = null;
        throw error;
      },
    );
    return this.defining;
  }

  /** Declares indexes that the map was not opened with, and starts their backfill. */
  async add(wanted: readonly WantedIndex[], settings: RequestSettings): Promise<void> {
    this.startBackfill(
      await this.environment.items.indexes.define(this.map.name, wanted, settings),
    );
  }

  /** A failure of the backfill is ignored, because the next query restarts it and reports the error. */
  private startBackfill(indexes: readonly MapIndex[]): void {
    if (pendingIds(indexes).length > 0) this.backfill().catch(() => {});
  }

  /**
   * Returns the map's current indexes. Until it has succeeded once, this call also declares the
   * indexes in the map's `indexes` option. Declaring them again would re-create any index that has
   * since been removed.
   */
  private define(settings: RequestSettings, asked?: string): Promise<readonly MapIndex[]> {
    const wanted = this.isMissing ? this.wanted : [];
    const { indexes } = this.environment.items;
    const declare = () => indexes.define(this.map.name, wanted, settings, asked);
    if (wanted.length !== 1 || !isQueueIndex(wanted[0]!)) return declare();
    return declareQueue(this.map.name, {
      reader: this.reads.readerOf(undefined, settings),
      indexesOf: (map) => indexes.define(map, [], settings),
      declare,
      revoke: () => this.drop(wanted[0]!.name, settings),
    });
  }

  private backfill(): Promise<void> {
    const { environment, map } = this;
    const { indexes } = environment.items;
    const others = backfills.get(indexes) ?? new Map<string, Promise<void>>();
    backfills.set(indexes, others);
    // The backfill is shared, so it uses default settings instead of one caller's timeout and
    // signal.
    const settings = this.reads.settingsOf(noOptions);
    const filling =
      others.get(map.name) ??
      backfillIndexes(this.bulkTarget(settings), map.indexer).finally(() =>
        others.delete(map.name),
      );
    others.set(map.name, filling);
    return filling;
  }

  private bulkTarget(settings: RequestSettings): BulkTarget {
    const reader = this.reads.readerOf(undefined, settings);
    return { environment: this.environment, map: this.map.name, reader, settings };
  }

  /** Waits for the backfill of the map's indexes, and throws RINGLET_TIMEOUT after `waitMs`. */
  private async awaitBackfill(waitMs: number, signal: AbortSignal | null): Promise<void> {
    const late = async () => {
      await this.environment.time.sleep(waitMs, true);
      const problem =
        'The query timed out, because the index is still being built for existing items';
      const advice = 'Retry later, or omit `timeoutMs` to wait until the index is complete.';
      throw new RingletError('RINGLET_TIMEOUT', problem, { definite: true, advice });
    };
    const filling = this.backfill();
    const ending = waitMs === Number.POSITIVE_INFINITY ? filling : Promise.race([filling, late()]);
    try {
      await (signal === null ? ending : untilAborted(ending, signal));
    } catch (error) {
      checkAborted('Index query', signal);
      throw error;
    }
  }

  async names(settings: RequestSettings): Promise<string[]> {
    return (await this.define(settings)).map(({ name }) => name);
  }

  /**
   * Prepares a query, which lists items in the order of an index.
   *
   * @param waitMs How long to wait for the backfill of the index.
   */
  async prepare(
    query: Omit<IndexQuery, 'limit'>,
    waitMs: number,
    reader: ItemReader,
    settings: RequestSettings,
  ): Promise<PreparedQuery> {
    const { index: name, reverse = false } = query;
    const { keyBytesMax } = this.environment.limits;
    const order = checkBoolean('reverse', reverse) ? 'descending' : 'ascending';
    // The conditions are encoded first, because the caller may modify a Date or an array meanwhile.
    const conditions = encodeConditions(query, keyBytesMax);
    const index = await this.awaitComplete(name, waitMs, settings);
    const { start, ranges, isHomeOnly } = selectEntries(this.map.name, index, conditions);
    if (order === 'descending') ranges.reverse();
    const batches: PreparedQuery['batches'] = (after, limit) => {
      const scans = ranges.map(({ from, to }) =>
        rangeAfter<ItemScan>({ from, to, order, limit, isHomeOnly }, start, after),
      );
      return this.scan(index, scans, reader, settings);
    };
    const listing = (): Listing<IndexedRecord> => ({
      scope: this.scopeOf(index, start, order),
      list: (after, limit) => flatten(batches(after, limit)),
      positionOf: ({ entryKey }) => entryKey.slice(start.length),
    });
    return { batches, listing };
  }

  private scopeOf(index: MapIndex, start: string, order: KeyOrder): CursorScope {
    // The cursor's scope omits the index ID, so that a cursor survives a rebuild of the index or a
    // migration.
    const equal = start.slice(indexPrefix(this.map.name, index.id).length);
    const definition = JSON.stringify([index.name, index.fields]);
    return {
      kind: 'map',
      name: this.mapName,
      selection: `index ${binaryKey(definition, Number.POSITIVE_INFINITY)}${equal}`,
      order,
      positionBytesMax: entryBytesMax(index, this.environment.limits.keyBytesMax),
    };
  }

  /** Scans consecutive ranges of an index, which share one limit. */
  private async *scan(
    index: MapIndex,
    scans: readonly ItemScan[],
    reader: ItemReader,
    settings: RequestSettings,
  ): Batches<IndexedRecord> {
    const { items } = this.environment;
    let foundCount = 0;
    for (const scan of scans) {
      const rest = { ...scan, limit: scan.limit - foundCount };
      foundCount += yield* scanIndex(items, this.map, index, rest, reader, settings);
      if (foundCount === scan.limit) return;
    }
    // The index may have been dropped or have failed during the scan, and then lacks entries.
    const { failure } = find(await this.define(settings, index.name), index.name, index.id);
    if (failure !== undefined) throw failureError(index, failure);
  }

  /**
   * Waits until an index is completely backfilled, and returns its definition. A failed index is
   * rebuilt once if the item that made it fail has been fixed.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID, or the reason why the index has failed.
   */
  private async awaitComplete(
    name: string,
    waitMs: number,
    settings: RequestSettings,
  ): Promise<MapIndex> {
    for (let isRebuilt = false; ; ) {
      const index = find(await this.define(settings, name), name);
      checkReadable(this.codec, index);
      if (index.isImported && index.codec === this.codec.name && hasCustomFields(this.codec)) {
        await this.environment.items.indexes.rebuild(this.map.name, index.id, settings);
        continue;
      }
      if (index.isWhole) return index;
      if (index.failure !== undefined) {
        await this.checkFixed(index, index.failure, settings);
        if (isRebuilt) throw failureError(index, index.failure);
        await this.environment.items.indexes.rebuild(this.map.name, index.id, settings);
        isRebuilt = true;
      }
      await this.awaitBackfill(waitMs, settings.signal);
    }
  }

  /** Throws if the item that made an index fail still cannot be indexed. */
  private async checkFixed(
    index: MapIndex,
    failure: IndexFailure,
    settings: RequestSettings,
  ): Promise<void> {
    const key = recordKey(mapPrefix(this.map.name), failure.key);
    const location = { partition: this.map.partitionOf(key), recordKey: key };
    const [item] = await this.reads.readerOf(undefined, settings).readMany([location], null);
    entriesOfItem(this.map, [index], key, item!);
  }

  /** Drops an index and deletes its entries. Returns `false` if there was no such index. */
  async remove(name: string, settings: RequestSettings): Promise<boolean> {
    if (typeof name !== 'string') throw invalidOption('name', name, 'the name of an index');
    return this.drop(name, settings);
  }

  /** Removes all indexes like {@link remove}. This object does not declare its own again. */
  async removeAll(settings: RequestSettings): Promise<boolean> {
    checkAborted('drop()', settings.signal);
    // A declaration that is still in flight would otherwise outlive the removal.
    await this.defining?.catch(() => {});
    const hadIndexes = await this.drop(null, settings);
    this.isMissing = false;
    return hadIndexes;
  }

  private async drop(name: string | null, settings: RequestSettings): Promise<boolean> {
    const dropped = await this.environment.items.indexes.drop(this.map.name, name, settings);
    try {
      for (const { id } of dropped) await purgeIndex(this.bulkTarget(settings), id);
    } catch (error) {
      // The index is already dropped and unusable for queries, so the error is not definite.
      throw indefinite(error);
    }
    return dropped.length > 0;
  }
}

/**
 * Returns the index with this name.
 *
 * @param id The ID that the index must still have.
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
function find(indexes: readonly MapIndex[], name: string, id?: number): MapIndex {
  const found = indexes.find((one) => one.name === name);
  if (found !== undefined && (id ?? found.id) === found.id) return found;
  const names = indexes.map((one) => one.name);
  if (id !== undefined) {
    const problem = `The index ${show(name)} was removed while the query was running`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Declare the index again, then repeat the query.',
    });
  }
  const others = names.length === 0 ? '' : ` (its indexes are: ${names.join(', ')})`;
  const problem = `The map has no index ${show(name)}${others}`;
  const advice =
    suggestion(name, names) || 'Declare it in the `indexes` option when you open the map.';
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

/** Returns an item's entries in one index. If it cannot be indexed, the error names its key. */
function entriesOfItem(
  map: ScannedMap,
  indexes: readonly [MapIndex],
  key: RecordKey,
  { value }: Item,
): readonly string[] {
  try {
    return (value && map.indexer(value, indexes))?.[0] ?? [];
  } catch (error) {
    throw failureError(indexes[0], failureOf(key, error), error);
  }
}

/**
 * Yields the items that a range of index entries points to, in batches. Stale entries are skipped and
 * removed.
 *
 * @param scan The range of entries. Its limit counts items, not entries.
 * @returns The number of items.
 */
export async function* scanIndex(
  { indexes }: ItemAccess,
  map: ScannedMap,
  index: MapIndex,
  scan: ItemScan,
  reader: ItemReader,
  settings: RequestSettings,
): AsyncGenerator<IndexedRecord[], number, void> {
  const itemPrefix = mapPrefix(map.name);
  const entryOf = ({ key: entryKey, partition }: ListedKey): Entry => {
    const { values, itemKey } = splitEntry(map.name, index, entryKey);
    const key = recordKey(itemPrefix, itemKey);
    const location = { partition: map.partitionOf(key), recordKey: key };
    return { entryLocation: { partition, recordKey: entryKey }, values, location };
  };
  const indexList = [index] as const;
  const isRight = ({ entryLocation, values, location }: Entry, item: Item): boolean => {
    const entries = entriesOfItem(map, indexList, location.recordKey, item);
    if (entries.includes(values)) return true;
    // The index entry looks stale, but its item may be in the middle of a write. The store
    // therefore verifies the entry again before it deletes it.
    if (!reader.mayBeStale)
      indexes.check(location, entryLocation, bindContext(map.indexer), settings).catch(() => {});
    return false;
  };
  const { order, isHomeOnly = false } = scan;
  let { from, to, limit } = scan;
  const home = map.partitionOfEntry(index, from);
  let totalCount = 0;
  while (limit > 0) {
    let [foundCount, entryCount] = [0, 0];
    const found = reader.keys({ from, to, order, limit, home, isHomeOnly });
    for await (const part of regroup(found, PARALLEL_COUNT)) {
      const entries = mapList(part, entryOf);
      const locations = mapList(entries, ({ location }) => location);
      const items = await reader.readMany(locations, null);
      const batch: IndexedRecord[] = [];
      for (let at = 0; at < entries.length; at++) {
        const entry = entries[at]!;
        const item = items[at]!;
        if (!isRight(entry, item)) continue;
        batch.push({
          key: entry.location.recordKey,
          item,
          entryKey: entry.entryLocation.recordKey,
        });
      }
      foundCount += batch.length;
      yield batch;
      entryCount += part.length;
      const last = part.at(-1)!.key;
      if (order === 'ascending') from = keyAfter(last);
      else to = last;
    }
    totalCount += foundCount;
    if (entryCount < limit) break;
    // Stale entries used up part of the limit, so the scan continues for the remaining items.
    limit -= foundCount;
  }
  return totalCount;
}

/**
 * Overwrites a corrupt index entry with a live one. This is safe whatever the entry was, because a
 * query verifies each entry against its item and removes a stale one.
 */
export function restoreIndexEntry(
  items: ItemAccess,
  entry: ItemLocation,
  settings: RequestSettings,
): Promise<number> {
  return items.set(
    'repair',
    entry,
    { value: NO_BYTES, ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY },
    settings,
  );
}
