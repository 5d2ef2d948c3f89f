/**
 * The web workload: an HTTP server with a rate limit, sessions and shopping carts. Each request
 * performs two reads and three writes as separate operations. `web-client.ts` sends the requests
 * and verifies the responses.
 */
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Collection, sqliteCollection } from './collection.ts';
import type { Context, Driver, Workload } from './workload.ts';

/** The body of a response, as JSON. */
export interface Page {
  /** The visitor's number of requests according to the rate limit. */
  readonly count: number;
  /** The visitor's number of requests according to the session. */
  readonly visits: number;
  readonly cart: readonly string[];
}

interface Session {
  readonly visits: number;
  readonly seenMs: number;
}

export const PRODUCT_COUNT = 10;
export const CART_LINE_COUNT_MAX = 5;
const HOUR_MS = 3_600_000;

export const priceOf = (product: number): number => 100 + product;

export const web: Workload = {
  // SQLite and the floor ignore TTLs, so they do slightly less work than Ringlet.
  sqlite: (table, context) => serve((name) => sqliteCollection(table, name), context),
  ringlet: ({ cluster }, context) => serve((name, ttlMs) => cluster.map(name, { ttlMs }), context),
  floor: (floor, context) => serve((name) => floor.collection(name), context),
};

async function serve(
  open: <T>(name: string, ttlMs?: number) => Collection<T>,
  { isFirst }: Context,
): Promise<Driver> {
  const sessions = open<Session>('sessions', HOUR_MS);
  const limits = open<number>('limits', HOUR_MS);
  const prices = open<number>('prices');
  const carts = open<string[]>('carts');
  if (isFirst) {
    for (let product = 0; product < PRODUCT_COUNT; product++) {
      await prices.set(String(product), priceOf(product));
    }
  }
  const visit = async (visitor: string, product: string): Promise<Page> => {
    const count = await limits.update(visitor, (before = 0) => before + 1);
    const session = await sessions.get(visitor);
    const price = await prices.get(product);
    const cart = await carts.update(visitor, (lines = []) =>
      [...lines, `${product} for ${price}`].slice(-CART_LINE_COUNT_MAX),
    );
    const visits = (session?.visits ?? 0) + 1;
    await sessions.set(visitor, { visits, seenMs: Date.now() });
    return { count, visits, cart };
  };
  // Connections must stay open during the turns of the other sides.
  const server = http.createServer({ keepAliveTimeout: HOUR_MS }, async (request, response) => {
    response.end(JSON.stringify(await visit(request.headers.cookie!, request.url!.slice(1))));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { port: (server.address() as AddressInfo).port };
}
