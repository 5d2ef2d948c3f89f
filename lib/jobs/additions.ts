/**
 * Makes new jobs and stores them.
 *
 * Invariant: jobs that are added in one run of the caller's code are stored in their order, and many of them in one
 * transaction. So no worker in any process hears of the second one before the first.
 */
import { checkNumber } from '../base/check.ts';
import { json } from '../base/json.ts';
import { queueMicrotask } from '../base/time.ts';
import { RingletError } from '../errors.ts';
import { encodeItem } from '../map/instruments.ts';
import { type Job, OTHER_PREFIX, PLAIN_PREFIX } from './job.ts';
import { GROWTH_BYTES, type JobStore } from './job-store.ts';
import {
  type AddOptions,
  addOptionNames,
  checkId,
  checkJobOptions,
  type RepeatOptions,
  readMethodOptions,
  repeatOptionNames,
} from './options.ts';
import { checkRepetition, DELAY_MS_MAX, isSameRepetition, nextTime } from './repetition.ts';

/** A job without its task. */
export interface Draft {
  readonly id: string;
  readonly fields: Omit<Job<unknown>, 'task'>;
}

interface Addition<Task> {
  readonly id: string;
  readonly job: Job<Task>;
  readonly byteCount: number;
  readonly resolve: (isAdded: boolean) => void;
  readonly reject: (error: unknown) => void;
}

/** The jobs and the bytes that one transaction adds at most. */
const COUNT_MAX = 256;
const BYTES_MAX = 256 * 1024;

const codec = json<unknown>();

export class Additions<Task> {
  private readonly store: JobStore<Task>;
  private waiting: Addition<Task>[] = [];

  constructor(store: JobStore<Task>) {
    this.store = store;
  }

  /** @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN */
  draft(options: AddOptions): Draft {
    const given = readMethodOptions('job option', options, addOptionNames);
    const { id, delayMs = 0, dueMs: fixedMs } = given;
    const { priority, ...others } = checkJobOptions(given);
    const sinceMs = this.store.wallMs;
    if (fixedMs !== undefined && given.delayMs !== undefined) {
      const problem = 'The job options `delayMs` and `dueMs` cannot be combined';
      const advice = 'Pass `delayMs` for a relative delay, or `dueMs` for an absolute time.';
      throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
    }
    const times =
      fixedMs === undefined
        ? { dueMs: sinceMs + checkNumber('delayMs', delayMs, 0, DELAY_MS_MAX), sinceMs }
        : {
            dueMs: checkNumber('dueMs', fixedMs, 0, sinceMs + DELAY_MS_MAX),
            ...(fixedMs <= sinceMs && { sinceMs }),
          };
    const isNow = fixedMs === undefined && delayMs === 0;
    const place = this.store.newPlace(isNow ? null : times.dueMs);
    const fields = { state: 'waiting', attempts: 0, ...times, ...others } as const;
    if (id === undefined && isNow && priority === 0) return { id: PLAIN_PREFIX + place, fields };
    return {
      id: id === undefined ? OTHER_PREFIX + place : checkId(id),
      fields: { ...fields, priority, place },
    };
  }

  /**
   * A copy of the job, which later changes of the task do not reach.
   *
   * @throws {RingletError} what is wrong with the id or the task
   */
  complete({ id, fields }: Draft, task: Task): { job: Job<Task>; byteCount: number } {
    const bytes = encodeItem(this.store.jobs, id, { task, ...fields });
    const bytesMax = this.store.surroundings.limits.valueBytesMax - GROWTH_BYTES;
    if (bytes.length > bytesMax) {
      const problem = `The job is too large: with its task it takes ${bytes.length} bytes, and the limit is ${bytesMax}`;
      const advice = 'Store the data in a map, and put only its key in the task.';
      throw new RingletError('RINGLET_VALUE_TOO_LARGE', problem, { advice });
    }
    return { job: codec.decode(bytes) as Job<Task>, byteCount: bytes.length };
  }

  /** @returns `false` if there is a job of this id */
  add(draft: Draft, task: Task): Promise<boolean> {
    const { job, byteCount } = this.complete(draft, task);
    return new Promise((resolve, reject) => {
      const count = this.waiting.push({ id: draft.id, job, byteCount, resolve, reject });
      if (count === 1) queueMicrotask(() => void this.storeWaiting());
    });
  }

  private async storeWaiting(): Promise<void> {
    const { stepCountMax = COUNT_MAX } = this.store.surroundings;
    const parts = partsOf(this.waiting, stepCountMax).reverse();
    this.waiting = [];
    try {
      for (; parts.length > 0; parts.pop()) await this.storePart(parts.at(-1)!);
    } catch (error) {
      // Each further part would wait for its own deadline.
      for (const part of parts) for (const { reject } of part) reject(error);
    }
  }

  private async storePart(part: readonly Addition<Task>[]): Promise<void> {
    const { source, jobs } = this.store;
    if (part.length === 1) {
      const [{ id, job, resolve }] = part as [Addition<Task>];
      return resolve(await jobs.add(id, job));
    }
    let areAdded: boolean[] = [];
    await source.transaction(
      part.map(({ id }) => [jobs, id] as const),
      (present) => {
        areAdded = present.map((job) => job === undefined);
        return present.map((job, index) => job ?? part[index]!.job);
      },
    );
    for (const [index, { resolve }] of part.entries()) resolve(areAdded[index]!);
  }

  /** Adds the job that follows a running one under its id. */
  addNext(draft: Draft, task: Task, running: Job<Task>): Promise<boolean> {
    const { id } = draft;
    const fit = ({ task, ...fields }: Job<Task>) => void this.complete({ id, fields }, task);
    return this.store.addNext(id, running, this.complete(draft, task).job, fit);
  }

  /** Adds a job that comes again, or gives one its task and options. Its next time stays if its times do. */
  async repeat(id: string, task: Task, options: RepeatOptions): Promise<void> {
    const { store } = this;
    const given = readMethodOptions('repeat option', options, repeatOptionNames);
    const sinceMs = store.wallMs;
    const repeat = checkRepetition(given, sinceMs);
    const dueMs = nextTime(repeat, sinceMs, sinceMs)!;
    const times = { dueMs, sinceMs, place: store.newPlace(dueMs) };
    const wanted = { ...checkJobOptions(given), repeat };
    const fields = { state: 'waiting', attempts: 0, ...times, ...wanted } as const;
    const { job: fresh } = this.complete({ id: checkId(id), fields }, task);
    await store.jobs.update(id, (job) => {
      const goesOn = job?.state === 'running' || isSameRepetition(repeat, job?.repeat);
      if (job === undefined || !goesOn) return fresh;
      const { key: _, keepMs: __, ...rest } = job;
      return { place: times.place, ...rest, ...wanted, task: fresh.task };
    });
  }
}

/** Divides additions into transactions, none of which has an id twice. */
function partsOf<Task>(additions: readonly Addition<Task>[], countMax: number): Addition<Task>[][] {
  const parts: Addition<Task>[][] = [];
  const ids = new Set<string>();
  let byteCount = Number.POSITIVE_INFINITY;
  for (const addition of additions) {
    byteCount += addition.byteCount;
    if (ids.size === countMax || byteCount > BYTES_MAX || ids.has(addition.id)) {
      parts.push([]);
      ids.clear();
      byteCount = addition.byteCount;
    }
    parts.at(-1)!.push(addition);
    ids.add(addition.id);
  }
  return parts;
}
