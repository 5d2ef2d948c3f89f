/**
 * A session store that works with both Express and Fastify. Sessions survive a node failure and a
 * server restart. See `docs/recipes.md`.
 *
 * Run it with `npx node examples/sessions.ts`.
 * It creates the directory `./sessions` and requires `express`, `express-session`, `fastify`,
 * `@fastify/cookie` and `@fastify/session`. `SessionStore` itself needs only `express-session`.
 */
import type { AddressInfo } from 'node:net';
import cookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import express from 'express';
import session, { type SessionData, Store } from 'express-session';
import fastify from 'fastify';
import { Cluster, type ClusterMap, type MapStore } from '../lib/index.ts'; // In your application, import from 'ringlet'.

declare module 'express-session' {
  interface SessionData {
    visits?: number;
  }
}

const DAY_MS = 86_400_000;

/**
 * Stores sessions in a map. A session expires when its cookie does. If the cookie has no `maxAge`,
 * the session expires `ttlMs` (one day by default) after its last request. If two requests change a
 * session concurrently, the last write wins.
 */
export class SessionStore extends Store {
  private readonly sessions: ClusterMap<SessionData>;

  constructor(store: MapStore, name = 'sessions', ttlMs = DAY_MS) {
    super();
    this.sessions = store.map(name, { ttlMs });
  }

  get(id: string, onDone: (error: unknown, found?: SessionData | null) => void): void {
    this.request(() => this.sessions.get(id)).then((found) => onDone(null, found ?? null), onDone);
  }

  set(id: string, data: SessionData, onDone: (error?: unknown) => void = () => {}): void {
    // Session objects have methods. A JSON round trip keeps only the data.
    const value = JSON.parse(JSON.stringify(data));
    const expiry = this.expiryOf(data);
    this.request(() => this.sessions.set(id, value, expiry)).then(() => onDone(), onDone);
  }

  /** Extends the session's expiry. Express calls it after a request that changed no data. */
  override touch(id: string, data: SessionData, onDone: () => void = () => {}): void {
    const cookie = JSON.parse(JSON.stringify(data.cookie));
    const renew = (found: SessionData | undefined) => {
      if (found === undefined) throw new Error('The session no longer exists');
      return { ...found, cookie };
    };
    // Use update(), not set(), so that a concurrent logout is not undone.
    this.request(() => this.sessions.update(id, renew, this.expiryOf(data))).then(
      () => onDone(),
      () => onDone(),
    );
  }

  destroy(id: string, onDone: (error?: unknown) => void = () => {}): void {
    this.request(() => this.sessions.delete(id)).then(() => onDone(), onDone);
  }

  private expiryOf({ cookie }: SessionData): { expiresMs?: number } {
    const { expires } = cookie;
    return expires ? { expiresMs: Math.max(Date.now(), new Date(expires).getTime()) } : {};
  }

  /** Retries once after a failover, which fails requests in flight. All requests are idempotent. */
  private async request<T>(send: () => Promise<T>): Promise<T> {
    try {
      return await send();
    } catch (error) {
      if ((error as { code?: string }).code !== 'RINGLET_NODE_STOPPED') throw error;
      return send();
    }
  }
}

const secret = 'replace this with a random secret of 32+ characters';

async function openExpress(cluster: Cluster) {
  const app = express();
  const store = new SessionStore(cluster);
  app.use(session({ store, secret, resave: false, saveUninitialized: false }));
  app.get('/', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1;
    response.send(`visit ${request.session.visits}`);
  });
  const server = app.listen(0, '127.0.0.1');
  await new Promise((resolve) => server.once('listening', resolve));
  const close = () => new Promise((resolve) => server.close(resolve));
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close };
}

async function openFastify(cluster: Cluster) {
  const app = fastify({ forceCloseConnections: true });
  await app.register(cookie);
  await app.register(fastifySession, {
    // Fastify calls the same store methods as Express, but declares different types for them.
    store: new SessionStore(cluster, 'fastify sessions') as unknown as fastifySession.SessionStore,
    secret,
    cookie: { secure: false },
  });
  app.get('/', async (request) => {
    const visits = (request.session.get<never>('visits' as never) ?? 0) + 1;
    request.session.set('visits' as never, visits as never);
    return `visit ${visits}`;
  });
  return { url: await app.listen({ port: 0, host: '127.0.0.1' }), close: () => app.close() };
}

// For each framework: send a request, restart the server and the cluster, and send another one.
// The second request finds the session, so it prints "visit 2".
for (const open of [openExpress, openFastify]) {
  let header = '';
  for (let round = 0; round < 2; round++) {
    await using cluster = await Cluster.open({ dataDir: './sessions', nodes: 3 });
    const server = await open(cluster);
    const response = await fetch(server.url, { headers: { cookie: header, connection: 'close' } });
    header = response.headers.get('set-cookie') ?? header;
    console.log(await response.text()); // visit 1
    await server.close();
  }
}
