/** Sends the requests for many items in groups, and keeps a large transaction within its limits (`transaction-limits.ts`). */
import { all, type Steps } from '../../../core/base/steps.ts';
import type { ItemLocation, ItemWrite } from '../../contract/format/item.ts';
import {
  GROUP_COUNT_MAX,
  type MemoryLimit,
  TransactionSize,
} from '../../contract/format/transaction-limits.ts';

/**
 * Reads the items of a transaction one group at a time.
 *
 * @throws {RingletError} RINGLET_VALUE_TOO_LARGE as soon as a large transaction exceeds its limit.
 */
export function* readInGroups<Found extends ItemWrite | null>(
  locations: readonly ItemLocation[],
  limits: MemoryLimit,
  read: (group: readonly ItemLocation[]) => Steps<Found[]>,
): Steps<Found[]> {
  if (locations.length <= GROUP_COUNT_MAX) return yield* read(locations);
  const size = new TransactionSize(locations.length, limits);
  const found: Found[] = [];
  while (found.length < locations.length) {
    for (const item of yield* read(locations.slice(found.length, found.length + GROUP_COUNT_MAX))) {
      size.add(locations[found.length]!, item?.value ?? null, 'current');
      found.push(item);
    }
  }
  return found;
}

/** Runs the steps for each element, one group at a time. */
export function* forEachInGroups<Element>(
  elements: readonly Element[],
  stepsOf: (element: Element) => Steps<unknown>,
): Steps<void> {
  for (let at = 0; at < elements.length; at += GROUP_COUNT_MAX)
    yield* all(elements.slice(at, at + GROUP_COUNT_MAX).map(stepsOf));
}
