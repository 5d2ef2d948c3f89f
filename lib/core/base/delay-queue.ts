/**
 * A priority queue ordered by due time, implemented as a binary heap. It holds the simulator's
 * events, the timers of nodes and delayed network messages.
 *
 * Invariant: items are removed in order of due time, and items with the same due time in insertion
 * order.
 */
import { assert } from './assert.ts';

interface DelayedItem<T> {
  readonly dueMs: number;
  /** The insertion counter, which orders items with the same due time. */
  readonly sequence: number;
  readonly item: T;
}

function isBefore(a: DelayedItem<unknown>, b: DelayedItem<unknown>): boolean {
  return a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.sequence < b.sequence);
}

/**
 * A queue of items ordered by due time. It is unbounded, so the caller must limit the number of
 * items.
 */
export class DelayQueue<T> {
  private heap: DelayedItem<T>[] = [];
  private sequence = 0;

  get size(): number {
    return this.heap.length;
  }

  /** The due time of the first item, or Infinity if the queue is empty. */
  get dueMs(): number {
    return this.heap[0]?.dueMs ?? Number.POSITIVE_INFINITY;
  }

  /** The item that {@link pop} would return. */
  get first(): T | undefined {
    return this.heap[0]?.item;
  }

  push(dueMs: number, item: T): void {
    assert(Number.isFinite(dueMs), 'due time');
    const entry = { dueMs, sequence: this.sequence++, item };
    let index = this.heap.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (isBefore(this.heap[parent]!, entry)) break;
      this.heap[index] = this.heap[parent]!;
      index = parent;
    }
    this.heap[index] = entry;
  }

  /** Returns true if any item matches. This is a linear scan. */
  some(isWanted: (item: T) => boolean): boolean {
    return this.heap.some(({ item }) => isWanted(item));
  }

  /** Removes the first item. The queue must not be empty. */
  pop(): T {
    const first = this.heap[0];
    const last = this.heap.pop();
    assert(first !== undefined && last !== undefined, 'pop from an empty queue');
    if (first !== last) this.sink(last);
    return first.item;
  }

  /** Keeps only the items that match. */
  retain(isWanted: (item: T) => boolean): void {
    const kept = this.heap.filter(({ item }) => isWanted(item));
    // A sorted array is a valid heap.
    this.heap = kept.sort((a, b) => (isBefore(a, b) ? -1 : 1));
  }

  /** Replaces the root of the heap with `entry` and sifts it down. */
  private sink(entry: DelayedItem<T>): void {
    const { heap } = this;
    let index = 0;
    while (true) {
      let child = 2 * index + 1;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (child >= heap.length || isBefore(entry, heap[child]!)) break;
      heap[index] = heap[child]!;
      index = child;
    }
    heap[index] = entry;
  }
}
