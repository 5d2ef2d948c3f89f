/**
 * The load generator of the cost benchmark. It performs a fixed number of operations, so that all
 * sides do the same work however fast they are.
 */
import { runOperations } from '../../lib/core/base/runner.ts';
import { timerClock } from './timer-clock.ts';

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
  /** The rate of an open loop. Without a rate, the load is a closed loop. */
  readonly perSecond?: number | undefined;
}

/**
 * Performs the operations of a load.
 * @returns the latency of each operation in milliseconds for an open loop, and no latencies for a
 * closed loop
 */
export async function generateLoad(load: Load, perform: Perform): Promise<number[]> {
  if (load.perSecond !== undefined) return runOpenLoop(load, load.perSecond, perform);
  await runClosedLoop(load, perform);
  return [];
}

/**
 * The closed loop reads no clock and does not await synchronous operations. Such overhead would be
 * added to both sides of a ratio, and would move the ratio of a cheap operation toward 1.
 */
async function runClosedLoop({ first, count, inFlight }: Load, perform: Perform): Promise<void> {
  let next = first;
  const runClient = async () => {
    while (next < first + count) {
      const pending = perform(next++);
      if (pending instanceof Promise) await pending;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, runClient));
}

/** The open loop measures from each operation's scheduled start, which avoids coordinated omission. */
async function runOpenLoop(
  { first, count, inFlight }: Load,
  perSecond: number,
  perform: Perform,
): Promise<number[]> {
  const latenciesMs: number[] = [];
  let next = first;
  await runOperations<number>({
    clock: timerClock,
    clients: inFlight,
    targetPerSecond: perSecond,
    next: () => (next < first + count ? next++ : null),
    perform: async (operation) => perform(operation),
    finish: (_, latencyMs, error) => {
      if (error !== null) throw error;
      latenciesMs.push(latencyMs);
    },
  });
  return latenciesMs;
}
