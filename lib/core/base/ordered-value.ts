/**
 * An order-preserving encoding of indexed values and key parts as binary strings. Values of different types sort
 * in the order of this table.
 *
 * | value | bytes |
 * | --- | --- |
 * | `null` | 1 |
 * | `false`, `true` | 2 and 3 |
 * | number | 4, then its eight bytes with the sign bit inverted, or with all bits inverted if it is negative |
 * | bigint | 5, then its length and its bytes, both inverted if it is negative |
 * | date | 6, then its Unix time in milliseconds, encoded like a number |
 * | string | 7, then its UTF-8 bytes |
 * | bytes | 8, then the bytes themselves |
 */
import { binaryStringOf, bytesOfBinaryString, isBytes, writeBinaryString } from './bytes.ts';
import { isDate, timeOf } from './dates.ts';
import { binaryKey, type KeyPart, publicKey } from './key.ts';

/**
 * A field value that a secondary index can store and query. Values of different types sort in the
 * order of this union.
 */
export type IndexedValue = null | boolean | number | bigint | Date | string | Uint8Array;

const view = new DataView(new ArrayBuffer(8));
const viewBytes = new Uint8Array(view.buffer);

/**
 * The length byte of a bigint is this value plus its length, or minus its length if it is negative.
 */
const BIGINT_ZERO = 0x80;
const BIGINT_BYTES_MAX = 100;

/** The greatest length of an encoded value that is neither a string nor bytes. */
export const ORDERED_BYTES_MAX = BIGINT_BYTES_MAX + 2;

/**
 * Encodes a value so that byte order matches value order. Returns `null` if the value has no sort
 * order.
 *
 * @param bytesMax The maximum size of a string or byte array.
 */
export function orderedValue(value: unknown, bytesMax: number): string | null {
  if (value === null) return '\x01';
  if (typeof value === 'boolean') return value ? '\x03' : '\x02';
  if (typeof value === 'number') return Number.isNaN(value) ? null : `\x04${numberBytes(value)}`;
  if (typeof value === 'bigint') return orderedBigint(value);
  if (typeof value === 'string') return value === '' ? '\x07' : `\x07${binaryKey(value, bytesMax)}`;
  if (isBytes(value)) return value.length === 0 ? '\x08' : `\x08${binaryKey(value, bytesMax)}`;
  if (!isDate(value)) return null;
  const timeMs = timeOf(value);
  return Number.isNaN(timeMs) ? null : `\x06${numberBytes(timeMs)}`;
}

/**
 * Reverses {@link orderedValue} for the types that a key can have. Returns `null` unless the input is the
 * encoding of a finite number, a string or bytes.
 */
export function keyPartOf(ordered: string): KeyPart | null {
  const content = ordered.slice(1);
  if (ordered[0] === '\x08') return bytesOfBinaryString(content);
  if (ordered[0] === '\x07') {
    const text = publicKey(content);
    return typeof text === 'string' ? text : null;
  }
  if (ordered[0] !== '\x04' || content.length !== viewBytes.length) return null;
  writeBinaryString(viewBytes, 0, content);
  const high = view.getInt32(0);
  view.setUint32(0, high < 0 ? high ^ 0x8000_0000 : ~high);
  if (high >= 0) view.setUint32(4, ~view.getUint32(4));
  const value = view.getFloat64(0);
  return Number.isFinite(value) && !Object.is(value, -0) ? value : null;
}

/** Returns the first byte of the least value of an encoded value's type, and that of the next type. */
export function typeRangeOf(ordered: string): readonly [from: string, to: string] {
  const tag = ordered.charCodeAt(0);
  return tag === 2 || tag === 3 ? ['\x02', '\x04'] : [ordered[0]!, String.fromCharCode(tag + 1)];
}

/** The least encoded value other than `null`. */
export const FIRST_NON_NULL = '\x02';

const TYPE_NAMES = [
  'null',
  'a boolean',
  'a boolean',
  'a number',
  'a bigint',
  'a Date',
  'a string',
  'bytes',
];

/** Names the type of an encoded value for a message. */
export function describeType(ordered: string): string {
  return TYPE_NAMES[ordered.charCodeAt(0) - 1]!;
}

/**
 * Puts 255 after each 0 byte, so that a separator can follow without changing the order. Most numbers have
 * several such bytes, for which a loop is faster than `replaceAll`.
 */
export function escapeZeros(binary: string): string {
  if (!binary.includes('\0')) return binary;
  if (binary.length > ORDERED_BYTES_MAX) return binary.replaceAll('\0', '\0\xff');
  const codes: number[] = [];
  for (let index = 0; index < binary.length; index++) {
    const code = binary.charCodeAt(index);
    codes.push(code);
    if (code === 0) codes.push(255);
  }
  return String.fromCharCode.apply(null, codes);
}

/** Reverses {@link escapeZeros}. */
export function unescapeZeros(escaped: string): string {
  return escaped.includes('\0') ? escaped.replaceAll('\0\xff', '\0') : escaped;
}

function numberBytes(value: number): string {
  // Adding 0 turns -0 into 0, so that both have the same encoding.
  view.setFloat64(0, value + 0);
  const high = view.getUint32(0);
  if (value < 0) {
    view.setUint32(0, ~high);
    view.setUint32(4, ~view.getUint32(4));
  } else view.setUint32(0, high ^ 0x8000_0000);
  return binaryStringOf(viewBytes);
}

function orderedBigint(value: bigint): string | null {
  const isNegative = value < 0n;
  const digits = (isNegative ? -value : value).toString(16);
  const even = digits.length % 2 === 0 ? digits : `0${digits}`;
  const count = even.length / 2;
  if (count > BIGINT_BYTES_MAX) return null;
  const bytes = Array.from({ length: count }, (_, index) => {
    const byte = Number.parseInt(even.slice(2 * index, 2 * index + 2), 16);
    return isNegative ? 255 - byte : byte;
  });
  const first = BIGINT_ZERO + (isNegative ? -count : count);
  return `\x05${String.fromCharCode(first, ...bytes)}`;
}
