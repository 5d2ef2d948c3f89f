/**
 * Keeps a dispatcher's {@link PrefetchQueue} current. It loads the first jobs of the queue, applies
 * every change of a job, and assigns sort keys to the jobs that have none.
 *
 * Beside the sequencer, changes arrive synchronously from the change feed. On a DynamoDB table they
 * come from a watch, and the changes of other processes are found by polling. The prefetch queue is
 * reloaded at each poll, when the watch restarts, and when the clock is set back. After a crash,
 * in-doubt jobs can appear without a change, so a background scan looks for them.
 */
import { isSettled, listenTo, rescanUntilSettled } from '../../maps/api/internal.ts';
import { isJob, type Job, sortKeyOf } from '../job.ts';
import type { JobStore } from '../job-store.ts';
import { retryTransient } from '../retry-transient.ts';
import { CLOCK_CHECK_MS } from '../waiter.ts';
import { watchWithRetry } from '../watch-with-retry.ts';
import { backfillSortKeys, findPriorities, LEGACY_INDEX, listLane } from './lanes.ts';
import { LostJobs } from './lost-jobs.ts';
import { PollSchedule } from './poll-schedule.ts';
import type { Lane, PageItem, PrefetchQueue } from './prefetch-queue.ts';

export interface BacklogListener {
  /** Called after a job has changed. `job` is `undefined` if it no longer exists. */
  onChange(id: string, job: Job<unknown> | undefined): void;
  /** Called for each running job in a page that was read. */
  onRunning(id: string, worker: string): void;
  /** Called when any job may have changed without a call of {@link onChange}. */
  onMissedChanges(): void;
  /** Called when the watch ends, with its error if it has failed, or when a backfill fails. */
  onEnd(error?: unknown): void;
}

const RESCAN_PAGE_SIZE = 256;

export class Backlog {
  prefetch: PrefetchQueue;
  /** True once the prefetch queue knows which priorities have stored jobs. */
  isLoaded = false;
  private readonly store: JobStore<unknown>;
  private readonly createPrefetch: () => PrefetchQueue;
  private readonly listener: BacklogListener;
  private readonly signal: AbortSignal;
  private readonly lost: LostJobs;
  private readonly polls: PollSchedule;
  /** True if a poll is due, but has not yet reloaded the prefetch queue. */
  private isOutdated = false;
  /** The state of the background scan that assigns sort keys to jobs that have none. */
  private backfill: 'none' | 'wanted' | 'running' = 'none';
  /**
   * The wall-clock time minus the monotonic time at the last check. A drop shows that the clock was
   * set back.
   */
  private offsetMs: number;
  /** While a page of a rescan is read, the jobs that have changed since the read began. */
  private changedIds: Set<string> | null = null;

  /** @param signal Ends the watch and the background scans. */
  constructor(
    store: JobStore<unknown>,
    createPrefetch: () => PrefetchQueue,
    listener: BacklogListener,
    signal: AbortSignal,
  ) {
    const { time, queues } = store.environment;
    this.store = store;
    this.createPrefetch = createPrefetch;
    this.listener = listener;
    this.signal = signal;
    this.prefetch = createPrefetch();
    this.lost = new LostJobs(store, signal, () => this.reset());
    this.polls = new PollSchedule(time, queues?.pollMs);
    this.offsetMs = time.wallMs - time.nowMs;
  }

  /** Starts to apply the changes of jobs. */
  start(): void {
    const { store, signal, listener, onChange } = this;
    if (store.environment.queues === undefined) {
      void rescanUntilSettled({
        time: store.environment.time,
        activity: `Reading jobs ${store.label}`,
        isSettled: () => isSettled(store.jobs),
        hasEnded: () => signal.aborted,
        scan: () => this.findInDoubtJobs(),
      });
    }
    if (listenTo(store.jobs, { signal }, onChange)) return;
    watchWithRetry(store.jobs, { signal }, { onStart: () => this.reset(), onChange }).then(
      () => listener.onEnd(),
      listener.onEnd,
    );
  }

  private readonly onChange = ({ key: id, value }: { key: unknown; value: unknown }): void => {
    if (typeof id !== 'string') return;
    const job = isJob(value) ? value : undefined;
    if (job !== undefined && sortKeyOf(id, job) === null) this.requestBackfill();
    this.changedIds?.add(id);
    this.prefetch.update(id, job, this.store.wallMs);
    this.listener.onChange(id, job);
  };

