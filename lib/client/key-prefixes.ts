/** Turns the name of a bucket or a map into the prefix of its record keys. */
import { bucketPrefix, mapPrefix } from '../core/base/address.ts';
import { binaryStringOf } from '../core/base/bytes.ts';
import { invalidOption } from '../core/base/check.ts';

const encoder = new TextEncoder();

const NAME_BYTES_MAX = 64;

/**
 * Returns the prefix of all record keys of a bucket.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function bucketKeyPrefix(name: unknown): string {
  return bucketPrefix(binaryName('bucket', name));
}

/** Returns the prefix of all record keys of a map. */
export function mapKeyPrefix(name: unknown): string {
  return mapPrefix(binaryName('map', name));
}

/**
 * Validates the name of a bucket or map, and returns it as a binary string.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
function binaryName(kind: 'bucket' | 'map', name: unknown): string {
  const isText = typeof name === 'string' && name.length <= NAME_BYTES_MAX && name.isWellFormed();
  const encoded = encoder.encode(isText ? name : '');
  if (encoded.length >= 1 && encoded.length <= NAME_BYTES_MAX) return binaryStringOf(encoded);
  throw invalidOption(`${kind} name`, name, `a string of 1 to ${NAME_BYTES_MAX} bytes`);
}
