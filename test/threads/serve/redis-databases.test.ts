/** Tests the numbered databases of the Redis API, and edge cases of keys. */
import test from 'ava';
import { Redis } from 'ioredis';
import { Keyspace } from '../../../lib/emulators/redis/keyspace.ts';
import { RedisServer } from '../../../lib/emulators/redis/server.ts';
import { encodeFields } from '../../../lib/emulators/redis/stored-value.ts';
import { bytes } from '../../../lib/index.ts';
import { limitPages } from '../../helpers/runner/ask-until.ts';
import { exchange } from '../../helpers/serve/redis-fixture.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const server = await RedisServer.listen(cluster, { port: 0 });
const port = Number(new URL(server.url).port);
const [first, second] = [new Redis(server.url), new Redis(`${server.url}/1`)];

test.beforeEach(() => server.clear());

test.after.always(async () => {
  first.disconnect();
  second.disconnect();
  await server.close();
  await cluster.close();
});

/** The replies to commands, a line each. */
async function ask(...commands: string[]): Promise<string[]> {
  const replies = await exchange(port, `${commands.join('\r\n')}\r\n`);
  return replies.split('\r\n').slice(0, -1);
}

test.serial(
  'FLUSHDB clears only the selected database, and FLUSHALL clears all of them',
  async (t) => {
    await first.mset({ queue: 'work', '': 'no name' });
    t.is(await second.get('queue'), null);
    await second.set('queue', 'test');
    t.deepEqual([await first.dbsize(), await second.dbsize()], [2, 1]);
    t.regex(await first.info('keyspace'), /db0:keys=2,expires=0,avg_ttl=0\r\ndb1:keys=1,/);
    await second.flushdb();
    t.deepEqual([await first.dbsize(), await second.dbsize()], [2, 0]);
    // Earlier releases had one database, in this map.
    t.true(await cluster.map('redis').has('queue'));
    await second.set('queue', 'test');
    await second.flushall();
    t.deepEqual([await first.dbsize(), await second.dbsize()], [0, 0]);
  },
);

test.serial('KEYS, SCAN and RANDOMKEY return only keys of the selected database', async (t) => {
  await first.mset({ a: 1, b: 2 });
  await second.mset({ a: 1, c: 3 });
  await ask('SELECT 2', 'SET a 1', 'SET b 2');
  t.deepEqual(await second.keys('*'), ['a', 'c']);
  t.deepEqual(await second.keys('c*'), ['c']);
  const [cursor, found] = await second.scan(0, 'COUNT', 1);
  const [end, rest] = await second.scan(cursor, 'COUNT', 5);
  t.deepEqual([...found, ...rest, end], ['a', 'c', '0']);
  t.true(['a', 'c'].includes((await second.randomkey())!));
});

test.serial('a key scan can resume after any key, including the empty key', async (t) => {
  const keys = ['', '\0', '\0a', '\x01', 'a', 'ä'].map((key) => Buffer.from(key));
  const keyspace = new Keyspace(cluster, 'redis');
  for (const [database, redis] of [first, second].entries()) {
    await redis.mset(keys.flatMap((key) => [key, 'v']));
    const found: Buffer[] = [];
    for (const _ of keys) {
      const bounds = { gt: found.at(-1), limit: 1 };
      for await (const key of keyspace.keys(database, bounds)) found.push(key);
    }
    t.deepEqual(found.sort(Buffer.compare), keys);
    t.deepEqual(await redis.keys('\0*'), ['\0', '\0a']);
  }
});

test.serial('MOVE and COPY transfer a key with its TTL to another database', async (t) => {
  await first.set('a', 1, 'EX', 1000);
  t.is(await first.move('a', 1), 1);
  t.deepEqual([await first.get('a'), await second.get('a')], [null, '1']);
  t.true((await second.ttl('a')) > 900);
  t.is(await second.copy('a', 'b', 'DB', 0), 1);
  t.is(await second.copy('a', 'b', 'DB', 0), 0);
  t.true((await first.ttl('b')) > 900);
  t.deepEqual(await ask('MOVE b 1', 'SELECT 1', 'GET b'), [':1', '+OK', '$1', '1']);
  await t.throwsAsync(first.call('SWAPDB', 0, 1), {
    message: /SWAPDB is not supported by Ringlet\. Use MOVE/,
  });
});

test.serial('SELECT within MULTI switches the database', async (t) => {
  const select = ['MULTI', 'SET a zero', 'SELECT 1', 'SET a one', 'EXEC', 'GET a', 'SELECT 0'];
  const replies = await ask(...select, 'GET a');
  t.deepEqual(replies.slice(-8), ['+OK', '+OK', '+OK', '$3', 'one', '+OK', '$4', 'zero']);
});

