/**
 * Answers the requests that SDKs send, for half of what `node:http` takes. Those are small, come in one
 * piece or in few, and one after the other. When anything else arrives, the connection goes to `node:http` for
 * good. So there is one place that decides about unusual and wrong requests.
 */

import type { Socket } from 'node:net';
import { dateAt, hostTime, setImmediate } from '../../../workers/system/host-time.ts';
import type { MemoryBudget } from '../memory-budget.ts';
import { ADDRESS_HEADER, CALLER_HEADER, INVOCATION_HEADER } from '../sender.ts';
import {
  type ApiRequest,
  type ApiResponse,
  acceptedType,
  headersOf,
  type RequestClient,
  type RequestHeaders,
} from './request-handler.ts';

/**
 * Most languages send the head and the body one after the other, and a large body in pieces of 64 KB. Who sends
 * less at a time is left to `node:http`, which limits the time that a request takes.
 */
const CHUNK_COUNT_MAX = 32;

const reasons: Readonly<Record<number, string>> = {
  200: 'OK',
  400: 'Bad Request',
  500: 'Internal Server Error',
  503: 'Service Unavailable',
};

interface FastPathOptions {
  readonly memory: MemoryBudget;
  /**
   * The connection ends after this time without a request, or if the client takes nothing of an
   * answer for this long.
   */
  readonly keepAliveMs: number;
  /** Never fails. */
  readonly handle: (request: ApiRequest, client: RequestClient) => Promise<ApiResponse>;
  /** Gets the connection, with what has arrived and is not answered. */
  readonly takeOver: (socket: Socket) => void;
}

export class FastPathConnection implements RequestClient {
  private readonly socket: Socket;
  private readonly options: FastPathOptions;
  private isBusy = false;
  private isInputClosed = false;
  /** Head of the next request, until its body is complete. */
  private head: RequestHead | null = null;
  private chunks: Buffer[] = [];
  private missingBytes = 0;
  private response: ApiResponse | null = null;
  /** Bytes that the present request and its answer take of `options.memory`. */
  private heldBytes = 0;

  constructor(socket: Socket, options: FastPathOptions) {
    this.socket = socket;
    this.options = options;
    for (const [event, listener] of this.listeners) socket.on(event, listener);
    socket.setTimeout(options.keepAliveMs);
  }

  private readonly listeners: readonly (readonly [string, (bytes: Buffer) => void])[] = [
    ['data', (bytes) => this.onData(bytes)],
    ['end', () => this.onEnd()],
    [
      'timeout',
      () => {
        if (!this.isBusy || this.socket.writableLength > 0) this.socket.destroy();
      },
    ],
    // `close` follows. Without a listener the error would end the process.
    ['error', () => {}],
    [
      'close',
      () => {
        if (!this.isBusy) this.release();
      },
    ],
  ];

  get isDisconnected(): boolean {
    return this.socket.destroyed;
  }

  releaseWhenSent(bytes: number): void {
    this.heldBytes += bytes;
  }

  private release(): void {
    this.options.memory.change(-this.heldBytes);
    this.heldBytes = 0;
  }

  private onEnd(): void {
    this.isInputClosed = true;
    if (this.isBusy) return;
    // As `node:http` answers a request that is cut off.
    const isCutOff = this.chunks.length > 0;
    this.socket.end(isCutOff ? 'HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n' : '');
  }

  private onData(bytes: Buffer): void {
    const { socket, chunks } = this;
    if (this.isBusy) {
      // The stream keeps what is for later, since `node:http` can take over no stream that has ended.
      socket.pause();
      socket.unshift(bytes);
      return;
    }
    if (chunks.length === 0) {
      this.head = parseRequestHead(bytes);
      if (this.head !== null) this.missingBytes = this.head.start + this.head.size;
    }
    chunks.push(bytes);
    this.missingBytes -= bytes.length;
    const { head, missingBytes } = this;
    const isUsual = head !== null && missingBytes >= 0 && chunks.length <= CHUNK_COUNT_MAX;
    if (!isUsual || !this.options.memory.hold(bytes.length)) {
      this.handOff();
      return;
    }
    this.heldBytes += bytes.length;
    if (missingBytes > 0) return;
    const whole = chunks.length === 1 ? bytes : Buffer.concat(chunks);
    this.chunks = [];
    this.isBusy = true;
    void this.respond({ headers: head.headers, body: whole.subarray(head.start) });
  }

  /** Hands the connection over. */
  private handOff(): void {
    const { socket, options, chunks } = this;
    for (const [event, listener] of this.listeners) socket.off(event, listener);
    socket.setTimeout(0);
    socket.unshift(Buffer.concat(chunks));
    this.chunks = [];
    this.release();
    options.takeOver(socket);
  }

