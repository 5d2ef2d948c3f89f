/** Checks that the operations which an outage has failed work again once the faults of a simulation have ended. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isTransient } from '../../../core/base/transient.ts';
import { asSentence, isRingletError, messageOf, quote } from '../../../core/errors.ts';

/** An operation is tried once a second for this long, so that leases can expire and circuit breakers can close. */
const RECOVERY_SECONDS = 120;

const PROBLEM = 'The application has not recovered';

/** Any other `RingletError`, such as a unique violation, is the response of a cluster that works. */
export function isOutage(error: unknown): boolean {
  return (
    isTransient(error) ||
    isRingletError(error, 'RINGLET_INTERRUPTED') ||
    isRingletError(error, 'RINGLET_CLOSED')
  );
}

export function isOfRecovery(problem: string): boolean {
  return problem.startsWith(PROBLEM);
}

/**
 * Resolves to the problem, or to `null` if each operation has succeeded on each instance.
 * @param instances It is empty for a module without `start`.
 */
export async function checkRecovery(
  operations: readonly string[],
  instances: readonly string[],
  run: (operation: string, instance: string | undefined) => Promise<unknown>,
): Promise<string | null> {
  for (const name of operations) {
    for (const instance of instances.length === 0 ? [undefined] : instances) {
      for (let seconds = 0; ; seconds++) {
        const error = await run(name, instance).catch((error: unknown) => {
          if (!isRingletError(error)) throw error;
          return error;
        });
        if (!isOutage(error)) break;
        if (seconds === RECOVERY_SECONDS) {
          const place = instance === undefined ? '' : ` on ${instance}`;
          return asSentence(
            `${PROBLEM}. The operation ${quote(name)} still failed${place} ${seconds} s after the faults had ended: ${messageOf(error)}`,
          );
        }
        await sleep(1000);
      }
    }
  }
  return null;
}
