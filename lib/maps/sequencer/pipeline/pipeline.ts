/**
 * Pipelined group commit. A decided change is staged here, and releases its locks before any fsync. If it conflicts
 * with no pending change, it commits by itself. Otherwise, it joins the batch that follows those changes. A batch has
 * one intent, and writes each item once.
 *
 * Invariants:
 *
 * 1. Two changes conflict if one writes what the other reads or writes. They commit in the order of their staging,
 *    or together.
 * 2. A batch sends nothing until its predecessors have committed. If one fails or is in doubt, all of its successors
 *    are withdrawn, and their changes run again. The changes of a failed batch run again alone.
 * 3. A change shares a commit only if its partitions are available, because an intent cannot be withdrawn.
 * 4. A batch never waits for the lock of an item or of a unique value. Unique values stay locked until it ends.
 * 5. A commit belongs to no caller (`shared-work.ts`). A caller that gives up only detaches, and its outcome is then
 *    unknown. Its change is withdrawn only if it is unsent, alone in its batch, and nothing depends on it.
 */

import { appended } from '../../../client/appended.ts';
import { interruptedError } from '../../../client/request-errors.ts';
import { addAbortListener, removeAbortListener } from '../../../core/base/abort-listeners.ts';
import { type PartitionId, type RecordKey, SEQUENCE_KEY } from '../../../core/base/address.ts';
import { AssertionError, assert } from '../../../core/base/assert.ts';
import { callName } from '../../../core/base/check.ts';
import type { Deadlines } from '../../../core/base/deadlines.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import type { LockObserver } from '../../../core/base/key-queue.ts';
import { all, run, type Steps } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { isRingletError, problemOf, reworded } from '../../../core/errors.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import { RequestList } from '../../../core/runtime/request-list.ts';
import type { ItemLocation, ItemWrite } from '../../contract/format/item.ts';
import { GROUP_COUNT_MAX } from '../../contract/format/transaction-limits.ts';
import { CHANGE_BYTES } from '../../contract/store/change-queue.ts';
import type { Committer } from '../commit/committer.ts';
import { countWrites } from '../commit/counted-writes.ts';
import type { LockedReads } from '../reads/locked-reads.ts';
import type { OrderedReads } from '../reads/ordered-read.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import { abandonedWaitError, type SharedWork } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import { RangeIndex } from '../tracking/range-index.ts';
import type { WriteHistory } from '../tracking/write-history.ts';
import type { StagedChange, WriteTracker } from '../tracking/write-tracker.ts';
import type { StagedWrite, UniqueClaims } from '../unique/unique-claims.ts';
import { assertConsistent } from './assert-consistent.ts';
import { Batch, byRank, type Change, coalesce, NONE, type StagedItem } from './batch.ts';
import { PartitionProbes } from './partition-probes.ts';
import { RerunOrder } from './rerun-order.ts';

export interface PipelineOptions {
  readonly time: StepTime;
  readonly work: SharedWork;
  readonly requests: ItemRequests;
  readonly tracker: WriteTracker;
  readonly history: WriteHistory;
  readonly committer: Committer;
  readonly claims: UniqueClaims;
  readonly lockedReads: LockedReads;
  readonly orderedReads: OrderedReads;
  readonly intentPartition: PartitionId;
  /** True if a majority of a partition's replica nodes is known to be up and reachable. */
  readonly isHealthy: (partition: PartitionId, settings: TimedSettings) => boolean;
  readonly watchBytesMax: number;
  readonly probe?: Probe | undefined;
  /** Lets the simulator follow the order of staging. */
  readonly onStaged?: ((change: StagedChange, isWithdrawn: boolean) => void) | undefined;
  /** Called before a commit of several changes is sent, with the number of its items. */
  readonly onSharedCommit?: ((itemCount: number) => void) | undefined;
}

