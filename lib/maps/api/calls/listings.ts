/**
 * Implements the listings of a map: its iterators, `first()`, `page()` and `count()`. Each one runs an
 * index query if its options name an index, and otherwise a scan.
 */

import { type Page, readPage } from '../../../client/scans/page.ts';
import { rejectIfInherited, rejectIfUnrestricted } from '../../../client/undefined-options.ts';
import type { Batches } from '../../../core/base/batches.ts';
import { checkInteger, noOptions, readOptions } from '../../../core/base/check.ts';
import type { MapKey } from '../../../core/base/key.ts';
import { countCall, currentMeter } from '../../../core/base/work-counts.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { isRingletError, RingletError, renameCall, withCaller } from '../../../core/errors.ts';
import type { Item, ItemLocation } from '../../contract/format/item.ts';
import { scanItems, scanKeys } from '../../contract/reads/existing-rows.ts';
import type { ListedRecord } from '../../contract/store/item-reads.ts';
import type { ListedKey } from '../../contract/store/listing.ts';
import { versionOf } from '../format/item-version.ts';
import type { PreparedQuery } from '../index/prepared-query.ts';
import { INDEX_CHANGED } from '../index/remembered-indexes.ts';
import {
  type ClearOptions,
  type IndexQuery,
  type ItemListOptions,
  type ListedItem,
  listOptionNames,
  listPageOptionNames,
  type MapPageOptions,
  queryOptionNames,
  queryPageOptionNames,
} from '../options/options.ts';
import { readSelection } from '../options/selection-options.ts';
import { countedListing, countRows, countTotal } from '../reads/counted-reads.ts';
import { retryInterrupted } from '../reads/interrupted-listings.ts';
import { recordsOf } from '../reads/map-reads.ts';
import type { ListingUse } from '../reads/one-state.ts';
import type { MapParts } from './map-parts.ts';

/** Builds the result that a listing yields for an item. */
export type ItemView<T, K, Listed> = (key: K, value: T, item: Item) => Listed;

/**
 * Runs a scan or an index query, and yields `view`'s result for each item.
 *
 * @param call The name of the public method, for error messages.
 */
export async function* listItems<T, K extends MapKey, Listed>(
  map: MapParts<T>,
  call: string,
  options: ItemListOptions | IndexQuery,
  view: ItemView<T, K, Listed>,
): AsyncGenerator<Listed, void, void> {
  rejectIgnored(map, call, options);
  const batches = listRecords(map, options);
  for await (const batch of countedListing(map.environment, options, 'items', batches)) {
    for (const found of batch) {
      map.environment.time.onProgress?.();
      if (found.item.value !== null) yield decodeListed(map, found, view);
    }
  }
}

export function listRecords<T>(
  map: MapParts<T>,
  options: ItemListOptions | IndexQuery,
  use?: ListingUse,
): Batches<ListedRecord> {
  return isQuery(options)
    ? queried(map, options, (query, limit) => query.items(limit, use))
    : map.reads.scan(options, scanItems, recordsOf, use);
}

export async function* listKeys<T, K extends MapKey>(
  map: MapParts<T>,
  options: ItemListOptions | IndexQuery,
): AsyncGenerator<K, void, void> {
  rejectIgnored(map, 'map.keys()', options);
  if (isQuery(options)) {
    const batches = queried(map, options, (query, limit) => query.keys(limit));
    for await (const batch of countedListing(map.environment, options, 'keys', batches))
      for (const { key } of batch) {
        map.environment.time.onProgress?.();
        yield map.format.keyOf(key) as K;
      }
    return;
  }
  if (options?.copy !== undefined) {
    // The `copy` option compares replicas, which requires the values.
    yield* listItems(map, 'map.keys()', options, (key: K) => key);
    return;
  }
  const batches = map.reads.scan(options, scanKeys, keysOf);
  for await (const batch of countedListing(map.environment, options, 'keys', batches)) {
    for (const { key, isKnownToExist } of batch) {
      map.environment.time.onProgress?.();
      const itemKey = map.format.keyOf(key) as K;
      if (isKnownToExist || (await map.reads.has(itemKey, noOptions, currentMeter())))
        yield itemKey;
    }
  }
}

export async function firstItem<T, K extends MapKey>(
  map: MapParts<T>,
  options: ItemListOptions | IndexQuery,
): Promise<ListedItem<T, K> | undefined> {
  const meter = countCall();
  try {
    rejectIgnored(map, 'map.first()', options);
    const found = await (isQuery(options)
      ? firstQueried(map, options)
      : firstScanned(map, options));
    if (meter !== undefined) countRows(meter, options, found === undefined ? [] : [found]);
    return found && decodeListed(map, found, listedItem<T, K>);
  } catch (error) {
    throw withCaller(renameCall(error, 'first'));
  }
}

function firstQueried<T>(map: MapParts<T>, options: IndexQuery): Promise<ListedRecord | undefined> {
  const { given, limit } = readQuery(options);
  checkLookup(given);
  return runQuery(map, given, (query) => query.first(Math.min(limit, 1)));
}

/** Validates the conditions of `first()`. */
export function checkLookup({ equals }: IndexQuery): void {
  if (Array.isArray(equals) && equals.length === 0) {
    const problem = 'first(): `equals` is an empty array, which matches every item';
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice:
        'Pass the values of the leading fields, or omit `equals` to get the first item in the index.',
    });
  }
}

