/** Tests large hashes, which are split into chunks but must behave like small ones. */
import { mock } from 'node:test';
import test from 'ava';
import fc from 'fast-check';
import { Redis } from 'ioredis';
import { Keyspace } from '../../../lib/emulators/redis/keyspace.ts';
import { RedisServer } from '../../../lib/emulators/redis/server.ts';
import { encodeFields } from '../../../lib/emulators/redis/stored-value.ts';
import { bytes, Cluster } from '../../../lib/index.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import '../../helpers/runner/same-cases.ts';
import { askUntil, limitPages } from '../../helpers/runner/ask-until.ts';
import { openRedis } from '../../helpers/serve/redis-fixture.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const FIELD_COUNT = 1000;

const cluster = await openServedCluster();
const server = await RedisServer.listen(cluster, { port: 0 });
const redis = new Redis(server.url);

test.beforeEach(() => server.clear());

test.after.always(async () => {
  redis.disconnect();
  await server.close();
  await cluster.close();
});

const names = Array.from({ length: FIELD_COUNT }, (_, index) => `f${index}`);
const all = Object.fromEntries(names.map((name, index) => [name, String(index)]));

/** Counts the items that the server stores in addition to the keys of database 0. */
async function countOthers(): Promise<number> {
  let count = 0;
  for await (const _ of cluster.map('redis databases').keys()) count++;
  return count;
}

test.serial('a large hash supports single-field commands and HGETALL', async (t) => {
  t.is(await redis.hset('h', all), FIELD_COUNT);
  t.is(await redis.call('OBJECT', 'ENCODING', 'h'), 'hashtable');
  t.deepEqual(await redis.hgetall('h'), all);
  t.is(await redis.hincrby('h', 'f7', 5), 12);
  t.is(await redis.hset('h', { f7: 1, new: 2 }), 1);
  t.deepEqual(await redis.hmget('h', 'f7', 'f8', 'none', 'new'), ['1', '8', null, '2']);
  t.is(await redis.hlen('h'), FIELD_COUNT + 1);
  t.is(await redis.type('h'), 'hash');
  await t.throwsAsync(redis.get('h'), { message: /^WRONGTYPE/ });
  t.is(await redis.hdel('h', ...names.slice(10), 'none'), FIELD_COUNT - 10);
  t.is(await redis.call('OBJECT', 'ENCODING', 'h'), 'listpack');
  t.is(await redis.hdel('h', ...names, 'new'), 11);
  t.is(await redis.exists('h'), 0);
  t.is(await countOthers(), 0);
});

test.serial(
  'RENAME and MOVE preserve a large hash, and COPY creates an independent one',
  async (t) => {
    await redis.hset('a', all);
    await redis.expire('a', 1000);
    await redis.rename('a', 'b');
    t.is(await redis.copy('b', 'a', 'DB', 1), 1);
    await redis.hset('b', 'f1', 'other');
    t.is(await redis.move('b', 2), 1);
    for (const [database, key, value] of [
      [1, 'a', '1'],
      [2, 'b', 'other'],
    ] as const) {
      await redis.select(database);
      t.deepEqual(await redis.hgetall(key), { ...all, f1: value });
      t.true((await redis.ttl(key)) > 900);
    }
    await redis.select(0);
    t.is(await redis.dbsize(), 0);
  },
);

test.serial('a transaction on several large hashes is never partly visible', async (t) => {
  await Promise.all(['a', 'b'].map((key) => redis.hset(key, all)));
  const other = redis.duplicate();
  t.teardown(async () => other.disconnect());
  const writes = Array.from({ length: 10 }, (_, index) => {
    const value = `v${index}`;
    return other.multi().hset('a', 'f1', value).hset('b', 'f2', value).exec();
  });
  for (let count = 0; count < 10; count++) {
    const found = await redis.multi().hget('a', 'f1').hgetall('b').exec();
    const [first, second] = found!.map(([, reply]) => reply) as [string, Record<string, string>];
    t.true(first === second.f2 || (first === '1' && second.f2 === '2'), `${first} ${second.f2}`);
  }
  await Promise.all(writes);
});

test.serial(
  'one transaction can read or delete more large hashes than fit into one atomic write',
  async (t) => {
    const keys = Array.from({ length: 40 }, (_, index) => `h${index}`);
    await Promise.all(keys.map((key) => redis.hset(key, all)));
    const reads = redis.multi();
    for (const key of keys) reads.hlen(key);
    t.true((await reads.exec())!.every(([, count]) => count === FIELD_COUNT));
    await redis.multi().del(keys).exec();
    t.is(await redis.dbsize(), 0);
  },
);

test.serial(
  "a Lua script's writes are applied once, even if it is rerun to load a large hash",
  async (t) => {
    await redis.hset('h', all);
    const script = `
    local count = redis.call('incr', KEYS[1])
    local isDone, sum = pcall(redis.call, 'hincrby', KEYS[2], 'f7', 1)
    redis.pcall('hset', KEYS[2], 'new', count)
    ARGV[1] = ARGV[1] + 1
    return {count, sum, ARGV[1], redis.call('hlen', KEYS[2]), #redis.call('hvals', KEYS[2])}`;
    const ask = [script, 2, 'count', 'h', 5] as const;
    t.deepEqual(await redis.eval(...ask), [1, 8, 6, FIELD_COUNT + 1, FIELD_COUNT + 1]);
    const found = await redis
      .multi()
      .eval(...ask)
      .get('count')
      .exec();
    t.deepEqual(found, [
      [null, [2, 9, 6, FIELD_COUNT + 1, FIELD_COUNT + 1]],
      [null, '2'],
    ]);
  },
);

