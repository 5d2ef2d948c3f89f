/**
 * Assertions against bugs in Ringlet. They are always on. One that fails in a node stops the turn:
 * nothing is committed and no message is sent.
 *
 * For mistakes of a caller and failures of a disk, throw a {@link RingletError} instead.
 */

/** Never catch it inside an actor: the state is no longer to be trusted. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

export function assert(condition: boolean, message = 'assertion failed'): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Ends an exhaustive `switch`. The compiler rejects it if a case is missing. */
export function unreachable(value: never, message = 'unreachable case'): never {
  throw new AssertionError(`${message}: ${JSON.stringify(value)}`);
}
