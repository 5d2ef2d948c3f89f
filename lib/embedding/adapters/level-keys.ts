/**
 * The stored form of abstract-level's keys, which can be any bytes. Most keys are stored unchanged.
 *
 * - Neither buckets nor maps allow an empty key, so it is stored as a zero byte. Keys that start with a
 *   zero byte get another one prepended.
 * - Maps reserve some keys that start with the bytes FF F5 for numbers. In a map, the keys from FF F5 on
 *   therefore get another FF prepended.
 *
 * Invariant: stored keys are distinct, and have the same order as the keys of abstract-level.
 */
import type { Key } from '../../core/base/key.ts';

export interface KeyFormat {
  store(key: Uint8Array): Uint8Array;
  load(stored: Key): Uint8Array;
}

const encoder = new TextEncoder();

function formatOf(isEscaped: (key: Uint8Array) => boolean): KeyFormat {
  return {
    store: (key) => (isEscaped(key) ? Buffer.concat([Uint8Array.of(key[0] ?? 0), key]) : key),
    load(stored) {
      const key = typeof stored === 'string' ? encoder.encode(stored) : stored;
      return isEscaped(key) ? key.subarray(1) : key;
    },
  };
}

function isLow(key: Uint8Array): boolean {
  return key.length === 0 || key[0] === 0;
}

function isHigh(key: Uint8Array): boolean {
  return key.length > 1 && key[0] === 0xff && key[1]! >= 0xf5;
}

export const bucketKeys: KeyFormat = formatOf(isLow);
export const mapKeys: KeyFormat = formatOf((key) => isLow(key) || isHigh(key));
