/** Redis's own clients, unchanged, against a server that the test starts. */
import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { Redis } from 'ioredis';
import { createClient, RESP_TYPES } from 'redis';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { openRedis, type RedisFixture } from '../../helpers/serve/redis-fixture.ts';

const run = promisify(execFile);

const closes: (() => Promise<void>)[] = [];
const shared = await openRedis({ teardown: (close) => closes.unshift(close) });

test.after.always(async () => {
  for (const close of closes) await close();
});

/** Clears and returns the server that all tests share. */
async function emptied(): Promise<RedisFixture> {
  await shared.server.clear();
  return shared;
}

test.serial('ioredis works with strings, counters, expiry and SCAN', async (t) => {
  const { port } = await emptied();
  const redis = new Redis(port, '127.0.0.1');
  t.teardown(async () => redis.disconnect());
  t.is(await redis.ping(), 'PONG');
  t.is(await redis.set('user:1', 'Zoë'), 'OK');
  t.is(await redis.get('user:1'), 'Zoë');
  t.is(await redis.get('nobody'), null);
  const binary = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  await redis.set(binary, binary);
  t.deepEqual(await redis.getBuffer(binary), binary);

  t.is(await redis.set('lock', 'a', 'PX', 60_000, 'NX'), 'OK');
  t.is(await redis.set('lock', 'b', 'PX', 60_000, 'NX'), null);
  t.is(await redis.set('lock', 'c', 'KEEPTTL', 'GET'), 'a');
  t.true((await redis.pttl('lock')) > 50_000);
  t.is(await redis.persist('lock'), 1);
  t.is(await redis.ttl('lock'), -1);
  t.is(await redis.expire('lock', 100), 1);
  t.is(await redis.ttl('lock'), 100);
  t.is(await redis.expire('lock', 50, 'GT'), 0);
  t.is(await redis.expire('lock', 150, 'LT'), 0);
  t.is(await redis.expire('lock', 150, 'GT'), 1);
  t.is(await redis.expire('lock', 50, 'LT'), 1);
  t.is(await redis.expire('lock', -1), 1);
  t.is(await redis.exists('lock'), 0);
  t.is(await redis.ttl('lock'), -2);

  const counts = await Promise.all(Array.from({ length: 50 }, () => redis.incr('visits')));
  t.deepEqual(
    counts,
    Array.from({ length: 50 }, (_, index) => index + 1),
  );
  t.is(await redis.decrby('visits', 60), -10);
  await t.throwsAsync(redis.incr('user:1'), { message: /^ERR value is not an integer/ });
  await redis.set('visits', '9223372036854775807');
  await t.throwsAsync(redis.incr('visits'), { message: /overflow/ });

  t.is(await redis.mset({ 'n:1': 'a', 'n:2': 'b', 'n:3': 'c' }), 'OK');
  t.deepEqual(await redis.mget('n:3', 'n:9', 'n:1'), ['c', null, 'a']);
  const found: string[] = [];
  for await (const keys of redis.scanStream({ match: 'n:*', count: 2 })) found.push(...keys);
  t.deepEqual(found.sort(), ['n:1', 'n:2', 'n:3']);
  t.is(await redis.del('n:1', 'n:1', 'n:9'), 1);
  t.is(await redis.dbsize(), 5);
  t.is(await redis.flushall(), 'OK');
  t.is(await redis.dbsize(), 0);
  t.is(await redis.quit(), 'OK');
});

