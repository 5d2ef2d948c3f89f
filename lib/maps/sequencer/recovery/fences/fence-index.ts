/**
 * Finds the ranges that touch a key, among ranges that can overlap. A lookup takes logarithmic time, plus the time for
 * the ranges that start within the longest one at that key.
 */
import type { RecordKey } from '../../../../core/base/address.ts';
import { firstIndexWhere } from '../../../../core/base/search.ts';
import type { KeyRange } from '../../../contract/format/key-ranges.ts';

export class FenceIndex<Entry extends { readonly fence: KeyRange }> {
  /** The entries in the order of their first keys. */
  private readonly entries: Entry[] = [];
  /** The greatest end among the entries up to each position. A change truncates it, and a lookup completes it. */
  private readonly ends: RecordKey[] = [];

  get size(): number {
    return this.entries.length;
  }

  add(entry: Entry): void {
    const at = this.countUpTo(entry.fence.from);
    this.entries.splice(at, 0, entry);
    this.ends.length = Math.min(this.ends.length, at);
  }

  delete(entry: Entry): void {
    const at = this.entries.indexOf(entry);
    if (at < 0) return;
    this.entries.splice(at, 1);
    this.ends.length = Math.min(this.ends.length, at);
  }

  /** Returns the entries whose ranges contain a key or end at it. */
  at(key: RecordKey): Entry[] {
    const { entries, ends } = this;
    const count = this.countUpTo(key);
    while (ends.length < count) {
      const { to } = entries[ends.length]!.fence;
      const last = ends.at(-1) ?? to;
      ends.push(last > to ? last : to);
    }
    const found: Entry[] = [];
    for (let at = count - 1; at >= 0 && ends[at]! >= key; at--)
      if (entries[at]!.fence.to >= key) found.push(entries[at]!);
    return found;
  }

  private countUpTo(key: RecordKey): number {
    return firstIndexWhere(this.entries.length, (at) => this.entries[at]!.fence.from > key);
  }
}
