/** Makes sure that the measured time of a module's operation includes its work. */
import { isPromise } from 'node:util/types';
import type { Cluster } from '../../../index.ts';
import { readCountsOf } from '../probes/read-cache.ts';

/**
 * Waits for the work that an operation has returned: a promise, a lazy iterator such as a scan, or
 * an array of those.
 */
export async function complete(returned: unknown): Promise<void> {
  const result: unknown = await returned;
  if (typeof result === 'function') throw new Error('it returned a function instead of calling it');
  if (Array.isArray(result)) {
    if (result.some(isPending)) await Promise.all(result.filter(isPending).map(complete));
  } else if (isLazy(result)) {
    for await (const _ of result);
  }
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
