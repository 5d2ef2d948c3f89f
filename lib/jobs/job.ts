/**
 * The stored format of jobs, and the order in which they run.
 *
 * Jobs run in order of priority, and within a priority in order of their **sort key** (the stored
 * field `place`). A sort key consists of the due time, a creation timestamp and a random tag, all
 * in base 36. The index `line` lists jobs by priority and sort key.
 *
 * A **plain** job has no custom id, delay or priority. Its generated id contains its sort key, so
 * it needs no index entry, which saves two writes.
 */
import type { Prng } from '../core/base/prng.ts';
import type { Clocks } from '../core/base/time.ts';
import { nextTime, type Repetition, SET_BACK_MS_MAX } from './repetition.ts';

/** A job as it is stored in the queue's maps. Timestamps are Unix time in milliseconds. */
export interface Job<Task> {
  /** The job's payload, which is passed to the handler. */
  readonly task: Task;
  /** The stored state. Delayed jobs and jobs awaiting a retry are stored as `waiting`. */
  readonly state: 'waiting' | 'running' | 'dead';
  /** The time at which the job is or was due. For a dead job, the time at which it became dead. */
  readonly dueMs: number;
  /** The number of attempts that have been started. */
  readonly attempts: number;
  /** The error message of the last failed attempt, truncated to 10,000 characters. */
  readonly problem?: string;
  /** The stack trace of the last failed attempt's error and up to three causes, truncated to 4,000 characters. */
  readonly stack?: string;
  /**
   * The `code` of the last failed attempt's error, such as `ECONNREFUSED`. If the error has none, it
   * is the code of the first cause that has one.
   */
  readonly errorCode?: string | number;
  /**
   * The time at which the job started waiting or running, as Unix time in milliseconds. It is
   * absent for a job that is waiting for the absolute time given in its `dueMs` option.
   */
  readonly sinceMs?: number;
  /** The job's priority, from -100 to 100. Higher priorities run first. Absent means 0. */
  readonly priority?: number;
  /** An opaque sort key that orders the job among jobs of the same priority. */
  readonly place?: string;
  /** The concurrency key that the job was added with. See {@link JobOptions.key}. */
  readonly key?: string;
  /** How long the job and its result are kept after it completes, in milliseconds. */
  readonly keepMs?: number;
  /** The job's own limit on attempts. If it is absent, the queue's `attemptsMax` applies. */
  readonly attemptsMax?: number;
  /** How often `add()` with `replace: true` has replaced the job. Absent means never. */
  readonly replacedCount?: number;
  /** The id of the worker that is running the job. */
  readonly worker?: string;
  /** The last value that the job's handler passed to `progress()`. */
  readonly progress?: unknown;
  /** The schedule of a recurring job. */
  readonly repeat?: Repetition;
  /**
   * The time from which an `everyMs` schedule counts its intervals. It is present only while a retry
   * has moved `dueMs` off the schedule.
   */
  readonly scheduledMs?: number;
  /**
   * The job that takes this job's place when it completes. It is set if a job with the same id
   * was added while this one was running, either by its handler or with `replace: true`.
   */
  readonly next?: Job<Task>;
}

/** A completed job. It is kept with its result for the `keepMs` that it was added with. */
export interface DoneJob<Task> extends Pick<Job<Task>, 'task' | 'attempts' | 'place'> {
  /** The time at which the job completed, as Unix time in milliseconds. */
  readonly doneMs: number;
  /** The value that the job's handler returned. */
  readonly result?: unknown;
  /** The reason why the result could not be stored, if that failed. */
  readonly problem?: string;
}

/**
 * The state of a job: `waiting` (due now), `delayed` (due later), `running`, `failed` (awaiting a
 * retry), `dead` (out of attempts, or canceled) or `done` (completed, and kept for its `keepMs`).
 */
export type JobState = 'waiting' | 'delayed' | 'running' | 'failed' | 'dead' | 'done';

export const jobStates: readonly JobState[] = [
  'waiting',
  'delayed',
  'running',
  'failed',
  'dead',
  'done',
];

/**
 * The prefix of all generated job ids. The next letter shows whether the job is ordered by its id
 * alone or through the index.
 */
