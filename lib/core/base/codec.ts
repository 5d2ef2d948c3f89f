/** The interface of codecs. */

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
   * Deserializes a value. It must not keep a reference to `bytes`. If it throws, the read fails
   * with RINGLET_VALUE_UNREADABLE.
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

/** @param bytesMax A longer result is refused, so it need not be made. */
type Encode = (value: never, bytesMax?: number) => Uint8Array;

const exclusive = new WeakSet<Encode>();

/**
 * Marks an `encode` whose bytes nobody else has. A write keeps them. It copies those of other codecs,
 * because the application may change them while the write waits.
 */
export function exclusiveEncode<Own extends Encode>(encode: Own): Own {
  exclusive.add(encode);
  return encode;
}

export function isExclusive(encode: Encode): boolean {
  return exclusive.has(encode);
}
