/** A lookup table of in-flight requests by request ID. */
import type { RequestId } from '../base/address.ts';

interface Identified {
  readonly requestId: RequestId;
}

/**
 * A direct-mapped table that finds the pending request for a reply's request ID.
 *
 * An entry's slot is given by the low bits of its ID. This is five times faster than a `Map`, which
 * also keeps completed entries in memory (see `request-list.ts`).
 *
 * Invariant: each slot holds at most one entry, and at least half of the slots are free. A
 * long-running request does not make the table grow, because new IDs skip its slot.
 */
export class RequestTable<Entry extends Identified> {
  private readonly slotCountMin: number;
  private slots: (Entry | null)[];
  count = 0;

  /**
   * @param slotCountMin The initial number of slots, a power of two. Twice the usual number of
   * entries works best.
   */
  constructor(slotCountMin: number) {
    this.slotCountMin = slotCountMin;
    this.slots = emptySlots(slotCountMin);
  }

  get slotCount(): number {
    return this.slots.length;
  }

  /** Draws IDs from `take` until one maps to a free slot, and returns that ID. */
  takeId(take: () => RequestId): RequestId {
    if (2 * this.count >= this.slots.length) this.grow();
    let id = take();
    while (this.slots[id & (this.slots.length - 1)] !== null) id = take();
    return id;
  }

  /** Adds an entry, whose ID must be the last one that {@link takeId} returned. */
  add(entry: Entry): void {
    this.slots[entry.requestId & (this.slots.length - 1)] = entry;
    this.count++;
  }

  get(id: RequestId): Entry | null {
    const found = this.slots[id & (this.slots.length - 1)]!;
    return found !== null && found.requestId === id ? found : null;
  }

  /** Removes an entry. Returns `false` if it had already been removed. */
  remove({ requestId }: Entry): boolean {
    const slot = requestId & (this.slots.length - 1);
    if (this.slots[slot]?.requestId !== requestId) return false;
    this.slots[slot] = null;
    this.count--;
    if (this.count === 0 && this.slots.length > this.slotCountMin) {
      this.slots = emptySlots(this.slotCountMin);
    }
    return true;
  }

  removeIf(isOver: (entry: Entry) => boolean): void {
    for (const entry of this.slots) if (entry !== null && isOver(entry)) this.remove(entry);
  }

  private grow(): void {
    const before = this.slots;
    const slots = emptySlots<Entry>(2 * before.length);
    // Growing cannot cause collisions, because IDs that differ in their low bits still differ with
    // one more bit.
    for (const entry of before) {
      if (entry !== null) slots[entry.requestId & (slots.length - 1)] = entry;
    }
    this.slots = slots;
  }
}

function emptySlots<Entry>(count: number): (Entry | null)[] {
  return new Array<Entry | null>(count).fill(null);
}
