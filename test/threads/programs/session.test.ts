/** `ringlet/session` behind real Express and Fastify servers, on a cluster and on a table. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import cookiePlugin from '@fastify/cookie';
import fastifySession from '@fastify/session';
import type { ExecutionContext } from 'ava';
import express from 'express';
import expressSession from 'express-session';
import fastify from 'fastify';
import { SessionStore, type StoredSession } from '../../../lib/adapters/session.ts';
import { Cluster, connect, type MapStore, RingletError } from '../../../lib/index.ts';
import { projectFolder } from '../../helpers/project/project-files.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import test from '../../helpers/runner/serial.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const DAY_MS = 86_400_000;
const secret = 'a secret of at least thirty-two characters';

const cluster = await Cluster.open({
  nodes: 3,
  threads: 1,
  requestTimeoutMs: 30_000,
});
const tableServer = await startOwnServer();
const table = await storeOn(tableServer, 'sessions');
test.after.always(async () => {
  await table.close();
  await Promise.all([cluster.close(), tableServer[Symbol.asyncDispose]()]);
});

/** The session members that Express and Fastify have in common. */
interface Session {
  visits?: number;
  destroy(callback: (error?: unknown) => void): unknown;
  regenerate(callback: (error?: unknown) => void): unknown;
}

/** Handles a request. The response is the number of visits in its session afterwards. */
type Handler = (session: Session) => unknown;
type Respond = (request: { session?: unknown }) => Promise<string>;
type Listen = (
  t: ExecutionContext,
  store: SessionStore,
  cookie: { maxAge?: number },
  respond: Respond,
) => Promise<string>;

const frameworks: Readonly<Record<string, Listen>> = {
  async Express(t, store, cookie, respond) {
    const server = express()
      .use(expressSession({ store, secret, cookie, resave: false, saveUninitialized: false }))
      .use(async (request, response) => response.send(await respond(request)))
      .listen(0, '127.0.0.1');
    t.teardown(() => server.close().closeAllConnections());
    await once(server, 'listening');
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  },
  async Fastify(t, store, cookie, respond) {
    const app = fastify({ forceCloseConnections: true });
    t.teardown(() => app.close());
    await app.register(cookiePlugin);
    await app.register(fastifySession, {
      store,
      secret,
      cookie: { ...cookie, secure: false },
      saveUninitialized: false,
    });
    app.get('/', respond);
    return app.listen({ port: 0, host: '127.0.0.1' });
  },
};

const read: Handler = () => {};
const visit: Handler = (session) => {
  session.visits = (session.visits ?? 0) + 1;
};

let mapCount = 0;

