/**
 * The items of a batch as its next change sees them, including writes that are not durable yet. It
 * reads the items, and runs the callbacks and indexers of each change on them.
 *
 * Invariant: every value here is either on a majority, or was written by a member of the batch.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { copyBytes } from '../../../core/base/bytes.ts';
import type { StepTime } from '../../../core/base/time.ts';
import { asDefinite, isRingletError } from '../../../core/errors.ts';
import type { Indexer, ItemIndexes } from '../index/item-indexes.ts';
import { type FoundItem, type Item, itemAt } from '../item.ts';
import { type Decision, writeOf } from '../item-change.ts';
import type { ItemLocation, ItemRequests, TimedSettings } from '../item-requests.ts';
import { all, awaited, type Steps, Task } from '../steps.ts';
import type { UnfinishedChanges } from '../unfinished-changes.ts';
import type { ChangeFeed } from '../watch/change-feed.ts';
import type { DecidedChange, StagedWrite } from './combined-write.ts';
import type { WaitingChange } from './waiting-change.ts';

export interface BatchItemsOptions {
  readonly time: StepTime;
  readonly requests: ItemRequests;
  readonly indexes: ItemIndexes;
  readonly changes: ChangeFeed;
  readonly unfinished: UnfinishedChanges;
  /** The indexer for writes that do not provide one. */
  readonly bytesIndexer: Indexer;
  /** Reads a locked item, after resolving any unfinished or in-doubt write to it. */
  readonly current: (location: ItemLocation, settings: TimedSettings) => Steps<FoundItem>;
  readonly nextSequenceNumber: (above: number, settings: TimedSettings) => number;
}

export class BatchItems {
  private readonly options: BatchItemsOptions;
  private readonly hasSeveralKeys: boolean;
  private readonly items = new Map<RecordKey, FoundItem>();
  private readonly prefetches = new Map<WaitingChange, Task<unknown>>();

  constructor(options: BatchItemsOptions, hasSeveralKeys: boolean) {
    this.options = options;
    this.hasSeveralKeys = hasSeveralKeys;
  }

  /**
   * Starts reading all items concurrently. Each read belongs to the first member that needs the item:
   * it has that member's deadline and signal, and its error fails only that member.
   */
  prefetch(members: readonly WaitingChange[]): void {
    if (!this.hasSeveralKeys) return;
    const seen = new Set<RecordKey>();
    for (const change of members) {
      const own = change.request.locations.filter(({ recordKey }) => !seen.has(recordKey));
      if (own.length === 0 || change.isSettled) continue;
      for (const { recordKey } of own) seen.add(recordKey);
      this.prefetches.set(change, new Task(this.readAll(change, own)));
    }
  }

  /** Computes the writes of a change without applying them. Any error is part of the result. */
  *decide(change: WaitingChange): Steps<DecidedChange> {
    const { time, indexes, bytesIndexer, nextSequenceNumber } = this.options;
    const { locations, keys, action, settings } = change.request;
    try {
      const prefetch = this.prefetches.get(change);
      if (this.prefetches.delete(change)) yield* prefetch!.join();
      const missing = locations.filter(({ recordKey }) => !this.items.has(recordKey));
      if (missing.length > 0 && !change.isSettled) yield* this.readAll(change, missing);
      // A callback must not run after its caller has received an error.
      if (change.isSettled) return { change, writes: [], sequenceNumbers: null, error: null };
      const found = keys.map((key) => this.items.get(key) ?? null);
      const seenMs = time.wallMs;
      const decided =
        typeof action === 'function'
          ? action(found.map((item) => copyAt(item!, seenMs)))
          : [action];
      const decision: Decision = 'then' in decided ? yield* awaited(decided) : decided;
      const sequenceNumbers = found.map((item) => item?.sequenceNumber ?? 0);
      const writes: StagedWrite[] = [];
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
        const entryChange =
          map && (yield* indexes.compare(map, before, write, next.indexer ?? bytesIndexer));
        writes.push({ location: locations[index]!, write, before, seenMs, entryChange });
      }
      return { change, writes, sequenceNumbers, error: null };
    } catch (error) {
      return { change, writes: [], sequenceNumbers: null, error };
    }
  }

  /** Makes the writes of a change visible to the later members of the batch. */
  apply({ writes }: DecidedChange): void {
    for (const { location, write } of writes) {
      const { sequenceNumber, value, expiresMs } = write;
      this.items.set(location.recordKey, { sequenceNumber, value, expiresMs, isOnMajority: false });
    }
  }

  /** Discards the values of a write that did not succeed, so that its items are read again. */
  discard(keys: Iterable<RecordKey>): void {
    for (const key of keys) this.items.delete(key);
  }

  private readAll(change: WaitingChange, locations: readonly ItemLocation[]): Steps<unknown> {
    return all(locations.map((location) => this.read(change, location)));
  }

  /** Reads an item, unless the change is an unconditional write that does not need the old value. */
  private *read({ request }: WaitingChange, location: ItemLocation): Steps<void> {
    const { requests, indexes, changes, unfinished, current } = this.options;
    const { action, settings } = request;
    const { recordKey } = location;
    const isUnconditional = typeof action !== 'function';
    if (isUnconditional) {
      yield* unfinished.finishFirst(recordKey, settings);
      // A transaction cannot detect that it was superseded, so it needs all old sequence numbers.
      const needsOldValue =
        this.hasSeveralKeys || indexes.of(recordKey) !== null || changes.isWatched(recordKey);
      if (!needsOldValue) return;
    }
    try {
      const found = yield* current(location, settings);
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
