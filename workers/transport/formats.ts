/**
 * Combinators for the binary formats of remote calls. A format validates what it reads, because
 * the bytes may come from another process.
 */
import {
  type ByteReader,
  type ByteWriter,
  copyBytes,
  MalformedError,
} from '../../lib/core/base/bytes.ts';
import { readValue, writeValue } from './packed-values.ts';
import type { Schema } from './schemas.ts';

export interface Format<Value> {
  write(writer: ByteWriter, value: Value): void;
  /** @throws {MalformedError} if the bytes are truncated or the value is invalid */
  read(reader: ByteReader): Value;
}

/** @throws {MalformedError} unless `isValid` is true */
export function checkValid(isValid: boolean, what: string): void {
  if (!isValid) throw new MalformedError(`Invalid ${what}`);
}

/** The format of a value that is always the same, which takes no bytes. */
export function constant<Value>(value: Value): Format<Value> {
  return { write: () => {}, read: () => value };
}

export const boolean: Format<boolean> = {
  write: (writer, value) => writer.uint8(value ? 1 : 0),
  read: (reader) => reader.uint8() !== 0,
};

/** An integer from 0 to 2^53 - 1. */
export const varint: Format<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

/** A time or a duration, which is 0 or greater and may be infinite. */
export const milliseconds: Format<number> = {
  write: (writer, value) => writer.float64(value),
  read(reader) {
    const value = reader.float64();
    checkValid(value >= 0, 'time');
    return value;
  },
};

/** A byte array. It is read as a view, which keeps its batch alive. */
export const bytes: Format<Uint8Array> = {
  write: (writer, value) => writer.blob(value),
  read: (reader) => reader.blob(),
};

/** A byte array or `null`. The bytes are copied, so that they do not keep their batch alive. */
export const optionalBytes: Format<Uint8Array | null> = {
  write: (writer, value) => writer.optionalBlob(value),
  read(reader) {
    const view = reader.optionalBlob();
    return view && copyBytes(view);
  },
};

export function optional<Value>(format: Format<Value>): Format<Value | null> {
  return {
    write(writer, value) {
      boolean.write(writer, value !== null);
      if (value !== null) format.write(writer, value);
    },
    read: (reader) => (boolean.read(reader) ? format.read(reader) : null),
  };
}

/** @param format It must read at least one byte, so that the input limits the list's length. */
export function list<Value>(format: Format<Value>): Format<readonly Value[]> {
  return {
    write(writer, values) {
      writer.varint(values.length);
      for (const value of values) format.write(writer, value);
    },
    read(reader) {
      const values: Value[] = [];
      for (let count = reader.varint(); count > 0; count--) values.push(format.read(reader));
      return values;
    },
  };
}

/**
 * The generic format of `packed-values.ts`, for messages that are too rare to need their own.
 *
 * @param schema Validates a decoded value. Only values that the host sends may go without one.
 */
export function packed<Value>(schema: Schema = () => true): Format<Value> {
  return {
    write: writeValue,
    read(reader) {
      const value = readValue(reader);
      checkValid(schema(value), 'value');
      return value as Value;
    },
  };
}
