/**
 * The queue interface that the job benchmark uses for both Ringlet and SQLite, and the payload of
 * its jobs.
 */

/** The payload of every job, which is 100 bytes as JSON. */
export const TASK = { to: 'ann@example.org', order: 4711, text: 'x'.repeat(53) };
export type Task = typeof TASK;

export interface Queue {
  /** Adds a job, and resolves once the job is fsynced. */
  add(task: Task): Promise<unknown>;
  /** Prefills the queue with `count` jobs as fast as possible. This step is not measured. */
  fill(task: Task, count: number): Promise<void>;
  /** Runs a worker. Resolves after the signal is aborted and the running jobs have finished. */
  work(
    handle: (task: Task) => Promise<void>,
    options: { readonly concurrency: number; readonly signal: AbortSignal },
  ): Promise<void>;
}

/** One process's connection to the queues in the trial's temporary directory. */
export interface Queues {
  open(name: string): Queue;
  close(): Promise<void>;
}
