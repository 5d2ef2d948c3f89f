/**
 * A dispatcher's prefetch queue: an in-memory cache of the next jobs in the queue, without their
 * tasks. It decides which job the dispatcher tries to claim next. Prefetching reserves nothing, so
 * only the claim's transaction decides who gets a job.
 *
 * Jobs are grouped in **lanes**: one for each priority in the index, and one for plain (unindexed)
 * jobs. For each lane, the cache holds all jobs up to the sort key `readUpTo`. The backlog extends
 * that prefix by reading pages, and keeps it current with the changes of jobs. A lane that
 * grows too long drops its tail, so the cache does not grow with the queue. Blocked jobs or many
 * priorities can fill it up to `countMax` entries. The lowest priorities are then evicted first.
 *
 * Each cached job is in one list: `delayed` until it is due, then `ready`, or `blocked` while a
 * lease, limiter, barrier, pending batch or earlier attempt prevents its claim.
 *
 * Invariant: no job is returned while the unread part of a lane may contain a due job that ranks
 * before it, unless the cache is full. When dispatchers compete for the same jobs, each also
 * prefers its own share of the first ready jobs of one priority, which can reorder those.
 */
import { hashString } from '../../core/base/hash.ts';
import { dueOf, isJob, type Job, sortKeyOf } from '../job.ts';
import { type JobRef, WORKER_LOST } from '../job-store.ts';
import { barriersOf, keyLimiterName, leaseName, QUEUE_LIMITER } from '../leases-and-limiters.ts';
import { SortedList } from './sorted-list.ts';

export interface Entry extends JobRef {
  readonly lane: Lane;
  /**
   * True if the job has lost its worker twice in a row, so it may be a poison job that crashes its
   * workers.
   */
  readonly isSuspect: boolean;
  /** The name of the batch that was still being stored when the job was cached, if any. */
  readonly batch: string | undefined;
  dueMs: number;
  /** The list that currently contains the entry: ready, delayed, or one of the blocked lists. */
  list: EntryList;
}

export interface Lane {
  /**
   * The priority of the jobs in this lane, or `null` for the plain jobs, which are ordered by id
   * and have no index entry.
   */
  readonly priority: number | null;
  readonly entries: EntryList;
  /** The sort key up to which all jobs of this lane (one priority's jobs, in order) are cached. */
  readUpTo: string;
  /**
   * A lower bound on the due times of this lane's jobs that have not been read into the cache yet.
   */
  unreadDueMs: number;
  /**
   * The number of jobs to fetch in the next page read. It starts small so that the first job starts
   * sooner, and grows because large pages cost less per job.
   */
  pageSize: number;
  /**
   * The maximum number of jobs that are cached for this lane (one priority's jobs). Beyond it, the
   * last ones are evicted.
   */
  countMax: number;
}

/**
 * What the dispatcher should do next: read more jobs of one priority (a lane), claim a job, or wait
 * until `dueMs`.
 */
export type NextAction =
  | { readonly lane: Lane }
  | { readonly entry: Entry }
  | { readonly dueMs: number };

/**
 * The subset of jobs, chosen by hash, that a dispatcher prefers while several contend for the head
 * of the queue.
 */
export interface Shard {
  readonly index: number;
  readonly count: number;
  /**
   * How many ready jobs the dispatcher examines when it looks for a job in its own subset.
   */
  readonly lookahead: number;
}

export interface PrefetchLimits {
  /** The maximum number of jobs in one page read. */
  readonly pageSize: number;
  /**
   * A soft limit on the number of cached jobs. At this limit, more jobs are read only for
   * priorities that have almost none cached, or that can displace a lower priority. The cache exceeds
   * the limit by at most two pages, plus the first page of each priority.
   */
  readonly countMax: number;
}

export const prefetchLimits: PrefetchLimits = { pageSize: 1024, countMax: 100_000 };

/**
 * Limits the growth of the cache between two reads. Each priority may gain this many full pages of
 * jobs, and the whole cache may exceed its limit by as many. Beyond that, jobs are evicted.
 */
const SPARE_PAGE_COUNT = 2;
const FIRST_PAGE_SIZE = 32;

/**
 * A sort key greater than all others. As `readUpTo`, it means that all jobs of that priority are
 * cached.
 */
const END_OF_LANE = '\uffff';

type EntryList = SortedList<Entry>;

/** Returns the priority by which the jobs of a lane are ordered. */
function rankOf({ priority }: Lane): number {
  return priority ?? 0;
}