/** Starts a server with an empty store. `send` always presents the first cookie that it received. */
async function openSite(t: ExecutionContext, listen: Listen, maps: MapStore, cookie = {}) {
  const name = `sessions ${++mapCount}`;
  const store = new SessionStore(maps, name);
  let handler = read;
  const url = await listen(t, store, cookie, async (request) => {
    await handler(request.session as Session);
    return String((request.session as Session | undefined)?.visits ?? 0);
  });
  let header = '';
  const send = async (next: Handler) => {
    handler = next;
    const response = await fetch(url, { headers: { cookie: header } });
    header ||= response.headers.get('set-cookie')?.split(';')[0] ?? '';
    return Number(await response.text());
  };
  /** Sends a request that loads its session and then waits until the result is called. */
  const sendSlow = async (next: Handler) => {
    const [loaded, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const response = send(async (session) => {
      loaded.resolve();
      await released.promise;
      next(session);
    });
    await loaded.promise;
    return () => {
      released.resolve();
      return response;
    };
  };
  const items = () => listOf(maps.map<StoredSession>(name).items());
  return { store, send, sendSlow, items };
}

for (const [framework, listen] of Object.entries(frameworks)) {
  for (const [kind, maps] of Object.entries({ cluster, table })) {
    const title = `${framework} on a ${kind}`;

    test(`${title}: a session keeps its data, and lives for a day by default`, async (t) => {
      const { send, items } = await openSite(t, listen, maps);
      t.deepEqual([await send(visit), await send(visit), await send(read)], [1, 2, 2]);
      const [item] = await items();
      t.is(Math.round((item!.expiresMs! - Date.now()) / 3_600_000), 24);
    });

    test(`${title}: a request that changes nothing renews the session`, async (t) => {
      const { send, items } = await openSite(t, listen, maps, { maxAge: 30 * DAY_MS });
      await send(visit);
      const [before] = await items();
      await askUntil(Date.now, (nowMs) => nowMs + 30 * DAY_MS > before!.expiresMs!);
      await send(read);
      const [after] = await items();
      t.true(after!.expiresMs! > before!.expiresMs!);
      t.is(new Date(after!.value.cookie.expires!).getTime(), after!.expiresMs!);
    });

    test(`${title}: a session expires with its cookie`, async (t) => {
      const { send, items } = await openSite(t, listen, maps, { maxAge: 50 });
      t.is(await send(visit), 1);
      await askUntil(items, ({ length }) => length === 0);
      t.is(await send(read), 0);
    });

    for (const logout of ['destroy', 'regenerate'] as const) {
      test(`${title}: requests in flight do not undo ${logout}()`, async (t) => {
        const { send, sendSlow } = await openSite(t, listen, maps);
        await send(visit);
        const [finishRead, finishVisit] = [await sendSlow(read), await sendSlow(visit)];
        t.is(await send((session) => promisify(session[logout]).call(session)), 0);
        t.deepEqual([await finishRead(), await send(read)], [1, 0]);
        t.deepEqual([await finishVisit(), await send(read)], [2, 0]);
      });
    }
  }
}

test('session store: touch() does not overwrite a concurrent change', async (t) => {
  const { send, sendSlow } = await openSite(t, frameworks.Express!, cluster);
  await send(visit);
  const finishRead = await sendSlow(read);
  await send(visit);
  await finishRead();
  t.is(await send(read), 2);
});

test('session store: a failed touch() emits touchError, and the request succeeds', async (t) => {
  const client = await connect(await cluster.client());
  const { store, send } = await openSite(t, frameworks.Express!, client);
  await send(visit);
  const emitted = once(store, 'touchError');
  t.is(await send(() => client.close()), 1);
  t.like((await emitted)[0], { code: 'RINGLET_CLOSED' });
});

/** The methods of a store as functions that return promises. */
function promisesOf(store: SessionStore) {
  type Method = (...args: unknown[]) => void;
  return (name: keyof SessionStore, ...args: unknown[]) =>
    promisify(store[name] as Method as (callback: Method) => void).apply(store, args as []);
}

test('session store: all(), length(), load() and clear() skip destroyed and expired sessions', async (t) => {
  const call = promisesOf(new SessionStore(cluster, 'listed'));
  for (const id of ['ann', 'bob']) await call('set', id, { cookie: {}, visits: 1 });
  await call('set', 'cy', { cookie: { expires: new Date(0) } });
  await call('touch', 'dan', { cookie: {} });
  await call('destroy', 'bob');
  t.deepEqual<unknown, unknown>(await call('all'), [{ cookie: {}, visits: 1, id: 'ann' }]);
  t.is<unknown, unknown>(await call('length'), 1);
  t.like(await call('load', 'ann'), { id: 'ann', visits: 1 });
  t.is(await call('load', 'bob'), undefined);
  await Promise.all(Array.from({ length: 100 }, (_, at) => call('set', `s${at}`, { cookie: {} })));
  await call('clear');
  await call('set', 'ann', { cookie: {} });
  t.is<unknown, unknown>(await call('length'), 0);
});

function generation(name: string, visits: number): StoredSession {
  return { cookie: {}, visits, __fastifySessionMetadata: { generation: name } } as StoredSession;
}

test('session store: compareAndSet() replaces only the expected generation', async (t) => {
  const call = promisesOf(new SessionStore(cluster, 'generations'));
  const missing = { code: 'ENOENT' };
  await t.throwsAsync(call('compareAndSet', 'ann', 'ann', generation('ann', 1)), missing);
  // A session that an earlier release of the plugin has saved has no generation.
  await call('set', 'ann', { cookie: {} });
  await call('compareAndSet', 'ann', 'ann', generation('second', 2));
  await t.throwsAsync(call('compareAndSet', 'ann', 'ann', generation('second', 3)), missing);
  t.like(await call('get', 'ann'), { visits: 2 });
  await call('destroy', 'ann');
  await t.throwsAsync(call('compareAndSet', 'ann', 'second', generation('second', 4)), missing);
  t.is<unknown, unknown>(await call('get', 'ann'), null);
});

test('session store: compareAndSet() succeeds if a failover has hidden its result', async (t) => {
  const map = cluster.map('failover');
  await map.set('ann', generation('first', 1));
  const { update } = map;
  map.update = (async (...args: unknown[]) => {
    map.update = update;
    await Reflect.apply(update, map, args);
    throw new RingletError('RINGLET_NODE_STOPPED', 'The host has exited');
  }) as never;
  const call = promisesOf(new SessionStore({ map: () => map } as never));
  await t.notThrowsAsync(call('compareAndSet', 'ann', 'first', generation('second', 2)));
});

test('session store: a response that is sent inside a transaction saves its session', async (t) => {
  const store = new SessionStore(cluster, 'nested');
  const server = express()
    .use(expressSession({ store, secret, resave: false, saveUninitialized: false }))
    .use((request, response) =>
      cluster.transaction(async () => {
        visit(request.session as Session);
        await once(response.send('sent'), 'close');
      }),
    )
    .listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  await (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)).text();
  t.like(await promisesOf(store)('all'), [{ visits: 1 }]);
});

