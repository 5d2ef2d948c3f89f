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

/**
 * Calls a function after this many milliseconds.
 *
 * @param isIdle True if the process may end before. @default false
 */
export type After = (durationMs: number, task: () => void, isIdle?: boolean) => void;

/** Enough to measure and to wait. A simulated cluster has it too. */
export type Timing = Pick<HostTime, 'nowMs' | 'sleep'>;

export type Clocks = Pick<HostTime, 'nowMs' | 'wallMs'>;

export function afterOf(time: Pick<HostTime, 'sleep'>): After {
  return (durationMs, task, isIdle) => void time.sleep(durationMs, isIdle).then(task);
}

const settled = Promise.resolve();

/** Runs a task by a promise, because a test may have replaced the global `queueMicrotask`. */
export function queueMicrotask(task: () => void): void {
  settled.then(task);
}