/** The limits of a batch, all of whose values stay in memory until they are published. */
const BATCH_BYTES_MAX = 4 * 1024 * 1024;
export const BATCH_CHANGE_COUNT_MAX = 2048;
/**
 * A batch waits at most this long for the transactions that queue at its hot keys, like PostgreSQL's `commit_delay`.
 * Otherwise, ten callers on slow disks take 1.4 times as long (ablation `commit-delay`).
 */
const DELAY_MS_MAX = 25;
/** The fractions of the remaining time that the attempts to read an old value get. */
const OLD_VALUE_FRACTIONS = [1 / 2, 7 / 8];

export class Pipeline {
  /** The changes that are staged or in doubt, in the order of their staging. */
  readonly changes: RequestList<Change> = new RequestList();
  /** The last staged write of each item. */
  readonly latest: InFlightMap<RecordKey, StagedItem> = new InFlightMap();
  readonly reruns: RerunOrder = new RerunOrder();
  /** The caches of other processes, for which a key counts as locked until its write has committed. */
  readonly observers: Set<LockObserver> = new Set();
  private readonly options: PipelineOptions;
  private readonly deadlines: Deadlines;
  private readonly probes: PartitionProbes;
  private readonly readers = new RangeIndex<Change>();
  private lastOrder = 0;
  private isClosed = false;

  constructor(options: PipelineOptions) {
    this.options = options;
    this.deadlines = options.work.deadlines;
    this.probes = new PartitionProbes(options);
    options.history.staged = this.changes;
  }

  // ------------------------------------------------------------------------------------ Staging

  /** Returns the pending batches with which a change conflicts. */
  conflictsOf({ seen, writes, entries }: Change): readonly Batch[] {
    if (seen.length === 0 && this.readers.isEmpty) return NONE;
    const batches: Batch[] = [];
    const readers = this.readers.isEmpty
      ? NONE
      : this.readers.ownersOf([
          ...writes.map(({ location }) => location.recordKey),
          ...entries.map(({ entry }) => entry.recordKey),
        ]);
    for (const others of [seen, readers])
      for (const { batch } of others)
        if (batch.state !== 'committed' && !batches.includes(batch)) batches.push(batch);
    return batches;
  }

  /** True if a staged `getMany` has read an item, so that a write of the item has to follow it. */
  hasReader(key: RecordKey): boolean {
    if (this.readers.isEmpty) return false;
    for (const { isOrderedRead } of this.readers.ownersOf([key])) if (isOrderedRead) return true;
    return false;
  }

  /** Returns the records that a change adds to a shared commit, and whose partitions may be unavailable. */
  private doubtfulOf(change: Change): readonly ItemLocation[] {
    const { writes, entries, settings, isLinkedByRead } = change;
    const { isHealthy, intentPartition } = this.options;
    const first = writes[0];
    const needsIntent = writes.length > 1 || isLinkedByRead;
    if (
      first === undefined ||
      (!needsIntent && entries.length === 0 && this.latest.has(first.location.recordKey))
    )
      return NONE;
    const locations = [
      ...writes.map(({ location }) => location),
      ...entries.map(({ entry }) => entry),
    ];
    if (needsIntent) locations.push({ partition: intentPartition, recordKey: SEQUENCE_KEY });
    return locations.filter(({ partition }) => !isHealthy(partition, settings));
  }

  private probesOf(change: Change): Change['probes'] {
    return this.doubtfulOf(change).map((one) => this.probes.of(one, change.settings));
  }

