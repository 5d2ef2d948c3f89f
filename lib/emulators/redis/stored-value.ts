/**
 * The binary format of a Redis value in a map. A value's expiry is normally that of its map item.
 *
 * | Bytes | Content |
 * | --- | --- |
 * | 1 | The sum of the flags below |
 * | 8, only with `INLINE_EXPIRY` | The expiry as a Unix time in milliseconds |
 * | The rest | The string, or the names and values of a hash, each preceded by a 4-byte length. A sorted set is stored like a hash, with scores as values. |
 *
 * Two kinds of values store their expiry inline: those that expire later than a map allows, and all
 * that releases up to 0.3.0 wrote. The map items of the latter expire at about the same time.
 */
import { ReplyError } from './reply.ts';

/**
 * An expiry as a Unix time in milliseconds. It is a bigint beyond 2^53, and `Infinity` if the value
 * never expires.
 */
export type ExpiryMs = number | bigint;

/** The expiry of a value that has no TTL. */
export const NO_EXPIRY: number = Number.POSITIVE_INFINITY;

export interface StoredValue {
  readonly bytes: Uint8Array;
  readonly endMs: ExpiryMs;
  /** True for a hash. Its bytes come from {@link encodeFields}, unless `isDivided` is set. */
  readonly isHash?: true;
  /**
   * True for a large hash, whose fields are stored in separate map items. Its bytes then hold only
   * its ID and the number of those items.
   */
  readonly isDivided?: true;
  /** True for a sorted set. Its bytes are encoded fields whose values are scores. */
  readonly isSorted?: true;
}

/** The fields of a hash in insertion order. Names are binary strings. */
export type Fields = Map<string, Uint8Array>;

const INLINE_EXPIRY = 1;
const HASH = 2;
/** The flag for a large hash, whose fields are stored in separate parts. */
const DIVIDED = 4;
/** The flag for an inline expiry that is a 64-bit integer instead of a double. */
const BIGINT_EXPIRY = 8;
/**
 * The flag for a value that expires with its map item. Earlier releases reject a value with this
 * flag, which is intended, because they would otherwise drop its expiry on their next write.
 */
const ITEM_EXPIRY = 16;
/** The flag for a sorted set. Earlier releases reject such values. */
const SORTED = 32;

const FLAGS = [0, INLINE_EXPIRY, INLINE_EXPIRY + BIGINT_EXPIRY, ITEM_EXPIRY].flatMap((flags) => [
  flags,
  flags + HASH,
  flags + HASH + DIVIDED,
  flags + SORTED,
]);
/** The highest possible first byte of an encoded value. */
export const FIRST_BYTE_MAX: number = Math.max(...FLAGS);

const INLINE_EXPIRY_BYTES = 8;
/** The size of the length that precedes each name and value of a field. */
export const LENGTH_BYTES = 4;

/** The latest expiry time that a map item can have. */
const ITEM_EXPIRY_MS_MAX = 8.64e15;

/** Returns the expiry time for a value's map item, or `null` if the item must not expire. */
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
 * Decodes the result of {@link encodeValue}.
 * @param expiresMs The expiry time of the map item.
 * @throws {ReplyError} if the value has an unknown format from a later release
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

/**
 * Rejects a value that exceeds the cluster's size limit.
 * @throws {ReplyError}
 */
export function checkSize(value: StoredValue, bytesMax: number): void {
  const length = headerBytesOf(value) + value.bytes.length;
  if (length > bytesMax)
    throw new ReplyError(`ERR value is too large: ${length} bytes, but the limit is ${bytesMax}`);
}

/** Returns the size of a value's header: its flags and any inline expiry. */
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
