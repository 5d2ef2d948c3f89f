/**
 * An intrusive doubly linked list that keeps in-flight requests in the order in which they started.
 */
import { assert } from '../base/assert.ts';

/** Links a request to its neighbours. */
export interface Linked<T> {
  previous: T | null;
  next: T | null;
}

/**
 * Requests under way, in the order in which they were added. It is a linked list, so that a request
 * can leave from any position.
 *
 * A `Map` would do, but an engine links its old tables to the later ones. So a `Map` that has grown
 * old keeps all requests since then in memory, until the whole heap is collected.
 *
 * Invariant: a request is in one list at a time.
 */
export class RequestList<T extends Linked<T>> {
  count = 0;
  first: T | null = null;
  private last: T | null = null;

  add(request: T): void {
    assert(request.previous === null && request.next === null, 'it is in no list');
    request.previous = this.last;
    if (this.last === null) this.first = request;
    else this.last.next = request;
    this.last = request;
    this.count++;
  }

  /** The request must be in this list. */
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

  /** Requests that are added or removed meanwhile make no difference. */
  all(): T[] {
    const requests: T[] = [];
    for (let request = this.first; request !== null; request = request.next) requests.push(request);
    return requests;
  }
}
