/**
 * Checks that a map watch delivers every change exactly once and in order (I22). The checker
 * watches all items. The previous value in each change must equal the result of the last delivered
 * change, so a missed or duplicated change is detected by the next change or the next read.
 */

import type { RecordKey } from '../../core/base/address.ts';
import { equalBytes, NO_BYTES } from '../../core/base/bytes.ts';
import { describeKey } from '../../core/protocol/describe.ts';
import type { Item, ItemLocation } from '../../maps/contract/format/item.ts';
import type { StoredChange } from '../../maps/contract/store/change-source.ts';
import type { FaultModel } from '../faults/fault-model.ts';

type Losses = Pick<FaultModel, 'isExceeded' | 'mayRevertItems'>;

interface DeliveredChanges {
  readonly sequenceNumbers: Set<number>;
  item: Item;
}

/** Checks the changes that one process delivers to its watchers. */
export class WatchChecker {
  private readonly delivered = new Map<RecordKey, DeliveredChanges>();
  private readonly report: (problem: string) => void;
  private readonly losses: Losses;

  constructor(report: (checker: string, problem: string) => void, losses: Losses) {
    this.report = (problem) => report('I22 told changes', problem);
    this.losses = losses;
  }

  readonly onChange = ({ recordKey, item, before }: StoredChange): void => {
    const last = this.delivered.get(recordKey);
    if (last === undefined || this.losses.mayRevertItems) {
      // Earlier numbers are kept, because batched changes are all delivered before any completes.
      const sequenceNumbers = (last?.sequenceNumbers ?? new Set<number>()).add(item.ticket);
      this.delivered.set(recordKey, { sequenceNumbers, item });
      return;
    }
    const name = describeKey(recordKey);
    if (last.sequenceNumbers.has(item.ticket))
      this.report(`a change to ${name} was delivered to watchers twice`);
    if (item.ticket < last.item.ticket)
      this.report(`changes to ${name} were delivered to watchers out of order`);
    // A write that replaces an unreadable item cannot report the previous value.
    const isUnknown = before === null && this.losses.isExceeded;
    if (!isUnknown && !isSame(before, last.item.value))
      this.report(`a change to ${name} was not delivered to watchers`);
    last.sequenceNumbers.add(item.ticket);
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
    if (last === undefined || isSame(value, last.item.value) || this.losses.mayRevertItems) return;
    this.report(
      `the value of ${describeKey(recordKey)} differs from the last change delivered to watchers`,
    );
  }
}

function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return (one === null) === (other === null) && equalBytes(one ?? NO_BYTES, other ?? NO_BYTES);
}
