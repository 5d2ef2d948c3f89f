/** The work of a thread that verifies the stores of a backup instead of running nodes. */

import type { VerifierTask } from '../../transport/thread-messages.ts';
import { verifyCopy } from './verify-copy.ts';

/** Responds to each store that the host sends with its verdict. Any error ends the thread. */
export function serveVerifications({ controlPort }: VerifierTask): void {
  controlPort.on('message', (files) => {
    const steps = verifyCopy(files);
    let step = steps.next();
    while (!step.done) step = steps.next();
    controlPort.postMessage(step.value);
  });
}
