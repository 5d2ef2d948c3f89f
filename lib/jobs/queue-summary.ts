/**
 * A read-only summary of a job queue for the web UI and the REPL: its counts and the first jobs in
 * each state.
 *
 * Invariant: the work and the size of the result are bounded, regardless of the number and size of
 * the jobs. A count that has reached a limit is marked as truncated.
 */

import { shorten } from '../core/base/check.ts';
import { bytes } from '../core/base/codecs.ts';
import {
  DEAD_SUFFIX,
  DONE_SUFFIX,
  environmentOf,
  HELD_SUFFIX,
  resuming,
} from '../maps/api/internal.ts';
import { parseJob } from './find-queues.ts';
import { dueOf, type JobState } from './job.ts';
import type { JobSource } from './job-queue.ts';
import type { JobSummary } from './job-text.ts';
import { HELD_GROUP, heldKey, LEASE_PREFIX, PAUSE_BARRIER } from './leases-and-limiters.ts';
import { type JobStats, type ListedJob, listedDone, listedJob } from './overview.ts';

export interface QueueSummaryOptions {
  /** The states whose jobs are listed. */
  readonly states: readonly JobState[];
  /** The maximum number of jobs to list for each state. */
  readonly listedMax: number;
  /** Only jobs whose ids begin with this are counted and listed. @default all */
  readonly prefix?: string;
  /** The id of the job that is shown in detail. Its strings are truncated at a greater length. */
  readonly opened?: string | null;
}

export interface QueueSummary {
  readonly stats: JobStats;
  readonly isPaused: boolean;
  /**
   * The states whose counts are truncated. They may have more jobs, and older ones, than `stats`
   * reports.
   */
  readonly cutStates: readonly JobState[];
  /** The listed jobs. Within each state, they are in order of id. */
  readonly jobs: readonly JobSummary[];
  /** The cluster's wall-clock time when the summary was created. */
  readonly wallMs: number;
}

/**
 * The maximum number of jobs and bytes that are read from one map. Reading more would slow down the
 * application on every refresh of the web UI.
 */
export const summaryLimits = { countMax: 10_000, bytesMax: 16 * 2 ** 20 };

/** The maximum length of a string in a list of jobs, and in the job that is shown in detail. */
const [SHORT_LENGTH, LONG_LENGTH] = [200, 10_000];

const liveStates = ['waiting', 'delayed', 'running', 'failed'] as const;

/**
 * Summarizes a queue without writing to it. Items that are not jobs are skipped.
 * @throws {RingletError} the same errors as `map.entries`
 */
export async function summarizeQueue(
  source: JobSource,
  name: string,
  { states, listedMax, prefix = '', opened = null }: QueueSummaryOptions,
  { countMax, bytesMax } = summaryLimits,
): Promise<QueueSummary> {
  const mapOf = (suffix: string) => resuming(source.map(name + suffix, { codec: bytes }));
  const { time } = environmentOf(mapOf(''));
  const counts = { waiting: 0, delayed: 0, running: 0, failed: 0, dead: 0, done: 0 };
  const ages = { waitingMsMax: 0, runningMsMax: 0 };
  const cutStates: JobState[] = [];
  const jobs: JobSummary[] = [];
  const list = (job: ListedJob<unknown>) =>
    jobs.push(summarize(job, time.wallMs, job.id === opened ? LONG_LENGTH : SHORT_LENGTH));

  /** Passes the first jobs of one map to `see`, and returns `false` if it stopped at a limit. */
  const read = async (suffix: string, limit: number, see: (job: ListedJob<unknown>) => void) => {
    let [count, size] = [0, 0];
    for await (const [id, value] of mapOf(suffix).entries({ prefix, limit: limit + 1 })) {
      if (count++ === limit || size >= bytesMax) return false;
      size += value.length;
      const job = parseJob(value);
      if (job === null || typeof id !== 'string') continue;
      see('doneMs' in job ? listedDone(id, job) : listedJob(id, job, time.wallMs));
    }
    return true;
  };

  const isComplete = await read('', countMax, (job) => {
    const { state } = job;
    if (state === 'dead' || state === 'done') return;
    if (++counts[state] <= listedMax && states.includes(state)) list(job);
    const age = state === 'running' ? 'runningMsMax' : 'waitingMsMax';
    ages[age] = Math.max(ages[age], time.wallMs - timeOf(job, time.wallMs));
  });
  if (!isComplete) cutStates.push(...liveStates);
  for (const [state, suffix] of [
    ['dead', DEAD_SUFFIX],
    ['done', DONE_SUFFIX],
  ] as const) {
    let count = 0;
    for await (const _ of mapOf(suffix).keys({ prefix, limit: countMax + 1 })) count++;
    counts[state] = Math.min(count, countMax);
    if (count > countMax) cutStates.push(state);
    if (count > 0 && states.includes(state)) await read(suffix, listedMax, list);
  }
  const workers = await mapOf(HELD_SUFFIX).count({ group: HELD_GROUP, prefix: LEASE_PREFIX });
  const isPaused = await mapOf(HELD_SUFFIX).has(heldKey(PAUSE_BARRIER));
  return { stats: { ...counts, workers, ...ages }, isPaused, cutStates, jobs, wallMs: time.wallMs };
}

/** Prepares a job for display, and truncates each of its values to `lengthMax` characters. */
export function summarize(
  job: ListedJob<unknown>,
  wallMs: number,
  lengthMax = SHORT_LENGTH,
): JobSummary {
  const { id, state, attempts, priority = 0, key, repeat, problem } = job;
  const cut = (text: string | undefined) => text && shorten(text, lengthMax).toWellFormed();
  return {
    ...{ id, state, attempts, timeMs: timeOf(job, wallMs), priority, key, repeat },
    problem: cut(
      job.stack === undefined || lengthMax === SHORT_LENGTH
        ? problem
        : `${problem}\n\n${job.stack}`,
    ),
    task: cut(JSON.stringify(job.task)) ?? '',
    progress: cut(JSON.stringify(job.progress)),
    result: cut(JSON.stringify(job.result)),
  };
}

function timeOf(job: ListedJob<unknown>, wallMs: number): number {
  if (job.state === 'running') return job.sinceMs ?? wallMs;
  if (job.state === 'dead' || job.state === 'done') return job.dueMs;
  return dueOf({ ...job, state: 'waiting' }, wallMs);
}