export const GENERATED_PREFIX = 'j_';
export const PLAIN_PREFIX = `${GENERATED_PREFIX}p`;
export const INDEXED_PREFIX = `${GENERATED_PREFIX}x`;
/** The smallest string that sorts after all generated ids. */
export const GENERATED_END = 'j`';

/**
 * The lengths of a sort key's parts, in base-36 digits. The time fields are long enough for dates
 * until the year 5188.
 */
const TIME_LENGTH = 9;
const STAMP_LENGTH = 11;
const TAG_LENGTH = 6;
const STAMPS_PER_MS = 1000;

/** The last creation timestamp that was issued for each clock. All queues of a thread share it. */
const stamps = new WeakMap<Clocks, number>();

/**
 * Returns a new sort key. Its timestamp is greater than all earlier ones from this thread, even if
 * the clock was set back.
 * @param dueMs The job's due time, or `null` for now.
 */
export function newSortKey(time: Clocks, random: Prng, dueMs: number | null): string {
  const stamp = Math.max(Math.floor(time.wallMs * STAMPS_PER_MS), (stamps.get(time) ?? 0) + 1);
  stamps.set(time, stamp);
  // The random tag breaks ties with other threads, which may use the same timestamp.
  const tag = digits(random.int(36 ** TAG_LENGTH), TAG_LENGTH);
  return digits(dueMs ?? stamp / STAMPS_PER_MS, TIME_LENGTH) + digits(stamp, STAMP_LENGTH) + tag;
}

/**
 * Returns a sort key with a new due time. The rest of the key, which identifies the job (see
 * {@link isSameJob}), is unchanged.
 */
export function movedSortKey(sortKey: string, dueMs: number): string {
  return digits(dueMs, TIME_LENGTH) + sortKey.slice(TIME_LENGTH);
}

function digits(number: number, length: number): string {
  return Math.max(0, Math.floor(number)).toString(36).padStart(length, '0');
}

/**
 * True if the value is an unfinished job. A queue's map can contain other items if the application
 * has a map of the same name.
 */
export function isJob(value: unknown): value is Job<unknown> {
  const { state, dueMs, attempts } = Object(value) as Partial<Job<unknown>>;
  return (
    (state === 'waiting' || state === 'running') &&
    Number.isFinite(dueMs) &&
    Number.isInteger(attempts)
  );
}

type WithSortKey = Pick<Job<unknown>, 'place'>;

/**
 * Returns a job's sort key, or `null` if it has none because an earlier release or the application
 * wrote it directly to the map.
 */
export function sortKeyOf(id: string, { place: sortKey }: WithSortKey): string | null {
  return sortKey ?? (id.startsWith(PLAIN_PREFIX) ? id.slice(PLAIN_PREFIX.length) : null);
}

/**
 * True if two records with this id are the same job. It is false if the id was reused for a new
 * job.
 */
export function isSameJob(id: string, one: WithSortKey, other: WithSortKey): boolean {
  return sortKeyOf(id, one)?.slice(TIME_LENGTH) === sortKeyOf(id, other)?.slice(TIME_LENGTH);
}

/** Like {@link isSameJob}, but also false if the task was replaced between the two. */
export function isSameTask(id: string, one: Job<unknown>, other: Job<unknown>): boolean {
  return isSameJob(id, one, other) && one.replacedCount === other.replacedCount;
}

/**
 * Returns the time from which a job can be claimed, provided that no live worker has it. If the
 * clock was set back, the job waits at most its original delay from now.
 */
export function dueOf(job: Job<unknown>, wallMs: number): number {
  const { state, dueMs, sinceMs, worker, repeat, attempts } = job;
  // Workers of release 0.3.0 have no id, and lease a job until `dueMs`.
  if (state === 'running') return worker === undefined ? dueMs : 0;
  if (sinceMs === undefined || sinceMs <= wallMs) return dueMs;
  if (repeat?.cron === undefined || attempts > 0) return wallMs + Math.max(0, dueMs - sinceMs);
  return sinceMs - wallMs > SET_BACK_MS_MAX ? (nextTime(repeat, dueMs, wallMs) ?? dueMs) : dueMs;
}

export function stateOf(job: Job<unknown>, wallMs: number): Exclude<JobState, 'done'> {
  if (job.state !== 'waiting') return job.state;
  if (job.attempts > 0) return 'failed';
  return dueOf(job, wallMs) > wallMs ? 'delayed' : 'waiting';
}
