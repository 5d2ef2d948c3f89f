/** Makes sure that the measured time of a module's operation includes its work, and finds the errors in its result. */
import { isPromise } from 'node:util/types';
import { CAUSE_DEPTH_MAX, isError, isRingletError, RingletError } from '../../../core/errors.ts';
import type { Cluster } from '../../../index.ts';
import { simulation } from '../current-simulation.ts';
import { readCountsOf } from '../probes/read-cache.ts';
import type { Calls } from './calls.ts';

/**
 * Waits for the work that an operation has returned: a promise, a lazy iterator such as a scan, or
 * an array of those.
 * @param calls Receives the errors that the operation has returned instead of throwing them.
 */
export async function complete(returned: unknown, calls?: Calls): Promise<void> {
  const result: unknown = await returned;
  if (typeof result === 'function') throw new Error('it returned a function instead of calling it');
  if (Array.isArray(result)) {
    for (const one of result) noteError(one, calls);
    if (result.some(isPending))
      await Promise.all(result.filter(isPending).map((one) => complete(one, calls)));
  } else if (isLazy(result)) {
    for await (const _ of result);
  } else noteError(result, calls);
}

/** Recognizes an error, and a rejection in the result of `Promise.allSettled`. */
function noteError(value: unknown, calls: Calls | undefined): void {
  if (typeof value !== 'object' || value === null) return;
  const reason = value instanceof Error ? value : 'reason' in value ? value.reason : null;
  const error = reason === null ? null : ringletErrorIn(reason);
  if (error !== null) calls?.addFailure(error);
}

/** Returns the first `RingletError` among an error and its causes. In a simulation, the failure of a connection or a service counts as one. */
export function ringletErrorIn(
  error: unknown,
  depth: number = CAUSE_DEPTH_MAX,
): RingletError | null {
  if (isRingletError(error)) return error;
  if (!isError(error)) return null;
  if (simulation?.io?.isOfFault(error))
    return new RingletError('RINGLET_UNAVAILABLE', error.message, {
      definite: false,
      cause: error,
    });
  return depth > 0 ? ringletErrorIn(error.cause, depth - 1) : null;
}

function isPending(value: unknown): boolean {
  return isLazy(value) || isPromise(value);
}

function isLazy(value: unknown): value is AsyncIterable<unknown> | Iterable<unknown> {
  if (typeof value !== 'object' || value === null) return false;
  return Symbol.asyncIterator in value || (Symbol.iterator in value && 'next' in value);
}

/**
 * Detects an operation that never waits for a request, for example because it lacks an `await`.
 * Except for a cached read, a request takes at least one turn of the event loop.
 */
export class IdleDetector {
  /** True until a call has waited or read. Later calls have no overhead. */
  isIdle = true;
  private turn: { hasEnded: boolean } = { hasEnded: true };

  /** Observes a call while no other operation runs, so that all reads of the cluster are its own. */
  async observeAlone(cluster: Cluster, work: () => Promise<void>): Promise<void> {
    const { reads } = readCountsOf(cluster);
    await work();
    if (readCountsOf(cluster).reads > reads) this.isIdle = false;
  }

  observe(work: Promise<void>): Promise<void> {
    if (!this.isIdle) return work;
    const turn = this.currentTurn();
    return work.finally(() => {
      if (turn.hasEnded) this.isIdle = false;
    });
  }

  private currentTurn(): { readonly hasEnded: boolean } {
    if (!this.turn.hasEnded) return this.turn;
    this.turn = { hasEnded: false };
    setImmediate(() => {
      this.turn.hasEnded = true;
    });
    return this.turn;
  }
}
