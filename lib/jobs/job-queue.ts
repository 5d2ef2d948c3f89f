/** A job queue as an application has it. It rests on maps alone. */
import {
  checkFunction,
  checkNumber,
  checkOneOf,
  checkSignal,
  checkWhole,
  invalidOption,
  noOptions,
  readOptions,
} from '../base/check.ts';
import { inParallel, partsOf } from '../base/parallel.ts';
import { indefinite } from '../errors.ts';
import type { ClusterMap, ItemOf } from '../index.ts';
import { Additions } from './additions.ts';
import { handled, type RunningJob } from './attempt.ts';
import { type DoneJob, isJob, type Job, type JobState, jobStates, stateOf } from './job.ts';
import { CANCELLED, type JobSource, JobStore, movedTo } from './job-store.ts';
import { lineLimits } from './line.ts';
import {
  type AddOptions,
  COUNT_MAX,
  checkId,
  checkQueueOptions,
  type JobQueueOptions,
  type RepeatOptions,
  type WaitOptions,
  type WorkOptions,
  workOptionNames,
} from './options.ts';
import {
  formatStats,
  type JobStats,
  type ListedJob,
  listedDone,
  listedJob,
  listJobs,
  statsOf,
} from './overview.ts';
import { resultOf, untilEmpty } from './waits.ts';
import { Worker } from './worker.ts';

/** A job that a transaction is to add: see {@link JobQueue.prepare}. */
export interface PreparedJob<Task> {
  readonly id: string;
  /** Goes into the transaction's list of items. */
  readonly item: ItemOf<Job<Task>>;
  /**
   * Returns the new value of {@link item}.
   *
   * @param present The value that the transaction has found for it. If there is one, that job stays.
   * @throws {RingletError} what is wrong with the task
   */
  add(task: Task, present?: Job<Task>): Job<Task>;
}

/** One job by its id, several, or all in a state. */
export type JobSelection = string | readonly string[] | { readonly state: JobState };

/** Options of {@link JobQueue.list}. */
export interface JobListOptions {
  /** @default all */
  readonly state?: JobState | undefined;
  /** @default Infinity */
  readonly limit?: number | undefined;
}

/** Jobs of a selection that are changed at the same time. */
const PARALLEL_COUNT = 64;

const processSignals = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;

/**
 * Jobs that are done later, by any thread or process of the cluster. Each is done at least once.
 *
 * @example
 * const mails = new JobQueue<string>(cluster, 'mails');
 * await mails.add('ann@example.org', { delayMs: 5000 });
 * await mails.work((address) => send(address), { concurrency: 4 });
 */
export class JobQueue<Task> {
  readonly name: string;
  /** The jobs that are not done yet, by their ids. */
  readonly jobs: ClusterMap<Job<Task>>;
  /** The jobs that have failed too often, or were cancelled. */
  readonly dead: ClusterMap<Job<Task>>;
  /** The jobs with `keepMs` that have succeeded. */
  readonly done: ClusterMap<DoneJob<Task>>;
  readonly options: Readonly<Record<keyof JobQueueOptions, number>>;
  private readonly store: JobStore<Task>;
  private readonly additions: Additions<Task>;
  private readonly controls: Controls<Task>;

  /**
   * @param name Of its map, at most 58 bytes. It also has the maps `NAME: dead`, `NAME: done` and `NAME: held`.
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN
   */
  constructor(source: JobSource, name: string, options: JobQueueOptions = noOptions) {
    this.name = name;
    this.options = checkQueueOptions(options);
    this.store = new JobStore(source, name, this.options);
    this.controls = new Controls(this.store);
    this.additions = new Additions(this.store);
    ({ jobs: this.jobs, dead: this.dead, done: this.done } = this.store);
  }

