/** A set of key ranges, most of which hold a single key. */
import { keyAfter, type RecordKey } from '../../../core/base/address.ts';
import { firstIndexOf } from '../../../core/base/search.ts';
import type { KeyRange } from './key-ranges.ts';

export function rangeOfKey(key: RecordKey): KeyRange {
  return { from: key, to: keyAfter(key) };
}

export class RangeSet {
  readonly keys: Set<RecordKey> = new Set();
  /** The ranges with more than one key. They are sorted, and neither overlap nor touch. */
  readonly wide: KeyRange[] = [];

  constructor(ranges: Iterable<KeyRange> = []) {
    for (const range of ranges) this.add(range);
  }

  get size(): number {
    return this.keys.size + this.wide.length;
  }

  add({ from, to }: KeyRange): void {
    const { wide } = this;
    if (to === keyAfter(from)) this.keys.add(from);
    else if (from < to) {
      const merged = { from, to };
      const start = firstIndexOf(wide, (range) => range.to >= from);
      const end = firstIndexOf(wide, (range) => range.from > to);
      for (const old of wide.splice(start, end - start, merged)) {
        if (old.from < merged.from) merged.from = old.from;
        if (old.to > merged.to) merged.to = old.to;
      }
    }
  }

  has(key: RecordKey): boolean {
    return this.keys.has(key) || this.wideAround(key) !== null;
  }

  contains({ from, to }: KeyRange): boolean {
    return (
      (this.wideAround(from)?.to ?? '') >= to || (this.keys.has(from) && to === keyAfter(from))
    );
  }

  overlaps(other: RangeSet): boolean {
    return this.hasStartIn(other) || other.hasStartIn(this);
  }

  /** Returns a copy without some single keys. */
  without(keys: readonly RecordKey[]): RangeSet {
    const rest = new RangeSet(this.wide);
    for (const key of this.keys) rest.keys.add(key);
    for (const key of keys) rest.keys.delete(key);
    return rest;
  }

  toArray(): KeyRange[] {
    return [...Array.from(this.keys, rangeOfKey), ...this.wide];
  }

  private hasStartIn(other: RangeSet): boolean {
    for (const key of this.keys) if (other.has(key)) return true;
    return this.wide.some(({ from }) => other.has(from));
  }

  /** Returns the range with more than one key that contains a key. */
  wideAround(key: RecordKey): KeyRange | null {
    const range = this.wide[firstIndexOf(this.wide, ({ to }) => to > key)];
    return range !== undefined && range.from <= key ? range : null;
  }
}