test('session store: a logout that fails without a callback emits a warning', async (t) => {
  const client = await connect(await cluster.client());
  const store = new SessionStore(client, 'unreported');
  client.close();
  const warned = nextWarning(/^RINGLET_WRITE_FAILED .*"unreported".*RINGLET_CLOSED/);
  store.destroy('ann');
  await t.notThrowsAsync(within(warned, () => 'the warning is missing'));
});

test('ttlMs sets the lifetime of a session whose cookie has none', async (t) => {
  await promisesOf(new SessionStore(cluster, 'long', { ttlMs: 7 * DAY_MS }))('set', 'ann', {
    cookie: { expires: null },
  });
  const { expiresMs } = await cluster.map('long').entry('ann');
  t.is(Math.round((expiresMs! - Date.now()) / DAY_MS), 7);
});

test('session store: invalid options and unserializable sessions are rejected', async (t) => {
  const invalid = { code: 'RINGLET_OPTION_INVALID' };
  t.throws(() => new SessionStore(Promise.resolve(cluster) as never), invalid);
  t.throws(() => new SessionStore(cluster, 'a', { ttlMs: 0 }), invalid);
  t.throws(() => new SessionStore(cluster, 'a', { ttl: 1 } as never), { message: /ttlMs/ });
  await t.throwsAsync(promisesOf(new SessionStore(cluster))('set', 'a', { cookie: {}, id: 1n }), {
    code: 'RINGLET_VALUE_TYPE',
    message: /BigInt/,
  });
});

test('session store: a request that a failover interrupts is retried', async (t) => {
  let count = 0;
  const get = async () => {
    if (++count === 1) throw new RingletError('RINGLET_NODE_STOPPED', 'The host has exited');
    return { cookie: {} };
  };
  const store = new SessionStore({ map: () => ({ get }) } as never);
  t.deepEqual<unknown, unknown>(await promisesOf(store)('get', 'ann'), { cookie: {} });
});

test('session store: importing it loads neither Express nor Fastify [slow]', async (t) => {
  const program = `
    import { createRequire } from 'node:module';
    import { SessionStore } from './lib/adapters/session.ts';
    const store = new SessionStore({ map: () => ({ get() {} }) });
    await new Promise((resolve) => store.get('ann', resolve));
    console.log(Object.keys(createRequire(import.meta.url).cache).join());`;
  const args = ['--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: projectFolder });
  t.notRegex(stdout, /node_modules.(?:express|@?fastify)/);
});
