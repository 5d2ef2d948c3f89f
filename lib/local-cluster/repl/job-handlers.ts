/**
 * The implementation of the REPL's job queue commands, which list, show and change jobs.
 *
 * Invariant: control characters in a job's data are escaped before they reach the terminal, because
 * tasks and error messages can contain arbitrary text.
 */

import { shorten } from '../../core/base/check.ts';
import { intendedName } from '../../core/base/suggestion.ts';
import { isRingletError } from '../../core/errors.ts';
import { findQueues, isQueue, type QueueSource } from '../../jobs/find-queues.ts';
import { type JobState, jobStates } from '../../jobs/job.ts';
import { JobQueue } from '../../jobs/job-queue.ts';
import {
  changesOf,
  describeOptions,
  describeRepetition,
  describeTime,
  formatSpan,
  type JobChange,
  type JobSummary,
  pastOf,
} from '../../jobs/job-text.ts';
import { type ListedJob, listedJob } from '../../jobs/overview.ts';
import { type QueueSummary, summarize, summarizeQueue } from '../../jobs/queue-summary.ts';
import { environmentOf } from '../../maps/api/internal.ts';
import { InputError } from '../../terminal/exit.ts';
import { formatCount, formatTable, plural, printable } from '../../terminal/output.ts';
import type { CommandOutput } from './command.ts';

/**
 * The number of jobs that `jobs QUEUE` lists for each state, and the number that `jobs QUEUE STATE`
 * lists.
 */
const [FEW_COUNT, MANY_COUNT] = [5, 100];
/** The maximum number of characters of a task, an error or a result in a list of jobs. */
const TEXT_LENGTH = 100;
/** The maximum number of queues that the error for an unknown queue lists. */
const NAMED_COUNT_MAX = 10;

/** For each operation, the possible reasons why it did not change a job. */
const exceptions: Readonly<Record<JobChange, string>> = {
  retry: 'the job does not exist, is running, or is done',
  cancel: 'the job does not exist, or is already dead or done',
  remove: 'the job does not exist',
};

export async function showQueues(source: QueueSource): Promise<CommandOutput> {
  const surveys: [string, QueueSummary][] = [];
  for (const name of await findQueues(source)) {
    surveys.push([name, await summarizeQueue(source, name, { states: [], listedMax: 0 })]);
  }
  return {
    text: surveys.length === 0 ? ['(no queue has jobs or workers)'] : formatQueues(surveys),
    result: surveys.map(([name, { stats, cutStates, isPaused }]) => ({
      name,
      ...stats,
      cutStates,
      isPaused,
    })),
  };
}

export async function showQueue(source: QueueSource, name: string): Promise<CommandOutput> {
  await checkQueue(source, name);
  const survey = await summarizeQueue(source, name, { states: jobStates, listedMax: FEW_COUNT });
  const { stats, cutStates, isPaused, jobs, wallMs } = survey;
  const lists = jobStates.flatMap((state) => {
    const listed = jobs.filter((job) => job.state === state);
    if (listed.length === 0) return [];
    const more =
      stats[state] > listed.length ? ` (\`jobs ${wordOf(name)} ${state}\` lists more)` : '';
    return ['', `${state}${more}:`, ...listed.flatMap((job) => formatJob(job, wallMs))];
  });
  return {
    text: [...formatQueues([[name, survey]]), ...lists],
    result: { name, ...stats, cutStates, isPaused, jobs },
  };
}

/**
 * Lists the jobs of a queue that are in one state. Unlike the queue overview, it scans until it has
 * found enough jobs, so it finds a few failed jobs among a million others.
 */
