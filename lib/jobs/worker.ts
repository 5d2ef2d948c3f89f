/**
 * A job worker: it gets jobs from the queue's dispatcher (`dispatch/dispatcher.ts`), and runs the
 * handler for each. It has one **slot** for each unit of its concurrency. A slot sends one request
 * for each job, which carries the outcome of its last job and returns the next.
 *
 * The worker is in one of these states:
 * - **Running.** Each slot runs a handler, or waits for the dispatcher.
 * - **Stopping** (`attempts.isStopping`), after `stop()`, a fatal error or the close of the
 *   cluster. It asks for no more jobs. Running jobs get `graceMs` to finish, and are then aborted
 *   and released.
 * - **Stopped** (`shutdown` is aborted), once all outcomes are stored or the time for that has run
 *   out. Retries end, and the lease is deleted.
 *
 * Invariant: a worker has at most one attempt of a job at a time. It resends each outcome in every
 * new session until it is acknowledged, unless it stops first. Its lease is then deleted, which
 * frees the job.
 */
import { show } from '../core/base/check.ts';
import { runUncounted } from '../core/base/work-counts.ts';
import { decodeError } from '../core/error-serialization.ts';
import type { RunningJob } from './attempt.ts';
import { AttemptSupervisor } from './attempt-supervisor.ts';
import type { EndedAttempt, Notice } from './dispatch/protocol.ts';
import { DispatcherClient } from './dispatcher-client.ts';
import { isClosed } from './error-kinds.ts';
import type { Job } from './job.ts';
import { isAttempt, type JobStore, type Outcome } from './job-store.ts';
import { retryTransient } from './retry-transient.ts';

export interface WorkerOptions<Task> {
  readonly handle: (task: Task, job: RunningJob) => unknown;
  readonly concurrency: number;
  readonly graceMs: number;
}

/** One job on this worker, from the receipt of its claim until its outcome is acknowledged. */
interface Run<Task> {
  readonly id: string;
  readonly job: Job<Task>;
  /** The outcome for the dispatcher, or `null` while the handler is running. */
  ended: EndedAttempt | null;
}

export class Worker<Task> {
  private readonly store: JobStore<Task>;
  private readonly options: WorkerOptions<Task>;
  /** This worker's id, which is stored in the jobs that are claimed for it. */
  private readonly id: string;
  private readonly dispatcher: DispatcherClient<Task>;
  private readonly attempts: AttemptSupervisor<Task>;
  private readonly runs = new Map<string, Run<Task>>();
  /** The canceled or removed jobs whose barriers are lifted when their handlers end. */
  private readonly barrierIds = new Set<string>();
  /** True once the worker is stopping, and no further claim can arrive. */
  private hasLastClaim = false;
  /** Aborted at the end of the shutdown, which ends the session and all retries. */
  private readonly shutdown = new AbortController();
  private failure: { readonly error: unknown } | null = null;

  constructor(store: JobStore<Task>, options: WorkerOptions<Task>) {
    this.store = store;
    this.options = options;
    this.id = store.newWorkerId();
    this.attempts = new AttemptSupervisor(store.environment.time, store.settings);
    this.dispatcher = new DispatcherClient(store, this.id, {
      concurrency: options.concurrency,
      heldIds: () => [...this.runs.keys()],
      onNotice: (notice) => this.onNotice(notice),
      onFailed: this.fail,
    });
  }

  /**
   * Processes jobs until {@link stop} is called or the cluster closes, and returns when the
   * shutdown is complete.
   */
  async run(): Promise<void> {
    const connected = this.dispatcher.run(this.shutdown.signal).catch(this.fail);
    for (let slot = 0; slot < this.options.concurrency; slot++) this.runSlot().catch(this.fail);
    await this.attempts.enforceDeadlines(() => this.hasLastClaim && this.runs.size === 0);
    this.shutdown.abort();
    await connected;
    if (this.failure !== null) throw this.failure.error;
  }

