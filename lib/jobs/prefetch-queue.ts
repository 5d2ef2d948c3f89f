/**
 * The next jobs of a queue, as one worker knows them, without their tasks.
 *
 * Jobs stand in **lanes**: one for each priority in the index, and one for plain jobs. Of each lane the worker knows
 * all jobs up to some sortKey: it reads pages of the lane, and is told of changes. So a million jobs cost no more time or
 * memory than a thousand.
 *
 * Invariant: no job is offered while a lane may have a better one that is due and not read yet.
 */
import { hashString } from '../core/base/hash.ts';
import { firstIndexOf } from '../core/base/search.ts';
import { dueOf, type Job, sortKeyOf } from './job.ts';
import { type JobRef, WORKER_LOST } from './job-store.ts';
import { barriersOf, keyLimiterName, leaseName, QUEUE_LIMITER } from './leases-and-limiters.ts';

export interface Entry extends JobRef {
  readonly lane: Lane;
  /** It has lost its worker twice in a row, and may be what kills them. */
  readonly isSuspect: boolean;
  dueMs: number;
  /** The list in which it waits. */
  list: EntryList;
}

export interface Lane {
  /** `null` for plain jobs. */
  readonly priority: number | null;
  readonly entries: EntryList;
  /** All jobs up to this sortKey are known. */
  readUpTo: string;
  /** No later job is due before this. */
  unreadDueMs: number;
  /** Jobs of its next page. A first job comes sooner with few, and each costs less with many. */
  pageSize: number;
  /** Beyond so many entries it forgets its last ones. */
  countMax: number;
}

/** A lane has to be read, or a job can be taken, or nothing is to do until a moment. */
export type NextAction =
  | { readonly lane: Lane }
  | { readonly entry: Entry }
  | { readonly dueMs: number };

/** The jobs that one of several workers takes first, while they would all reach for the same. */
export interface Shard {
  readonly index: number;
  readonly count: number;
  /** So many jobs may be passed for one of the share. */
  readonly lookahead: number;
}

export interface PrefetchLimits {
  /** Jobs that are read at once, at most. */
  readonly pageSize: number;
  /** No more are read while so many jobs wait for their keys or workers. */
  readonly countMax: number;
}

export const prefetchLimits: PrefetchLimits = { pageSize: 1024, countMax: 100_000 };

/** Pages by which a lane may grow between two reads. */
const SPARE_PAGE_COUNT = 2;
const FIRST_PAGE_SIZE = 32;

/** After all places. */
const END_OF_LANE = '\uffff';

/** Sorted, with the first entry at the end, where it is cheap to remove. */
class EntryList {
  private readonly entries: Entry[] = [];
  private readonly isBefore: (one: Entry, other: Entry) => boolean;

  constructor(isBefore: EntryList['isBefore']) {
    this.isBefore = isBefore;
  }

  get size(): number {
    return this.entries.length;
  }

  get first(): Entry | undefined {
    return this.entries.at(-1);
  }

  get last(): Entry | undefined {
    return this.entries[0];
  }

  at(index: number): Entry | undefined {
    return this.entries[this.entries.length - 1 - index];
  }

  add(entry: Entry): void {
    this.entries.splice(this.indexAfter(entry), 0, entry);
  }

  remove(entry: Entry): void {
    this.entries.splice(this.entries.lastIndexOf(entry, this.indexAfter(entry) - 1), 1);
  }

  private indexAfter(entry: Entry): number {
    return firstIndexOf(this.entries, (other) => this.isBefore(other, entry));
  }
}

function ranksBefore(
  one: Pick<Entry, 'lane' | 'sortKey'>,
  other: Pick<Entry, 'lane' | 'sortKey'>,
): boolean {
  const lead = (one.lane.priority ?? 0) - (other.lane.priority ?? 0);
  return lead === 0 ? one.sortKey < other.sortKey : lead > 0;
}

/** With its id, the name under which a job waits while the worker still has an earlier attempt of it. */
export const RUN_PREFIX = 'job ';

/** A worker has one suspect at a time. Otherwise a job that kills it would use up the attempts of those beside it. */
export const SUSPECT_LIMITER = 'suspect';

export class PrefetchQueue {
  private readonly limits: PrefetchLimits;
  private readonly lanes = new Map<number | null, Lane>();
  private readonly entries = new Map<string, Entry>();
  private readonly ready = new EntryList(ranksBefore);
  private readonly delayed = new EntryList((one, other) => one.dueMs < other.dueMs);
  /** Jobs that are due, by the name of the worker, gate or attempt that holds them up. */
  private readonly blocked = new Map<string, EntryList>();
  /** Names in `blocked` that may have become free. */
  private readonly unblocked = new Set<string>();
  /** The jobs that other workers have, by the names of their gates. */
  private readonly running = new Map<string, Set<Entry>>();
  /** While a page is read: the jobs whose changes were told meanwhile. The page may be older. */
  private changedIds: Set<string> | null = null;