function ranksBefore(
  one: Pick<Entry, 'lane' | 'sortKey'>,
  other: Pick<Entry, 'lane' | 'sortKey'>,
): boolean {
  const lead = rankOf(one.lane) - rankOf(other.lane);
  return lead === 0 ? one.sortKey < other.sortKey : lead > 0;
}

/**
 * A job cannot be claimed while its earlier attempt is still in flight on a worker. This prefix
 * plus the job's id is the key under which it waits in `blocked`.
 */
export const RUN_PREFIX = 'job ';

/**
 * A limiter in memory that lets a worker run only one suspected poison job at a time. Otherwise a job
 * that crashes the worker would use up the attempts of the jobs that run alongside it.
 */
export const SUSPECT_LIMITER = 'suspect';

export class PrefetchQueue {
  private readonly limits: PrefetchLimits;
  private readonly batchOf: (id: string) => string | undefined;
  private readonly lanes = new Map<number | null, Lane>();
  private readonly entries = new Map<string, Entry>();
  private readonly ready = new SortedList<Entry>(ranksBefore);
  private readonly delayed = new SortedList<Entry>((one, other) => one.dueMs < other.dueMs);
  /**
   * Due jobs that cannot be claimed yet, keyed by the name of what blocks them, such as another
   * worker's lease, a concurrency limit or an earlier attempt.
   */
  private readonly blocked = new Map<string, EntryList>();
  /**
   * The names of the leases, limits and other blockers that have changed. The jobs that wait for
   * them in `blocked` must be checked again.
   */
  private readonly unblocked = new Set<string>();
  /** The running jobs, keyed by the names of their limiters. */
  private readonly running = new Map<string, Set<Entry>>();
  /**
   * During a page read, the ids of the jobs that the watch has updated since the read began. The
   * page may be stale for those jobs.
   */
  private changedIds: Set<string> | null = null;

  /** @param batchOf Returns the name of the pending batch that contains a job, if there is one. */
  constructor(limits: PrefetchLimits, batchOf: PrefetchQueue['batchOf'] = () => undefined) {
    this.batchOf = batchOf;
    this.limits = limits;
  }

  get size(): number {
    return this.entries.size;
  }

  private get firstPageSize(): number {
    return Math.min(FIRST_PAGE_SIZE, this.limits.pageSize);
  }

  /**
   * Has this priority's jobs read from the start, because the store may have uncached
   * ones. Without this call, the cache learns of such jobs only through the watch.
   */
  markUnread(priority: number | null): void {
    this.truncate(this.laneOf(priority), '', 0);
  }

  /** True if a plain job after this sort key can be in the part of its lane that has been read. */
  hasReadPlainJobsAfter(sortKey: string): boolean {
    return sortKey < (this.lanes.get(null)?.readUpTo ?? '');
  }

  /**
   * Applies a change of a job. `job` is `undefined` if there is no job with this id any more.
   */
  update(id: string, job: Job<unknown> | undefined, wallMs: number): void {
    this.changedIds?.add(id);
    this.replace(id, job, wallMs);
  }

  /**
   * Caches a waiting job that was read by a failed claim or a rescan. An existing entry for the job
   * is kept, because it may be newer.
   */
  addIfUnknown(id: string, job: unknown, wallMs: number): void {
    if (!this.entries.has(id) && isJob(job) && job.state === 'waiting')
      this.replace(id, job, wallMs);
  }

  /**
   * Returns the workers that run jobs under this limiter, according to the cache. A worker appears
   * once for each such job.
   */
  workersIn(limiter: string): string[] {
    return [...(this.running.get(limiter) ?? [])].map(({ worker }) => worker!);
  }

  /** Returns the ids of the jobs that are running on a worker, according to the cache. */
  jobsOf(worker: string): string[] {
    const running = [...(this.running.get(QUEUE_LIMITER) ?? [])];
    return running.filter((entry) => entry.worker === worker).map(({ id }) => id);
  }

  /**
   * Records that the named lease, limiter or other obstacle has changed, so that the jobs that it
   * blocks are checked again.
   */
  unblock(name: string): void {
    if (this.blocked.has(name)) this.unblocked.add(name);
  }

  /**
   * Puts a job back into the cache after its claim failed. It does nothing if the cache has a newer
   * entry for the job, or if `entry` came from another prefetch queue.
   */
  putBack(entry: Entry, dueMs: number): void {
    if (this.entries.has(entry.id) || this.lanes.get(entry.lane.priority) !== entry.lane) return;
    entry.dueMs = dueMs;
    this.insert(entry, this.delayed);
  }

