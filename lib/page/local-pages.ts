/**
 * A server of pages for browsers on this machine.
 *
 * Invariants:
 * 1. Only its own pages can use it. Other web pages that are open in the same browser are refused, whatever name leads them here.
 *    A link on another page may lead to a page here.
 * 2. Files are only read.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { isRingletError, messageOf } from '../core/errors.ts';
import { authorityOf, closeServer, listenLocally } from '../serve/loopback.ts';
import type { PageFiles } from './files.ts';

interface LocalPagesOptions {
  /** 0 takes a free one. */
  readonly port: number;
  readonly files: PageFiles;
  /** Answers requests for anything else. @default there is nothing else */
  readonly answer?: (request: IncomingMessage, response: ServerResponse) => Promise<void>;
}

/** The pages have no part of another origin, and no other page may show them in a frame and have them clicked. */
const headers = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
};

/** A tunnel may lead here from another port. A foreign name would be that of another web page. */
const LOCAL_HOST = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d+)?$/i;

/** Ends a request with this status. */
export class Refusal extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export function refuseOtherMethods({ method, url }: IncomingMessage, allowed: string): void {
  if (method !== allowed) throw new Refusal(405, `${url} accepts only ${allowed} requests.`);
}

export class LocalPages {
  /** Such as `http://127.0.0.1:40123/`. */
  readonly url: string;
  private readonly servers: readonly Server[];
  private readonly options: LocalPagesOptions;

  /** @throws what `listen` of Node.js reports, such as EADDRINUSE */
  static async open(options: LocalPagesOptions): Promise<LocalPages> {
    const opened = Promise.withResolvers<LocalPages>();
    const create = () =>
      createServer(async (request, response) => (await opened.promise).answer(request, response));
    opened.resolve(new LocalPages(options, await listenLocally(create, options)));
    return opened.promise;
  }

  private constructor(options: LocalPagesOptions, servers: readonly [Server, ...Server[]]) {
    this.options = options;
    this.servers = servers;
    this.url = `http://${authorityOf(servers[0])}/`;
  }

  /** Ends all connections. */
  async close(): Promise<void> {
    const closed = this.servers.map(closeServer);
    for (const server of this.servers) server.closeAllConnections();
    await Promise.all(closed);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    try {
      this.refuseForeign(request);
      const file = this.options.files.get(request.url ?? '');
      if (file === undefined) {
        if (this.options.answer === undefined) throw new Refusal(404, `Not found: ${request.url}`);
        await this.options.answer(request, response);
        return;
      }
      refuseOtherMethods(request, 'GET');
      const body = await file.read();
      response.writeHead(200, { 'content-type': file.contentType }).end(body);
    } catch (error) {
      const status = error instanceof Refusal ? error.status : isRingletError(error) ? 400 : 500;
      // The rest of the body is not read, so the connection cannot be used again.
      response.writeHead(status, { 'content-type': 'application/json', connection: 'close' });
      response.end(`${JSON.stringify({ error: messageOf(error) })}\n`);
    }
  }

  /** @throws {Refusal} if another web page sent the request, or the browser was led here by a foreign name */
  private refuseForeign({ headers, url = '' }: IncomingMessage): void {
    const { host = '', origin = `http://${host}` } = headers;
    if (!LOCAL_HOST.test(host)) {
      throw new Refusal(
        403,
        'This host name is not allowed. Open the web UI at localhost, 127.0.0.1 or [::1], on any port.',
      );
    }
    // Browsers send no origin with some requests, but say in this header whether another page is behind them. Only a link
    // to a page may be followed from elsewhere.
    const site = headers['sec-fetch-site'] ?? 'none';
    const isPage = this.options.files.get(url)?.contentType.startsWith('text/html') === true;
    const isOwn = site === 'none' || site === 'same-origin' || isPage;
    if (origin !== `http://${host}` || !isOwn) {
      throw new Refusal(
        403,
        'Cross-origin requests are not allowed. Open the web UI directly in your browser.',
      );
    }
  }
}
