/**
 * The stored form of abstract-level's keys, which can be any bytes. They are stored unchanged, with one
 * exception. Neither maps nor buckets allow an empty key, so it is stored as a zero byte. Keys that start
 * with a zero byte get another one prepended, which avoids a collision and preserves the sort order.
 */
import { bytesOfNumberKey } from '../core/base/item-key.ts';
import type { Key } from '../core/base/key.ts';

/** A map lists the bytes that encode a number as that number. */
export type ListedLevelKey = Key | number;

const encoder = new TextEncoder();
const ZERO = Uint8Array.of(0);

export function storedKey(key: Uint8Array): Uint8Array {
  return key.length === 0 || key[0] === 0 ? Buffer.concat([ZERO, key]) : key;
}

export function levelKey(key: ListedLevelKey): Uint8Array {
  if (typeof key === 'number') return bytesOfNumberKey(key);
  const stored = typeof key === 'string' ? encoder.encode(key) : key;
  return stored[0] === 0 ? stored.subarray(1) : stored;
}