test.serial(
  'ioredis pipelines execute in order, and MULTI transactions are isolated',
  async (t) => {
    const { port } = await emptied();
    const redis = new Redis(port, '127.0.0.1');
    t.teardown(async () => redis.disconnect());
    // Each pipelined command sees the effects of the earlier ones.
    const pipeline = redis.pipeline().set('a', '1').get('a').set('a', '2').incr('a').get('a');
    const replies = await pipeline.del('a').get('a').dbsize().exec();
    t.deepEqual(
      replies?.map(([, reply]) => reply),
      ['OK', '1', 'OK', 3, '3', 1, null, 0],
    );

    const multi = redis.multi().set('x', 'text').incr('x').set('y', '1', 'EX', 50).ttl('y').ping();
    const results = await multi.exec();
    t.deepEqual(
      results?.map(([error, reply]) => error?.message ?? reply),
      ['OK', 'ERR value is not an integer or out of range', 'OK', 50, 'PONG'],
    );
    const refused = redis.multi().set('x', 'other').call('NOSUCH').exec();
    await t.throwsAsync(refused, { message: /^EXECABORT/ });
    t.is(await redis.get('x'), 'text');

    // No client sees a partly applied transaction.
    const writer = new Redis(port, '127.0.0.1');
    t.teardown(async () => writer.disconnect());
    const writes = Array.from({ length: 50 }, () => writer.multi().incr('p').incr('q').exec());
    const reads = Array.from({ length: 50 }, () => redis.multi().get('p').get('q').exec());
    for (const read of await Promise.all(reads)) t.is(read![0]![1], read![1]![1]);
    await Promise.all(writes);
    t.deepEqual(await redis.mget('p', 'q'), ['50', '50']);
  },
);

test.serial('ioredis works with hashes, and SCAN filters keys by type', async (t) => {
  const { port } = await emptied();
  const redis = new Redis(port, '127.0.0.1');
  t.teardown(async () => redis.disconnect());
  t.is(await redis.randomkey(), null);
  t.is(await redis.hset('cart', { tea: 1, cups: 2 }), 2);
  const sums = await Promise.all([
    redis.hincrby('cart', 'tea', 2),
    redis.hincrby('cart', 'tea', 3),
  ]);
  t.deepEqual(sums, [3, 6]);
  t.deepEqual(await redis.hgetall('cart'), { tea: '6', cups: '2' });
  t.is(await redis.expire('cart', 100), 1);
  t.is(await redis.hdel('cart', 'cups'), 1);
  t.is(await redis.ttl('cart'), 100);
  await t.throwsAsync(redis.get('cart'), { message: /^WRONGTYPE / });
  t.is(await redis.incrbyfloat('sum', 0.1), '0.1');
  t.is(await redis.incrbyfloat('sum', 0.2), '0.3');
  // Numbers may have more decimal places than Redis keeps.
  t.is(await redis.incrbyfloat('sum', 0.060000000000000005), '0.360000000000000005');
  t.is(await redis.incrbyfloat('sum', -0.060000000000000005), '0.3');
  t.deepEqual(await redis.scan(0, 'TYPE', 'hash'), ['0', ['cart']]);
  t.deepEqual(await redis.scan(0, 'TYPE', 'string'), ['0', ['sum']]);
  t.deepEqual((await redis.keys('*')).sort(), ['cart', 'sum']);
  const found = await Promise.all(Array.from({ length: 20 }, () => redis.randomkey()));
  t.deepEqual(
    found.sort().filter((key, at) => key !== found[at - 1]),
    ['cart', 'sum'],
  );
  t.is(await redis.rename('cart', 'sum'), 'OK');
  t.deepEqual(await redis.hgetall('sum'), { tea: '6' });
});

test.serial('INCR and APPEND preserve the TTL of a key, which then expires [slow]', async (t) => {
  const { port } = await emptied();
  const redis = new Redis(port, '127.0.0.1');
  t.teardown(async () => redis.disconnect());
  const distantMs = Date.now() + 3_600_000;
  await redis.set('tries', 1, 'PXAT', distantMs);
  t.deepEqual(await Promise.all([redis.incr('tries'), redis.incr('tries')]), [2, 3]);
  await redis.multi().incr('tries').append('tries', '0').exec();
  t.is(await redis.get('tries'), '40');
  t.is(await redis.pexpiretime('tries'), distantMs);
  const endMs = Date.now() + 100;
  await redis.pexpireat('tries', endMs);
  await askUntil(async () => (await redis.get('tries')) === null);
  t.true(Date.now() >= endMs);
  t.is(await redis.set('tries', 'x', 'NX'), 'OK');
  t.is(await redis.ttl('tries'), -1);
});

