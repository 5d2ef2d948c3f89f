/**
 * The entry point `ringlet/structured`: a codec for types that JSON cannot represent. It uses V8's
 * serializer, whose format is backward compatible.
 *
 * An encoded value is a format byte followed by the serializer's output. Typed arrays have a custom
 * encoding, because V8's would include their entire underlying buffer.
 */

import { types } from 'node:util';
import { Deserializer, Serializer } from 'node:v8';
import { copyBytes, isBytes } from '../core/base/bytes.ts';
import {
  builtInEncode,
  type Codec,
  readOnlyDecode,
  rejectExpiryWrapper,
  valueTooLarge,
} from '../core/base/codec.ts';
import { classOf, hidesContent } from '../core/base/json.ts';
import { messageOf, RingletError, typeName } from '../core/errors.ts';

const FORMAT = 1;

/**
 * The supported typed array classes. Values store an index into this list, so only append to it.
 */
const viewNames = [
  'Buffer',
  'Uint8Array',
  'Uint8ClampedArray',
  'Int8Array',
  'Uint16Array',
  'Int16Array',
  'Uint32Array',
  'Int32Array',
  'BigUint64Array',
  'BigInt64Array',
  'Float32Array',
  'Float64Array',
  'DataView',
  'Float16Array',
] as const;

type ViewClass = new (buffer: ArrayBuffer) => ArrayBufferView;

/** A serializer method that Node.js documents, but omits from its type declarations. */
interface ViewSetting {
  _setTreatArrayBufferViewsAsHostObjects(isOwn: boolean): void;
}

/** A serializer that writes typed arrays through the `_writeHostObject` hook of Node.js. */
class ValueSerializer extends Serializer {
  constructor() {
    super();
    (this as unknown as ViewSetting)._setTreatArrayBufferViewsAsHostObjects(true);
  }

  _writeHostObject(view: ArrayBufferView): void {
    const name = Buffer.isBuffer(view) ? 'Buffer' : isBytes(view) ? 'Uint8Array' : typeName(view);
    const index = (viewNames as readonly string[]).indexOf(name);
    if (!ArrayBuffer.isView(view) || index === -1) throw new TypeError(`${name} cannot be stored`);
    this.writeUint32(index);
    this.writeUint32(view.byteLength);
    this.writeRawBytes(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
  }
}

class ValueDeserializer extends Deserializer {
  _readHostObject(): ArrayBufferView {
    const name = viewNames[this.readUint32()]!;
    const bytes = Uint8Array.from(this.readRawBytes(this.readUint32()));
    if (name === 'Buffer') return Buffer.from(bytes.buffer);
    const View = (globalThis as unknown as Record<string, ViewClass | undefined>)[name];
    if (View === undefined) throw new TypeError(`This version of Node.js does not support ${name}`);
    return new View(bytes.buffer);
  }
}

/**
 * Returns a codec for values that `structuredClone()` supports, including Dates, Maps, Sets,
 * bigints, typed arrays, Buffers and circular references.
 *
 * Values are restored with their original types, except that class instances become plain objects.
 * The codec rejects functions and other values whose contents would be lost. It uses V8's
 * serialization format, so only Node.js applications can read the stored bytes.
 *
 * @example const visits = cluster.map('visits', { codec: structured<Map<string, Date>>() });
 */
export function structured<T>(): Codec<T> {
  return Object.freeze({
    name: 'structured',
    encode: builtInEncode((value: T, bytesMax?: number): Uint8Array => {
      try {
        checkContent(value, bytesMax ?? Number.POSITIVE_INFINITY);
        const serializer = new ValueSerializer();
        serializer.writeRawBytes(Uint8Array.of(FORMAT));
        serializer.writeHeader();
        serializer.writeValue(value);
        const encoded = serializer.releaseBuffer();
        // The serializer's buffer has spare capacity, which a queued write should not retain.
        return bytesMax === undefined ? encoded : copyBytes(encoded);
      } catch (error) {
        if (error instanceof RingletError) throw error;
        // V8's message can contain a function's entire source, so it is truncated.
        const problem = `The \`structured\` codec cannot encode the value: ${messageOf(error).slice(0, 200)}`;
        throw new RingletError('RINGLET_VALUE_TYPE', problem, {
          cause: error,
          advice:
            'Store only data that `structuredClone()` accepts, and use null for an empty value.',
        });
      }
    }),
    decode: readOnlyDecode((encoded: Uint8Array): T => {
      if (encoded[0] !== FORMAT)
        throw new TypeError('The bytes were not written by the `structured` codec');
      const deserializer = new ValueDeserializer(encoded.subarray(1));
      deserializer.readHeader();
      return deserializer.readValue() as T;
    }),
  });
}

/**
 * Rejects `undefined`, which would look like a missing value, objects whose contents V8 would
 * silently drop, and values that are certain to exceed the size limit.
 */
function checkContent(value: unknown, bytesMax: number): void {
  if (value === undefined) throw new TypeError('it is undefined');
  const found = new Set<object>();
  let bytes = 0;
  const count = (size: number): void => {
    bytes += size;
    if (bytes > bytesMax) throw valueTooLarge(`at least ${bytes}`, bytesMax);
  };
  const add = (part: unknown): void => {
    if (typeof part === 'string') count(part.length + 2);
    else if (typeof part === 'object' && part !== null) {
      count(2);
      found.add(part);
    } else if (part !== undefined) count(1);
  };
  add(value);
  // The loop reaches all nested values, because iterating over a Set also visits the elements that
  // are added during the loop.
  for (const part of found) {
    const type = typeName(part);
    if (ArrayBuffer.isView(part) || type === 'ArrayBuffer') count((part as ArrayBuffer).byteLength);
    else if (type === 'Map') for (const entry of part as Map<unknown, unknown>) entry.forEach(add);
    else if (type === 'Set' || Array.isArray(part)) for (const item of part as unknown[]) add(item);
    else if (type === 'String') add(part.valueOf());
    else if (type === 'Error') add(Object.getOwnPropertyDescriptor(part, 'message')?.value);
    else if (!clonedTypes.has(type) && !types.isDate(part)) {
      rejectExpiryWrapper(part);
      if (hidesContent(part)) {
        const problem = `The \`structured\` codec cannot encode an instance of ${classOf(part)}, whose contents would be lost`;
        throw new RingletError('RINGLET_VALUE_TYPE', problem, {
          advice: 'Convert it to a plain object or a string first.',
        });
      }
      for (const name of Object.keys(part)) {
        // V8 stores an integer name as a number, which can be shorter than its digits.
        count(name.length > INTEGER_DIGITS_MAX ? name.length : 2);
        add((part as Record<string, unknown>)[name]);
      }
    }
  }
}

const INTEGER_DIGITS_MAX = 10;

/** Built-in types with internal state that V8 either serializes or rejects with an error. */
const clonedTypes: ReadonlySet<string> = new Set([
  ...['RegExp', 'Error', 'Number', 'String', 'Boolean', 'BigInt', 'ArrayBuffer'],
  ...['SharedArrayBuffer', 'Promise', 'WeakMap', 'WeakSet', 'WeakRef'],
]);
