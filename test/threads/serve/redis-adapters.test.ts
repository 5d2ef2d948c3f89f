/** Tests popular Redis cache and session packages, with only the server address changed. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import KeyvRedis, { createKeyv } from '@keyv/redis';
import test from 'ava';
import { createCache } from 'cache-manager';
import { RedisStore } from 'connect-redis';
import session from 'express-session';
import { Keyv } from 'keyv';
import { createKeyv as createKeyv5 } from 'keyv-redis-4';
import { createClient } from 'redis';
import { RedisServer } from '../../../lib/emulators/redis/server.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const server = await RedisServer.listen(cluster, { port: 0 });

test.after.always(async () => {
  await server.close();
  await cluster.close();
});

test("Keyv's Redis adapter works with batches, iteration, namespaces and TTLs", async (t) => {
  const store = new KeyvRedis<string>(server.url, { namespace: 'prices', throwOnErrors: true });
  const prices = new Keyv({ store, namespace: 'prices' });
  prices.on('error', (error) => t.fail(String(error)));
  t.true(await prices.set('tea', { euros: 3.5 }));
  t.deepEqual(await prices.get('tea'), { euros: 3.5 });
  t.is(await prices.get('coffee'), undefined);

  // These are sent as one transaction of 250 keys.
  const entries = Array.from({ length: 250 }, (_, id) => ({
    key: `p${id}`,
    value: id,
    ttl: 60_000,
  }));
  const keys = entries.map(({ key }) => key);
  t.true((await prices.setMany(entries))?.every(Boolean));
  t.deepEqual(await prices.getMany(keys), [...keys.keys()]);
  t.deepEqual(await prices.hasMany([...keys, 'none']), [...keys.map(() => true), false]);
  t.deepEqual(
    await prices.deleteMany(keys.slice(100)),
    keys.slice(100).map(() => true),
  );

  const other = createKeyv(server.url, { namespace: 'stock' });
  await other.set('tea', 12);
  const found = new Map<string, unknown>();
  for await (const [key, value] of prices.iterator!()) found.set(String(key), value);
  t.is(found.size, 101);
  t.deepEqual(found.get('tea'), { euros: 3.5 });

  const endMs = Date.now() + 300;
  await prices.set('offer', 1, 300);
  await askUntil(async () => !(await prices.has('offer')));
  t.true(Date.now() >= endMs);

  await prices.clear();
  t.false(await prices.has('tea'));
  t.is(await other.get('tea'), 12);
  await Promise.all([prices.disconnect(), other.disconnect()]);
});

// cache-manager works with Keyv 5, for which there are earlier releases of the adapter.
test('cache-manager computes a value once and then serves it from the Redis API', async (t) => {
  const cache = createCache({ stores: [createKeyv5(server.url)], ttl: 60_000 });
  let calls = 0;
  const load = () => cache.wrap('user:1', async () => ({ name: 'Zoë', calls: ++calls }));
  const expected = { name: 'Zoë', calls: 1 };
  t.deepEqual(await Promise.all([load(), load()]), [expected, expected]);
  t.deepEqual(await load(), expected);
  t.is(calls, 1);
  t.true(Number(await cache.ttl('user:1')) > Date.now() + 50_000);
  await cache.mset(Array.from({ length: 150 }, (_, id) => ({ key: `c${id}`, value: id })));
  t.deepEqual(await cache.mget(['c0', 'c149', 'c150']), [0, 149, undefined]);
  await cache.mdel(['c0', 'c1']);
  t.is(await cache.get('c0'), undefined);
  await cache.clear();
  t.is(await cache.get('user:1'), undefined);
  await cache.disconnect();
});

test('connect-redis stores, lists and destroys web sessions', async (t) => {
  const client = createClient({ url: server.url });
  await client.connect();
  const store = new RedisStore({ client, prefix: 'shop:' });
  const withSession = session({ store, secret: 's', resave: false, saveUninitialized: false });
  const web = createServer((request, response) => {
    withSession(request as never, response as never, () => {
      const { session } = request as unknown as { session: { visits?: number } & session.Session };
      if (request.url === '/leave') {
        session.destroy(() => response.end('bye'));
        return;
      }
      session.visits = (session.visits ?? 0) + 1;
      response.end(String(session.visits));
    });
  });
  web.listen(0, '127.0.0.1');
  await once(web, 'listening');
  const visit = async (path: string, cookie = '') => {
    const url = `http://127.0.0.1:${(web.address() as AddressInfo).port}${path}`;
    const response = await fetch(url, { headers: { cookie, connection: 'close' } });
    const [given = cookie] = response.headers.get('set-cookie')?.split(';') ?? [];
    return { text: await response.text(), cookie: given };
  };
  const { text, cookie } = await visit('/');
  t.is(text, '1');
  t.is((await visit('/', cookie)).text, '2');
  t.is((await visit('/')).text, '1');
  t.is(await store.length(), 2);
  t.true((await client.ttl(`shop:${(await store.ids())![0]}`)) > 80_000);
  t.is((await visit('/leave', cookie)).text, 'bye');
  t.deepEqual(
    ((await store.all()) as { visits: number }[]).map(({ visits }) => visits),
    [1],
  );
  t.is((await visit('/', cookie)).text, '1');
  await store.clear();
  t.is(await store.length(), 0);
  web.close();
  await client.close();
});
