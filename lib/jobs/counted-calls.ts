/** Makes each method of a job queue count as one call (`work-counts.ts`), whichever map calls it makes. */
import { countCall, runInCall, runUncounted } from '../core/base/work-counts.ts';

type Method<Target> = (this: Target, ...args: unknown[]) => unknown;

/**
 * Wraps methods of a class.
 *
 * @param waits The methods that wait for workers. Their reads depend on timing, and are not counted.
 */
export function countCalls<Target>(
  prototype: Target,
  methods: readonly (keyof Target & string)[],
  waits: readonly (keyof Target & string)[],
): void {
  for (const name of [...methods, ...waits]) {
    const method = prototype[name] as Method<Target>;
    const run = waits.includes(name) ? runUncounted : runInCall;
    const counted: Method<Target> = function (...args) {
      if (countCall() === undefined) return method.apply(this, args);
      return run(() => method.apply(this, args));
    };
    Object.defineProperties(counted, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(prototype, name, { value: counted });
  }
}

/** Counts a listing that is built on map listings as one call. */
export function asOneCall<Value>(listing: AsyncGenerator<Value, void, void>): AsyncIterable<Value> {
  if (countCall() === undefined) return listing;
  const next = () => runInCall(() => listing.next());
  return { [Symbol.asyncIterator]: () => ({ next, return: () => listing.return() }) };
}
