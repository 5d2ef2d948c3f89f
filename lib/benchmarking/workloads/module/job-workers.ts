/**
 * Waits for the job workers of a workload module. The work of adding a job depends on whether an earlier job
 * with its ID has finished, so a serial run is repeatable only if the workers catch up between operations.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { JobQueue } from '../../../adapters/jobs.ts';
import { runAsThreadWork } from '../../../core/base/work-counts.ts';

/** A queue that stays busy for this long, for example because it is paused, is not waited for again. */
const WAIT_MS_MAX = 5000;

const POLL_MS = 2;

const workedQueues = new Set<JobQueue<unknown>>();

/**
 * Records the queues whose workers start from now on, and makes their handlers countable. Call it once,
 * before the module's `setup`.
 */
export function trackJobWorkers(): void {
  const { work } = JobQueue.prototype;
  JobQueue.prototype.work = function (handle, options) {
    workedQueues.add(this);
    const counted: typeof handle = (task, job) => runAsThreadWork(() => handle(task, job));
    return work.call(this, typeof handle === 'function' ? counted : handle, options);
  };
}

/** Resolves when the tracked queues have no job that is due or running. */
export async function settleJobs(signal: AbortSignal): Promise<void> {
  // A handler may add a job to a queue that has already been checked.
  const queues = workedQueues.size > 1 ? [...workedQueues, ...workedQueues] : workedQueues;
  for (const queue of queues) {
    const endMs = performance.now() + WAIT_MS_MAX;
    while (workedQueues.has(queue) && !signal.aborted) {
      const { waiting, running } = await queue.stats();
      if (waiting + running === 0) break;
      if (performance.now() > endMs) workedQueues.delete(queue);
      await sleep(POLL_MS);
    }
  }
}
