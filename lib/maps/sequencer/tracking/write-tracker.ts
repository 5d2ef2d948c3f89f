/**
 * Reports the writes of items and index entries by key range. Caches, watches, counts and scans
 * attach here to learn which keys have changed, or are changing, and when the nodes may have lost data.
 *
 * Invariants:
 *
 * 1. A key is pending, and its observers are notified, before a write of it is sent. It stays pending
 *    until that write has committed or has definitely failed.
 * 2. Observers receive the commits in one order, in which a transaction is a single event. They receive
 *    a commit before its caller does, and before the next commit of its items begins.
 * 3. Observers are notified in the order in which they were added.
 *
 * Each write visits all observers, so there must be few of them. All watches share one (`change-feed.ts`).
 */

import { appended } from '../../../client/appended.ts';
import { allPartitions, type RecordKey } from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import { SortedMap } from '../../../core/base/sorted-map.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import type { Ring } from '../../../core/ring/ring.ts';
import type { FoundItem, ItemLocation, ItemWrite } from '../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';
import { everyPartition, type OutageTracker, type PartitionFilter } from './outage-tracker.ts';

/** A write together with the item that it replaces. */
export interface WrittenItem {
  readonly location: ItemLocation;
  readonly write: ItemWrite;
  /** The previous write, even if it has expired, or `null` if it was not read. */
  readonly before: FoundItem | null;
  /** The Unix time that decides whether `before` counts as expired (`ExpiryHolds.seenMsOf`). */
  readonly seenMs: number;
}

/** A write that is `in-doubt` has failed with an indefinite error, and will still be committed. */
export type WriteState = 'writing' | 'in-doubt' | 'committed' | 'failed';

/** The expiry time that stands for an entry that an item does not have. */
export const ABSENT_MS = 0;

/** An index entry that is pending until its own write and that of its item have both succeeded. */
export interface PendingEntry {
  readonly entry: ItemLocation;
  readonly item: ItemLocation;
  /** The entry's expiry time before and after the write of its item. */
  readonly beforeMs: number;
  readonly afterMs: number;
  /** `committed` means that the item is written. The write of a `failed` entry may still arrive. */
  state: WriteState;
}

/** A change that has been decided and validated, but may still wait for earlier commits (`pipeline.ts`). */
export interface StagedChange {
  readonly writes: readonly WrittenItem[];
  readonly entries: readonly PendingEntry[];
  /** False once it has been withdrawn, and while it is in doubt. */
  readonly isSound: boolean;
  /** A reader sets this, so that the change is not withdrawn when its caller gives up. */
  isSeen: boolean;
  readonly commit: Commit | null;
}

/** The writes that take effect together. */
export interface Commit {
  /** The last write of each item. */
  readonly items: readonly WrittenItem[];
  /** The changes that `items` combines, in order. */
  readonly changes: readonly WrittenItem[];
  entries: readonly PendingEntry[];
  readonly isBulk: boolean;
  /** The same changes as the history knows them. */
  staged: readonly StagedChange[];
  state: WriteState;
  /**
   * False if the nodes may not hold exactly these writes, because the commit was in doubt or overlapped
   * a possible data loss. It is set when the writes are committed.
   */
  isCertain: boolean;
  readonly lossCount: number;
  /** True once reads show these pending writes, because only a full disk keeps them from completing. */
  isShown?: true;
  /**
   * It is set once a snapshot has adopted this write (`blind-writes.ts`). Snapshots before this position must not show
   * the write, because another read has omitted it.
   */
  skippedAt?: number;
  /** See {@link WriteTracker.afterEnd}. */
  waiters: (() => void)[] | null;
}

/** An event after which the nodes may return something other than the committed writes. */
export interface Loss {
  /** A `repair` is any change that the nodes make themselves, after corruption or on request. */
  readonly cause: 'outage' | 'ring-change' | 'repair';
  readonly isAtRisk: PartitionFilter;
}

/** Follows the writes of a key range. Its methods must not throw. */
export interface WriteObserver extends KeyRange {
  /** True if an unconditional write of the key must read the value that it replaces, and fail if it cannot. */
  needsOldValue?(key: RecordKey): boolean;
  /** Called for each key in the range, with either its `entry` or its `written` item. */
  onBegin?(
    location: ItemLocation,
    entry: PendingEntry | null,
    commit: Commit,
    written: WrittenItem | null,
  ): void;
  /** Called for a commit with a key in the range. It can have other keys too. */
  onCommit?(commit: Commit): void;
  /** Works like {@link onCommit} for writes that have definitely failed. */
  onAbort?(commit: Commit): void;
  /** Called when reads start to show a pending commit. */
  onShown?(commit: Commit): void;
  onLoss?(loss: Loss): void;
}

