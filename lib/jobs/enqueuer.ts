/**
 * Enqueues jobs: validates their options, generates their ids and sort keys, and writes them in
 * batches.
 *
 * In a cluster, a job with a generated id cannot exist yet, so it is written without a read. Other
 * jobs are added in a transaction.
 *
 * Invariant: jobs that are added in the same synchronous run of the caller's code are claimed in
 * that order. A batch is either one transaction, or is stored by the dispatch service, which holds
 * back its jobs until all are written.
 */

import { countValue, OBJECT_FACTOR } from '../core/base/call-budget.ts';
import { checkBoolean, checkNumber, show } from '../core/base/check.ts';
import { json } from '../core/base/json.ts';
import { queueMicrotask } from '../core/base/time.ts';
import { RingletError } from '../core/errors.ts';
import {
  changeItem,
  createItem,
  encodeItem,
  type OpenInTransaction,
  writeThroughService,
} from '../maps/api/internal.ts';
import type { AddRequest } from './dispatch/protocol.ts';
import { dispatchService } from './dispatch/service.ts';
import {
  INDEXED_PREFIX,
  isJob,
  type Job,
  movedSortKey,
  PLAIN_PREFIX,
  sortKeyOf,
  stateOf,
} from './job.ts';
import { acceptsNext, GROWTH_BYTES, type JobStore, movedTo } from './job-store.ts';
import {
  type AddOptions,
  type addOptionNames,
  checkDueTime,
  checkId,
  checkJobOptions,
  type RepeatOptions,
  readMethodOptions,
  repeatOptionNames,
} from './options.ts';
import {
  checkRepetition,
  DELAY_MS_MAX,
  isSameRepetition,
  nextTime,
  rejectAbbreviation,
  rejectWeekdayNumber,
} from './repetition.ts';

/** The id and the stored fields of a new job, without its task. */
export interface Draft {
  readonly id: string;
  readonly fields: Omit<Job<unknown>, 'task'>;
  /** True if the id was generated, so that no other job can have it. */
  readonly isNew?: boolean;
  /** True if the job replaces an unfinished job with the same id. */
  readonly isReplacing?: boolean;
}

interface PendingAdd {
  readonly draft: Draft;
  /** The job waits in its encoded form, because the decoded one can be several times as large. */
  readonly bytes: Uint8Array;
  readonly resolve: (isAdded: boolean) => void;
  readonly reject: (error: unknown) => void;
}

/** The maximum number of jobs, and of bytes, in one batch. */
const COUNT_MAX = 256;
const BYTES_MAX = 256 * 1024;

const codec = json<unknown>();

export class Enqueuer<Task> {
  private readonly store: JobStore<Task>;
  private pending: PendingAdd[] = [];

  constructor(store: JobStore<Task>) {
    this.store = store;
  }

  /**
   * Validates the options of a new job, and assigns its id and sort key.
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN
   */
  draft(options: AddOptions, optionNames: typeof addOptionNames): Draft {
    const given = readMethodOptions('job option', options, optionNames);
    const { id, delayMs = 0, dueMs: fixedMs } = given;
    const { priority, ...others } = checkJobOptions(given);
    const sinceMs = this.store.wallMs;
    if (fixedMs !== undefined && given.delayMs !== undefined) {
      const problem = 'The job options `delayMs` and `dueMs` cannot be combined';
      const advice = 'Pass `delayMs` for a relative delay, or `dueMs` for an absolute time.';
      throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
    }
    const isReplacing = checkBoolean('replace', given.replace ?? false);
    if (isReplacing && id === undefined) {
      const problem = 'The job option `replace` requires an `id`';
      const advice = 'Pass the `id` of the job that you want to replace.';
      throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
    }
    const times =
      fixedMs === undefined
        ? { dueMs: sinceMs + checkNumber('delayMs', delayMs, 0, DELAY_MS_MAX), sinceMs }
        : {
            dueMs: checkDueTime(fixedMs, this.store.environment.time),
            ...(fixedMs <= sinceMs && { sinceMs }),
          };
    const isNow = fixedMs === undefined && delayMs === 0;
    const sortKey = this.store.newSortKey(isNow ? null : times.dueMs);
    const fields = { state: 'waiting', attempts: 0, ...times, ...others } as const;
    const isNew = id === undefined;
    if (isNew && isNow && priority === 0) return { id: PLAIN_PREFIX + sortKey, fields, isNew };
    return {
      id: isNew ? INDEXED_PREFIX + sortKey : checkId(id),
      fields: { ...fields, priority, place: sortKey },
      isNew,
      isReplacing,
    };
  }

