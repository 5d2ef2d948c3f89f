/**
 * Encodes and decodes the values of a bucket or map with its codec, and enforces the size limit.
 */

import { isBytes } from '../core/base/bytes.ts';
import { countValue } from '../core/base/call-budget.ts';
import { invalidOption, show } from '../core/base/check.ts';
import {
  type BoundedEncode,
  boundedEncodeOf,
  type Codec,
  decodeShared,
  rejectExpiryWrapper,
  valueTooLarge,
} from '../core/base/codec.ts';
import { PART_COUNT_MAX, partsOfKey } from '../core/base/item-key.ts';
import type { MapKey } from '../core/base/key.ts';
import { copyPadded } from '../core/base/padded-bytes.ts';
import { isRingletError, RingletError, typeName, withCaller } from '../core/errors.ts';

interface ValueEnvironment {
  readonly limits: { readonly valueBytesMax: number };
}

export class ValueFormat<T> {
  readonly codec: Codec<T>;
  private readonly kind: 'bucket' | 'map';
  private readonly name: string;
  private readonly valueBytesMax: number;
  private readonly boundedEncode: BoundedEncode<unknown> | null;

  /**
   * @param kind Identifies the bucket or map in error messages, together with `name`.
   * @throws {RingletError} RINGLET_OPTION_INVALID
   */
  constructor(kind: 'bucket' | 'map', name: string, codec: Codec<T>, { limits }: ValueEnvironment) {
    if (typeof codec?.encode !== 'function' || typeof codec.decode !== 'function') {
      throw invalidOption('codec', codec, 'a codec, such as json()');
    }
    this.codec = codec;
    this.kind = kind;
    this.name = name;
    this.valueBytesMax = limits.valueBytesMax;
    this.boundedEncode = boundedEncodeOf<unknown>(codec);
  }

  /**
   * Encodes a value into bytes that the application cannot modify, so the write can safely be
   * queued or resent.
   *
   * @throws {RingletError} RINGLET_VALUE_TYPE, RINGLET_VALUE_TOO_LARGE, and any error of the codec
   */
  encode(value: T): Uint8Array {
    const { codec, boundedEncode, valueBytesMax } = this;
    let encoded: unknown;
    try {
      rejectWrapper(value);
      encoded = boundedEncode === null ? codec.encode(value) : boundedEncode(value, valueBytesMax);
    } catch (cause) {
      // A custom codec or a getter in the value can throw anything.
      if (isRingletError(cause)) throw withCaller(cause);
      const problem = `The codec ${show(codec.name)} threw an error while encoding the value`;
      throw new RingletError('RINGLET_VALUE_TYPE', problem, {
        cause,
        advice: 'See `error.cause` for the reason, and pass a value that this codec supports.',
      });
    }
    if (!isBytes(encoded)) {
      const problem = `The codec ${show(codec.name)} returned a value of type ${typeName(encoded)} from encode()`;
      throw new RingletError('RINGLET_VALUE_TYPE', problem, {
        advice: 'Change encode() to return a Uint8Array.',
      });
    }
    if (encoded.length > valueBytesMax) throw valueTooLarge(encoded.length, valueBytesMax);
    countValue(encoded.length);
    return boundedEncode === null ? copyPadded(encoded) : encoded;
  }

  /**
   * Decodes a stored value.
   *
   * @param key The value's key, for the error message.
   * @throws {RingletError} RINGLET_VALUE_UNREADABLE
   */
  decode(value: Uint8Array, key: MapKey): T {
    try {
      return decodeShared(this.codec, value);
    } catch (cause) {
      const owner = `${this.kind} ${show(this.name)}`;
      const problem = `The codec ${show(this.codec.name)} cannot decode the value of key ${showKey(key)} in ${owner}`;
      throw new RingletError('RINGLET_VALUE_UNREADABLE', problem, {
        cause,
        advice: `Open the ${this.kind} with the codec that wrote the value, or with \`codec: bytes\` to inspect it.`,
      });
    }
  }
}

/** Rejects the objects that only stand for a value. A custom codec might store them as data. */
function rejectWrapper(value: unknown): void {
  rejectExpiryWrapper(value);
  if (!(value instanceof Promise)) return;
  throw new RingletError('RINGLET_VALUE_TYPE', 'Cannot encode the value: it is a Promise', {
    advice: 'Await it, and store its result.',
  });
}

/** Formats a key for an error message. */
export function showKey(key: MapKey): string {
  const shown = partsOfKey(key)
    .slice(0, PART_COUNT_MAX + 1)
    .map(show)
    .join(', ');
  return Array.isArray(key) ? `[${shown}]` : shown;
}
