/**
 * Decides whether an item has a value of a unique index. The caller holds the lock of that value, so no
 * write that starts meanwhile can give it to the item.
 *
 * Invariant: a value counts as free only if the item cannot get it back without another claim. Any write of
 * the item whose outcome is unknown is therefore resolved first. An expired item is deleted, because it
 * would return if the clock were set back.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { type Backoff, backoffMs } from '../../../core/base/backoff.ts';
import type { KeyQueue } from '../../../core/base/key-queue.ts';
import { all, awaited, type Steps, sleep } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { isValueError } from '../../contract/format/index-failure.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { type FoundItem, hasExpired, type ItemValue } from '../../contract/format/item.ts';
import { hasUniqueIndex } from '../../contract/format/map-index.ts';
import type { Indexer } from '../../contract/format/value-indexer.ts';
import type { IndexDefinitions } from '../index/index-definitions.ts';
import type { LockedReads } from '../reads/locked-reads.ts';
import type { InDoubtWrites } from '../recovery/in-doubt-writes.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import { abandonedWaitError } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import { awaitCommits } from '../tracking/pending-commits.ts';
import type { WriteTracker, WrittenItem } from '../tracking/write-tracker.ts';

/** The encoded values to look for in the index with this ID, and the indexer that decodes items. */
export interface ValueProbe {
  readonly id: number;
  readonly values: string;
  readonly indexer: Indexer;
}

interface Examination {
  /** False if the item had no expiry time while it had the value. */
  readonly mayExpire: boolean;
  /** True if the caller holds the item's lock. */
  readonly isLocked: boolean;
  /** True to report an item that another writer has locked as `busy`, even if it has the value. */
  readonly isPatient: boolean;
}

/** An item is `busy` if the answer needs its lock, which another writer holds. */
type Verdict = 'holds' | 'free' | 'busy';

interface ValueHoldersOptions {
  readonly time: StepTime;
  readonly queue: KeyQueue;
  /** Takes the lock of a key from a change that is still queued, possibly behind the caller. */
  readonly borrow: (key: RecordKey) => boolean;
  readonly requests: ItemRequests;
  readonly tracker: WriteTracker;
  readonly indexes: IndexDefinitions;
  readonly lockedReads: LockedReads;
  /** Waits for the staged writes of a key. Returns `null` if it has none. */
  readonly awaitStaged: (key: RecordKey, settings: TimedSettings) => Steps<unknown> | null;
  readonly inDoubtWrites: Pick<InDoubtWrites, 'isResolved' | 'isSuperseding'>;
  /** Deletes a locked item that has expired. */
  readonly deleteExpired: (
    location: ItemLocation,
    found: FoundItem,
    settings: TimedSettings,
  ) => Steps<unknown>;
}

const BACKOFF: Backoff = { firstMs: 1, maxMs: 50 };

export class ValueHolders {
  private readonly options: ValueHoldersOptions;

  constructor(options: ValueHoldersOptions) {
    this.options = options;
  }

  /** Examines an item without ever waiting for its lock. */
  *examine(
    location: ItemLocation,
    probe: ValueProbe,
    { mayExpire, isLocked, isPatient }: Examination,
    settings: TimedSettings,
  ): Steps<Verdict> {
    const { queue, borrow, lockedReads } = this.options;
    const keys = isLocked ? [] : [location.recordKey];
    if (!queue.tryAcquire(keys)) {
      if (isPatient) return 'busy';
      yield* this.options.awaitStaged(location.recordKey, settings) ?? all([]);
      const verdict = yield* this.examineBusy(location, probe, mayExpire, settings);
      if (verdict !== 'busy' || !borrow(location.recordKey)) return verdict;
    }
    try {
      const found = yield* lockedReads.current(location, settings);
      return (yield* this.holds(location, found, probe, settings, mayExpire)) ? 'holds' : 'free';
    } finally {
      queue.release(keys);
    }
  }

  /** Returns true if a locked item is live and has the values. */
  *holds(
    location: ItemLocation,
    found: FoundItem,
    probe: ValueProbe,
    settings: TimedSettings,
    mayExpire = true,
  ): Steps<boolean> {
    const { requests, deleteExpired } = this.options;
    if (this.mayReturn(found, mayExpire)) {
      yield* deleteExpired(location, found, settings);
      return false;
    }
    yield* requests.writeBack(location, found, settings);
    return yield* this.hasValues(location.recordKey, found, probe);
  }

