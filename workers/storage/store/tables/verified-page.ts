/**
 * Reads a page of a run with one range scan, and verifies against the key manifest that corruption has
 * hidden none of its rows. SQLite skips the rows of unwanted partitions, and segments that have only
 * such rows are not read at all.
 */
import {
  END_KEY,
  type KeyOrder,
  keyAfter,
  type RecordKey,
} from '../../../../lib/core/base/address.ts';
import { RowOrderError } from '../store-errors.ts';
import { indexOfKey, listsAt, type Segment } from './key-manifest.ts';
import type { KeyRun } from './key-run.ts';
import type { RowRange } from './key-table.ts';
import type { ListedRow } from './packed-rows.ts';
import { isWanted, type PartitionFilter } from './partition-filter.ts';
import { NO_KEY } from './statements.ts';

export interface RowPage {
  /** The first rows of the range. There are none only if the range has none. */
  readonly rows: readonly ListedRow[];
  /** The rest of the range, or `null` if it is known to have no rows. */
  readonly rest: RowRange | null;
}

/**
 * Reads about `count` rows, or fewer if a segment without wanted rows interrupts them.
 *
 * @throws {RowOrderError} if a row is missing
 */
export function readPage(run: KeyRun, range: RowRange, count: number): RowPage {
  const isAscending = range.order === 'ascending';
  // The first row is the neighbor before the range, and the last shows where the range continues.
  let limit = count + 2;
  for (let rest: RowRange | null = range; rest !== null; ) {
    const bounds = nextBounds(run, rest, limit);
    if (bounds === null) break;
    const rows = run.table.readWithNeighbors(run.partition, bounds, limit);
    const { from: low, to: high } = bounds;
    let start = 0;
    let end = rows.length;
    while (start < end && (isAscending ? rows[start]!.key < low : rows[start]!.key >= high))
      start++;
    while (end > start && (isAscending ? rows[end - 1]!.key >= high : rows[end - 1]!.key < low))
      end--;
    const hasNext = end < rows.length;
    const isCut = !hasNext && rows.length === limit;
    if (!isComplete(run, range, rows, start > 0, !hasNext && !isCut)) throw new RowOrderError();
    if (isCut) {
      // The last key may have rows in further partitions, so it is left to the next page.
      const { key } = rows[end - 1]!;
      while (end > start && rows[end - 1]!.key === key) end--;
      if (end === start) limit *= 2;
      else rest = startingAt(range, isAscending ? key : keyAfter(key));
    } else rest = startingAt(range, isAscending ? high : low);
    if (end > start) return { rows: rows.slice(start, end), rest };
  }
  return { rows: [], rest: null };
}

function startingAt({ from, to, order, filter }: RowRange, start: RecordKey): RowRange | null {
  if (order === 'ascending') return start < to ? { from: start, to, order, filter } : null;
  return from < start ? { from, to: start, order, filter } : null;
}

/** Narrows a range to its first consecutive segments with wanted rows. Returns `null` if it has none. */
function nextBounds(run: KeyRun, range: RowRange, limit: number): RowRange | null {
  const { order, filter } = range;
  const isAscending = order === 'ascending';
  let { from, to } = range;
  if (from >= to) return null;
  let segment = isAscending ? run.at(from) : run.below(to);
  while (countWanted(segment, filter, 1) === 0) {
    if (reachesEnd(segment, range)) return null;
    if (isAscending) from = segment.to;
    else to = segment.from;
    segment = run.next(segment, order)!;
  }
  let end = isAscending ? to : from;
  for (let leftCount = limit; !reachesEnd(segment, range); ) {
    // A bound costs SQLite a search, which is wasted if the page cannot reach it.
    if (leftCount === 0) {
      end = isAscending ? END_KEY : NO_KEY;
      break;
    }
    segment = run.next(segment, order)!;
    const count = countWanted(segment, filter, leftCount);
    leftCount -= count;
    if (count > 0) continue;
    end = isAscending ? segment.from : segment.to;
    break;
  }
  return isAscending ? { from, to: end, order, filter } : { from: end, to, order, filter };
}

function reachesEnd(segment: Segment, { from, to, order }: RowRange): boolean {
  return order === 'ascending' ? segment.to >= to : segment.from <= from;
}

function countWanted({ partitions }: Segment, filter: PartitionFilter, countMax: number): number {
  let count = 0;
  for (let index = 0; index < partitions.length && count < countMax; index++)
    if (isWanted(filter, partitions.charCodeAt(index))) count++;
  return count;
}

/**
 * Returns true if the manifest lists these rows, and no other wanted row between them.
 *
 * @param hasPrevious True if the first row precedes the range. Otherwise no wanted row may precede it.
 * @param isLast True if no wanted row may follow.
 */
function isComplete(
  run: KeyRun,
  range: RowRange,
  rows: readonly ListedRow[],
  hasPrevious: boolean,
  isLast: boolean,
): boolean {
  if (!hasPrevious) {
    const segment = range.order === 'ascending' ? run.at(NO_KEY) : run.below(END_KEY);
    return matchesFrom(run, segment, startOf(segment, range.order), range, rows, isLast);
  }
  const { key, partition, keyHash } = rows[0]!;
  const segment = run.at(key);
  // Several keys of a segment can share a fingerprint.
  for (let index = -1; ; ) {
    index = indexOfKey(segment, partition, keyHash, index + 1);
    if (index < 0) return false;
    if (matchesFrom(run, segment, index, range, rows, isLast)) return true;
  }
}

function matchesFrom(
  run: KeyRun,
  first: Segment,
  firstIndex: number,
  { order, filter }: RowRange,
  rows: readonly ListedRow[],
  isLast: boolean,
): boolean {
  const step = order === 'ascending' ? 1 : -1;
  let count = 0;
  for (let segment: Segment | null = first; segment !== null; segment = run.next(segment, order)) {
    const { partitions } = segment;
    let index = segment === first ? firstIndex : startOf(segment, order);
    for (; index >= 0 && index < partitions.length; index += step) {
      if (count < rows.length && listsAt(segment, index, rows[count]!)) {
        if (++count === rows.length && !isLast) return true;
      } else if (isWanted(filter, partitions.charCodeAt(index))) return false;
    }
  }
  return count === rows.length;
}

function startOf({ partitions }: Segment, order: KeyOrder): number {
  return order === 'ascending' ? 0 : partitions.length - 1;
}
