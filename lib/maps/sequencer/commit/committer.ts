/**
 * Stores the writes of a batch (`pipeline.ts`), which the write tracker already lists as pending:
 *
 * 1. Store the new index entries. A small transaction normally leaves them to the next step
 *    (`carried-entries.ts`). A large one starts them in slices (`time-slices.ts`).
 * 2. Store a single item directly on a majority, or several as a transaction (`transaction.ts`).
 * 3. Report the commit to the write tracker, and remove the obsolete index entries in the background.
 *
 * Invariant: a write that may have been stored is either reported as committed, or recorded as an
 * unfinished change and reported when it is completed.
 */

import type { RecordKey } from '../../../core/base/address.ts';
import { callName } from '../../../core/base/check.ts';
import { all, runInBackground, type Steps, Task } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { TimeSlices } from '../../../core/base/time-slices.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { adviceOf, asDefinite, isRingletError, RingletError } from '../../../core/errors.ts';
import type { Probe } from '../../../core/runtime/actor.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { GROUP_COUNT_MAX } from '../../contract/format/transaction-limits.ts';
import type { EntryCleanup, ItemIndexes } from '../index/item-indexes.ts';
import type { AppliedIntents } from '../intents/applied-intents.ts';
import { CarriedEntries, type CarriedEntriesOptions } from '../intents/carried-entries.ts';
import type { IntentRecords } from '../intents/intent-records.ts';
import { Transaction } from '../intents/transaction.ts';
import type { UnfinishedChanges } from '../intents/unfinished-changes.ts';
import type { SequenceNumbers } from '../requests/sequence-numbers.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { Commit, WriteTracker } from '../tracking/write-tracker.ts';
import type { StagedWrite } from '../unique/unique-claims.ts';

interface CommitterOptions extends CarriedEntriesOptions {
  readonly time: StepTime;
  /** Acquires the locks of keys. The caller must {@link unlock} them. */
  readonly lock: (keys: readonly RecordKey[], settings: TimedSettings) => Steps<void>;
  readonly unlock: (keys: readonly RecordKey[]) => void;
  readonly sequenceNumbers: SequenceNumbers;
  readonly intents: IntentRecords;
  readonly appliedIntents: AppliedIntents;
  readonly unfinished: UnfinishedChanges;

  readonly itemIndexes: ItemIndexes;

  readonly tracker: WriteTracker;
  readonly probe?: Probe | undefined;
}

const NO_CLEANUPS: readonly EntryCleanup[] = [];

export class Committer {
  private readonly options: CommitterOptions;
  /** The number of writes that the running transactions have beyond one group each. */
  private deferredCount = 0;

  constructor(options: CommitterOptions) {
    this.options = options;
  }

  /** The number of unfinished writes that are in flight, or whose callers have given up. */
  get backlogCount(): number {
    return this.options.unfinished.size - this.deferredCount;
  }

  /**
   * Stores writes atomically. If the outcome is unknown, they are completed in the background. If the commit is still
   * `writing` afterward, nothing has taken effect, and the caller must abort it.
   *
   * @returns `false` if nothing took effect, because the item already has a higher sequence number. That happens
   * if the record of reserved numbers was lost. Later sequence numbers then exceed that one.
   */
  commit(commit: Commit, writes: readonly StagedWrite[], settings: TimedSettings): Steps<boolean> {
    return writes.length === 1
      ? this.storeItem(commit, writes, settings)
      : this.storeTransaction(commit, writes, settings);
  }

  /** Stores or carries the new index entries, and returns the functions that remove the obsolete ones. */
  private storeEntries(
    commit: Commit,
    writes: readonly StagedWrite[],
    carried: CarriedEntries | null,
    settings: TimedSettings,
  ): Steps<readonly EntryCleanup[]> {
    const { itemIndexes } = this.options;
    const steps: Steps<EntryCleanup>[] = [];
    for (const written of writes) {
      if (written.entries !== null)
        steps.push(itemIndexes.store(commit, written, written.entries, settings, carried));
    }
    return steps.length > GROUP_COUNT_MAX ? this.allInSlices(steps, settings) : all(steps);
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

  /** Lets the simulator leave a shared commit in doubt, which random faults rarely do. */
  private mayLoseResponse({ staged }: Commit): void {
    if (
      staged.length > 1 &&
      this.options.probe?.buggify('pipeline: lose the response of a shared commit') === true
    )
      throw new RingletError('RINGLET_TIMEOUT', 'The simulator has dropped a response', {
        definite: false,
      });
  }

  /** The entries stay pending until their slice runs, and a newer write of an entry wins against its removal. */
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
    writes: readonly StagedWrite[],
    settings: TimedSettings,
  ): Steps<boolean> {
    const { appliedIntents, requests, sequenceNumbers } = this.options;
    const { location, write, entries } = writes[0]!;
    const cleanups =
      entries === null ? NO_CLEANUPS : yield* this.storeEntries(commit, writes, null, settings);
    if (write.expiresMs !== NO_EXPIRY && appliedIntents.hasValueOf(location.recordKey))
      yield* appliedIntents.removeOf(location.recordKey, settings);
    let newest: number;
    try {
      newest = yield* requests.store(location, write, settings);
      this.mayLoseResponse(commit);
    } catch (error) {
      if (isRingletError(error) && !error.definite) this.completeLater(commit, cleanups);
      throw error;
    }
    if (newest > write.sequenceNumber) {
      sequenceNumbers.take(newest);
      return false;
    }
    this.finish(commit, cleanups, settings);
    return true;
  }

  private completeLater(commit: Commit, cleanups: readonly EntryCleanup[]): void {
    const { location, write } = commit.items[0]!;
    const complete = (settings: TimedSettings) => this.completeItem(commit, cleanups, settings);
    this.options.tracker.doubt(commit);
    this.options.unfinished.completeLater({ location, write, complete });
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
    writes: readonly StagedWrite[],
    settings: TimedSettings,
  ): Steps<true> {
    const { appliedIntents, intents, requests, sequenceNumbers, tracker, unfinished } =
      this.options;
    // A large transaction takes many rounds anyway.
    const mayCarry = writes.length <= GROUP_COUNT_MAX;
    const carried = mayCarry ? new CarriedEntries(this.options) : null;
    const cleanups = yield* this.storeEntries(commit, writes, carried, settings);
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
      entries: carried?.writes ?? [],
      writes,
    };
    const transaction = new Transaction(requests, intent, (settings) => {
      appliedIntents.add(record, writes);
      this.forget(commit);
      this.finish(commit, cleanups, settings);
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
      else if (this.options.probe !== undefined) yield* transaction.begin(settings);
      this.mayLoseResponse(commit);
      yield* complete(settings);
      return true;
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
