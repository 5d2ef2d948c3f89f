/** Shows which map writes are pending, as a worker thread sees them. */
import { DeferredSlot } from '../../../lib/maps/contract/format/stamp-counters.ts';
import type { OwnItems } from '../../../lib/maps/contract/store/item-access.ts';

/** Returns the number of pending and deferred writes. Each pending write of a key without a group is counted twice. */
export function countPending(items: OwnItems): number {
  const counters = items.shareStamps();
  const stamps = counters.subarray(0, DeferredSlot.all);
  const pending = stamps.reduce((sum, count, at) => (at % 2 === 0 ? sum + count : sum - count), 0);
  return pending / 2 + counters[DeferredSlot.all]!;
}
