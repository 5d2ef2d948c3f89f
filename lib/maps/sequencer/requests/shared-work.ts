/**
 * Work on which several callers may depend: a commit, a read under a lock, a probe, or the completion of a write
 * that is in doubt.
 *
 * Invariant: such work belongs to no caller. It has no signal, and about the default timeout or more from its start.
 * A caller that gives up only stops waiting for it.
 */
import { TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { callName } from '../../../core/base/check.ts';
import { Deadlines } from '../../../core/base/deadlines.ts';
import { run, type Steps, wait } from '../../../core/base/steps.ts';
import type { StepTiming } from '../../../core/base/time.ts';
import { abortError, RingletError } from '../../../core/errors.ts';
import type { TimedSettings } from './timed-settings.ts';

/** Work keeps the deadline of the caller that starts it, if at least this fraction of the default timeout is left. */
const LEFT_FRACTION_MIN = 0.9;

/** The events for which a caller can wait, as its timeout error names them. */
const EVENTS = {
  earlier: 'earlier requests on the same key to finish',
  read: 'the replicas to respond',
  write: 'the replicas to store the write',
  entries: 'earlier index entries to be written',
  room: 'the items of earlier commits to be written',
  replay: 'crash recovery',
  recovery: 'earlier reads, which are slower during crash recovery',
} as const;

export type AwaitedEvent = keyof typeof EVENTS;

/** A coroutine that starts immediately, and for which any number of callers can wait. */
export class SharedTask<Result> {
  outcome: { readonly result: Result } | { readonly error: unknown } | null = null;
  private readonly waiters: (() => void)[] = [];

  constructor(steps: Steps<Result>) {
    const end = (outcome: SharedTask<Result>['outcome']): void => {
      this.outcome = outcome;
      for (const resume of this.waiters.splice(0)) resume();
    };
    run(
      steps,
      (result) => end({ result }),
      (error) => end({ error }),
    );
  }

  get hasFailed(): boolean {
    return this.outcome !== null && 'error' in this.outcome;
  }

  /** Calls `resume` when the running task ends. */
  onEnd(resume: () => void): void {
    this.waiters.push(resume);
  }

  /** Waits without a deadline, and returns the task's result or throws its error. */
  *join(): Steps<Result> {
    if (this.outcome === null) yield* wait<void>((resume) => this.onEnd(resume));
    if ('error' in this.outcome!) throw this.outcome.error;
    return this.outcome!.result;
  }
}

export class SharedWork {
  readonly deadlines: Deadlines;
  private readonly time: StepTiming;
  private readonly defaultTimeoutMs: number | undefined;

  /** @param defaultTimeoutMs If it is `undefined`, the timeout of each call counts as the default. */
  constructor(time: StepTiming, defaultTimeoutMs: number | undefined) {
    this.time = time;
    this.defaultTimeoutMs = defaultTimeoutMs;
    this.deadlines = new Deadlines(time);
  }

  /**
   * Returns the settings of the work that a caller starts. They are normally the caller's own. If they keep its
   * deadline, the work reports the timeout, so the caller needs no timer.
   */
  settingsFor(settings: TimedSettings): TimedSettings {
    const { nowMs } = this.time;
    const timeoutMs = this.defaultTimeoutMs ?? settings.timeoutMs;
    if (settings.endMs - nowMs < LEFT_FRACTION_MIN * timeoutMs)
      return { ...settings, signal: null, timeoutMs, endMs: nowMs + timeoutMs };
    return settings.signal === null ? settings : { ...settings, signal: null };
  }

  /**
   * Returns the result of a task that another caller has started. If there is none or it fails, the caller starts
   * its own, so it never gets another caller's error.
   *
   * @throws {RingletError} The error of the caller's own task, or a definite one if the caller gives up.
   */
  *join<Result>(
    started: SharedTask<Result> | undefined,
    start: (own: TimedSettings) => SharedTask<Result>,
    settings: TimedSettings,
    event: AwaitedEvent,
  ): Steps<Result> {
    if (started?.outcome === null)
      yield* this.waitInTime(settings, (resume) => started.onEnd(resume), event);
    if (started?.hasFailed === false) return yield* started.join();
    const own = this.settingsFor(settings);
    const task = start(own);
    if (task.outcome === null && own !== settings) {
      const endMs = own.endMs === settings.endMs ? Number.POSITIVE_INFINITY : settings.endMs;
      yield* this.waitInTime({ ...settings, endMs }, (resume) => task.onEnd(resume), event);
    }
    return yield* task.join();
  }

  /**
   * Waits until `register`'s callback is called.
   *
   * @throws {RingletError} A definite error at the deadline, or when the signal is aborted.
   */
  waitInTime(
    settings: TimedSettings,
    register: (resume: () => void) => void,
    event: AwaitedEvent = 'earlier',
  ): Steps<void> {
    const { deadlines } = this;
    const { signal, endMs } = settings;
    return wait<void>((onDone, onFailed) => {
      let isOver = false;
      const end = (isInTime: boolean): void => {
        if (isOver) return;
        isOver = true;
        deadlines.cancel(deadline);
        removeAbortListener(signal, deadline.onDue);
        if (isInTime) onDone();
        else onFailed(abandonedWaitError(settings, event));
      };
      const deadline = deadlines.add(endMs, () => end(false));
      addAbortListener(signal, deadline.onDue);
      if (signal?.aborted === true) end(false);
      else register(() => end(true));
    });
  }
}

/** The error of a caller whose signal is aborted, or whose deadline has passed. It is indefinite only for a write. */
export function abandonedWaitError(
  { caller, signal }: TimedSettings,
  event: AwaitedEvent,
): RingletError {
  const definite = event !== 'write';
  if (signal?.aborted === true) return abortError(callName(caller), signal, definite);
  const problem = `${callName(caller)}: timed out waiting for ${EVENTS[event]}`;
  return new RingletError('RINGLET_TIMEOUT', problem, { definite, advice: TIMEOUT_ADVICE });
}
