/** The errors of listings and exports that have lost their snapshots, and the calls that then start again. */
import { RingletError } from '../../../core/errors.ts';
import type { PinLoss } from '../../contract/store/isolation-access.ts';
import { overlappedError } from '../../contract/store/isolation-errors.ts';

export type Interruption = PinLoss | 'blocked';

const CAUSES: Readonly<Record<Interruption, string>> = {
  failover: 'the process that hosted the cluster has exited',
  memory: 'the items that have been written since it began exceed 1/16 of `limits.memoryBytesMax`',
  collected:
    'the nodes may have garbage-collected items that have expired since it began, and a listing with a `limit` of up to 1,000 must include those',
  item: 'a write could not read the value that it has replaced',
  blocked: 'the thread that opened the cluster was blocked when it began, and has written since',
};

const ADVICE = {
  listing:
    'Start it again, or continue in a newer state with page(), whose cursor never expires. Begin with page({ gt: lastKey }), or with `lt` in reverse. In an index, begin at the last value with `gte` or `lte` unless `equals` fixes it, and skip the keys that you have seen.',
  export:
    'Export again. If the application writes too much for that, export a backup, which does not change.',
  collected: 'Omit `limit` and leave the loop with `break`, so that it skips the expired items.',
} as const;

/** A read that can start again fails after this many attempts. */
export const ATTEMPT_COUNT_MAX = 3;

const interruptions = new WeakSet<object>();

export function interruptedError(read: 'listing' | 'export', cause: Interruption): RingletError {
  const problem = `The ${read} cannot continue in one state, because ${CAUSES[cause]}`;
  const advice = ADVICE[cause === 'collected' ? cause : read];
  const error = new RingletError('RINGLET_SNAPSHOT_EXPIRED', problem, { advice });
  interruptions.add(error);
  return error;
}

/** True for an {@link interruptedError}, but not for the error of a snapshot that the application has opened. */
export function isInterrupted(error: unknown): boolean {
  return interruptions.has(error as object);
}

/** Repeats a call that returns its entire result at once, such as `page()`, if its listing is interrupted. */
export async function retryInterrupted<Result>(call: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; attempt <= ATTEMPT_COUNT_MAX; attempt++) {
    try {
      return await call();
    } catch (error) {
      if (!isInterrupted(error)) throw error;
    }
  }
  throw overlappedError();
}