  /** The caller must hold the locks of the written items, and everything that the change has seen must be sound. */
  stage(change: Change): void {
    if (this.isClosed) throw interruptedError(change.settings, true);
    assert(change.order === 0, 'a change is staged twice');
    assert(change.hasSoundBase, 'a change builds on a failed write');
    const conflicts = this.conflictsOf(change);
    const first = change.writes[0];
    change.isLinkedByRead =
      conflicts.length > 0 &&
      (change.isOrderedRead || (first !== undefined && this.hasReader(first.location.recordKey)));
    const mayShare =
      (conflicts.length > 0 || change.isContended) &&
      !change.isAlone &&
      // Only the write of a single item notices that the unread item has a higher sequence number.
      change.writes[0]?.before !== null;
    if (mayShare) change.probes = this.probesOf(change);
    const batch = mayShare ? this.batchFor(change, conflicts) : new Batch();
    if (!mayShare) batch.state = 'sealed';
    for (const other of conflicts)
      if (other !== batch && other.changes.length > 0) batch.follow(other);
    change.order = ++this.lastOrder;
    change.batch = batch;
    change.seen = NONE;
    batch.changes = appended(batch.changes, change);
    this.changes.add(change);
    this.publish(change);
    if (change.ranges.size > 0) this.readers.add(change);
    this.options.history.stage(change);
    this.options.onStaged?.(change, false);
    if (this.options.probe !== undefined) assertConsistent(this.changes, this.latest);
    for (const other of conflicts)
      if (other !== batch && other.delay !== null) this.startIfReady(other);
    if (batch.changes.length === 1 || batch.delay !== null) this.startIfReady(batch);
    if (batch.isWaiting || batch.changes.length > 1) this.startTiming(change);
  }

  /** Lets a change of one key that writes nothing share the outcome of the write that it has seen. */
  addDependent(change: Change): void {
    change.batch = change.seen[0]!.batch;
    change.batch.dependents ??= [];
    change.batch.dependents.push(change);
    this.startTiming(change);
  }

  /** Lets the caller of a change detach at its deadline, or when its signal is aborted. */
  private startTiming(change: Change, endMs: number = change.settings.endMs): void {
    if (change.deadline !== null || change.outcome !== null) return;
    change.deadline = this.deadlines.add(endMs, () => this.abandon(change));
    addAbortListener(change.settings.signal, change.deadline.onDue);
  }

  private publish(change: Change): void {
    for (const { location, write } of change.writes) {
      const key = location.recordKey;
      const replaced = this.latest.get(key);
      if (replaced !== undefined) {
        assert(replaced.write.sequenceNumber < write.sequenceNumber, 'a sequence number goes back');
        change.replaced ??= new Map();
        change.replaced.set(key, replaced);
      }
      this.latest.set(key, { change, write });
      this.options.lockedReads.forget(key);
    }
  }

  /** Merges the open batches among a change's conflicts, or returns a new one if that would exceed a limit. */
  private batchFor(change: Change, conflicts: readonly Batch[]): Batch {
    const { writes, settings } = change;
    const open = conflicts.filter(({ state }) => state === 'open');
    let [itemCount, changeCount, ownBytes] = [0, 1, 0];
    for (const { location, write } of writes) {
      if (this.latest.get(location.recordKey)?.change.batch.state !== 'open') itemCount++;
      ownBytes += CHANGE_BYTES + (write.value?.length ?? 0);
    }
    let bytes = ownBytes;
    for (const other of open) {
      itemCount += other.itemCount;
      changeCount += other.changes.length;
      bytes += other.bytes;
    }
    // A watch receives all changes at once, with their old values, and must have room for them.
    const fits =
      itemCount <= GROUP_COUNT_MAX &&
      changeCount <= BATCH_CHANGE_COUNT_MAX &&
      bytes <= Math.min(BATCH_BYTES_MAX, this.options.watchBytesMax / 8);
    // Writes of single items need no intent, so they must not come to depend on its partition.
    const addsIntent =
      itemCount > 1 &&
      writes.length <= 1 &&
      open.every((other) => other.itemCount <= 1) &&
      !(
        this.acceptsIntent(change) && open.every(({ changes }) => changes.every(this.acceptsIntent))
      );
    const mayJoin =
      open.length > 0 &&
      fits &&
      !addsIntent &&
      conflicts.every(({ state }) => state !== 'in-doubt') &&
      open.every(({ changes }) => haveSameRoute(changes[0]!.settings, settings)) &&
      this.options.probe?.buggify('pipeline: seal a batch early') !== true;
    const batch = mayJoin ? open[0]! : new Batch();
    batch.itemCount = mayJoin ? itemCount : writes.length;
    batch.bytes = mayJoin ? bytes : ownBytes;
    if (mayJoin && open.length > 1) this.merge(batch, open.slice(1));
    return batch;
  }

