/** Checks what the synchronous callback of an update, a transaction or a resolver has returned. */
import { RingletError } from '../core/errors.ts';

/**
 * Returns the result of an application's callback, and throws if it is a promise.
 *
 * @param name The method that took the callback, or `resolve` for a bucket's resolver.
 * @throws {RingletError} RINGLET_VALUE_TYPE, or RINGLET_OPTION_INVALID for a resolver
 */
export function rejectPromise<T>(
  name: 'update' | 'updateMany' | 'transaction' | 'resolve',
  value: T,
): T {
  if (typeof value !== 'object' || value === null || !('then' in value)) return value;
  if (typeof value.then !== 'function') return value;
  // Nothing awaits this promise, so an unhandled rejection would crash the process.
  value.then(undefined, () => {});
  if (name === 'resolve') {
    const problem =
      "The bucket's `resolve` function must be synchronous, but it returned a Promise";
    throw new RingletError('RINGLET_OPTION_INVALID', problem, {
      advice: 'Remove `async`, and return the merged value directly.',
    });
  }
  const problem = `${name}(): the callback must be synchronous, but it returned a Promise`;
  throw new RingletError('RINGLET_VALUE_TYPE', problem, {
    advice: `Do the asynchronous work first, then call ${name}() with a synchronous callback.`,
  });
}

/** The error for an `update` callback that returned `undefined`. */
export function nothingReturned(cause?: unknown): RingletError {
  return new RingletError('RINGLET_VALUE_TYPE', 'update(): the callback returned undefined', {
    cause,
    advice: 'Return the new value from the callback. To remove the key, call delete().',
  });
}
