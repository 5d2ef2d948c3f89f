/** Verifies against the key manifest that corruption has hidden no row of a page. */
import { isBefore, type KeyOrder } from '../../../lib/core/base/address.ts';
import type { KeyInterval } from '../../../lib/core/base/key-interval.ts';
import { RowOrderError } from '../store-errors.ts';
import type { Segments } from './key-manifest.ts';
import type { KeyRow } from './key-row.ts';

/** Returns the number of rows to read for a page, including the neighbor before it. */
export function rowCountOf({ after }: KeyInterval, countMax: number): number {
  return after === null ? countMax : countMax + 1;
}

/**
 * Returns the first `countMax` rows of an interval in a keyspace that is not empty.
 *
 * @param rows The rows with their neighbors, read with the limit of {@link rowCountOf}.
 * @throws {RowOrderError} if a row is missing
 */
export function verifiedPage(
  segments: Segments,
  rows: readonly KeyRow[],
  interval: KeyInterval,
  countMax: number,
  order: KeyOrder,
): KeyRow[] {
  const { after, through } = interval;
  const rowCountMax = rowCountOf(interval, countMax);
  if (rows.length === 0) throw new RowOrderError();

  // A page that has no neighbor on one side must extend to that end of the keyspace.
  const hasPrevious = after !== null && !isBefore(after, rows[0]!.key, order);
  const hasNext = through !== null && isBefore(through, rows.at(-1)!.key, order);
  const isAtEnd = !hasNext && rows.length < rowCountMax;
  const isComplete =
    order === 'ascending'
      ? segments.areConsecutive(rows, !hasPrevious, isAtEnd)
      : segments.areConsecutive(rows.toReversed(), isAtEnd, !hasPrevious);
  const start = Number(hasPrevious);
  const page = rows.slice(start, Math.min(start + countMax, rows.length - Number(hasNext)));
  // A corrupt key elsewhere can make the search for a neighbor end too far away.
  const isInside =
    page.length === 0 ||
    ((after === null || isBefore(after, page[0]!.key, order)) &&
      (through === null || !isBefore(through, page.at(-1)!.key, order)));
  if (!isComplete || !isInside) throw new RowOrderError();
  return page;
}