for (const RESP of [2, 3] as const) {
  test.serial(`node-redis works with protocol RESP${RESP}`, async (t) => {
    const { url } = await emptied();
    const client = createClient({ url: url.replace('//', '//anyone:secret@'), RESP, name: 'test' });
    client.on('error', (error) => t.fail(String(error)));
    await client.connect();
    t.is(await client.clientGetName(), 'test');
    t.like(await client.hello(RESP), { proto: RESP, role: 'master' });
    // These are the commands that connect-redis and the Keyv and cache-manager adapters send.
    t.is(await client.set('ns:a', '{"value":1}', { PX: 60_000 }), 'OK');
    await client.set('ns:b', 'x', { expiration: { type: 'EX', value: 60 } });
    t.deepEqual(await client.multi().set('ns:c', '1').set('ns:d', '2', { PX: 5000 }).exec(), [
      'OK',
      'OK',
    ]);
    t.deepEqual(await client.mGet(['ns:a', 'ns:x']), ['{"value":1}', null]);
    t.is(await client.exists('ns:c'), 1);
    t.is(await client.expire('ns:c', 30), 1);
    t.is(await client.ttl('ns:c'), 30);
    const keys: string[] = [];
    const options = { MATCH: 'ns:*', COUNT: 2, TYPE: 'string' };
    for await (const found of client.scanIterator(options)) keys.push(...found);
    t.deepEqual(keys.sort(), ['ns:a', 'ns:b', 'ns:c', 'ns:d']);
    t.is(await client.unlink(keys), 4);
    t.is(await client.get('ns:a'), null);
    const bytes = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
    await client.set('bytes', Buffer.from([0, 255, 13, 10]));
    t.deepEqual(await bytes.get('bytes'), Buffer.from([0, 255, 13, 10]));
    t.is(await client.type('bytes'), 'string');
    const members = ['a', 'b', 'c'].map((value, score) => ({ value, score }));
    await client.zAdd('sorted', members);
    t.deepEqual(await client.zPopMin('sorted'), { ...members[0]! });
    t.deepEqual(await client.zPopMaxCount('sorted', 2), [members[2]!, members[1]!]);
    t.deepEqual({ ...(await client.configGet('save')) }, { save: '' });
    t.regex(await client.info('persistence'), /loading:0/);
    // The tests of redis-py begin with these.
    t.regex(
      await client.info(),
      /redis_version:7[\s\S]*arch_bits:64[\s\S]*total_commands_processed:\d+[\s\S]*cluster_enabled:0/,
    );
    await t.throwsAsync(client.sendCommand(['NOSUCH', 'a\r\n+OK']), { message: /unknown command/ });
    t.is(await client.ping(), 'PONG');
    await client.close();
  });
}

const hasTools = spawnSync('redis-cli', ['--version']).status === 0;
const testWithTools = needing('redis-cli', hasTools, test.serial);

testWithTools('redis-cli and redis-benchmark work [slow]', async (t) => {
  const { port } = await emptied();
  const cli = async (...args: string[]) =>
    (await run('redis-cli', ['-p', String(port), ...args])).stdout;
  t.is(await cli('set', 'a', 'b c'), 'OK\n');
  t.is(await cli('-3', 'get', 'a'), 'b c\n');
  t.is(await cli('--scan', '--pattern', 'a*'), 'a\n');
  const tests = ['-t', 'ping,set,get,incr,mset', '-n', '200', '-c', '10', '-P', '4', '--csv'];
  const { stdout, stderr } = await run('redis-benchmark', ['-p', String(port), ...tests]);
  t.is(stderr, '');
  t.is(stdout.trim().split('\n').length, 7);
});
