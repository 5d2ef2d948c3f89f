/**
 * A ledger of the writes that a store must contain at the end of a run, which is used to detect
 * lost writes.
 *
 * Each write has a unique number, and a stored value reveals the numbers of the writes that it
 * contains. `ringlet tour` uses the ledger to verify that no acknowledged write is lost.
 */
export class WriteLedger {
  /** The numbers of the recorded writes for each key, in the order in which they were added. */
  private readonly writes = new Map<string, number[]>();

  /** The keys that have at least one recorded write. */
  get keys(): Iterable<string> {
    return this.writes.keys();
  }

  /** Records a write that the key must contain from now on. */
  add(key: string, write: number): void {
    const writes = this.writes.get(key);
    if (writes === undefined) this.writes.set(key, [write]);
    else writes.push(write);
  }

  /**
   * Returns the recorded writes of a key that were not found.
   * @param found The writes that the key's stored values contain.
   */
  lostOf(key: string, found: Iterable<number>): number[] {
    const covered = new Set(found);
    return (this.writes.get(key) ?? []).filter((write) => !covered.has(write));
  }
}
