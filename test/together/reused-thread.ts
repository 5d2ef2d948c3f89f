/**
 * The entry point of a pooled worker thread, which runs the nodes of one cluster after another. See
 * `reused-threads.ts`.
 */
import { setImmediate } from 'node:timers/promises';
import { parentPort } from 'node:worker_threads';
import { NodeThread } from '../../workers/thread/node-thread.ts';
import type { StopReport, ThreadTask } from '../../workers/transport/thread-messages.ts';

/** The maximum number of event loop iterations to wait for closed ports to be released. */
const ROUND_COUNT_MAX = 20;

class StoppedThread extends NodeThread {
  hasStopped = false;

  override async stop(flush?: boolean): Promise<StopReport> {
    const report = await super.stop(flush);
    this.hasStopped = report.errors.length === 0;
    return report;
  }
}

parentPort!.on('message', (task: ThreadTask) => {
  const thread = new StoppedThread(task);
  task.controlPort.once('close', async () => {
    for (let round = 0; thread.hasStopped && round < ROUND_COUNT_MAX; round++) {
      await setImmediate();
      // The thread is idle when its only active resource is the parent port.
      if (process.getActiveResourcesInfo().length <= 1) return parentPort!.postMessage('idle');
    }
    process.exit();
  });
});
