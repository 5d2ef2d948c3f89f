/**
 * Runs the work of a worker thread. It is the entry point's only dynamic import, so it forms one bundle.
 *
 * Invariant: a thread runs another task only if the last one has left nothing that could affect it.
 */

import { forgetWarnings } from '../../lib/core/base/warn-once.ts';
import type { VerifierTask } from '../storage/backup/stores/verifier-messages.ts';
import { serveVerifications } from '../storage/backup/stores/verifier-thread.ts';
import { setImmediate } from '../system/host-time.ts';
import { ioThreads } from '../system/io-threads.ts';
import { threadPool } from '../system/thread-pool.ts';
import type { StopReport, ThreadTask } from '../transport/thread-messages.ts';
import { IdleHeap } from './idle-heap.ts';
import { NodeThread } from './node-thread.ts';

/** The number of iterations of the event loop for which the thread waits until its ports have closed. */
const ROUND_COUNT_MAX = 20;
/** A thread that holds more memory exits, because that releases it at once. */
const KEPT_BYTES_MAX = 128 * 1024 * 1024;
/** A thread also exits after this many tasks, because V8 does not count all memory that they leave behind. */
const TASK_COUNT_MAX = 24;

let taskCount = 0;

class WorkerNodeThread extends NodeThread {
  hasStopped = false;

  override async stop(flush?: boolean): Promise<StopReport> {
    const report = await super.stop(flush);
    this.hasStopped = report.errors.length === 0;
    return report;
  }
}

/** Resolves when the host has ended the task, to `true` if the thread can run another one. */
export function runTask(task: ThreadTask | VerifierTask): Promise<boolean> {
  const closed = new Promise((resolve) => task.controlPort.once('close', resolve));
  if ('isVerifier' in task) {
    serveVerifications(task);
    return closed.then(() => false);
  }
  const thread = new WorkerNodeThread(task, undefined, new IdleHeap(task.config.background.idleMs));
  return closed.then(() => thread.hasStopped && reset());
}

/** Returns `false` if the thread cannot return to its initial state. */
async function reset(): Promise<boolean> {
  // Other runtimes do not list their active resources.
  if (++taskCount >= TASK_COUNT_MAX || 'bun' in process.versions || 'deno' in process.versions)
    return false;
  for (let round = 0; process.getActiveResourcesInfo().length > 0; round++) {
    if (round === ROUND_COUNT_MAX) return false;
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
  forgetWarnings();
  const { heapTotal, external } = process.memoryUsage();
  return ioThreads.reset() && !threadPool.isCongested && heapTotal + external <= KEPT_BYTES_MAX;
}
