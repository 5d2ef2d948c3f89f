/**
 * The change feed, which converts the commits of the write tracker into changes of single items. The
 * changes of each item arrive in order, exactly once, and before the item's next change starts.
 */

import type { RecordKey } from '../../../core/base/address.ts';
import {
  isInRange,
  type WriteObserver,
  type WriteTracker,
  type WrittenItem,
} from '../sequencer/commit/write-tracker.ts';
import type { ItemLocation } from '../sequencer/item-requests.ts';
import { type Item, writeAsItem } from '../store/item.ts';

/** A change of an item, with its previous value. */
export interface StoredChange {
  readonly recordKey: RecordKey;
  /** The item after the change. */
  readonly item: Item;
  /**
   * The previous value. It is `null` if there was none, or if the change started before the
   * listener was added.
   */
  readonly before: Uint8Array | null;
  /** True if this is not a change, but an existing item from the initial scan. */
  readonly isInitial: boolean;
  /** True if the previous value was not read, so the item may have existed although `before` is `null`. */
  readonly isBeforeUnknown?: boolean | undefined;
}

/** A listener for the changes of the keys from `from` (inclusive) to `to` (exclusive). */
export interface ChangeListener {
  readonly from: RecordKey;
  readonly to: RecordKey;
  /**
   * True to receive a delete even if its previous value was not read. A listener needs this if it
   * may have read the item while that delete was in flight.
   */
  readonly wantsBlindDeletes?: boolean;
  /**
   * Receives a change. It must not throw.
   *
   * @param isExpiry True if the change reports that the item expired, which may have been long ago.
   */
  onChange(change: StoredChange, location: ItemLocation, isExpiry: boolean): void;
}

export class ChangeFeed {
  private readonly tracker: WriteTracker;
  private readonly observers = new Map<ChangeListener, WriteObserver>();

  constructor(tracker: WriteTracker) {
    this.tracker = tracker;
  }

  get listenerCount(): number {
    return this.observers.size;
  }

  add(listener: ChangeListener): void {
    const observer: WriteObserver = {
      from: listener.from,
      to: listener.to,
      oldValues: 'required',
      onCommit: ({ changes }) => {
        for (const written of changes) {
          // A listener can be removed while it receives a commit.
          if (isInRange(listener, written.location.recordKey) && this.observers.has(listener))
            publish(listener, written);
        }
      },
    };
    this.observers.set(listener, observer);
    this.tracker.add(observer);
  }

  remove(listener: ChangeListener): void {
    const observer = this.observers.get(listener);
    this.observers.delete(listener);
    if (observer !== undefined) this.tracker.remove(observer);
  }
}

function publish(listener: ChangeListener, written: WrittenItem): void {
  const { location, before: found, write, seenMs } = written;
  const { recordKey } = location;
  let before = found?.value ?? null;
  if (before !== null && found!.expiresMs <= seenMs) {
    // The old value had expired without being reported, so its expiry is published first.
    const item = { ticket: found!.sequenceNumber, value: null, expiresMs: found!.expiresMs };
    listener.onChange({ recordKey, item, before, isInitial: false }, location, true);
    before = null;
  }
  const isBeforeUnknown = found === null && listener.wantsBlindDeletes === true;
  if (before === null && write.value === null && !isBeforeUnknown) return;
  const item = writeAsItem(write);
  const change = { recordKey, item, before, isInitial: false, isBeforeUnknown };
  listener.onChange(change, location, false);
}
