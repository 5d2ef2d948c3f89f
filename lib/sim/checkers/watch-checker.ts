/**
 * I22: whoever watches items hears of each change once, in order. The judge watches them all. Of each item
 * the next change has to begin with what the last one has left, so one that was missed or told twice is
 * noticed by the next one, or by the next reader.
 */

import type { Item } from '../../api/map/item.ts';
import type { ItemLocation } from '../../api/map/item-requests.ts';
import type { StoredChange } from '../../api/map/watch/change-feed.ts';
import type { PartitionId, RecordKey } from '../../core/base/address.ts';
import { equalBytes, NO_BYTES } from '../../core/base/bytes.ts';
import { describeKey } from '../../core/protocol/describe.ts';

interface DeliveredChanges {
  readonly tickets: Set<number>;
  item: Item;
}

/** What one process has told. */
export class WatchChecker {
  private readonly delivered = new Map<RecordKey, DeliveredChanges>();
  private readonly report: (problem: string) => void;
  private readonly isIntact: (partition: PartitionId) => boolean;

  /** @param isIntact False if copies of a partition were lost. Its items may then be what they were before. */
  constructor(
    report: (checker: string, problem: string) => void,
    isIntact: (partition: PartitionId) => boolean,
  ) {
    this.report = (problem) => report('I22 told changes', problem);
    this.isIntact = isIntact;
  }

  readonly onChange = (
    { recordKey, item, before }: StoredChange,
    { partition }: ItemLocation,
  ): void => {
    const last = this.delivered.get(recordKey);
    if (last === undefined || !this.isIntact(partition)) {
      this.delivered.set(recordKey, { tickets: new Set([item.ticket]), item });
      return;
    }
    const name = describeKey(recordKey);
    if (last.tickets.has(item.ticket))
      this.report(`a change to ${name} was delivered to watchers twice`);
    if (item.ticket < last.item.ticket)
      this.report(`changes to ${name} were delivered to watchers out of order`);
    if (!isSame(before, last.item.value))
      this.report(`a change to ${name} was not delivered to watchers`);
    last.tickets.add(item.ticket);
    last.item = item;
  };

  /** A change has ended well. */
  onChanged(key: RecordKey, ticket: number): void {
    if (this.delivered.get(key)?.tickets.has(ticket) === true) return;
    this.report(`a change to ${describeKey(key)} completed, but was not delivered to watchers`);
  }

  /** Somebody has read an item, and nobody is changing it. */
  onRead({ partition, recordKey }: ItemLocation, { value }: Item): void {
    const last = this.delivered.get(recordKey);
    if (last === undefined || isSame(value, last.item.value) || !this.isIntact(partition)) return;
    this.report(
      `the value of ${describeKey(recordKey)} differs from the last change delivered to watchers`,
    );
  }
}

function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return (one === null) === (other === null) && equalBytes(one ?? NO_BYTES, other ?? NO_BYTES);
}
