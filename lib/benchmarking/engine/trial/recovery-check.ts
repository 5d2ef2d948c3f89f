/** Checks that an application works again after the faults of a run have ended. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Prng } from '../../../core/base/prng.ts';
import { isTransient } from '../../../core/base/transient.ts';
import { asSentence, isRingletError, messageOf, quote } from '../../../core/errors.ts';
import type { RunningWorkload, WorkloadModule } from '../module/load.ts';

/** An operation is tried once a second for this long, so that leases can expire and circuit breakers can close. */
const RECOVERY_SECONDS = 120;

/** Resolves to the problem, or to `null` if each operation has succeeded on each instance. */
export async function checkRecovery(
  { shares, instances }: WorkloadModule,
  running: RunningWorkload,
  seed: number,
): Promise<string | null> {
  const random = new Prng(seed).split('recovery');
  for (const name of shares.keys()) {
    for (const instance of instances.length === 0 ? [undefined] : instances) {
      for (let seconds = 0; ; seconds++) {
        const error = await running
          .taskOf(name, random, instance)
          .run()
          .then(() => null, outageOf);
        if (error === null) break;
        if (seconds === RECOVERY_SECONDS) {
          const place = instance === undefined ? '' : ` on ${instance}`;
          return asSentence(
            `The operation ${quote(name)} still failed${place} ${seconds} s after the faults had ended: ${messageOf(error)}`,
          );
        }
        await sleep(1000);
      }
    }
  }
  return null;
}

/** Any other `RingletError`, such as a unique violation, is the response of a cluster that works. */
function outageOf(error: unknown): Error | null {
  if (!isRingletError(error)) throw error;
  const isOutage =
    isTransient(error) || ['RINGLET_INTERRUPTED', 'RINGLET_CLOSED'].includes(error.code);
  return isOutage ? error : null;
}