  /**
   * Starts a graceful shutdown: the worker asks for no more jobs, and running jobs get `graceMs` to
   * finish.
   */
  stop(): void {
    if (this.attempts.isStopping) return;
    this.attempts.stop(this.options.graceMs);
    void this.dispatcher.stop().then(() => {
      this.hasLastClaim = true;
      this.attempts.checkIdle();
    });
  }

  private readonly fail = (error: unknown): void => {
    if (!isClosed(error)) this.failure ??= { error };
    this.stop();
  };

  // ----------------------------------------------------------------------------------- Running jobs

  private async runSlot(): Promise<void> {
    const { dispatcher, attempts, runs } = this;
    let run: Run<Task> | null = null;
    while (dispatcher.isOpen || (await dispatcher.waitUntilOpen())) {
      // A job is claimed again only after its outcome is stored, so a newer run acknowledges it.
      if (run !== null && runs.get(run.id) !== run) run = null;
      if (run === null && attempts.isStopping) return;
      const response = await dispatcher.next(run?.ended ?? null, !attempts.isStopping);
      if (response === null) continue;
      this.forget(run);
      run = null;
      if (response.claim === null) continue;
      const { id, job } = response.claim;
      run = { id, job: job as Job<Task>, ended: null };
      runs.set(id, run);
      const ending = this.store.endingOf(id, run.job, await this.attempt(run));
      run.ended = { id, job: { ...job, task: null }, ending };
    }
    this.forget(run);
  }

  private forget(run: Run<Task> | null): void {
    if (run !== null && this.runs.get(run.id) === run) this.runs.delete(run.id);
    this.attempts.checkIdle();
  }

  private attempt({ id, job }: Run<Task>): Promise<Outcome> {
    const { store } = this;
    const saveProgress = (progress: unknown) =>
      runUncounted(() => store.saveProgress(id, job, progress));
    const onLateSuccess = (outcome: Outcome) =>
      this.inBackground(() => store.finish(id, job, store.endingOf(id, job, outcome), true));
    const onHandlerDone = () => this.liftBarrier(id);
    const given = { queue: store.jobs.name, id, job, saveProgress, onLateSuccess, onHandlerDone };
    return this.attempts.run(given, this.options.handle);
  }

  // ---------------------------------------------------------------------- Notices of the dispatcher

  private onNotice({ changedIds, barrierIds, itemErrors }: Notice): void {
    for (const id of changedIds) this.verifyOwnership(id);
    for (const id of barrierIds) {
      this.barrierIds.add(id);
      this.liftBarrier(id);
    }
    for (const error of itemErrors) this.warn(decodeError(error));
  }

  /**
   * Aborts a job's attempt if this worker no longer owns the job. It re-reads the job, because the
   * change that prompted the check may be outdated.
   */
  private verifyOwnership(id: string): void {
    const run = this.runs.get(id);
    if (run === undefined || run.ended !== null) return;
    const check = async () => {
      const job = await this.store.jobs.get(id);
      if (run.ended === null && !isAttempt(id, job, run.job)) this.attempts.revoke(id);
    };
    this.inBackground(check, () => run.ended !== null);
  }

  /** Lets the id of a canceled or removed job run again, unless its handler is still running. */
  private liftBarrier(id: string): void {
    if (!this.barrierIds.has(id) || this.attempts.has(id)) return;
    this.barrierIds.delete(id);
    this.inBackground(() => this.store.liftBarrier(id, this.id, () => this.attempts.has(id)));
  }

  private inBackground(
    operation: () => Promise<void>,
    shouldGiveUp = () => this.shutdown.signal.aborted,
  ): void {
    const { time } = this.store.environment;
    const failures = this.store.newStreak('Updating a job');
    retryTransient(operation, { time, failures, shouldGiveUp, onItemError: this.warn }).catch(
      this.fail,
    );
  }

  private readonly warn = (cause: Error): void => {
    const text = `A job in the queue ${show(this.store.jobs.name)} is stuck because it cannot be read or updated. ${cause.message}`;
    const warning = new Error(text, { cause });
    process.emitWarning(Object.assign(warning, { name: 'Warning', code: 'RINGLET_JOB_STUCK' }));
  };
}
