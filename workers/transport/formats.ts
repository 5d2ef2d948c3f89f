/**
 * The field types that remote calls need in addition to those of the protocol
 * (`lib/core/protocol/field-types.ts`). Each type validates what it reads, because the bytes may
 * come from another process.
 */
import { copyBytes, MalformedError } from '../../lib/core/base/bytes.ts';
import { listOf, optional, optionalBytes } from '../../lib/core/protocol/field-types.ts';
import type { FieldType } from '../../lib/core/protocol/layout.ts';
import { readValue, writeValue } from './packed-values.ts';
import type { Schema } from './schemas.ts';

/** @throws {MalformedError} unless `isValid` is true */
export function checkValid(isValid: boolean, what: string): void {
  if (!isValid) throw new MalformedError(`Invalid ${what}`);
}

/** The format of a value that is always the same, which takes no bytes. */
export function constant<Value>(value: Value): FieldType<Value> {
  return { write: () => {}, read: () => value };
}

/** A time or a duration, which is 0 or greater and may be infinite. */
export const milliseconds: FieldType<number> = {
  write: (writer, value) => writer.float64(value),
  read(reader) {
    const value = reader.float64();
    checkValid(value >= 0, 'time');
    return value;
  },
};

/** A byte array or `null`. The bytes are copied, so that they do not keep their batch alive. */
export const copiedBytes: FieldType<Uint8Array | null> = {
  write: optionalBytes.write,
  read(reader) {
    const view = optionalBytes.read(reader);
    return view && copyBytes(view);
  },
};

/** @param type It must read at least one byte, so that the input limits the list's length. */
export function list<Value>(type: FieldType<Value>): FieldType<readonly Value[]> {
  return listOf(type, 1, 0);
}

/**
 * The generic format of `packed-values.ts`, for messages that are too rare to need their own.
 *
 * @param schema Validates a decoded value. Only values that the host sends may go without one.
 */
export function packed<Value>(schema: Schema = () => true): FieldType<Value> {
  return {
    write: writeValue,
    read(reader) {
      const value = readValue(reader);
      checkValid(schema(value), 'value');
      return value as Value;
    },
  };
}

/** The format of an object. Every property needs a format, including the optional ones. */
export function fields<Value extends object>(
  formats: { readonly [Name in keyof Required<Value>]: FieldType<Value[Name]> },
): FieldType<Value> {
  const names = Object.keys(formats) as (keyof Value)[];
  return {
    write(writer, value) {
      for (const name of names) formats[name].write(writer, value[name]);
    },
    read(reader) {
      const value = {} as Value;
      for (const name of names) value[name] = formats[name].read(reader);
      return value;
    },
  };
}

/** The format of a value that may be `undefined`. */
export function omissible<Value>(type: FieldType<Value>): FieldType<Value | undefined> {
  const nullable = optional(type);
  return {
    write: (writer, value) => nullable.write(writer, value ?? null),
    read: (reader) => nullable.read(reader) ?? undefined,
  };
}

export function checked<Value>(
  type: FieldType<Value>,
  isValid: (value: Value) => boolean,
): FieldType<Value> {
  return {
    write: type.write,
    read(reader) {
      const value = type.read(reader);
      checkValid(isValid(value), 'value');
      return value;
    },
  };
}
