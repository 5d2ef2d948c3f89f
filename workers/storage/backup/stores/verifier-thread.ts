/** The work of a thread that verifies the stores of a backup instead of running nodes. */

import type { VerifierTask } from './verifier-messages.ts';
import { verifyCopy } from './verify-copy.ts';

/** The amount of work after which the thread reports its progress. */
const REPORT_WORK = 2 * 1024 * 1024;

/**
 * Responds to each store that the host sends with amounts of finished work, and then with its verdict.
 * Any error ends the thread.
 */
export function serveVerifications({ controlPort }: VerifierTask): void {
  controlPort.on('message', (files) => {
    const steps = verifyCopy(files);
    let step = steps.next();
    for (let work = 0; !step.done; step = steps.next()) {
      work += step.value;
      if (work < REPORT_WORK) continue;
      controlPort.postMessage(work);
      work = 0;
    }
    controlPort.postMessage(step.value);
  });
}
