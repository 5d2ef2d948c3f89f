/**
 * The commit path, through which every change of an item is stored. The caller must hold the locks of
 * all items. A commit has these steps:
 *
 * 1. Wait for the retries that have reserved a range of an index (`reservations.ts`). Then lock and check the
 *    values that the writes add to unique indexes (`unique-claims.ts`).
 * 2. Tell the write tracker that the keys are pending (`write-tracker.ts`). While a snapshot is open, an
 *    unconditional write first reads the value that it replaces.
 * 3. Store the new index entries. A small transaction normally leaves them to the next step
 *    (`carried-entries.ts`). A large one computes them in slices (`time-slices.ts`).
 * 4. Wait for the validated transactions that have read these keys (`read-guards.ts`). Then store a single
 *    item directly on a majority, or several as a transaction (`transaction.ts`).
 * 5. Report the commit to the write tracker, and remove the obsolete index entries in the background.
 *
 * Invariant: a write that may have been stored is either reported as committed, or recorded as an
 * unfinished change and reported when it is completed.
 */

import type { RecordKey } from '../../core/base/address.ts';
import { callName } from '../../core/base/check.ts';
import { mapList } from '../../core/base/map-list.ts';
import { all, runInBackground, type Steps, Task } from '../../core/base/steps.ts';
import type { StepTime } from '../../core/base/time.ts';
import { TimeSlices } from '../../core/base/time-slices.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { adviceOf, asDefinite, isRingletError, RingletError } from '../../core/errors.ts';
import type { ItemLocation, LocatedWrite } from '../../map-contract/format/item.ts';
import { RangeSet, rangeOfKey } from '../../map-contract/format/range-set.ts';
import { GROUP_COUNT_MAX } from '../../map-contract/format/transaction-limits.ts';
import type { IndexDefinitions } from '../index/index-definitions.ts';
import type { EntryChange, EntryCleanup, ItemIndexes } from '../index/item-indexes.ts';
import type { AppliedIntents } from '../intents/applied-intents.ts';
import { CarriedEntries, type CarriedEntriesOptions } from '../intents/carried-entries.ts';
import type { IntentRecords } from '../intents/intent-records.ts';
import { Transaction } from '../intents/transaction.ts';
import type { UnfinishedChanges } from '../intents/unfinished-changes.ts';
import type { LockedReads } from '../reads/locked-reads.ts';
import type { TimedSettings } from '../requests/item-requests.ts';
import type { SequenceNumbers } from '../requests/sequence-numbers.ts';
import type { WriteHistory } from '../tracking/write-history.ts';
import {
  ABSENT_MS,
  type Commit,
  type WriteTracker,
  type WrittenItem,
} from '../tracking/write-tracker.ts';
import type { ClaimedWrites, StagedWrite, UniqueClaims } from '../unique/unique-claims.ts';
import { countWrites } from './counted-writes.ts';
import { ReadGuards } from './read-guards.ts';
import type { Reservations } from './reservations.ts';

/** The additions to the commit of several changes. */
export interface Combination {
  /** The changes that the writes combine, in order. */
  readonly changes: readonly WrittenItem[];
  /** Runs the step that stores the index entries. It returns false to abandon the commit. */
  prepare(storeEntries: Steps<void>): Steps<boolean>;
}

interface CommitterOptions extends CarriedEntriesOptions {
  readonly time: StepTime;
  /** Acquires the locks of keys. The caller must {@link unlock} them. */
  readonly lock: (keys: readonly RecordKey[], settings: TimedSettings) => Steps<void>;
  readonly unlock: (keys: readonly RecordKey[]) => void;
  readonly sequenceNumbers: SequenceNumbers;
  readonly intents: IntentRecords;
  readonly appliedIntents: AppliedIntents;
  readonly unfinished: UnfinishedChanges;
  readonly indexes: IndexDefinitions;
  readonly itemIndexes: ItemIndexes;
  readonly claims: UniqueClaims;
  readonly tracker: WriteTracker;
  readonly history: WriteHistory;
  readonly reservations: Reservations;
  readonly lockedReads: Pick<LockedReads, 'current'>;
}

export class Committer {
  private readonly options: CommitterOptions;
  /** The number of writes that the running transactions have beyond one group each. */
  private deferredCount = 0;
  private readonly guards: ReadGuards;

  constructor(options: CommitterOptions) {
    this.options = options;
    this.guards = new ReadGuards(options.tracker, options.time);
  }

  /** The number of unfinished writes that are in flight, or whose callers have given up. */
  get backlogCount(): number {
    return this.options.unfinished.size - this.deferredCount;
  }

