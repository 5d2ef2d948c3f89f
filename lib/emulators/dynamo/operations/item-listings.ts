/**
 * Lists the items of a table or global index in key order. For a stale read or a partly visible
 * transaction, it substitutes other versions of the affected items.
 */
import type { IndexQuery } from '../../../index.ts';
import {
  type Segment,
  type SortRange,
  segmentOf,
  segmentRange,
  withHash,
} from '../tables/key-layout.ts';
import type { RecentChange, ReplicationLag } from '../tables/recent-changes.ts';
import { entryKeyOf, projected, type SecondaryIndex } from '../tables/secondary-index.ts';
import type { Table } from '../tables/table.ts';
import type { ReadConsistency } from '../tables/table-items.ts';
import type { Item } from '../values/attribute-value.ts';
import { keyOfItem, nameOfKey, type PrimaryKey } from '../values/key-schema.ts';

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
  /**
   * Returns an item's key in the table or index that is being listed, or `null` if the index has no
   * entry for the item.
   */
  readonly viewKeyOf: (item: Item) => PrimaryKey | null;
  readonly isWanted: (viewKey: PrimaryKey) => boolean;
  readonly isReverse: boolean;
}

/** The version of an item that a read sees instead of the stored one. */
interface Replacement {
  readonly item: Item | undefined;
  /**
   * The change that overwrote this version of the item. A stale read misses that change. The field
   * is absent if the version comes from a partly visible transaction.
   */
  readonly missed?: RecentChange;
}

/**
 * Lists items in order, as a read sees them under injected faults. A stale read or a partly visible
 * transaction replaces some stored items with older or newer versions.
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
export function isWithin(bytes: Uint8Array, { gt, gte, lt, lte, prefix }: SortRange): boolean {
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
