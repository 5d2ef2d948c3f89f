/** The key ranges of one index that are known to be exact (see `entry-tracker.ts`). */
import type { EntryRange } from '../../contract/format/key-ranges.ts';

/** Returns the part at the end of a range that is not known to be exact, or `null` if there is none. */
export function unverifiedPart(exact: readonly EntryRange[], range: EntryRange): EntryRange | null {
  for (let { from } = range; from < range.to; ) {
    const next = exact.find((one) => spans(one, range) && one.from <= from && from < one.to);
    if (next === undefined) return { ...range, from };
    from = next.to;
  }
  return null;
}

/** Adds a range and merges it with its neighbors. Beyond `countMax`, the oldest are forgotten. */
export function withRange(
  exact: readonly EntryRange[],
  added: EntryRange,
  countMax: number,
): readonly EntryRange[] {
  let { from, to } = added;
  for (const one of exact) {
    if (one.partition !== added.partition || one.to < from || one.from > to) continue;
    if (one.from < from) from = one.from;
    if (one.to > to) to = one.to;
  }
  const others = exact.filter((one) => !spans(added, one) || one.from < from || one.to > to);
  return [...others, { partition: added.partition, from, to }].slice(-countMax);
}

function spans(outer: EntryRange, inner: EntryRange): boolean {
  return outer.partition === null || outer.partition === inner.partition;
}
