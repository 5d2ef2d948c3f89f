/**
 * The entry point of each worker thread, which runs until the host tells it to stop. The Node.js
 * version is checked before the native module is loaded.
 */
import { assertNodeVersion } from '../system/assert-node-version.ts';
import type { ThreadTask, VerifierTask } from '../transport/thread-messages.ts';
import { firstTask } from './first-task.ts';

// The host compares this name with its own before the thread starts any node.
export { releaseName } from '../system/release.ts';

assertNodeVersion();
const { startTask } = await import('./start-task.ts');
const task = (await firstTask) as ThreadTask | VerifierTask;
startTask(task);
// The thread exits explicitly, because a preloaded module may keep a timer or port open.
task.controlPort.once('close', () => process.exit());
