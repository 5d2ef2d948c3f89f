/**
 * Keyset pagination for maps, indexes, buckets and job queues. Every listing is sorted by a unique
 * position, and a page starts right after the position in its cursor.
 *
 * Invariant: an item that keeps its position appears on exactly one page, whatever else is written
 * between the pages.
 */

import { keyAfter, type RecordKey } from '../../core/base/address.ts';
import type { Batches } from '../../core/base/batches.ts';
import { checkInteger } from '../../core/base/check.ts';
import { type CursorScope, decodeCursor, encodeCursor } from '../../core/base/cursor.ts';
import type { Scan } from './scan.ts';

/** The options that select one page of a listing. */
export interface PageOptions {
  /**
   * The `cursor` of the previous page. Omit it, or pass `null`, to get the first page.
   *
   * @default the first page
   */
  readonly cursor?: string | null | undefined;
  /** The maximum number of items on the page, from 1 to 100,000. @default 100 */
  readonly limit?: number | undefined;
}

/** One page of a listing, as returned by `page()`. */
export interface Page<Item> {
  /** The items on this page, in the order of the listing. */
  readonly items: Item[];
  /**
   * The cursor for the next page, or `null` if this is the last page. It is an encrypted, URL-safe
   * string that stays valid across restarts and in other processes of the same cluster or table.
   */
  readonly cursor: string | null;
}

/**
 * A sorted source of items for pagination. Each item has a unique sort key, called its position,
 * and the listing can resume after any position.
 */
export interface Listing<Found> {
  readonly scope: CursorScope;
  /** True if the listing is empty and its scope is unknown, so that it accepts any cursor. */
  readonly ignoresCursor?: boolean;
  /**
   * Yields the items in sort order.
   *
   * @param after The sort key of the previous page's last item, or `null` for the first page.
   * @param limit The maximum number of items that the caller will read.
   */
  list(after: string | null, limit: number): Batches<Found>;
  /** Returns an item's unique sort key as a binary string, which is stored in the cursor. */
  positionOf(found: Found): string;
}

export const pageOptionNames = { cursor: true, limit: true } as const;

const LIMIT_DEFAULT = 100;
const LIMIT_MAX = 100_000;

/** @throws {RingletError} RINGLET_CURSOR_INVALID, RINGLET_OPTION_INVALID, and the listing's errors */
export async function readPage<Found>(
  { scope, ignoresCursor, list, positionOf }: Listing<Found>,
  { cursor = null, limit = LIMIT_DEFAULT }: PageOptions,
): Promise<Page<Found>> {
  checkInteger('limit', limit, 1, LIMIT_MAX);
  if (scope.cipher?.hasKey === false) await scope.cipher.load?.();
  const after = cursor === null || ignoresCursor ? null : decodeCursor(scope, cursor);
  const items: Found[] = [];
  // One extra item tells whether another page follows, so that the last page is never empty.
  for await (const batch of list(after, limit + 1)) {
    for (const found of batch) {
      if (items.length === limit) {
        return { items, cursor: encodeCursor(scope, positionOf(items.at(-1)!)) };
      }
      items.push(found);
    }
  }
  return { items, cursor: null };
}

/**
 * Narrows a key range to the keys that follow a cursor's position in scan order.
 *
 * @param start The common prefix of the range's keys, which the position omits.
 */
export function rangeAfter<Range extends Pick<Scan, 'from' | 'to' | 'order'>>(
  range: Range,
  start: string,
  position: string | null,
): Range {
  if (position === null) return range;
  const last = (start + position) as RecordKey;
  if (range.order === 'descending') return last < range.to ? { ...range, to: last } : range;
  return last >= range.from ? { ...range, from: keyAfter(last) } : range;
}
