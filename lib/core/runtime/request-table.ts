/** Requests under way: a table that finds them by their ids, and a list that keeps their order. */
import type { RequestId } from '../base/address.ts';

interface Identified {
  readonly requestId: RequestId;
}

/**
 * Finds what waits for an answer by the id that the answer will name.
 *
 * An entry's place is the low bits of its id. That takes a fifth of the time of a `Map`, which also
 * keeps ended entries in memory: see {@link RequestList}.
 *
 * Invariant: each place has one entry at most, and half of the places are free. An entry that waits
 * for long does not make the table grow: the next ids leave its place out.
 */
export class RequestTable<Entry extends Identified> {
  private readonly slotCountMin: number;
  private slots: (Entry | null)[];
  count = 0;

  /** @param slotCountMin A power of two. Twice as many entries as usual fit best. */
  constructor(slotCountMin: number) {
    this.slotCountMin = slotCountMin;
    this.slots = emptySlots(slotCountMin);
  }

  get slotCount(): number {
    return this.slots.length;
  }

  /** Takes ids until there is one whose place is free. */
  takeId(take: () => RequestId): RequestId {
    if (2 * this.count >= this.slots.length) this.grow();
    let id = take();
    while (this.slots[id & (this.slots.length - 1)] !== null) id = take();
    return id;
  }

  /** @param entry Its id is the last one that {@link takeId} gave. */
  add(entry: Entry): void {
    this.slots[entry.requestId & (this.slots.length - 1)] = entry;
    this.count++;
  }

  get(id: RequestId): Entry | null {
    const found = this.slots[id & (this.slots.length - 1)]!;
    return found !== null && found.requestId === id ? found : null;
  }

  /** @returns `false` if it is not there any more */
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
    // Ids that differ in their low bits still do when one more bit counts.
    for (const entry of before) {
      if (entry !== null) slots[entry.requestId & (slots.length - 1)] = entry;
    }
    this.slots = slots;
  }
}

function emptySlots<Entry>(count: number): (Entry | null)[] {
  return new Array<Entry | null>(count).fill(null);
}
