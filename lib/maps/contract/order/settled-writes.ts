/**
 * Tells a transaction which of the writes that were called before it have settled since a given moment. A snapshot of that
 * moment may lack them.
 *
 * The log is a linked list of which this class keeps only the end, so an entry lives only as long as an earlier mark.
 */
import type { ItemLocation } from '../format/item.ts';

/** A position in the log. Its fields describe the next write that has settled, unless it is the end. */
interface SettledMark {
  ordinal: number;
  items: readonly ItemLocation[];
  next: SettledMark | null;
}

export class SettledWrites {
  private end: SettledMark = emptyMark();
  /** No mark concerns a write with this ordinal or a later one. */
  private ordinalLimit = 0;

  /** Returns the current position, for questions about the writes before an ordinal. */
  mark(ordinal: number): SettledMark {
    this.ordinalLimit = Math.max(this.ordinalLimit, ordinal);
    return this.end;
  }

  add(ordinal: number, items: readonly ItemLocation[]): void {
    if (ordinal >= this.ordinalLimit) return;
    const { end } = this;
    end.ordinal = ordinal;
    end.items = items;
    this.end = end.next = emptyMark();
  }

  /** True if a write before an ordinal has settled on one of some items since a mark. */
  hasAny(since: SettledMark, ordinal: number, items: readonly ItemLocation[]): boolean {
    if (since === this.end) return false;
    const keys = new Set(items.map(({ recordKey }) => recordKey));
    for (let entry = since; entry.next !== null; entry = entry.next)
      if (entry.ordinal < ordinal && entry.items.some(({ recordKey }) => keys.has(recordKey)))
        return true;
    return false;
  }
}

function emptyMark(): SettledMark {
  return { ordinal: 0, items: [], next: null };
}