  /**
   * Adds a job. Jobs that are added without an `await` between them keep their order, and up to 256 share a write, in a table 50.
   *
   * @returns `false` if there is a job of this id, which stays as it is
   * @throws {RingletError} as `map.add`
   * @example await mails.add('ann@example.org', { id: 'welcome ann', delayMs: 60_000 });
   */
  async add(task: Task, options: AddOptions = noOptions): Promise<boolean> {
    const draft = this.additions.draft(options);
    const running = handled.getStore();
    const isNext = running?.isRunning && running.id === draft.id && running.queue === this.name;
    if (isNext) return this.additions.addNext(draft, task, running.job as Job<Task>);
    return this.additions.add(draft, task);
  }

  /**
   * Prepares one job that a transaction adds together with the application's own items: all are stored, or none.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN
   * @example
   * const mail = mails.prepare();
   * await cluster.transaction([[orders, '7'], mail.item], ([, job]) => [order, mail.add('ann@example.org', job)]);
   */
  prepare(options: AddOptions = noOptions): PreparedJob<Task> {
    const draft = this.additions.draft(options);
    const { id } = draft;
    const add = (task: Task, present?: Job<Task>) =>
      present ?? this.additions.complete(draft, task).job;
    return { id, item: [this.jobs, id], add };
  }

  /**
   * Adds a job that comes again and again, first after an interval or at the line's next time, until it is removed. Each process may call this when it starts: a job of
   * this id gets the task and the options, and stays due when it was. It never runs beside itself, and only once after
   * a pause however long.
   *
   * @throws {RingletError} as {@link add}; RINGLET_OPTION_INVALID for a cron line that is wrong or never comes
   * @example await reports.repeat('nightly', 'sales', { cron: '30 2 * * *', timeZone: 'Europe/Berlin' });
   */
  repeat(id: string, task: Task, options: RepeatOptions): Promise<void> {
    return this.additions.repeat(id, task, options);
  }

  /**
   * Works off jobs, also those that are added later. It goes on through outages of nodes.
   *
   * @param handle Does a job. If it throws, the job is tried again later.
   * @returns once the signal aborts or the cluster closes, and the jobs that it had begun have ended or were given back
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN
   * @example await mails.work(send, { concurrency: 4, endOn: ['SIGTERM', 'SIGINT'] });
   */
  async work(
    handle: (task: Task, job: RunningJob) => unknown,
    options: WorkOptions = noOptions,
  ): Promise<void> {
    const given = readOptions('work option', options, workOptionNames);
    const concurrency = checkWhole('concurrency', given.concurrency ?? 1, 1, COUNT_MAX);
    const graceMs = checkNumber(
      'graceMs',
      given.graceMs ?? this.options.leaseMs,
      0,
      Number.POSITIVE_INFINITY,
    );
    const { endOn = [] } = given;
    if (!Array.isArray(endOn)) throw invalidOption('endOn', endOn, "a list such as ['SIGTERM']");
    const names = endOn.map((name) => checkOneOf('endOn', name, processSignals));
    // Otherwise each attempt would fail, until all jobs are dead.
    checkFunction('handle', handle);
    const signal = checkSignal(given.signal);
    if (signal?.aborted === true) return;
    const worker = new Worker(this.store, { handle, concurrency, graceMs, limits: lineLimits });
    const stop = () => {
      signal?.removeEventListener('abort', stop);
      for (const name of names) process.off(name, stop);
      worker.stop();
    };
    signal?.addEventListener('abort', stop);
    for (const name of names) process.on(name, stop);
    await worker.run().finally(stop);
  }

  /**
   * Waits until no job is left, also none that is delayed or waits for another attempt. Dead jobs and those of
   * {@link repeat} do not count.
   *
   * @throws {RingletError} RINGLET_ABORTED, RINGLET_CLOSED
   * @example await mails.drain({ signal: AbortSignal.timeout(60_000) });
   */
  drain(options: WaitOptions = noOptions): Promise<void> {
    return untilEmpty(this.store, options);
  }

  /**
   * Waits until a job with `keepMs` has succeeded, and returns what its handler has returned.
   *
   * @throws {RingletError} RINGLET_JOB_FAILED, RINGLET_JOB_UNKNOWN, RINGLET_ABORTED, RINGLET_CLOSED
   * @example
   * await reports.add('sales', { id: 'report 7', keepMs: 60_000 });
   * const report = await reports.result<string>('report 7');
   */
  async result<Result = unknown>(id: string, options: WaitOptions = noOptions): Promise<Result> {
    return (await resultOf(this.store, checkId(id), options)) as Result;
  }