  /**
   * Stores writes atomically. If the outcome is unknown, they are completed in the background.
   *
   * @param validate Validates a transaction with a snapshot, and returns what it has read.
   * @param lockedKeys The keys that the changes have read or written under their locks.
   * @returns `false` if nothing took effect. Either the combination has given up, or an item already
   * has a higher sequence number. That happens if the check of unique values has deleted an expired item,
   * or if the record of reserved numbers was lost. Later sequence numbers then exceed that one.
   */
  *commit(
    staged: readonly StagedWrite[],
    settings: TimedSettings,
    combination?: Combination,
    validate: ((entries: readonly RecordKey[]) => RangeSet | null) | null = null,
    lockedKeys: Iterable<RecordKey> = [],
  ): Steps<boolean> {
    const { indexes, reservations } = this.options;
    let known = staged.some(this.wantsOldValue)
      ? yield* all(staged.map((one) => this.withOldValue(one, settings)))
      : staged;
    const entries: RecordKey[] = [];
    const keys = indexes.isEmpty ? null : mapList(known, ({ location }) => location.recordKey);
    if (keys !== null && !reservations.isEmpty && keys.length <= GROUP_COUNT_MAX) {
      known = yield* all(known.map((one) => this.withEntries(one, entries, settings)));
      if (validate === null)
        yield* reservations.passEntries(entries, [...keys, ...lockedKeys], settings);
    }
    const passage = keys && reservations.beginPassage(keys);
    try {
      return yield* this.store(
        known,
        settings,
        combination,
        validate && (() => validate(entries)),
        lockedKeys,
      );
    } finally {
      if (passage !== null) reservations.endPassage(passage);
    }
  }

  /** Computes the index entries that a write changes, and adds their keys to `changed`. */
  private *withEntries(
    staged: StagedWrite,
    changed: RecordKey[],
    settings: TimedSettings,
  ): Steps<StagedWrite> {
    const { indexes, itemIndexes } = this.options;
    const { location, before, write, entries: given } = staged;
    const map = indexes.of(location.recordKey);
    if (given === null || map === null) return staged;
    const entries =
      typeof given === 'function'
        ? yield* itemIndexes.compare(map, location, before, write, given, settings)
        : given;
    for (const { entry } of itemIndexes.changedEntries(
      entries,
      location,
      before?.expiresMs ?? ABSENT_MS,
      write.expiresMs,
    ))
      changed.push(entry.recordKey);
    return { ...staged, entries };
  }

  private *store(
    known: readonly StagedWrite[],
    settings: TimedSettings,
    combination: Combination | undefined,
    validate: (() => RangeSet | null) | null,
    lockedKeys: Iterable<RecordKey>,
  ): Steps<boolean> {
    const { tracker, indexes, claims } = this.options;
    const mayClaim = !indexes.isEmpty && known.some(claims.concerns);
    const claimed = mayClaim ? yield* this.claim(known, lockedKeys, validate, settings) : null;
    if (mayClaim && claimed === null) return false;
    const writes = claimed?.writes ?? known;
    let reads: RangeSet | null;
    try {
      reads = validate?.() ?? null;
    } catch (error) {
      if (claimed !== null) claims.release(claimed, null);
      throw error;
    }
    const commit = tracker.begin(writes, combination?.changes, settings.isBatched === true);
    if (reads !== null) this.guards.add(commit, reads);
    const cleanups: EntryCleanup[] = [];
    // A large transaction takes many rounds anyway.
    const mayCarry = writes.length > 1 && writes.length <= GROUP_COUNT_MAX;
    const carried = mayCarry ? new CarriedEntries(this.options) : null;
    try {
      if (combination !== undefined || !indexes.isEmpty) {
        const store = this.storeEntries(commit, writes, cleanups, carried, settings);
        if (combination === undefined) yield* store;
        else if (!(yield* combination.prepare(store))) return false;
      }
      if (!this.guards.isEmpty) yield* this.guards.pass(commit, settings);
      if (writes.length === 1) return yield* this.storeItem(commit, cleanups, settings);
      yield* this.storeTransaction(commit, carried?.writes ?? [], cleanups, settings);
      return true;
    } finally {
      // A combined write counts its changes itself, and the removal of an expired item belongs to no call.
      if (
        settings.meter !== undefined &&
        commit.state === 'committed' &&
        !combination &&
        writes[0]!.entries !== null
      )
        countWrites(settings, writes, commit.entries);
      if (commit.state === 'writing') tracker.abort(commit);
      // The caller now releases its locks, which have protected the keys that it has only read.
      else if (commit.state === 'in-doubt' && reads === null) {
        const locked = new RangeSet(Array.from(lockedKeys, rangeOfKey));
        if (locked.size > writes.length) this.guards.add(commit, locked);
      }
      if (claimed !== null) claims.release(claimed, commit);
    }
  }

