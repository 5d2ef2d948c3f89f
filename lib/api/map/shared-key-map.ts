/**
 * A map by keys that lets other threads see which keys it has. They get a shared array that counts
 * keys by their hashes, so they may take a key for one that is there, but never miss one.
 */
import type { RecordKey } from '../../core/base/address.ts';
import { shareMemory } from '../../core/base/bytes.ts';
import { type HashSeed, hashKeyHigh } from '../../core/base/hash.ts';

/** With more counters fewer keys share one. */
const COUNTER_COUNT = 4096;

/** All threads count alike. */
const SEED: HashSeed = { high: 0x6d617073, low: 0x6b657973 };

export class SharedKeyMap<Value> extends Map<RecordKey, Value> {
  /** For {@link mayHaveKey}, in any thread. */
  readonly counters = new Int32Array(shareMemory(4 * COUNTER_COUNT));

  override set(key: RecordKey, value: Value): this {
    if (!this.has(key)) Atomics.add(this.counters, indexOf(key), 1);
    return super.set(key, value);
  }

  override delete(key: RecordKey): boolean {
    if (!super.delete(key)) return false;
    Atomics.sub(this.counters, indexOf(key), 1);
    return true;
  }

  override clear(): void {
    for (const key of this.keys()) this.delete(key);
  }
}

/** False if the map with these counters certainly lacks the key. */
export function mayHaveKey(counters: Int32Array, key: RecordKey): boolean {
  return Atomics.load(counters, indexOf(key)) > 0;
}

function indexOf(key: RecordKey): number {
  return hashKeyHigh(key, SEED) % COUNTER_COUNT;
}