  /**
   * Returns a job with its state, progress, error or result; `undefined` if the queue has none of this id.
   *
   * @throws {RingletError} as `cluster.transaction`
   */
  async get(id: string): Promise<ListedJob<Task> | undefined> {
    const { source, jobs, dead, done, wallMs } = this.store;
    const [job, letter, record] = await source.transaction([
      [jobs, checkId(id)],
      [dead, id],
      [done, id],
    ]);
    const isDone =
      job === undefined && record !== undefined && record.doneMs >= (letter?.dueMs ?? 0);
    if (isDone) return listedDone(id, record);
    const found = job ?? letter;
    return found && listedJob(id, found, wallMs);
  }

  /**
   * Lists jobs in the order of their ids.
   *
   * @throws {RingletError} as `map.entries`
   * @example for await (const { id, problem } of mails.list({ state: 'dead' })) console.log(id, problem);
   */
  async *list(options: JobListOptions = noOptions): AsyncGenerator<ListedJob<Task>, void, void> {
    const { state, limit } = readOptions('list option', options, { state: true, limit: true });
    const states = state === undefined ? jobStates : [checkOneOf('state', state, jobStates)];
    let leftCount = checkNumber(
      'limit',
      limit ?? Number.POSITIVE_INFINITY,
      0,
      Number.POSITIVE_INFINITY,
    );
    if (leftCount < 1) return;
    for await (const job of listJobs(this.store, states)) {
      yield job;
      if (--leftCount < 1) return;
    }
  }

  /** Counts the jobs. Delayed and failed ones count as waiting. One that changes meanwhile may count twice, or not. */
  async counts(): Promise<{ waiting: number; running: number; dead: number }> {
    const { waiting, delayed, failed, running, dead } = await this.stats();
    return { waiting: waiting + delayed + failed, running, dead };
  }

  /** As {@link counts}, with all states, the workers, and the ages of the oldest jobs. It reads every job. */
  stats(): Promise<JobStats> {
    return statsOf(this.store);
  }

  /**
   * Gives a dead job all its attempts again. If it comes again anyway, its next time is now.
   *
   * @returns `false` if there is none of this id, or if another job of this id waits already
   * @throws {RingletError} as `cluster.transaction`
   */
  revive(id: string): Promise<boolean> {
    return this.controls.revive(id);
  }

  /**
   * Makes jobs due now that are delayed or have failed, and revives dead ones.
   *
   * @returns how many
   * @throws {RingletError} as `cluster.transaction`
   * @example await mails.retry({ state: 'dead' });
   */
  retry(selection: JobSelection): Promise<number> {
    const { controls } = this;
    return this.each(selection, async (id, state) =>
      state === 'dead'
        ? controls.revive(id)
        : (await controls.hasten(id, state)) || (state === null && controls.revive(id)),
    );
  }

  /**
   * Makes jobs dead that wait or are running. The signals of their handlers abort.
   *
   * @returns how many
   * @throws {RingletError} as `cluster.transaction`
   */
  cancel(selection: JobSelection): Promise<number> {
    return this.each(selection, (id, state) => this.controls.cancel(id, state));
  }

  /**
   * Deletes jobs in any state. The signals of running ones abort.
   *
   * @returns how many
   * @throws {RingletError} as `map.delete`
   * @example await mails.remove({ state: 'dead' });
   */
  remove(selection: JobSelection): Promise<number> {
    return this.each(selection, (id, state) => this.controls.remove(id, state));
  }

