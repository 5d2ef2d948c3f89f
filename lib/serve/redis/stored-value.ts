/**
 * How a value of Redis is stored in a map. When it ends says its item.
 *
 * | bytes | |
 * | --- | --- |
 * | 1 | the sum of the flags below |
 * | 8, only with `INLINE_EXPIRY` | the end, in milliseconds since 1970 |
 * | the rest | the string; of a hash each name and each value, after its length in 4 bytes; the same of a sorted set, whose values are scores |
 *
 * Two kinds of values have their end themselves: those whose end is too late for a map, and all that
 * the releases up to 0.3.0 have written, whose items end at about the same time.
 */
import { ReplyError } from './reply.ts';

/** Milliseconds since 1970, a bigint beyond 2^53; `Infinity` if the value stays. */
export type ExpiryMs = number | bigint;

/** The end of a value that stays. */
export const NO_EXPIRY: number = Number.POSITIVE_INFINITY;

export interface StoredValue {
  readonly bytes: Uint8Array;
  readonly endMs: ExpiryMs;
  /** The bytes are those of {@link encodeFields}, unless the hash is divided. */
  readonly isHash?: true;
  /** The bytes say where the fields are: see `hash-fields.ts`. */
  readonly isDivided?: true;
  /** A sorted set: the bytes are fields, each with a score as its value. */
  readonly isSorted?: true;
}

/** Names, as binary strings, and values, in the order in which they were added. */
export type Fields = Map<string, Uint8Array>;

const INLINE_EXPIRY = 1;
const HASH = 2;
/** A hash whose fields are elsewhere. */
const DIVIDED = 4;
/** The end of the value is stored as a whole number, not as a double. */
const BIGINT_EXPIRY = 8;
/**
 * It ends with its item. Earlier releases refuse such a value. They would take it for one that stays, and
 * their next change of it would make it stay.
 */
const ITEM_EXPIRY = 16;
/** Earlier releases refuse it. */
const SORTED = 32;

const FLAGS = [0, INLINE_EXPIRY, INLINE_EXPIRY + BIGINT_EXPIRY, ITEM_EXPIRY].flatMap((flags) => [
  flags,
  flags + HASH,
  flags + HASH + DIVIDED,
  flags + SORTED,
]);
/** The greatest first byte of a value. */
export const FIRST_BYTE_MAX: number = Math.max(...FLAGS);

const INLINE_EXPIRY_BYTES = 8;
const LENGTH_BYTES = 4;

/** The last end that an item of a map can have. */
const ITEM_EXPIRY_MS_MAX = 8.64e15;

/** When the item of a value ends; `null`: never. */
export function expiresMsOf({ endMs }: StoredValue): number | null {
  return endMs <= ITEM_EXPIRY_MS_MAX ? Number(endMs) : null;
}

export function encodeValue(value: StoredValue): Uint8Array {
  const { bytes, endMs, isHash, isDivided, isSorted } = value;
  const headerBytes = headerBytesOf(value);
  const encoded = Buffer.allocUnsafeSlow(headerBytes + bytes.length);
  encoded[0] = (isHash ? HASH : 0) + (isDivided ? DIVIDED : 0) + (isSorted ? SORTED : 0);
  if (headerBytes > 1) {
    encoded[0] += INLINE_EXPIRY;
    if (typeof endMs === 'bigint') {
      encoded[0] += BIGINT_EXPIRY;
      encoded.writeBigInt64BE(endMs, 1);
    } else encoded.writeDoubleBE(endMs, 1);
  } else if (endMs !== NO_EXPIRY) encoded[0] += ITEM_EXPIRY;
  encoded.set(bytes, headerBytes);
  return encoded;
}

/**
 * The inverse of {@link encodeValue}.
 *
 * @param expiresMs When the item ends.
 * @throws {ReplyError} if a later release has written it
 */
export function decodeValue(
  encoded: Uint8Array,
  expiresMs: number | null | undefined,
): StoredValue {
  const flags = encoded[0]!;
  const hasInlineExpiry = (flags & INLINE_EXPIRY) !== 0;
  const headerBytes = hasInlineExpiry ? 1 + INLINE_EXPIRY_BYTES : 1;
  if (!FLAGS.includes(flags) || encoded.length < headerBytes) {
    throw new ReplyError(
      `ERR the stored value has the unknown type ${flags}. Open the data directory with the Ringlet release that wrote it`,
    );
  }
  const bytes = encoded.subarray(headerBytes);
  const endMs = hasInlineExpiry
    ? readExpiry(encoded, (flags & BIGINT_EXPIRY) !== 0)
    : (flags & ITEM_EXPIRY) === 0
      ? NO_EXPIRY
      : (expiresMs ?? NO_EXPIRY);
  if ((flags & SORTED) !== 0) return { bytes, endMs, isSorted: true };
  if ((flags & HASH) === 0) return { bytes, endMs };
  return (flags & DIVIDED) === 0
    ? { bytes, endMs, isHash: true }
    : { bytes, endMs, isHash: true, isDivided: true };
}

function readExpiry({ buffer, byteOffset }: Uint8Array, isBigint: boolean): ExpiryMs {
  const view = new DataView(buffer, byteOffset);
  return isBigint ? view.getBigInt64(1) : view.getFloat64(1);
}

/** Refuses what the cluster would refuse. @throws {ReplyError} */
export function checkSize(value: StoredValue, bytesMax: number): void {
  const length = headerBytesOf(value) + value.bytes.length;
  if (length > bytesMax)
    throw new ReplyError(`ERR value is too large: ${length} bytes, but the limit is ${bytesMax}`);
}

/** Bytes before those of the value. */
function headerBytesOf({ endMs }: StoredValue): number {
  return endMs === NO_EXPIRY || endMs <= ITEM_EXPIRY_MS_MAX ? 1 : 1 + INLINE_EXPIRY_BYTES;
}

export function encodeFields(fields: Iterable<readonly [string, Uint8Array]>): Uint8Array {
  const parts = [...fields];
  let length = 0;
  for (const [name, value] of parts) length += 2 * LENGTH_BYTES + name.length + value.length;
  const encoded = Buffer.allocUnsafeSlow(length);
  let at = 0;
  for (const [name, value] of parts) {
    at = encoded.writeUInt32BE(name.length, at);
    at += encoded.write(name, at, 'latin1');
    at = encoded.writeUInt32BE(value.length, at);
    encoded.set(value, at);
    at += value.length;
  }
  return encoded;
}

export function decodeFields(encoded: Uint8Array): Fields {
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.byteLength);
  let at = 0;
  const next = () => {
    const start = at + LENGTH_BYTES;
    at = start + bytes.readUInt32BE(at);
    return bytes.subarray(start, at);
  };
  const fields: Fields = new Map();
  while (at < bytes.length) fields.set(next().toString('latin1'), next());
  return fields;
}
