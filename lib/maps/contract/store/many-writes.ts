/** The window of a store's bulk writes, and the part of `setMany` that runs in the store. */

import { withIndex } from '../../../core/base/lists.ts';
import { startInWindow } from '../../../core/base/sliding-window.ts';
import { acceptedCountOf, type Limits } from '../../../core/config/limits.ts';
import { indefinite, isRingletError } from '../../../core/errors.ts';
import type { ItemLocation } from '../format/item.ts';
import type { NewValue } from './item-change.ts';

/** An unconditional write of one item. */
export interface PlannedWrite {
  readonly location: ItemLocation;
  readonly next: NewValue;
}

/** The store-specific part of {@link writeMany}, which performs single writes. */
export interface ItemWriter {
  readonly window: BulkWindow;
  /** Starts a write, and calls exactly one of the callbacks, possibly synchronously. */
  begin(write: PlannedWrite, onStored: () => void, onFailed: (error: unknown) => void): void;
}

/** The maximum number and total size of the writes that one bulk call has in flight. */
export interface BulkWindow {
  readonly countMax: number;
  readonly bytesMax: number;
}

/** The limits of the writes that another thread or process sends in one call. */
export const BULK_PART: BulkWindow = { countMax: 1024, bytesMax: 1024 * 1024 };

const COUNT_MAX = 1024;
/** The window of a long `setMany`. More writes in flight would grow the heap without saving CPU time. */
const SUSTAINED_COUNT_MAX = 512;
/** Writes in flight survive minor GCs and grow the heap, so each needs this much of the memory budget. */
const BUDGET_BYTES_PER_WRITE = 256 * 1024;

/** Returns the window of a store. In a cluster, it follows the client's limits and the memory budget. */
export function bulkWindowOf(store: {
  readonly limits: Limits;
  readonly bulkWindow?: BulkWindow;
}): BulkWindow {
  const { linkCreditBytes, memoryBytesMax } = store.limits;
  const fittingCount = Math.ceil(memoryBytesMax / BUDGET_BYTES_PER_WRITE);
  // Half of the client's requests are left for the rest of the application.
  const countMax = Math.min(COUNT_MAX, fittingCount, Math.ceil(acceptedCountOf(store.limits) / 2));
  return store.bulkWindow ?? { countMax, bytesMax: linkCreditBytes };
}

/**
 * Writes many items. If an item appears more than once, its last write wins.
 *
 * @param firstIndex The index of the first write, for error messages.
 * @throws The first error, with the index of its write, once all started writes have settled. It is
 * indefinite if any other write may have been stored.
 */
export async function writeMany(
  writer: ItemWriter,
  writes: Iterable<PlannedWrite>,
  firstIndex: number,
): Promise<void> {
  let nextIndex = firstIndex;
  let definiteFailureCount = 0;
  const { countMax, bytesMax } = writer.window;
  const window = {
    // The first writes fill the whole window, so that they are captured and ordered at the call.
    get countMax() {
      return nextIndex === firstIndex ? countMax : Math.min(countMax, SUSTAINED_COUNT_MAX);
    },
    bytesMax,
    bytesOf,
  };
  try {
    await startInWindow(writes, window, (write, onStored, onFailed) => {
      const index = nextIndex++;
      writer.begin(write, onStored, (error) => {
        if (isRingletError(error) && error.definite) definiteFailureCount++;
        onFailed(withIndex(error, 'entries', index));
      });
    });
  } catch (error) {
    throw nextIndex > definiteFailureCount ? indefinite(error) : error;
  }
}

function bytesOf({ next }: PlannedWrite): number {
  return next.value?.length ?? 0;
}
