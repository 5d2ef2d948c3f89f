/**
 * A process that adds and processes the jobs of a queue in a shared data directory until it is
 * killed. Its arguments are the directory, the event log's path, its name, a seed, and `built` or
 * `sources`.
 *
 * It notifies its parent once the directory is open. On a message from the parent, it stops adding
 * jobs and replies.
 */
import { setTimeout } from 'node:timers/promises';
import { importPackage } from '../../../bench/macro/package.ts';
import type { AddOptions, RunningJob } from '../../../lib/adapters/jobs.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { openJobFolder, type Task } from '../../helpers/jobs/job-folder.ts';
import type { Outcome } from '../lists/list-checker.ts';
import { type Event, JobNotes } from '../supervisor/ack-log.ts';

const CONCURRENCY = 8;
const ADDER_COUNT = 2;
/** The maximum number of jobs that a producer adds at once. */
const BURST_COUNT_MAX = 4;
/**
 * Producers pause while the queue holds this many jobs, because on a busy machine they would outrun
 * the workers.
 */
const JOB_COUNT_MAX = 60;
/** All processes draw from the same few IDs and keys, so that their jobs collide. */
const ID_COUNT = 16;
const KEY_COUNT = 4;
const PAUSE_MS = 20;
/** One job in five is long, so that most kills interrupt a handler. */
const SHORT_MS_MAX = 10;
const LONG_MS_MAX = 400;

const [dataDir = '', file = '', name = '', seed, library] = process.argv.slice(2);
process.on('disconnect', () => process.exit());
const random = new Prng(Number(seed));
const notes = new JobNotes(file);
const note = (event: Event) => notes.add(name, event);
const isBuilt = library === 'built';
const { isRingletError } = await importPackage(isBuilt);
const { cluster, queue, items } = await openJobFolder(dataDir, isBuilt);

let jobCount = 0;
let isAdding = true;
/**
 * The IDs, by job name, of jobs whose handlers have returned here but whose completion may not be
 * stored yet.
 */
const ended = new Map<string, string>();

const isOneIn = (count: number) => random.int(count) === 0;

function drawOptions(): AddOptions {
  return {
    ...(isOneIn(5) && { id: `id ${random.int(ID_COUNT)}` }),
    ...(isOneIn(5) && { key: `key ${random.int(KEY_COUNT)}` }),
    ...(isOneIn(5) && { priority: random.int(5) - 2 }),
  };
}

/**
 * Adds a job and an item in one transaction. Returns `false`, and adds neither, if the job's ID is
 * taken.
 */
async function addWithItem(task: Task, options: AddOptions): Promise<boolean> {
  const prepared = queue.prepare(options);
  let isAdded = false;
  await cluster.transaction([[items, task.job], prepared.item], ([, present]) => {
    isAdded = present === undefined;
    return [isAdded || undefined, prepared.add(task, present)];
  });
  return isAdded;
}

async function add(): Promise<void> {
  const job = `${name}.${jobCount++}`;
  const options = drawOptions();
  const durationMs = random.int(isOneIn(5) ? LONG_MS_MAX : SHORT_MS_MAX);
  const task = { job, key: options.key, durationMs };
  const hasItem = isOneIn(4);
  note({ type: 'adding', job, hasItem });
  let outcome: Outcome;
  try {
    const isAdded = await (hasItem ? addWithItem(task, options) : queue.add(task, options));
    outcome = isAdded ? 'stored' : 'refused';
  } catch (error) {
    if (!isRingletError(error)) throw error;
    outcome = error.definite ? 'refused' : 'unknown';
  }
  note({ type: 'added', job, outcome });
}

async function addAll(): Promise<void> {
  while (isAdding) {
    let count = 0;
    for await (const _ of queue.jobs.keys({ limit: JOB_COUNT_MAX })) count++;
    const length = count < JOB_COUNT_MAX ? 1 + random.int(BURST_COUNT_MAX) : 0;
    await Promise.all(Array.from({ length }, add));
    await setTimeout(random.int(PAUSE_MS));
  }
}

async function handle({ job, key, durationMs }: Task, { id }: RunningJob): Promise<void> {
  note({ type: 'begun', job, key });
  await setTimeout(durationMs);
  note({ type: 'ended', job });
  ended.set(job, id);
}

/**
 * Logs each job whose completion is stored. Every worker is killed eventually, so without these
 * events the checker would have to accept a rerun of any job.
 */
async function noteStoredEnds(): Promise<never> {
  for (;;) {
    await setTimeout(PAUSE_MS);
    const jobs = [...ended];
    const found = await queue.jobs.getMany(jobs.map(([, id]) => id));
    for (const [index, [job]] of jobs.entries()) {
      if (found[index]?.task.job === job) continue;
      ended.delete(job);
      note({ type: 'gone', job });
    }
  }
}

const adding = Promise.all(Array.from({ length: ADDER_COUNT }, addAll));
process.on('message', async () => {
  isAdding = false;
  await adding;
  process.send!('paused');
});
process.send!('open');
await Promise.all([queue.work(handle, { concurrency: CONCURRENCY }), noteStoredEnds()]);
