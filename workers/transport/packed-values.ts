/**
 * A compact binary encoding of plain data, for the remote calls that have no format of their own.
 * For small messages, the Node.js serializer is several times slower, so it encodes only the values
 * that this encoding cannot represent.
 *
 * A value is one byte for its kind, followed by its content. An array has its length and then its
 * elements. An object has its number of properties and then each name and value. Common names are
 * encoded as one byte.
 *
 * Invariant: {@link readValue} returns the value that {@link writeValue} encoded, or throws
 * {@link MalformedError}. Decoded byte arrays are views of the input.
 */
import { type ByteReader, type ByteWriter, MalformedError } from '../../lib/core/base/bytes.ts';

const Kind = {
  Undefined: 0,
  Null: 1,
  False: 2,
  True: 3,
  Whole: 4,
  Number: 5,
  Text: 6,
  Bytes: 7,
  List: 8,
  Object: 9,
  Serialized: 10,
} as const;

/** The property names that have one-byte codes. */
const names = [
  ...['recordKey', 'item', 'itemVersion', 'value', 'expiresMs', 'before', 'isInitial'],
  ...['callbacks', 'indexer', 'indexes', 'id', 'name', 'fields', 'codec'],
];
const numberOfName = new Map(names.map((name, index) => [name, index + 1]));

/** The code that precedes a property name that is written out in full. */
const OTHER_NAME = 0;

const DEPTH_MAX = 16;
const WIDE_PATTERN = /[\u0100-\uffff]/;

/**
 * Appends the encoding of a value.
 *
 * @throws the error of the Node.js serializer, if the value cannot be cloned
 */
export function writeValue(writer: ByteWriter, value: unknown): void {
  const start = writer.length;
  if (writePacked(writer, value, 0)) return;
  writer.length = start;
  writer.uint8(Kind.Serialized);
  writer.blob(serializer().serialize(value));
}

/** Loads `node:v8` on demand, because most applications never need it. */
function serializer(): typeof import('node:v8') {
  return process.getBuiltinModule('node:v8');
}

/**
 * Appends the compact encoding of a value.
 *
 * @returns `false` if part of the value cannot be encoded, in which case the writer holds a partial
 * encoding
 */
function writePacked(writer: ByteWriter, value: unknown, depth: number): boolean {
  if (typeof value === 'number') {
    const isWhole = value >>> 0 === value && !Object.is(value, -0);
    writer.uint8(isWhole ? Kind.Whole : Kind.Number);
    if (isWhole) writer.varint(value);
    else writer.float64(value);
  } else if (typeof value === 'string') {
    writer.uint8(Kind.Text);
    return writeText(writer, value);
  } else if (value === undefined) writer.uint8(Kind.Undefined);
  else if (value === null) writer.uint8(Kind.Null);
  else if (typeof value === 'boolean') writer.uint8(value ? Kind.True : Kind.False);
  else return depth < DEPTH_MAX && writeObject(writer, value, depth + 1);
  return true;
}

function writeText(writer: ByteWriter, text: string): boolean {
  if (WIDE_PATTERN.test(text)) return false;
  writer.binaryString(text);
  return true;
}

function writeObject(writer: ByteWriter, value: NonNullable<unknown>, depth: number): boolean {
  if (Array.isArray(value)) {
    writer.uint8(Kind.List);
    writer.varint(value.length);
    for (const member of value) if (!writePacked(writer, member, depth)) return false;
    return true;
  }
  if (value instanceof Uint8Array) {
    writer.uint8(Kind.Bytes);
    writer.blob(value);
    return true;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  const own = Object.keys(value);
  writer.uint8(Kind.Object);
  writer.varint(own.length);
  for (const name of own) {
    const number = numberOfName.get(name) ?? OTHER_NAME;
    writer.uint8(number);
    if (number === OTHER_NAME && (name === '__proto__' || !writeText(writer, name))) return false;
    if (!writePacked(writer, (value as Record<string, unknown>)[name], depth)) return false;
  }
  return true;
}

/** Decodes the next value. @throws {MalformedError} */
export function readValue(reader: ByteReader, depth = 0): unknown {
  if (depth > DEPTH_MAX) throw new MalformedError('The value is nested too deeply');
  switch (reader.uint8()) {
    case Kind.Undefined:
      return undefined;
    case Kind.Null:
      return null;
    case Kind.False:
      return false;
    case Kind.True:
      return true;
    case Kind.Whole:
      return reader.varint();
    case Kind.Number:
      return reader.float64();
    case Kind.Text:
      return reader.binaryString();
    case Kind.Bytes:
      return reader.blob();
    case Kind.List:
      return readList(reader, depth + 1);
    case Kind.Object:
      return readObject(reader, depth + 1);
    case Kind.Serialized:
      return deserialize(reader.blob());
    default:
      throw new MalformedError('Unknown kind of value');
  }
}

function deserialize(bytes: Uint8Array): unknown {
  try {
    return serializer().deserialize(bytes);
  } catch (cause) {
    throw new MalformedError('Invalid serialized value', { cause });
  }
}

function readList(reader: ByteReader, depth: number): unknown[] {
  const list: unknown[] = [];
  for (let count = reader.varint(); count > 0; count--) list.push(readValue(reader, depth));
  return list;
}

function readObject(reader: ByteReader, depth: number): object {
  const object: Record<string, unknown> = {};
  for (let count = reader.varint(); count > 0; count--) {
    const number = reader.uint8();
    const name = number === OTHER_NAME ? reader.binaryString() : names[number - 1];
    if (name === undefined || name === '__proto__')
      throw new MalformedError('Invalid property name');
    object[name] = readValue(reader, depth);
  }
  return object;
}
