/**
 * A map whose keys can be listed by range. New keys are sorted in only when a range is listed, so a map that is
 * never listed costs little more than a `Map`.
 */
import { firstIndexOf, upperBound } from './search.ts';

/** A chunk is split beyond this length, which bounds the cost of an insert. */
const CHUNK_LENGTH_MAX = 512;

export class SortedMap<Key extends string, Value> {
  private readonly values = new Map<Key, Value>();
  private readonly chunks: Key[][] = [];
  private readonly unsorted = new Set<Key>();

  get size(): number {
    return this.values.size;
  }

  get(key: Key): Value | undefined {
    return this.values.get(key);
  }

  set(key: Key, value: Value): void {
    const { size } = this.values;
    if (this.values.set(key, value).size > size) this.unsorted.add(key);
  }

  delete(key: Key): void {
    if (!this.values.delete(key) || this.unsorted.delete(key)) return;
    const at = this.chunkOf(key);
    const chunk = this.chunks[at]!;
    chunk.splice(upperBound(chunk, key) - 1, 1);
    if (chunk.length === 0) this.chunks.splice(at, 1);
  }

  /** Returns all entries in the order of their insertion. */
  entries(): Iterable<[Key, Value]> {
    return this.values;
  }

  /** Yields the values of the keys from `from` (inclusive) to `to` (exclusive). */
  *between(from: Key, to: Key, isDescending = false): Iterable<Value> {
    const { chunks, values } = this;
    if (this.unsorted.size > 0) this.sort();
    if (chunks.length === 0) return;
    const [start, step] = isDescending ? [to, -1] : [from, 1];
    let at = this.chunkOf(start);
    let offset = firstIndexOf(chunks[at]!, (key) => key >= start) - Number(isDescending);
    for (let chunk = chunks[at]; chunk !== undefined; ) {
      for (; offset >= 0 && offset < chunk.length; offset += step) {
        const key = chunk[offset]!;
        if (key < from || key >= to) return;
        yield values.get(key)!;
      }
      at += step;
      chunk = chunks[at];
      offset = isDescending ? (chunk?.length ?? 0) - 1 : 0;
    }
  }

  private chunkOf(key: Key): number {
    return Math.max(0, firstIndexOf(this.chunks, (chunk) => chunk[0]! > key) - 1);
  }

  private sort(): void {
    const { chunks } = this;
    if (chunks.length === 0) chunks.push([]);
    for (const key of this.unsorted) {
      const at = this.chunkOf(key);
      const chunk = chunks[at]!;
      chunk.splice(upperBound(chunk, key), 0, key);
      if (chunk.length > CHUNK_LENGTH_MAX)
        chunks.splice(at + 1, 0, chunk.splice(CHUNK_LENGTH_MAX / 2));
    }
    this.unsorted.clear();
  }
}