  /** Counts the work of one change of a combined write. */
  countCombined(
    writes: readonly (WrittenItem & { readonly entries: EntryChange | null })[],
    settings: TimedSettings,
  ): void {
    if (settings.meter === undefined) return;
    const { itemIndexes } = this.options;
    const entries = writes.flatMap(({ entries, location, before, write }) =>
      entries === null
        ? []
        : itemIndexes.changedEntries(
            entries,
            location,
            before?.expiresMs ?? ABSENT_MS,
            write.expiresMs,
          ),
    );
    countWrites(settings, writes, entries);
  }

  private *claim(
    writes: readonly StagedWrite[],
    lockedKeys: Iterable<RecordKey>,
    validate: (() => unknown) | null,
    settings: TimedSettings,
  ): Steps<ClaimedWrites | null> {
    try {
      return yield* this.options.claims.acquire(writes, lockedKeys, settings);
    } catch (error) {
      // A transaction that saw the value as free must run again, because it may then decide otherwise.
      if (isRingletError(error, 'RINGLET_UNIQUE_VIOLATION')) validate?.();
      throw error;
    }
  }

  private readonly wantsOldValue = ({ location, before }: StagedWrite): boolean =>
    before === null && this.options.history.wantsOldValue(location.recordKey);

  /** The read gets half of the remaining time, so that the write can still succeed without it. */
  private *withOldValue(staged: StagedWrite, settings: TimedSettings): Steps<StagedWrite> {
    const { lockedReads, time } = this.options;
    if (staged.before !== null) return staged;
    try {
      const endMs = (time.nowMs + settings.endMs) / 2;
      const before = yield* lockedReads.current(staged.location, { ...settings, endMs });
      return { ...staged, before };
    } catch {
      return staged;
    }
  }

  /** Stores or carries the new index entries, and collects the functions that remove the obsolete ones. */
  private *storeEntries(
    commit: Commit,
    writes: readonly StagedWrite[],
    cleanups: EntryCleanup[],
    carried: CarriedEntries | null,
    settings: TimedSettings,
  ): Steps<void> {
    const { indexes, itemIndexes } = this.options;
    const steps: Steps<EntryCleanup>[] = [];
    for (const written of writes) {
      const { entries, location } = written;
      if (entries === null) continue;
      if (typeof entries !== 'function')
        steps.push(itemIndexes.store(commit, written, entries, settings, carried));
      else if (indexes.of(location.recordKey) !== null)
        steps.push(itemIndexes.add(commit, written, entries, settings, carried));
    }
    const stored = steps.length > GROUP_COUNT_MAX ? this.allInSlices(steps, settings) : all(steps);
    for (const cleanup of yield* stored) cleanups.push(cleanup);
  }

  /** Works like {@link all}, but yields to the event loop while it starts the steps. */
  private *allInSlices(
    steps: readonly Steps<EntryCleanup>[],
    settings: TimedSettings,
  ): Steps<EntryCleanup[]> {
    const { time, requests } = this.options;
    const started: Steps<EntryCleanup>[] = [];
    const slices = new TimeSlices(time);
    for (const step of steps) {
      if (!slices.admit()) yield* slices.pause();
      // If the steps waited for room themselves, the window would resume thousands of them at once.
      if (requests.entryWindow.isFull) {
        try {
          yield* requests.entryWindow.awaitRoom(settings);
        } catch (error) {
          yield* all(started);
          throw error;
        }
      }
      started.push(new Task(step).join());
    }
    return yield* all(started);
  }

  private finish(commit: Commit, cleanups: readonly EntryCleanup[], settings: TimedSettings): void {
    this.options.tracker.commit(commit);
    if (cleanups.length > GROUP_COUNT_MAX)
      runInBackground(this.cleanUpInSlices(cleanups, settings));
    else for (const cleanup of cleanups) cleanup(settings);
  }

  /** The entries stay pending until their turn, and a newer write of an entry wins against its removal. */
  private *cleanUpInSlices(
    cleanups: readonly EntryCleanup[],
    settings: TimedSettings,
  ): Steps<void> {
    const slices = new TimeSlices(this.options.time);
    for (const cleanup of cleanups) {
      if (!slices.admit()) yield* slices.pause();
      cleanup(settings);
    }
  }

  // -------------------------------------------------------------------------------- Single items

