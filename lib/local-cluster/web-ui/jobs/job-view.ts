/**
 * The JSON messages of the Jobs panel between the server and the browser. This file is also bundled
 * for the browser.
 */
import type { JobState } from '../../../jobs/job.ts';
import type { JobChange, JobSummary } from '../../../jobs/job-text.ts';
import { quoted } from '../code-text.ts';

/** The maximum number of jobs that the panel lists. The ID filter finds the others. */
export const LISTED_COUNT_MAX = 500;

export interface QueueRequest {
  readonly queue: string;
  /** The job state to list. */
  readonly state: JobState;
  readonly listedMax: number;
  /** Only jobs whose IDs start with this prefix are counted and listed. */
  readonly prefix: string;
  /** The ID of the expanded job, which is returned with longer texts than the others. */
  readonly opened: string | null;
}

/**
 * A queue's counts and jobs. This duplicates the `Survey` type, whose file needs the Node.js types.
 */
export interface QueueView {
  readonly stats: Readonly<Record<JobState | 'workers' | 'waitingMsMax' | 'runningMsMax', number>>;
  readonly isPaused: boolean;
  /** The states whose counts are lower bounds, because the scan stopped early. */
  readonly cutStates: readonly JobState[];
  readonly jobs: readonly JobSummary[];
  readonly wallMs: number;
}

export interface ChangeRequest {
  readonly queue: string;
  readonly change: JobChange;
  /** The state in which the panel listed the jobs. */
  readonly state: JobState;
  /** The ID of the job to change, or `null` for all jobs in the state. */
  readonly id: string | null;
}

export interface JobCalls {
  /** Returns the names of the queues that have a job or a worker. */
  listQueues(nothing: null): Promise<readonly string[]>;
  readQueue(request: QueueRequest): Promise<QueueView>;
  /** Retries, cancels or removes jobs, and returns how many were changed. */
  changeJobs(request: ChangeRequest): Promise<number>;
}

/** Returns the application code that is equivalent to a `changeJobs` call. */
export function codeOfChange({ queue, change, state, id }: ChangeRequest): string {
  const start = `await new JobQueue(cluster, ${quoted(queue)})`;
  if (id === null) return `${start}.${change}({ state: '${state}' });`;
  // A dead or completed run of a recurring job has the same ID as the job itself. Passing the state
  // removes only that run and leaves the schedule intact.
  if (change === 'remove') return `${start}.remove({ state: '${state}', id: ${quoted(id)} });`;
  return `${start}.${change === 'retry' && state === 'dead' ? 'revive' : change}(${quoted(id)});`;
}
