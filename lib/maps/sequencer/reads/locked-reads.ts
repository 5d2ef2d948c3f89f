/**
 * Reads the items on which a change depends. The caller must hold their locks.
 *
 * Invariants:
 *
 * 1. An earlier write whose outcome is unknown is completed before its item is returned.
 * 2. While a fault or an observer rules out the cache for gets, a change uses only the row of the item's last
 *    write, and only once. A repeated change that writes nothing therefore cannot hide the fault.
 * 3. The state of a locked item, or its read in flight, is retained for the waiters to which the lock passes. It is
 *    dropped when a write of the key is staged, after a possible data loss, and once the key is unlocked and the
 *    read has ended.
 */

import type { Client } from '../../../client/client.ts';
import { isIndexKey, type RecordKey } from '../../../core/base/address.ts';
import { copyBytes } from '../../../core/base/bytes.ts';
import { InFlightMap } from '../../../core/base/in-flight-map.ts';
import type { KeyQueue } from '../../../core/base/key-queue.ts';
import { all, type Steps } from '../../../core/base/steps.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { asDefinite, isRingletError } from '../../../core/errors.ts';
import type { ItemLocation, ItemWrite } from '../../contract/format/item.ts';
import { type FoundItem, itemAt } from '../../contract/format/item.ts';
import { GROUP_COUNT_MAX, type MemoryLimit } from '../../contract/format/transaction-limits.ts';
import type { RowCache } from '../cache/row-cache.ts';
import type { UnfinishedChanges } from '../intents/unfinished-changes.ts';
import type { InDoubtWrites } from '../recovery/in-doubt-writes.ts';
import { readInGroups } from '../requests/grouped-reads.ts';
import type { ItemRequests } from '../requests/item-requests.ts';
import { SharedTask, type SharedWork } from '../requests/shared-work.ts';
import type { TimedSettings } from '../requests/timed-settings.ts';
import type { WriteTracker } from '../tracking/write-tracker.ts';

interface LockedReadsOptions {
  readonly time: StepTime;
  readonly limits: MemoryLimit;
  readonly queue: KeyQueue;
  readonly tracker: WriteTracker;
  readonly work: SharedWork;
  readonly requests: ItemRequests;
  readonly client: Partial<Pick<Client, 'mayRecall' | 'isObserved'>>;
  readonly rows: RowCache;
  /** True if a write of a key is staged or in doubt. */
  readonly isStaged: (key: RecordKey) => boolean;
  /** Waits for the staged writes of a key (`pipeline.ts`). Returns `null` if it has none. */
  readonly awaitStaged: (key: RecordKey, settings: TimedSettings) => Steps<unknown> | null;
  readonly unfinished: UnfinishedChanges;
  readonly inDoubtWrites: InDoubtWrites;
}

interface Retained {
  readonly read: SharedTask<FoundItem>;
  readonly lossCount: number;
}

export class LockedReads {
  private readonly options: LockedReadsOptions;
  private readonly retained = new InFlightMap<RecordKey, Retained>();

  constructor(options: LockedReadsOptions) {
    this.options = options;
    options.queue.observe({
      onLocked: () => {},
      onUnlocked: (key) => this.onUnlocked(key as RecordKey),
    });
  }

  /** Returns a locked item from the cache, or `null` if {@link current} must read it. */
  cached(location: ItemLocation, settings: TimedSettings): FoundItem | null {
    const lookup = this.mayUseReads(location, settings) ? 'change' : 'take';
    const found = this.options.rows.get(location.recordKey, lookup);
    if (found === null) return null;
    settings.meter?.addCacheHits(1);
    if (lookup === 'take') this.retain(location, found);
    return found;
  }

  /**
   * Starts reading an item for a change that waits for its lock. No write of it may be staged, unfinished or in
   * doubt. Returns false if no read is needed.
   */
  prefetch(location: ItemLocation, settings: TimedSettings): boolean {
    const { queue, rows, work } = this.options;
    const key = location.recordKey;
    const lookup = this.mayUseReads(location, settings) ? 'change' : 'written';
    if (!queue.isLocked(key) || this.retainedOf(key) || rows.get(key, lookup) !== null)
      return false;
    this.share(location, this.readAndFill(location, work.settingsFor(settings)));
    return true;
  }

