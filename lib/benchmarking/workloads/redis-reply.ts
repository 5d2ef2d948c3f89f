/** Parses the replies of a Redis server. */
import { StoreError } from './store-error.ts';

/** A RESP2 reply. A simple string is a string, a bulk string is a buffer, and an error is a StoreError. */
export type RedisReply = string | number | Buffer | null | StoreError | readonly RedisReply[];

/** The maximum length of a reply's first line. Anything longer is not from a Redis server. */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * Parses the reply that starts at `start`. The types of RESP3 become their counterparts in RESP2.
 * @returns the reply and the offset after it, or `null` if the reply is incomplete
 * @throws {Error} if the bytes are not RESP
 */
export function parseReply(
  bytes: Buffer,
  start: number,
): { readonly reply: RedisReply; readonly end: number } | null {
  const lineEnd = bytes.indexOf('\r\n', start);
  if (lineEnd === -1) {
    if (bytes.length - start > LINE_BYTES_MAX) throw new Error('The line is too long.');
    return null;
  }
  const type = String.fromCharCode(bytes[start]!);
  const line = bytes.toString('utf8', start + 1, lineEnd);
  let end = lineEnd + 2;
  if ('+,#('.includes(type)) return { reply: line, end };
  if (type === '_') return { reply: null, end };
  if (type === '-') {
    const message = line.replace(/\p{Cc}+/gu, ' ');
    return { reply: new StoreError(/^[A-Z]+/.exec(message)?.[0] ?? 'ERR', message), end };
  }
  const number = Number(line);
  if (!':$=*~>%'.includes(type) || !Number.isInteger(number)) throw new Error('This is not RESP.');
  if (type === ':') return { reply: number, end };
  if (number < 0) return { reply: null, end };
  if (type === '$' || type === '=') {
    if (bytes.length < end + number + 2) return null;
    return { reply: bytes.subarray(end, end + number), end: end + number + 2 };
  }
  const items: RedisReply[] = [];
  while (items.length < (type === '%' ? 2 * number : number)) {
    const item = parseReply(bytes, end);
    if (item === null) return null;
    items.push(item.reply);
    end = item.end;
  }
  return { reply: items, end };
}
