/** The interface of codecs, which convert an application's values to bytes and back. */
import { RingletError } from '../errors.ts';
import { copyBytes } from './bytes.ts';

/**
 * Serializes values of type `T` to bytes and back. The built-in codecs are `json()`, `string`,
 * `bytes`, and `structured()` from `ringlet/structured`.
 */
export interface Codec<T> {
  /**
   * The codec's name. It appears in error messages, and is stored with a map's indexes.
   *
   * A codec that changes indexed fields in `decode` needs its own name. Otherwise, writers that lack the
   * codec, such as the REPL, index the stored fields instead. If you change that `decode`, rebuild the
   * indexes. A map with a unique index accepts new values only from writers that have its codec.
   */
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
 * The implementation of a built-in codec's `encode`. It returns fresh bytes that nothing else
 * references, so a write can use them without a copy.
 *
 * @param bytesMax The size limit. The function fails before it encodes a much larger value.
 */
export type BoundedEncode<T> = (value: T, bytesMax?: number) => Uint8Array;

const bounded = new WeakMap<object, unknown>();

/**
 * Returns the public `encode` function of a built-in codec. It takes no size limit, because a call
 * such as `values.map(codec.encode)` passes other arguments.
 */
export function builtInEncode<T>(implementation: BoundedEncode<T>): Codec<T>['encode'] {
  const encode = (value: T): Uint8Array => implementation(value);
  bounded.set(encode, implementation);
  return encode;
}

/** Returns the function that was passed to {@link builtInEncode}, or `null` for other codecs. */
export function boundedEncodeOf<T>(codec: Codec<T>): BoundedEncode<T> | null {
  return (bounded.get(codec.encode) as BoundedEncode<T> | undefined) ?? null;
}

/** @param size The encoded size in bytes, or a lower bound for it. */
export function valueTooLarge(size: number | `at least ${number}`, bytesMax: number): RingletError {
  const problem = `The encoded value is ${size} bytes, but the limit is ${bytesMax} bytes`;
  return new RingletError('RINGLET_VALUE_TOO_LARGE', problem, {
    advice: 'Split the value across several keys, or compress it.',
  });
}

/**
 * The `toJSON` method of the wrappers that `withExpiry()` returns. A serializer reaches a wrapper
 * only if no write has unwrapped it, and must then fail instead of storing it as data.
 */
export function throwMisplacedExpiry(): never {
  const problem = 'withExpiry() can wrap only the whole value of a map item';
  throw new RingletError('RINGLET_VALUE_TYPE', problem, {
    advice:
      'Do not nest it in another value, or use it for a bucket or a job. To make a key in a bucket expire, pass the `ttlMs` option.',
  });
}

/** @throws {RingletError} RINGLET_VALUE_TYPE if `value` is the result of `withExpiry()` */
export function rejectExpiryWrapper(value: unknown): void {
  if ((value as { toJSON?: unknown } | null)?.toJSON === throwMisplacedExpiry)
    throwMisplacedExpiry();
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
