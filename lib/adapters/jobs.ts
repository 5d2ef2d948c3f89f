/** The `ringlet/jobs` entry point: a durable job queue that is stored in the maps of a cluster. */
// This reference provides the global types of Node.js, regardless of the application's tsconfig.json.
/// <reference types="node" preserve="true" />
export type { JobAttempt, JobHandler, RunningJob } from '../jobs/attempt.ts';
export { NonRetryableError } from '../jobs/failure.ts';
export type { DoneJob, Job, JobState } from '../jobs/job.ts';
export type { JobPageOptions } from '../jobs/job-pages.ts';
export type { JobSource } from '../jobs/job-queue.ts';
export {
  type EnqueuedJob,
  type JobListOptions,
  JobQueue,
  type JobSelection,
  jobMetrics,
  type PreparedJob,
} from '../jobs/job-queue.ts';
export type {
  AddOptions,
  EnqueueOptions,
  JobOptions,
  JobQueueOptions,
  RepeatOptions,
  WaitOptions,
  WorkOptions,
} from '../jobs/options.ts';
export type { JobStats, ListedJob } from '../jobs/overview.ts';
export type { Repetition } from '../jobs/repetition.ts';
