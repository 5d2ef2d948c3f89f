/**
 * The HTTP fast path, which serves typical SDK requests in half the time of `node:http`. Such
 * requests are small, arrive in few chunks, and are not pipelined.
 *
 * When anything else arrives, the connection is handed to `node:http` permanently, so that all
 * unusual and malformed requests are handled by the same code.
 */
import type { Socket } from 'node:net';
import { dateAt, hostTime, setImmediate } from '../../../../workers/system/host-time.ts';
import type { MemoryBudget } from '../memory-budget.ts';
import {
  type ApiRequest,
  type ApiResponse,
  headersOf,
  type RequestClient,
} from './request-handler.ts';
import { parseRequestHead, type RequestHead } from './request-head.ts';

/**
 * The maximum number of chunks in a request. Most SDKs send the head and then the body, in chunks
 * of up to 64 KB. Slower clients are handed to `node:http`, which enforces a request timeout.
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
   * The connection is closed after being idle for this long, or if the client stops reading a
   * response for this long.
   */
  readonly keepAliveMs: number;
  /** Executes a request. The promise never rejects. */
  readonly handle: (request: ApiRequest, client: RequestClient) => Promise<ApiResponse>;
  /**
   * Receives the socket when the fast path gives up. Unprocessed bytes have been pushed back into
   * it.
   */
  readonly takeOver: (socket: Socket) => void;
}

export class FastPathConnection implements RequestClient {
  private readonly socket: Socket;
  private readonly options: FastPathOptions;
  private isBusy = false;
  private isInputClosed = false;
  /** The head of the request whose body is still being received. */
  private head: RequestHead | null = null;
  private chunks: Buffer[] = [];
  private missingBytes = 0;
  private response: ApiResponse | null = null;
  /** The bytes that the current request and its response have charged to the memory budget. */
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
    // Without a listener, a socket error would crash the process. The `close` event follows and
    // cleans up.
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
    // A truncated request gets the same response as from `node:http`.
    const isCutOff = this.chunks.length > 0;
    this.socket.end(isCutOff ? 'HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n' : '');
  }

  private onData(bytes: Buffer): void {
    const { socket, chunks } = this;
    if (this.isBusy) {
      // These bytes belong to a pipelined request, so they are pushed back into the socket until
      // the current request has finished. Unread bytes also keep the stream from ending. That
      // matters because `node:http` cannot take over an ended stream.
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

  /** Hands the connection to `node:http`, together with the bytes received so far. */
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
    // For backpressure, the next request is not read until this response has been flushed.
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

/** The connections whose responses will be sent in this iteration of the event loop. */
let readyConnections: FastPathConnection[] = [];

/**
 * Sends all responses of one event loop iteration together. If they were sent separately, each
 * response would wake the client process. That wakeup costs more than the rest of the request.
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

/**
 * Returns the `Date` header. It is cached for a second, because formatting it costs more than all
 * other headers.
 */
function httpDate(): string {
  const second = Math.floor(hostTime.wallMs / 1000);
  if (second !== dateSecond) {
    dateSecond = second;
    dateText = dateAt(second * 1000).toUTCString();
  }
  return dateText;
}