  /**
   * Builds the job to store from its validated options and its task. The result is a deep copy, so
   * later mutations of the task do not affect it.
   * @throws {RingletError} if the id is invalid, or the task is too large or cannot be encoded
   */
  complete(draft: Draft, task: Task): Job<Task> {
    const bytes = this.encode(draft, task);
    // The caller keeps both the task and its copy.
    countValue(2 * OBJECT_FACTOR * bytes.length);
    return this.decode(bytes);
  }

  private decode(bytes: Uint8Array): Job<Task> {
    return codec.decode(bytes) as Job<Task>;
  }

  private encode({ id, fields }: Draft, task: Task): Uint8Array {
    const bytes = encodeItem(this.store.jobs, id, { task, ...fields });
    const bytesMax = this.store.environment.limits.valueBytesMax - GROWTH_BYTES;
    if (bytes.length > bytesMax) {
      const problem = `The job is too large: with its task it takes ${bytes.length} bytes, and the limit is ${bytesMax}`;
      const advice = 'Store the data in a map, and put only its key in the task.';
      throw new RingletError('RINGLET_VALUE_TOO_LARGE', problem, { advice });
    }
    return bytes;
  }

  /**
   * Returns the value to store when `job` is added. `present` is the value that is currently stored
   * under the job's id. If the job is not added, the result is `present` itself.
   *
   * @throws {RingletError} RINGLET_VALUE_TOO_LARGE if a running job has no room for its successor,
   * RINGLET_OPTION_INVALID if `present` is not a job
   */
  merge({ id, isReplacing }: Draft, job: Job<Task>, present: Job<Task> | undefined): Job<Task> {
    if (present === undefined) return job;
    checkIsJob(this.store, id, present);
    if (!isReplacing || present.repeat !== undefined) return present;
    if (present.state === 'running') return this.withNext(id, present, job);
    // The replacement keeps the old job's sort key, which identifies the job, so that `result()`
    // continues to wait for it.
    const sortKey = sortKeyOf(id, present) ?? job.place!;
    const replaced = { ...job, place: sortKey, replacedCount: (present.replacedCount ?? 0) + 1 };
    const { wallMs } = this.store;
    // A job that is already due keeps its position in the queue. Otherwise frequent replacements
    // could starve it.
    return job.dueMs <= wallMs && stateOf(present, wallMs) === 'waiting'
      ? { ...replaced, dueMs: Math.min(present.dueMs, wallMs) }
      : { ...replaced, place: movedSortKey(sortKey, job.dueMs) };
  }

  /**
   * Returns the running job `present` with `next` attached as the job to run after it under the
   * same id.
   * @throws {RingletError} RINGLET_VALUE_TOO_LARGE
   */
  private withNext(id: string, present: Job<Task>, next: Job<Task>): Job<Task> {
    const { progress, ...rest } = present;
    const fit = ({ task, ...fields }: Job<Task>) => this.complete({ id, fields }, task);
    try {
      return fit({ ...present, next });
    } catch (error) {
      // The job's reported progress is only advisory, so it is dropped to make room for the
      // follow-up job.
      if (progress === undefined) throw error;
      return fit({ ...rest, next });
    }
  }

  /**
   * Adds a job to the batch that is written in the next microtask.
   * @returns `false` if a job with this id exists and was not replaced
   */
  add(draft: Draft, task: Task): Promise<boolean> {
    const bytes = this.encode(draft, task);
    const start = (): Promise<boolean> =>
      new Promise((resolve, reject) => {
        const count = this.pending.push({ draft, bytes, resolve, reject });
        if (count === 1) queueMicrotask(() => void this.flush());
      });
    return draft.isNew ? start() : this.store.order.run([draft.id], start, this.batchOf);
  }

