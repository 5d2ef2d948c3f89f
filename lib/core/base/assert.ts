/**
 * Assertions, which detect bugs in Ringlet and are always enabled. A failed assertion in a node
 * aborts the turn, so nothing is committed and no message is sent.
 *
 * For invalid input and disk failures, throw a {@link RingletError} instead.
 */

/**
 * The error of a failed assertion. An actor must never catch it, because its state can no longer be
 * trusted.
 */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

export function assert(condition: boolean, message = 'assertion failed'): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/**
 * Marks the default branch of an exhaustive `switch`. The call fails to compile if a case is
 * missing.
 */
export function unreachable(value: never, message = 'unreachable case'): never {
  throw new AssertionError(`${message}: ${JSON.stringify(value)}`);
}
