/**
 * Reusable memory for a batch of short-lived byte arrays. Creating a view costs more than copying a
 * small record, so a view is reused if the previous batch had one of the same size at its position.
 *
 * Invariant: the arrays of one batch do not overlap.
 */
import { allocateBytes } from '../../../../lib/core/base/bytes.ts';

export class ScratchViews {
  private readonly slotBytes: number;
  private readonly slotCount: number;
  private memory: ArrayBuffer | null = null;
  private readonly views: (Uint8Array | undefined)[];
  private usedCount = 0;

  constructor(slotCount: number, slotBytes: number) {
    this.slotCount = slotCount;
    this.slotBytes = slotBytes;
    this.views = Array.from({ length: slotCount });
  }

  /** Starts a new batch, which invalidates the arrays of the previous one. */
  reset(): void {
    this.usedCount = 0;
  }

  /** Returns an uninitialized array. One that does not fit in a slot is allocated normally. */
  readonly allocate = (size: number): Uint8Array => {
    if (size > this.slotBytes || this.usedCount === this.slotCount) return allocateBytes(size);
    const slot = this.usedCount++;
    const previous = this.views[slot];
    if (previous?.length === size) return previous;
    this.memory ??= new ArrayBuffer(this.slotCount * this.slotBytes);
    this.views[slot] = new Uint8Array(this.memory, slot * this.slotBytes, size);
    return this.views[slot];
  };
}
