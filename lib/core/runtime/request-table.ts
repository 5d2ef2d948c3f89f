/** Requests under way: a table that finds them by their ids, and a list that keeps their order. */
import type { RequestId } from '../base/address.ts';
import { assert } from '../base/assert.ts';

interface Identified {
  readonly requestId: RequestId;
}

/**
 * Finds what waits for an answer by the id that the answer will name.
 *
 * An entry's place is the low bits of its id. That takes a fifth of the time of a `Map`, which also
 * keeps ended entries in memory: see {@link RequestList}.
 *
 * Invariant: each place has one entry at most, and half of the places are free. An entry that waits
 * for long does not make the table grow: the next ids leave its place out.
 */
export class RequestTable<Entry extends Identified> {
  private readonly placeCountMin: number;
  private places: (Entry | null)[];
  count = 0;

  /** @param placeCountMin A power of two. Twice as many entries as usual fit best. */
  constructor(placeCountMin: number) {
    this.placeCountMin = placeCountMin;
    this.places = emptyPlaces(placeCountMin);
  }

  get placeCount(): number {
    return this.places.length;
  }

  /** Takes ids until there is one whose place is free. */
  takeId(take: () => RequestId): RequestId {
    if (2 * this.count >= this.places.length) this.grow();
    let id = take();
    while (this.places[id & (this.places.length - 1)] !== null) id = take();
    return id;
  }

  /** @param entry Its id is the last one that {@link takeId} gave. */
  add(entry: Entry): void {
    this.places[entry.requestId & (this.places.length - 1)] = entry;
    this.count++;
  }

  get(id: RequestId): Entry | null {
    const found = this.places[id & (this.places.length - 1)]!;
    return found !== null && found.requestId === id ? found : null;
  }

  /** @returns `false` if it is not there any more */
  remove({ requestId }: Entry): boolean {
    const place = requestId & (this.places.length - 1);
    if (this.places[place]?.requestId !== requestId) return false;
    this.places[place] = null;
    this.count--;
    if (this.count === 0 && this.places.length > this.placeCountMin) {
      this.places = emptyPlaces(this.placeCountMin);
    }
    return true;
  }

  removeIf(isOver: (entry: Entry) => boolean): void {
    for (const entry of this.places) if (entry !== null && isOver(entry)) this.remove(entry);
  }

  private grow(): void {
    const before = this.places;
    const places = emptyPlaces<Entry>(2 * before.length);
    // Ids that differ in their low bits still do when one more bit counts.
    for (const entry of before) {
      if (entry !== null) places[entry.requestId & (places.length - 1)] = entry;
    }
    this.places = places;
  }
}

function emptyPlaces<Entry>(count: number): (Entry | null)[] {
  return new Array<Entry | null>(count).fill(null);
}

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