  /**
   * Deletes the expired items that a commit is about to replace, so that other commits can reuse their
   * values without these locks. Returns false if there are none.
   */
  *deleteReplaced(writes: readonly WrittenItem[], settings: TimedSettings): Steps<boolean> {
    const { indexes, deleteExpired } = this.options;
    let hasDeleted = false;
    for (const { location, before, seenMs } of writes) {
      if (before === null || !hasExpired(before, seenMs)) continue;
      const map = indexes.of(location.recordKey);
      if (map === null || !hasUniqueIndex(map)) continue;
      // The expired value is not durable yet, so the caller must first wait for it.
      if (this.options.awaitStaged(location.recordKey, settings) !== null) return true;
      yield* deleteExpired(location, before, settings);
      hasDeleted = true;
    }
    return hasDeleted;
  }

  /**
   * Resolves the in-doubt writes of an earlier process for a search of the map. It never waits in the queue of the
   * item's lock, whose holder may be waiting for that search.
   */
  *resolve(location: ItemLocation, settings: TimedSettings): Steps<void> {
    const { queue, borrow, requests, lockedReads, inDoubtWrites, time } = this.options;
    const keys = [location.recordKey];
    for (let retryCount = 0; !inDoubtWrites.isResolved(location); retryCount++) {
      if (queue.tryAcquire(keys) || borrow(location.recordKey)) {
        try {
          yield* lockedReads.current(location, settings);
          return;
        } finally {
          queue.release(keys);
        }
      }
      if (inDoubtWrites.isSuperseding(yield* requests.read(location, settings))) return;
      if (time.nowMs >= settings.endMs) throw abandonedWaitError(settings, 'recovery');
      yield* sleep(time, backoffMs(BACKOFF, retryCount));
    }
  }

  /** Examines an item that another writer has locked, so that a hot item does not starve the caller. */
  private *examineBusy(
    location: ItemLocation,
    probe: ValueProbe,
    mayExpire: boolean,
    settings: TimedSettings,
  ): Steps<Verdict> {
    const { requests, tracker, time, inDoubtWrites } = this.options;
    const { recordKey } = location;
    const isResolved = inDoubtWrites.isResolved(location);
    const isInDoubt = tracker.pendingItems.get(recordKey)?.state === 'in-doubt';
    const found = yield* requests.read(location, settings);
    if (!isResolved && !inDoubtWrites.isSuperseding(found)) return 'busy';
    if (!found.isOnMajority || this.mayReturn(found, mayExpire)) return 'busy';
    if (yield* this.hasValues(recordKey, found, probe)) return 'holds';
    if (isInDoubt) return 'busy';
    // The read may have seen a write that frees the value, and that write must commit first.
    const pending = tracker.pendingItems.get(recordKey);
    if (pending === undefined) return 'free';
    return (yield* awaitCommits(tracker, time, [pending], settings.endMs)) ? 'free' : 'busy';
  }

  /**
   * True if an item is absent only because of its expiry. An interrupted garbage collection can leave an
   * expired item on one replica, so an item without a record counts too.
   */
  private mayReturn({ value, expiresMs, sequenceNumber }: FoundItem, mayExpire: boolean): boolean {
    if (value === null) return sequenceNumber === 0 && mayExpire;
    return expiresMs <= this.options.time.wallMs;
  }

  /** Returns true if an item's value has the entry of a probe, whether or not it has expired. */
  *hasValues(key: RecordKey, { value }: ItemValue, probe: ValueProbe): Steps<boolean> {
    const index = this.options.indexes.of(key)?.indexes.find(({ id }) => id === probe.id);
    if (value === null || index === undefined) return false;
    try {
      const read = probe.indexer(value, [index]);
      const entries = read instanceof Promise ? yield* awaited(read) : read;
      return entries?.[0]?.includes(probe.values) === true;
    } catch (error) {
      // An item that the index cannot store has no entries in it.
      if (isValueError(error)) return false;
      throw error;
    }
  }
}
