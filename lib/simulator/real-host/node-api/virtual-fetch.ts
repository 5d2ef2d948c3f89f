/**
 * Sends the requests of `fetch`, `WebSocket` and the package undici with `node:http`. Their default dispatcher would share
 * its connections and one timer among all processes and simulations of a thread.
 */
import http, {
  type ClientRequest,
  type IncomingMessage,
  type OutgoingHttpHeaders,
} from 'node:http';
import type { Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { Origin } from './origin.ts';
import type { AnyFunction, Replacements } from './replacements.ts';
import type { NetworkOptions } from './virtual-network.ts';

/** These are the defaults of `fetch`. */
const [IDLE_MS, RESPONSE_MS] = [4000, 300_000];

/** The global variables with the default dispatcher, for two versions of its interface. */
const DISPATCHERS = [1, 2].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));

/** A request as a dispatcher receives it. */
interface Dispatched {
  readonly origin: string | URL;
  readonly path: string;
  readonly method: string;
  readonly query?: Record<string, string>;
  readonly headers?: OutgoingHttpHeaders | null;
  readonly upgrade?: string;
  readonly body?: AsyncIterable<Uint8Array> | Uint8Array | string | null;
}

interface Controller {
  abort(reason: Error): void;
  pause(): void;
  resume(): void;
  rawHeaders: Buffer[];
}

/** The callbacks that `fetch` passes to its dispatcher. */
interface Handler {
  onRequestStart(controller: Controller): void;
  onResponseStart(controller: Controller, status: number, headers: object, text: string): void;
  onRequestUpgrade(controller: Controller, status: number, headers: object, socket: Socket): void;
  onResponseData(controller: Controller, chunk: Buffer): void;
  onResponseEnd(controller: Controller, trailers: object): void;
  onResponseError(controller: Controller, error: Error): void;
}

/** The same callbacks before Node.js 26. */
type OlderHandler = Record<
  'onConnect' | 'onHeaders' | 'onUpgrade' | 'onData' | 'onComplete' | 'onError',
  AnyFunction
>;

export function replaceFetch(
  replacements: Replacements,
  { loop, refuse }: Pick<NetworkOptions, 'loop' | 'refuse'>,
): void {
  // Releases of Node.js disagree about whether the timeout of an agent overrides that of a request.
  const agent = new http.Agent({ keepAlive: true }).on('free', (socket) =>
    socket.setTimeout(IDLE_MS),
  );
  const dispatch = (origin: Origin, given: Dispatched, handler: Handler | OlderHandler): true => {
    const { method, query, upgrade, body } = given;
    const url = new URL(given.origin);
    if (url.protocol !== 'http:') throw refuse(`opened a TLS connection to ${url.host}`, origin);
    const path = query ? `${given.path}?${new URLSearchParams(query)}` : given.path;
    const headers = upgrade
      ? { ...given.headers, connection: 'upgrade', upgrade }
      : (given.headers ?? {});
    const options = { path, method, headers, agent, timeout: RESPONSE_MS };
    const request = origin.attribute(() => new http.ClientRequest(url, options as never));
    follow(request, 'onConnect' in handler ? adapted(handler) : handler, loop);
    if (Symbol.asyncIterator in Object(body))
      pipeline(body as AsyncIterable<Uint8Array>, request, () => {});
    else request.end(body ?? undefined);
    return true;
  };
  // Reading a class of `fetch` makes Node.js define its default dispatcher.
  const standard = Response && Reflect.get(globalThis, DISPATCHERS[0]!);
  const dispatcherOf = (originOf: () => Origin): object =>
    Object.assign(Object.create(standard), {
      dispatch: (given: Dispatched, handler: Handler) => dispatch(originOf(), given, handler),
    });
  const own = dispatcherOf(Origin.here);
  for (const name of DISPATCHERS) replacements.assign(globalThis, name, own);
  replacements.functions(globalThis, {
    fetch(real, [input, init]) {
      // The application may have installed a dispatcher of its own, such as a mock.
      if (DISPATCHERS.some((name) => Reflect.get(globalThis, name) !== own))
        return real(input, init);
      const origin = new Origin();
      return real(input, { dispatcher: dispatcherOf(() => origin), ...init });
    },
  });
}

function rawHeadersOf({ rawHeaders }: IncomingMessage): Buffer[] {
  return rawHeaders.map((text) => Buffer.from(text, 'latin1'));
}

function adapted(older: OlderHandler): Handler {
  return {
    onRequestStart: ({ abort }) => older.onConnect(abort),
    onResponseStart: ({ rawHeaders, resume }, status, _, text) =>
      older.onHeaders(status, rawHeaders, resume, text),
    onRequestUpgrade: ({ rawHeaders }, status, _, socket) =>
      older.onUpgrade(status, rawHeaders, socket),
    onResponseData: ({ pause }, chunk) => older.onData(chunk) === false && pause(),
    onResponseEnd: () => older.onComplete([]),
    onResponseError: (_, error) => older.onError(error),
  };
}

function follow(request: ClientRequest, handler: Handler, loop: NetworkOptions['loop']): void {
  let response: IncomingMessage | undefined;
  let isOver = false;
  const controller: Controller = {
    // The garbage collector cancels an unread body, at a time that the seed does not determine.
    abort: (reason) => void (loop.isInside && request.destroy(reason)),
    pause: () => response?.pause(),
    resume: () => response?.resume(),
    rawHeaders: [],
  };
  const end = (error?: Error): void => {
    if (isOver) return;
    isOver = true;
    if (error === undefined) handler.onResponseEnd(controller, {});
    else handler.onResponseError(controller, error);
  };
  request.on('error', end).on('timeout', () => {
    const error = new Error('Headers Timeout Error');
    request.destroy(Object.assign(error, { code: 'UND_ERR_HEADERS_TIMEOUT' }));
  });
  request.on('response', (given: IncomingMessage) => {
    response = given.on('error', end).on('end', end);
    response.on('data', (chunk: Buffer) => handler.onResponseData(controller, chunk));
    controller.rawHeaders = rawHeadersOf(given);
    handler.onResponseStart(controller, given.statusCode!, given.headers, given.statusMessage!);
  });
  request.on('upgrade', (given, socket, head) => {
    controller.rawHeaders = rawHeadersOf(given);
    socket.setTimeout(0).unshift(head);
    handler.onRequestUpgrade(controller, given.statusCode!, given.headers, socket);
  });
  handler.onRequestStart(controller);
}
