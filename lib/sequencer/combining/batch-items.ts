/**
 * The items of a batch as its next change sees them, including writes that are not durable yet. It
 * reads the items, and runs the callbacks and indexers of each change on them.
 *
 * Invariant: every value here is either on a majority, or was written by a member of the batch.
 */

import type { RecordKey } from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import { all, awaited, type Steps } from '../../core/base/steps.ts';
import type { StepTime } from '../../core/base/time.ts';
import { NO_EXPIRY } from '../../core/clock/version-set.ts';
import { asDefinite, isRingletError } from '../../core/errors.ts';
import type { ItemLocation } from '../../map-contract/format/item.ts';
import { type FoundItem, type Item, itemAt } from '../../map-contract/format/item.ts';
import type { Indexer } from '../../map-contract/format/value-indexer.ts';
import { type Decision, writeOf } from '../../map-contract/store/item-change.ts';
import type { IndexDefinitions } from '../index/index-definitions.ts';
import type { ItemIndexes } from '../index/item-indexes.ts';
import type { UnfinishedChanges } from '../intents/unfinished-changes.ts';
import type { ItemRequests, TimedSettings } from '../requests/item-requests.ts';
import type { ExpiryHold, ExpiryHolds } from '../tracking/expiry-holds.ts';
import type { WriteTracker } from '../tracking/write-tracker.ts';
import type { DecidedChange, DecidedWrite } from './combined-write.ts';
import type { PrefetchedItems } from './prefetcher.ts';
import type { WaitingChange } from './waiting-change.ts';

export interface BatchItemsOptions {
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly indexes: IndexDefinitions;
  readonly itemIndexes: ItemIndexes;
  readonly tracker: WriteTracker;
  readonly holds: ExpiryHolds;
  readonly unfinished: UnfinishedChanges;
  /** The indexer for writes that do not provide one. */
  readonly bytesIndexer: Indexer;
  /** Reads a locked item, after resolving any unfinished or in-doubt write to it. */
  readonly current: (location: ItemLocation, settings: TimedSettings) => Steps<FoundItem>;
  readonly nextSequenceNumber: (above: number, settings: TimedSettings) => number;
}

export class BatchItems {
  private readonly options: BatchItemsOptions;
  private readonly items = new Map<RecordKey, FoundItem>();
  private readonly held = new Map<RecordKey, ExpiryHold>();
  private isClosed = false;

  constructor(options: BatchItemsOptions) {
    this.options = options;
  }

  has(key: RecordKey): boolean {
    return this.items.has(key);
  }

  /** Computes the writes of a change without applying them. Any error is part of the result. */
  *decide(change: WaitingChange, prefetched: PrefetchedItems | undefined): Steps<DecidedChange> {
    const { time, indexes, itemIndexes, bytesIndexer, nextSequenceNumber } = this.options;
    const { locations, keys, action, settings } = change.request;
    try {
      const missing = locations.filter(({ recordKey }) => !this.items.has(recordKey));
      if (missing.length > 0 && !change.isSettled)
        yield* all(missing.map((location) => this.read(change, location, prefetched)));
      const { holds } = this.options;
      if (holds.isAnyDue)
        yield* holds.passLocked(
          keys,
          keys.map((key) => this.items.get(key) ?? null),
          settings,
        );
      // A callback must not run after its caller has received an error.
      if (change.isSettled || this.isClosed)
        return { change, writes: [], sequenceNumbers: null, error: null };
      const found = keys.map((key) => this.items.get(key) ?? null);
      const seenMs = time.wallMs;
      if (typeof action === 'function') for (const key of keys) this.hold(key, seenMs);
      const decided =
        typeof action === 'function'
          ? action(found.map((item) => copyAt(item!, seenMs)))
          : [action];
      const decision: Decision = 'then' in decided ? yield* awaited(decided) : decided;
      const sequenceNumbers = found.map((item) => item?.sequenceNumber ?? 0);
      const writes: DecidedWrite[] = [];
      let sequenceNumber = 0;
      for (let index = 0; index < decision.length; index++) {
        const next = decision[index]!;
        if (next === null) continue;
        sequenceNumber ||= nextSequenceNumber(Math.max(...sequenceNumbers), settings);
        sequenceNumbers[index] = sequenceNumber;
        const before = found[index]!;
        const write = writeOf(next, sequenceNumber, time.wallMs);
        // Every value is indexed, even if it is never stored, so that an invalid one fails its call.
        const map = indexes.of(keys[index]!);
        const location = locations[index]!;
        const indexer = next.indexer ?? bytesIndexer;
        const entries =
          map && (yield* itemIndexes.compare(map, location, before, write, indexer, settings));
        writes.push({ location, write, before, seenMs, entries });
      }
      return { change, writes, sequenceNumbers, error: null };
    } catch (error) {
      return { change, writes: [], sequenceNumbers: null, error };
    }
  }

  /** Keeps one hold for each item, which is that of its earliest expiry. */
  private hold(key: RecordKey, seenMs: number): void {
    const item = this.items.get(key)!;
    const old = this.held.get(key);
    const hold =
      item.expiresMs < (old?.fromMs ?? NO_EXPIRY)
        ? this.options.holds.addLocked(key, item, seenMs)
        : null;
    if (hold === null) return;
    this.held.set(key, hold);
    if (old !== undefined) this.options.holds.release(old);
  }

  /** Makes the writes of a change visible to the later members of the batch. */
  apply({ writes }: DecidedChange): void {
    for (const { location, write } of writes) {
      const { sequenceNumber, value, expiresMs } = write;
      this.items.set(location.recordKey, { sequenceNumber, value, expiresMs, isOnMajority: false });
    }
  }

  /** Discards the values of items whose locks the batch releases. */
  discard(keys: readonly RecordKey[]): void {
    const held = this.held.size === 0 ? [] : keys.flatMap((key) => this.held.get(key) ?? []);
    for (const key of keys) {
      this.items.delete(key);
      this.held.delete(key);
    }
    if (held.length > 0) this.options.holds.releaseAfter(held, keys);
  }

  /** Stops a change that is still reading from running its callback, because a write has failed. */
  close(): void {
    this.isClosed = true;
  }

  /** Reads an item, unless the change is an unconditional write that does not need the old value. */
  private *read(
    { request }: WaitingChange,
    location: ItemLocation,
    prefetched: PrefetchedItems | undefined,
  ): Steps<void> {
    const { requests, indexes, tracker, unfinished, current } = this.options;
    const { action, settings } = request;
    const { recordKey } = location;
    const isUnconditional = typeof action !== 'function';
    if (isUnconditional) {
      yield* unfinished.finishFirst(recordKey, settings);
      if (indexes.of(recordKey) === null && !tracker.needsOldValue(recordKey)) return;
    }
    try {
      const prefetch = prefetched?.get(recordKey);
      let found = prefetch === undefined ? null : yield* prefetch.join();
      if (!this.isClosed) found ??= yield* current(location, settings);
      // The change may no longer hold the item's lock.
      if (found === null || this.isClosed) return;
      yield* requests.writeBack(location, found, settings);
      this.items.set(recordKey, found);
    } catch (error) {
      // A corrupt item can still be overwritten.
      if (isUnconditional && isRingletError(error, 'RINGLET_RECORD_CORRUPT')) return;
      throw asDefinite(error);
    }
  }
}

/** Returns an item with its own bytes, because a codec may pass them to a callback that mutates them. */
function copyAt(found: FoundItem, wallMs: number): Item {
  const { ticket, value, expiresMs } = itemAt(found, wallMs);
  return { ticket, value: value && copyBytes(value), expiresMs };
}
