/**
 * Decides how many rows a short scan reads from the nodes when it misses the row cache. Most of the cost of a short
 * page is its round trip. If the pages of one range keep missing, each therefore reads beyond its limit,
 * and caches the rows of later pages. A page among many expired items also needs fewer round trips that way.
 *
 * Scans belong to the same range if they run toward the same bound. The first page of a range reads nothing ahead,
 * because most ranges, such as the latest items of one user, are never read any further.
 *
 * Invariants:
 * 1. A range reads ahead at most twice the rows that its earlier scans have added to the cache's complete
 *    ranges. Scans that miss because of pending writes, or whose rows are not kept, thus soon read only their limit.
 * 2. A read-ahead has at most {@link MISS_COUNT} rows, plus {@link HIT_COUNT} for each page that has hit the cache
 *    since the last one. A few scattered pages of a large map therefore stay cheap.
 *
 * Without this, pages at random keys of a cold map need 1.5 times the CPU time (ablation `read-ahead`).
 */
import type { Scan } from '../../../client/scans/scan.ts';
import type { FilledPage } from './row-cache.ts';

/** The limits of one read-ahead, which delays its page. */
const ROW_COUNT_MAX = 1024;
const BYTES_MAX = 512 * 1024;
/** A miss alone allows few rows, because no later page may need them. */
const MISS_COUNT = 64;
/** These rows cost about as much as the round trip that a hit has saved. */
const HIT_COUNT = 256;
/** A range saves credit for this many read-aheads, which limits those that run concurrently. */
const SAVED_COUNT_MAX = 4;
const RANGE_COUNT_MAX = 1024;

interface Credit {
  /** The number of rows that the range may still read ahead. */
  leftCount: number;
  /** The number of rows that its hits have allowed since its last read-ahead. */
  allowedCount: number;
  /** The number of rows in one read-ahead, judging by the size of the latest ones. */
  readonly countMax: number;
}

export class ReadAhead {
  private readonly credits = new Map<string, Credit>();

  /** Returns the number of rows that a scan should request first, and charges them to its range. */
  take(scan: Scan): number {
    const credit = this.credits.get(rangeOf(scan));
    if (credit === undefined) return scan.limit;
    const count = Math.min(credit.leftCount, credit.allowedCount + MISS_COUNT, credit.countMax);
    if (count <= scan.limit) return scan.limit;
    credit.leftCount -= count;
    credit.allowedCount = 0;
    return count;
  }

  /** Records that the cache has served an entire page. */
  onHit(scan: Scan): void {
    const credit = this.credits.size > 0 ? this.credits.get(rangeOf(scan)) : undefined;
    if (credit !== undefined) credit.allowedCount += HIT_COUNT;
  }

  onFilled(scan: Scan, { rowCount, addedCount, bytes }: FilledPage): void {
    const { credits } = this;
    if (rowCount === 0) return;
    if (credits.size >= RANGE_COUNT_MAX) credits.clear();
    const range = rangeOf(scan);
    const countMax = Math.min(ROW_COUNT_MAX, Math.floor((BYTES_MAX * rowCount) / bytes));
    const { leftCount: savedCount = 0, allowedCount = 0 } = credits.get(range) ?? {};
    const leftCount = Math.min(savedCount + 2 * addedCount, SAVED_COUNT_MAX * countMax);
    credits.set(range, { leftCount, allowedCount, countMax });
  }
}

/** Scans of keys are separate, because the size of their rows says nothing about that of the values. */
function rangeOf({ from, to, order, keysOnly }: Scan): string {
  return `${keysOnly ? 'keys' : 'values'} ${order === 'ascending' ? `<${to}` : `>${from}`}`;
}
