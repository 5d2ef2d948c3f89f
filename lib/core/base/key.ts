/**
 * Converts keys between their public form (a string or bytes) and the internal form, which is a
 * binary string of the key's bytes. Strings are encoded as UTF-8 without Unicode normalization, so
 * the composed and decomposed forms of `é` are different keys.
 */

import { RingletError, typeName } from '../errors.ts';
import { binaryStringOf, isBytes } from './bytes.ts';

/** A key in a bucket or map: a string, or a `Uint8Array` for binary keys. */
export type Key = string | Uint8Array;

/**
 * A composite map key, `[group, key]`. Items in the same group are stored on the same nodes in key
 * order, so a group can be scanned efficiently.
 */
export type GroupedKey = readonly [group: Key, key: Key];

/** The key of an item in a map without a `keyType`: either a single key or a `[group, key]` pair. */
export type ItemKey = Key | GroupedKey;

/** One part of a map's key. A number needs the option `keyType`. */
export type KeyPart = Key | number;

/** A key of two to eight parts, of which the first is the group. It needs the option `keyType`. */
export type TupleKey = readonly [group: KeyPart, second: KeyPart, ...others: KeyPart[]];

/** The key of an item in any map. */
export type MapKey = ItemKey | number | TupleKey;

/** The separator between the group and the key in a stored map key. */
export const GROUP_SEPARATOR = '\0\x01';

const NUMBER_ADVICE =
  "In a map, pass the option `keyType`. In a bucket, convert the number with `String(id).padStart(16, '0')`, which keeps the order of non-negative integers.";

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Checks a key and converts it to a binary string. ASCII text, the common case, is returned
 * unchanged.
 *
 * @throws {RingletError} RINGLET_KEY_TYPE, RINGLET_KEY_EMPTY, RINGLET_KEY_TOO_LARGE,
 * RINGLET_KEY_ENCODING
 */
export function binaryKey(key: unknown, bytesMax: number): string {
  const isText = typeof key === 'string';
  if (!isText && !isBytes(key)) {
    throw new RingletError(
      'RINGLET_KEY_TYPE',
      `Invalid key: got ${typeName(key)}, expected a string or a Uint8Array`,
      { advice: typeof key === 'number' ? NUMBER_ADVICE : undefined },
    );
  }
  if (key.length === 0) {
    throw new RingletError('RINGLET_KEY_EMPTY', 'The key is empty', {
      advice: `Pass a key of 1 to ${bytesMax} bytes.`,
    });
  }
  // A string has at least as many UTF-8 bytes as characters, so an overlong one can be rejected
  // before it is encoded.
  if (key.length > bytesMax) throw tooLarge(key.length, isText ? 'characters' : 'bytes', bytesMax);
  if (isText && isAscii(key)) return key;
  return checkKeySize(binaryStringOf(isText ? encodeText(key) : key), bytesMax);
}

/** @throws {RingletError} RINGLET_KEY_TOO_LARGE */
export function checkKeySize(binary: string, bytesMax: number): string {
  if (binary.length > bytesMax) throw tooLarge(binary.length, 'bytes', bytesMax);
  return binary;
}

function tooLarge(count: number, unit: string, bytesMax: number): RingletError {
  const problem = `The key is ${count} ${unit} long, but the limit is ${bytesMax} bytes`;
  return new RingletError('RINGLET_KEY_TOO_LARGE', problem, {
    advice: 'Use a shorter key, such as a hash of this one.',
  });
}

function encodeText(key: string): Uint8Array {
  if (key.isWellFormed()) return encoder.encode(key);
  const problem = 'The key contains a lone surrogate, which cannot be encoded as UTF-8';
  throw new RingletError('RINGLET_KEY_ENCODING', problem, {
    advice: 'Pass a well-formed string, or a Uint8Array for a binary key.',
  });
}

function isAscii(text: string): boolean {
  for (let index = 0; index < text.length; index++) {
    if (text.charCodeAt(index) >= 0x80) return false;
  }
  return true;
}

/** Converts a binary key to its public form: a string if it is valid UTF-8, and bytes otherwise. */
export function publicKey(binary: string): Key {
  if (isAscii(binary)) return binary;
  const bytes = Uint8Array.from(binary, (character) => character.charCodeAt(0));
  try {
    return decoder.decode(bytes);
  } catch {
    return bytes;
  }
}
