/**
 * Bounded waits for tests. After a minute, a wait fails and reports the last state that it saw. A
 * hand-written polling loop would instead hang for minutes without any output.
 */
import { setImmediate } from 'node:timers/promises';
import { inspect } from 'node:util';

export const WAIT_MS_MAX = 60_000;
const SEEN_COUNT_MAX = 10;
const ROUND_COUNT_MAX = 100;
/** An upper bound that no test's pagination reaches. */
const PAGE_COUNT_MAX = 1000;

/**
 * Polls `ask` until its result is accepted, and returns that result.
 * @param isAccepted By default, any truthy result is accepted.
 * @throws after a minute, with the last result
 */
export async function askUntil<T>(
  ask: () => T | Promise<T>,
  isAccepted: (answer: T) => boolean = Boolean,
): Promise<T> {
  const endMs = performance.now() + WAIT_MS_MAX;
  for (;;) {
    const answer = await ask();
    if (isAccepted(answer)) return answer;
    if (performance.now() > endMs)
      throw new Error(`timed out polling ${ask}; last result: ${inspect(answer)}`);
    // If `ask` does no I/O, the loop would starve the event loop without this yield.
    await setImmediate();
  }
}

/**
 * Waits for a promise, with a timeout.
 * @param seen Returns the state to report if the promise does not settle.
 * @throws after a minute
 */
export async function within<T>(promise: Promise<T>, seen: () => unknown): Promise<T> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => late.reject(new Error(`timed out; last observed: ${inspect(seen(), { depth: 4 })}`)),
    WAIT_MS_MAX,
  );
  try {
    return await Promise.race([promise, late.promise]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Waits for a promise that depends on no timer or other thread. The limit counts event loop
 * iterations, so a busy machine cannot cause a failure.
 * @throws if the promise has not settled after 100 iterations
 */
export async function atOnce<T>(promise: Promise<T>): Promise<T> {
  let hasEnded = false;
  const end = () => {
    hasEnded = true;
  };
  promise.then(end, end);
  for (let round = 0; round < ROUND_COUNT_MAX && !hasEnded; round++) await setImmediate();
  if (!hasEnded) throw new Error(`still waiting after ${ROUND_COUNT_MAX} rounds`);
  return promise;
}

/**
 * Bounds a pagination loop, which would never end if a page were repeated.
 * @returns a function that returns the loop condition unchanged, and throws after 1,000 pages
 * @example
 * const isPage = limitPages();
 * do start = await readFrom(start); while (isPage(start !== undefined));
 */
export function limitPages(): (hasMore: boolean) => boolean {
  let count = 0;
  return (hasMore) => {
    if (hasMore && ++count === PAGE_COUNT_MAX)
      throw new Error(`the pagination has not ended after ${count} pages`);
    return hasMore;
  };
}

/**
 * Records events in order, so that a test can wait for them. {@link next} returns each event at
 * most once.
 */
export class Seen<T> {
  readonly all: T[] = [];
  private position = 0;
  private wake: () => void = () => {};

  readonly add = (one: T): void => {
    this.all.push(one);
    this.wake();
  };

  /**
   * Resolves with the next matching event, and skips the events before it.
   * @throws after a minute without any event, with the most recent events
   */
  async next(isAwaited: (one: T) => boolean): Promise<T> {
    for (;;) {
      while (this.position < this.all.length) {
        const one = this.all[this.position++]!;
        if (isAwaited(one)) return one;
      }
      const more = new Promise<void>((resolve) => {
        this.wake = resolve;
      });
      await within(more, () => this.all.slice(-SEEN_COUNT_MAX));
    }
  }
}