  private readonly batchOf = (): object => this.pending;

  private async flush(): Promise<void> {
    const { transactionItemCountMax = COUNT_MAX } = this.store.environment;
    const batches = batchesOf(this.pending, transactionItemCountMax).reverse();
    this.pending = [];
    try {
      for (; batches.length > 0; batches.pop()) await this.storeBatch(batches.at(-1)!);
    } catch (error) {
      // The remaining batches fail too, because each would otherwise wait for its own timeout.
      for (const batch of batches) for (const { reject } of batch) reject(error);
    }
  }

  private async storeBatch(additions: readonly PendingAdd[]): Promise<void> {
    const { source, jobs, environment } = this.store;
    const batch = additions.map((addition) => ({ ...addition, job: this.decode(addition.bytes) }));
    // A table has a dispatcher in each process, so only a transaction keeps the order of a batch.
    if (environment.queues === undefined && batch.every(({ draft }) => draft.isNew)) {
      await this.create(batch.map(({ draft, job }) => [draft.id, job] as const));
      for (const { resolve } of batch) resolve(true);
      return;
    }
    if (batch.length === 1 && !batch[0]!.draft.isReplacing) {
      const { draft, job, resolve } = batch[0]!;
      const isAdded = await jobs.add(draft.id, job);
      const present = isAdded ? undefined : await jobs.get(draft.id);
      if (present !== undefined) checkIsJob(this.store, draft.id, present);
      return resolve(isAdded);
    }
    const settlers: (() => void)[] = [];
    const ids = [...new Set(batch.map(({ draft }) => draft.id))];
    await source.transaction(
      ids.map((id) => [jobs, id] as const),
      (stored) => {
        const byId = new Map(ids.map((id, index) => [id, stored[index]]));
        for (const [index, { draft, job, resolve, reject }] of batch.entries()) {
          try {
            const present = byId.get(draft.id);
            const merged = this.merge(draft, job, present);
            settlers[index] = () => resolve(merged !== present);
            byId.set(draft.id, merged);
          } catch (error) {
            // Only this job is rejected. The other jobs of the batch are still added.
            settlers[index] = () => reject(error);
          }
        }
        return [...byId.values()];
      },
    );
    for (const settle of settlers) settle();
  }

  private async create(jobs: AddRequest['jobs']): Promise<unknown> {
    const map = this.store.jobs;
    if (jobs.length === 1) return createItem(map, jobs[0]![0], jobs[0]![1] as Job<Task>);
    const request: AddRequest = { type: 'add', queue: map.name, jobs };
    return writeThroughService(map, jobs[0]![0], dispatchService, request);
  }

  /** Adds the follow-up job that a handler enqueues under the id of its own running job. */
  addNext(draft: Draft, task: Task, running: Job<Task>): Promise<boolean> {
    const { id } = draft;
    const next = this.complete(draft, task);
    return this.store.order.run([id], () =>
      this.store.addNext(id, running, (job) => (job ? this.withNext(id, job, next) : next)),
    );
  }

  /**
   * Works like {@link add} or {@link addNext}, but writes the job in the application's transaction.
   * @param running The job whose handler is adding a follow-up job, or `null`.
   */
  async addInTransaction(
    open: OpenInTransaction,
    draft: Draft,
    task: Task,
    running: Job<Task> | null,
  ): Promise<boolean> {
    const { id } = draft;
    const job = this.complete(draft, task);
    const jobs = open(this.store.jobs);
    if (draft.isNew) {
      await createItem(jobs, id, job);
      return true;
    }
    const dead = running === null ? undefined : await open(this.store.dead).get(id);
    const mergeInto = (present: Job<Task> | undefined) => {
      if (running === null) return this.merge(draft, job, present);
      if (!acceptsNext(id, running, present, dead)) return present;
      return present ? this.withNext(id, present, job) : job;
    };
    let isAdded = false;
    await changeItem(jobs, id, (present) => {
      const merged = mergeInto(present);
      isAdded = merged !== present;
      return merged;
    });
    return isAdded;
  }

