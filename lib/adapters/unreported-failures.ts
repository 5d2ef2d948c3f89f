/**
 * Reports the failed writes of adapters whose caller may discard the error. Keyv 5 does so unless it has a
 * listener, and so does an application that passes no callback to a session store.
 */
import { warnOnce } from '../core/base/warn-once.ts';
import { isRingletError } from '../core/errors.ts';

/**
 * Emits a process warning, once for each subject and error code.
 *
 * @param advice A sentence that says how the application can receive such errors.
 */
export function warnOfFailedWrite(subject: string, error: unknown, advice: string): void {
  const reason = isRingletError(error) ? error.code : 'an error';
  warnOnce('RINGLET_WRITE_FAILED', `A write of ${subject} has failed with ${reason}. ${advice}`);
}