  /** Without a shared intent, each of the transactions that queue at one key would wait for the previous one's fsyncs. */
  private readonly acceptsIntent = (change: Change): boolean => {
    const { isContended, isLinkedByRead, writes, settings } = change;
    const { isHealthy, intentPartition } = this.options;
    // Such a change probes the doubtful partitions first.
    if (isLinkedByRead) return true;
    if (!isContended || !isHealthy(intentPartition, settings)) return false;
    return writes.every(({ location }) => isHealthy(location.partition, settings));
  };

  private merge(batch: Batch, others: readonly Batch[]): void {
    this.options.probe?.sometimes('pipeline: batches are merged', true);
    for (const other of others) {
      other.state = 'failed';
      for (const change of other.callers) change.batch = batch;
      batch.changes = [...batch.changes, ...other.changes];
      other.changes = NONE;
      for (const earlier of other.predecessors) batch.follow(earlier);
      batch.dependents = [...(batch.dependents ?? NONE), ...(other.dependents ?? NONE)];
      batch.onSettled(() => other.wake());
    }
    batch.changes = batch.changes.toSorted((one, other) => one.order - other.order);
  }

  // --------------------------------------------------------------------------------- Committing

  private startIfReady(batch: Batch): void {
    const { afterMicrotasks } = this.options.time;
    if (!batch.isReady) return;
    if (batch.state === 'open' && afterMicrotasks !== undefined) {
      // The callers that the last commit has answered can then join this batch, instead of the one after it.
      const answered = Promise.resolve().then(afterMicrotasks);
      // The callbacks of their transactions first let each other run (`HostTime.pace`).
      const isPaced = batch.changes.at(-1)!.hasSuccessor !== null;
      void (isPaced ? answered.then(afterMicrotasks) : answered).then(() =>
        this.startOrDelay(batch),
      );
    } else this.startOrDelay(batch);
  }

  private startOrDelay(batch: Batch): void {
    const last = batch.changes.at(-1);
    if (batch.state !== 'open' || last!.hasSuccessor?.() !== true) return this.start(batch);
    const { nowMs } = this.options.time;
    batch.delay ??= this.deadlines.add(
      nowMs + Math.min(DELAY_MS_MAX, last!.settings.timeoutMs / 64),
      () => this.start(batch),
    );
    if (nowMs >= batch.delay.endMs) this.start(batch);
  }

  private start(batch: Batch): void {
    if (!batch.isReady || this.isClosed) return;
    this.deadlines.cancel(batch.delay);
    batch.state = 'writing';
    const settings = this.options.work.settingsFor(batch.settings);
    if (batch.changes.length === 1) this.timeOnlyChange(batch.changes[0]!, settings);
    run(
      this.store(batch, settings),
      (culprits) =>
        culprits === null ? this.onCommitted(batch) : this.withdraw([batch], culprits),
      (error) => this.onFailed(batch, error, settings),
    );
  }

  /** A commit that has the deadline of its only change reports the timeout itself, and names the cause. */
  private timeOnlyChange(change: Change, commit: TimedSettings): void {
    const { endMs, signal } = change.settings;
    this.stopTiming(change);
    if (commit.endMs !== endMs) this.startTiming(change);
    else if (signal !== null) this.startTiming(change, Number.POSITIVE_INFINITY);
  }