  /**
   * Returns the dispatcher's next action. The caller must {@link remove} an entry that it claims.
   * @param isBlocked Returns true if the named lease, limiter, barrier or attempt currently blocks
   * jobs.
   */
  next(wallMs: number, isBlocked: (name: string) => boolean, shard: Shard | null): NextAction {
    const { delayed, ready, limits } = this;
    while (delayed.first !== undefined && delayed.first.dueMs <= wallMs)
      this.move(delayed.first, ready);
    const entry = this.firstUnblocked(isBlocked);
    let dueMs = delayed.first?.dueMs ?? Number.POSITIVE_INFINITY;
    let unread: { lane: Lane; sortKey: string } | undefined;
    const isFull = this.size >= limits.countMax;
    const evictable = isFull ? this.laneToEvict() : undefined;
    for (const lane of this.lanes.values()) {
      const canDisplace = evictable !== undefined && rankOf(evictable) < rankOf(lane);
      const hasRoom = !isFull || canDisplace || lane.entries.size < this.firstPageSize;
      if (lane.readUpTo === END_OF_LANE || !hasRoom) continue;
      const rest = { lane, sortKey: lane.readUpTo };
      const best = unread ?? entry;
      if (lane.unreadDueMs > wallMs) dueMs = Math.min(dueMs, lane.unreadDueMs);
      else if (best === undefined || ranksBefore(rest, best)) unread = rest;
    }
    if (unread !== undefined) return { lane: unread.lane };
    if (entry === undefined) return { dueMs };
    const isSharded = shard !== null && entry === ready.first;
    const chosen = (isSharded ? this.firstInShard(shard, entry, isBlocked) : undefined) ?? entry;
    return { entry: chosen };
  }

  /**
   * Returns the first claimable job in the dispatcher's hash-based subset of the jobs (its shard).
   * Only the first `lookahead` ready jobs are examined. The search stops early at a job that must
   * not be reordered: one with another priority, a concurrency key or a lost worker.
   */
  private firstInShard(
    shard: Shard,
    first: Entry,
    isBlocked: (name: string) => boolean,
  ): Entry | undefined {
    for (let index = 0; index < shard.lookahead; index++) {
      const entry = this.ready.at(index);
      if (entry?.worker !== undefined && isBlocked(leaseName(entry.worker))) continue;
      const isFree = entry !== undefined && entry.key === undefined && entry.worker === undefined;
      if (!isFree || rankOf(entry.lane) !== rankOf(first.lane)) break;
      const isOwn = hashString(entry.sortKey, 0) % shard.count === shard.index;
      if (isOwn && !blockersOf(entry).some(isBlocked)) return entry;
    }
    return undefined;
  }

  private firstUnblocked(isBlocked: (name: string) => boolean): Entry | undefined {
    for (;;) {
      let best = this.ready.first;
      for (const name of this.unblocked) {
        const first = this.blocked.get(name)?.first;
        if (first === undefined) this.blocked.delete(name);
        if (first === undefined || isBlocked(name)) this.unblocked.delete(name);
        else if (best === undefined || ranksBefore(first, best)) best = first;
      }
      const name = best && blockersOf(best).find(isBlocked);
      if (name === undefined) return best;
      if (!this.blocked.has(name)) this.blocked.set(name, new SortedList<Entry>(ranksBefore));
      this.move(best!, this.blocked.get(name)!);
    }
  }

  /**
   * Reads the next page of one priority's jobs (a lane) into the cache. The caller must not call
   * {@link next} until it has finished.
   * @param list Returns up to `count` items after a sort key, each with the sort key by which it is
   * listed.
   */
  async read(
    lane: Lane,
    list: (after: string, count: number) => Promise<readonly PageItem[]>,
    time: { readonly wallMs: number },
  ): Promise<void> {
    const { readUpTo, unreadDueMs, pageSize } = lane;
    lane.pageSize = Math.min(4 * pageSize, this.limits.pageSize);
    const changedIds = new Set<string>();
    this.changedIds = changedIds;
    // The page may miss a job that is added during the read. Until the read ends, the cache
    // therefore accepts every change from the watch, whatever the job's sort key.
    lane.readUpTo = END_OF_LANE;
    lane.countMax = lane.entries.size + SPARE_PAGE_COUNT * this.limits.pageSize;
    try {
      const page = await list(readUpTo, pageSize);
      const last = page[pageSize - 1];
      if (last !== undefined)
        this.truncate(lane, last.sortKey, last.job ? dueOf(last.job, time.wallMs) : 0);
      for (const { id, job } of page)
        if (job && !changedIds.has(id)) this.replace(id, job, time.wallMs);
    } catch (error) {
      this.truncate(lane, readUpTo, unreadDueMs);
      throw error;
    } finally {
      this.changedIds = null;
    }
  }

