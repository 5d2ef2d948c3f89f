/**
 * Tells listeners of the changes of items. The keeper publishes a change when it has taken effect, before
 * the next change of the item begins. So the changes of an item come in their order, and none twice.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { NO_EXPIRY } from '../../../core/clock/version-set.ts';
import { type FoundItem, type Item, type ItemWrite, writeAsItem } from '../item.ts';
import type { ItemLocation } from '../item-requests.ts';

/** A change of an item, with its value before. */
export interface StoredChange {
  readonly recordKey: RecordKey;
  /** The item as it is now. */
  readonly item: Item;
  /** The value that it had; `null` if there was none, or if the change began before the listener came. */
  readonly before: Uint8Array | null;
  /** The item did not change: it was there when the listener came. */
  readonly isInitial: boolean;
}

/** Hears of the items from `from` to just before `to`. */
export interface ChangeListener {
  readonly from: RecordKey;
  readonly to: RecordKey;
  /**
   * Must not throw.
   *
   * @param isExpiry The item had expired, perhaps long ago.
   */
  onChange(change: StoredChange, location: ItemLocation, isExpiry: boolean): void;
}

/** A write and what it replaces. */
export interface WrittenItem {
  readonly location: ItemLocation;
  readonly write: ItemWrite;
  /** Expired or not; `null` if that is not known. */
  readonly before: FoundItem | null;
  /** When that was looked at, by the wall clock. It may have expired since. */
  readonly seenMs: number;
}

export class ChangeFeed {
  /** Replaced when one comes or goes, so that a listener may leave while it is told. */
  private listeners: readonly ChangeListener[] = [];
  /** Called for each write of a value that expires, whether or not somebody listens. */
  onExpiring: ((key: RecordKey) => void) | null = null;

  get listenerCount(): number {
    return this.listeners.length;
  }

  add(listener: ChangeListener): void {
    this.listeners = [...this.listeners, listener];
  }

  remove(listener: ChangeListener): void {
    this.listeners = this.listeners.filter((other) => other !== listener);
  }

  isWatched(key: RecordKey): boolean {
    return this.listeners.some(({ from, to }) => key >= from && key < to);
  }

  publish({ location, before: found, write, seenMs }: WrittenItem): void {
    const { recordKey } = location;
    if (write.value !== null && write.expiresMs !== NO_EXPIRY) this.onExpiring?.(recordKey);
    if (this.listeners.length === 0 || !this.isWatched(recordKey)) return;
    let before = found?.value ?? null;
    if (before !== null && found!.expiresMs <= seenMs) {
      // The item had expired before, and nobody was told.
      const item = { ticket: found!.sequenceNumber, value: null, expiresMs: found!.expiresMs };
      this.notify({ recordKey, item, before, isInitial: false }, location, true);
      before = null;
    }
    if (before === null && write.value === null) return;
    this.notify({ recordKey, item: writeAsItem(write), before, isInitial: false }, location, false);
  }

  private notify(change: StoredChange, location: ItemLocation, isExpiry: boolean): void {
    const { recordKey } = change;
    for (const listener of this.listeners) {
      if (recordKey >= listener.from && recordKey < listener.to)
        listener.onChange(change, location, isExpiry);
    }
  }
}
