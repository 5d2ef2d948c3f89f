/** The subset of a Ringlet job queue that the job workload uses on every store. */

export interface Queue<Task> {
  /** Adds a job. The job is durable when the call returns or resolves. */
  add(task: Task): unknown;
  /** Runs a worker. Resolves after the signal is aborted and the running jobs have finished. */
  work(
    handle: (task: Task) => Promise<void>,
    options: { readonly concurrency: number; readonly signal: AbortSignal },
  ): Promise<void>;
  /** Returns the number of unfinished jobs. */
  count(): Promise<number> | number;
}
