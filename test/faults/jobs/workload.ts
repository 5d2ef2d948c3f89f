/**
 * A process that adds and processes the jobs of a queue in a shared data directory until it is
 * killed. Under disk faults, it also scans the jobs and items continuously, and retries failed reads.
 */

import { setTimeout } from 'node:timers/promises';
import { importJobs, importPackage } from '../../../bench/harness/package.ts';
import type { AddOptions, RunningJob } from '../../../lib/adapters/jobs.ts';
import type { ClusterOptions } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { NetClock } from '../../helpers/runner/net-clock.ts';
import { clusterCommands, retry } from '../disks/cluster-commands.ts';
import type { Outcome } from '../supervisor/ack-log.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import type { JobEvent } from './checker.ts';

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
const SCAN_PAUSE_MS_MAX = 200;
/** This is just below the supervisor's timeout, so that stuck jobs can still be reported. */
const DRAIN_MS_MAX = 55_000;

interface Task {
  /** The job's unique name. */
  readonly job: string;
  readonly key: string | undefined;
  readonly durationMs: number;
}

const { name, random, settings } = workloadContext<{
  options: ClusterOptions;
  built?: boolean;
  hasDiskFaults?: boolean;
}>();
const { built = false, hasDiskFaults } = settings;
const { Cluster, isRingletError } = await importPackage(built);
const { JobQueue } = await importJobs(built);
const cluster = await Cluster.open(settings.options);
// With the default limit, five kills would move a job to the dead-letter queue.
const queue = new JobQueue<Task>(cluster, 'mails', { attemptsMax: 1000 });
/** The items that transactions add together with a job, keyed by the job's name. */
const items = cluster.map<boolean>('orders');
const note = (event: JobEvent) => record(JSON.stringify(event));
/** A kill alone must not make a read fail. */
const read: typeof retry = hasDiskFaults ? retry : (request) => request();
const itemNames = async () => (await listOf(items.keys())).map(String);
const closing = new AbortController();

let jobCount = 0;
let isAdding = false;
let adding: Promise<unknown> | undefined;
let working: Promise<unknown> | undefined;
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
    const count = (await read(() => listOf(queue.jobs.keys({ limit: JOB_COUNT_MAX })))).length;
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
async function noteStoredEnds(): Promise<void> {
  while (!closing.signal.aborted) {
    await setTimeout(PAUSE_MS);
    const jobs = [...ended];
    const found = await read(() => queue.jobs.getMany(jobs.map(([, id]) => id)));
    for (const [index, [job]] of jobs.entries()) {
      if (found[index]?.task.job === job) continue;
      ended.delete(job);
      note({ type: 'gone', job });
    }
  }
}

async function scan(): Promise<void> {
  note({ type: 'scanning' });
  const [jobs, names] = await Promise.all([read(() => listOf(queue.list())), read(itemNames)]);
  note({ type: 'scanned', jobs: jobs.map(({ task }) => task.job), items: names });
}

async function scanAll(): Promise<void> {
  while (isAdding) await scan().then(() => setTimeout(random.int(SCAN_PAUSE_MS_MAX)));
}

/** Stops the producers and the scans. The worker keeps running. */
async function pause(): Promise<void> {
  isAdding = false;
  await adding;
}

serveCommands({
  ...(hasDiskFaults && clusterCommands(cluster, name)),
  pause,
  scan,
  items: () => read(itemNames),
  go() {
    const options = { concurrency: CONCURRENCY, signal: closing.signal };
    isAdding = true;
    adding = Promise.all([
      ...Array.from({ length: ADDER_COUNT }, addAll),
      hasDiskFaults && scanAll(),
    ]);
    working ??= Promise.all([queue.work(handle, options), noteStoredEnds()]);
  },
  async drain() {
    const overdue = new AbortController();
    const { signal } = overdue;
    using clock = new NetClock(process.ppid);
    using _timeout = clock.timeout(DRAIN_MS_MAX, () => overdue.abort());
    await queue.drain({ signal }).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
    for (const { id, state } of await read(() => listOf(queue.list()))) {
      record(`problem the queue did not drain: job ${id} is still ${state}`);
    }
  },
  async close() {
    closing.abort();
    await Promise.all([pause(), working]);
    await cluster.close();
  },
});