  /** @param change Gets the state by which the job was selected. @returns for how many jobs it was true */
  private async each(
    selection: JobSelection,
    change: (id: string, state: JobState | null) => Promise<boolean>,
  ): Promise<number> {
    let count = 0;
    const changeAll = (ids: readonly string[], state: JobState | null) =>
      inParallel(ids, PARALLEL_COUNT, async (id) => {
        if (await change(id, state)) count++;
      });
    try {
      if (typeof selection === 'object' && selection !== null && !Array.isArray(selection)) {
        const given = readOptions('selection', selection as { state: JobState }, { state: true });
        const state = checkOneOf('state', given.state, jobStates);
        for await (const part of partsOf(listJobs(this.store, [state]), PARALLEL_COUNT)) {
          await changeAll(
            part.map(({ id }) => id),
            state,
          );
        }
      } else await changeAll([selection].flat().map(checkId), null);
    } catch (error) {
      throw count > 0 ? indefinite(error) : error;
    }
    return count;
  }
}

/**
 * Returns the {@link JobQueue.stats} of queues in the text format of Prometheus.
 *
 * @example response.end((await cluster.metrics()) + (await jobMetrics([mails, reports])));
 */
export async function jobMetrics(
  queues: readonly Pick<JobQueue<never>, 'name' | 'stats'>[],
): Promise<string> {
  if (!Array.isArray(queues)) throw invalidOption('queues', queues, 'a list of job queues');
  return formatStats(
    await Promise.all(queues.map(async (queue) => [queue.name, await queue.stats()] as const)),
  );
}

/**
 * The steps by which people change a job. Each returns whether it has found one to change.
 *
 * Invariant: a step that is given a state leaves a job alone that is in another one by now.
 */
class Controls<Task> {
  private readonly store: JobStore<Task>;

  constructor(store: JobStore<Task>) {
    this.store = store;
  }

  /** Makes a job due that waits. */
  async hasten(id: string, state: JobState | null): Promise<boolean> {
    let isWaiting = false;
    await this.store.change(id, [], [], (job) => {
      isWaiting = this.isIn(job, state) && job.state === 'waiting';
      return isWaiting ? [this.dueNow(id, job!)] : null;
    });
    return isWaiting;
  }

  /**
   * Revives a dead job, unless another one has taken its id. In place of a dead job that comes again, its next time
   * is now.
   */
  async revive(id: string): Promise<boolean> {
    let isRevived = false;
    await this.store.change(id, [], [[this.store.dead, id]], (job, _, [found]) => {
      const dead = found as Job<Task> | undefined;
      const comesAgain = job?.repeat !== undefined && job.state === 'waiting';
      isRevived = dead !== undefined && (job === undefined || comesAgain);
      if (!isRevived) return null;
      if (comesAgain) return [this.dueNow(id, job), undefined];
      const { wallMs } = this.store;
      const times = { dueMs: wallMs, sinceMs: wallMs, place: this.store.newPlace(null) };
      return [{ priority: 0, ...dead!, ...times, state: 'waiting', attempts: 0 }, undefined];
    });
    return isRevived;
  }

  async cancel(id: string, state: JobState | null): Promise<boolean> {
    let isFound = false;
    await this.store.change(id, [], [[this.store.dead, id]], (job) => {
      isFound = this.isIn(job, state);
      return isFound ? [undefined, this.store.deadOf(job!, { problem: CANCELLED })] : null;
    });
    return isFound;
  }

  async remove(id: string, state: JobState | null): Promise<boolean> {
    if (state === 'dead' || state === 'done') return this.store[state].delete(id);
    const others =
      state === null ? [this.store.dead, this.store.done].map((map) => [map, id] as const) : [];
    let isFound = false;
    await this.store.change(id, [], others, (job, _, found) => {
      isFound = this.isIn(job, state) || found.some((one) => one !== undefined);
      return isFound ? [undefined, ...found.map(() => undefined)] : null;
    });
    return isFound;
  }

  private isIn(job: Job<Task> | undefined, state: JobState | null): job is Job<Task> {
    return isJob(job) && (state === null || stateOf(job, this.store.wallMs) === state);
  }

  private dueNow(id: string, job: Job<Task>): Job<Task> {
    const sinceMs = this.store.wallMs;
    return job.dueMs <= sinceMs ? job : movedTo(id, { ...job, sinceMs }, sinceMs);
  }
}
