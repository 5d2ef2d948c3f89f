/**
 * Declarative message layouts. The type, factory and binary encoding of a message kind are all
 * derived from its layout.
 *
 * A layout is a function that reads the fields in wire order and returns them as an object, so
 * decoding a message simply calls its layout. The layout is also called once with a source that
 * records the names and types of the fields. That list of fields is used to encode messages and to
 * estimate their size.
 *
 * Invariant: the factory gives all messages of a kind the same fields in the same order, which
 * keeps property access monomorphic.
 */
import { assert } from '../base/assert.ts';
import { type ByteReader, type ByteWriter, MalformedError } from '../base/bytes.ts';
import type { MessageKind } from './message-kind.ts';

export interface FieldType<T> {
  read(reader: ByteReader): T;
  write(writer: ByteWriter, value: T): void;
  /**
   * Returns the field's estimated size in bytes beyond the fixed message header. A type without
   * this method counts as 0.
   */
  size?(value: T): number;
}

/** The source from which a layout reads its field values, usually a `ByteReader`. */
export interface FieldSource {
  read<T>(type: FieldType<T>): T;
}

type Layout<T> = (from: FieldSource) => T;

/** The TypeScript type of the values of a field type. */
export type TypeOf<F> = F extends FieldType<infer T> ? Readonly<T> : never;

interface Field {
  readonly name: string;
  readonly type: FieldType<unknown>;
}

/**
 * Returns the names and types of the fields that a layout reads, which excludes constants such as
 * the kind.
 */
function fieldsOf<T extends object>(layout: Layout<T>): Field[] {
  const types: FieldType<unknown>[] = [];
  const anything: unknown[] = [];
  const source = {
    read: <V>(type: FieldType<V>): V => {
      types.push(type as FieldType<unknown>);
      return anything as V;
    },
  };
  const read = Object.entries(layout(source)).filter(([, value]) => value === anything);
  assert(read.length === types.length, 'a layout reads each field once');
  return read.map(([name], index) => ({ name, type: types[index]! }));
}

/** Returns the field type of a nested object with the given layout. */
export function structOf<T extends object>(layout: Layout<T>): FieldType<T> {
  const fields = fieldsOf(layout);
  return {
    read: layout,
    write: (writer, value) => writeFields(writer, fields, value),
    size: (value) => sizeOfFields(fields, value),
  };
}

function writeFields<T extends object>(writer: ByteWriter, fields: readonly Field[], value: T) {
  for (const { name, type } of fields) type.write(writer, value[name as keyof T]);
}

function sizeOfFields<T extends object>(fields: readonly Field[], value: T): number {
  let size = 0;
  for (const { name, type } of fields) size += type.size?.(value[name as keyof T]) ?? 0;
  return size;
}

/** The sender, receiver and mailbox lane of a message kind. */
export interface MessageRoute {
  readonly source: 'client' | 'coordinator' | 'replica' | 'node' | 'host' | 'any' | 'itself';
  readonly target: 'client' | 'coordinator' | 'replica' | 'node' | 'any' | 'itself';
  /**
   * The message's priority class. Control messages are handled first and have their own limit, so
   * an overloaded node still replies to health probes. The mailbox splits data messages into three
   * lanes (see `laneOf` in `lib/core/runtime/mailbox.ts`).
   */
  readonly lane: 'data' | 'control';
}

interface AnyMessage {
  readonly kind: MessageKind;
}

/**
 * Creates, decodes, encodes and measures the messages of one kind. The caller reads and writes the
 * leading kind number.
 */
export interface MessageCodec<M extends AnyMessage> {
  readonly kind: M['kind'];
  read(from: ByteReader): M;
  write(to: ByteWriter, message: M): void;
  /** Returns the message's estimated size in bytes, excluding the fixed header. */
  size(message: M): number;
  /** Creates a message from all of its fields except `kind`. */
  create(fields: Omit<M, 'kind'>): M;
}

/**
 * A function that creates a message from all fields except `kind`. It takes no argument if there
 * are no other fields.
 */
export interface MessageFactory<M extends AnyMessage> {
  (...fields: keyof M extends 'kind' ? [] : [fields: Omit<M, 'kind'>]): M;
  readonly route: MessageRoute;
  readonly codec: MessageCodec<M>;
}

/** The type of the messages that a factory creates. */
export type MessageOf<F> = F extends MessageFactory<infer M> ? Readonly<M> : never;

/** Defines a message kind from its sender, receiver, mailbox lane and field layout. */
export function message<M extends AnyMessage>(
  source: MessageRoute['source'],
  target: MessageRoute['target'],
  lane: MessageRoute['lane'],
  layout: Layout<M>,
): MessageFactory<M> {
  const fields = fieldsOf(layout);
  const sized = fields.filter(({ type }) => type.size !== undefined);
  return fastMessage(source, target, lane, {
    kind: layout({ read: () => [] as never }).kind,
    read: layout,
    write: (to, message) => writeFields(to, fields, message),
    size: (message) => sizeOfFields(sized, message),
    create: (given) => layout(new GivenFields(given, fields)),
  });
}

/**
 * Defines a message kind with a handwritten codec instead of a layout. It is for the messages of
 * every get and put, for which the generic code is 50% slower (see `bench/micro/frame.bench.ts`).
 */
export function fastMessage<M extends AnyMessage>(
  source: MessageRoute['source'],
  target: MessageRoute['target'],
  lane: MessageRoute['lane'],
  codec: MessageCodec<M>,
): MessageFactory<M> {
  const route = { source, target, lane };
  return Object.assign(codec.create, { route, codec }) as unknown as MessageFactory<M>;
}

/**
 * A field source that reads from the object passed to a factory, so that a layout can also
 * construct messages.
 */
class GivenFields implements FieldSource {
  private readonly given: object;
  private readonly fields: readonly Field[];
  private index = 0;

  constructor(given: object, fields: readonly Field[]) {
    this.given = given;
    this.fields = fields;
  }

  read<T>(): T {
    return this.given[this.fields[this.index++]!.name as never];
  }
}

/** Returns the field type of a nested message of one of the given kinds. */
export function messageIn<F extends readonly { readonly codec: unknown }[]>(
  ...factories: F
): FieldType<MessageOf<F[number]>> {
  const codecs: MessageCodec<MessageOf<F[number]>>[] = [];
  for (const factory of factories) {
    const codec = factory.codec as MessageCodec<MessageOf<F[number]>>;
    codecs[codec.kind] = codec;
  }
  return {
    read: (reader) => {
      const codec = codecs[reader.uint8()];
      if (codec === undefined) throw new MalformedError('a message of another kind');
      return codec.read(reader);
    },
    write: (writer, message) => {
      writer.uint8(message.kind);
      codecs[message.kind]!.write(writer, message);
    },
    size: (message) => codecs[message.kind]!.size(message),
  };
}
