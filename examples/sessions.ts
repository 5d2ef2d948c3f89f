/**
 * Web sessions of Express and of Fastify, in one store. They survive the death of a node and a restart of the
 * server.
 *
 * Run it with `npx node examples/sessions.ts`. It needs the packages `express`, `express-session`, `fastify`,
 * `@fastify/cookie` and `@fastify/session`, or those of one of the two.
 */
import type { AddressInfo } from 'node:net';
import cookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import express from 'express';
import session, { type SessionData, Store } from 'express-session';
import fastify from 'fastify';
import { Cluster, type ClusterMap, type MapStore } from '../lib/index.ts'; // In a program of your own: from 'ringlet'.

declare module 'express-session' {
  interface SessionData {
    visits?: number;
  }
}

const DAY_MS = 86_400_000;

/**
 * A session ends with its cookie. Without `maxAge` the cookie lasts until the browser is closed, and the session for a day
 * after its last request. Of two requests at the same time the later one has the last word.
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
    // Sessions have methods, and JSON leaves them out.
    const value = JSON.parse(JSON.stringify(data));
    const end = this.endOf(data);
    this.request(() => this.sessions.set(id, value, end)).then(() => onDone(), onDone);
  }

  /** Express calls it after a request that has changed nothing. */
  override touch(id: string, data: SessionData, onDone: () => void = () => {}): void {
    const cookie = JSON.parse(JSON.stringify(data.cookie));
    const renew = (found: SessionData | undefined) => {
      if (found === undefined) throw new Error('the session has ended');
      return { ...found, cookie };
    };
    // Somebody may have logged out meanwhile.
    this.request(() => this.sessions.update(id, renew, this.endOf(data))).then(
      () => onDone(),
      () => onDone(),
    );
  }

  destroy(id: string, onDone: (error?: unknown) => void = () => {}): void {
    this.request(() => this.sessions.delete(id)).then(() => onDone(), onDone);
  }

  private endOf({ cookie }: SessionData): { expiresMs?: number } {
    const { expires } = cookie;
    return expires ? { expiresMs: Math.max(Date.now(), new Date(expires).getTime()) } : {};
  }

  /** If another process takes over the nodes, requests under way fail. These can be made again. */
  private async request<T>(make: () => Promise<T>): Promise<T> {
    try {
      return await make();
    } catch (error) {
      if ((error as { code?: string }).code !== 'RINGLET_NODE_STOPPED') throw error;
      return make();
    }
  }
}

const secret = 'a secret that at least 32 letters make';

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
    // It makes the same calls, and has other types for them.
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

for (const open of [openExpress, openFastify]) {
  let header = '';
  for (let round = 0; round < 2; round++) {
    await using cluster = await Cluster.open({ dataDir: './sessions', nodes: 3 });
    const server = await open(cluster);
    const response = await fetch(server.url, { headers: { cookie: header, connection: 'close' } });
    header = response.headers.get('set-cookie') ?? header;
    console.log(await response.text()); // visit 1
    // visit 2
    await server.close();
  }
}