  /** Returns `null` if the batch has committed. Otherwise, it had no effect, and the returned changes must run alone. */
  private *store(batch: Batch, settings: TimedSettings): Steps<readonly Change[] | null> {
    const { tracker, committer, orderedReads, onSharedCommit } = this.options;
    const { changes } = batch;
    const isShared = changes.length > 1;
    if (isShared || changes[0]!.assumptions.length > 0) {
      const culprits = yield* this.awaitChecks(changes);
      if (culprits.length > 0) return culprits;
    }
    let each = isShared ? changes.flatMap(({ writes }) => writes) : changes[0]!.writes;
    if (each.length === 0) return null;
    if (!orderedReads.isEmpty) yield* this.passOrderedReads(each, settings);
    if (each.some(this.wantsOldValue)) each = yield* this.withOldValues(each, settings);
    const writes = isShared ? coalesce(each) : each;
    if (isShared) onSharedCommit?.(writes.length);
    batch.commit = tracker.begin(writes, each, settings.isBatched === true, changes);
    try {
      return (yield* committer.commit(batch.commit, writes, settings)) ? null : changes;
    } finally {
      if (batch.commit.state === 'writing') tracker.abort(batch.commit);
    }
  }

  /** Returns the changes whose assumptions are wrong, or whose probes have failed although they share a commit. */
  private *awaitChecks(changes: readonly Change[]): Steps<Change[]> {
    const isShared = changes.length > 1;
    const culprits: Change[] = [];
    for (const change of changes) {
      for (const check of [...change.assumptions, ...(isShared ? change.probes : NONE)]) {
        if (yield* check.join()) continue;
        culprits.push(change);
      }
    }
    const isForced =
      isShared && this.options.probe?.buggify('pipeline: fail the probe of a shared commit');
    return isForced && culprits.length === 0 ? [changes.at(-1)!] : culprits;
  }

  private *passOrderedReads(writes: readonly StagedWrite[], settings: TimedSettings): Steps<void> {
    for (const { location } of writes)
      yield* this.options.orderedReads.pass(location.recordKey, settings);
  }

  private withOldValues(
    writes: readonly StagedWrite[],
    settings: TimedSettings,
  ): Steps<StagedWrite[]> {
    return all(writes.map((written) => this.withOldValue(written, settings)));
  }

  /** Resolving an in-doubt write gives the old value a new sequence number, so it must precede the staging. */
  private readonly wantsOldValue = ({ location, before }: StagedWrite): boolean => {
    const { history, tracker, lockedReads } = this.options;
    return (
      before === null &&
      (history.wantsOldValue(location.recordKey) || tracker.needsOldValue(location.recordKey)) &&
      !lockedReads.mayRewrite(location)
    );
  };

  /**
   * The read gets half of the remaining time, so that the write can still succeed without it. While its partition is
   * unavailable, the write would gain nothing by going ahead, so the read continues almost until the deadline.
   */
  private *withOldValue(written: StagedWrite, settings: TimedSettings): Steps<StagedWrite> {
    const { lockedReads, time, isHealthy } = this.options;
    const { location } = written;
    if (written.before !== null) return written;
    for (const fraction of OLD_VALUE_FRACTIONS) {
      try {
        const endMs = time.nowMs + fraction * (settings.endMs - time.nowMs);
        return {
          ...written,
          before: yield* lockedReads.committed(location, { ...settings, endMs }),
        };
      } catch (error) {
        if (!isRingletError(error, 'RINGLET_TIMEOUT') || isHealthy(location.partition, settings))
          break;
      }
    }
    return written;
  }

  private onCommitted(batch: Batch): void {
    const { changes, commit } = batch;
    const successors = batch.successors ?? NONE;
    assert(batch.predecessors.length === 0, 'a batch commits before its predecessors');
    assert(batch.state === 'writing' || batch.state === 'in-doubt', 'a batch ends twice');
    this.options.probe?.sometimes(
      'pipeline: a shared commit in doubt is completed',
      batch.state === 'in-doubt' && changes.length > 1,
    );
    batch.state = 'committed';
    batch.successors = null;
    for (const change of changes) this.remove(change);
    // A waiting transaction may have locked an item while its write was staged, and could not prefetch it then.
    if (commit?.isCertain === true && commit.items.length <= GROUP_COUNT_MAX)
      for (const { location, write } of commit.items)
        this.options.lockedReads.retain(location, write);
    for (const next of successors) next.stopFollowing(batch);
    for (const observer of this.observers)
      for (const { location } of commit?.items ?? NONE) observer.onUnlocked(location.recordKey);
    // Reads that wait for this commit go ahead of the next one.
    batch.wake();
    for (const next of successors) this.startIfReady(next);
    for (const change of batch.callers) {
      const { settings, writes, entries } = change;
      if (settings.meter !== undefined && writes.length > 0) countWrites(settings, writes, entries);
      this.release(change);
      change.end('done');
    }
  }

