/**
 * The closed-loop load generator. It performs a fixed number of operations, so that all
 * sides do the same work however fast they are.
 */

/**
 * Performs the operation with the given number, and throws if its result is wrong. It returns a
 * promise if the store is asynchronous.
 */
export type Perform = (operation: number) => unknown;

/** The concurrency of the benchmarks that saturate a store. */
export const IN_FLIGHT = 64;

export interface Load {
  /** The number of the first operation. */
  readonly first: number;
  readonly count: number;
  /** The maximum number of concurrent operations. */
  readonly inFlight: number;
}

/**
 * The closed loop reads no clock and does not await synchronous operations. Such overhead would be
 * added to both sides of a ratio, and would move the ratio of a cheap operation toward 1.
 */
export async function generateLoad(
  { first, count, inFlight }: Load,
  perform: Perform,
): Promise<void> {
  let next = first;
  const runClient = async () => {
    while (next < first + count) {
      const pending = perform(next++);
      if (pending instanceof Promise) await pending;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, runClient));
}
