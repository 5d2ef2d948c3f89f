/**
 * One layout for each kind of message, from which its type, its factory and its form as bytes follow.
 *
 * A layout is a function that reads the fields one after another, in the order in which they are on the wire, and returns them as
 * an object. To read a message is to call it. The function is also called once with a source that
 * notes the names and types of the fields. Messages are written and measured by these notes.
 *
 * Invariant: all messages of a kind have the same fields in the same order, so the engine finds them fast. The factory sees to it.
 */
import { assert } from '../base/assert.ts';
import { type ByteReader, type ByteWriter, MalformedError } from '../base/bytes.ts';
import type { MessageKind } from './message-kind.ts';

export interface FieldType<T> {
  read(reader: ByteReader): T;
  write(writer: ByteWriter, value: T): void;
  /** Bytes that the field counts besides the message's header. Without it: none. */
  size?(value: T): number;
}

/** Where the values of fields come from: a `ByteReader`, as a rule. */
export interface FieldSource {
  read<T>(type: FieldType<T>): T;
}

type Layout<T> = (from: FieldSource) => T;

/** The values of a type of field. */
export type TypeOf<F> = F extends FieldType<infer T> ? Readonly<T> : never;

interface Field {
  readonly name: string;
  readonly type: FieldType<unknown>;
}

/** The fields that a layout reads. Constant fields, such as the kind, are left out. */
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

/** An object as a field of a message. */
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

/** The sender and the receiver of a message, and how urgent it is. */
export interface MessageRoute {
  readonly source: 'client' | 'coordinator' | 'replica' | 'node' | 'host' | 'any' | 'itself';
  readonly target: 'client' | 'coordinator' | 'replica' | 'node' | 'any' | 'itself';
  /**
   * Control goes first and has a limit of its own, so an overloaded node still answers for its health. The
   * mailbox has three lanes for data: see `laneOf` in `lib/core/runtime/mailbox.ts`.
   */
  readonly lane: 'data' | 'control';
}

interface AnyMessage {
  readonly kind: MessageKind;
}

/** How the messages of a kind are made, read, written and counted. The number of the kind is read and written before. */
export interface MessageCodec<M extends AnyMessage> {
  readonly kind: M['kind'];
  read(from: ByteReader): M;
  write(to: ByteWriter, message: M): void;
  /** Bytes that the message counts on a link, besides its header. */
  size(message: M): number;
  /** Makes a message of all its other fields. */
  create(fields: Omit<M, 'kind'>): M;
}

/** Makes messages of a kind of all their fields but the kind; if there are no others, of nothing. */
export interface MessageFactory<M extends AnyMessage> {
  (...fields: keyof M extends 'kind' ? [] : [fields: Omit<M, 'kind'>]): M;
  readonly route: MessageRoute;
  readonly codec: MessageCodec<M>;
}

/** The messages that a factory makes. */
export type MessageOf<F> = F extends MessageFactory<infer M> ? Readonly<M> : never;

/** A kind of message: who sends it to whom, in which lane, and its fields. */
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
 * A kind of message with code of its own instead of a layout. Every get or put has some of these kinds, and the general code takes half
 * as long again for them: `bench/micro/frame.bench.ts`.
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

/** Lets a layout take its fields from an object that a factory was given. */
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

/** A message of one of these kinds as a field of another one. */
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
