/**
 * Supervises the running job attempts of one worker. It aborts an attempt when it times out, when
 * its job is canceled, removed or reassigned, or when the grace period of a shutdown ends.
 *
 * All deadlines are in awake time, which is monotonic time without long gaps. A suspended machine
 * or a blocked thread therefore does not cause timeouts.
 */
import type { HostTime } from '../core/base/time.ts';
import { ABORT_GRACE_MS, Attempt, type AttemptOptions, type RunningJob } from './attempt.ts';
import { type Outcome, RELEASED } from './job-store.ts';
import type { QueueSettings } from './options.ts';
import { CLOCK_CHECK_MS, Waiter } from './waiter.ts';

/** During shutdown, a timer of this length keeps the process alive, even if the cluster has closed. */
const KEEP_ALIVE_MS = 50;

export class AttemptSupervisor<Task> {
  private readonly time: HostTime;
  private readonly settings: QueueSettings;
  private readonly waiter: Waiter;
  private readonly running = new Map<string, Attempt<Task>>();
  /**
   * The attempts whose handlers have neither returned nor timed out. Unlike `running`, this
   * includes attempts that the worker abandoned because the handler ignored an abort.
   */
  private readonly unfinished = new Set<Attempt<Task>>();
  /**
   * A lower bound on the deadlines of all attempts, on a monotonic clock that skips suspensions
   * (see {@link awakeMs}).
   */
  private deadlineMs = Number.POSITIVE_INFINITY;
  /**
   * The time at which the shutdown's grace period ends, or `null` until {@link stop} is called.
   * Running jobs return to the queue at this time. It is measured on a monotonic clock that skips
   * suspensions.
   */
  private graceEndMs: number | null = null;
  private sampledMs: number;
  private totalAwakeMs = 0;

  constructor(time: HostTime, settings: QueueSettings) {
    this.time = time;
    this.settings = settings;
    this.waiter = new Waiter(time);
    this.sampledMs = time.nowMs;
  }

  get isStopping(): boolean {
    return this.graceEndMs !== null;
  }

  /** Runs one attempt and returns its outcome. The promise never rejects. */
  async run(
    given: Pick<
      AttemptOptions<Task>,
      'queue' | 'id' | 'job' | 'saveProgress' | 'onLateSuccess' | 'onHandlerDone'
    >,
    handle: (task: Task, job: RunningJob) => unknown,
  ): Promise<Outcome> {
    if (this.isStopping) return RELEASED;
    const { timeoutMs } = this.settings;
    const onHandlerDone = () => {
      this.unfinished.delete(attempt);
      given.onHandlerDone();
    };
    const attempt = new Attempt({ ...given, timeoutMs, awakeMs: this.awakeMs, onHandlerDone });
    this.unfinished.add(attempt);
    this.running.set(given.id, attempt);
    this.watch(attempt);
    const outcome = await attempt.run(handle);
    this.running.delete(given.id);
    return outcome;
  }

  /** True if a handler for this job has neither returned nor timed out. */
  has(id: string): boolean {
    return [...this.unfinished].some((attempt) => attempt.id === id);
  }

  /** Aborts the attempt of a job that this worker no longer owns. */
  revoke(id: string): void {
    const attempt = this.running.get(id);
    if (attempt === undefined) return;
    attempt.abort('It was canceled, removed or reassigned to another worker', RELEASED);
    this.watch(attempt);
  }

  /** Starts the shutdown. Attempts that are still running after `graceMs` are aborted. */
  stop(graceMs: number): void {
    this.graceEndMs = this.awakeMs() + graceMs;
    this.waiter.wake();
  }

  /** Makes {@link enforceDeadlines} check again whether a stopping worker is idle. */
  checkIdle(): void {
    if (this.isStopping) this.waiter.wake();
  }

  /**
   * Runs a loop that aborts attempts at their deadlines. After {@link stop}, the loop ends once the
   * worker is idle. At the latest, it ends 2 × {@link ABORT_GRACE_MS} after the shutdown's grace
   * period.
   *
   * @param isIdle Returns true if the worker has stored the outcomes of all its jobs. Call
   * {@link checkIdle} when that becomes true.
   */
  async enforceDeadlines(isIdle: () => boolean): Promise<void> {
    let isKeptRunning = false;
    for (;;) {
      const { graceEndMs } = this;
      const awakeMs = this.awakeMs();
      if (graceEndMs !== null && (isIdle() || awakeMs > graceEndMs + 2 * ABORT_GRACE_MS)) return;
      this.deadlineMs = Number.POSITIVE_INFINITY;
      for (const attempt of this.unfinished) {
        if (graceEndMs !== null && graceEndMs <= awakeMs)
          attempt.abort('Its worker is shutting down', RELEASED);
        if (attempt.deadlineMs <= awakeMs) attempt.onDeadline();
        this.deadlineMs = Math.min(this.deadlineMs, attempt.deadlineMs);
      }
      if (graceEndMs !== null && !isKeptRunning) {
        isKeptRunning = true;
        void this.time.sleep(KEEP_ALIVE_MS).then(() => {
          isKeptRunning = false;
          this.waiter.wake();
        });
      }
      await this.waiter.waitCapped(this.deadlineMs - awakeMs);
    }
  }

  private watch({ deadlineMs }: Attempt<Task>): void {
    if (deadlineMs >= this.deadlineMs) return;
    this.deadlineMs = deadlineMs;
    this.waiter.wake();
  }

  /**
   * Returns the awake time: monotonic time minus the long gaps in which the machine slept or the
   * thread was blocked.
   */
  private readonly awakeMs = (): number => {
    const { nowMs } = this.time;
    this.totalAwakeMs += Math.min(nowMs - this.sampledMs, 2 * CLOCK_CHECK_MS);
    this.sampledMs = nowMs;
    return this.totalAwakeMs;
  };
}