  private replace(id: string, job: Job<unknown> | undefined, wallMs: number): void {
    const known = this.entries.get(id);
    if (known !== undefined) this.remove(known);
    const sortKey = job === undefined ? null : sortKeyOf(id, job);
    if (sortKey === null) return;
    const { priority = null, key, worker, problem } = job!;
    const dueMs = dueOf(job!, wallMs);
    const list = dueMs > wallMs ? this.delayed : this.ready;
    const isSuspect = worker !== undefined && problem === WORKER_LOST;
    this.insert(
      {
        id,
        sortKey,
        key,
        worker,
        isSuspect,
        batch: this.batchOf(id),
        lane: this.laneOf(priority),
        dueMs,
        list,
      },
      list,
    );
  }

  private insert(entry: Entry, list: EntryList): void {
    const { lane } = entry;
    if (entry.sortKey > lane.readUpTo) return;
    this.entries.set(entry.id, entry);
    lane.entries.add(entry);
    entry.list = list;
    list.add(entry);
    for (const limiter of limitersOfRunning(entry)) {
      this.running.set(limiter, (this.running.get(limiter) ?? new Set<Entry>()).add(entry));
    }
    const { countMax, pageSize } = this.limits;
    if (lane.entries.size > lane.countMax) this.evictLast(lane);
    else if (this.size > countMax + SPARE_PAGE_COUNT * pageSize) this.evictLast(this.laneToEvict());
  }

  /** Returns the lane with the lowest priority among those that have more than their first page. */
  private laneToEvict(): Lane | undefined {
    let lowest: Lane | undefined;
    for (const lane of this.lanes.values()) {
      if (lane.entries.size <= this.firstPageSize) continue;
      if (lowest === undefined || rankOf(lane) < rankOf(lowest)) lowest = lane;
    }
    return lowest;
  }

  private evictLast(lane: Lane | undefined): void {
    if (lane === undefined) return;
    this.remove(lane.entries.last!);
    this.truncate(lane, lane.entries.last!.sortKey, lane.entries.last!.dueMs);
  }

  /**
   * Evicts one priority's cached jobs after a sort key, and records that they must be read again.
   */
  private truncate(lane: Lane, sortKey: string, dueMs: number): void {
    if (sortKey >= lane.readUpTo) return;
    lane.readUpTo = sortKey;
    // For jobs that are ordered by id alone, the sort key does not bound the due time, so the next
    // unread one may be due immediately.
    lane.unreadDueMs = lane.priority === null ? 0 : dueMs;
    while ((lane.entries.last?.sortKey ?? '') > sortKey) this.remove(lane.entries.last!);
  }

  remove(entry: Entry): void {
    this.entries.delete(entry.id);
    entry.lane.entries.remove(entry);
    entry.list.remove(entry);
    for (const limiter of limitersOfRunning(entry)) {
      const others = this.running.get(limiter)!;
      if (others.delete(entry) && others.size === 0) this.running.delete(limiter);
      this.unblock(limiter);
    }
  }

  private move(entry: Entry, list: EntryList): void {
    entry.list.remove(entry);
    entry.list = list;
    list.add(entry);
  }

  private laneOf(priority: number | null): Lane {
    let lane = this.lanes.get(priority);
    if (lane === undefined) {
      const [pageSize, countMax] = [this.firstPageSize, this.limits.pageSize];
      lane = {
        priority,
        entries: new SortedList<Entry>(ranksBefore),
        readUpTo: END_OF_LANE,
        unreadDueMs: 0,
        pageSize,
        countMax,
      };
      this.lanes.set(priority, lane);
    }
    return lane;
  }
}

/**
 * One item in a page of jobs that was read from the store. If `job` is `undefined`, the item is not
 * claimable and only advances the read position.
 */
export interface PageItem {
  readonly id: string;
  readonly sortKey: string;
  readonly job: Job<unknown> | undefined;
}

function limitersOfRunning({ worker, key }: Entry): string[] {
  if (worker === undefined) return [];
  return key === undefined ? [QUEUE_LIMITER] : [QUEUE_LIMITER, keyLimiterName(key)];
}

/** Returns the names of everything that can block the claim of a job. */
function blockersOf({ id, sortKey, worker, key, isSuspect, batch }: Entry): string[] {
  // The lease comes first, so that all running jobs of a worker wait in one list.
  const names = worker === undefined ? [] : [leaseName(worker)];
  if (batch !== undefined) names.push(batch);
  names.push(RUN_PREFIX + id, ...barriersOf({ id, sortKey }));
  if (key !== undefined) names.push(keyLimiterName(key));
  if (isSuspect) names.push(SUSPECT_LIMITER);
  return names;
}