test.serial('the chunks of an overwritten or expired hash are garbage-collected', async (t) => {
  await redis.hset('kept', all);
  const keptCount = await countOthers();
  await redis.hset('over', all);
  await redis.set('over', 'text');
  await redis.hset('gone', all);
  await redis.pexpire('gone', 1);
  await askUntil(async () => (await redis.exists('gone')) === 0);
  await new Keyspace(cluster, 'redis').sweep.sweep();
  t.is(await countOthers(), keptCount);
  t.deepEqual(await redis.hgetall('kept'), all);
});

test.serial(
  'a swept hash does not reappear without its fields if the clock is set back',
  async (t) => {
    await redis.hset('early', all);
    await redis.expire('early', 3600);
    const clock = mock.getter(hostTime, 'wallMs', () => Date.now() + 7_200_000);
    await new Keyspace(cluster, 'redis').sweep.sweep().finally(() => clock.mock.restore());
    t.is(await redis.exists('early'), 0);
  },
);

test.serial('HSCAN returns every existing field while the hash grows', async (t) => {
  await redis.hset('h', all);
  const found = new Set<string>();
  let cursor = '0';
  let stepCount = 0;
  const isPage = limitPages();
  do {
    const [next, fields] = await redis.hscan('h', cursor, 'COUNT', 10);
    cursor = next;
    for (let index = 0; index < fields.length; index += 2) found.add(fields[index]!);
    const more = Array.from({ length: 500 }, (_, index) => [`x${stepCount}-${index}`, '1']);
    if (stepCount++ < 4) await redis.hset('h', Object.fromEntries(more));
  } while (isPage(cursor !== '0'));
  t.true(stepCount > 2);
  t.deepEqual(
    names.filter((name) => !found.has(name)),
    [],
  );
  const [end, matching] = await redis.hscan('h', 0, 'MATCH', 'f99?', 'COUNT', 10_000);
  t.deepEqual([end, matching.length], ['0', 20]);
});

test.serial(
  'a hash that an earlier release has stored as one value can be read and changed',
  async (t) => {
    const fields = new Map(names.map((name, index) => [name, Buffer.from(String(index))]));
    const map = cluster.map('redis', { codec: bytes });
    await map.set('old', Buffer.concat([Buffer.of(2), encodeFields(fields)]));
    t.deepEqual(await redis.hgetall('old'), all);
    t.is(await redis.hincrby('old', 'f1', 1), 2);
    t.deepEqual(await redis.hgetall('old'), { ...all, f1: '2' });
  },
);

test.serial(
  'valueBytesMax limits the total size of a hash, even if it is split into chunks',
  async (t) => {
    const limited = await openRedis(t, { limits: { valueBytesMax: 100_000 } });
    const client = new Redis(limited.url);
    t.teardown(async () => client.disconnect());
    const value = Buffer.alloc(12_500, 'v');
    await client.hset('h', new Map(names.slice(0, 7).map((name) => [name, value])));
    await t.throwsAsync(client.hset('h', 'one more', value), {
      message: /^ERR value is too large: /,
    });
    t.is(await client.hlen('h'), 7);
    t.is(await client.hset('h', 'one more', 'small'), 1);
  },
);

test('a large hash is intact after the cluster is reopened', async (t) => {
  const dataDir = temporaryFolder(t);
  const options = { dataDir, nodes: 3, threads: 1 } as const;
  for (const expected of [{}, all]) {
    const own = await Cluster.open(options);
    const served = await RedisServer.listen(own, { port: 0 });
    const client = new Redis(served.url);
    t.deepEqual(await client.hgetall('h'), expected);
    await client.hset('h', all);
    client.disconnect();
    await served.close();
    await own.close();
  }
});

/** Generates commands that take a hash across the thresholds at which it is split and merged. */
const field = fc.integer({ min: 0, max: 299 }).map((index) => `f${index}`);
const someFields = fc.integer({ min: 0, max: 250 }).map((start) => names.slice(start, start + 150));
const command = fc.oneof(
  fc.record({
    name: fc.constant('set' as const),
    fields: fc.oneof(
      field.map((one) => [one]),
      someFields,
    ),
  }),
  fc.record({
    name: fc.constant('delete' as const),
    fields: fc.oneof(
      field.map((one) => [one]),
      someFields,
    ),
  }),
);

test.serial('a hash matches a Map model under random HSET and HDEL commands', async (t) => {
  const property = fc.asyncProperty(fc.array(command, { maxLength: 12 }), async (commands) => {
    await redis.del('h');
    const expected = new Map<string, string>();
    for (const [index, { name, fields }] of commands.entries()) {
      const before = expected.size;
      if (name === 'set') {
        for (const one of fields) expected.set(one, String(index));
        const added = await redis.hset('h', new Map(fields.map((one) => [one, String(index)])));
        t.is(added, expected.size - before);
      } else {
        for (const one of fields) expected.delete(one);
        t.is(await redis.hdel('h', ...fields), before - expected.size);
      }
      t.is(await redis.exists('h'), expected.size === 0 ? 0 : 1);
    }
    t.deepEqual(await redis.hgetall('h'), Object.fromEntries(expected));
  });
  await t.notThrowsAsync(fc.assert(property, { numRuns: 30, includeErrorInReport: true }));
});