  /** Retains a write that a majority holds, if its item is locked and has no staged write. */
  retain(location: ItemLocation, { sequenceNumber, value, expiresMs }: ItemWrite): void {
    const { queue, isStaged } = this.options;
    if (queue.isLocked(location.recordKey) && !isStaged(location.recordKey))
      this.share(location, known(copyOf({ sequenceNumber, value, expiresMs, isOnMajority: true })));
  }

  forget(key: RecordKey): void {
    if (this.retained.size > 0) this.retained.delete(key);
  }

  /** A read in flight stays, because each of the next holders may have too little time for a read of its own. */
  private onUnlocked(key: RecordKey): void {
    if (this.retained.size > 0 && this.retained.get(key)?.read.outcome !== null) this.forget(key);
  }

  private share({ recordKey }: ItemLocation, steps: Steps<FoundItem>): SharedTask<FoundItem> {
    const { lossCount } = this.options.tracker;
    const read = new SharedTask(steps);
    if (read.outcome === null)
      read.onEnd(() => this.options.queue.isLocked(recordKey) || this.onUnlocked(recordKey));
    // Index entries are written without their locks.
    if (!isIndexKey(recordKey)) this.retained.set(recordKey, { read, lossCount });
    return read;
  }

  private retainedOf(key: RecordKey): SharedTask<FoundItem> | undefined {
    const { tracker } = this.options;
    const retained = this.retained.get(key);
    if (retained === undefined) return undefined;
    const { outcome } = retained.read;
    tracker.checkLosses();
    const isValid =
      retained.lossCount === tracker.lossCount &&
      (outcome === null ||
        ('result' in outcome &&
          (outcome.result.value === null || !tracker.mayBeCollected(outcome.result.expiresMs))));
    return isValid ? retained.read : undefined;
  }

  private mayUseReads({ partition }: ItemLocation, settings: TimedSettings): boolean {
    const { client } = this.options;
    return client.isObserved === false && client.mayRecall?.(partition, settings) === true;
  }

  /**
   * Returns the current state of a locked item, after resolving any unfinished or in-doubt write to
   * it.
   *
   * @param isBatched True if the read may share its messages with others. Unlike `settings.isBatched`, which marks a
   * bulk operation, it affects neither the cache nor the priority of writes.
   */
  *current(location: ItemLocation, settings: TimedSettings, isBatched = false): Steps<FoundItem> {
    const { awaitStaged, work } = this.options;
    const key = location.recordKey;
    const staged = awaitStaged(key, settings);
    if (staged !== null) yield* staged;
    const cached = this.cached(location, settings);
    if (cached !== null) return cached;
    const resolved = this.retainedOf(key) ? null : yield* this.resolve(location, settings);
    if (resolved !== null) this.retain(location, resolved);
    const start = (own: TimedSettings) =>
      this.share(location, this.readAndFill(location, own, isBatched));
    return copyOf(resolved ?? (yield* work.join(this.retainedOf(key), start, settings, 'read')));
  }

  /** Works like {@link current} for the batch that writes the item next, which needs no lock. */
  *committed(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    return (
      this.cached(location, settings) ??
      (yield* this.resolve(location, settings)) ??
      (yield* this.readAndFill(location, settings))
    );
  }

  /** True if reading an item may store it again, to override an in-doubt write of an earlier process. */
  mayRewrite({ partition }: ItemLocation): boolean {
    return this.options.inDoubtWrites.mayBeIn(partition);
  }