  private async respond(request: ApiRequest): Promise<void> {
    this.response = await this.options.handle(request, this);
    scheduleSend(this);
  }

  send(): void {
    const { socket, options, response } = this;
    this.response = null;
    socket.write(textOf(response!, options.keepAliveMs));
    // The next request waits until the client has taken this answer.
    if (socket.writableLength === 0) this.onResponseSent();
    else socket.write('', () => this.onResponseSent());
  }

  private onResponseSent(): void {
    const { socket } = this;
    this.release();
    this.isBusy = false;
    if (this.isInputClosed) socket.end();
    else if (socket.isPaused()) socket.resume();
  }
}

/** Connections with an answer, which leaves in this turn of the event loop. */
let readyConnections: FastPathConnection[] = [];

/**
 * All answers of a turn leave together. Otherwise each would wake a client that has just gone to sleep,
 * which takes longer than everything else that is done for a request.
 */
function scheduleSend(connection: FastPathConnection): void {
  if (readyConnections.push(connection) === 1) setImmediate(sendResponses);
}

function sendResponses(): void {
  const connections = readyConnections;
  readyConnections = [];
  for (const connection of connections) connection.send();
}

function textOf(response: ApiResponse, keepAliveMs: number): string {
  const { status, text } = response;
  const headers = headersOf(response);
  let head = `HTTP/1.1 ${status} ${reasons[status]}\r\n`;
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
  const keepAlive = `timeout=${keepAliveMs / 1000}`;
  return `${head}date: ${httpDate()}\r\nconnection: keep-alive\r\nkeep-alive: ${keepAlive}\r\n\r\n${text}`;
}

let dateSecond = 0;
let dateText = '';

/** The header `Date`. It changes once a second, and takes longer to write than all others. */
function httpDate(): string {
  const second = Math.floor(hostTime.wallMs / 1000);
  if (second !== dateSecond) {
    dateSecond = second;
    dateText = dateAt(second * 1000).toUTCString();
  }
  return dateText;
}

// Reads the heads of requests as SDKs send them. Whatever is unusual about one is left to `node:http`.

/** A head, whose body may still be on its way. */
interface RequestHead {
  readonly headers: RequestHeaders;
  /** Where the body begins. */
  readonly start: number;
  /** Bytes of the body. */
  readonly size: number;
}

/** Larger bodies are left to `node:http`, which limits the time that they take. */
const BODY_BYTES_MAX = 1024 * 1024;

const FIRST_LINE = 'POST / HTTP/1.1\r\n';
const HEADERS = /^(?:[\w-]+:[^\r\n\0]*\r\n)+$/;

/** @returns `null` if the request is for `node:http` */
function parseRequestHead(bytes: Buffer): RequestHead | null {
  const headEnd = bytes.indexOf('\r\n\r\n') + 2;
  const head = bytes.toString('latin1', 0, headEnd);
  if (!head.startsWith(FIRST_LINE)) return null;
  const lines = head.slice(FIRST_LINE.length);
  if (!HEADERS.test(lines)) return null;
  let [type, target, signedDate, authorization, date, host, length]: (string | undefined)[] = [];
  let [invocation, caller, address]: (string | undefined)[] = [];
  for (let start = 0; start < lines.length; ) {
    const end = lines.indexOf('\r\n', start);
    const colon = lines.indexOf(':', start);
    const name = lines.slice(start, colon).toLowerCase();
    const value = lines.slice(colon + 1, end).trim();
    start = end + 2;
    switch (name) {
      case 'content-type':
        type = value;
        break;
      case 'content-length':
        if (length !== undefined) return null;
        length = value;
        break;
      case 'x-amz-target':
        target = value;
        break;
      case 'x-amz-date':
        signedDate = value;
        break;
      case 'authorization':
        authorization = value;
        break;
      case 'date':
        date = value;
        break;
      case 'host':
        host = value;
        break;
      case INVOCATION_HEADER:
        invocation = value;
        break;
      case CALLER_HEADER:
        caller = value;
        break;
      case ADDRESS_HEADER:
        address = value;
        break;
      case 'connection':
        if (value.toLowerCase() !== 'keep-alive') return null;
        break;
      case 'expect':
      case 'origin':
      case 'transfer-encoding':
      case 'upgrade':
        return null;
    }
  }
  const size = Number(length);
  if (String(size) !== length || !(size >= 0 && size <= BODY_BYTES_MAX)) return null;
  if (host === undefined) return null;
  const headers = {
    'content-type': type,
    'x-amz-target': target,
    'x-amz-date': signedDate,
    authorization,
    date,
    host,
    [INVOCATION_HEADER]: invocation,
    [CALLER_HEADER]: caller,
    [ADDRESS_HEADER]: address,
  };
  return acceptedType(headers) === null ? null : { headers, start: headEnd + 2, size };
}
