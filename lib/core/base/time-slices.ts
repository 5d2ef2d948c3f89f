/**
 * Divides the work on the items of a large transaction into slices, between which it yields to the
 * event loop. A slice ends after a fixed time or number of items, whichever comes first. The
 * simulator's clock does not advance during a slice, so only the number applies there.
 */
import { type Steps, sleep } from './steps.ts';
import type { StepTiming } from './time.ts';

const SLICE_MS = 10;
const SLICE_ITEM_COUNT_MAX = 256;

export class TimeSlices {
  private readonly time: StepTiming;
  private endMs: number;
  private itemCount = 0;

  constructor(time: StepTiming) {
    this.time = time;
    this.endMs = time.nowMs + SLICE_MS;
  }

  /** Counts an item. Returns false if the caller must yield before it works on that item. */
  admit(): boolean {
    return ++this.itemCount <= SLICE_ITEM_COUNT_MAX && this.time.nowMs < this.endMs;
  }

  /** Starts the next slice with the item that was not admitted. Call it after yielding. */
  restart(): void {
    this.endMs = this.time.nowMs + SLICE_MS;
    this.itemCount = 1;
  }

  /** Yields in a coroutine, and then starts the next slice. */
  *pause(): Steps<void> {
    yield* sleep(this.time, 0);
    this.restart();
  }
}