  /**
   * Caches the plain jobs that earlier reads have missed. An indexed job cannot be missed, because
   * its index entry is on a majority before the job is written.
   */
  private async findInDoubtJobs(): Promise<void> {
    const { store, signal } = this;
    for (let after = ''; !signal.aborted && this.prefetch.hasReadPlainJobsAfter(after); ) {
      const changedIds = new Set<string>();
      this.changedIds = changedIds;
      const page = await this.lost
        .skipIn((source) => listLane(source, null, after, RESCAN_PAGE_SIZE))
        .finally(() => {
          this.changedIds = null;
        });
      for (const { id, job } of page)
        if (!changedIds.has(id)) this.prefetch.addIfUnknown(id, job, store.wallMs);
      this.listener.onMissedChanges();
      if (page.length < RESCAN_PAGE_SIZE) break;
      after = page.at(-1)!.sortKey;
    }
    // Jobs that the application wrote directly to the map take a full scan, which runs only once.
    if (await isSettled(store.jobs)) this.requestBackfill();
  }

  private reset(): void {
    this.prefetch = this.createPrefetch();
    this.isLoaded = false;
    this.listener.onMissedChanges();
  }

  /** Empties the prefetch queue if the clock was set back, because its due times are then wrong. */
  checkClock(): void {
    const { nowMs, wallMs } = this.store.environment.time;
    if (wallMs - nowMs < this.offsetMs - CLOCK_CHECK_MS) this.reset();
    this.offsetMs = wallMs - nowMs;
  }

  /** Finds out which priorities have jobs. {@link isLoaded} stays false if a reset intervenes. */
  async load(): Promise<void> {
    const { store, prefetch } = this;
    if ((await store.jobs.indexNames()).includes(LEGACY_INDEX)) {
      await backfillSortKeys(store, this.signal, true);
      // Jobs do not wait for the removal of the old index. If it fails, the next dispatcher retries
      // it.
      store.jobs.removeIndex(LEGACY_INDEX).catch(() => {});
    } else this.requestBackfill();
    await this.findLanes(prefetch);
  }

  private async findLanes(prefetch: PrefetchQueue): Promise<void> {
    for (const priority of [null, ...(await this.lost.skipIn(findPriorities))])
      prefetch.markUnread(priority);
    this.isLoaded = prefetch === this.prefetch;
  }

  /** Reads the next page of a lane into the prefetch queue. */
  read(lane: Lane): Promise<void> {
    const list = (after: string, count: number) => this.list(lane.priority, after, count);
    return this.prefetch.read(lane, list, this.store);
  }

  /** Reports the running jobs among the first `count` jobs of each lane, without caching them. */
  async findRunning(count: number): Promise<void> {
    for (const priority of [null, ...(await this.lost.skipIn(findPriorities))])
      await this.list(priority, '', count);
  }

  private async list(priority: number | null, after: string, count: number): Promise<PageItem[]> {
    const page = await this.lost.skipIn((source) => listLane(source, priority, after, count));
    for (const { id, job } of page)
      if (job?.worker !== undefined) this.listener.onRunning(id, job.worker);
    return page;
  }

  /** The time until the next poll, which is `Infinity` in a cluster. */
  get pollWaitMs(): number {
    return this.polls.waitMs;
  }

  /**
   * Runs `claim`, after looking for the changes of other processes if a poll is due.
   * @param isJobWanted False postpones reloading the prefetch queue until a worker can take a job.
   */
  async pollAnd<T>(claim: () => Promise<T>, isJobWanted: boolean): Promise<T> {
    const { polls } = this;
    const startMs = this.store.environment.time.nowMs;
    if (polls.waitMs <= 0) {
      this.listener.onMissedChanges();
      if (polls.consumeBackfill()) this.requestBackfill();
      this.isOutdated = true;
      polls.onPolled(startMs);
    }
    if (!this.isOutdated || !this.isLoaded || !isJobWanted) return claim();
    this.isOutdated = false;
    this.isLoaded = false;
    this.prefetch = this.createPrefetch();
    await this.findLanes(this.prefetch);
    const result = await claim();
    polls.onPolled(startMs);
    return result;
  }

  /**
   * Starts a background scan that assigns sort keys to jobs that the application wrote directly to
   * the map.
   */
  private requestBackfill(): void {
    const isRunning = this.backfill !== 'none';
    this.backfill = 'wanted';
    if (isRunning) return;
    const { store, signal } = this;
    const runBackfills = async () => {
      while (this.backfill === 'wanted') {
        this.backfill = 'running';
        await retryTransient(() => backfillSortKeys(store, signal), {
          time: store.environment.time,
          failures: store.newStreak('Reading jobs'),
          shouldGiveUp: () => signal.aborted,
        });
      }
      this.backfill = 'none';
    };
    runBackfills().catch(this.listener.onEnd);
  }
}
