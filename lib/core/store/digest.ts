/**
 * Record digests. A digest is a 64-bit hash of a record's key and bytes, which nodes compare
 * instead of the records themselves (Dynamo §4.7).
 *
 * Equal records have equal digests on every node. Two different records of a key collide with a
 * probability of 2^-64. A digest is encoded as its high half followed by its low half, each
 * little-endian.
 */
import type { RecordKey } from '../base/address.ts';
import { hashEntry } from '../base/hash.ts';

/** A 64-bit digest, as two 32-bit halves. */
export interface Digest {
  readonly high: number;
  readonly low: number;
}

export const DIGEST_BYTES = 8;

/** A scratch buffer for the last computed digest. */
const halves = new Uint32Array(2);

export function recordDigest(key: RecordKey, record: Uint8Array): Digest {
  hashEntry(halves, key, record);
  return { high: halves[0]!, low: halves[1]! };
}

export function isEqualDigest(a: Digest, b: Digest): boolean {
  return a.high === b.high && a.low === b.low;
}

/** Returns a record's digest, encoded as {@link DIGEST_BYTES} bytes. */
export function digestBytes(key: RecordKey, record: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(DIGEST_BYTES);
  writeDigest(bytes, 0, recordDigest(key, record));
  return bytes;
}

/** Writes a digest as {@link DIGEST_BYTES} bytes. The caller must ensure that it fits. */
export function writeDigest(target: Uint8Array, offset: number, { high, low }: Digest): void {
  for (let index = 0; index < 4; index++) {
    target[offset + index] = high >>> (8 * index);
    target[offset + 4 + index] = low >>> (8 * index);
  }
}

/** Reads a digest that {@link writeDigest} has written. */
export function readDigest(source: Uint8Array, offset: number): Digest {
  return { high: uint32At(source, offset), low: uint32At(source, offset + 4) };
}

function uint32At(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
  );
}

/** Encodes digests one after another, as messages list them. */
export function encodeDigests(digests: readonly Digest[]): Uint8Array {
  const bytes = new Uint8Array(digests.length * DIGEST_BYTES);
  for (const [index, digest] of digests.entries()) writeDigest(bytes, index * DIGEST_BYTES, digest);
  return bytes;
}
