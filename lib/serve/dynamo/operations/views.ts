/**
 * Views, which give Query and Scan one interface to a table, a global index or a local index. A
 * view lists items in key order. For a stale read or a partly visible transaction, it substitutes
 * other versions of the affected items.
 */
import type { IndexQuery } from '../../../index.ts';
import type { RecentChange, ReplicationLag } from '../changes/recent-changes.ts';
import { validationError } from '../errors.ts';
import type { RequestFaults } from '../request-faults.ts';
import {
  type Segment,
  type SortRange,
  segmentOf,
  segmentRange,
  withHash,
} from '../tables/key-layout.ts';
import {
  type KeySchema,
  keyOfItem,
  nameOfKey,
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
import type { ReadConsistency } from '../tables/table-items.ts';
import type { Item } from '../values/attribute-value.ts';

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
      // Without a sort key, a partition key has a single item, which is not stored in a map group.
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

/** Applies a local index's projection to an item. Items of other views are returned unchanged. */
export function shownBy({ index }: View, table: KeySchema, item: Item): Item {
  return index?.kind === 'local' ? projected(index, table, item) : item;
}

function invalidStart() {
  return validationError('The provided starting key is invalid');
}

interface Listing extends Pick<IndexQuery, 'limit' | 'reverse'> {
  /** The simulated replication lag. Without it, the index is consistent with its table. */
  readonly lag?: ReplicationLag | null;
}

/** Lists the items of one partition key of a global index, in index order. */
export function queryIndex(
  table: Table,
  index: SecondaryIndex,
  partition: Uint8Array,
  range: SortRange,
  listing: Listing,
): AsyncIterable<Item> {
  const group = withHash(partition);
  const isWanted = (viewKey: PrimaryKey) => isInPartition(viewKey, partition, range);
  const queries = [{ equals: group, ...(range as IndexBounds) }];
  return listed(table, index, queries, listing, isWanted);
}

/** Lists the items of a segment of a global index, from the beginning or after an index key. */
export function scanIndex(
  table: Table,
  index: SecondaryIndex,
  segment: Segment,
  after: PrimaryKey | null,
  listing: Listing,
): AsyncIterable<Item> {
  const { gte, lt } = segmentRange(segment);
  const isWanted = (viewKey: PrimaryKey) => isInSegment(viewKey, segment, after);
  if (after === null) return listed(table, index, [{ gte, lt }], listing, isWanted);
  const group = withHash(after.partition);
  const queries = [
    { equals: group, gt: after.sort! },
    { gt: group, lt },
  ];
  return listed(table, index, queries, listing, isWanted);
}

type IndexBounds = Pick<IndexQuery, 'equals' | 'gt' | 'gte' | 'lt' | 'lte' | 'prefix'>;

/**
 * Lists projected items from a global index.
 * @param queries Consecutive key ranges, whose results are concatenated.
 */
async function* listed(
  table: Table,
  index: SecondaryIndex,
  queries: readonly IndexBounds[],
  { limit, reverse = false, lag = null }: Listing,
  isWanted: (viewKey: PrimaryKey) => boolean,
): AsyncGenerator<Item, void, void> {
  const { record, items } = table;
  const viewKeyOf = (item: Item) => entryKeyOf(index, record.keys, item);
  const list = async function* (extraCount: number) {
    const options = { index: index.id, limit: limit && limit + extraCount, reverse };
    for (const query of queries) yield* items.byIndex({ ...options, ...query });
  };
  const found = listVisible(table, lag, { viewKeyOf, isWanted, isReverse: reverse }, list);
  for await (const item of found) yield projected(index, record.keys, item);
}

/** Defines the order of a listing, and which keys belong to it. */
interface ViewOrder {
  /** Returns an item's key in the view, or `null` if the view has no entry for the item. */
  readonly viewKeyOf: (item: Item) => PrimaryKey | null;
  readonly isWanted: (viewKey: PrimaryKey) => boolean;
  readonly isReverse: boolean;
}

/** The version of an item that a read sees instead of the stored one. */
interface Replacement {
  readonly item: Item | undefined;
  /** The change that a stale read misses. It is absent for a partly visible transaction. */
  readonly missed?: RecentChange;
}

/**
 * Lists items in order, and merges in the versions that injected faults make visible instead of the
 * stored ones.
 * @param list Lists the stored items, with its limit raised by `extraCount`.
 */
async function* listVisible(
  { record: { keys }, items }: Table,
  lag: ReplicationLag | null,
  { viewKeyOf, isWanted, isReverse }: ViewOrder,
  list: (extraCount: number) => AsyncIterable<Item>,
): AsyncGenerator<Item, void, void> {
  const replaced = new Map<string, Replacement>(items.uncommitted);
  for (const [name, missed] of lag === null ? [] : items.recentChanges.read(lag)) {
    replaced.set(name, { item: missed.before, missed });
  }
  if (replaced.size === 0) {
    yield* list(0);
    return;
  }
  const use = ({ item, missed }: Replacement) => {
    if (missed !== undefined) lag!.missed.add(missed);
    return item;
  };
  const others = [...replaced.values()]
    .flatMap((replacement) => {
      const viewKey = replacement.item === undefined ? null : viewKeyOf(replacement.item);
      return viewKey !== null && isWanted(viewKey) ? [{ viewKey, replacement }] : [];
    })
    .sort((a, b) => compareKeys(a.viewKey, b.viewKey));
  if (isReverse) others.reverse();
  let next = others.shift();
  for await (const item of list(replaced.size)) {
    const replacement = replaced.get(nameOfKey(keyOfItem(keys, item)));
    if (replacement !== undefined) {
      use(replacement);
      continue;
    }
    while (next !== undefined && isBefore(next.viewKey, viewKeyOf(item)!, isReverse)) {
      yield use(next.replacement)!;
      next = others.shift();
    }
    yield item;
  }
  for (; next !== undefined; next = others.shift()) yield use(next.replacement)!;
}

/** Lists the items of a partition key in sort key order. */
export function queryTable(
  table: Table,
  partition: Uint8Array,
  range: SortRange,
  { limit, reverse = false }: Listing,
  { copy, lag }: ReadConsistency,
): AsyncIterable<Item> {
  const order = {
    viewKeyOf: (item: Item) => keyOfItem(table.record.keys, item),
    isWanted: (viewKey: PrimaryKey) => isInPartition(viewKey, partition, range),
    isReverse: reverse,
  };
  return listVisible(table, lag, order, (extraCount) =>
    table.items.query(partition, range, { limit: limit && limit + extraCount, reverse, copy }),
  );
}

/** Lists the items of a segment, from the beginning or after a key. */
export function scanTable(
  table: Table,
  segment: Segment,
  after: PrimaryKey | null,
  limit: number | undefined,
  { copy, lag }: ReadConsistency,
): AsyncIterable<Item> {
  const order = {
    viewKeyOf: (item: Item) => keyOfItem(table.record.keys, item),
    isWanted: (viewKey: PrimaryKey) => isInSegment(viewKey, segment, after),
    isReverse: false,
  };
  return listVisible(table, lag, order, (extraCount) =>
    table.items.scan(segment, after, limit && limit + extraCount, copy),
  );
}

function isInPartition(viewKey: PrimaryKey, partition: Uint8Array, range: SortRange): boolean {
  return Buffer.compare(viewKey.partition, partition) === 0 && isWithin(viewKey.sort!, range);
}

function isInSegment(
  viewKey: PrimaryKey,
  { index, count }: Segment,
  after: PrimaryKey | null,
): boolean {
  const isWithin = segmentOf(viewKey.partition, count) === index;
  return isWithin && (after === null || compareKeys(viewKey, after) > 0);
}

function isBefore(a: PrimaryKey, b: PrimaryKey, isReverse: boolean): boolean {
  return compareKeys(a, b) < 0 !== isReverse;
}

/**
 * Compares two keys in the order of a table or index: by hashed partition key, and then by sort
 * key.
 */
function compareKeys(a: PrimaryKey, b: PrimaryKey): number {
  const order = Buffer.compare(withHash(a.partition), withHash(b.partition));
  return order === 0 && a.sort !== null ? Buffer.compare(a.sort, b.sort!) : order;
}

/** True if a sort key is within a range. */
function isWithin(bytes: Uint8Array, { gt, gte, lt, lte, prefix }: SortRange): boolean {
  const compare = (bound: SortRange['gt']) => Buffer.compare(bytes, bound as Uint8Array);
  return (
    (gt === undefined || compare(gt) > 0) &&
    (gte === undefined || compare(gte) >= 0) &&
    (lt === undefined || compare(lt) < 0) &&
    (lte === undefined || compare(lte) <= 0) &&
    (prefix === undefined ||
      Buffer.compare(bytes.subarray(0, prefix.length), prefix as Uint8Array) === 0)
  );
}
