/**
 * Commits a change of several items atomically, using an intent record as a redo log. All writes
 * are first stored together in one record, the intent. That is the commit point: from then on, the
 * transaction is applied whatever fails. Each item is then written, and finally the intent is
 * removed or overwritten by the next one.
 *
 * The intent can also list new index entries (`carried-entries.ts`). They are sent together with it,
 * because an entry without its item is only stale. The transaction then takes two durable rounds.
 *
 * The next process replays the intents that a crashed process left behind. Replay is idempotent,
 * because each write has a sequence number and loses against newer writes. The exception is a removed
 * index entry whose tombstone has been garbage-collected, which a replay restores. Queries skip such a
 * stale entry. If its index has been dropped, nothing reads it, because index IDs are not reused.
 *
 * Invariants:
 *
 * 1. No item is written before the intent is stored. They cannot even share a commit: recovery
 *    resolves each item separately, so a commit that reached only one node could apply in part.
 * 2. An intent is removed or replaced only once all of its items are written.
 * 3. No item is written before the index entries of the intent are stored, even in a replay.
 */
import { assert } from '../../../core/base/assert.ts';
import { splitBySize } from '../../../core/base/lists.ts';
import { all, type Steps } from '../../../core/base/steps.ts';
import { encodeWrites } from '../../../core/clock/intent-writes.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { ItemLocation, LocatedWrite } from '../../contract/format/item.ts';
import { GROUP_COUNT_MAX } from '../../contract/format/transaction-limits.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';

export interface Intent {
  readonly location: ItemLocation;
  /** True if a majority of the replicas already has the intent. */
  readonly isStored: boolean;
  /** True if an earlier process left the intent behind, so its items may have newer writes. */
  readonly isReplayed: boolean;
  readonly sequenceNumber: number;
  /** The new index entries that may not be stored yet. */
  readonly entries: readonly LocatedWrite[];
  /** The writes of the items. */
  readonly writes: readonly LocatedWrite[];
}

export class Transaction {
  private readonly requests: ItemRequests;
  private readonly intent: Intent;
  private readonly onDone: (settings: TimedSettings) => void;
  /**
   * Whether the intent is stored: `no`, `maybe` or `yes`. The state is `done` once all items are
   * written.
   */
  private state: 'no' | 'maybe' | 'yes' | 'done';
  private areEntriesStored: boolean;
  /** The number of groups that are written. An attempt that times out thus still makes progress. */
  private writtenGroupCount = 0;

  /** @param onDone Called once, when all items are written. */
  constructor(requests: ItemRequests, intent: Intent, onDone: Transaction['onDone'] = () => {}) {
    this.requests = requests;
    this.intent = intent;
    this.onDone = onDone;
    this.state = intent.isStored ? 'yes' : 'no';
    this.areEntriesStored = intent.entries.length === 0;
  }

  /**
   * True if the intent is stored or may be. Otherwise the transaction has had no effect, and can be
   * abandoned.
   */
  get mayBeCommitted(): boolean {
    return this.state !== 'no';
  }

  /** True from the time when the intent and its index entries are stored until all items are written. */
  get isBeingApplied(): boolean {
    return this.state === 'yes' && this.areEntriesStored;
  }

  /**
   * Stores the intent and its index entries concurrently, unless they are already stored.
   * {@link complete} does this too.
   *
   * @param wrap Runs the step that stores the intent, and sees only the outcome of that step.
   * @throws The first error, once all writes have settled.
   */
  *begin(settings: TimedSettings, wrap?: (store: Steps<void>) => Steps<void>): Steps<void> {
    const steps: Steps<void>[] = [];
    if (this.state === 'no' || this.state === 'maybe') {
      const store = this.storeIntent(settings);
      steps.push(wrap?.(store) ?? store);
    }
    if (!this.areEntriesStored) steps.push(this.storeEntries(settings));
    yield* all(steps);
  }

  /** Applies the transaction, resuming wherever an earlier attempt stopped. */
  *complete(settings: TimedSettings): Steps<void> {
    if (this.state === 'done') return;
    yield* this.begin(settings);
    assert(this.isBeingApplied, 'an item is written before its intent and entries');
    const { writes, isReplayed } = this.intent;
    // If the writes overflowed the client's queue together, every attempt would fail.
    const groups = splitBySize(writes, ({ write }) => write.value?.length ?? 0, GROUP_COUNT_MAX);
    for (const group of groups.slice(this.writtenGroupCount)) {
      if (isReplayed) yield* all(group.map((located) => this.replay(located, settings)));
      else yield* this.requests.storeEach(group, settings);
      this.writtenGroupCount++;
    }
    this.state = 'done';
    this.onDone(settings);
  }

  /**
   * Replays one write from the intent of an earlier process's transaction. A corrupt item is
   * skipped: it may have had a newer value, and its error must not fail recovery and so make all
   * other items unavailable. Reads of that item report the corruption.
   */
  private *replay({ location, write }: LocatedWrite, settings: TimedSettings): Steps<void> {
    try {
      yield* this.requests.ensureStored(location, write, settings);
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    }
  }

  /** Unlike an item, a corrupt entry is overwritten in a replay, because its item may be written next. */
  private *storeEntries(settings: TimedSettings): Steps<void> {
    const { requests, intent } = this;
    yield* requests.writeEntries(intent.entries, settings, (group) =>
      requests.storeEach(group, settings),
    );
    this.areEntriesStored = true;
  }

  private *storeIntent(settings: TimedSettings): Steps<void> {
    const { location, sequenceNumber, entries, writes } = this.intent;
    const value = encodeWrites([...entries, ...writes]);
    const write = { sequenceNumber, value, expiresMs: NO_EXPIRY };
    try {
      yield* this.requests.store(location, write, settings);
    } catch (error) {
      if (isRingletError(error) && !error.definite) this.state = 'maybe';
      throw error;
    }
    this.state = 'yes';
  }
}
