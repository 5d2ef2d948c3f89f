/** Tests optimistic locking with `WATCH`. `redis-twin.test.ts` compares it with Redis. */
import test from 'ava';
import { Redis } from 'ioredis';
import { createClient, WatchError } from 'redis';
import { RedisServer } from '../../../lib/emulators/redis/server.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { exchange } from '../../helpers/serve/redis-fixture.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const server = await RedisServer.listen(cluster, { port: 0 });
const port = Number(new URL(server.url).port);
const [redis, other] = [new Redis(port), new Redis(port)];

test.beforeEach(() => server.clear());

test.after.always(async () => {
  redis.disconnect();
  other.disconnect();
  await server.close();
  await cluster.close();
});

test.serial('WATCH prevents lost updates between concurrent clients', async (t) => {
  let retryCount = 0;
  const clients = Array.from({ length: 4 }, () => new Redis(port));
  const addOne = async (client: Redis): Promise<void> => {
    await client.watch('sum');
    const next = Number(await client.get('sum')) + 1;
    if ((await client.multi().set('sum', next).exec()) !== null) return;
    retryCount++;
    await addOne(client);
  };
  await Promise.all(
    clients.map(async (client) => {
      for (let count = 0; count < 10; count++) await addOne(client);
      client.disconnect();
    }),
  );
  t.is(await redis.get('sum'), '40');
  t.true(retryCount > 0);
});

test.serial('node-redis throws a WatchError if a watched key has changed', async (t) => {
  const client = await createClient({ url: server.url, RESP: 3 }).connect();
  t.teardown(() => client.close());
  await client.watch(['a', 'b']);
  await other.set('b', 1);
  await t.throwsAsync(client.multi().set('a', 1).exec(), { instanceOf: WatchError });
  t.deepEqual(await client.multi().set('a', 1).exec(), ['OK']);
});

test.serial(
  'WATCH aborts a transaction if the key expires, but not if it had already expired',
  async (t) => {
    await redis.set('a', 1, 'PX', 300);
    await redis.watch('a');
    await askUntil(async () => (await other.exists('a')) === 0);
    t.is(await redis.multi().set('b', 1).exec(), null);
    await redis.watch('a');
    t.deepEqual(await redis.multi().set('b', 1).exec(), [[null, 'OK']]);
  },
);

test.serial('WATCH detects a write through another server of the same cluster', async (t) => {
  const second = await RedisServer.listen(cluster, { port: 0 });
  t.teardown(() => second.close());
  await redis.watch('a');
  await exchange(Number(new URL(second.url).port), 'SET a 1\r\n');
  t.is(await redis.multi().set('b', 1).exec(), null);
});

test.serial('WATCH detects a change to one field of a large hash', async (t) => {
  const fields = Array.from({ length: 300 }, (_, index) => [`f${index}`, 'x']);
  await redis.hset('a', ...fields.flat());
  await redis.watch('a');
  await other.hset('a', 'f7', 'y');
  t.is(await redis.multi().hdel('a', 'f7').exec(), null);
  t.is(await redis.hget('a', 'f7'), 'y');
});

test.serial('a SELECT within an aborted transaction has no effect', async (t) => {
  const requests = ['SET a 1', 'WATCH a', 'SET a 2', 'MULTI', 'SELECT 5', 'EXEC', 'GET a', ''];
  const replies = await exchange(port, requests.join('\r\n'));
  t.is(replies, '+OK\r\n+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n$1\r\n2\r\n');
});

test.serial(
  'a transaction that needs several batches checks its watched keys before it writes',
  async (t) => {
    const keys = Array.from({ length: 400 }, (_, index) => `k${index}`);
    const write = () =>
      redis
        .multi()
        .mset(keys.flatMap((key) => [key, key]))
        .exec();
    await redis.watch('k399');
    await other.set('k399', 1);
    t.is(await write(), null);
    t.is(await redis.dbsize(), 1);
    await redis.watch('k399');
    t.deepEqual(await write(), [[null, 'OK']]);
  },
);

test.serial('a WATCH of too many keys fails and aborts the next transaction', async (t) => {
  const keys = Array.from({ length: 200 }, (_, index) => `k${index}`);
  await t.throwsAsync(redis.watch(...keys), { message: /at most 150 keys/ });
  t.is(await redis.multi().set('a', 1).exec(), null);
  t.deepEqual(await redis.multi().set('a', 1).exec(), [[null, 'OK']]);
});