  constructor(limits: PrefetchLimits) {
    this.limits = limits;
  }

  get size(): number {
    return this.entries.size;
  }

  private get firstPageSize(): number {
    return Math.min(FIRST_PAGE_SIZE, this.limits.pageSize);
  }

  /** The queue has jobs of this priority. A lane of which this is never said has only those that are told. */
  markUnread(priority: number | null): void {
    this.truncate(this.laneOf(priority), '', 0);
  }

  /** Takes note of a job as it is now; `undefined` if there is nothing to take. */
  update(id: string, job: Job<unknown> | undefined, wallMs: number): void {
    this.changedIds?.add(id);
    this.replace(id, job, wallMs);
  }

  /** Takes note of a waiting job as a step has found it, unless something is known that may be newer. */
  addIfUnknown(id: string, job: Job<unknown>, wallMs: number): void {
    if (!this.entries.has(id) && job.state === 'waiting') this.replace(id, job, wallMs);
  }

  /** The workers of the jobs that are running behind a gate, one for each job. */
  workersIn(limiter: string): string[] {
    return [...(this.running.get(limiter) ?? [])].map(({ worker }) => worker!);
  }

  /** Something has changed that may have held up jobs. */
  unblock(name: string): void {
    if (this.blocked.has(name)) this.unblocked.add(name);
  }

  /** Returns an entry that was offered and not taken, unless something newer is known. */
  putBack(entry: Entry, dueMs: number): void {
    if (this.entries.has(entry.id) || this.lanes.get(entry.lane.priority) !== entry.lane) return;
    entry.dueMs = dueMs;
    this.insert(entry, this.delayed);
  }

  /** An entry that is offered has left the line. @param isBlocked See `blocked`. */
  next(wallMs: number, isBlocked: (name: string) => boolean, shard: Shard | null): NextAction {
    const { delayed, ready, limits } = this;
    while (delayed.first !== undefined && delayed.first.dueMs <= wallMs)
      this.move(delayed.first, ready);
    const entry = this.firstUnblocked(isBlocked);
    let dueMs = delayed.first?.dueMs ?? Number.POSITIVE_INFINITY;
    let unread: { lane: Lane; sortKey: string } | undefined;
    for (const lane of this.lanes.values()) {
      const hasRoom = this.size < limits.countMax || lane.entries.size < this.firstPageSize;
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
    this.remove(chosen);
    return { entry: chosen };
  }

  /** The first job of a share, among those that are as good as the first one but for their places. */
  private firstInShard(
    shard: Shard,
    first: Entry,
    isBlocked: (name: string) => boolean,
  ): Entry | undefined {
    for (let index = 0; index < shard.lookahead; index++) {
      const entry = this.ready.at(index);
      const isFree = entry !== undefined && entry.key === undefined && entry.worker === undefined;
      if (!isFree || (entry.lane.priority ?? 0) !== (first.lane.priority ?? 0)) break;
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
      if (!this.blocked.has(name)) this.blocked.set(name, new EntryList(ranksBefore));
      this.move(best!, this.blocked.get(name)!);
    }
  }

  /**
   * Reads the next page of a lane. Nothing may be offered meanwhile.
   *
   * @param list Returns up to `count` items after a sortKey, each with the sortKey by which it is listed.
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
    // The page may miss a job that comes meanwhile.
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
      { id, sortKey, key, worker, isSuspect, lane: this.laneOf(priority), dueMs, list },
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
    if (lane.entries.size <= lane.countMax) return;
    this.remove(lane.entries.last!);
    this.truncate(lane, lane.entries.last!.sortKey, lane.entries.last!.dueMs);
  }

  /** Forgets the jobs after a sortKey. */
  private truncate(lane: Lane, sortKey: string, dueMs: number): void {
    if (sortKey >= lane.readUpTo) return;
    lane.readUpTo = sortKey;
    // The keys of plain jobs say nothing about when the next one is due.
    lane.unreadDueMs = lane.priority === null ? 0 : dueMs;
    while ((lane.entries.last?.sortKey ?? '') > sortKey) this.remove(lane.entries.last!);
  }

  private remove(entry: Entry): void {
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
        entries: new EntryList(ranksBefore),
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

/** An item in a page of a lane. Without `job` it is only passed. */
export interface PageItem {
  readonly id: string;
  readonly sortKey: string;
  readonly job: Job<unknown> | undefined;
}

function limitersOfRunning({ worker, key }: Entry): string[] {
  if (worker === undefined) return [];
  return key === undefined ? [QUEUE_LIMITER] : [QUEUE_LIMITER, keyLimiterName(key)];
}

/** All that may hold up a job. */
function blockersOf({ id, sortKey, worker, key, isSuspect }: Entry): string[] {
  const names = [RUN_PREFIX + id, ...barriersOf({ id, sortKey })];
  if (worker !== undefined) names.push(leaseName(worker));
  if (key !== undefined) names.push(keyLimiterName(key));
  if (isSuspect) names.push(SUSPECT_LIMITER);
  return names;
}
