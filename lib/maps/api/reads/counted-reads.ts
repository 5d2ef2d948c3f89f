/**
 * Counts the rows that the listings and changes of a map read (`work-counts.ts`). The numbers follow from
 * the options and the results, so caches, read-ahead and stale index entries do not affect them.
 */
import type { Batches } from '../../../core/base/batches.ts';
import { currentMeter, type WorkMeter } from '../../../core/base/work-counts.ts';
import type { Row } from '../../contract/reads/slices.ts';
import type { Decide } from '../../contract/store/item-change.ts';
import type { MapServices } from '../../contract/store/map-environment.ts';
import { LISTED_COUNT_MAX } from './row-source.ts';

/** The options of a listing that determine its work. They must have been validated. */
interface ListingOptions {
  readonly index?: string | undefined;
  readonly anyOf?: unknown;
  readonly offset?: number | undefined;
  readonly limit?: number | undefined;
  readonly cursor?: string | null | undefined;
  readonly copy?: unknown;
}

/**
 * The content of a listing: `items`, only their `keys`, the keys of the `matches` of a call that returns none,
 * or the items that are `examined` by a filter.
 */
type Content = 'items' | 'keys' | 'matches' | 'examined';

function hasValues(content: Content): boolean {
  return content === 'items' || content === 'examined';
}

/** A longer listing reads about this many rows ahead of its consumer. */
const READ_AHEAD_COUNT = 128;

/** Returns the rows that a listing examines before its first result. */
function startCountOf({ anyOf, offset = 0, cursor }: ListingOptions): number {
  return (Array.isArray(anyOf) ? anyOf.length : 0) + (typeof cursor === 'string' ? 0 : offset);
}

function examine(meter: WorkMeter, row: Row, options: ListingOptions, content: Content): void {
  if (!hasValues(content)) meter.addRows(1);
  else meter.addRows(options.index === undefined ? 1 : 2, 0, row.item?.value?.length ?? 0);
}

/** Counts the result of `first()` or `page()`. A page with a cursor has examined one more item. */
export function countRows(
  meter: WorkMeter,
  options: ListingOptions,
  rows: readonly Row[],
  hasMore = false,
): void {
  const extraCount = !hasMore ? 0 : options.index === undefined ? 1 : 2;
  meter.addRows(startCountOf(options) + extraCount, rows.length);
  for (const row of rows) examine(meter, row, options, 'items');
}

/** Counts the result of `count()`. */
export function countTotal(meter: WorkMeter, options: ListingOptions, total: number): void {
  meter.addRows(startCountOf(options) + total, Math.min(total, 1));
}

/**
 * Counts the rows of a listing as its consumer reaches them. If the consumer stops early, the rows that
 * the listing may have read ahead count too, so that a missing or higher limit shows as more work.
 */
export function countedListing<Found extends Row>(
  { items }: MapServices,
  options: ListingOptions,
  content: Content,
  batches: Batches<Found>,
): Batches<Found> {
  const meter = currentMeter();
  if (meter === undefined) return batches;
  // Only a read can tell whether the item of an uncertain key exists.
  const exists = (row: Row & { readonly isKnownToExist?: boolean }) =>
    hasValues(content) ? row.item!.value !== null : row.isKnownToExist !== false;
  let reachedCount = 0;
  let isWhole = false;
  function* counted(batch: Iterable<Found>, meter: WorkMeter): Iterable<Found> {
    // A short listing reads its entire result at once, even if the consumer stops early.
    isWhole = isShort(items, options) && Array.isArray(batch);
    if (isWhole) for (const row of batch) if (exists(row)) examine(meter, row, options, content);
    for (const row of batch) {
      if (exists(row)) {
        reachedCount++;
        if (!isWhole) examine(meter, row, options, content);
        if (content === 'items' || content === 'keys') meter.addRows(0, 1);
      }
      yield row;
    }
  }
  return (async function* () {
    let hasStarted = false;
    const start = () => {
      if (!hasStarted) meter.addRows(startCountOf(options));
      hasStarted = true;
    };
    let isAbandoned = false;
    try {
      for await (const batch of batches) {
        start();
        isAbandoned = true;
        yield counted(batch, meter);
        isAbandoned = false;
      }
      start();
    } finally {
      if (isAbandoned && !isWhole) {
        const { limit = READ_AHEAD_COUNT, index } = options;
        const aheadCount = isShort(items, options) ? limit : Math.min(limit, READ_AHEAD_COUNT);
        const rowCount = hasValues(content) && index !== undefined ? 2 : 1;
        meter.addRows(rowCount * Math.max(0, aheadCount - reachedCount));
      }
    }
  })();
}

function isShort({ isolation }: MapServices['items'], options: ListingOptions): boolean {
  const { limit = Number.POSITIVE_INFINITY, copy } = options;
  return limit <= LISTED_COUNT_MAX && isolation !== undefined && copy === undefined;
}

/**
 * Counts the items that a change reads. They count once, even if the change is retried.
 *
 * @param content `items` if the application receives the values.
 */
export function countedDecide(
  meter: WorkMeter | undefined,
  content: 'items' | 'keys',
  decide: Decide,
): Decide {
  if (meter === undefined) return decide;
  let isCounted = false;
  return (items) => {
    if (!isCounted && content === 'keys') meter.addRows(items.length);
    else if (!isCounted) for (const { value } of items) meter.addLookup(value);
    isCounted = true;
    return decide(items);
  };
}
