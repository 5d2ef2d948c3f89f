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

/**
 * The single counters that describe the deferred writes (`deferred-writes.ts`). They share no slot with the pending
 * writes, because a blocked sequencer keeps its deferred writes, and a read of a pending key waits for it.
 */
export const DeferredSlot = {
  /** The number of all deferred writes. */
  all: 2 * SLOT_COUNT,
  /** It is 1 while earlier processes may have left intents that are not replayed (`overlay-source.ts`). */
  unchecked: 2 * SLOT_COUNT + 1,
  /** The number of commits so far. */
  commits: 2 * SLOT_COUNT + 2,
} as const;

const DEFERRED_START = DeferredSlot.commits + 1;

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

/** Returns the counter of the deferred writes of a key. */
export function deferredSlotOf(key: RecordKey): number {
  return DEFERRED_START + slotOf(key) / 2;
}

export function createStampCounters(): Int32Array {
  return new Int32Array(shareMemory(4 * (DEFERRED_START + SLOT_COUNT)));
}

/** Returns the name under which the holds on the expiry of a map's items are counted (`expiry-holds.ts`). */
export function holdNameOf(key: string): string {
  return splitRecordKey(key as RecordKey).name;
}