  /**
   * Completes the writes of an item whose outcome is unknown. Returns the item if that required reading it.
   * That read is not shared work, because it may rewrite the item, which needs the caller's lock.
   */
  private *resolve(location: ItemLocation, settings: TimedSettings): Steps<FoundItem | null> {
    const { unfinished, inDoubtWrites } = this.options;
    if (unfinished.size > 0) yield* unfinished.finishFirst(location.recordKey, settings);
    if (!inDoubtWrites.mayBeIn(location.partition)) return null;
    try {
      return yield* inDoubtWrites.resolve(location, settings);
    } catch (error) {
      throw asDefinite(error);
    } finally {
      this.forget(location.recordKey);
    }
  }

  private *readAndFill(
    location: ItemLocation,
    settings: TimedSettings,
    isBatched = false,
  ): Steps<FoundItem> {
    const { rows, requests } = this.options;
    const isAdmitted =
      settings.isBatched !== true &&
      this.mayUseReads(location, settings) &&
      rows.admitsMiss('read');
    const fill = isAdmitted ? rows.beginFill(location) : null;
    let found: FoundItem | null = null;
    try {
      found = yield* requests.read(location, isBatched ? { ...settings, isBatched } : settings);
      return found;
    } finally {
      if (fill !== null) rows.endFill(fill, found?.isOnMajority === true ? found : null);
    }
  }

  /** Works like {@link current} for all items of a change. */
  currentOfAll(locations: readonly ItemLocation[], settings: TimedSettings): Steps<FoundItem[]> {
    // Retaining the items of a large transaction would double its memory.
    const read = locations.length > GROUP_COUNT_MAX ? this.unretained : this.current;
    return readInGroups(locations, this.options.limits, (group) =>
      all(group.map((location) => read.call(this, location, settings))),
    );
  }

  private *unretained(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const staged = this.options.awaitStaged(location.recordKey, settings);
    if (staged !== null) yield* staged;
    return yield* this.committed(location, settings);
  }

  /**
   * Returns true if a locked item certainly exists. `found` is the item if it was already read.
   * The check costs more than a get of a small value, but `clear()` need not load large ones.
   */
  *confirmExists(
    location: ItemLocation,
    found: FoundItem | null,
    settings: TimedSettings,
  ): Steps<boolean> {
    const { inDoubtWrites, requests, time } = this.options;
    const item = found ?? this.cached(location, settings);
    if (item !== null) return itemAt(item, time.wallMs).value !== null;
    if (inDoubtWrites.mayBeIn(location.partition)) return false;
    return yield* requests.existsOnMajority(location, settings);
  }

  /**
   * Works like {@link current}, but returns `null` for a corrupt item, which can still be
   * overwritten.
   */
  *currentUnlessCorrupt(location: ItemLocation, settings: TimedSettings): Steps<FoundItem | null> {
    try {
      return yield* this.current(location, settings);
    } catch (error) {
      if (isRingletError(error, 'RINGLET_RECORD_CORRUPT')) return null;
      throw asDefinite(error);
    }
  }

  /**
   * Stores the items that were read on a majority of their replicas, unless they are there already.
   *
   * @throws {RingletError} Always definite, because only existing values are rewritten.
   */
  *writeBack(
    locations: readonly ItemLocation[],
    found: readonly FoundItem[],
    settings: TimedSettings,
  ): Steps<void> {
    if (found.every(({ isOnMajority }) => isOnMajority)) return;
    // The next holder reads these items again, and then normally finds that their replicas agree.
    for (const [at, { recordKey }] of locations.entries())
      if (!found[at]!.isOnMajority) this.forget(recordKey);
    try {
      const writes = locations.map((location, index) =>
        this.options.requests.writeBack(location, found[index]!, settings),
      );
      while (writes.length > 0) yield* all(writes.splice(0, GROUP_COUNT_MAX));
    } catch (error) {
      throw asDefinite(error);
    }
  }
}

// biome-ignore lint/correctness/useYield: The coroutine has nothing to wait for.
function* known(found: FoundItem): Steps<FoundItem> {
  return found;
}

/** A codec may pass the bytes of a retained item to a callback that mutates them. */
function copyOf(found: FoundItem): FoundItem {
  return found.value === null ? found : { ...found, value: copyBytes(found.value) };
}
