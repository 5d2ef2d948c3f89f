/**
 * The client of the web workload. It runs in the trial's process, so its CPU time is not part of
 * the result. It writes to sockets directly, because `node:http` would take more CPU time than the
 * servers, with which it shares the machine.
 *
 * Invariant: a visitor has at most one request in flight, so the content of every response is known.
 */
import { once } from 'node:events';
import net from 'node:net';
import { CART_LINE_COUNT_MAX, type Page, PRODUCT_COUNT, priceOf } from './web.ts';
import { expectEqual } from './workload.ts';

interface Server {
  readonly port: number;
  readonly idleSockets: net.Socket[];
}

export class WebClient {
  private readonly servers: readonly Server[];
  /** The latest request of each visitor, which resolves to the page that the visitor received. */
  private readonly pages: Promise<Page>[];

  constructor(ports: readonly number[], visitorCount: number) {
    this.servers = ports.map((port) => ({ port, idleSockets: [] }));
    this.pages = new Array(visitorCount).fill(Promise.resolve({ count: 0, visits: 0, cart: [] }));
  }

  readonly perform = async (operation: number): Promise<void> => {
    const { pages } = this;
    // The visitors shift by one in each pass, so that each of them alternates between two servers.
    const visitor = (operation + Math.floor(operation / pages.length)) % pages.length;
    pages[visitor] = pages[visitor]!.then((last) => this.visit(operation, visitor, last));
    await pages[visitor];
  };

  close(): void {
    for (const socket of this.servers.flatMap(({ idleSockets }) => idleSockets)) socket.destroy();
  }

  private async visit(operation: number, visitor: number, last: Page): Promise<Page> {
    const product = operation % PRODUCT_COUNT;
    const page: Page = {
      count: last.count + 1,
      visits: last.visits + 1,
      cart: [...last.cart, `${product} for ${priceOf(product)}`].slice(-CART_LINE_COUNT_MAX),
    };
    const body = await send(
      this.servers[operation % this.servers.length]!,
      `GET /${product} HTTP/1.1\r\nHost: localhost\r\nCookie: visitor ${visitor}\r\n\r\n`,
    );
    expectEqual('The response to a web request', body, JSON.stringify(page));
    return page;
  }
}

/** Sends a request and returns the response's body, which is a JSON object without nested objects. */
async function send({ port, idleSockets }: Server, request: string): Promise<string> {
  const socket =
    idleSockets.pop() ?? net.connect(port, '127.0.0.1').setEncoding('latin1').setNoDelay();
  socket.write(request);
  let response = '';
  while (!response.endsWith('}')) response += (await once(socket, 'data'))[0];
  idleSockets.push(socket);
  return response.slice(response.indexOf('{'));
}
