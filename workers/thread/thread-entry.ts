/**
 * The entry point of each worker thread, which runs one task after another. The Node.js version is
 * checked before the native module is loaded.
 */
import { parentPort } from 'node:worker_threads';
import type { VerifierTask } from '../storage/backup/stores/verifier-messages.ts';
import { assertNodeVersion } from '../system/assert-node-version.ts';
import type { ThreadTask } from '../transport/thread-messages.ts';
import { firstTask } from './first-task.ts';

// The host compares this name with its own before the thread starts any node.
export { releaseName } from '../system/release.ts';

assertNodeVersion();
// This module has no top-level `await`, because V8 can abort the process if a thread is terminated as one completes.
const loading = import('./start-task.ts');
const port = parentPort!;

/** A `null` task only asks the thread to report that it is ready. */
async function run(task: ThreadTask | VerifierTask | null): Promise<void> {
  const { runTask } = await loading;
  // The thread exits explicitly, because a preloaded module may keep a timer or port open.
  if (task !== null && !(await runTask(task))) process.exit();
  // The host either sends the task of another cluster, or ends the thread (`idle-workers.ts`).
  port.once('message', onTask).postMessage('idle');
}

function onTask(task: ThreadTask | VerifierTask | null): void {
  run(task).catch(fail);
}

/** Ends the thread with an error, however the process treats unhandled rejections. */
function fail(error: unknown): void {
  process.nextTick(() => {
    throw error;
  });
}

loading.catch(fail);
void firstTask.then(onTask);
