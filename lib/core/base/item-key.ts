/**
 * The stored form of a map's keys. The first part of a key with several parts is its group, which alone
 * decides the partition.
 *
 * | key | stored as |
 * | --- | --- |
 * | `'ann'` | `ann` |
 * | `['ann', 'x']` | `ann`, the separator, `x` |
 * | `7` | the marker, `7` as an ordered value |
 * | `['ann', 7, 'x']` | `ann`, the separator, the marker, and each further part as an ordered value with a separator after it |
 *
 * The separator is the bytes 0 and 1. Before it, each byte 0 is followed by the byte 255.
 *
 * A string, bytes, or a pair of these is a *plain* key. Every other key is stored as a plain key of bytes, so
 * the stores need no other format. Its marker and the type of each part let any tool show it as it was written.
 *
 * Invariant: every stored key converts to a key that is stored as the same bytes.
 */

import { RingletError, typeName } from '../errors.ts';
import { type RecordKey, splitRecordKey } from './address.ts';
import { bytesOfBinaryString, isBytes } from './bytes.ts';
import {
  binaryKey,
  checkKeySize,
  GROUP_SEPARATOR,
  type ItemKey,
  type Key,
  type KeyPart,
  type MapKey,
  publicKey,
  type TupleKey,
} from './key.ts';
import { escapeZeros, keyPartOf, orderedValue, unescapeZeros } from './ordered-value.ts';

export const PART_COUNT_MAX = 8;

/** No UTF-8 string contains these bytes, and they are too many to start a binary key by chance. */
export const MARKER = '\xff\xf5\xc0\xfb\xc1';

export function partsOfKey(key: MapKey): readonly KeyPart[] {
  return Array.isArray(key) ? key : [key as KeyPart];
}

/** True if a key has an integer beyond ±(2^53 - 1), which also stands for its neighbors. */
export function hasRoundedPart(key: MapKey): boolean {
  return partsOfKey(key).some((part) => Number.isInteger(part) && !Number.isSafeInteger(part));
}

/** False for a number, and for an array that has a number or is not a pair. */
export function isPlainKey(key: MapKey): key is ItemKey {
  if (!Array.isArray(key)) return typeof key !== 'number';
  return key.length === 2 && typeof key[0] !== 'number' && typeof key[1] !== 'number';
}

/**
 * Encodes a key.
 *
 * @param bytesMax The limit for the first part, and for the other parts together.
 * @throws {RingletError} if the key is invalid.
 */
export function storedItemKey(key: MapKey, bytesMax: number): string {
  if (!Array.isArray(key)) return storedFirstPart(key as KeyPart, bytesMax);
  if (key.length < 2 || key.length > PART_COUNT_MAX) {
    const problem = `Invalid key: got an array of length ${key.length}, expected a single key, a [group, key] pair, or up to ${PART_COUNT_MAX} parts with \`keyType\``;
    throw new RingletError('RINGLET_KEY_TYPE', problem);
  }
  const start = storedFirstPart(key[0], bytesMax) + GROUP_SEPARATOR;
  if (isPlainKey(key as TupleKey)) return start + binaryKey(key[1], bytesMax);
  return (
    start +
    checkKeySize(storedLaterParts(partsOfKey(key).slice(1), bytesMax) + GROUP_SEPARATOR, bytesMax)
  );
}

/** Encodes a key with one part, or a group. */
export function storedFirstPart(part: KeyPart, bytesMax: number): string {
  if (typeof part !== 'number') return escapeZeros(binaryKey(part, bytesMax));
  return escapeZeros(checkKeySize(MARKER + orderedPart(part, bytesMax), bytesMax));
}

/** Returns the binary key that is stored as the same bytes as a number key. */
export function bytesOfNumberKey(key: number): Uint8Array {
  return bytesOfBinaryString(MARKER + orderedPart(key, Number.POSITIVE_INFINITY));
}

/**
 * Encodes the parts after the group, without the last separator. If the last part is a string or bytes, the
 * result is a prefix of all keys whose part starts with it.
 */
