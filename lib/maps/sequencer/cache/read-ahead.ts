/**
 * Decides how many rows a short scan reads from the nodes when it misses the row cache. Most of the cost of a short
 * page is its round trip. If the pages of one range keep missing, each therefore reads beyond its limit,
 * and caches the rows of later pages. A page among many expired items also needs fewer round trips that way.
 *
 * Scans belong to the same range if they run toward the same bound. The first page of a range reads nothing ahead,
 * because most ranges, such as the latest items of one user, are never read any further.
 *
 * Invariant: a range reads ahead at most twice the rows that its earlier scans have added to the cache's complete
 * ranges. Scans that miss because of pending writes, or whose rows are not kept, thus soon read only their limit.
 *
 * Without this, pages at random keys of a cold map need 1.9 times the CPU time (ablation `read-ahead`).
 */
import type { Scan } from '../../../client/bucket/scan.ts';
import type { FilledPage } from './row-cache.ts';

/** The limits of one read-ahead, which delays its page. */
const ROW_COUNT_MAX = 1024;
const BYTES_MAX = 512 * 1024;
/** A range saves credit for this many read-aheads, which limits those that run concurrently. */
const SAVED_COUNT_MAX = 4;
const RANGE_COUNT_MAX = 1024;

interface Credit {
  /** The number of rows that the range may still read ahead. */
  leftCount: number;
  /** The number of rows in one read-ahead, judging by the size of the latest ones. */
  readonly countMax: number;
}

export class ReadAhead {
  private readonly credits = new Map<string, Credit>();

  /** Returns the number of rows that a scan should request first, and charges them to its range. */
  take(scan: Scan): number {
    const credit = this.credits.get(rangeOf(scan));
    const count = credit === undefined ? 0 : Math.min(credit.leftCount, credit.countMax);
    if (count <= scan.limit) return scan.limit;
    credit!.leftCount -= count;
    return count;
  }

  onFilled(scan: Scan, { rowCount, addedCount, bytes }: FilledPage): void {
    const { credits } = this;
    if (rowCount === 0) return;
    if (credits.size >= RANGE_COUNT_MAX) credits.clear();
    const range = rangeOf(scan);
    const countMax = Math.min(ROW_COUNT_MAX, Math.floor((BYTES_MAX * rowCount) / bytes));
    const earned = (credits.get(range)?.leftCount ?? 0) + 2 * addedCount;
    credits.set(range, { leftCount: Math.min(earned, SAVED_COUNT_MAX * countMax), countMax });
  }
}

/** Scans of keys are separate, because the size of their rows says nothing about that of the values. */
function rangeOf({ from, to, order, keysOnly }: Scan): string {
  return `${keysOnly ? 'keys' : 'values'} ${order === 'ascending' ? `<${to}` : `>${from}`}`;
}
