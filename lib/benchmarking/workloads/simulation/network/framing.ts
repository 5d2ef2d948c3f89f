/**
 * Finds the requests and their replies in the bytes of a connection that speaks RESP or HTTP/1.1.
 *
 * Invariant: no input throws. A connection with any other protocol has no requests.
 */
import { nameOf } from '../../../../emulators/redis/commands/command.ts';
import { type Request, RequestParser } from '../../../../emulators/redis/request-parser.ts';
import type { Origin } from '../../../../simulator/real-host/node-api/origin.ts';
import { parseReply, type RedisReply } from '../../redis-reply.ts';

export interface HttpMessage {
  /** The first two words: the method and the path of a request, or the version and the status of a response. */
  readonly words: readonly [string, string];
  readonly head: string;
  /** It is empty if the body is large or has no declared length. */
  readonly body: string;
}

export type SentRequest = { readonly command: Request } | { readonly http: HttpMessage };
export type ReceivedReply = { readonly redis: RedisReply } | { readonly http: HttpMessage };

/** Receives `null` if the connection has closed without the reply. */
export type OnReply = (reply: ReceivedReply | null) => void;

/** @param isOwn True if the process has sent the request to itself, as an operation does to its instance. */
export type RequestObserver = (request: SentRequest, origin: Origin, isOwn: boolean) => OnReply;

export interface Framing {
  /** Returns the requests that these bytes complete. */
  requestsIn(bytes: Buffer): SentRequest[];
  /** Returns the replies that these bytes complete, in the order of their requests. */
  repliesIn(bytes: Buffer): ReceivedReply[];
}

const BYTES_MAX = 2 ** 20;
const REQUEST_LINE = /^[A-Z-]+ \S+ HTTP\/1\.[01]\r\n/;
const STATUS_LINE = /^HTTP\/1\.[01] [2-5]\d\d/;
const PUSH = 62;

const startOf = (bytes: Buffer): string => bytes.toString('latin1', 0, 8192);

export function headerOf({ head }: Pick<HttpMessage, 'head'>, name: string): string | undefined {
  return new RegExp(`^${name}: *(.*)`, 'im').exec(head)?.[1];
}

/** Chooses the protocol by the first bytes that a client has written. */
export function framingOf(first: Buffer): Framing | null {
  if (/^\*\d/.test(startOf(first))) return new RedisFraming();
  if (!REQUEST_LINE.test(startOf(first))) return null;
  const [requests, replies] = [new HttpReader(REQUEST_LINE), new HttpReader(STATUS_LINE)];
  return {
    requestsIn: (bytes) => requests.read(bytes),
    repliesIn: (bytes) => replies.read(bytes),
  };
}

/** Clients do not pipeline HTTP requests, so each message starts a write. The rest of a body is skipped. */
class HttpReader {
  private readonly firstLine: RegExp;
  private unread: Buffer | null = null;

  constructor(firstLine: RegExp) {
    this.firstLine = firstLine;
  }

  read(bytes: Buffer): { http: HttpMessage }[] {
    if (this.firstLine.test(startOf(bytes))) this.unread = bytes;
    else if (this.unread === null) return [];
    else this.unread = Buffer.concat([this.unread, bytes]);
    const start = this.unread.indexOf('\r\n\r\n') + 4;
    if (start < 4) return [];
    const head = this.unread.toString('latin1', 0, start);
    const declared = Number(headerOf({ head }, 'content-length'));
    const end = start + (declared <= BYTES_MAX ? declared : 0);
    if (this.unread.length < end) return [];
    const body = this.unread.toString('utf8', start, end);
    const [first = '', second = ''] = head.split(/\s/, 2);
    this.unread = null;
    return [{ http: { words: [first, second], head, body } }];
  }
}

class RedisFraming implements Framing {
  private readonly parser = new RequestParser(Number.POSITIVE_INFINITY);
  private unread: Buffer = Buffer.alloc(0);
  /** After a subscription or an error of the protocol, replies no longer match requests. */
  private isLost = false;

  requestsIn(bytes: Buffer): SentRequest[] {
    return this.collect((found: SentRequest[]) => {
      this.parser.push(bytes);
      for (let command = this.parser.next(); command !== null; command = this.parser.next()) {
        this.isLost = /^[ps]?subscribe$|^monitor$/.test(nameOf(command));
        if (this.isLost) return;
        found.push({ command });
      }
    });
  }

  repliesIn(bytes: Buffer): ReceivedReply[] {
    return this.collect((found: ReceivedReply[]) => {
      this.unread = Buffer.concat([this.unread, bytes]);
      for (
        let next = parseReply(this.unread, 0);
        next !== null;
        next = parseReply(this.unread, 0)
      ) {
        if (this.unread[0] !== PUSH) found.push({ redis: next.reply });
        this.unread = this.unread.subarray(next.end);
      }
    });
  }

  private collect<T>(parse: (found: T[]) => void): T[] {
    const found: T[] = [];
    try {
      if (!this.isLost) parse(found);
    } catch {
      this.isLost = true;
    }
    return found;
  }
}
