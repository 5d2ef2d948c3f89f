/**
 * A map in two arrays, for a few short-lived entries that refer to many objects.
 *
 * V8 rebuilds a `Map` after every few deletions, and links each old table to the next. Once one table
 * is in the old generation, that chain keeps all later tables and their entries alive through minor
 * collections. For direct writes, that caused a pause of 25 ms every 400 ms (`latency-update`).
 */
export class SmallMap<Key, Value> {
  private readonly keyList: Key[] = [];
  private readonly valueList: Value[] = [];

  get size(): number {
    return this.keyList.length;
  }

  has(key: Key): boolean {
    return this.keyList.includes(key);
  }

  get(key: Key): Value | undefined {
    const index = this.keyList.indexOf(key);
    return index === -1 ? undefined : this.valueList[index];
  }

  /** Adds an entry after all others. The key must not be in the map. */
  add(key: Key, value: Value): void {
    this.keyList.push(key);
    this.valueList.push(value);
  }

  delete(key: Key): boolean {
    const index = this.keyList.indexOf(key);
    if (index === -1) return false;
    this.keyList.splice(index, 1);
    this.valueList.splice(index, 1);
    return true;
  }

  clear(): void {
    this.keyList.length = 0;
    this.valueList.length = 0;
  }

  /** The keys in insertion order. The array changes with the map. */
  keys(): readonly Key[] {
    return this.keyList;
  }

  /** The values in insertion order. The array changes with the map. */
  values(): readonly Value[] {
    return this.valueList;
  }

  /** Returns a copy of the entries in insertion order, so the map may change during a loop over it. */
  entries(): [Key, Value][] {
    return this.keyList.map((key, index) => [key, this.valueList[index]!]);
  }
}
