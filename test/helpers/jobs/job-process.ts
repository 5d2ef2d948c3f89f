/**
 * A process that adds jobs to a queue in a shared folder and works them off, until it is killed. Arguments: the folder,
 * the file of notes, its name, a seed, and `built` or `sources`.
 *
 * It sends a message when it has opened the folder. After a message from its parent it adds no further job, and answers.
 */
import { setTimeout } from 'node:timers/promises';
import { importPackage } from '../../../bench/macro/package.ts';
import type { AddOptions, RunningJob } from '../../../lib/adapters/jobs.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { Outcome } from '../shared/shared-log.ts';
import { openJobFolder, type Task } from './job-folder.ts';
import { type Event, JobNotes } from './job-notes.ts';

const CONCURRENCY = 8;
const ADDER_COUNT = 2;
/** The most jobs that an adder adds at once. */
const BURST_COUNT_MAX = 4;
/** Adders pause while the queue has so many jobs. On a busy machine they would outrun the workers. */
const JOB_COUNT_MAX = 60;
/** All processes draw from the same few ids and keys, so that they meet. */
const ID_COUNT = 16;
const KEY_COUNT = 4;
const PAUSE_MS = 20;
/** One job in five is long, so that most kills hit a handler. */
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
/** The ids of the jobs whose handlers have returned here, and whose ends may not be stored yet. */
const ended = new Map<string, string>();

const isOneIn = (count: number) => random.int(count) === 0;

function drawOptions(): AddOptions {
  return {
    ...(isOneIn(5) && { id: `id ${random.int(ID_COUNT)}` }),
    ...(isOneIn(5) && { key: `key ${random.int(KEY_COUNT)}` }),
    ...(isOneIn(5) && { priority: random.int(5) - 2 }),
  };
}

/** @returns `false` if another job has the id; then the item is not added either */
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

/** Every worker is killed sooner or later. Without these notes that would excuse a repetition of any of its jobs. */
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
