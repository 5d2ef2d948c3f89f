/**
 * Checks that a map watch delivers every change exactly once and in order. The checker
 * watches all items. The previous value in each change must equal the result of the last delivered
 * change, so a missed or duplicated change is detected by the next change or the next read.
 */

import type { RecordKey } from '../../../lib/core/base/address.ts';
import { equalBytes, NO_BYTES } from '../../../lib/core/base/bytes.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import type { Item, ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import type { StoredChange } from '../../../lib/maps/contract/store/change-source.ts';

interface DeliveredChanges {
  readonly sequenceNumbers: Set<number>;
  item: Item;
}

/** Checks the changes that one process delivers to its watchers. */
export class WatchChecker {
  private readonly delivered = new Map<RecordKey, DeliveredChanges>();
  private readonly report: (problem: string) => void;

  constructor(report: (problem: string) => void) {
    this.report = report;
  }

  readonly onChange = ({ recordKey, item, before }: StoredChange): void => {
    const last = this.delivered.get(recordKey);
    if (last === undefined) {
      this.delivered.set(recordKey, { sequenceNumbers: new Set([item.itemVersion]), item });
      return;
    }
    const name = describeKey(recordKey);
    if (last.sequenceNumbers.has(item.itemVersion))
      this.report(`a change to ${name} was delivered to watchers twice`);
    if (item.itemVersion < last.item.itemVersion)
      this.report(`changes to ${name} were delivered to watchers out of order`);
    if (!isSame(before, last.item.value))
      this.report(`a change to ${name} was not delivered to watchers`);
    last.sequenceNumbers.add(item.itemVersion);
    last.item = item;
  };

  /** Checks that a write that has just succeeded was delivered to watchers. */
  onChanged(key: RecordKey, sequenceNumber: number): void {
    if (this.delivered.get(key)?.sequenceNumbers.has(sequenceNumber) === true) return;
    this.report(`a change to ${describeKey(key)} completed, but was not delivered to watchers`);
  }

  /**
   * Checks that a read returned the last delivered value. No write to the item may be in flight.
   */
  onRead({ recordKey }: ItemLocation, { value }: Item): void {
    const last = this.delivered.get(recordKey);
    if (last === undefined || isSame(value, last.item.value)) return;
    this.report(
      `the value of ${describeKey(recordKey)} differs from the last change delivered to watchers`,
    );
  }
}

function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return (one === null) === (other === null) && equalBytes(one ?? NO_BYTES, other ?? NO_BYTES);
}
