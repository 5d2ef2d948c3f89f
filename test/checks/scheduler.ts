/**
 * Runs jobs concurrently, in their order as far as their locks and dependencies allow. A failure does
 * not stop other jobs, so that one run reports all failures.
 */
import type { Job } from './jobs.ts';
import { blockJob, type Outcome, runJob } from './run-job.ts';

export interface ScheduleOptions {
  readonly concurrency: number;
  /** The directory of the logs. */
  readonly directory: string;
  /** Stops the running jobs, which then have no outcome. */
  readonly signal: AbortSignal;
}

export async function runJobs(
  jobs: readonly Job[],
  { concurrency, directory, signal }: ScheduleOptions,
  onOutcome: (outcome: Outcome) => void,
): Promise<void> {
  const waiting = new Set(jobs);
  const running = new Map<Job, Promise<Outcome>>();
  const notPassed = new Set<string>();
  const conflicts = (a: Job, b: Job) =>
    a.isExclusive || b.isExclusive || (a.lock !== undefined && a.lock === b.lock);
  const canStart = (job: Job) =>
    running.size < concurrency &&
    ![...running.keys()].some((other) => conflicts(job, other)) &&
    ![...waiting, ...running.keys()].some(({ name }) => job.needs.includes(name));
  const start = async (job: Job) => {
    const need = job.needs.find((name) => notPassed.has(name));
    return need === undefined ? runJob(job, directory, signal) : blockJob(job, directory, need);
  };

  while (!signal.aborted && waiting.size + running.size > 0) {
    for (const job of waiting) {
      if (!canStart(job)) continue;
      waiting.delete(job);
      running.set(job, start(job));
    }
    if (running.size === 0) throw new Error('The remaining jobs depend on each other.');
    const outcome = await Promise.race(running.values());
    running.delete(outcome.job);
    if (outcome.status !== 'passed') notPassed.add(outcome.job.name);
    if (!signal.aborted) onOutcome(outcome);
  }
  await Promise.all(running.values());
}
