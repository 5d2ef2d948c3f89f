/**
 * Collects the keys of a range whose writes overlap a scan. It must be created before the scan starts,
 * and closed afterward.
 *
 * Invariant: if a key is unchanged, no write of it has been in flight or in doubt since this object was
 * created. The scan's majority has then returned the key's newest write.
 */
import { keyAfter, type RecordKey } from '../../core/base/address.ts';
import type { FoundItem, Item, ItemLocation } from '../../map-contract/format/item.ts';
import { isInRange, type KeyRange } from '../../map-contract/format/key-ranges.ts';
import type { ScannedItem } from '../../map-contract/store/item-change.ts';
import type { Commit, WriteObserver, WriteTracker } from './write-tracker.ts';

/** If more keys are written, no key counts as unchanged. */
const KEY_COUNT_MAX = 16_384;

export class WrittenKeys implements WriteObserver {
  from: RecordKey;
  readonly to: RecordKey;
  private readonly tracker: WriteTracker;
  private written: Map<RecordKey, ItemLocation> | null = new Map();

  constructor(tracker: WriteTracker, { from, to }: KeyRange) {
    this.tracker = tracker;
    this.from = from;
    this.to = to;
    tracker.add(this);
    for (const [key, { items }] of tracker.pendingItems) {
      if (!isInRange(this, key) || this.written?.has(key) !== false) continue;
      for (const { location } of items) this.onBegin(location);
    }
    for (const { entry, state } of tracker.pendingEntries.values())
      if (state !== 'failed') this.onBegin(entry);
  }

  /** Returns the written keys, or `null` if they are unknown, after a loss or once it is closed. */
  get locations(): ReadonlyMap<RecordKey, ItemLocation> | null {
    this.tracker.checkLosses();
    return this.written;
  }

  onBegin(location: ItemLocation): void {
    if (this.written === null || !isInRange(this, location.recordKey)) return;
    if (this.written.set(location.recordKey, location).size > KEY_COUNT_MAX) this.close();
  }

  /** The backfill or repair of an entry is not pending while it is in flight. */
  onCommit({ entries }: Commit): void {
    for (const { entry } of entries) this.onBegin(entry);
  }

  onLoss(): void {
    this.close();
  }

  /**
   * Returns the item of an ascending scan if it is still current, or `null` if it must be read again.
   * The caller must hold its lock. The keys up to this one are no longer tracked.
   *
   * @param tracker The caller's tracker, which belongs to another sequencer after a failover.
   */
  confirm(tracker: WriteTracker, key: RecordKey, item: Item): FoundItem | null {
    const { ticket, value, expiresMs } = item;
    if (tracker !== this.tracker || this.locations === null || key < this.from) return null;
    this.from = keyAfter(key);
    // A scan omits an expired value, which still has index entries.
    if (this.written!.delete(key) || value === null) return null;
    if (tracker.mayBeCollected(expiresMs)) return null;
    return { sequenceNumber: ticket, value, expiresMs, isOnMajority: false };
  }

  close(): void {
    if (this.written !== null) this.tracker.remove(this);
    this.written = null;
  }
}

/** Works like {@link WrittenKeys.confirm} for an item that may not have been scanned. */
export function confirmScanned(
  tracker: WriteTracker,
  key: RecordKey,
  scanned: ScannedItem | undefined,
): FoundItem | null {
  return scanned?.written instanceof WrittenKeys
    ? scanned.written.confirm(tracker, key, scanned.item)
    : null;
}
