/**
 * The change feed, which converts the commits of the write tracker into changes of single items. An application
 * can open any number of watches and waits for jobs, so their listeners share one observer of the tracker, and are
 * indexed by range.
 *
 * Invariants:
 *
 * 1. The changes of each item arrive in order, exactly once, and before the item's next commit starts.
 * 2. The listeners receive a commit in the order in which they were added, and each receives all of its changes at once.
 */

import { allKeys } from '../../../client/scans/scan.ts';
import type { RecordKey } from '../../../core/base/address.ts';
import { writeAsItem } from '../../contract/format/item.ts';
import { RangeSet } from '../../contract/format/range-set.ts';
import type { ChangeListener } from '../../contract/store/change-source.ts';
import { RangeIndex } from './range-index.ts';
import type { Commit, WriteObserver, WriteTracker, WrittenItem } from './write-tracker.ts';

interface Subscription {
  readonly listener: ChangeListener;
  readonly ranges: RangeSet;
  /** A listener that was added later has a higher number. */
  readonly number: number;
}

export class ChangeFeed implements WriteObserver {
  readonly from: RecordKey = allKeys.maps.from;
  readonly to: RecordKey = allKeys.maps.to;
  private readonly tracker: WriteTracker;
  private readonly subscriptions = new Map<ChangeListener, Subscription>();
  private readonly byRange = new RangeIndex<Subscription>();
  private addedCount = 0;

  constructor(tracker: WriteTracker) {
    this.tracker = tracker;
  }

  get listenerCount(): number {
    return this.subscriptions.size;
  }

  add(listener: ChangeListener): void {
    if (this.subscriptions.size === 0) this.tracker.add(this);
    const subscription = { listener, ranges: new RangeSet([listener]), number: this.addedCount++ };
    this.subscriptions.set(listener, subscription);
    this.byRange.add(subscription);
  }

  remove(listener: ChangeListener): void {
    const subscription = this.subscriptions.get(listener);
    if (subscription === undefined) return;
    this.subscriptions.delete(listener);
    this.byRange.delete(subscription);
    if (this.subscriptions.size === 0) this.tracker.remove(this);
  }

  needsOldValue(key: RecordKey): boolean {
    return this.byRange.find(key, () => true) !== undefined;
  }

  onCommit({ changes }: Commit): void {
    const deliveries: { subscription: Subscription; written: WrittenItem }[] = [];
    for (const written of changes) {
      for (const subscription of this.byRange.ownersOf([written.location.recordKey]))
        deliveries.push({ subscription, written });
    }
    // The sort is stable, so the changes of each listener keep their order.
    deliveries.sort((one, other) => one.subscription.number - other.subscription.number);
    for (const { subscription, written } of deliveries) {
      // A listener can be removed while it receives a commit.
      if (this.subscriptions.has(subscription.listener)) publish(subscription.listener, written);
    }
  }
}

function publish(listener: ChangeListener, written: WrittenItem): void {
  const { location, before: found, write, seenMs } = written;
  const { recordKey } = location;
  let before = found?.value ?? null;
  if (before !== null && found!.expiresMs <= seenMs) {
    // The old value had expired without being reported, so its expiry is published first.
    const item = { itemVersion: found!.sequenceNumber, value: null, expiresMs: found!.expiresMs };
    listener.onChange({ recordKey, item, before, isInitial: false }, location, true);
    before = null;
  } else if (before !== null && listener.hasOmitted?.(recordKey, found!.expiresMs)) before = null;
  const isBeforeUnknown = found === null && listener.wantsBlindDeletes === true;
  if (before === null && write.value === null && !isBeforeUnknown) return;
  const item = writeAsItem(write);
  const change = { recordKey, item, before, isInitial: false, isBeforeUnknown };
  listener.onChange(change, location, false);
}
