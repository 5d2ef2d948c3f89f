/**
 * An attempt is one call of a job handler. This file manages its abort signal, its timeout, its
 * progress reports and its outcome.
 *
 * An aborted handler gets {@link ABORT_GRACE_MS} to return. After that the attempt is abandoned:
 * its outcome is decided, although the handler may still be running.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { bindContext, runIsolated } from '../core/base/async-context.ts';
import { invalidOption } from '../core/base/check.ts';
import { boundedEncodeOf } from '../core/base/codec.ts';
import { json } from '../core/base/json.ts';
import { isRingletError, RingletError } from '../core/errors.ts';
import { failureOf } from './failure.ts';
import { GENERATED_PREFIX, type Job } from './job.ts';
import type { Outcome } from './job-store.ts';

/** Describes the current attempt at a job. It is the second argument of a job handler. */
export interface JobAttempt {
  /** The job's id. */
  readonly id: string;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /**
   * An AbortSignal that is aborted when the job is canceled, times out or is reassigned to another
   * worker.
   *
   * If the handler has accessed this property (destructuring counts), it may have stopped early. So
   * if it returns after the abort, the attempt does not count as a success.
   */
  readonly signal: AbortSignal;
}

/**
 * The second argument that a worker passes to its handler: a {@link JobAttempt} that can also
 * report progress.
 */
export interface RunningJob extends JobAttempt {
  /**
   * Reports the job's progress, and restarts its `timeoutMs`. The value is stored in the background
   * as the job's `progress`, and can be up to 4096 bytes of JSON.
   *
   * @throws {RingletError} if the value is too large or cannot be encoded as JSON
   */
  readonly progress: (value: unknown) => void;
}

/**
 * A function that processes one job. If it throws, the job is retried later, unless the error is
 * a `NonRetryableError`. To report progress, declare the second parameter as a {@link RunningJob}.
 */
export type JobHandler<Task> = (task: Task, job: JobAttempt) => unknown;

export interface AttemptOptions<Task> {
  readonly queue: string;
  readonly id: string;
  readonly job: Job<Task>;
  /**
   * Returns the worker's awake time: a monotonic clock that skips suspensions of the machine or
   * thread.
   */
  readonly awakeMs: () => number;
  readonly timeoutMs: number;
  readonly saveProgress: (progress: unknown) => Promise<void>;
  /**
   * Called if the handler succeeds after the worker has stopped waiting for it and decided the
   * attempt's outcome.
   */
  readonly onLateSuccess: (outcome: Outcome) => void;
  /**
   * Called once the attempt has ended and its handler has returned or timed out. It may be called
   * twice.
   */
  readonly onHandlerDone: () => void;
}

/**
 * How long a handler has to return after its signal is aborted, before the attempt is abandoned.
 */
export const ABORT_GRACE_MS = 5000;

/** Progress values must be small, because each report rewrites the whole job. */
const PROGRESS_BYTES_MAX = 4096;

const codec = json<unknown>();

function encodeProgress(value: unknown): Uint8Array {
  try {
    const bytes = boundedEncodeOf(codec)!(value, PROGRESS_BYTES_MAX);
    if (bytes.length <= PROGRESS_BYTES_MAX) return bytes;
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_VALUE_TOO_LARGE')) throw error;
  }
  throw invalidOption('progress', value, `at most ${PROGRESS_BYTES_MAX} bytes of JSON`);
}

function copyOf<Task>(task: Task): Task {
  return typeof task === 'object' ? (codec.decode(codec.encode(task)) as Task) : task;
}

/**
 * The job whose handler is running in the current async context. It is not set for jobs with
 * generated ids, because AsyncLocalStorage slows down promises.
 */
export const handlerContext = new AsyncLocalStorage<HandlerContext>();

export interface HandlerContext {
  readonly queue: string;
  readonly id: string;
  readonly job: Job<unknown>;
  /**
   * False once the handler has returned or thrown. Async work that it started may still be running
   * in this context.
   */
  isRunning: boolean;
}

export class Attempt<Task> {
  /**
   * The time at which {@link onDeadline} must be called next, on a monotonic clock that skips
   * suspensions.
   */
  deadlineMs: number;
  /**
   * The time at which `timeoutMs` expires, on a monotonic clock that skips suspensions. It still
   * applies to a handler that ignores an abort.
   */
  private timeoutAtMs: number;
  private readonly options: AttemptOptions<Task>;
  private readonly ended = Promise.withResolvers<Outcome>();
  private hasEnded = false;
  /**
   * The controller of the handler's signal. It is created lazily, when the handler first reads
   * `signal`.
   */
  private controller: AbortController | null = null;
  /** Aborts the signal. Its listeners run in the async context in which the handler first read it. */
  private abortSignal: ((reason: Error) => void) | null = null;
  private aborted: { readonly outcome: Outcome; readonly reason: Error } | null = null;
  /** The latest progress value, encoded, if it has not been stored yet. */
  private unreported: Uint8Array | null = null;
  private isReporting = false;

