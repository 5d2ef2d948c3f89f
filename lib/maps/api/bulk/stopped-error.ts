/** The error of a bulk call that stopped early, which says how far the call got. */
import {
  adviceOf,
  asSentence,
  isRingletError,
  problemOf,
  RingletError,
  reworded,
} from '../../../core/errors.ts';

interface Stop {
  /** The subject of the message if the application's own code has thrown the error. */
  readonly thrower: string;
  /** The end of the sentence "The call stopped …". */
  readonly position: string;
  readonly definite: boolean;
  readonly advice?: string;
}

/** Wraps the error that stopped a call. An error of Ringlet keeps its code and its cause. */
export function stoppedError(error: unknown, stop: Stop): RingletError {
  const { thrower, position, definite } = stop;
  const problem = `${asSentence(problemOf(error))} The call stopped ${position}`;
  const advice = [adviceOf(error) ?? [], stop.advice ?? []].flat().map(asSentence).join(' ');
  if (isRingletError(error)) return reworded(error, problem, { definite, advice });
  const options = { definite, cause: error, advice };
  return new RingletError(
    'RINGLET_CALLBACK_FAILED',
    `${thrower} threw an error: ${problem}`,
    options,
  );
}

/** The errors whose `completedCount` was added by Ringlet. An application may throw one again. */
const counted = new WeakSet<object>();

/**
 * Adds the number of completed entries or lines to an error that must keep its identity. An error that is
 * frozen, or has its own property of that name, is left unchanged.
 */
export function withCompletedCount(error: unknown, count: number): unknown {
  if (typeof error !== 'object' || error === null) return error;
  if ('completedCount' in error && !counted.has(error)) return error;
  if (Reflect.set(error, 'completedCount', count)) counted.add(error);
  return error;
}
