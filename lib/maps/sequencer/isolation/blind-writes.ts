/**
 * Lets reads cope with pending *blind* writes, which have not read the value that they replace.
 *
 * A snapshot cannot undo such a write, and must not wait for it, because it may be stuck on an unrelated item. The
 * snapshot therefore *adopts* the blind writes that have been sent, and shows each of them if it commits. That is a
 * valid serial order: such a write has one item and no reads, its predecessors have committed, and whatever depends on
 * it ends after it.
 *
 * Invariants:
 *
 * 1. An adopted write precedes all writes that follow the snapshot, so every read of its item waits for it. If a read
 *    gives up that wait, the snapshots that are open can no longer read the item.
 * 2. An outage delays the reads of a snapshot once for each write in doubt, and not for as long as it lasts.
 */

import type { RequestSettings } from '../../../client/client.ts';
import { closedError, TIMEOUT_ADVICE } from '../../../client/request-errors.ts';
import { allKeys } from '../../../client/scans/scan.ts';
import type { PartitionId, RecordKey } from '../../../core/base/address.ts';
import { callName } from '../../../core/base/check.ts';
import { runInBackground, type Steps, Task } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { RingletError } from '../../../core/errors.ts';
import type { ItemLocation, ItemWrite, LocatedWrite } from '../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';
import { forEachInGroups } from '../requests/grouped-reads.ts';
import { SharedTask } from '../requests/shared-work.ts';
import { awaitCommits } from '../tracking/pending-commits.ts';
import type { WriteHistory } from '../tracking/write-history.ts';
import { type Commit, isPendingCommit } from '../tracking/write-tracker.ts';

interface BlindWritesOptions {
  readonly time: StepTime;
  readonly history: WriteHistory;
  /** True if all replica nodes of a partition respond. */
  readonly isResponsive: (partition: PartitionId) => boolean;
  readonly isDiskFull: () => boolean;
  /** Completes the write of an item that is in doubt. Without settings, it runs as background work. */
  readonly complete: (location: ItemLocation, settings?: RequestSettings) => Steps<unknown>;
  /** See `examineStalled`. */
  readonly examine: (
    written: LocatedWrite,
    settings: RequestSettings,
  ) => Steps<ItemWrite | 'stored' | null>;
}

export type AdoptedWrites = ReadonlyMap<RecordKey, Commit>;

/** A read waits for this fraction of its timeout before it goes on without a write. */
const WAIT_FRACTION = 1 / 4;
/** A scan that cannot go on waits for this fraction, so that another process still gets the error in time. */
const LAST_FRACTION = 0.9;
const NONE: readonly Commit[] = [];

export class BlindWrites {
  private readonly options: BlindWritesOptions;
  /** The last attempt to complete each commit. */
  private readonly attempts = new WeakMap<Commit, SharedTask<unknown>>();
  /** The adopted writes that are still pending. */
  private readonly pending = new Map<RecordKey, Commit>();
  /** A copy of those, which snapshots share until it is outdated. */
  private shared: AdoptedWrites | null = null;
  private readonly waits = new Set<Task<void>>();
  private isClosed = false;

  constructor(options: BlindWritesOptions) {
    this.options = options;
  }

  /** Returns the writes of a snapshot that takes its position now. The history must already have its reader. */
  adopt(): AdoptedWrites {
    const { history } = this.options;
    const { pending } = this;
    const hasNew = history.blindCount !== pending.size;
    for (const commit of hasNew ? history.blindCommitsIn(allKeys.maps) : NONE) {
      if (commit.skippedAt !== undefined || commit.items.length > 1) continue;
      const key = commit.items[0]!.location.recordKey;
      commit.skippedAt = 0;
      pending.set(key, commit);
      this.shared = null;
      history.tracker.afterEnd(commit, () => {
        if (pending.get(key) === commit) pending.delete(key);
        this.shared = null;
      });
    }
    this.shared ??= new Map(pending);
    return this.shared;
  }

  /** Returns the adopted writes in some ranges that are still pending. */
  adoptedIn(ranges: readonly KeyRange[]): readonly Commit[] {
    if (this.pending.size === 0) return NONE;
    const commits: Commit[] = [];
    for (const [key, commit] of this.pending)
      if (ranges.some((range) => isInRange(range, key))) commits.push(commit);
    return commits;
  }