export async function showState(
  source: QueueSource,
  name: string,
  word: string,
): Promise<CommandOutput> {
  const queue = await openQueue(source, name);
  const state = checkState(word);
  const { time } = environmentOf(queue.jobs);
  const found: JobSummary[] = [];
  for await (const job of queue.list({ state, limit: MANY_COUNT + 1 })) {
    found.push(summarize(job, time.wallMs));
  }
  const jobs = found.slice(0, MANY_COUNT);
  const hasMore = found.length > jobs.length;
  const lines = jobs.flatMap((job) => formatJob(job, time.wallMs));
  if (hasMore) lines.push(`(only the first ${MANY_COUNT} jobs are shown)`);
  return { text: jobs.length === 0 ? ['(none)'] : lines, result: { jobs, hasMore } };
}

export async function showJob(
  source: QueueSource,
  name: string,
  id: string,
): Promise<CommandOutput> {
  const queue = await openQueue(source, name);
  const job = await queue.get(id);
  if (job === undefined) {
    throw new InputError(
      `The queue ${quoted(name)} has no job ${quoted(id)}. A job that has succeeded is deleted after its keepMs. Use \`jobs ${wordOf(name)}\` to list the jobs.`,
    );
  }
  const { wallMs } = environmentOf(queue.jobs).time;
  // A recurring job continues after its last attempt has failed, so the dead-letter queue may have
  // an entry with the same ID.
  const letter = job.state === 'dead' ? undefined : await queue.dead.get(id);
  const dead = letter && listedJob(id, letter, wallMs);
  const earlier = dead === undefined ? [] : ['', ...formatWhole(dead, wallMs)];
  return { text: [...formatWhole(job, wallMs), ...earlier], result: { ...job, dead } };
}

export async function changeQueue(
  source: QueueSource,
  name: string,
  change: 'pause' | 'resume',
): Promise<CommandOutput> {
  await (await openQueue(source, name))[change]();
  return { text: [`queue ${wordOf(name)} ${change}d`], result: { isPaused: change === 'pause' } };
}

export async function changeJobs(
  source: QueueSource,
  name: string,
  change: JobChange,
  selection: readonly string[] | { readonly state: string },
): Promise<CommandOutput> {
  const queue = await openQueue(source, name);
  const report = (count: number) => `${plural(count, 'job')} ${pastOf[change]}`;
  if ('state' in selection) {
    const state = checkState(selection.state);
    if (!changesOf[state].includes(change)) {
      const states = jobStates.filter((one) => changesOf[one].includes(change));
      throw new InputError(
        `job-${change} cannot be applied to ${state} jobs. Use one of these states: ${states.join(', ')}.`,
      );
    }
    const count = await queue[change]({ state });
    return { text: [report(count)], result: { count, unchanged: [] } };
  }
  const ids = [...new Set(selection)];
  const unchanged: string[] = [];
  for (const id of ids) if ((await queue[change](id)) === 0) unchanged.push(id);
  const count = ids.length - unchanged.length;
  const state = jobStates.find((one) => unchanged.includes(one));
  const hint = state === undefined ? '' : ` To select all ${state} jobs, use \`state=${state}\`.`;
  const problem = `Cannot ${change} job ${unchanged.map(quoted).join(', ')}: ${exceptions[change]}.${hint}`;
  if (count === 0) throw new InputError(problem);
  const result = { count, unchanged };
  if (unchanged.length === 0) return { text: [report(count)], result };
  return { text: [report(count), problem], result, error: problem };
}

async function openQueue(source: QueueSource, name: string): Promise<JobQueue<unknown>> {
  await checkQueue(source, name);
  return new JobQueue(source, name);
}

/** @throws {InputError} if the queue does not exist. The message suggests existing queues. */
async function checkQueue(source: QueueSource, name: string): Promise<void> {
  try {
    if (await isQueue(source, name)) return;
  } catch (error) {
    // A name that is invalid for a map is reported like any other unknown queue.
    if (!isRingletError(error, 'RINGLET_OPTION_INVALID')) throw error;
  }
  const names = await findQueues(source);
  const near = intendedName(name, names);
  const shown = names.slice(0, NAMED_COUNT_MAX).map(wordOf).join(', ');
  const all =
    names.length === 0
      ? 'No queue has jobs or workers.'
      : `Use \`jobs\` to list the queues, which include ${shown}.`;
  const hint = near === null ? all : `Did you mean \`${wordOf(near)}\`?`;
  throw new InputError(`There is no queue ${quoted(shorten(name))}. ${hint}`);
}

