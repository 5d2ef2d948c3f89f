/** The entry of a thread that serves one cluster after the other: see `reused-threads.ts`. */
import { setImmediate } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import { NodeThread } from '../../workers/thread/node-thread.ts';
import type { ThreadTask } from '../../workers/transport/thread-messages.ts';

/** Closed ports are gone after this many rounds of the event loop. */
const ROUND_COUNT_MAX = 20;

class StoppedThread extends NodeThread {
  hasStopped = false;

  override stop(): void {
    super.stop();
    this.hasStopped = true;
  }
}

parentPort!.on('message', (task: ThreadTask) => {
  const thread = new StoppedThread(task);
  task.controlPort.once('close', async () => {
    for (let round = 0; thread.hasStopped && round < ROUND_COUNT_MAX; round++) {
      await setImmediate();
      // The port of the parent stays.
      if (process.getActiveResourcesInfo().length <= 1) return parentPort!.postMessage('idle');
    }
    process.exit();
  });
});
