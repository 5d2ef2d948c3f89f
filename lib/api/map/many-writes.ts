/**
 * Writes many items, a limited number of them at the same time. There is no promise for each, and no item
 * is taken before there is room for it.
 */
import { withIndex } from '../../core/base/lists.ts';
import { indefinite, isRingletError } from '../../core/errors.ts';
import type { ItemLocation } from './item-requests.ts';
import type { NewValue } from './sequencer.ts';

/** A write whatever the item was. */
export interface PlannedWrite {
  readonly location: ItemLocation;
  readonly next: NewValue;
}

/** Carries out the writes. */
export interface ItemWriter {
  /** Writes that are under way at the same time. */
  readonly countMax: number;
  /** Calls one of the two functions, perhaps at once. */
  begin(write: PlannedWrite, onStored: () => void, onFailed: (error: unknown) => void): void;
}

/** Bytes of the values that are under way at the same time. */
const BYTES_MAX = 8 * 1024 * 1024;

/**
 * @param writes A later write to the same item replaces an earlier one.
 * @param firstIndex The number of the first one, for errors.
 * @throws the first error, with the number of its write, once all that had begun have ended. It is
 * indefinite if another write may have been stored.
 */
export function writeMany(
  writer: ItemWriter,
  writes: Iterable<PlannedWrite>,
  firstIndex: number,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const rest = writes[Symbol.iterator]();
    let nextIndex = firstIndex;
    let inFlightCount = 0;
    let bytes = 0;
    let isOver = false;
    let failure: { readonly error: unknown } | null = null;
    /** Some of the writes are stored, or may be. */
    let mayHaveStored = firstIndex > 0;
    let isBeginning = false;

    const fail = (error: unknown) => {
      isOver = true;
      if (failure !== null) return;
      failure = { error };
      // The application's generator may have something to close.
      rest.return?.();
    };
    const begin = (write: PlannedWrite) => {
      const index = nextIndex++;
      const size = write.next.value?.length ?? 0;
      inFlightCount++;
      bytes += size;
      const end = () => {
        inFlightCount--;
        bytes -= size;
        // A write that ends at once is followed by the loop that has begun it.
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
          const write = rest.next();
          if (write.done === true) isOver = true;
          else begin(write.value);
        }
      } catch (error) {
        // The value cannot be stored, or the application's iterator has failed.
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
