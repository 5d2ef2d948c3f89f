/**
 * Reports suspicious calls, which are valid but probably mistakes. Applications may rely on such a
 * call, so it only emits a warning, unless its client was opened with `strictMode`.
 *
 * Invariants:
 * 1. A call is checked before it changes anything. A bulk call checks each item before writing it.
 * 2. A call that succeeds has the same effect in both modes.
 * 3. Every suspicious call has an explicit form that passes the check, and the advice shows it.
 */
import { asSentence, RingletError } from '../errors.ts';
import type { HostTime } from './time.ts';

/** The members of a client's `time` that decide how its calls are checked, and when they yield. */
export type CallPolicy = Pick<HostTime, 'warn' | 'strictMode' | 'yieldIfDue'>;

/**
 * Emits a warning with the given code, or throws in strict mode.
 *
 * @param problem What is suspicious. Each distinct message is emitted once,
 * so it should name the map but not the key.
 * @param advice Complete sentences that show the explicit form of the call.
 * @throws {RingletError} RINGLET_SUSPICIOUS_CALL
 */
export function reportSuspicious(
  policy: CallPolicy,
  code: string,
  problem: string,
  advice: string,
): void {
  if (policy.strictMode === true) {
    const message = `${asSentence(problem)} \`strictMode\` rejects this call`;
    throw new RingletError('RINGLET_SUSPICIOUS_CALL', message, { advice });
  }
  policy.warn?.(code, `${asSentence(problem)} ${advice}`);
}

/** Returns the same clocks and warnings for a client with the given mode. */
export function withStrictMode<Time extends CallPolicy>(time: Time, strictMode: boolean): Time {
  if ((time.strictMode ?? false) === strictMode) return time;
  return Object.create(time, { strictMode: { value: strictMode } });
}
