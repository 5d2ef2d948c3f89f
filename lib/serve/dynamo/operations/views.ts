/** The sources of Query and Scan: a table, or one of its indexes. */

import type { IndexQuery } from '../../../index.ts';
import type { Lag } from '../changes/late-changes.ts';
import { validationError } from '../errors.ts';
import type { RequestFaults } from '../request-faults.ts';
import { type Segment, type SortRange, segmentRange, withHash } from '../tables/item-places.ts';
import {
  type KeySchema,
  keyOfItem,
  namesOf,
  type PrimaryKey,
  readKey,
} from '../tables/key-schema.ts';
import {
  entryKeyOf,
  entryRange,
  type KeyRange,
  projected,
  type SecondaryIndex,
} from '../tables/secondary-index.ts';
import type { Table } from '../tables/table.ts';
import type { Reading } from '../tables/table-items.ts';
import type { Item } from '../values/attribute-value.ts';
import { isInSegment, isWithin, listOld, queryTable, scanTable } from './old-items.ts';

interface ScanOptions {
  readonly limit: number | undefined;
  readonly reading: Reading;
  /** Reading ends when its client has gone. A local index may read a whole table for a page. */
  readonly client?: RequestFaults['client'];
}

interface QueryOptions extends ScanOptions {
  readonly reverse: boolean;
}

/** Where a further page begins: after an item, which has a place in the view and a key of its own. */
export interface Start {
  readonly place: PrimaryKey;
  readonly own: PrimaryKey;
}

export interface View {
  readonly keys: KeySchema;
  /** `null` for the table itself. */
  readonly index: SecondaryIndex | null;
  /** The attributes of `LastEvaluatedKey`. */
  readonly keyNames: readonly string[];
  /** Reads an `ExclusiveStartKey`. @throws {DynamoError} ValidationException */
  readStart(given: Item): Start;
  /** The items of a partition key in order, those after `start` alone. */
  query(
    partition: Uint8Array,
    range: KeyRange,
    start: Start | null,
    options: QueryOptions,
  ): AsyncIterable<Item>;
  scan(segment: Segment, start: Start | null, options: ScanOptions): AsyncIterable<Item>;
}

/** @throws {DynamoError} ValidationException */
export function viewOf(table: Table, indexName: string | undefined): View {
  if (indexName === undefined) return tableView(table);
  const index = table.record.indexes.find(({ name }) => name === indexName);
  if (index === undefined) {
    throw validationError(`The table does not have the specified index: ${indexName}`);
  }
  if (!index.isFilling) return indexView(table, index);
  throw validationError(`Cannot read from backfilling global secondary index: ${indexName}`);
}

function tableView(table: Table): View {
  const { keys } = table.record;
  return {
    keys,
    index: null,
    keyNames: namesOf(keys),
    readStart(given) {
      try {
        const place = readKey(keys, given);
        return { place, own: place };
      } catch {
        throw invalidStart();
      }
    },
    query(partition, range, start, options) {
      const { reading } = options;
      // An item without a sort key is alone in its partition, and in no group of the map.
      if (keys.sort === null) return start === null ? single(table, partition, reading) : none();
      const wanted = afterStart(range, start, options.reverse);
      return queryTable(table, partition, wanted, options, reading);
    },
    scan: (segment, start, { limit, reading }) =>
      scanTable(table, segment, start?.place ?? null, limit, reading),
  };
}

async function* single(
  { items }: Table,
  partition: Uint8Array,
  reading: Reading,
): AsyncGenerator<Item> {
  const item = await items.get({ partition, sort: null }, reading);
  if (item !== undefined) yield item;
}

async function* none(): AsyncGenerator<Item> {}

/** The start is within the range, so it replaces the bound on its side. */
function afterStart(range: SortRange, start: Start | null, reverse: boolean): SortRange {
  if (start === null) return range;
  const sort = start.place.sort!;
  return reverse ? { ...range, lt: sort, lte: undefined } : { ...range, gt: sort, gte: undefined };
}

function indexView(table: Table, index: SecondaryIndex): View {
  const isGlobal = index.kind === 'global';
  const { keys } = table.record;
  const keyNames = [...new Set([...namesOf(index.keys), ...namesOf(keys)])];
  return {
    keys: index.keys,
    index,
    keyNames,
    readStart(given) {
      const place = entryKeyOf(index, keys, given);
      if (place !== null && Object.keys(given).length === keyNames.length) {
        return { place, own: keyOfItem(keys, given) };
      }
      throw invalidStart();
    },
    query(partition, range, start, options) {
      const wanted = afterStart(entryRange(range), start, options.reverse);
      const { limit, reverse, reading } = options;
      const { lag } = reading;
      if (isGlobal) return queryIndex(table, index, partition, wanted, { limit, reverse, lag });
      const items = queryTable(table, partition, {}, {}, reading);
      return sortedBy(index, keys, items, wanted, options);
    },
    scan(segment, start, options) {
      const { limit, reading } = options;
      const { lag } = reading;
      if (isGlobal) return scanIndex(table, index, segment, start?.place ?? null, { limit, lag });
      return localScan(table, index, segment, start, options);
    },
  };
}

