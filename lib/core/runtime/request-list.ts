/**
 * An intrusive doubly linked list that keeps in-flight requests in the order in which they started.
 */
import { assert } from '../base/assert.ts';

/** The links from a request to its neighbors in the list. */
export interface Linked<T> {
  previous: T | null;
  next: T | null;
}

/**
 * A list of in-flight requests in insertion order. It is doubly linked, so a request can be removed
 * from any position.
 *
 * A `Map` would also keep the order, but JavaScript engines link its old hash tables to the newer
 * ones. A long-lived `Map` would therefore retain all past requests until the next full garbage
 * collection.
 *
 * Invariant: a request is in at most one list at a time.
 */
export class RequestList<T extends Linked<T>> {
  count = 0;
  first: T | null = null;
  last: T | null = null;

  add(request: T): void {
    assert(request.previous === null && request.next === null, 'it is in no list');
    request.previous = this.last;
    if (this.last === null) this.first = request;
    else this.last.next = request;
    this.last = request;
    this.count++;
  }

  /** Removes a request, which must be in this list. */
  remove(request: T): void {
    const { previous, next } = request;
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
    request.previous = null;
    request.next = null;
    this.count--;
  }

  /** Returns a snapshot of the list, which later additions and removals do not affect. */
  all(): T[] {
    const requests: T[] = [];
    for (let request = this.first; request !== null; request = request.next) requests.push(request);
    return requests;
  }
}