export function storedLaterParts(parts: readonly KeyPart[], bytesMax: number): string {
  const encoded = Array.from(parts, (part) => escapeZeros(orderedPart(part, bytesMax)));
  return MARKER + encoded.join(GROUP_SEPARATOR);
}

function orderedPart(part: unknown, bytesMax: number): string {
  const isPart = typeof part === 'string' || typeof part === 'number' || isBytes(part);
  const ordered = isPart ? orderedValue(part, bytesMax) : null;
  if (ordered !== null) return ordered;
  const problem = `Invalid key: got ${isPart ? part : typeName(part)}, expected a string, a number or a Uint8Array`;
  throw new RingletError('RINGLET_KEY_TYPE', problem);
}

/**
 * The bucket or map name and the key of a record, as an application sees them. Internal records
 * (transaction intents, the sequence number reservation and indexes) have only a kind.
 */
type PublicNames =
  | { readonly kind: 'bucket'; readonly name: string; readonly key: Key }
  | { readonly kind: 'map'; readonly name: string; readonly key: MapKey }
  | { readonly kind: 'transaction' | 'tickets' | 'index' };

export function publicNames(recordKey: RecordKey): PublicNames {
  const { kind, name, key } = splitRecordKey(recordKey);
  if (kind !== 'bucket' && kind !== 'map') return { kind };
  // The names of buckets and maps are always valid UTF-8.
  const named = { name: publicKey(name) as string };
  return kind === 'bucket'
    ? { kind, ...named, key: publicKey(key) }
    : { kind, ...named, key: publicItemKey(key) };
}

/** Reverses {@link storedItemKey}. A part without a stored type becomes a string if it is valid UTF-8. */
export function publicItemKey(stored: string): MapKey {
  const end = stored.indexOf(GROUP_SEPARATOR);
  if (end < 0) return firstPartOf(unescapeZeros(stored));
  const group = unescapeZeros(stored.slice(0, end));
  const rest = stored.slice(end + GROUP_SEPARATOR.length);
  const parts = laterPartsOf(rest);
  const key = parts && ([firstPartOf(group), ...parts] as unknown as TupleKey);
  return key === null || isPlainKey(key) ? [publicKey(group), publicKey(rest)] : key;
}

function firstPartOf(binary: string): KeyPart {
  const part = binary.startsWith(MARKER) ? keyPartOf(binary.slice(MARKER.length)) : null;
  return typeof part === 'number' ? part : publicKey(binary);
}

/** Returns `null` unless the input is exactly what {@link storedItemKey} writes. */
function laterPartsOf(rest: string): KeyPart[] | null {
  if (!rest.startsWith(MARKER) || !rest.endsWith(GROUP_SEPARATOR)) return null;
  const parts: KeyPart[] = [];
  for (const escaped of rest.slice(MARKER.length, -GROUP_SEPARATOR.length).split(GROUP_SEPARATOR)) {
    const part = /\0(?!\xff)/.test(escaped) ? null : keyPartOf(unescapeZeros(escaped));
    if (part === null) return null;
    parts.push(part);
  }
  return parts.length < PART_COUNT_MAX ? parts : null;
}

/**
 * Formats a record key for a message, such as `carts/cart:42`.
 *
 * @param show Converts a binary string to printable text.
 */
export function describeNames(recordKey: RecordKey, show: (binary: string) => string): string {
  const { kind, name, key } = splitRecordKey(recordKey);
  if (kind === 'bucket') return `${show(name)}/${show(key)}`;
  if (kind === 'transaction') return `transaction ${show(key)}`;
  if (kind === 'tickets') return 'tickets of maps';
  if (kind === 'index') return `index of map ${show(name)}, ${show(key)}`;
  const parts = partsOfKey(publicItemKey(key)).map((part) =>
    typeof part === 'number' || part.length === 0 ? String(part) : binaryKey(part, key.length),
  );
  return `map ${[name, ...parts].map(show).join('/')}`;
}
