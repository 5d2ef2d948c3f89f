/**
 * The key ranges in which a scan of the row cache has passed many rows without finding a live one. Later scans skip
 * them, so the head of a queue does not get slower with each item that is deleted or expires. The rows themselves
 * stay, because changes need the sequence numbers of deletes, and older snapshots need expired values.
 *
 * Invariants:
 *
 * 1. No key in a range is pending, or has a value that is live at the range's `sinceMs` or later.
 * 2. The ranges are sorted, and do not overlap.
 */
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { firstIndexOf } from '../../../core/base/search.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import type { KeyRange } from '../../contract/format/key-ranges.ts';

export interface EmptyRange extends KeyRange {
  /** The last expiry time of the values in the range, or 0. */
  readonly sinceMs: number;
}

/** A scan records a range after it has passed this many rows. */
const PASSED_COUNT_MIN = 16;
const RANGE_COUNT_MAX = 1024;

export class EmptyRanges {
  private readonly probe: Probe | undefined;
  private ranges: EmptyRange[] = [];

  constructor(probe: Probe | undefined) {
    this.probe = probe;
  }

  /** True if a scan that has passed some rows should record their range. */
  isWanted(passedCount: number): boolean {
    return (
      passedCount >= PASSED_COUNT_MIN ||
      this.probe?.buggify('row cache: record a short empty range') === true
    );
  }

  /** Returns the range that a scan can skip from a position, which lies before the key `bound`. */
  next(bound: RecordKey, isAscending: boolean, wallMs: number): EmptyRange | null {
    const at = firstIndexOf(this.ranges, ({ to }) => (isAscending ? to > bound : to >= bound));
    const range = this.ranges[at];
    if (range === undefined || range.sinceMs > wallMs) return null;
    const isReached = isAscending ? range.from <= bound : range.from < bound;
    this.probe?.sometimes('row cache: a scan skips an empty range', isReached);
    return isReached ? range : null;
  }

  add(range: EmptyRange): void {
    assert(range.from < range.to, 'an empty range has no keys');
    this.replace(range, [range]);
  }

  /** Call this before a write of a key is sent. */
  exclude(key: RecordKey): void {
    if (this.ranges.length > 0) this.replace({ from: key, to: keyAfter(key) }, []);
  }

  clear(): void {
    this.ranges = [];
  }

  /** Cuts some keys out of the ranges, and puts others in their place. */
  private replace({ from, to }: KeyRange, inserted: EmptyRange[]): void {
    const { ranges } = this;
    const start = firstIndexOf(ranges, (range) => range.to > from);
    let end = start;
    while (end < ranges.length && ranges[end]!.from < to) end++;
    if (end > start) {
      const [first, last] = [ranges[start]!, ranges[end - 1]!];
      if (first.from < from) inserted.unshift({ ...first, to: from });
      if (last.to > to) inserted.push({ ...last, from: to });
    } else if (inserted.length === 0) return;
    ranges.splice(start, end - start, ...inserted);
    if (this.probe !== undefined)
      assert(
        ranges.every((range, at) => at === 0 || ranges[at - 1]!.to <= range.from),
        'empty ranges overlap',
      );
    if (ranges.length > RANGE_COUNT_MAX) this.ranges = inserted;
  }
}
