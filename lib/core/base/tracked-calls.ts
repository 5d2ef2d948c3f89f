/** Follows the calls that have several steps, so that `close({ drain: true })` can wait for them. */
import { Barrier, Latch } from './latch.ts';

type Method<Target> = (this: Target, ...args: unknown[]) => Promise<unknown>;

export class TrackedCalls extends Barrier {
  /** Returns a promise that settles as the call does. */
  track<Result>(call: Promise<Result>): Promise<Result> {
    const settled = new Latch();
    this.add(settled);
    return call.then(
      (result) => {
        settled.release();
        return result;
      },
      (error) => {
        settled.release();
        throw error;
      },
    );
  }
}

/** Wraps the methods of a class that return a promise. */
export function trackCalls<Target>(
  prototype: Target,
  methods: readonly (keyof Target & string)[],
  trackerOf: (target: Target) => TrackedCalls | undefined,
): void {
  for (const name of methods) {
    const method = prototype[name] as Method<Target>;
    const tracked: Method<Target> = function (...args) {
      const call = method.apply(this, args);
      return trackerOf(this)?.track(call) ?? call;
    };
    Object.defineProperties(tracked, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(prototype, name, { value: tracked, writable: true, configurable: true });
  }
}
