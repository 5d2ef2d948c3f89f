/**
 * Time and delays as the host provides them: real ones on threads, virtual ones in the simulator.
 * Also a `queueMicrotask` that fake timers of test frameworks do not replace.
 */

export interface HostTime {
  /** Monotonic milliseconds. */
  readonly nowMs: number;
  /** Milliseconds since 1970, by a clock that may be set back. */
  readonly wallMs: number;
  /** @param isIdle True if the process may end meanwhile. @default false */
  sleep(durationMs: number, isIdle?: boolean): Promise<void>;
}

/** Enough to measure and to wait. A simulated cluster has it too. */
export type Timing = Pick<HostTime, 'nowMs' | 'sleep'>;

export type Clocks = Pick<HostTime, 'nowMs' | 'wallMs'>;

/**
 * Time for code that awaits nothing. A {@link HostTime} will do. The simulator ends a sleep without a promise, because
 * its time stands still until a step has ended: see {@link sleepOf}.
 */
export interface StepTime extends Clocks {
  sleep(durationMs: number, isIdle?: boolean): { then(task: () => void): unknown };
}

export type StepTiming = Omit<StepTime, 'wallMs'>;

/** A `sleep` from a function that calls a task after some milliseconds. */
export function sleepOf(
  after: (durationMs: number, task: () => void, isIdle: boolean) => void,
): StepTime['sleep'] {
  // biome-ignore lint/suspicious/noThenProperty: it stands in for a promise.
  return (durationMs, isIdle = false) => ({ then: (task) => after(durationMs, task, isIdle) });
}

const settled = Promise.resolve();

/** Runs a task by a promise, because a test may have replaced the global `queueMicrotask`. */
export function queueMicrotask(task: () => void): void {
  settled.then(task);
}