/**
 * A local index orders the items of one partition key when it is read. So it is as current as the table,
 * and costs nothing when items are written.
 */
async function* sortedBy(
  index: SecondaryIndex,
  keys: KeySchema,
  items: AsyncIterable<Item>,
  range: SortRange,
  { reverse, client }: QueryOptions,
): AsyncGenerator<Item> {
  const found: { readonly sort: Uint8Array; readonly item: Item }[] = [];
  for await (const item of items) {
    if (client?.isGone) return;
    const sort = entryKeyOf(index, keys, item)?.sort;
    if (sort && isWithin(sort, range)) found.push({ sort, item });
  }
  found.sort((a, b) => Buffer.compare(a.sort, b.sort));
  if (reverse) found.reverse();
  for (const { item } of found) yield item;
}

/** Items of the table that the index has, in the order of the table. */
async function* localScan(
  table: Table,
  index: SecondaryIndex,
  segment: Segment,
  start: Start | null,
  { reading, client }: ScanOptions,
): AsyncGenerator<Item> {
  for await (const item of scanTable(table, segment, start?.own ?? null, undefined, reading)) {
    if (client?.isGone) return;
    if (entryKeyOf(index, table.record.keys, item) !== null) yield item;
  }
}

/** An item as the view shows it. */
export function shownBy({ index }: View, table: KeySchema, item: Item): Item {
  return index?.kind === 'local' ? projected(index, table, item) : item;
}

function invalidStart() {
  return validationError('The provided starting key is invalid');
}

// Lists the items of a table by a global index, as they are or, if indexes are late, as they were.

interface Listing extends Pick<IndexQuery, 'limit' | 'reverse'> {
  /** Without it the index is as current as its table. */
  readonly lag?: Lag | null;
}

/** The items of a partition key of the index, in the order of their keys there. */
export function queryIndex(
  table: Table,
  index: SecondaryIndex,
  partition: Uint8Array,
  range: SortRange,
  listing: Listing,
): AsyncIterable<Item> {
  const group = withHash(partition);
  const isWanted = (place: PrimaryKey) =>
    Buffer.compare(place.partition, partition) === 0 && isWithin(place.sort!, range);
  const queries = [{ equals: group, ...(range as IndexBounds) }];
  return listed(table, index, queries, listing, isWanted);
}

/** The items of a segment, after a place in the index or from the beginning. */
export function scanIndex(
  table: Table,
  index: SecondaryIndex,
  segment: Segment,
  after: PrimaryKey | null,
  listing: Listing,
): AsyncIterable<Item> {
  const { gte, lt } = segmentRange(segment);
  const isWanted = (place: PrimaryKey) => isInSegment(place, segment, after);
  if (after === null) return listed(table, index, [{ gte, lt }], listing, isWanted);
  const group = withHash(after.partition);
  const queries = [
    { equals: group, gt: after.sort! },
    { gt: group, lt },
  ];
  return listed(table, index, queries, listing, isWanted);
}

type IndexBounds = Pick<IndexQuery, 'equals' | 'gt' | 'gte' | 'lt' | 'lte' | 'prefix'>;

/** @param queries They follow each other. */
async function* listed(
  table: Table,
  index: SecondaryIndex,
  queries: readonly IndexBounds[],
  { limit, reverse = false, lag = null }: Listing,
  isWanted: (place: PrimaryKey) => boolean,
): AsyncGenerator<Item, void, void> {
  const { record, items } = table;
  const placeOf = (item: Item) => entryKeyOf(index, record.keys, item);
  const found = listOld(table, lag, { placeOf, isWanted, isReverse: reverse }, (furtherCount) =>
    inTurn(queries, (query) =>
      items.byIndex({ index: index.id, ...query, limit: limit && limit + furtherCount, reverse }),
    ),
  );
  for await (const item of found) yield projected(index, record.keys, item);
}

async function* inTurn<T>(
  queries: readonly T[],
  list: (query: T) => AsyncIterable<Item>,
): AsyncGenerator<Item, void, void> {
  for (const query of queries) yield* list(query);
}
