/**
 * Long-lived collections of short-lived entries. V8 links each discarded hash table to its successor. Once one table is
 * in the old generation, that chain keeps all later entries alive until the next full garbage collection. These
 * collections end the chain by replacing their table with a copy from time to time.
 *
 * Unlike with a `Map`, an iteration covers the entries that existed when it began.
 */
const REMOVAL_COUNT_MIN = 128;
const REMOVALS_PER_ENTRY = 8;

export class InFlightMap<Key, Value> {
  private table = new Map<Key, Value>();
  private removedCount = 0;

  get size(): number {
    return this.table.size;
  }

  has(key: Key): boolean {
    return this.table.has(key);
  }

  get(key: Key): Value | undefined {
    return this.table.get(key);
  }

  set(key: Key, value: Value): void {
    this.table.set(key, value);
  }

  delete(key: Key): boolean {
    if (!this.table.delete(key)) return false;
    if (++this.removedCount > REMOVAL_COUNT_MIN + REMOVALS_PER_ENTRY * this.table.size) {
      this.removedCount = 0;
      this.table = new Map(this.table);
    }
    return true;
  }

  clear(): void {
    this.table = new Map();
  }

  keys(): Key[] {
    return [...this.table.keys()];
  }

  values(): Value[] {
    return [...this.table.values()];
  }
}

export class InFlightSet<Key> extends InFlightMap<Key, true> {
  add(key: Key): void {
    this.set(key, true);
  }

  [Symbol.iterator](): Iterator<Key> {
    return this.keys().values();
  }
}