  constructor(options: AttemptOptions<Task>) {
    this.options = options;
    this.timeoutAtMs = options.awakeMs() + options.timeoutMs;
    this.deadlineMs = this.timeoutAtMs;
  }

  get id(): string {
    return this.options.id;
  }

  /**
   * Calls the handler. The promise resolves when the handler finishes, or when it fails to return
   * in time after an abort. It never rejects.
   */
  run(handle: (task: Task, job: RunningJob) => unknown): Promise<Outcome> {
    const { queue, id, job } = this.options;
    const signalOf = () => this.signal;
    const running: RunningJob = {
      id,
      attempt: job.attempts,
      get signal() {
        return signalOf();
      },
      progress: (value) => this.progress(value),
    };
    const context: HandlerContext = { queue, id, job, isRunning: true };
    const call = async () => {
      try {
        // The task of a kept job is stored again with its result, so the handler gets a copy.
        const task = job.keepMs === undefined ? job.task : copyOf(job.task);
        return await runIsolated(handle, task, running);
      } finally {
        context.isRunning = false;
      }
    };
    (id.startsWith(GENERATED_PREFIX) ? call() : handlerContext.run(context, call)).then(
      (result) => {
        this.succeed(result);
        this.options.onHandlerDone();
      },
      (error: unknown) => {
        this.end(this.aborted?.outcome ?? { type: 'failed', ...failureOf(error) });
        this.options.onHandlerDone();
      },
    );
    return this.ended.promise;
  }

  /**
   * Aborts the handler's signal, and starts the grace period within which the handler must return.
   * @param outcome The outcome of the attempt, unless the handler succeeds without having read its
   * signal.
   */
  abort(why: string, outcome: Outcome): void {
    if (this.aborted !== null || this.hasEnded) return;
    const reason = new RingletError('RINGLET_ABORTED', `Job aborted. ${why}`, { definite: true });
    this.aborted = { outcome, reason };
    this.deadlineMs = this.options.awakeMs() + ABORT_GRACE_MS;
    this.abortSignal?.(reason);
  }

  onDeadline(): void {
    const problem = `The attempt timed out: it did not finish or report progress within ${this.options.timeoutMs} ms (timeoutMs)`;
    if (this.aborted === null) {
      this.abort(problem, { type: 'failed', problem });
      return;
    }
    this.end(this.aborted.outcome);
    if (this.timeoutAtMs <= this.options.awakeMs()) this.options.onHandlerDone();
    else this.deadlineMs = this.timeoutAtMs;
  }

  private get signal(): AbortSignal {
    this.controller ??= new AbortController();
    this.abortSignal ??= bindContext((reason: Error) => this.controller!.abort(reason));
    if (this.aborted !== null) this.controller.abort(this.aborted.reason);
    return this.controller.signal;
  }

  private succeed(result: unknown): void {
    if (this.aborted !== null && this.controller !== null) this.end(this.aborted.outcome);
    else if (this.hasEnded) this.options.onLateSuccess({ type: 'done', result });
    else this.end({ type: 'done', result });
  }

  private end(outcome: Outcome): void {
    this.hasEnded = true;
    this.deadlineMs = Number.POSITIVE_INFINITY;
    this.ended.resolve(outcome);
  }

  private progress(value: unknown): void {
    const bytes = encodeProgress(value);
    this.timeoutAtMs = this.options.awakeMs() + this.options.timeoutMs;
    if (this.aborted !== null || this.hasEnded) return;
    this.deadlineMs = this.timeoutAtMs;
    this.unreported = bytes;
    if (!this.isReporting) void this.reportAll();
  }

  /** Stores progress with one write in flight at a time. Each write uses the latest value. */
  private async reportAll(): Promise<void> {
    this.isReporting = true;
    while (this.unreported !== null && !this.hasEnded) {
      const progress = codec.decode(this.unreported);
      this.unreported = null;
      // A failed write is ignored, because the next progress report supersedes it.
      await this.options.saveProgress(progress).catch(() => {});
    }
    this.isReporting = false;
  }
}
