/**
 * Generator-based coroutines, which work like async functions but use callbacks instead of
 * promises. They are cheaper than promises, and they also run in the simulator, whose steps must
 * complete synchronously.
 *
 * @example
 * function* double(client: Client, key: string): Steps<number> {
 *     const value = yield* wait<number>((onDone, onFailed) => client.startGet(key, onDone, onFailed));
 *     return 2 * value;
 * }
 * run(double(client, 'a'), console.log, console.error);
 */
import type { StepTiming } from './time.ts';

/**
 * Starts an asynchronous operation. It must call exactly one of the callbacks once, synchronously
 * or later.
 */
export type Begin<Result> = (
  onDone: (result: Result) => void,
  onFailed: (error: unknown) => void,
) => void;

/** A coroutine. Another coroutine calls it with `yield*`. */
export type Steps<Result> = Generator<Begin<unknown>, Result, unknown>;

/**
 * Suspends a coroutine until a callback-based operation completes, and returns its result or throws
 * its error.
 */
export function* wait<Result>(begin: Begin<Result>): Steps<Result> {
  return (yield begin as Begin<unknown>) as Result;
}

export function sleep(time: StepTiming, durationMs: number, isIdle = false): Steps<void> {
  return wait((onDone) => void time.sleep(durationMs, isIdle).then(onDone));
}

/** Resumes a coroutine in the async context in which it was started. */
export type Resume = (work: () => void) => void;

export interface Scope<Store> {
  getStore(): Store | undefined;
  run<Result>(store: Store, work: () => Result): Result;
}

/**
 * Returns a function that resumes a change in its caller's trace context. Without this function, a
 * change that had to wait would inherit the context of the code that woke it. That could be another
 * caller's change of the same key.
 */
export function resumeIn(scope: Scope<unknown>): Resume {
  const store = scope.getStore();
  return (work) => (scope.getStore() === store ? work() : scope.run(store, work));
}

const NO_TRACES: readonly unknown[] = [];

/** Returns the trace of the running code, if any, for the settings of its requests. */
export function tracesIn(scope: Scope<unknown>): readonly unknown[] {
  const trace = scope.getStore();
  return trace === undefined ? NO_TRACES : [trace];
}

/**
 * Runs a coroutine, and calls exactly one of the callbacks once.
 *
 * @param resume If it is `null`, the coroutine resumes in the async context of whatever it waited
 * for.
 */
export function run<Result>(
  steps: Steps<Result>,
  onDone: (result: Result) => void,
  onFailed: (error: unknown) => void,
  resume: Resume | null = null,
): void {
  let state: 'running' | 'waiting' | 'ended' = 'running';
  /** True if the last awaited operation failed. `given` holds its error or its result. */
  let hasFailed = false;
  let given: unknown;
  const advance = (): void => {
    // Operations that complete synchronously continue in this loop, so long coroutines cannot
    // overflow the stack.
    do {
      let next: IteratorResult<Begin<unknown>, Result>;
      state = 'running';
      try {
        next = hasFailed ? steps.throw(given) : steps.next(given);
      } catch (error) {
        onFailed(error);
        return;
      }
      if (next.done === true) {
        onDone(next.value);
        return;
      }
      hasFailed = false;
      next.value(end, fail);
    } while ((state as string) === 'ended');
    state = 'waiting';
  };
  const end = (result: unknown): void => {
    given = result;
    if (state === 'running') state = 'ended';
    else if (resume === null) advance();
    else resume(advance);
  };
  const fail = (error: unknown): void => {
    hasFailed = true;
    end(error);
  };
  advance();
}

/**
 * Runs a coroutine without waiting for it, and ignores its errors. A caller that needs its effect
 * must retry.
 */
export function runInBackground(steps: Steps<unknown>): void {
  const ignore = () => {};
  run(steps, ignore, ignore);
}

/**
 * Runs coroutines concurrently and returns their results.
 *
 * @throws The first error, once all coroutines have finished.
 */
export function* all<Result>(procedures: readonly Steps<Result>[]): Steps<Result[]> {
  if (procedures.length === 0) return [];
  if (procedures.length === 1) return [yield* procedures[0]!];
  return yield* wait((onDone, onFailed) => {
    const results = new Array<Result>(procedures.length);
    const errors: unknown[] = [];
    let leftCount = procedures.length;
    const end = () => {
      if (--leftCount > 0) return;
      if (errors.length > 0) onFailed(errors[0]);
      else onDone(results);
    };
    for (const [index, steps] of procedures.entries()) {
      run(
        steps,
        (result) => {
          results[index] = result;
          end();
        },
        (error) => {
          errors.push(error);
          end();
        },
      );
    }
  });
}

/** Suspends a coroutine until a promise is settled. */
export function awaited<Result>(promise: Promise<Result>): Steps<Result> {
  return wait<Result>((onDone, onFailed) => promise.then(onDone, onFailed));
}

/** A coroutine that starts immediately. One other coroutine can wait for it later. */
export class Task<Result> {
  private outcome: { readonly result: Result } | { readonly error: unknown } | null = null;
  private onWoken: (() => void) | null = null;

  constructor(steps: Steps<Result>) {
    run(
      steps,
      (result) => this.end({ result }),
      (error) => this.end({ error }),
    );
  }

  get isDone(): boolean {
    return this.outcome !== null;
  }

  /** The result of a task that is done. It throws the task's error if the task has failed. */
  get result(): Result {
    if ('error' in this.outcome!) throw this.outcome.error;
    return this.outcome!.result;
  }

  /** Waits until the task is done, and returns its {@link result}. */
  *join(): Steps<Result> {
    while (!this.isDone) yield* this.waitUntilWoken();
    return this.result;
  }

  /** Waits until the running task finishes or {@link wake} is called. */
  waitUntilWoken(): Steps<void> {
    return wait((onDone) => {
      this.onWoken = onDone;
    });
  }

  /** Waits until the running task finishes, but for no longer than `durationMs`. */
  *waitAtMost(time: StepTiming, durationMs: number): Steps<void> {
    // A sleep cannot be canceled, so it must not keep the task's result in memory.
    let waiting: Task<Result> | null = this;
    void time.sleep(durationMs, true).then(() => waiting?.wake());
    yield* this.waitUntilWoken();
    waiting = null;
  }

  wake(): void {
    const { onWoken } = this;
    this.onWoken = null;
    onWoken?.();
  }

  private end(outcome: Task<Result>['outcome']): void {
    this.outcome = outcome;
    this.wake();
  }
}
