/**
 * Keeps a loop of awaited calls from starving timers and I/O. A call can settle without leaving the
 * microtask queue, for example if a cache answers it, if it has nothing to do, or if it is invalid. The
 * check is therefore at the entrance of the public methods (`public-calls.ts`), instead of in each path that can complete early.
 *
 * Invariant: only the outcome of a call is delayed. Calls start at once and in their order.
 */
import type { HostTime } from './time.ts';

export type Clock = Pick<HostTime, 'yieldIfDue'>;

/** The clock of the call that has just used {@link skipYield}. */
let skipping: Clock | null = null;

/** Lets the current call settle without yielding. The caller must not do so for every call of a loop. */
export function skipYield(clock: Clock): void {
  skipping = clock;
}

function pauseOf(clock: Clock): Promise<void> | null {
  const isSkipped = skipping === clock;
  skipping = null;
  return isSkipped ? null : (clock.yieldIfDue?.() ?? null);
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

/** Works like {@link withYield} for the first step of a listing. */
export function withYieldAtStart(clock: Clock, iterator: AsyncIterator<unknown>): void {
  const pause = pauseOf(clock);
  if (pause === null) return;
  const { next } = iterator;
  iterator.next = () => {
    iterator.next = next;
    return settleAfter(iterator.next(), pause);
  };
}
