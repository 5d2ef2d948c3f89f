/**
 * A priority queue ordered by due time. It holds the simulator's events, the timers of nodes and
 * delayed network messages.
 *
 * Invariant: items are removed in order of due time, and items with the same due time in insertion
 * order.
 */
import { assert } from './assert.ts';
import { Heap } from './heap.ts';

/** The queue is unbounded, so the caller must limit the number of items. */
export class DelayQueue<T> {
  private readonly heap = new Heap<T>();

  get size(): number {
    return this.heap.size;
  }

  /** The due time of the first item, or Infinity if the queue is empty. */
  get dueMs(): number {
    return this.heap.first?.priority ?? Number.POSITIVE_INFINITY;
  }

  /** The item that {@link pop} would return. */
  get first(): T | undefined {
    return this.heap.first?.item;
  }

  push(dueMs: number, item: T): void {
    assert(Number.isFinite(dueMs), 'due time');
    this.heap.add(dueMs, item);
  }

  /** Returns true if any item matches. This is a linear scan. */
  some(isWanted: (item: T) => boolean): boolean {
    return this.heap.some(isWanted);
  }

  /** Removes the first item. The queue must not be empty. */
  pop(): T {
    const { first } = this.heap;
    assert(first !== undefined, 'pop from an empty queue');
    this.heap.delete(first);
    return first.item;
  }

  /** Keeps only the items that match. */
  retain(isWanted: (item: T) => boolean): void {
    this.heap.retain(isWanted);
  }
}