  private *storeItem(
    commit: Commit,
    cleanups: readonly EntryCleanup[],
    settings: TimedSettings,
  ): Steps<boolean> {
    const { appliedIntents, requests, sequenceNumbers, tracker, unfinished } = this.options;
    const { location, write } = commit.items[0]!;
    if (write.expiresMs !== NO_EXPIRY && appliedIntents.hasValueOf(location.recordKey))
      yield* appliedIntents.removeOf(location.recordKey, settings);
    let newest: number;
    try {
      newest = yield* requests.store(location, write, settings);
    } catch (error) {
      if (isRingletError(error) && !error.definite) {
        tracker.doubt(commit);
        const complete = (settings: TimedSettings) => this.completeItem(commit, cleanups, settings);
        unfinished.completeLater({ location, write, complete });
      }
      throw error;
    }
    if (newest > write.sequenceNumber) {
      sequenceNumbers.take(newest);
      return false;
    }
    this.finish(commit, cleanups, settings);
    return true;
  }

  /** Completes a write whose outcome is unknown. */
  private *completeItem(
    commit: Commit,
    cleanups: readonly EntryCleanup[],
    settings: TimedSettings,
  ): Steps<void> {
    const { location, write } = commit.items[0]!;
    const newest = yield* this.options.requests.store(location, write, settings);
    // If the item has a newer write, its entries are not obsolete.
    if (newest > write.sequenceNumber) this.options.tracker.abort(commit);
    else this.finish(commit, cleanups, settings);
  }

  // -------------------------------------------------------------------------------- Transactions

  private *storeTransaction(
    commit: Commit,
    entries: readonly LocatedWrite[],
    cleanups: readonly EntryCleanup[],
    settings: TimedSettings,
  ): Steps<void> {
    const { appliedIntents, intents, requests, sequenceNumbers, tracker, unfinished } =
      this.options;
    const writes = commit.items;
    const expiringKeys: RecordKey[] = [];
    for (const { location, write } of writes) {
      if (write.expiresMs !== NO_EXPIRY) expiringKeys.push(location.recordKey);
    }
    const replaced = yield* appliedIntents.take(expiringKeys, settings);
    const record = replaced?.location ?? intents.allocate();
    // The transaction's intent cannot reuse the sequence number of its items. Another write to the
    // intent's record may have used a higher number while the index entries were being stored.
    const sequenceNumber = sequenceNumbers.take(0);
    const intent = {
      location: record,
      isStored: false,
      isReplayed: false,
      sequenceNumber,
      entries,
      writes,
    };
    const transaction = new Transaction(requests, intent, (settings) => {
      appliedIntents.add(record, writes);
      this.finish(commit, cleanups, settings);
      this.forget(commit);
    });
    const complete = (settings: TimedSettings) =>
      this.applyTransaction(transaction, record, settings);
    // The items are registered as unfinished, so that any caller that accesses one of them
    // completes the entire transaction first.
    for (const { location, write } of writes) {
      unfinished.set(location.recordKey, { location, write, transaction, complete });
    }
    const deferredCount = Math.max(0, writes.length - GROUP_COUNT_MAX);
    this.deferredCount += deferredCount;
    try {
      if (replaced !== undefined)
        yield* transaction.begin(settings, (store) => appliedIntents.replace(replaced, store));
      yield* complete(settings);
    } catch (error) {
      if (transaction.mayBeCommitted) {
        tracker.doubt(commit);
        unfinished.finishLater();
        throw asIndefinite(error, settings);
      }
      this.forget(commit);
      // The outcome of an index entry may be unknown, but it has no effect without the intent.
      throw asDefinite(error);
    } finally {
      this.deferredCount -= deferredCount;
    }
  }

  private forget({ items }: Commit): void {
    for (const { location } of items) this.options.unfinished.delete(location.recordKey);
  }

  private *applyTransaction(
    transaction: Transaction,
    { recordKey }: ItemLocation,
    settings: TimedSettings,
  ): Steps<void> {
    // Only one caller at a time may apply a transaction. Otherwise the slower one could rewrite
    // items that others have since changed and deleted.
    const keys = [recordKey];
    yield* this.options.lock(keys, settings);
    try {
      yield* transaction.complete(settings);
    } finally {
      this.options.unlock(keys);
    }
  }
}

/**
 * Makes an error indefinite, because a transaction whose intent may be stored will still be applied
 * later.
 */
function asIndefinite(error: unknown, { caller }: TimedSettings): unknown {
  if (!isRingletError(error) || !error.definite) return error;
  const problem = `${callName(caller)}: the transaction could not be completed in time, and will be completed in the background`;
  return new RingletError('RINGLET_TIMEOUT', problem, { cause: error, advice: adviceOf(error) });
}
