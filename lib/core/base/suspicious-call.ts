/**
 * Rejects suspicious calls, whose arguments are well-formed, but which would give a wrong result or lose data.
 *
 * Invariants:
 * 1. A call is checked before it changes anything. A bulk call checks each item before writing it.
 * 2. Every suspicious call has an explicit form that passes the check, and the advice shows it.
 */
import { RingletError } from '../errors.ts';

/** @param advice Complete sentences that show the explicit form of the call. */
export function suspiciousCall(problem: string, advice: string): RingletError {
  return new RingletError('RINGLET_SUSPICIOUS_CALL', problem, { advice });
}

/**
 * Validates the option `strictMode`, which has no effect, because suspicious calls always fail.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID unless the option is `true` or omitted
 */
export function checkStrictMode(strictMode: unknown): void {
  if (strictMode === undefined || strictMode === true) return;
  const problem =
    'The option `strictMode` cannot be disabled, because suspicious calls always fail';
  const advice =
    'Remove the option, and follow the steps in node_modules/ringlet/docs/upgrading.md.';
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}