  /** Waits until a snapshot knows whether some of its adopted writes commit. One that stays in doubt fails its read. */
  *awaitOutcomes(
    commits: readonly Commit[],
    { timeoutMs, origin, caller }: RequestSettings,
  ): Steps<void> {
    const { time } = this.options;
    for (const commit of commits) {
      if (isPendingCommit(commit)) origin?.onWait('other');
      while (commit.state === 'writing')
        yield* this.awaitEnds([commit], time.nowMs + timeoutMs / 16, caller);
    }
    const endMs = time.nowMs + WAIT_FRACTION * timeoutMs;
    for (const attempt of commits.flatMap((commit) => this.attemptFor(commit) ?? [])) {
      if (attempt.outcome === null && time.nowMs < endMs)
        yield* new Task(attempt.join()).waitAtMost(time, endMs - time.nowMs);
    }
  }

  /** Returns the attempt to complete a commit for which a snapshot should wait, and starts one if necessary. */
  private attemptFor(commit: Commit): SharedTask<unknown> | null {
    const { isResponsive, isDiskFull, complete } = this.options;
    if (commit.state !== 'in-doubt' || isDiskFull()) return null;
    const { location } = commit.items[0]!;
    const last = this.attempts.get(commit);
    if (last !== undefined && !isResponsive(location.partition)) return null;
    const attempt = last?.outcome === null ? last : new SharedTask(complete(location));
    this.attempts.set(commit, attempt);
    return attempt;
  }

  /**
   * Waits for pending blind writes on behalf of a read outside a snapshot. If one of them is stalled, the read continues
   * without it: it has a single item, so both of its states are consistent. The caller must then call {@link skip}.
   */
  *awaitBriefly(commits: readonly Commit[], settings: RequestSettings): Steps<void> {
    const { time, isResponsive, isDiskFull, complete } = this.options;
    if (commits.length === 0 || isDiskFull()) return;
    if (commits.some(({ items }) => !isResponsive(items[0]!.location.partition)))
      settings.origin?.onWait('other');
    for (const { state, items } of commits)
      if (state === 'in-doubt') runInBackground(complete(items[0]!.location, settings));
    const endMs = time.nowMs + WAIT_FRACTION * settings.timeoutMs;
    yield* this.awaitEnds(commits, endMs, settings.caller);
  }

  /**
   * Works like {@link awaitBriefly} for a scan, which may see those writes on the nodes. The history then has the state
   * to show for each that is still pending, unless the disk is full.
   *
   * @throws {RingletError} RINGLET_TIMEOUT if neither state of an item is known to be on a majority.
   */
  *awaitKnown(commits: readonly Commit[], settings: RequestSettings): Steps<void> {
    const { isDiskFull, time } = this.options;
    if (commits.length === 0) return;
    const endMs = time.nowMs + LAST_FRACTION * settings.timeoutMs;
    yield* this.awaitBriefly(commits, settings);
    if (isDiskFull()) return;
    const stalled = commits.filter((one) => isPendingCommit(one) && !one.isShown);
    const own = { ...settings, timeoutMs: WAIT_FRACTION * settings.timeoutMs };
    yield* forEachInGroups(stalled, (commit) => this.examine(commit, endMs, own));
  }

  private *examine(commit: Commit, endMs: number, settings: RequestSettings): Steps<void> {
    const { history, examine, isDiskFull } = this.options;
    const { tracker } = history;
    const state = commit.items.length === 1 ? yield* examine(commit.items[0]!, settings) : null;
    if (!isPendingCommit(commit)) return;
    if (state === 'stored') tracker.show(commit);
    else if (state !== null) history.setReplaced(commit, state);
    else if (!isDiskFull()) {
      yield* this.awaitEnds([commit], endMs, settings.caller);
      if (!isPendingCommit(commit)) return;
      const problem = `${callName(settings.caller ?? 'scan')}: timed out waiting for a write in the range, whose outcome is unknown`;
      throw new RingletError('RINGLET_TIMEOUT', problem, {
        definite: true,
        advice: TIMEOUT_ADVICE,
      });
    }
  }

  private *awaitEnds(commits: readonly Commit[], endMs: number, caller = 'read'): Steps<void> {
    const { time, history } = this.options;
    if (!this.isClosed) yield* awaitCommits(history.tracker, time, commits, endMs, this.waits);
    if (this.isClosed) throw closedError(caller);
  }

  /** Fails the reads that wait, because a write in flight may never end now. */
  close(): void {
    this.isClosed = true;
    for (const task of [...this.waits]) task.wake();
  }

  /** Records that a read shows the current state of some ranges without their pending writes. */
  skip(ranges: readonly KeyRange[]): void {
    const { history } = this.options;
    for (const commit of this.adoptedIn(ranges))
      commit.skippedAt = Math.max(commit.skippedAt!, history.position);
  }
}
