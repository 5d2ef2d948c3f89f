/**
 * Procedures that wait in between, as async functions do, but without promises. So they also run in
 * the simulator, where time stands still until a step has ended, and they cost less.
 *
 * @example
 * function* double(client: Client, key: string): Steps<number> {
 *   const value = yield* wait<number>((onDone, onFailed) => client.startGet(key, onDone, onFailed));
 *   return 2 * value;
 * }
 * run(double(client, 'a'), console.log, console.error);
 */
import type { StepTiming } from '../../core/base/time.ts';

/** Begins something. It calls exactly one of the two, once, at once or later. */
type Begin<Result> = (onDone: (result: Result) => void, onFailed: (error: unknown) => void) => void;

/** A procedure. `yield*` runs it as a part of another one. */
export type Steps<Result> = Generator<Begin<unknown>, Result, unknown>;

/** Waits until something has ended. @throws what it failed with */
export function* wait<Result>(begin: Begin<Result>): Steps<Result> {
  return (yield begin as Begin<unknown>) as Result;
}

export function sleep(time: StepTiming, durationMs: number, isIdle = false): Steps<void> {
  return wait((onDone) => void time.sleep(durationMs, isIdle).then(onDone));
}

/** Runs a part of a procedure, in the surroundings in which the procedure was begun. */
export type Resume = (work: () => void) => void;

/**
 * Runs a procedure. Exactly one of the two functions is called, once.
 *
 * @param resume `null`: the procedure goes on in the surroundings of whatever it has waited for.
 */
export function run<Result>(
  steps: Steps<Result>,
  onDone: (result: Result) => void,
  onFailed: (error: unknown) => void,
  resume: Resume | null = null,
): void {
  let state: 'running' | 'waiting' | 'ended' = 'running';
  /** How the last thing ended that the procedure has waited for. */
  let hasFailed = false;
  let given: unknown;
  const advance = (): void => {
    // Steps that end at once go on in this loop, so that long procedures do not fill the stack.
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

/** Runs a procedure that nobody waits for. A caller that needs its work tries again if it fails. */
export function runInBackground(steps: Steps<unknown>): void {
  const ignore = () => {};
  run(steps, ignore, ignore);
}

/** Runs procedures side by side. @throws the first error, once all of them have ended */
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
