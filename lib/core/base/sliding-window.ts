/**
 * The sliding window that all bulk writes share. It takes the next task from its source only when
 * there is room for it, so a source of any length needs constant memory.
 *
 * Invariants:
 * 1. Tasks start in the order of the source, and no task starts after a failure.
 * 2. A call settles only after all of its tasks have settled. It does not wait for an idle source
 *    after a failure.
 */

import { abortError, RingletError } from '../errors.ts';
import { addAbortListener, removeAbortListener } from './abort-listeners.ts';
import { bindContext } from './async-context.ts';

export type TaskSource<Task> = Iterable<Task> | AsyncIterable<Task>;

export interface WindowOptions<Task> {
  /** The maximum number of tasks in flight. It is read again whenever a task has ended. */
  readonly countMax: number;
  /** No task starts while the tasks in flight have this total size. @default 8 MiB */
  readonly bytesMax?: number;
  /** Returns the size of a task. It is called right after the task has started. @default 0 */
  readonly bytesOf?: (task: Task) => number;
  /**
   * Stops the call with a definite error: RINGLET_ABORTED for the caller's `signal`, or RINGLET_CLOSED
   * for the store's `closed` signal. Tasks in flight are not canceled.
   */
  readonly abort?: {
    readonly operation: string;
    readonly signal: AbortSignal | null;
    readonly closed?: AbortSignal | undefined;
  };
}

/** Starts a task, and calls exactly one of the callbacks, possibly synchronously. */
type StartTask<Task> = (task: Task, onDone: () => void, onFailed: (error: unknown) => void) => void;

const BYTES_MAX = 8 * 1024 * 1024;

/** True if a source can only be read with `for await`. */
export function isAsyncSource<Task>(source: TaskSource<Task>): source is AsyncIterable<Task> {
  return !(Symbol.iterator in Object(source)) && Symbol.asyncIterator in Object(source);
}

/**
 * Calls `run` for each task of a source, with a bounded number and size of tasks in flight.
 *
 * @throws The first error of a task, the source or the signal. The source is then closed.
 */
export function runInWindow<Task>(
  source: TaskSource<Task>,
  options: WindowOptions<Task>,
  run: (task: Task) => Promise<unknown>,
): Promise<void> {
  return startInWindow(source, options, (task, onDone, onFailed) => {
    run(task).then(onDone, onFailed);
  });
}

/** Works like {@link runInWindow}, but uses callbacks, which saves a promise for each task. */
export function startInWindow<Task>(
  source: TaskSource<Task>,
  options: WindowOptions<Task>,
  start: StartTask<Task>,
): Promise<void> {
  return new Promise((resolve) => resolve(new SlidingWindow(source, options, start).run()));
}

function storeClosedError(operation: string): RingletError {
  return new RingletError('RINGLET_CLOSED', `${operation}: the store is closed`, {
    advice: 'End the stream and await the call before you call close().',
  });
}

class SlidingWindow<Task> {
  private readonly options: WindowOptions<Task>;
  private readonly start: StartTask<Task>;
  private readonly isAsync: boolean;
  private readonly next: () => IteratorResult<Task> | Promise<IteratorResult<Task>>;
  private readonly closeSource: () => Promise<unknown>;
  private readonly drained = Promise.withResolvers<void>();
  private inFlightCount = 0;
  private bytes = 0;
  private failure: { readonly error: unknown } | null = null;
  private hasSourceEnded = false;
  private isAwaitingSource = false;
  private isAdvancing = false;

  constructor(source: TaskSource<Task>, options: WindowOptions<Task>, start: StartTask<Task>) {
    this.options = options;
    this.start = start;
    this.isAsync = isAsyncSource(source);
    const rest = isAsyncSource(source) ? source[Symbol.asyncIterator]() : source[Symbol.iterator]();
    // The iterator runs the application's generator and codec, mostly when another task completes.
    this.next = bindContext(() => rest.next());
    this.closeSource = async () => rest.return?.();
  }

  async run(): Promise<void> {
    const { operation = '', signal = null, closed } = this.options.abort ?? {};
    const onAbort = (): void => {
      if (this.hasSourceEnded) return;
      if (signal?.aborted === true) this.fail(abortError(operation, signal, true));
      else if (closed?.aborted === true) this.fail(storeClosedError(operation));
    };
    for (const each of [signal, closed]) addAbortListener(each, onAbort);
    onAbort();
    this.advance();
    await this.drained.promise;
    for (const each of [signal, closed]) removeAbortListener(each, onAbort);
    if (this.failure === null) return;
    if (!this.hasSourceEnded) {
      // As in a `for` loop, an error of the source's cleanup does not replace the first error.
      const closed = this.closeSource().catch(() => {});
      // An async generator closes only after its pending `next()`, which may never resolve.
      if (!this.isAwaitingSource) await closed;
    }
    throw this.failure.error;
  }

  private get isOver(): boolean {
    return this.hasSourceEnded || this.failure !== null;
  }

  private advance(): void {
    // A task that completes synchronously must not recurse, because the loop is still running.
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    const { countMax, bytesMax = BYTES_MAX } = this.options;
    while (!this.isOver && !this.isAwaitingSource) {
      if (this.inFlightCount >= countMax || this.bytes >= bytesMax) break;
      this.pull();
    }
    this.isAdvancing = false;
    if (this.isOver && this.inFlightCount === 0) this.drained.resolve();
  }

  private pull(): void {
    try {
      const result = this.next();
      this.isAwaitingSource = this.isAsync;
      if (this.isAsync) Promise.resolve(result).then(this.onResult, this.onSourceFailed);
      else this.onResult(result as IteratorResult<Task>);
    } catch (error) {
      this.onSourceFailed(error);
    }
  }

  private readonly onResult = (result: IteratorResult<Task>): void => {
    try {
      if (result.done === true) this.hasSourceEnded = true;
      else if (this.failure === null) this.begin(result.value);
    } catch (error) {
      this.failure ??= { error };
    }
    this.isAwaitingSource = false;
    this.advance();
  };

  private readonly onSourceFailed = (error: unknown): void => {
    this.hasSourceEnded = true;
    this.fail(error);
  };

  private begin(task: Task): void {
    let bytes = 0;
    let hasEnded = false;
    const onDone = (): void => {
      hasEnded = true;
      this.inFlightCount--;
      this.bytes -= bytes;
      this.advance();
    };
    const onFailed = (error: unknown): void => {
      this.failure ??= { error };
      onDone();
    };
    this.inFlightCount++;
    try {
      this.start(task, onDone, onFailed);
    } catch (error) {
      onFailed(error);
    }
    if (hasEnded) return;
    bytes = this.options.bytesOf?.(task) ?? 0;
    this.bytes += bytes;
  }

  private fail(error: unknown): void {
    this.failure ??= { error };
    this.advance();
  }
}
