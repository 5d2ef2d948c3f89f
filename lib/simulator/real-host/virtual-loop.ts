/**
 * An event loop with a virtual clock. It runs one task at a time, in the order of their due times, and the
 * clock jumps to each of them. Node.js runs all microtasks between two real immediates, so every task gets
 * one of those, and the promises that it settles are handled before the clock moves.
 *
 * Invariant: the order and the times of the tasks depend only on the tasks themselves, provided that no code
 * schedules one from a real callback ({@link VirtualLoop.isInside} is false there).
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { DelayQueue } from '../../core/base/delay-queue.ts';
import { Fingerprint } from '../internal.ts';

/** The real event loop runs between two batches of tasks, for example to handle Ctrl-C. */
const BATCH_COUNT = 128;

/** The virtual wall clock starts at 2026-01-01T00:00:00Z. */
export const WALL_START_MS = 1_767_225_600_000;

/** The IDs of virtual timers start far above those of real ones. */
export const FIRST_TIMER_ID = 2 ** 30;

const { setImmediate } = globalThis;

/** A scheduled callback, with the methods of a Node.js timer. It runs in the async context of its creation. */
export class VirtualTimer extends AsyncResource {
  /** The scheduled task that is still wanted, or `null` if there is none. */
  task: (() => void) | null = null;
  private readonly loop: VirtualLoop;
  private readonly callback: () => void;
  private readonly delayMs: number;
  private readonly repeats: boolean;
  private isReferenced = true;
  private isClosed = false;
  private id: number | null = null;

  constructor(loop: VirtualLoop, callback: () => void, delayMs: number, repeats = false) {
    super('VirtualTimer');
    this.loop = loop;
    this.callback = callback;
    this.delayMs = delayMs;
    this.repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    if (this.isClosed) return this;
    const task = (): void => {
      if (this.task !== task) return;
      if (this.repeats) this.refresh();
      this.runInAsyncScope(this.callback);
    };
    this.task = task;
    this.loop.schedule(this.delayMs, task);
    return this;
  }

  close(): this {
    this.isClosed = true;
    this.task = null;
    return this;
  }

  /** Returns an ID that `clearTimeout` accepts. */
  [Symbol.toPrimitive](): number {
    this.id ??= FIRST_TIMER_ID + this.loop.numberedTimers.push(this) - 1;
    return this.id;
  }

  ref(): this {
    this.isReferenced = true;
    return this;
  }

  unref(): this {
    this.isReferenced = false;
    return this;
  }

  hasRef(): boolean {
    return this.isReferenced;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** A process, which can delay or drop its tasks. */
export interface TaskOwner {
  run(task: () => void): void;
}

export class VirtualLoop {
  nowMs = 0;
  /** The time by which the wall clock has been set back. */
  setBackMs = 0;
  /** The owner of the running task and of its microtasks, or `null` if the task belongs to the simulation itself. */
  taskOwner: TaskOwner | null = null;
  /** Code that is started in this scope keeps its owner, even if the task of another owner resumes it. */
  readonly scope = new AsyncLocalStorage<TaskOwner | undefined>();
  /** The timers whose IDs have been requested. */
  readonly numberedTimers: VirtualTimer[] = [];
  /** True while a task or one of its microtasks runs. */
  isInside = false;
  private readonly tasks = new DelayQueue<() => void>();
  private readonly hash = new Fingerprint();
  /** The real work whose results are delivered before any other task, in the order in which it has started. */
  private readonly results: { task: (() => void) | null }[] = [];
  private readonly inFirstContext = AsyncLocalStorage.snapshot();
  private holdCount = 0;
  private isStopped = false;
  private isBatchPending = false;

  /** The owner of the running code, and so of the tasks that it schedules. */
  get owner(): TaskOwner | null {
    return this.scope.getStore() ?? this.taskOwner;
  }

  get wallMs(): number {
    return Math.floor(WALL_START_MS + this.nowMs - this.setBackMs);
  }

  /** A hash of the times of all tasks so far. */
  get fingerprint(): string {
    return this.hash.toString();
  }

  schedule(delayMs: number, task: () => void, owner: TaskOwner | null = this.owner): void {
    this.tasks.push(this.nowMs + delayMs, owner === null ? task : () => owner.run(task));
    this.wake();
  }

  readonly sleep = (durationMs: number): Promise<void> =>
    durationMs > 0
      ? new Promise((resolve) => this.schedule(durationMs, resolve))
      : Promise.resolve();

  /** Stops the clock until real I/O has finished, and then settles like it, in a task. */
  async hold<T>(io: Promise<T>): Promise<T> {
    const { owner } = this;
    this.holdCount += 1;
    await io.catch(() => {});
    this.holdCount -= 1;
    await new Promise<void>((resolve) => this.schedule(0, resolve, owner));
    return io;
  }

  /**
   * Settles like work on the thread pool, which takes no virtual time. The fingerprint omits it, because Node.js
   * reads the file of a module only at its first import.
   */
  inOrder<T>(work: Promise<T>): Promise<T> {
    const { owner } = this;
    const result: (typeof this.results)[number] = { task: null };
    this.results.push(result);
    return new Promise<void>((resolve) => {
      const finish = (): void => {
        result.task = owner === null ? resolve : () => owner.run(resolve);
        this.wake();
      };
      work.then(finish, finish);
    }).then(() => work);
  }

  /** Discards the remaining tasks, and runs no more. */
  stop(): void {
    this.isStopped = true;
    this.tasks.retain(() => false);
    this.scope.disable();
  }

  private get canRun(): boolean {
    if (this.isStopped) return false;
    if (this.results.length > 0) return this.results[0]!.task !== null;
    return this.holdCount === 0 && this.tasks.size > 0;
  }

  private wake(): void {
    if (this.isBatchPending || !this.canRun) return;
    this.isBatchPending = true;
    // The immediates would inherit the scope, and every `AsyncLocalStorage` of the application.
    this.inFirstContext(() => {
      for (let count = 0; count < BATCH_COUNT; count++) setImmediate(this.runTask);
      setImmediate(this.endBatch);
    });
  }

  private readonly runTask = (): void => {
    if (!this.canRun) return;
    this.isInside = true;
    this.taskOwner = null;
    if (this.results.length > 0) return this.results.shift()!.task!();
    this.nowMs = this.tasks.dueMs;
    this.hash.number(this.nowMs);
    this.tasks.pop()();
  };

  private readonly endBatch = (): void => {
    this.isInside = false;
    this.taskOwner = null;
    this.isBatchPending = false;
    this.wake();
  };
}