  /**
   * Adds a recurring job, or updates the task and options of an existing one. The next due time is
   * kept if the schedule is unchanged.
   */
  async repeat(id: string, task: Task, options: RepeatOptions): Promise<void> {
    const { store } = this;
    const given = readMethodOptions('repeat option', options, repeatOptionNames);
    const sinceMs = store.wallMs;
    const repeat = checkRepetition(given, sinceMs);
    rejectAbbreviation(given.timeZone, repeat);
    rejectWeekdayNumber(repeat);
    const dueMs = nextTime(repeat, sinceMs, sinceMs)!;
    const times = { dueMs, sinceMs, place: store.newSortKey(dueMs) };
    const wanted = { ...checkJobOptions(given), repeat };
    const fields = { state: 'waiting', attempts: 0, ...times, ...wanted } as const;
    const fresh = this.complete({ id: checkId(id), fields }, task);
    const merge = (job: Job<Task> | undefined): Job<Task> => {
      if (job !== undefined) checkIsJob(store, id, job);
      const keepsSchedule = job?.state === 'running' || isSameRepetition(repeat, job?.repeat);
      if (job === undefined || !keepsSchedule) return fresh;
      const { key: _, keepMs: __, attemptsMax: ___, ...rest } = job;
      const updated = { place: times.place, ...rest, ...wanted, task: fresh.task };
      // Release 0.4.0 could store a retry time that is later than the job's next scheduled run.
      // Such a retry is rescheduled to an earlier time.
      const isLate =
        job.state === 'waiting' &&
        job.attempts > 0 &&
        job.scheduledMs === undefined &&
        job.dueMs > dueMs;
      return isLate ? movedTo(id, { ...updated, dueMs }, dueMs) : updated;
    };
    await store.order.run([id], () => store.jobs.update(id, merge));
  }
}

/** Rejects an id whose key holds an item of the application. */
function checkIsJob<Task>(store: JobStore<Task>, id: string, present: unknown): void {
  if (isJob(present)) return;
  const problem = `Cannot add the job ${show(id)} ${store.label}, because the map of that name has an item with this key that is not a job`;
  const advice = 'Give the queue another name, or move the other items to a map of their own.';
  throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

interface Batch {
  readonly additions: PendingAdd[];
  /** The size of the largest job with each id. Only one job per id is stored. */
  readonly sizes: Map<string, number>;
  byteCount: number;
}

/**
 * Splits pending jobs into batches that each fit into one transaction. Jobs with the same id share a
 * batch if possible, so that no worker can claim a job that the same burst replaces.
 */
function batchesOf(additions: readonly PendingAdd[], countMax: number): PendingAdd[][] {
  const batches: Batch[] = [];
  const byId = new Map<string, Batch>();
  for (const addition of additions) {
    const { id } = addition.draft;
    let batch = byId.get(id) ?? batches.at(-1);
    if (batch !== undefined && !hasRoom(batch, addition, countMax)) batch = batches.at(-1);
    if (batch === undefined || !hasRoom(batch, addition, countMax)) {
      batch = { additions: [], sizes: new Map(), byteCount: 0 };
      batches.push(batch);
    }
    const oldSize = batch.sizes.get(id) ?? 0;
    const size = Math.max(oldSize, addition.bytes.length);
    batch.additions.push(addition);
    batch.sizes.set(id, size);
    batch.byteCount += size - oldSize;
    byId.set(id, batch);
  }
  return batches.map((batch) => batch.additions);
}

function hasRoom(
  { sizes, byteCount }: Batch,
  { draft, bytes }: PendingAdd,
  countMax: number,
): boolean {
  const size = sizes.get(draft.id);
  if (size === undefined) return sizes.size < countMax && byteCount + bytes.length <= BYTES_MAX;
  // A full batch leaves room for its jobs to be replaced by larger ones.
  return sizes.size === 1 || byteCount - size + bytes.length <= 2 * BYTES_MAX;
}
