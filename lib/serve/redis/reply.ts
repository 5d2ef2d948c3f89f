/**
 * Replies, and their form in both versions of Redis's protocol. What a client has sent comes back as
 * data: a line break in it ends no line.
 */

import { isRingletError } from '../../index.ts';
import { formatNumber } from './lua/values.ts';

/** Versions of the protocol. A connection begins with 2, and `HELLO` changes it. */
export type ProtocolVersion = 2 | 3;

/**
 * A string is a short status such as `OK`, bytes are data. A {@link ReplyError} may also be an item of
 * a list, as in the answer of `EXEC`.
 */
export type Reply =
  | string
  | number
  | bigint
  | null
  | Uint8Array
  | ReplyError
  | ReplyMap
  | ReplyPairs
  | ReplyText
  | ReplyDouble
  | ReplyTyped
  | ReplySet
  | ReplyPush
  | typeof NULL_ARRAY
  | readonly Reply[];

/** Instead of a list, such as that of `EXEC`. Version 2 has another null for it. */
export const NULL_ARRAY: unique symbol = Symbol('no list');

/** An error that a client shows or throws. Its text begins with a code, such as `ERR`. */
export class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/** Names and values. In version 2 they are a list in which both alternate. */
export class ReplyMap {
  readonly entries: readonly (readonly [Reply, Reply])[];

  constructor(entries: ReplyMap['entries']) {
    this.entries = entries;
  }
}

/** Names and values. In version 2 they are a list in which both alternate, in version 3 one of pairs. */
export class ReplyPairs {
  readonly pairs: readonly (readonly [Uint8Array, Reply])[];

  constructor(pairs: ReplyPairs['pairs']) {
    this.pairs = pairs;
  }
}

/** In version 2 a list. */
export class ReplySet {
  readonly items: readonly Reply[];

  constructor(items: ReplySet['items']) {
    this.items = items;
  }
}

/** Text for people, of several lines. */
export class ReplyText {
  readonly text: string;
  readonly format: string;

  constructor(text: string, format = 'txt') {
    this.text = text;
    this.format = format;
  }
}

/** What only version 3 has a form for, such as `#t`, and what version 2 has instead. */
export class ReplyTyped {
  readonly form: string;
  readonly plain: Reply;

  constructor(form: string, plain: Reply) {
    this.form = form;
    this.plain = plain;
  }
}

/** A score. In version 2 it is text. */
export class ReplyDouble {
  readonly value: number;

  constructor(value: number) {
    this.value = value;
  }
}

/** Messages that a client has subscribed to. In version 2 they are lists. */
export class ReplyPush {
  readonly messages: readonly (readonly Reply[])[];

  constructor(messages: ReplyPush['messages']) {
    this.messages = messages;
  }
}

/** The items of a list, as version 2 has it. Other replies have none. */
export function itemsOf(reply: Reply): readonly Reply[] {
  if (reply instanceof ReplyMap) return reply.entries.flat();
  if (reply instanceof ReplyPairs) return reply.pairs.flat();
  if (reply instanceof ReplySet) return reply.items;
  return Array.isArray(reply) ? reply : [];
}

/** The memory that an item of a list takes beside its bytes. */
const ITEM_OVERHEAD_BYTES = 128;

/** The memory that a reply takes once it is written: data that is in it twice counts twice. */
export function sizeOfReply(reply: Reply): number {
  if (reply instanceof Uint8Array) return reply.length;
  const items = itemsOf(reply);
  return items.reduce<number>(
    (sum, item) => sum + sizeOfReply(item),
    items.length * ITEM_OVERHEAD_BYTES,
  );
}

const LINE_END = Buffer.from('\r\n');
const OK = Buffer.from('+OK\r\n');

/** Appends a reply to the chunks of an answer. */
export function writeReply(chunks: Uint8Array[], reply: Reply, version: ProtocolVersion): void {
  if (reply === 'OK') chunks.push(OK);
  else if (reply === NULL_ARRAY) chunks.push(Buffer.from(version === 3 ? '_\r\n' : '*-1\r\n'));
  else if (reply === null) chunks.push(Buffer.from(version === 3 ? '_\r\n' : '$-1\r\n'));
  else if (typeof reply === 'number' || typeof reply === 'bigint')
    chunks.push(Buffer.from(`:${reply}\r\n`));
  else if (typeof reply === 'string') chunks.push(Buffer.from(`+${oneLine(reply)}\r\n`));
  else if (reply instanceof Uint8Array) writeBytes(chunks, reply);
  else if (reply instanceof ReplyError) {
    chunks.push(Buffer.from(`-${oneLine(reply.message)}\r\n`));
  } else if (reply instanceof ReplyText) {
    const bytes = Buffer.from(version === 3 ? `${reply.format}:${reply.text}` : reply.text);
    chunks.push(Buffer.from(`${version === 3 ? '=' : '$'}${bytes.length}\r\n`), bytes, LINE_END);
  } else if (reply instanceof ReplyMap) {
    const { length } = reply.entries;
    chunks.push(Buffer.from(version === 3 ? `%${length}\r\n` : `*${length * 2}\r\n`));
    for (const [name, value] of reply.entries) {
      writeReply(chunks, typeof name === 'string' ? Buffer.from(name) : name, version);
      writeReply(chunks, value, version);
    }
  } else if (reply instanceof ReplyPairs) {
    writeReply(chunks, version === 3 ? reply.pairs : reply.pairs.flat(), version);
  } else if (reply instanceof ReplyDouble) {
    const text = formatNumber(reply.value, 17);
    if (version === 3) chunks.push(Buffer.from(`,${text}\r\n`));
    else writeBytes(chunks, Buffer.from(text));
  } else if (reply instanceof ReplyTyped) {
    if (version === 3) chunks.push(Buffer.from(`${oneLine(reply.form)}\r\n`));
    else writeReply(chunks, reply.plain, version);
  } else if (reply instanceof ReplySet) {
    chunks.push(Buffer.from(`${version === 3 ? '~' : '*'}${reply.items.length}\r\n`));
    for (const item of reply.items) writeReply(chunks, item, version);
  } else if (reply instanceof ReplyPush) {
    for (const message of reply.messages) {
      chunks.push(Buffer.from(`${version === 3 ? '>' : '*'}${message.length}\r\n`));
      for (const item of message) writeReply(chunks, item, version);
    }
  } else {
    chunks.push(Buffer.from(`*${reply.length}\r\n`));
    for (const item of reply) writeReply(chunks, item, version);
  }
}

function writeBytes(chunks: Uint8Array[], bytes: Uint8Array): void {
  chunks.push(Buffer.from(`$${bytes.length}\r\n`), bytes, LINE_END);
}

export function oneLine(text: string): string {
  return text.replace(/[\r\n]/g, ' ');
}

/**
 * The reply when a request of the cluster fails. Redis has no word for a write that may have happened,
 * so that one has a code of its own.
 *
 * @param isPartial Other keys of the same command may have changed.
 */
export function replyOfFailure(error: unknown, isPartial: boolean): ReplyError {
  if (error instanceof ReplyError) return error;
  if (!isRingletError(error)) return new ReplyError(`ERR internal error: ${String(error)}`);
  if (/^RINGLET_(KEY|VALUE|OPTION)/.test(error.code)) return new ReplyError(`ERR ${error.message}`);
  const code = error.definite && !isPartial ? 'TRYAGAIN' : 'UNCERTAIN';
  return new ReplyError(`${code} ${error.message}`);
}

/** Returns what a command throws to refuse its arguments. */
export function asReplyError(error: unknown): ReplyError {
  if (error instanceof ReplyError) return error;
  throw error;
}