interface WriteTrackerOptions {
  readonly client: {
    readonly ring: Ring;
    readonly collectedExpiryMs?: number;
    readonly repairCount?: number;
  };
  readonly outages: Pick<OutageTracker, 'takePartitionsAtRisk'>;
}

const NO_ENTRIES: readonly PendingEntry[] = [];
const NO_CHANGES: readonly StagedChange[] = [];

export class WriteTracker {
  private readonly options: WriteTrackerOptions;
  /** This array is replaced instead of modified, so that an observer can leave during a notification. */
  private observers: readonly WriteObserver[] = [];
  private readonly items = new InFlightMap<RecordKey, Commit>();
  /** The latest write of each pending or failed entry. */
  private readonly entries = new SortedMap<RecordKey, PendingEntry>();

  lossCount = 0;
  private ringEpoch: number;
  private repairCount: number;

  constructor(options: WriteTrackerOptions) {
    this.options = options;
    this.ringEpoch = options.client.ring.epoch;
    this.repairCount = options.client.repairCount ?? 0;
  }

  // ---------------------------------------------------------------------------------- Observers

  add(observer: WriteObserver): void {
    this.checkLosses();
    this.observers = [...this.observers, observer];
  }

  remove(observer: WriteObserver): void {
    this.observers = this.observers.filter((other) => other !== observer);
  }

  needsOldValue(key: RecordKey): boolean {
    for (const observer of this.observers) if (observer.needsOldValue?.(key)) return true;
    return false;
  }

  /** Runs `work` once a pending commit has ended, and all observers have been notified. */
  afterEnd(commit: Commit, work: () => void): void {
    commit.waiters ??= [];
    commit.waiters.push(work);
  }

  /** True if a write of the key is in flight or in doubt. */
  isPending(key: RecordKey): boolean {
    return this.items.has(key) || (this.entries.get(key)?.state ?? 'failed') !== 'failed';
  }

  /** Returns the commits whose items are in flight or in doubt, by the keys of those items. */
  get pendingItems(): InFlightMap<RecordKey, Commit> {
    return this.items;
  }

  /** Returns the commits whose items are in flight or in doubt, in the order in which they began. */
  get pendingCommits(): Iterable<Commit> {
    return new Set(this.items.values());
  }

  /** Returns the entries that are pending or have failed, by their keys. */
  get pendingEntries(): Pick<SortedMap<RecordKey, PendingEntry>, 'between' | 'entries'> {
    return this.entries;
  }

  // ------------------------------------------------------------------------------------- Writes

  /** Call this before anything is sent, and after the earlier commits of the items have ended. */
  begin(
    items: readonly WrittenItem[],
    changes = items,
    isBulk = false,
    staged = NO_CHANGES,
  ): Commit {
    const commit = this.createCommit(items, changes, isBulk);
    commit.staged = staged;
    for (const written of items) {
      assert(!this.items.has(written.location.recordKey), 'two commits of an item overlap');
      this.items.set(written.location.recordKey, commit);
      this.notifyBegin(written.location, null, commit, written);
    }
    return commit;
  }

  /** Adds index entries to a commit, before they are sent. */
  beginEntries(commit: Commit, entries: readonly PendingEntry[]): void {
    for (const pending of entries) {
      commit.entries = appended(commit.entries, pending);
      this.entries.set(pending.entry.recordKey, pending);
      this.notifyBegin(pending.entry, pending, commit, null);
    }
  }

  /** Reports that a majority has each item. The entries stay pending until {@link endEntry}. */
  commit(commit: Commit): void {
    this.checkLosses();
    commit.isCertain = commit.state === 'writing' && !this.hasOverlappedLoss(commit);
    this.end(commit, 'committed');
    for (const observer of this.observers)
      if (observer.onCommit !== undefined && overlaps(observer, commit)) observer.onCommit(commit);
    if (commit.waiters !== null) for (const work of commit.waiters.splice(0)) work();
  }

  /** Reports entries that a backfill has stored. They were never pending, because no query uses them yet. */
  commitBackfill(entries: readonly PendingEntry[]): void {
    const commit = this.createCommit([], [], true);
    commit.entries = entries;
    this.commit(commit);
  }

