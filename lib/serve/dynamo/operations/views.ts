/**
 * The sources of Query and Scan: a table, or one of its indexes. They list items as they are, or as they were before the
 * changes that a read misses.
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
  /** Reading ends when its client has gone. A local index may read a whole table for a page. */
  readonly client?: RequestFaults['client'];
}

interface QueryOptions extends ScanOptions {
  readonly reverse: boolean;
}

/** Where a further page begins: after an item, which has a place in the view and a key of its own. */
export interface StartKey {
  readonly viewKey: PrimaryKey;
  readonly tableKey: PrimaryKey;
}

export interface View {
  readonly keys: KeySchema;
  /** `null` for the table itself. */
  readonly index: SecondaryIndex | null;
  /** The attributes of `LastEvaluatedKey`. */
  readonly keyNames: readonly string[];
  /** Reads an `ExclusiveStartKey`. @throws {DynamoError} ValidationException */
  readStart(given: Item): StartKey;
  /** The items of a partition key in order, those after `start` alone. */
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
      // An item without a sort key is alone in its partition, and in no group of the map.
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

/** The start is within the range, so it replaces the bound on its side. */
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
    if (client?.isDisconnected) return;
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

/** An item as the view shows it. */
export function shownBy({ index }: View, table: KeySchema, item: Item): Item {
  return index?.kind === 'local' ? projected(index, table, item) : item;
}

function invalidStart() {
  return validationError('The provided starting key is invalid');
}

interface Listing extends Pick<IndexQuery, 'limit' | 'reverse'> {
  /** Without it the index is as current as its table. */
  readonly lag?: ReplicationLag | null;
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
  const isWanted = (viewKey: PrimaryKey) => isInPartition(viewKey, partition, range);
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

/** @param queries They follow each other. */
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

/** The order of a list, and what belongs to it. */
interface ViewOrder {
  /** `null` if the list has no place for an item. */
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
 * Lists items with the versions that injected faults make visible, each at its place in the order.
 *
 * @param list Lists the present items, and this many more than are asked for.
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

/** The items of a partition key, in the order of their sort keys. */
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

/** The items of a segment, after one of them or from the beginning. */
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

/** The order of a table or an index. */
function compareKeys(a: PrimaryKey, b: PrimaryKey): number {
  const order = Buffer.compare(withHash(a.partition), withHash(b.partition));
  return order === 0 && a.sort !== null ? Buffer.compare(a.sort, b.sort!) : order;
}

/** Whether a sort key is in a range. */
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
