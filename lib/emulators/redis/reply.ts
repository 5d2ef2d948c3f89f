/**
 * Redis replies and their encoding in RESP2 and RESP3. Line breaks in simple strings and errors are
 * replaced, so echoed client input cannot inject protocol lines.
 */

import { isRingletError } from '../../index.ts';
import { formatNumber } from './lua/values.ts';

/** The RESP version. A connection starts with 2, and `HELLO` changes it. */
export type ProtocolVersion = 2 | 3;

/**
 * A reply to a command. A string is a simple string such as `OK`, and bytes are a bulk string. A
 * {@link ReplyError} can also be an array element, as in the reply to `EXEC`.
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

/**
 * The null array, which an aborted `EXEC` returns. RESP2 encodes it differently from the null bulk
 * string.
 */
export const NULL_ARRAY: unique symbol = Symbol('no list');

/** An error reply. Its message starts with a code such as `ERR`. */
export class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/** A RESP3 map. In RESP2 it is a flat array of alternating keys and values. */
export class ReplyMap {
  readonly entries: readonly (readonly [Reply, Reply])[];

  constructor(entries: ReplyMap['entries']) {
    this.entries = entries;
  }
}

/** An array of pairs in RESP3. In RESP2 it is a flat array of alternating names and values. */
export class ReplyPairs {
  readonly pairs: readonly (readonly [Uint8Array, Reply])[];

  constructor(pairs: ReplyPairs['pairs']) {
    this.pairs = pairs;
  }
}

/** A RESP3 set. In RESP2 it is an array. */
export class ReplySet {
  readonly items: readonly Reply[];

  constructor(items: ReplySet['items']) {
    this.items = items;
  }
}

/** A RESP3 verbatim string, for multi-line text. In RESP2 it is a bulk string. */
export class ReplyText {
  readonly text: string;
  readonly format: string;

  constructor(text: string, format = 'txt') {
    this.text = text;
    this.format = format;
  }
}

/** A RESP3-only value such as `#t` in its encoded form, together with its RESP2 replacement. */
export class ReplyTyped {
  readonly form: string;
  readonly plain: Reply;

  constructor(form: string, plain: Reply) {
    this.form = form;
    this.plain = plain;
  }
}

/** A RESP3 double, such as a score. In RESP2 it is a bulk string. */
export class ReplyDouble {
  readonly value: number;

  constructor(value: number) {
    this.value = value;
  }
}

/** RESP3 push messages for a subscriber. In RESP2 they are arrays. */
export class ReplyPush {
  readonly messages: readonly (readonly Reply[])[];

  constructor(messages: ReplyPush['messages']) {
    this.messages = messages;
  }
}

/**
 * Returns the elements of an aggregate reply in its flat RESP2 form, or an empty array for other
 * replies.
 */
export function itemsOf(reply: Reply): readonly Reply[] {
  if (reply instanceof ReplyMap) return reply.entries.flat();
  if (reply instanceof ReplyPairs) return reply.pairs.flat();
  if (reply instanceof ReplySet) return reply.items;
  return Array.isArray(reply) ? reply : [];
}

/** The estimated memory overhead of an array element in addition to its bytes. */
const ITEM_OVERHEAD_BYTES = 128;

/** Estimates the memory of an encoded reply. A value that occurs twice is counted twice. */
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

/** Encodes a reply in RESP and appends it to `chunks`. */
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
 * Converts a failure into an error reply. A definite cluster error becomes `TRYAGAIN`. Redis has no
 * code for an in-doubt write, so that gets Ringlet's own code `UNCERTAIN`.
 * @param isPartial True if other keys of the same command may have changed.
 */
export function replyOfFailure(error: unknown, isPartial: boolean): ReplyError {
  if (error instanceof ReplyError) return error;
  if (!isRingletError(error)) return new ReplyError(`ERR internal error: ${String(error)}`);
  if (/^RINGLET_(KEY|VALUE|OPTION)/.test(error.code)) return new ReplyError(`ERR ${error.message}`);
  const code = error.definite && !isPartial ? 'TRYAGAIN' : 'UNCERTAIN';
  return new ReplyError(`${code} ${error.message}`);
}

/** Returns the error if it is a {@link ReplyError}, and rethrows any other error. */
export function asReplyError(error: unknown): ReplyError {
  if (error instanceof ReplyError) return error;
  throw error;
}
