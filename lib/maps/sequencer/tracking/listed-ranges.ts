/** The keys for which the history retains writes on behalf of listings (`listing-pins.ts`). */
import { END_KEY, type RecordKey } from '../../../core/base/address.ts';
import { firstIndexOf, upperBound } from '../../../core/base/search.ts';
import type { SortedMap } from '../../../core/base/sorted-map.ts';
import { isInRange, type KeyRange, mapRangeOf } from '../../contract/format/key-ranges.ts';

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
    const [start, end] = this.indexesIn(passed);
    const left = this.rest.slice(start, end).flatMap(({ from, to }) => [
      { from, to: passed.from },
      { from: passed.to, to },
    ]);
    this.rest.splice(start, end - start, ...left.filter(({ from, to }) => from < to));
    this.page = page ?? NO_RANGE;
  }

  isAhead(key: RecordKey): boolean {
    return (this.rest[firstIndexOf(this.rest, ({ to }) => to > key)] ?? NO_RANGE).from <= key;
  }

  has(key: RecordKey): boolean {
    return isInRange(this.page, key) || this.isAhead(key);
  }

  /** Returns the ranges that the listing needs, unless they lie outside the given one. */
  overlapping(range: KeyRange): KeyRange[] {
    return [this.page, ...this.rest.slice(...this.indexesIn(range))];
  }

  private indexesIn(range: KeyRange): [start: number, end: number] {
    return [
      firstIndexOf(this.rest, ({ to }) => to > range.from),
      firstIndexOf(this.rest, ({ from }) => from >= range.to),
    ];
  }
}

export interface ListingReader {
  readonly position: number;
  readonly listed: ListedRanges;
}

/** A key at which a listing with a position starts or stops to need the writes. */
interface Boundary {
  readonly key: RecordKey;
  readonly position: number;
  readonly isStart: boolean;
}

/** The listings are ranked by this many samples of a full history. */
const SAMPLE_COUNT = 512;

/**
 * Follows a sweep of one map's history in key order. It visits a listing only at the boundaries of its ranges, so the
 * cost of a key does not depend on their number.
 */
export class ListingSweep<Reader extends ListingReader> {
  /** The memory that at least one listing needs. */
  bytes = 0;
  private readonly listings: readonly Reader[];
  private readonly sampleBytes: number;
  private readonly samples: { readonly key: RecordKey; readonly endedAt: number }[] = [];
  /** The positions of the listings that need the current key, in ascending order. */
  private readonly positions: number[] = [];

  /** @param bytesMax The limit of the history. */
  constructor(listings: readonly Reader[], bytesMax: number) {
    this.listings = listings;
    this.sampleBytes = bytesMax / SAMPLE_COUNT;
  }

  /**
   * Iterates over the chains of a map.
   *
   * @param others Sorted lists of positions. During each step, they include those of the listings that need its key.
   */
  visit<Chain>(
    chains: SortedMap<RecordKey, Chain>,
    others: readonly number[][],
  ): Iterable<[RecordKey, Chain]> {
    if (this.listings.length === 0) return chains.entries();
    const sorted = [...chains.entries()].sort((one, other) => (one[0] < other[0] ? -1 : 1));
    return sorted.length === 0 ? sorted : this.visitSorted(sorted, [this.positions, ...others]);
  }

  private *visitSorted<Chain>(
    sorted: readonly [RecordKey, Chain][],
    lists: readonly number[][],
  ): Iterable<[RecordKey, Chain]> {
    const map = mapRangeOf(sorted[0]![0]);
    const boundaries: Boundary[] = [];
    for (const { position, listed } of this.listings) {
      for (const { from, to } of listed.overlapping(map)) {
        if (from >= to) continue;
        boundaries.push({ key: from, position, isStart: true });
        boundaries.push({ key: to, position, isStart: false });
      }
    }
    boundaries.sort((one, other) => Number(one.key < other.key) - Number(one.key > other.key));
    for (const entry of sorted) {
      while (boundaries.length > 0 && boundaries.at(-1)!.key <= entry[0]) {
        const { position, isStart } = boundaries.pop()!;
        for (const list of lists) {
          const at = upperBound(list, position);
          if (isStart) list.splice(at, 0, position);
          else list.splice(at - 1, 1);
        }
      }
      yield entry;
    }
  }

  /** Charges a write of the current key to the listings that began before its end. */
  charge(key: RecordKey, endedAt: number, bytes: number): void {
    if ((this.positions[0] ?? endedAt) >= endedAt) return;
    this.bytes += bytes;
    while (this.samples.length * this.sampleBytes < this.bytes) this.samples.push({ key, endedAt });
  }

  /** Returns the listings that need memory, starting with the one that needs most. */
  largest(): Reader[] {
    const countOf = ({ position, listed }: Reader) =>
      this.samples.filter(({ key, endedAt }) => position < endedAt && listed.has(key)).length;
    return this.listings
      .map((listing) => ({ listing, count: countOf(listing) }))
      .filter(({ count }) => count > 0)
      .sort((one, other) => other.count - one.count)
      .map(({ listing }) => listing);
  }
}
