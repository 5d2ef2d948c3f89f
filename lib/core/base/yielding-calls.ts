/**
 * Keeps a loop of awaited calls from starving timers and I/O. A call can settle without leaving the
 * microtask queue, for example if a cache answers it, if it has nothing to do, or if it is invalid. The
 * check therefore wraps the public methods, instead of each path that can complete early.
 *
 * Invariant: only the outcome of a call is delayed. Calls start at once and in their order.
 */
import type { HostTime } from './time.ts';

export type Clock = Pick<HostTime, 'yieldIfDue'>;
type Method<Target> = (this: Target, ...args: unknown[]) => unknown;

/** The clock of the call that has just used {@link skipYield}. */
let skipping: Clock | null = null;

/** Lets the current call settle without yielding. The caller must not do so for every call of a loop. */
export function skipYield(clock: Clock): void {
  skipping = clock;
}

function pauseOf(clock: Clock | undefined): Promise<void> | null {
  const isSkipped = skipping === clock;
  skipping = null;
  return isSkipped ? null : (clock?.yieldIfDue?.() ?? null);
}

/** Wraps the methods of a class that return a promise or an async generator. */
export function yieldBetweenCalls<Target>(
  prototype: Target,
  methods: readonly (keyof Target & string)[],
  clockOf: (target: Target) => Clock | undefined,
): void {
  for (const name of methods) {
    const method = prototype[name] as Method<Target>;
    const yielding: Method<Target> = function (...args) {
      const result = method.apply(this, args);
      const pause = pauseOf(clockOf(this));
      if (pause === null) return result;
      if (Symbol.asyncIterator in (result as object))
        return withDelayedStart(result as AsyncIterator<unknown>, pause);
      return settleAfter(result as Promise<unknown>, pause);
    };
    Object.defineProperties(yielding, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(prototype, name, { value: yielding, writable: true, configurable: true });
  }
}

/** Returns the outcome of one call, after yielding to the event loop if that is due. */
export function withYield<Result>(clock: Clock, call: Promise<Result>): Promise<Result> {
  const pause = pauseOf(clock);
  return pause === null ? call : settleAfter(call, pause);
}

async function settleAfter<Result>(call: Promise<Result>, pause: Promise<void>): Promise<Result> {
  try {
    return await call;
  } finally {
    await pause;
  }
}

function withDelayedStart(
  iterator: AsyncIterator<unknown>,
  pause: Promise<void>,
): AsyncIterator<unknown> {
  const { next } = iterator;
  iterator.next = () => {
    iterator.next = next;
    return settleAfter(iterator.next(), pause);
  };
  return iterator;
}
