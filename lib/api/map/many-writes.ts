/**
 * Implements `setMany` with bounded concurrency. It creates no promise per write, and applies
 * backpressure by taking the next entry from the iterator only when there is room for it.
 */

import { bindContext } from '../../core/base/async-context.ts';
import { withIndex } from '../../core/base/lists.ts';
import { indefinite, isRingletError } from '../../core/errors.ts';
import type { NewValue } from './item-change.ts';
import type { ItemLocation } from './item-requests.ts';

/** An unconditional write of one item. */
export interface PlannedWrite {
  readonly location: ItemLocation;
  readonly next: NewValue;
}

/** The store-specific part of {@link writeMany}, which performs single writes. */
export interface ItemWriter {
  /** The maximum number of writes in flight. */
  readonly countMax: number;
  /** Starts a write, and calls exactly one of the callbacks, possibly synchronously. */
  begin(write: PlannedWrite, onStored: () => void, onFailed: (error: unknown) => void): void;
}

/** The maximum total size of the values in flight. */
const BYTES_MAX = 8 * 1024 * 1024;

/**
 * Writes many items. If an item appears more than once, its last write wins.
 *
 * @param firstIndex The index of the first write, for error messages.
 * @throws The first error, with the index of its write, once all started writes have settled. It is
 * indefinite if any other write may have been stored.
 */
export function writeMany(
  writer: ItemWriter,
  writes: Iterable<PlannedWrite>,
  firstIndex: number,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const rest = writes[Symbol.iterator]();
    // The iterator runs the application's generator and codec, mostly when another write completes.
    const takeNext = bindContext(() => rest.next());
    const closeIterator = bindContext(() => rest.return?.());
    let nextIndex = firstIndex;
    let inFlightCount = 0;
    let bytes = 0;
    let isOver = false;
    let failure: { readonly error: unknown } | null = null;
    /** True if any write is stored or may be, which makes a failure indefinite. */
    let mayHaveStored = firstIndex > 0;
    let isBeginning = false;

    const fail = (error: unknown) => {
      isOver = true;
      if (failure !== null) return;
      failure = { error };
      // Closing the iterator lets the application's generator run its cleanup code.
      closeIterator();
    };
    const begin = (write: PlannedWrite) => {
      const index = nextIndex++;
      const size = write.next.value?.length ?? 0;
      inFlightCount++;
      bytes += size;
      const end = () => {
        inFlightCount--;
        bytes -= size;
        // If this write completed synchronously, the loop in `advance` is still running and will
        // start the next write. Calling `advance` again would recurse.
        if (!isBeginning) advance();
      };
      const onStored = () => {
        mayHaveStored = true;
        end();
      };
      const onFailed = (error: unknown) => {
        if (!isRingletError(error) || !error.definite) mayHaveStored = true;
        fail(withIndex(error, 'entries', index));
        end();
      };
      writer.begin(write, onStored, onFailed);
    };
    const advance = () => {
      isBeginning = true;
      try {
        while (!isOver && inFlightCount < writer.countMax && bytes < BYTES_MAX) {
          const write = takeNext();
          if (write.done === true) isOver = true;
          else begin(write.value);
        }
      } catch (error) {
        // Either a value is invalid, or the application's iterator has thrown.
        fail(error);
      }
      isBeginning = false;
      if (!isOver || inFlightCount > 0) return;
      if (failure === null) resolve();
      else reject(mayHaveStored ? indefinite(failure.error) : failure.error);
    };
    advance();
  });
}