  /** Reports an indefinite error. The keys stay pending until {@link commit}. */
  doubt(commit: Commit): void {
    if (commit.state === 'writing') setState(commit, 'in-doubt');
  }

  /** Reports that a read has returned a pending write, which all later reads must then include. */
  show(commit: Commit): void {
    if (commit.isShown) return;
    commit.isShown = true;
    for (const observer of this.observers) observer.onShown?.(commit);
  }

  /** Reports that no item of a commit is stored, or ever will be. */
  abort(commit: Commit): void {
    this.end(commit, 'failed');
    for (const observer of this.observers)
      if (observer.onAbort !== undefined && overlaps(observer, commit)) observer.onAbort(commit);
    if (commit.waiters !== null) for (const work of commit.waiters.splice(0)) work();
  }

  /** Forgets the write of an entry. A later write keeps the entry pending. */
  endEntry(pending: PendingEntry): void {
    const { recordKey } = pending.entry;
    if (this.entries.get(recordKey) === pending) this.entries.delete(recordKey);
  }

  private createCommit(items: Commit['items'], changes: Commit['items'], isBulk: boolean): Commit {
    this.checkLosses();
    const { lossCount } = this;
    return {
      items,
      changes,
      entries: NO_ENTRIES,
      isBulk,
      state: 'writing',
      isCertain: false,
      lossCount,
      waiters: null,
      staged: NO_CHANGES,
    };
  }

  private notifyBegin(
    location: ItemLocation,
    entry: PendingEntry | null,
    commit: Commit,
    written: WrittenItem | null,
  ): void {
    for (const observer of this.observers) {
      if (observer.onBegin !== undefined && isInRange(observer, location.recordKey))
        observer.onBegin(location, entry, commit, written);
    }
  }

  private end(commit: Commit, state: WriteState): void {
    assert(commit.state === 'writing' || commit.state === 'in-doubt', 'a commit ends twice');
    setState(commit, state);
    for (const { location } of commit.items) this.items.delete(location.recordKey);
  }

  // ------------------------------------------------------------------------------------- Losses

  /** Reports the losses since the last call. An observer must call it before it relies on what it knows. */
  checkLosses(): void {
    const { client, outages } = this.options;
    const { ring, repairCount = 0 } = client;
    const isAtRisk = outages.takePartitionsAtRisk();
    const hasMoved = ring.epoch !== this.ringEpoch;
    const wasRepaired = repairCount !== this.repairCount;
    this.ringEpoch = ring.epoch;
    this.repairCount = repairCount;
    if (isAtRisk !== null && allPartitions(ring.partitionCount).some(isAtRisk))
      this.notifyLoss({ cause: 'outage', isAtRisk });
    if (hasMoved) this.notifyLoss({ cause: 'ring-change', isAtRisk: everyPartition });
    if (wasRepaired) this.notifyLoss({ cause: 'repair', isAtRisk: everyPartition });
  }

  /** True if a loss has been reported since a commit began. It may have changed the replaced items. */
  hasOverlappedLoss(commit: Commit): boolean {
    return commit.lossCount !== this.lossCount;
  }

  private notifyLoss(loss: Loss): void {
    this.lossCount++;
    for (const observer of this.observers) observer.onLoss?.(loss);
  }

  /**
   * True if the nodes may have garbage-collected a value with this expiry time. If their clocks were
   * ahead, it can still look live here.
   */
  mayBeCollected(expiresMs: number): boolean {
    return expiresMs !== NO_EXPIRY && expiresMs <= (this.options.client.collectedExpiryMs ?? 0);
  }
}

/** True if the items of a commit are in flight or in doubt. The repair of an entry has no items, and may never end. */
export function isPendingCommit({ items, state }: Commit): boolean {
  return items.length > 0 && (state === 'writing' || state === 'in-doubt');
}

/** True if an entry may differ from its item until it is written again. */
export function hasFailed({ state }: PendingEntry): boolean {
  return state === 'failed' || state === 'in-doubt';
}

function overlaps(range: KeyRange, { items, entries }: Commit): boolean {
  for (const { location } of items) if (isInRange(range, location.recordKey)) return true;
  for (const { entry } of entries) if (isInRange(range, entry.recordKey)) return true;
  return false;
}

function setState(commit: Commit, state: WriteState): void {
  commit.state = state;
  for (const pending of commit.entries) pending.state = state;
}
