/**
 * Synchronous dependencies between tasks. Unlike a promise, a latch resumes its successors without a microtask, so
 * nothing can come between the two.
 */

/** Opens once its owner has released it, and all latches that it follows have opened. */
export class Latch {
  isOpen = false;
  /** Runs before the successors open. It must not throw. */
  onOpen: (() => void) | null = null;
  private count = 1;
  private successors: Latch[] | null = null;

  /** True if it waits for another latch. Read it only before {@link release}. */
  get isBlocked(): boolean {
    return this.count > 1;
  }

  /** Call this only before {@link release}. */
  follow(earlier: Latch | null | undefined): void {
    if (!earlier || earlier.isOpen) return;
    this.count++;
    if (earlier.successors === null) earlier.successors = [this];
    else earlier.successors.push(this);
  }

  /** It has no effect on a latch that is open. */
  release(): void {
    if (--this.count !== 0) return;
    if (this.successors === null && this.onOpen === null) {
      this.isOpen = true;
      return;
    }
    // A chain of successors can be too long for recursion.
    const opening: Latch[] = [this];
    for (const latch of opening) {
      const { onOpen, successors } = latch;
      latch.isOpen = true;
      latch.onOpen = latch.successors = null;
      onOpen?.();
      if (successors !== null)
        for (const next of successors) if (--next.count === 0) opening.push(next);
    }
  }
}

/** Returns a latch that opens with the first of some others. `null` stands for one that is open. */
export function firstOf(latches: readonly (Latch | null)[]): Latch {
  const first = new Latch();
  for (const latch of latches) whenOpen(latch, () => first.release());
  return first;
}

/** Calls `onOpen` once a latch is open, which may be at once. */
export function whenOpen(latch: Latch | null, onOpen: () => void): void {
  const follower = new Latch();
  follower.follow(latch);
  follower.onOpen = onOpen;
  follower.release();
}

/** A growing set of latches. Waiting for all of its current members takes constant time. */
export class Barrier {
  /** Follows the members that were added since the last {@link cut}, and the result of that cut. */
  private newer: Latch | null = null;
  private older: Latch | null = null;

  /** True if all members have opened. */
  get isClear(): boolean {
    return this.newer === null ? this.older?.isOpen !== false : !this.newer.isBlocked;
  }

  add(member: Latch): void {
    if (this.newer === null) {
      this.newer = new Latch();
      this.newer.follow(this.older);
    }
    this.newer.follow(member);
  }

  /** Returns a latch that opens after the current members, or `null` if they all have opened. */
  cut(): Latch | null {
    if (this.isClear) return null;
    const { newer } = this;
    if (newer === null) return this.older;
    this.older = newer;
    this.newer = null;
    newer.release();
    return newer;
  }
}
