/**
 * The digest of a record: 64 bits over its key and its bytes. Nodes compare digests instead of
 * records (Dynamo §4.7).
 *
 * Equal records have equal digests on every node. Two different records of a key have the same
 * digest in one case of 2^64. As bytes a digest is its two halves, each little-endian.
 */
import type { RecordKey } from '../base/address.ts';
import { hashEntry } from '../base/hash.ts';

/** Two halves of 32 bits. */
export interface Digest {
  readonly high: number;
  readonly low: number;
}

export const DIGEST_BYTES = 8;

/** Holds the last digest, so that a comparison allocates nothing. */
const halves = new Uint32Array(2);

export function recordDigest(key: RecordKey, record: Uint8Array): Digest {
  hashEntry(halves, key, record);
  return { high: halves[0]!, low: halves[1]! };
}

export function isEqualDigest(a: Digest, b: Digest): boolean {
  return a.high === b.high && a.low === b.low;
}

/** A record's digest as {@link DIGEST_BYTES} bytes. */
export function digestBytes(key: RecordKey, record: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(DIGEST_BYTES);
  writeDigest(bytes, 0, recordDigest(key, record));
  return bytes;
}

/** Writes a digest as {@link DIGEST_BYTES} bytes. The caller makes sure that it fits. */
export function writeDigest(target: Uint8Array, offset: number, { high, low }: Digest): void {
  const view = new DataView(target.buffer, target.byteOffset + offset, DIGEST_BYTES);
  view.setUint32(0, high, true);
  view.setUint32(4, low, true);
}

/** True if the digest at `offset` is that of the record. */
export function isDigestOf(
  source: Uint8Array,
  offset: number,
  key: RecordKey,
  record: Uint8Array,
): boolean {
  hashEntry(halves, key, record);
  const view = new DataView(source.buffer, source.byteOffset + offset, DIGEST_BYTES);
  return view.getUint32(0, true) === halves[0] && view.getUint32(4, true) === halves[1];
}
