/**
 * A checker for the acknowledgment log of worker processes that are killed at random times. No handler
 * fails, so these invariants must hold:
 *
 * 1. A job that was acknowledged or started completes. A job that was rejected never starts.
 * 2. A job restarts only if its previous worker was killed or closed before its completion was stored.
 * 3. No two jobs with the same key run concurrently in live workers.
 * 4. A transaction's job exists if and only if its item does.
 * 5. A scan returns, once each, all jobs and items that existed throughout it. It returns no job
 *    that was deleted before it started.
 */
import { type Entry, type Outcome, STOPPING } from '../supervisor/ack-log.ts';
import type { Report } from '../supervisor/report.ts';

/** An entry of the acknowledgment log. `job` is the job's name, which unlike its ID is unique. */
export type JobEvent =
  | { readonly type: 'adding'; readonly job: string; readonly hasItem: boolean }
  | { readonly type: 'added'; readonly job: string; readonly outcome: Outcome }
  | { readonly type: 'begun'; readonly job: string; readonly key: string | undefined }
  /** The job's handler is about to return. */
  | { readonly type: 'ended'; readonly job: string }
  /** The job's worker has observed that the completion is stored. */
  | { readonly type: 'gone'; readonly job: string }
  | { readonly type: 'scanning' }
  | { readonly type: 'scanned'; readonly jobs: string[]; readonly items: string[] };

interface JobState {
  readonly hasItem: boolean;
  outcome: Outcome;
  /** The process that most recently started the job. */
  worker: string | null;
  isDone: boolean;
  isGone: boolean;
}

type Start = Extract<JobEvent, { type: 'begun' }> & Entry;

export class JobChecker {
  /** The current fault, under whose name the delays until {@link orphans} restart are reported. */
  fault = 'kill';
  private readonly report: Report;
  private readonly states = new Map<string, JobState>();
  /** The time at which each process was killed. */
  private readonly kills = new Map<string, number>();
  private readonly closing = new Set<string>();
  /** The start event of each job's latest handler, until that handler returns. */
  private readonly running = new Map<string, Start>();
  /** The state of all jobs when each process started its current scan. */
  private readonly scans = new Map<string, Map<string, JobState>>();

  constructor(report: Report) {
    this.report = report;
  }

  /** The jobs whose handlers were killed and that no worker has restarted yet. */
  get orphans(): string[] {
    const begun = [...this.running.values()];
    return begun.filter(({ process }) => this.kills.has(process)).map(({ job }) => job);
  }

  /** Returns true if a handler is running in the given process. */
  isBusy(process: string): boolean {
    return [...this.running.values()].some((begun) => begun.process === process);
  }

  readonly onEntry = (entry: Entry): void => {
    if (entry.text === STOPPING.kill) this.kills.set(entry.process, entry.wallMs);
    else if (entry.text === STOPPING.close) this.closing.add(entry.process);
    else if (entry.text.startsWith('{')) this.take({ ...entry, ...JSON.parse(entry.text) });
  };

  private take(note: JobEvent & Entry): void {
    if (note.type === 'scanning') this.scans.set(note.process, structuredClone(this.states));
    else if (note.type === 'scanned') this.checkScan(note.process, note.jobs, note.items);
    else if (note.type === 'adding') {
      const fresh = { outcome: 'unknown', worker: null, isDone: false, isGone: false } as const;
      this.states.set(note.job, { hasItem: note.hasItem, ...fresh });
    } else {
      const state = this.states.get(note.job)!;
      if (note.type === 'added') state.outcome = note.outcome;
      else if (note.type === 'begun') this.begin(state, note);
      else if (note.type === 'gone') state.isGone = true;
      else {
        state.isDone = true;
        if (state.worker === note.process) this.running.delete(note.job);
      }
    }
  }

  private begin(state: JobState, note: Start): void {
    const { job, key, process } = note;
    if (state.worker !== null) {
      const killedMs = this.kills.get(state.worker);
      const again = `${process} restarted job ${job}`;
      if (state.isGone) this.report.fail(`${again} after its completion was stored`);
      else if (killedMs === undefined) {
        // A worker that shuts down during an outage waits for its handlers, but cannot store their results.
        const isAbandoned = state.isDone && this.closing.has(state.worker);
        if (!isAbandoned) this.report.fail(`${again} although its worker ${state.worker} is alive`);
      } else if (this.running.has(job)) {
        this.report.time(
          `${this.fault}, time until an interrupted job restarts`,
          note.wallMs - killedMs,
        );
      }
    }
    for (const other of key === undefined ? [] : this.running.values()) {
      if (other.key !== key || this.kills.has(other.process) || this.kills.has(process)) continue;
      this.report.fail(
        `jobs ${job} in ${process} and ${other.job} in ${other.process} ran concurrently with ${key}`,
      );
    }
    state.worker = process;
    // A restarted job must complete again before it may leave the queue.
    state.isDone = false;
    this.running.set(job, note);
  }

  private checkScan(process: string, jobNames: string[], itemNames: string[]): void {
    const [jobs, items] = [new Set(jobNames), new Set(itemNames)];
    const fail = (problem: string) => this.report.fail(`a scan in ${process} ${problem}`);
    if (jobs.size < jobNames.length || items.size < itemNames.length) fail('returned a duplicate');
    for (const [job, { outcome, worker, hasItem, isGone }] of this.scans.get(process)!) {
      if (isGone && jobs.has(job)) fail(`returned the deleted job ${job}`);
      if (outcome === 'refused' && (jobs.has(job) || items.has(job)))
        fail(`returned the rejected job ${job} or its item`);
      if (outcome !== 'stored' && worker === null) continue;
      if (hasItem && !items.has(job)) fail(`missed the committed item ${job}`);
      if (!this.states.get(job)!.isDone && !jobs.has(job)) fail(`missed the unfinished job ${job}`);
    }
    this.report.count('scans checked');
  }

  /**
   * Runs the final checks. The queue must be empty.
   * @param items The names of the items that exist.
   */
  finish(items: ReadonlySet<string>): void {
    for (const [job, { hasItem, outcome, worker, isDone }] of this.states) {
      this.report.count(`jobs with the outcome "${outcome}"`);
      const isBegun = worker !== null;
      if (outcome === 'refused' && isBegun) this.report.fail(`the rejected job ${job} ran`);
      if (outcome === 'stored' && !isBegun)
        this.report.fail(`the acknowledged job ${job} never ran`);
      if (isBegun && !isDone)
        this.report.fail(`job ${job} started in ${worker} but never completed`);
      if (hasItem && items.has(job) !== isBegun) {
        this.report.fail(`the transaction of ${job} stored only its ${isBegun ? 'job' : 'item'}`);
      }
    }
  }
}