  private remove(change: Change): void {
    const { writes, replaced } = change;
    // A dependent has never been staged.
    if (change.order > 0) this.changes.remove(change);
    if (change.ranges.size > 0) this.readers.delete(change);
    // Each write of a hot key would otherwise keep all of its predecessors in memory.
    change.replaced = null;
    for (const { location } of writes)
      if (this.latest.get(location.recordKey)?.change === change)
        this.latest.delete(location.recordKey);
    // The writes that a withdrawn change has replaced are the latest again, unless they have ended too.
    if (replaced === null || change.batch.state !== 'failed') return;
    for (const [key, item] of replaced)
      if (item.change.isRunning || item.change.batch.state === 'in-doubt')
        this.latest.set(key, item);
  }

  private release(change: Change): void {
    const { claimed } = change;
    this.stopTiming(change);
    change.claimed = null;
    if (claimed !== null) this.options.claims.release(claimed, change.batch.commit);
  }

  private stopTiming(change: Change): void {
    const { deadline, settings } = change;
    if (deadline === null) return;
    change.deadline = null;
    this.deadlines.cancel(deadline);
    removeAbortListener(settings.signal, deadline.onDue);
  }

  // ----------------------------------------------------------------------------------- Failures

  private onFailed(batch: Batch, error: unknown, { caller }: TimedSettings): void {
    const { changes, commit } = batch;
    const { probe } = this.options;
    // The changes of a shared commit would run again, which would hide the bug from the simulator.
    if (probe !== undefined && error instanceof AssertionError) throw error;
    if (commit?.state !== 'in-doubt') {
      this.withdraw([batch], changes, () => changes.length === 1 && changes[0]!.reject(error));
      return;
    }
    batch.state = 'in-doubt';
    this.options.tracker.afterEnd(commit, () =>
      commit.state === 'committed' ? this.onCommitted(batch) : this.withdraw([batch], NONE),
    );
    // A change without writes has had no effect, so it runs again instead of getting another caller's error.
    const readers = batch.callers.filter(
      ({ writes, outcome }) => writes.length === 0 && outcome === null,
    );
    const isShared = changes.length > 1;
    probe?.sometimes(
      'pipeline: a shared commit in doubt has successors',
      isShared && batch.successors !== null,
    );
    probe?.sometimes('pipeline: a commit in doubt has a reader', readers.length > 0);
    for (const { call } of readers) this.reruns.add(call);
    this.withdraw(batch.successors ?? NONE, NONE, () => {
      for (const change of batch.callers) {
        this.release(change);
        if (change.writes.length === 0) change.end('rerun');
        else change.reject(isShared ? sharedError(error, caller, change) : error);
      }
      batch.wake();
    });
  }

  /**
   * Removes batches that have stored nothing, together with all of their successors.
   *
   * @param report Rejects the callers that must not run again.
   */
  private withdraw(
    first: readonly Batch[],
    culprits: readonly Change[],
    report?: () => void,
  ): void {
    const batches = new Set(first);
    for (const { successors } of batches) for (const next of successors ?? NONE) batches.add(next);
    const pending = [...batches].filter(({ state }) => state !== 'failed');
    const changes = pending.flatMap((batch) => batch.callers).sort(byRank);
    this.options.probe?.sometimes(
      'pipeline: a batch is withdrawn with its successors',
      pending.length > first.length,
    );
    for (const batch of pending) {
      assert(
        (batch.commit?.state ?? 'failed') === 'failed',
        'a batch is withdrawn after it was sent',
      );
      batch.state = 'failed';
    }
    for (const change of changes) {
      this.remove(change);
      this.options.history.withdraw(change);
      this.options.onStaged?.(change, true);
      if (change.outcome === null) this.reruns.add(change.call);
    }
    for (const change of changes) this.release(change);
    report?.();
    const alone = new Set(culprits);
    for (const change of changes) change.end(alone.has(change) ? 'rerun-alone' : 'rerun');
    for (const batch of pending) batch.wake();
  }

