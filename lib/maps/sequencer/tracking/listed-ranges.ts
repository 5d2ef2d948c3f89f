/** The keys for which the history retains writes on behalf of listings (`listing-pins.ts`). */
import { END_KEY, type RecordKey } from '../../../core/base/address.ts';
import { firstIndexOf, upperBound } from '../../../core/base/search.ts';
import type { SortedMap } from '../../../core/base/sorted-map.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';

const NO_RANGE: KeyRange = { from: END_KEY, to: END_KEY };

export class ListedRanges {
  /** The keys that the listing has yet to read, in ascending order. It needs their old values. */
  private readonly rest: KeyRange[];
  /** The page that its consumer is reading, if that has expiring items. It needs to know only which of them are written. */
  private page: KeyRange = NO_RANGE;

  /** @param ranges They must not overlap. */
  constructor(ranges: readonly KeyRange[]) {
    this.rest = ranges.toSorted((one, other) => (one.from < other.from ? -1 : 1));
  }

  /** Moves the cursor past some keys. */
  pass(passed: KeyRange, page: KeyRange | null): void {
    const start = firstIndexOf(this.rest, ({ to }) => to > passed.from);
    const end = firstIndexOf(this.rest, ({ from }) => from >= passed.to);
    const left = this.rest.slice(start, end).flatMap(({ from, to }) => [
      { from, to: passed.from },
      { from: passed.to, to },
    ]);
    this.rest.splice(start, end - start, ...left.filter(({ from, to }) => from < to));
    this.page = page ?? NO_RANGE;
  }

  isAhead(key: RecordKey): boolean {
    return this.restAfter(key).from <= key;
  }

  has(key: RecordKey): boolean {
    return isInRange(this.page, key) || this.isAhead(key);
  }

  /** Returns the next key for which {@link has} may have another result. */
  boundaryAfter(key: RecordKey): RecordKey {
    const rest = this.restAfter(key);
    let boundary = END_KEY;
    for (const bound of [rest.from, rest.to, this.page.from, this.page.to])
      if (key < bound && bound < boundary) boundary = bound;
    return boundary;
  }

  private restAfter(key: RecordKey): KeyRange {
    return this.rest[firstIndexOf(this.rest, ({ to }) => to > key)] ?? NO_RANGE;
  }
}

export interface ListingReader {
  readonly position: number;
  readonly listed: ListedRanges;
}

/**
 * Follows a sweep of one map's history in key order, and adds up the memory that each listing needs. It visits the
 * listings only at the boundaries of their ranges, so the cost of a key does not depend on their number.
 */
export class ListingSweep<Reader extends ListingReader> {
  /** The positions of the listings that cover the current key, in ascending order. */
  positions: readonly number[] = [];
  /** The memory that at least one listing needs. */
  bytes = 0;
  private readonly listings: readonly Reader[];
  private readonly totals = new Map<Reader, number>();
  private covering: readonly Reader[] = [];
  /** Element `i` is the memory that exactly the first `i + 1` of the covering listings need. */
  private shares: number[] = [];
  private boundary: RecordKey;

  constructor(listings: readonly Reader[]) {
    this.listings = listings.toSorted((one, other) => one.position - other.position);
    this.boundary = listings.length === 0 ? END_KEY : ('' as RecordKey);
  }

  /** Returns the chains of a map in an order that {@link moveTo} accepts. Without listings, that saves sorting them. */
  inOrder<Chain>(chains: SortedMap<RecordKey, Chain>): Iterable<[RecordKey, Chain]> {
    if (this.listings.length === 0) return chains.entries();
    return [...chains.entries()].sort((one, other) => (one[0] < other[0] ? -1 : 1));
  }

  /** Returns true if {@link positions} may have changed. */
  moveTo(key: RecordKey): boolean {
    if (key < this.boundary) return false;
    this.addShares();
    this.covering = this.listings.filter(({ listed }) => listed.has(key));
    this.positions = this.covering.map(({ position }) => position);
    this.shares = this.covering.map(() => 0);
    this.boundary = END_KEY;
    for (const { listed } of this.listings) {
      const boundary = listed.boundaryAfter(key);
      if (boundary < this.boundary) this.boundary = boundary;
    }
    return true;
  }

  /** Charges a write of the current key to the listings that began before its end. */
  charge(endedAt: number, bytes: number): void {
    const count = upperBound(this.positions, endedAt - 1);
    if (count === 0) return;
    this.shares[count - 1]! += bytes;
    this.bytes += bytes;
  }

  /** Returns the listings that need memory, starting with the one that needs most. */
  largest(): Reader[] {
    this.addShares();
    const needing = [...this.totals].filter(([, bytes]) => bytes > 0);
    return needing.sort((one, other) => other[1] - one[1]).map(([listing]) => listing);
  }

  private addShares(): void {
    for (let bytes = 0; this.shares.length > 0; ) {
      bytes += this.shares.pop()!;
      const listing = this.covering[this.shares.length]!;
      this.totals.set(listing, (this.totals.get(listing) ?? 0) + bytes);
    }
  }
}
