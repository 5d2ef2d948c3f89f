/** A set of key ranges, most of which hold a single key. */
import { keyAfter, type RecordKey } from '../../core/base/address.ts';
import { isInRange, type KeyRange } from './key-ranges.ts';

export function rangeOfKey(key: RecordKey): KeyRange {
  return { from: key, to: keyAfter(key) };
}

export class RangeSet {
  private readonly keys = new Set<RecordKey>();
  /** The ranges with more than one key, by their bounds. */
  private readonly wide = new Map<string, KeyRange>();

  constructor(ranges: Iterable<KeyRange> = []) {
    for (const range of ranges) this.add(range);
  }

  get size(): number {
    return this.keys.size + this.wide.size;
  }

  add({ from, to }: KeyRange): void {
    if (to === keyAfter(from)) this.keys.add(from);
    else this.wide.set(`${from.length} ${from}${to}`, { from, to });
  }

  addAll({ keys, wide }: RangeSet): void {
    for (const key of keys) this.keys.add(key);
    for (const [bounds, range] of wide) this.wide.set(bounds, range);
  }

  has(key: RecordKey): boolean {
    if (this.keys.has(key)) return true;
    for (const range of this.wide.values()) if (isInRange(range, key)) return true;
    return false;
  }

  overlaps(other: RangeSet): boolean {
    for (const key of this.keys) if (other.has(key)) return true;
    for (const range of this.wide.values()) {
      for (const key of other.keys) if (isInRange(range, key)) return true;
      for (const { from, to } of other.wide.values())
        if (from < range.to && range.from < to) return true;
    }
    return false;
  }

  toArray(): KeyRange[] {
    return [...Array.from(this.keys, rangeOfKey), ...this.wide.values()];
  }
}