/** @throws {InputError} if the word is not a job state */
function checkState(word: string): JobState {
  const state = jobStates.find((one) => one === word);
  if (state !== undefined) return state;
  const states = jobStates.join(', ');
  throw new InputError(
    `Unknown job state ${quoted(shorten(word))}. Use one of ${states}. To show a single job, use \`job QUEUE ID\`.`,
  );
}

function formatQueues(
  surveys: readonly (readonly [name: string, survey: QueueSummary])[],
): string[] {
  const rows = surveys.map(([name, { stats, cutStates }]) => {
    const mark = (state: JobState) => (cutStates.includes(state) ? '+' : '');
    const age = (state: JobState, ms: number) =>
      stats[state] === 0 && ms <= 0 ? '-' : formatSpan(ms) + mark(state);
    return [
      wordOf(name),
      ...jobStates.map((state) => formatCount(stats[state]) + mark(state)),
      formatCount(stats.workers),
      age('waiting', stats.waitingMsMax),
      age('running', stats.runningMsMax),
    ];
  });
  const isCut = surveys.some(([, { cutStates }]) => cutStates.length > 0);
  return [
    ...formatTable([['queue', ...jobStates, 'workers', 'longest wait', 'longest run'], ...rows]),
    ...(isCut ? ['+ marks a lower bound: only the first jobs of a long queue are counted'] : []),
    ...surveys
      .filter(([, { isPaused }]) => isPaused)
      .map(([name]) => `${wordOf(name)} is paused (\`job-resume ${wordOf(name)}\` resumes it)`),
  ];
}

/** Formats a job as a summary line, plus one line each for its task, progress, error and result. */
function formatJob(job: JobSummary, wallMs: number): string[] {
  const attempts = job.attempts === 0 ? [] : [plural(job.attempts, 'attempt')];
  const notes = [describeTime(job, wallMs), ...attempts, ...describeOptions(job)];
  const { task, progress, problem: error, result } = job;
  const texts = Object.entries({ task, progress, error, result }).flatMap(([name, text]) =>
    text === undefined ? [] : `    ${name}: ${shorten(text.replace(/\s+/g, ' '), TEXT_LENGTH)}`,
  );
  return [`${wordOf(job.id)}  ${notes.join(', ')}`, ...texts].map(printable);
}

function formatWhole(whole: ListedJob<unknown>, wallMs: number): string[] {
  const job = summarize(whole, wallMs, Number.POSITIVE_INFINITY);
  const { state, attempts, priority, key, task, progress, problem: error, result } = job;
  const fields = {
    ...{ id: wordOf(job.id), state },
    time: `${describeTime(job, wallMs)} (${new Date(job.timeMs).toJSON()})`,
    ...{ attempts, priority, key, repeats: job.repeat && describeRepetition(job.repeat) },
    ...{ worker: whole.worker, task, progress, error, result },
  };
  const width = Math.max(...Object.keys(fields).map(({ length }) => length));
  return Object.entries(fields).flatMap(([name, value]) =>
    (value === undefined ? [] : String(value).split(/\r?\n/)).map(
      (line, index) => `${(index === 0 ? name : '').padEnd(width)}  ${printable(line)}`,
    ),
  );
}

/** Formats a name so that it can be typed as a command argument, with quotes only if necessary. */
function wordOf(name: string): string {
  const isPlain = /^(?!["']|state=)\S+$/.test(name) && printable(name) === name;
  return isPlain ? name : quoted(name);
}

/** Quotes a name, so that it does not read as a word of the surrounding sentence. */
function quoted(name: string): string {
  return printable(JSON.stringify(name));
}
