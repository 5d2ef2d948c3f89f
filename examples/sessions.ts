/**
 * Sessions for Express and Fastify that survive a node failure and a server restart. See
 * `docs/recipes.md`.
 *
 * Run it with `npx node examples/sessions.ts`.
 * It creates the directory `./sessions` and requires `express`, `express-session`, `fastify`,
 * `@fastify/cookie` and `@fastify/session`.
 */
import type { AddressInfo } from 'node:net';
import cookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import express from 'express';
import session from 'express-session';
import fastify from 'fastify';
import { SessionStore } from '../lib/adapters/session.ts'; // In your application, import from 'ringlet/session'.
import { Cluster } from '../lib/index.ts'; // In your application, import from 'ringlet'.

declare module 'express-session' {
  interface SessionData {
    visits?: number;
  }
}

declare module 'fastify' {
  interface Session {
    visits?: number;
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
    store: new SessionStore(cluster, 'fastify sessions'),
    secret,
    cookie: { secure: false },
  });
  app.get('/', async (request) => {
    request.session.visits = (request.session.visits ?? 0) + 1;
    return `visit ${request.session.visits}`;
  });
  return { url: await app.listen({ port: 0, host: '127.0.0.1' }), close: () => app.close() };
}

// For each framework: send a request, restart the server and the cluster, and send another one.
// The second request finds the session, so it prints "visit 2".
for (const open of [openExpress, openFastify]) {
  let header = '';
  for (let round = 0; round < 2; round++) {
    const cluster = await Cluster.open({ dataDir: './sessions', nodes: 3 });
    const server = await open(cluster);
    const response = await fetch(server.url, { headers: { cookie: header, connection: 'close' } });
    header = response.headers.get('set-cookie') ?? header;
    console.log(await response.text()); // visit 1
    await server.close();
    await cluster.close();
  }
}
