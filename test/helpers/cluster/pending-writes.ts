/** Shows which map writes are pending, as a worker thread sees them. */
import type { OwnItems } from '../../../lib/maps/contract/store/item-access.ts';

/** Returns the number of pending writes. Each write of a key without a group is counted twice. */
export function countPending(items: OwnItems): number {
  return (
    items.shareStamps().reduce((sum, count, at) => (at % 2 === 0 ? sum + count : sum - count), 0) /
    2
  );
}
