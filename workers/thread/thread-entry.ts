/**
 * The entry point of each worker thread, which runs one task after another. The Node.js version is
 * checked before the native module is loaded.
 */
import { parentPort } from 'node:worker_threads';
import { assertNodeVersion } from '../system/assert-node-version.ts';
import type { ThreadTask, VerifierTask } from '../transport/thread-messages.ts';
import { firstTask } from './first-task.ts';

// The host compares this name with its own before the thread starts any node.
export { releaseName } from '../system/release.ts';

assertNodeVersion();
const { runTask } = await import('./start-task.ts');
const port = parentPort!;

/** A `null` task only asks the thread to report that it is ready. */
async function run(task: ThreadTask | VerifierTask | null): Promise<void> {
  // The thread exits explicitly, because a preloaded module may keep a timer or port open.
  if (task !== null && !(await runTask(task))) process.exit();
  // The host either sends the task of another cluster, or ends the thread (`idle-workers.ts`).
  port.once('message', run).postMessage('idle');
}

// An error of the task must end the thread, and the host's check of the release must not wait for it.
void run(await firstTask);
