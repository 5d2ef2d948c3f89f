/**
 * A sorted list for queues. Adding or removing an item moves only the items between it and the
 * nearer end. Items that compare as equal stay in the order in which they were added.
 */
import { firstIndexWhere } from '../../core/base/search.ts';

/** The array is compacted when at least this many of its slots, and half of them, are unused. */
const UNUSED_COUNT_MIN = 64;

export class SortedList<Item> {
  /** The items, after `start` unused slots. */
  private items: (Item | undefined)[] = [];
  private start = 0;
  private readonly isBefore: (one: Item, other: Item) => boolean;

  constructor(isBefore: (one: Item, other: Item) => boolean) {
    this.isBefore = isBefore;
  }

  get size(): number {
    return this.items.length - this.start;
  }

  get first(): Item | undefined {
    return this.items[this.start];
  }

  get last(): Item | undefined {
    return this.items.at(-1);
  }

  at(index: number): Item | undefined {
    return this.items[this.start + index];
  }

  add(item: Item): void {
    const { last, isBefore, size } = this;
    if (last === undefined || !isBefore(item, last)) {
      this.items.push(item);
      return;
    }
    const position = this.search((other) => isBefore(item, other)) - this.start;
    if (2 * position >= size) {
      this.items.splice(this.start + position, 0, item);
      return;
    }
    // The items before the new one are fewer, so they move into an unused slot.
    if (this.start === 0) {
      this.start = Math.ceil(size / 4);
      this.items = new Array<Item | undefined>(this.start).fill(undefined).concat(this.items);
    }
    const { items } = this;
    const index = --this.start + position;
    for (let at = this.start; at < index; at++) items[at] = items[at + 1];
    items[index] = item;
  }

  /** Removes an item, which must be in the list. */
  remove(item: Item): void {
    const { items, start, isBefore } = this;
    const from = item === this.first ? start : this.search((other) => !isBefore(other, item));
    const index = items.indexOf(item, from);
    if (index - start >= items.length - index) items.splice(index, 1);
    else {
      for (let at = index; at > start; at--) items[at] = items[at - 1];
      items[this.start++] = undefined;
    }
    if (this.start < UNUSED_COUNT_MIN || this.start < this.size) return;
    this.items = items.slice(this.start);
    this.start = 0;
  }

  /** Returns the array index of the first item that satisfies a monotonic predicate. */
  private search(isAfter: (item: Item) => boolean): number {
    return this.start + firstIndexWhere(this.size, (index) => isAfter(this.at(index)!));
  }
}
