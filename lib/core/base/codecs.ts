/**
 * The built-in `bytes` and `string` codecs.
 *
 * Invariant: a value that would not survive a round trip unchanged is rejected when it is written,
 * not when it is read.
 */
import { RingletError, typeName } from '../errors.ts';
import { isBytes } from './bytes.ts';
import { builtInEncode, type Codec, readOnlyDecode, valueTooLarge } from './codec.ts';

/** The codec for `Uint8Array` values, which it stores unchanged. It is the default for buckets. */
export const bytes: Codec<Uint8Array> = Object.freeze({
  name: 'bytes',
  encode(value: Uint8Array): Uint8Array {
    if (!isBytes(value)) {
      throw new RingletError(
        'RINGLET_VALUE_TYPE',
        `The \`bytes\` codec needs a Uint8Array, but the value is of type ${typeName(value)}`,
        {
          advice:
            'Open the bucket or map with `codec: string` for strings, or with `codec: json()` for other values.',
        },
      );
    }
    const { buffer } = value;
    if (!(buffer instanceof ArrayBuffer) && isSharedBuffer(buffer)) {
      throw unstableBuffer('is a SharedArrayBuffer, so another thread could change it');
    }
    if (buffer.resizable) throw unstableBuffer('is resizable, so its length could change');
    if (buffer.detached) {
      const problem = "The value's ArrayBuffer is detached, because it was transferred";
      throw new RingletError('RINGLET_VALUE_BUFFER', problem, {
        advice: 'Copy the bytes with `new Uint8Array(value)` before you transfer the buffer.',
      });
    }
    return value;
  },
  decode: readOnlyDecode((encoded: Uint8Array): Uint8Array => {
    // `slice()` would not copy a Buffer.
    return new Uint8Array(encoded);
  }),
});

function unstableBuffer(reason: string): RingletError {
  const problem = `The value's buffer ${reason} during the write`;
  return new RingletError('RINGLET_VALUE_BUFFER', problem, {
    advice: 'Pass a copy, such as `new Uint8Array(value)`.',
  });
}

/** True for a shared buffer of any JavaScript realm, which `instanceof` would miss. */
function isSharedBuffer(buffer: ArrayBufferLike): buffer is SharedArrayBuffer {
  return typeName(buffer) === 'SharedArrayBuffer';
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * The codec for string values, which it stores as UTF-8. It rejects strings that contain a lone
 * surrogate.
 */
export const string: Codec<string> = Object.freeze({
  name: 'string',
  encode: builtInEncode((value: string, bytesMax = Number.POSITIVE_INFINITY): Uint8Array => {
    if (typeof value !== 'string') {
      throw new RingletError(
        'RINGLET_VALUE_TYPE',
        `The \`string\` codec needs a string, but the value is of type ${typeName(value)}`,
        { advice: 'Pass a string, or open the bucket or map with `codec: json()`.' },
      );
    }
    if (value.length > bytesMax) throw valueTooLarge(`at least ${value.length}`, bytesMax);
    if (!value.isWellFormed()) {
      const problem = 'The value contains a lone surrogate, which cannot be encoded as UTF-8';
      throw new RingletError('RINGLET_VALUE_TYPE', problem, {
        advice: 'Call `toWellFormed()` on the string, or use the `json()` codec, which escapes it.',
      });
    }
    return encoder.encode(value);
  }),
  decode: readOnlyDecode((encoded: Uint8Array): string => {
    return decoder.decode(encoded);
  }),
});
