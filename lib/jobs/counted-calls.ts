/** Counts the listings of a job queue (`work-counts.ts`). */
import { countCall, runInCall } from '../core/base/work-counts.ts';

/** Counts a listing that is built on map listings as one call. */
export function asOneCall<Value>(listing: AsyncGenerator<Value, void, void>): AsyncIterable<Value> {
  if (countCall() === undefined) return listing;
  const next = () => runInCall(() => listing.next());
  return { [Symbol.asyncIterator]: () => ({ next, return: () => listing.return() }) };
}