  /** Detaches a caller whose signal is aborted or whose deadline has passed. */
  private abandon(change: Change): void {
    const { batch, writes, entries, settings } = change;
    const { time, requests } = this.options;
    this.stopTiming(change);
    if (entries.length > 0) requests.entryWindow.extendDeadline(settings);
    if (settings.signal?.aborted !== true && time.nowMs < settings.endMs)
      return this.startTiming(change);
    const isShared = batch.changes.length > 1 || batch.successors !== null || change.isSeen;
    this.options.probe?.sometimes('pipeline: a caller detaches from a shared commit', isShared);
    if (writes.length > 0 && batch.isWaiting && !isShared)
      this.withdraw([batch], NONE, () => change.reject(abandonedWaitError(settings, 'earlier')));
    else change.reject(abandonedWaitError(settings, writes.length > 0 ? 'write' : 'earlier'));
  }

  /** Withdraws the batches that have not started, and detaches the callers of all others. */
  close(): void {
    this.isClosed = true;
    const batches = [...new Set(this.changes.all().map(({ batch }) => batch))];
    this.withdraw(
      batches.filter(({ isWaiting }) => isWaiting),
      NONE,
    );
    for (const change of batches.flatMap(({ callers }) => callers)) {
      this.stopTiming(change);
      change.reject(interruptedError(change.settings, change.writes.length === 0));
    }
  }

  // ------------------------------------------------------------------------------------ Waiting

  /**
   * Waits until a change has committed, has been withdrawn or is in doubt.
   *
   * @throws {RingletError} Always definite.
   */
  *awaitChange({ batch }: Change, settings: TimedSettings): Steps<void> {
    if (batch.isRunning)
      yield* this.options.work.waitInTime(settings, (resume) => batch.onSettled(resume));
  }

  /** Works like {@link awaitChange} for the writes of a key so far. Returns the last one if it has committed. */
  *awaitKey(key: RecordKey, settings: TimedSettings): Steps<ItemWrite | null> {
    for (let staged = this.latest.get(key); staged !== undefined; staged = this.latest.get(key)) {
      const write = yield* this.awaitWrite(staged.change, key, settings);
      if (write !== null || staged.change.batch.state === 'in-doubt') return write;
    }
    return null;
  }

  /** Works like {@link awaitKey} for a read, which can ignore the writes behind the one that is in flight. */
  *awaitReadable(key: RecordKey, settings: TimedSettings): Steps<ItemWrite | null> {
    const sent = this.options.tracker.pendingItems.get(key)?.staged[0] as Change | undefined;
    return (
      (sent && (yield* this.awaitWrite(sent, key, settings))) ??
      (yield* this.awaitKey(key, settings))
    );
  }

  private *awaitWrite(
    change: Change,
    key: RecordKey,
    settings: TimedSettings,
  ): Steps<ItemWrite | null> {
    yield* this.awaitChange(change, settings);
    return change.batch.committedWriteOf(key);
  }
}

/** True if two changes have the same coordinator and write quorum. */
function haveSameRoute(one: TimedSettings, other: TimedSettings): boolean {
  return one.coordinatorId === other.coordinatorId && one.replication.w === other.replication.w;
}

/** Returns a change's own copy of the error of a shared commit, which names the operation `writer`. */
function sharedError(error: unknown, writer: string, { settings }: Change): unknown {
  if (!isRingletError(error)) return error;
  return reworded(error, problemOf(error).replace(callName(writer), callName(settings.caller)), {
    definite: false,
  });
}
