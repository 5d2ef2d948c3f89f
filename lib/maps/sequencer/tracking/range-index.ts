/**
 * Finds the owners whose ranges contain a key, without visiting the others. A range is filed under the common
 * prefix of its bounds, so a lookup tries one prefix of its key for each length that is in use. It
 * checks all ranges under those prefixes, so it is fast unless many of them share a prefix without containing the key.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { SortedMap } from '../../../core/base/sorted-map.ts';
import type { RangeSet } from '../../contract/format/range-set.ts';

export class RangeIndex<Owner extends { readonly ranges: RangeSet }> {
  private readonly byPrefix = new SortedMap<string, Set<Owner>>();
  private readonly lengths = new Set<number>();

  get isEmpty(): boolean {
    return this.byPrefix.size === 0;
  }

  /** The owner's ranges must not change until it is deleted. */
  add(owner: Owner): void {
    for (const prefix of this.prefixesOf(owner))
      this.byPrefix.set(prefix, (this.byPrefix.get(prefix) ?? new Set()).add(owner));
  }

  delete(owner: Owner): void {
    for (const prefix of this.prefixesOf(owner)) {
      const owners = this.byPrefix.get(prefix);
      if (owners?.delete(owner) && owners.size === 0) this.byPrefix.delete(prefix);
    }
    if (this.isEmpty) this.lengths.clear();
  }

  ownersOf(keys: Iterable<RecordKey>): Set<Owner> {
    const found = new Set<Owner>();
    const collect = (owner: Owner): boolean => {
      found.add(owner);
      return false;
    };
    for (const key of keys) this.find(key, collect);
    return found;
  }

  /** Returns any owner of a key that satisfies a condition. It may test an owner more than once. */
  find(key: RecordKey, isWanted: (owner: Owner) => boolean): Owner | undefined {
    for (const length of [key.length, ...this.lengths]) {
      for (const owner of this.byPrefix.get(key.slice(0, length)) ?? [])
        if (owner.ranges.has(key) && isWanted(owner)) return owner;
    }
    return undefined;
  }

  /** Returns the owners whose ranges overlap some others. */
  overlapping(ranges: RangeSet): Set<Owner> {
    const candidates = new Set<Owner>();
    for (const { from, to } of ranges.wide) {
      const around = Array.from(
        this.lengths,
        (length) => this.byPrefix.get(from.slice(0, length)) ?? [],
      );
      for (const owners of [...around, ...this.byPrefix.between(from, to)])
        for (const owner of owners) candidates.add(owner);
    }
    const found = this.ownersOf(ranges.keys);
    for (const owner of candidates) if (ranges.overlaps(owner.ranges)) found.add(owner);
    return found;
  }

  private *prefixesOf({ ranges }: Owner): Iterable<string> {
    yield* ranges.keys;
    for (const { from, to } of ranges.wide) {
      let length = 0;
      while (length < from.length && from[length] === to[length]) length++;
      this.lengths.add(length);
      yield from.slice(0, length);
    }
  }
}