async function firstScanned<T>(
  map: MapParts<T>,
  options: ItemListOptions,
): Promise<ListedRecord | undefined> {
  const { limit, ...scan } = readSelection('scan option', options, listOptionNames);
  const listing = map.reads.listing(scan);
  return checkLimit(limit) === 0 ? undefined : await listing.first();
}

export async function listPage<T, K extends MapKey>(
  map: MapParts<T>,
  options: MapPageOptions,
): Promise<Page<ListedItem<T, K>>> {
  const meter = countCall();
  try {
    const page = await retryInterrupted(() => recordPage(map, options));
    if (meter !== undefined) countRows(meter, options, page.items, page.cursor !== null);
    const items = page.items.map((found) => decodeListed(map, found, listedItem<T, K>));
    return { items, cursor: page.cursor };
  } catch (error) {
    throw withCaller(renameCall(error, 'page'));
  }
}

export function countItems<T>(
  map: MapParts<T>,
  options: ClearOptions | IndexQuery,
): Promise<number> {
  const meter = countCall();
  const counting = totalOf(map, options);
  if (meter === undefined) return counting;
  return counting.then((total) => {
    countTotal(meter, options as IndexQuery, total);
    return total;
  });
}

async function totalOf<T>(map: MapParts<T>, options: ClearOptions | IndexQuery): Promise<number> {
  rejectIgnored(map, 'map.count()', options);
  try {
    if (!isQuery(options)) return await map.reads.count(options);
    const { given, limit } = readQuery(options);
    return await retryInterrupted(() => runQuery(map, given, (query) => query.count(limit)));
  } catch (error) {
    throw withCaller(renameCall(error, 'count'));
  }
}

async function recordPage<T>(
  map: MapParts<T>,
  options: MapPageOptions,
): Promise<Page<ListedRecord>> {
  rejectIgnored(map, 'map.page()', options);
  if (isQuery(options)) {
    const given = readOptions('page option', options, queryPageOptionNames);
    return runQuery(map, given, (query) => readPage(query.listing('page'), given));
  }
  const { cursor, limit, ...scan } = readSelection('page option', options, listPageOptionNames);
  return readPage(map.reads.listing(scan), { cursor, limit });
}

async function* queried<T, Found>(
  map: MapParts<T>,
  options: IndexQuery,
  list: (query: PreparedQuery, limit: number) => Batches<Found>,
): Batches<Found> {
  const { given, limit } = readQuery(options);
  try {
    const checked = map.queries.check(given, map.reads);
    const guessed = map.queries.guess(checked);
    try {
      if (guessed !== null) return yield* list(guessed, limit);
    } catch (error) {
      if (error !== INDEX_CHANGED) throw error;
    }
    yield* list(await map.queries.prepare(checked), limit);
  } catch (error) {
    throw withCaller(error);
  }
}

export function runQuery<T, Result>(
  { queries, reads }: MapParts<T>,
  given: Omit<IndexQuery, 'limit'>,
  run: (query: PreparedQuery) => Promise<Result>,
): Promise<Result> {
  const checked = queries.check(given, reads);
  const runPrepared = (): Promise<Result> => {
    const query = queries.prepare(checked);
    return query instanceof Promise ? query.then(run) : run(query);
  };
  const guessed = queries.guess(checked);
  if (guessed === null) return runPrepared();
  return run(guessed).catch((error: unknown) => {
    // A cursor may come from a process that already knows a newer definition.
    if (error === INDEX_CHANGED || isRingletError(error, 'RINGLET_CURSOR_INVALID'))
      return runPrepared();
    throw error;
  });
}

/** Decodes the key and the value of an existing item, and passes them to `view`. */
export function decodeListed<T, K extends MapKey, Listed>(
  map: MapParts<T>,
  found: ListedRecord,
  view: ItemView<T, K, Listed>,
): Listed {
  const key = map.format.keyOf(found.key) as K;
  if (found.decoded) return view(key, found.decoded.value as T, found.item);
  return view(key, map.values.decode(key, found.item.value!), found.item);
}

/** The view that `map.items()` and `map.page()` return. */
export function listedItem<T, K extends MapKey>(
  key: K,
  value: T,
  { itemVersion, expiresMs }: Item,
): ListedItem<T, K> {
  const version = versionOf(itemVersion);
  return { key, value, version, expiresMs: expiresMs === NO_EXPIRY ? null : expiresMs };
}

/** Rejects the restrictions of a listing that would have no effect. */
export function rejectIgnored<T>({ name }: MapParts<T>, call: string, options: object): void {
  if (isQuery(options)) rejectIfInherited(name, call, options);
  else rejectIfUnrestricted(name, call, options);
}

function readQuery(options: IndexQuery): { readonly given: IndexQuery; readonly limit: number } {
  const given = readOptions('query option', options, queryOptionNames);
  return { given, limit: checkLimit(given.limit) };
}

export function checkLimit(limit = Number.POSITIVE_INFINITY): number {
  if (limit === Number.POSITIVE_INFINITY) return limit;
  return checkInteger('limit', limit, 0, Number.MAX_SAFE_INTEGER);
}

function keysOf({ recordKey: key, partition }: ItemLocation, { expiresMs }: Item): ListedKey[] {
  return [{ key, partition, expiresMs, isKnownToExist: true }];
}

/**
 * True if the options describe an index query. A non-object counts as a scan, whose validation
 * rejects it.
 */
export function isQuery<Options extends object>(
  options: Options,
): options is Extract<Options, { readonly index: string }> {
  return 'index' in Object(options);
}
