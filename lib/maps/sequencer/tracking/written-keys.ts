/**
 * Finds the keys of a range whose writes overlap a scan. It must be created before the scan starts,
 * and closed afterward.
 *
 * Invariant: if a key is unchanged, no write of it has been in flight or in doubt since this object was
 * created. The scan's majority has then returned the key's newest write.
 *
 * If `updateMany` read its items again, it would need 1.2 to 1.5 times the CPU time (ablation `confirm-scanned`).
 * `clear` likewise saves one request for each key.
 */
import { isIndexKey, keyAfter, type RecordKey } from '../../../core/base/address.ts';
import type { FoundItem, ItemLocation } from '../../contract/format/item.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';
import type { ScannedItem, ScannedKey } from '../../contract/store/item-change.ts';
import type { HistoryReader, WriteHistory } from './write-history.ts';
import type { WriteTracker } from './write-tracker.ts';

export class WrittenKeys {
  private readonly history: WriteHistory;
  private readonly range: { from: RecordKey; readonly to: RecordKey };
  private readonly reader: HistoryReader;
  /** The entries that were still being removed after their commits when the scan began. */
  private readonly obsolete: ItemLocation[] = [];
  /** The tracker's count of losses when the scan began, or -1 once this object is closed. */
  private lossCount: number;

  constructor(history: WriteHistory, { from, to }: KeyRange) {
    const { tracker } = history;
    tracker.checkLosses();
    this.history = history;
    this.range = { from, to };
    this.reader = history.open(this.range, 'keys');
    this.lossCount = tracker.lossCount;
    if (!isIndexKey(from)) return;
    for (const { entry, state } of tracker.pendingEntries.between(from, to))
      if (state === 'committed') this.obsolete.push(entry);
  }

  /** False after a loss, and once this object is closed. */
  private get isComplete(): boolean {
    const { history } = this;
    history.tracker.checkLosses();
    return (
      this.lossCount === history.tracker.lossCount && !history.isLost(this.reader, this.range.from)
    );
  }

  /** Returns the written keys in a part of the range, or `null` if they are unknown. */
  locationsIn(part: KeyRange): ReadonlyMap<RecordKey, ItemLocation> | null {
    if (!this.isComplete) return null;
    const changed = this.history.changesIn(this.reader, part).map(([first]) => first!.location);
    const obsolete = this.obsolete.filter(({ recordKey }) => isInRange(part, recordKey));
    return new Map([...changed, ...obsolete].map((location) => [location.recordKey, location]));
  }

  /**
   * Returns true if an existing item of an ascending scan is still current. The caller must hold its lock, or take
   * it before any other change can run. The keys up to this one are no longer tracked.
   *
   * @param tracker The caller's tracker, which belongs to another sequencer after a failover.
   */
  confirm(tracker: WriteTracker, key: RecordKey, expiresMs: number): boolean {
    if (tracker !== this.history.tracker || !this.isComplete || key < this.range.from) return false;
    this.range.from = keyAfter(key);
    if (this.history.changesOf(this.reader, key).length > 0) return false;
    return !tracker.mayBeCollected(expiresMs);
  }

  close(): void {
    this.history.close(this.reader);
    this.lossCount = -1;
  }
}

/** Returns a scanned item if it is still current, or `null` if it must be read. See {@link WrittenKeys.confirm}. */
export function confirmScanned(
  tracker: WriteTracker,
  key: RecordKey,
  scanned: ScannedItem | ScannedKey | undefined,
): FoundItem | null {
  if (!(scanned?.written instanceof WrittenKeys && 'item' in scanned)) return null;
  const { itemVersion, value, expiresMs } = scanned.item;
  // A scan omits an expired value, which still has index entries.
  if (!scanned.written.confirm(tracker, key, expiresMs) || value === null) return null;
  return { sequenceNumber: itemVersion, value, expiresMs, isOnMajority: false };
}

/** Returns true if the item of a scanned key certainly still exists. See {@link WrittenKeys.confirm}. */
export function confirmScannedKey(
  tracker: WriteTracker,
  key: RecordKey,
  scanned: ScannedItem | ScannedKey | undefined,
  wallMs: number,
): boolean {
  if (!(scanned?.written instanceof WrittenKeys && 'expiresMs' in scanned)) return false;
  return scanned.written.confirm(tracker, key, scanned.expiresMs) && scanned.expiresMs > wallMs;
}
