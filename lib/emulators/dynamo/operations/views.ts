/**
 * Views, which give Query and Scan one interface to a table, a global index or a local index. A
 * view lists items in key order, and resumes after the last key of the previous page.
 */
import { validationError } from '../errors.ts';
import type { RequestFaults } from '../request-faults.ts';
import type { Segment, SortRange } from '../tables/key-layout.ts';
import {
  entryKeyOf,
  entryRange,
  type KeyRange,
  projected,
  type SecondaryIndex,
} from '../tables/secondary-index.ts';
import type { Table } from '../tables/table.ts';
import type { ReadConsistency } from '../tables/table-items.ts';
import type { Item } from '../values/attribute-value.ts';
import {
  type KeySchema,
  keyOfItem,
  namesOf,
  type PrimaryKey,
  readKey,
} from '../values/key-schema.ts';
import { isWithin, queryIndex, queryTable, scanIndex, scanTable } from './item-listings.ts';

interface ScanOptions {
  readonly limit: number | undefined;
  readonly consistency: ReadConsistency;
  /**
   * The read stops if this client disconnects. One page of a local index can require reading the
   * whole table.
   */
  readonly client?: RequestFaults['client'];
}

interface QueryOptions extends ScanOptions {
  readonly reverse: boolean;
}

/**
 * The last item of the previous page, identified by its key in the view and its key in the table.
 */
export interface StartKey {
  readonly viewKey: PrimaryKey;
  readonly tableKey: PrimaryKey;
}

export interface View {
  readonly keys: KeySchema;
  /** The index, or `null` for the base table. */
  readonly index: SecondaryIndex | null;
  /** The names of the attributes in `LastEvaluatedKey`. */
  readonly keyNames: readonly string[];
  /**
   * Parses an `ExclusiveStartKey`.
   * @throws {DynamoError} ValidationException
   */
  readStart(given: Item): StartKey;
  /** Lists the items of a partition key in sort key order, beginning after `start`. */
  query(
    partition: Uint8Array,
    range: KeyRange,
    start: StartKey | null,
    options: QueryOptions,
  ): AsyncIterable<Item>;
  scan(segment: Segment, start: StartKey | null, options: ScanOptions): AsyncIterable<Item>;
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
        const viewKey = readKey(keys, given);
        return { viewKey, tableKey: viewKey };
      } catch {
        throw invalidStart();
      }
    },
    query(partition, range, start, options) {
      const { consistency } = options;
      // In a table without a sort key, a partition key has at most one item, which is fetched
      // directly instead of by a range scan.
      if (keys.sort === null) return single(table, partition, start, consistency);
      const wanted = afterStart(range, start, options.reverse);
      return queryTable(table, partition, wanted, options, consistency);
    },
    scan: (segment, start, { limit, consistency }) =>
      scanTable(table, segment, start?.viewKey ?? null, limit, consistency),
  };
}

async function* single(
  { items }: Table,
  partition: Uint8Array,
  start: StartKey | null,
  consistency: ReadConsistency,
): AsyncGenerator<Item> {
  if (start !== null) return;
  const item = await items.get({ partition, sort: null }, consistency);
  if (item !== undefined) yield item;
}

/**
 * Narrows a range to the keys after `start`. The start key lies within the range, so it replaces
 * one bound.
 */
function afterStart(range: SortRange, start: StartKey | null, reverse: boolean): SortRange {
  if (start === null) return range;
  const sort = start.viewKey.sort!;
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
      const viewKey = entryKeyOf(index, keys, given);
      if (viewKey !== null && Object.keys(given).length === keyNames.length) {
        return { viewKey, tableKey: keyOfItem(keys, given) };
      }
      throw invalidStart();
    },
    query(partition, range, start, options) {
      const wanted = afterStart(entryRange(range), start, options.reverse);
      const { consistency } = options;
      if (isGlobal)
        return queryIndex(table, index, partition, wanted, { ...options, lag: consistency.lag });
      const items = queryTable(table, partition, {}, {}, consistency);
      return sortedBy(index, keys, items, wanted, options);
    },
    scan(segment, start, options) {
      const { limit, consistency } = options;
      const { lag } = consistency;
      if (isGlobal) return scanIndex(table, index, segment, start?.viewKey ?? null, { limit, lag });
      return localScan(table, index, segment, start, options);
    },
  };
}

/**
 * Sorts the items of one partition key by a local index at read time. A local index is therefore
 * always consistent with its table, and adds no cost to writes.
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
    if (client?.isDisconnected) return;
    const sort = entryKeyOf(index, keys, item)?.sort;
    if (sort && isWithin(sort, range)) found.push({ sort, item });
  }
  found.sort((a, b) => Buffer.compare(a.sort, b.sort));
  if (reverse) found.reverse();
  for (const { item } of found) yield item;
}

/** Scans a local index by listing the items that have its key attributes, in table order. */
async function* localScan(
  table: Table,
  index: SecondaryIndex,
  segment: Segment,
  start: StartKey | null,
  { consistency, client }: ScanOptions,
): AsyncGenerator<Item> {
  for await (const item of scanTable(
    table,
    segment,
    start?.tableKey ?? null,
    undefined,
    consistency,
  )) {
    if (client?.isDisconnected) return;
    if (entryKeyOf(index, table.record.keys, item) !== null) yield item;
  }
}

/**
 * Applies a local index's projection to an item. An item that was read from the table or a global
 * index is returned unchanged.
 */
export function shownBy({ index }: View, table: KeySchema, item: Item): Item {
  return index?.kind === 'local' ? projected(index, table, item) : item;
}

function invalidStart() {
  return validationError('The provided starting key is invalid');
}
