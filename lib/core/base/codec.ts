/** The interface of codecs, which convert an application's values to bytes and back. */
import { copyBytes } from './bytes.ts';

/**
 * Serializes values of type `T` to bytes and back. The built-in codecs are `json()`, `string`,
 * `bytes`, and `structured()` from `ringlet/structured`.
 */
export interface Codec<T> {
  /** The codec's name. It appears in error messages, and is stored with a map's indexes. */
  readonly name: string;
  /**
   * Serializes a value to bytes.
   *
   * @throws {RingletError} RINGLET_VALUE_TYPE, RINGLET_VALUE_DEPTH or RINGLET_VALUE_BUFFER if the
   * value cannot be encoded.
   */
  encode(value: T): Uint8Array;
  /**
   * Deserializes a value. It may modify `bytes`, but must not keep a reference to them. If it
   * throws, the read fails with RINGLET_VALUE_UNREADABLE.
   */
  decode(bytes: Uint8Array): T;
  /**
   * Returns the field at a path such as `owner.id` for a map's secondary indexes, or `undefined` if
   * the value has no such field. Implement it if fields are not plain object properties.
   *
   * @default looks up the value's own properties by name
   */
  fieldAt?(value: T, path: string): unknown;
}

/**
 * The `encode` function of a codec.
 *
 * @param bytesMax The size limit. A larger result would be rejected, so the codec may fail early.
 */
type Encode = (value: never, bytesMax?: number) => Uint8Array;

const exclusive = new WeakSet<Encode>();

/**
 * Marks an `encode` function as always returning fresh bytes that nothing else references, so a
 * write can use them without a copy. The results of other codecs are copied, because the
 * application could modify them while the write is queued.
 */
export function exclusiveEncode<Own extends Encode>(encode: Own): Own {
  exclusive.add(encode);
  return encode;
}

export function isExclusive(encode: Encode): boolean {
  return exclusive.has(encode);
}

type Decode = (bytes: Uint8Array) => unknown;

const readOnly = new WeakSet<Decode>();

/** Marks a `decode` function as neither modifying nor retaining its input, which saves a copy. */
export function readOnlyDecode<Own extends Decode>(decode: Own): Own {
  readOnly.add(decode);
  return decode;
}

/** True if decoding runs application code. Only Ringlet's own codecs use {@link readOnlyDecode}. */
export function hasCustomDecode<T>(codec: Codec<T>): boolean {
  return !readOnly.has(codec.decode);
}

/**
 * Decodes bytes that caches, watches or a write in flight may also use. An application's codec gets
 * a copy, and must be called only through this function.
 */
export function decodeShared<T>(codec: Codec<T>, bytes: Uint8Array): T {
  return codec.decode(readOnly.has(codec.decode) ? bytes : copyBytes(bytes));
}
