/**
 * A ledger of the writes that must be in the store in the end, and the search for those that are lost.
 *
 * Each write has a number of its own, and a value tells the numbers of the writes that are in it. `ringlet tour`,
 * `ringlet replay carts` and `npm run bench -- ring` prove with it that no acknowledged write is lost.
 */
export class Ledger {
  /** The number of writes in the ledger. */
  writeCount = 0;
  /** The numbers of these writes, by key, in the order in which they were added. */
  private readonly writes = new Map<string, number[]>();
  private readonly replaced = new Map<number, readonly number[]>();

  get keyCount(): number {
    return this.writes.size;
  }

  /** Each key that was written to. */
  get keys(): Iterable<string> {
    return this.writes.keys();
  }

  /** Notes a write that must be there from now on. */
  add(key: string, write: number): void {
    const writes = this.writes.get(key);
    if (writes === undefined) this.writes.set(key, [write]);
    else writes.push(write);
    this.writeCount += 1;
  }

  /**
   * Notes which writes a new one takes the place of. Where the new one is found, they are not lost. Call this before the
   * new write is sent: one that is never acknowledged may replace them too.
   */
  replace(earlier: readonly number[], write: number): void {
    this.replaced.set(write, earlier);
  }

  /** The writes that a key must have. */
  of(key: string): readonly number[] {
    return this.writes.get(key) ?? [];
  }

  /**
   * The writes that a key has lost.
   *
   * @param found The writes that its values have.
   */
  lostOf(key: string, found: Iterable<number>): number[] {
    const covered = new Set(found);
    // The loop also visits what is added to the set meanwhile.
    for (const write of covered) {
      for (const earlier of this.replaced.get(write) ?? []) covered.add(earlier);
    }
    return this.of(key).filter((write) => !covered.has(write));
  }
}
