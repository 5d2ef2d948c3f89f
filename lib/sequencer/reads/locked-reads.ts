/**
 * Reads the items on which a change depends. The caller must hold their locks.
 *
 * Invariants:
 *
 * 1. An earlier write whose outcome is unknown is completed before its item is returned.
 * 2. While a fault or an observer rules out the cache for gets, a change uses only the row of the item's last
 *    write, and only once. A repeated change that writes nothing therefore cannot hide the fault.
 */

import type { Client } from '../../api/client/client.ts';
import type { RecordKey } from '../../core/base/address.ts';
import { all, type Steps } from '../../core/base/steps.ts';
import type { StepTime } from '../../core/base/time.ts';
import { asDefinite, isRingletError } from '../../core/errors.ts';
import type { ItemLocation } from '../../map-contract/format/item.ts';
import { type FoundItem, itemAt } from '../../map-contract/format/item.ts';
import { GROUP_COUNT_MAX, type MemoryLimit } from '../../map-contract/format/transaction-limits.ts';
import type { RowCache } from '../cache/row-cache.ts';
import type { UnfinishedChanges } from '../intents/unfinished-changes.ts';
import type { InDoubtWrites } from '../recovery/in-doubt-writes.ts';
import { readInGroups } from '../requests/grouped-reads.ts';
import type { ItemRequests, TimedSettings } from '../requests/item-requests.ts';

interface LockedReadsOptions {
  readonly time: StepTime;
  readonly limits: MemoryLimit;
  readonly requests: ItemRequests;
  readonly client: Partial<Pick<Client, 'mayRecall' | 'isObserved'>>;
  readonly rows: RowCache;
  /** Waits for the staged writes of a key (`pipeline.ts`). Returns `null` if it has none. */
  readonly awaitStaged: (key: RecordKey, settings: TimedSettings) => Steps<unknown> | null;
  readonly unfinished: UnfinishedChanges;
  readonly inDoubtWrites: InDoubtWrites;
}

export class LockedReads {
  private readonly options: LockedReadsOptions;

  constructor(options: LockedReadsOptions) {
    this.options = options;
  }

  /** Returns a locked item from the cache, or `null` if {@link current} must read it. */
  cached(location: ItemLocation, settings: TimedSettings): FoundItem | null {
    const lookup = this.mayUseReads(location, settings) ? 'change' : 'take';
    const found = this.options.rows.get(location.recordKey, lookup);
    if (found !== null) settings.meter?.addCacheHits(1);
    return found;
  }

  isCached(location: ItemLocation, settings: TimedSettings): boolean {
    const lookup = this.mayUseReads(location, settings) ? 'change' : 'written';
    return this.options.rows.get(location.recordKey, lookup) !== null;
  }

  private mayUseReads({ partition }: ItemLocation, settings: TimedSettings): boolean {
    const { client } = this.options;
    return client.isObserved === false && client.mayRecall?.(partition, settings) === true;
  }

  /**
   * Returns the current state of a locked item, after resolving any unfinished or in-doubt write to
   * it.
   */
  *current(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const staged = this.options.awaitStaged(location.recordKey, settings);
    if (staged !== null) yield* staged;
    return yield* this.committed(location, settings);
  }

  /** Works like {@link current} for the batch that writes the item next, which needs no lock. */
  *committed(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    return this.cached(location, settings) ?? (yield* this.read(location, settings));
  }

  /** True if reading an item may store it again, to override an in-doubt write of an earlier process. */
  mayRewrite({ partition }: ItemLocation): boolean {
    return this.options.inDoubtWrites.mayBeIn(partition);
  }

  private *read(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const { unfinished, inDoubtWrites } = this.options;
    if (unfinished.size > 0) yield* unfinished.finishFirst(location.recordKey, settings);
    if (!inDoubtWrites.mayBeIn(location.partition))
      return yield* this.readAndFill(location, settings);
    try {
      return yield* inDoubtWrites.resolve(location, settings);
    } catch (error) {
      throw asDefinite(error);
    }
  }

  private *readAndFill(location: ItemLocation, settings: TimedSettings): Steps<FoundItem> {
    const { rows, requests } = this.options;
    const isAdmitted =
      settings.isBatched !== true &&
      this.mayUseReads(location, settings) &&
      rows.admitsMiss('read');
    const fill = isAdmitted ? rows.beginFill(location) : null;
    let found: FoundItem | null = null;
    try {
      found = yield* requests.read(location, settings);
      return found;
    } finally {
      if (fill !== null) rows.endFill(fill, found?.isOnMajority === true ? found : null);
    }
  }

  /** Works like {@link current} for all items of a change. */
  currentOfAll(locations: readonly ItemLocation[], settings: TimedSettings): Steps<FoundItem[]> {
    return readInGroups(locations, this.options.limits, (group) =>
      all(group.map((location) => this.current(location, settings))),
    );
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
    const known = found ?? this.cached(location, settings);
    if (known !== null) return itemAt(known, time.wallMs).value !== null;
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
