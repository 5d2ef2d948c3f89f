/**
 * The change feed, which converts the commits of the write tracker into changes of single items. The
 * changes of each item arrive in order, exactly once, and before the item's next commit starts.
 */

import { writeAsItem } from '../../contract/format/item.ts';
import { isInRange } from '../../contract/format/key-ranges.ts';
import type { ChangeListener } from '../../contract/store/change-source.ts';
import type { WriteObserver, WriteTracker, WrittenItem } from './write-tracker.ts';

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
  } else if (before !== null && listener.hasOmitted?.(recordKey, found!.expiresMs)) before = null;
  const isBeforeUnknown = found === null && listener.wantsBlindDeletes === true;
  if (before === null && write.value === null && !isBeforeUnknown) return;
  const item = writeAsItem(write);
  const change = { recordKey, item, before, isInitial: false, isBeforeUnknown };
  listener.onChange(change, location, false);
}
