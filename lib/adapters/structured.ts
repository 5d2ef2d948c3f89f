/**
 * The entry `ringlet/structured`: a codec for what JSON does not have. It writes values with the
 * serializer of V8, whose later releases read what earlier ones have written.
 *
 * A value is a byte with the number of the format, and what the serializer makes of it. Typed arrays
 * have a form of their own, because that of V8 would also hold the rest of their memory.
 */
import { Deserializer, Serializer } from 'node:v8';
import type { Codec } from '../core/base/codec.ts';
import { classOf, hidesContent } from '../core/base/json.ts';
import { messageOf, RingletError, typeName } from '../core/errors.ts';

const FORMAT = 1;

/** The index of each is stored: add new ones at the end. */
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

/** A setting that is in the documents of Node.js, but not in its types. */
interface ViewSetting {
  _setTreatArrayBufferViewsAsHostObjects(isOwn: boolean): void;
}

/** Node.js calls the methods with an underscore. */
class ValueSerializer extends Serializer {
  constructor() {
    super();
    (this as unknown as ViewSetting)._setTreatArrayBufferViewsAsHostObjects(true);
  }

  _writeHostObject(view: ArrayBufferView): void {
    const name = Buffer.isBuffer(view) ? 'Buffer' : typeName(view);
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
    encode(value: T): Uint8Array {
      try {
        checkContent(value);
        const serializer = new ValueSerializer();
        serializer.writeRawBytes(Uint8Array.of(FORMAT));
        serializer.writeHeader();
        serializer.writeValue(value);
        return serializer.releaseBuffer();
      } catch (error) {
        if (error instanceof RingletError) throw error;
        // The message may show a function whole.
        const problem = `The \`structured\` codec cannot encode the value: ${messageOf(error).slice(0, 200)}`;
        throw new RingletError('RINGLET_VALUE_TYPE', problem, {
          cause: error,
          advice:
            'Store only data that `structuredClone()` accepts, and use null for an empty value.',
        });
      }
    },
    decode(encoded: Uint8Array): T {
      if (encoded[0] !== FORMAT)
        throw new TypeError('The bytes were not written by the `structured` codec');
      const deserializer = new ValueDeserializer(encoded.subarray(1));
      deserializer.readHeader();
      return deserializer.readValue() as T;
    },
  });
}

/** Refuses `undefined`, which would look like no value, and objects of which V8 would store nothing. */
function checkContent(value: unknown): void {
  if (value === undefined) throw new TypeError('it is undefined');
  const found = new Set<unknown>([value]);
  // A set hands out what is added while it is walked.
  for (const part of found) {
    if (typeof part !== 'object' || part === null || ArrayBuffer.isView(part)) continue;
    const type = typeName(part);
    if (type === 'Map') for (const entry of part as Map<unknown, unknown>) addAll(found, entry);
    else if (type === 'Set') addAll(found, part as Set<unknown>);
    else if (Array.isArray(part)) addAll(found, part);
    else if (!clonedTypes.has(type)) {
      if (hidesContent(part)) {
        const problem = `The \`structured\` codec cannot encode an instance of ${classOf(part)}, whose contents would be lost`;
        throw new RingletError('RINGLET_VALUE_TYPE', problem, {
          advice: 'Convert it to a plain object or a string first.',
        });
      }
      addAll(found, Object.values(part));
    }
  }
}

/** Others with content that is no member. V8 stores them or says that it cannot. */
const clonedTypes: ReadonlySet<string> = new Set([
  ...['Date', 'RegExp', 'Error', 'Number', 'String', 'Boolean', 'BigInt', 'ArrayBuffer'],
  ...['SharedArrayBuffer', 'Promise', 'WeakMap', 'WeakSet', 'WeakRef'],
]);

function addAll(found: Set<unknown>, parts: Iterable<unknown>): void {
  for (const part of parts) if (typeof part === 'object') found.add(part);
}