test.serial('FLUSHDB and FLUSHALL delete all keys, even if they exceed one batch', async (t) => {
  const entries = Array.from({ length: 1100 }, (_, index) => [`k${index}`, '1'] as const);
  await Promise.all([first.mset(new Map(entries)), second.mset(new Map(entries))]);
  await second.flushdb();
  t.deepEqual([await first.dbsize(), await second.dbsize()], [1100, 0]);
  await first.flushall();
  t.is(await first.dbsize(), 0);
});

test.serial('SCAN returns every existing key while other keys are added and deleted', async (t) => {
  const names = Array.from({ length: 1200 }, (_, index) => `k${index}`);
  await first.mset(new Map(names.map((name) => [name, '1'])));
  const found = new Set<string>();
  let cursor = '0';
  let stepCount = 0;
  const isPage = limitPages();
  do {
    // A client may change the range between two steps.
    const options = stepCount % 3 === 0 ? (['MATCH', 'k*'] as const) : ([] as const);
    const [next, keys] = (await first.call('SCAN', cursor, ...options, 'COUNT', 50)) as [
      string,
      string[],
    ];
    for (const key of keys) found.add(key);
    cursor = next;
    await first.multi().del(`x${stepCount}`).set(`x${++stepCount}`, 1).exec();
  } while (isPage(cursor !== '0'));
  t.true(stepCount >= 24);
  t.deepEqual(
    names.filter((name) => !found.has(name)),
    [],
  );
});

test.serial('a SCAN that continues after FLUSHALL returns no keys', async (t) => {
  await first.mset({ a: 1, b: 2, c: 3 });
  const [cursor] = await first.scan(0, 'COUNT', 1);
  await second.flushall();
  t.deepEqual(await first.scan(cursor), ['0', []]);
  await t.throwsAsync(first.scan('12345'), { message: /^ERR unknown or expired cursor/ });
});

test.serial('an oversized key or value fails only its own command within MULTI', async (t) => {
  const long = 'k'.repeat(cluster.config.limits.keyBytesMax + 1);
  const large = 'v'.repeat(cluster.config.limits.valueBytesMax);
  const replies = await first
    .multi()
    .set('a', 1)
    .set(long, 2)
    .mset('a', 3, 'b', large)
    .set('c', 4)
    .exec();
  const shown = replies!.map(([error, reply]) => error?.message.slice(0, 10) ?? reply);
  t.deepEqual(shown, ['OK', 'ERR key is', 'ERR value ', 'OK']);
  t.deepEqual(await first.mget('a', 'b', 'c'), ['1', null, '4']);
});

test.serial('an expiry time above Number.MAX_SAFE_INTEGER is preserved exactly', async (t) => {
  t.deepEqual(await ask('SET a 1 PXAT 9007199254740993', 'INCR a', 'PEXPIRETIME a'), [
    '+OK',
    ':2',
    ':9007199254740993',
  ]);
});

test.serial('keys in the format of earlier releases keep their expiry times', async (t) => {
  const map = cluster.map('redis', { codec: bytes });
  const endMs = Date.now() + 1_000_000;
  /** The old format stores flags and the expiry time in the value, and the item expires slightly later. */
  const setAsBefore = async (key: string, flags: number, content: Uint8Array) => {
    const header = Buffer.alloc(9, flags);
    header.writeDoubleBE(endMs, 1);
    await map.set(key, Buffer.concat([header, content]), { expiresMs: endMs + 5 });
  };
  await map.set('stays', Buffer.from('\0' + '1'));
  await setAsBefore('read', 1, Buffer.from('1'));
  await setAsBefore('changed', 1, Buffer.from('1'));
  await setAsBefore('hash', 3, encodeFields([['f', Buffer.from('1')]]));
  await first.set('new', 1, 'PXAT', endMs);
  const before = await map.entry('read');
  t.deepEqual(await first.mget('stays', 'read', 'changed', 'new'), ['1', '1', '1', '1']);
  // A transaction does not rewrite the keys that it only reads.
  const transaction = first.multi().get('read').incr('stays').incr('changed').incr('new');
  t.deepEqual(
    (await transaction.hincrby('hash', 'f', 1).exec())!.map(([, reply]) => reply),
    ['1', 2, 2, 2, 2],
  );
  t.deepEqual(await map.entry('read'), before);
  for (const key of ['read', 'changed', 'hash', 'new']) {
    t.is(await first.pexpiretime(key), endMs, key);
    t.is(await first.persist(key), 1);
    t.is((await map.entry(key)).expiresMs, null);
  }
  t.is(await first.pexpiretime('stays'), -1);
  t.regex(await first.info('keyspace'), /db0:keys=5,expires=0,/);
});
