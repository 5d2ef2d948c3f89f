/**
 * Counters in shared memory, from which another thread learns whether a write overlaps its read. Each
 * item counts under its key, its group and its map. These names are hashed to a fixed number of slots, so
 * a check can report a write that does not concern the read, but never misses one.
 *
 * Invariant: a write is counted as begun before it is sent, and as ended once it has committed or has
 * definitely failed.
 */
import type { RecordKey } from '../../../core/base/address.ts';
import { splitRecordKey } from '../../../core/base/address.ts';
import { shareMemory } from '../../../core/base/bytes.ts';
import { type HashSeed, hashKeyHigh } from '../../../core/base/hash.ts';

const SLOT_COUNT = 8192;

/** The two counters of a slot. */
export const BEGUN = 0;

export const ENDED = 1;

/** The seed is fixed, so that all threads compute the same hashes. */
const SEED: HashSeed = { high: 0x6d617073, low: 0x6b657973 };

/**
 * Returns a number that changes with each write under some names, or `null` if such a write is pending.
 *
 * @param names The record keys of items, or the key prefixes of groups or maps.
 */
export function stampOf(counters: Int32Array, names: readonly string[]): number | null {
  let stamp = 0;
  for (const name of names) {
    const slot = slotOf(name);
    const endedCount = Atomics.load(counters, slot + ENDED);
    if (Atomics.load(counters, slot + BEGUN) !== endedCount) return null;
    stamp = (stamp + endedCount) | 0;
  }
  return stamp;
}

export function slotOf(name: string): number {
  return 2 * (hashKeyHigh(name as RecordKey, SEED) % SLOT_COUNT);
}

export function createStampCounters(): Int32Array {
  return new Int32Array(shareMemory(8 * SLOT_COUNT));
}

/** Returns the name under which the holds on the expiry of a map's items are counted (`expiry-holds.ts`). */
export function holdNameOf(key: string): string {
  return splitRecordKey(key as RecordKey).name;
}

/**
 * Returns the name under which the deferred writes of a key are counted, or those of all keys (`deferred-writes.ts`). No
 * record key starts with its first character.
 */
export function deferredNameOf(key: RecordKey | null): string {
  return `\0deferred${key ?? ''}`;
}

/** Counts as pending while earlier processes may have left intents that are not replayed (`overlay-source.ts`). */
export const UNCHECKED_NAME = '\0unchecked';
