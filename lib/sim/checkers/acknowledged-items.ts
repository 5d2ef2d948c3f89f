/**
 * Tracks the latest acknowledged write of each map item, for checkers that inspect the stores. An
 * item is left out while it may be deleted, because its record can then be garbage-collected.
 */
import type { RecordKey } from '../../core/base/address.ts';
import type { ItemLocation } from '../../maps/contract/format/item.ts';

export interface AcknowledgedItem extends ItemLocation {
  readonly sequenceNumber: number;
}

export class AcknowledgedItems {
  private readonly items = new Map<RecordKey, AcknowledgedItem>();
  /** For each key, the time at which its last delete was decided. */
  private readonly deletedMs = new Map<RecordKey, number>();

  /** Records that a delete of the item is about to be sent. */
  onDeleting(key: RecordKey, nowMs: number): void {
    this.items.delete(key);
    this.deletedMs.set(key, nowMs);
  }

  /** Records an acknowledged write, unless a delete may have followed it. */
  onAcknowledged(item: AcknowledgedItem, beganMs: number): void {
    if (beganMs > (this.deletedMs.get(item.recordKey) ?? -1)) this.items.set(item.recordKey, item);
  }

  values(): Iterable<AcknowledgedItem> {
    return this.items.values();
  }
}
