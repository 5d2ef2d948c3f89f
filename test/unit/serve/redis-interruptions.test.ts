/** Tests Redis commands under outages, under races and at their limits. */
import test from 'ava';
import type { KeyCommand } from '../../../lib/emulators/redis/commands/command.ts';
import { findCommand } from '../../../lib/emulators/redis/commands/command-table.ts';
import { otherMapOf } from '../../../lib/emulators/redis/databases.ts';
import { HashSweep } from '../../../lib/emulators/redis/hash-sweep.ts';
import type { Snapshot } from '../../../lib/emulators/redis/items.ts';
import { TooManyItems } from '../../../lib/emulators/redis/keyspace.ts';
import { Multi } from '../../../lib/emulators/redis/multi.ts';
import { sizeOfRequest } from '../../../lib/emulators/redis/request-parser.ts';
import { Cursors, type Page } from '../../../lib/emulators/redis/scan-cursors.ts';
import { bytes } from '../../../lib/index.ts';
import { atEachMoment, outage } from '../../helpers/cluster/interruptions.ts';
import { openSimulatedRedis } from '../../helpers/serve/simulated-redis.ts';

type Redis = ReturnType<typeof openSimulatedRedis>;

const MB = 1024 * 1024;
const namesOf = (count: number, start = 'k') =>
  Array.from({ length: count }, (_, index) => `${start}${index}`);
const requestOf = (command: string) => command.split(' ').map((word) => Buffer.from(word));
/** Returns a command that creates a hash large enough to be split into parts. */
const largeHash = (key: string, value = '1') =>
  `HSET ${key} ${namesOf(130, 'f').join(` ${value} `)} ${value}`;

/** Runs a single-key command without a connection, which would wait for the event loop. */
function begin({ keyspace }: Redis, text: string): Promise<unknown> {
  const request = requestOf(text);
  const command = findCommand(text.split(' ')[0]!.toLowerCase(), request) as KeyCommand;
  const decide = (snapshot: Snapshot) => command.run(request, snapshot.in(0));
  const name = `\0${request[1]}`;
  if (command.kind === 'read') return keyspace.read([name], decide);
  return keyspace.write(name, { decide, value: command.overwrite?.(request, Date.now()) ?? null });
}

async function textOf({ cluster }: Redis, reply: Promise<unknown>): Promise<string> {
  return Buffer.from((await cluster.settle(reply)) as Uint8Array).toString();
}

/** Returns the resources that a server holds for its clients. */
function heldBy({ memory, keyspace, clients, pubSub }: Redis) {
  return {
    bytes: Reflect.get(memory, 'held'),
    readBytes: Reflect.get(memory, 'reading'),
    writtenKeys: [...Reflect.get(keyspace, 'writing').keys()],
    clientCount: clients.size,
    channels: (['', 'p', 's'] as const).flatMap((kind) => pubSub.names(kind)),
  };
}

const NOTHING_HELD = { bytes: 0, readBytes: 0, writtenKeys: [], clientCount: 0, channels: [] };

function countParts({ cluster }: Redis): Promise<number> {
  return cluster.settle(cluster.map(otherMapOf('redis'), { codec: bytes }).count());
}

// ------------------------------------------------------------------------------- cleanup

const commands = [
  ...['SET a 1', 'SET b 1', 'INCR a', 'INCR a', 'GET a', 'HGET a f', 'MSET c 1 d 2', 'MGET a b c'],
  ...[largeHash('h'), 'HGET h f1', 'HGETALL h', 'RENAME c e', 'DBSIZE', 'KEYS *', 'SCAN 0', 'INFO'],
  ...[
    'WATCH a',
    'MULTI',
    'INCR a',
    'DBSIZE',
    'EXEC',
    'MULTI',
    'INCR a',
    'DISCARD',
    'WATCH a',
    'UNWATCH',
  ],
  ...['EVAL return(redis.call("incr",KEYS[1])) 1 a', 'DEL a h', 'FLUSHALL'],
];

test('Redis: commands release all of their resources, both on success and during an outage [slow]', async (t) => {
  const redis = openSimulatedRedis();
  const client = redis.connect();
  const idle = { ...NOTHING_HELD, clientCount: 1 };
  t.regex(await client.ask(...commands, 'ECHO end'), /\+OK \$3 end$/);
  t.deepEqual(heldBy(redis), idle);
  await outage(redis.cluster, async () => {
    t.regex(await client.ask(...commands, 'ECHO end'), /^-.* \$3 end$/);
    t.deepEqual(heldBy(redis), idle);
  });
  t.is(await client.ask('SET a 1', 'INCR a', 'DBSIZE', 'GET a'), '+OK :2 :1 $1 2');
  t.deepEqual(heldBy(redis), idle);
});

test("Redis: a disconnect releases all of a client's resources, in any state", async (t) => {
  const redis = openSimulatedRedis();
  const beginnings = [
    ['WATCH a', 'MULTI', 'SET a 1'],
    ['SUBSCRIBE news', 'PSUBSCRIBE n*', 'SSUBSCRIBE news'],
    ['SET a 1', 'INCR a', 'KEYS *', 'GET a'],
    ['KEYS *', 'GET a'],
  ];
  for (const isAnswered of [true, false]) {
    for (const beginning of beginnings) {
      const { socket, send } = redis.connect();
      send(...beginning);
      socket.push('*2\r\n$3\r\nGET\r\n$100\r\nhalf');
      await (isAnswered ? redis.rest() : new Promise(setImmediate));
      socket.destroy();
      await redis.rest();
      t.deepEqual(heldBy(redis), NOTHING_HELD, `${beginning}`);
    }
  }
});

test("Redis: watched keys and queued MULTI commands count toward the client's memory", async (t) => {
  const redis = openSimulatedRedis();
  const client = redis.connect();
  await client.ask(`WATCH ${'k'.repeat(500)}`);
  t.true(heldBy(redis).bytes >= 500);
  await client.ask('MULTI', `SET a ${'v'.repeat(5000)}`);
  t.true(heldBy(redis).bytes >= 5500);
});

test('Redis: a pub/sub channel is removed only when its last subscriber leaves', async (t) => {
  const redis = openSimulatedRedis();
  const [first, second, sender] = [redis.connect(), redis.connect(), redis.connect()];
  for (const client of [first, second]) await client.ask('SUBSCRIBE news');
  await first.ask('UNSUBSCRIBE');
  t.is(await sender.ask('PUBLISH news tea'), ':1');
  t.deepEqual([await first.ask(), await second.ask()], ['', '*3 $7 message $4 news $3 tea']);
  await second.ask('UNSUBSCRIBE news');
  t.deepEqual(heldBy(redis).channels, []);
  t.is(await second.ask('GET a'), '$-1');
});

// ------------------------------------------------------------------------------- outages

test('Redis: a key can be written again after an outage interrupts its writes', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const redis = openSimulatedRedis();
    const { cluster } = redis;
    await cluster.settle(begin(redis, 'SET a 0'));
    const writes = ['SET a 1', 'INCR a', 'INCR a'].map((text) => begin(redis, text));
    await interrupt(cluster, Promise.all(writes));
    await cluster.settle(Promise.allSettled(writes));
    t.deepEqual(heldBy(redis), NOTHING_HELD, moment);
    const found = Number(await textOf(redis, begin(redis, 'GET a')));
    t.is(Number(await cluster.settle(begin(redis, 'INCR a'))), found + 1, moment);
  });
  t.true(ends.size > 1);
});

test('Redis: a WATCH that failed during an outage aborts only the next transaction', async (t) => {
  const { cluster, connect } = openSimulatedRedis();
  const client = connect();
  await outage(cluster, async () => t.regex(await client.ask('WATCH a'), /^-/));
  const increment = ['WATCH b', 'MULTI', 'INCR a', 'EXEC'];
  t.is(await client.ask(...increment), '+OK +OK +QUEUED *-1');
  t.is(await client.ask(...increment), '+OK +OK +QUEUED *1 :1');
});

test('Redis: the next sweep removes the parts of a deleted hash that an outage left behind', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const redis = openSimulatedRedis();
    const { cluster, keyspace } = redis;
    const run = (text: string) => cluster.settle(begin(redis, text));
    await run(largeHash('h'));
    await run('DEL h');
    await interrupt(cluster, keyspace.sweep.sweep());
    await cluster.settle(keyspace.sweep.sweep());
    t.is(await countParts(redis), 0, moment);
    await run(largeHash('h'));
    await run('DEL h');
    await cluster.run(50);
    t.is(await countParts(redis), 0, `the next hash needs no sweep, ${moment}`);
  });
});

// ------------------------------------------------------------------------------- races

test('Redis: HGET finds a field of a large hash that is concurrently replaced', async (t) => {
  const redis = openSimulatedRedis();
  const { cluster, keyspace } = redis;
  const client = redis.connect();
  await client.ask(largeHash('h'), largeHash('next', '2'));
  // The key is read now, but its part only after the other client's command.
  const databases = Reflect.get(keyspace, 'databases');
  const get = databases.get.bind(databases);
  const { promise, resolve } = Promise.withResolvers<void>();
  databases.get = async (name: string) => {
    if (name !== '\0h') await promise;
    return get(name);
  };
  const found = begin(redis, 'HGET h f1');
  await cluster.run(10);
  t.is(await client.ask('RENAME next h'), '+OK');
  resolve();
  t.is(await textOf(redis, found), '2');
});

test('Redis: the sweep for orphaned hash parts keeps a hash that is concurrently renamed', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const redis = openSimulatedRedis();
    const client = redis.connect();
    await client.ask(largeHash('h'));
    await interrupt(redis.cluster, redis.keyspace.sweep.sweep(), () =>
      client.ask('RENAME h other'),
    );
    await redis.cluster.settle(redis.keyspace.sweep.sweep());
    t.is(await client.ask('HLEN other'), ':130', moment);
  });
});

test('Redis: a second WATCH of a modified key does not prevent EXEC from aborting', async (t) => {
  const { connect } = openSimulatedRedis();
  const [client, other] = [connect(), connect()];
  await client.ask('WATCH a');
  await other.ask('SET a 1');
  t.is(await client.ask('WATCH a', 'MULTI', 'INCR a', 'EXEC'), '+OK +OK +QUEUED *-1');
});

test('Redis: a transaction that is split into batches is not aborted by its own write to a watched key', async (t) => {
  const client = openSimulatedRedis().connect();
  // A step has a hundred keys, so the watched key is written in the first of two.
  const writeAll = `MSET ${namesOf(101).join(' 1 ')} 1`;
  t.is(await client.ask('WATCH k0', 'MULTI', writeAll, 'EXEC'), '+OK +OK +QUEUED *1 +OK');
  t.is(await client.ask('DBSIZE'), ':101');
});

test('Redis: a write does not overtake earlier writes to its key that were batched together', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const redis = openSimulatedRedis();
    const { cluster } = redis;
    await cluster.settle(begin(redis, 'SET a 0'));
    const first = [begin(redis, 'SET a 1'), begin(redis, 'APPEND a 2')];
    const more = () =>
      Promise.all(['APPEND a 3', 'SET a 4', 'APPEND a 5'].map((text) => begin(redis, text)));
    await interrupt(cluster, Promise.all(first), async () => {
      t.deepEqual(await cluster.settle(more()), [3, 'OK', 2], moment);
    });
    t.is(await textOf(redis, begin(redis, 'GET a')), '45', moment);
    t.deepEqual(heldBy(redis), NOTHING_HELD, moment);
  }, 1);
});

// ------------------------------------------------------------------------------- limits

test('Redis: a subscriber is disconnected only when it has 32 MiB of unread messages', async (t) => {
  const redis = openSimulatedRedis();
  const [reader, idler] = [redis.connect(), redis.connect()];
  for (const client of [reader, idler]) await client.ask('SUBSCRIBE news');
  idler.setReading(false);
  const content = Buffer.alloc(MB);
  for (let count = 1; count <= 34; count++) {
    redis.pubSub.publish({ kind: '', channel: 'news', content });
    t.true((await reader.ask()).length > MB);
    t.is(idler.socket.destroyed, count >= 32, `${count} MiB`);
  }
  t.deepEqual(heldBy(redis), { ...NOTHING_HELD, clientCount: 1, channels: ['news'] });
  for (let count = 0; count < 32; count++)
    redis.pubSub.publish({ kind: '', channel: 'news', content });
  t.true(reader.socket.destroyed, 'messages that were not sent yet count too');
});

test('Redis backpressure: a connection is paused at 256 requests or 1 MiB in flight', async (t) => {
  const cases = [
    [300, 'v', 256],
    [10, 'v'.repeat(MB / 4), 4],
  ] as const;
  for (const [count, value, underWayCount] of cases) {
    const { connect, keyspace, totals } = openSimulatedRedis();
    const { promise, resolve } = Promise.withResolvers<string>();
    keyspace.write = () => promise;
    const client = connect();
    t.is(await client.ask(...namesOf(count).map((key) => `SET ${key} ${value}`)), '');
    t.is(totals.total_commands_processed, underWayCount);
    t.true(client.socket.isPaused());
    resolve('OK');
    t.is(await client.ask(), Array(count).fill('+OK').join(' '));
    t.is(await client.ask('PING'), '+PONG');
  }
});

test('Redis backpressure: requests wait until the client reads 1 MiB of pending replies', async (t) => {
  const { connect, totals } = openSimulatedRedis();
  const client = connect();
  client.setReading(false);
  await client.ask(`ECHO ${'v'.repeat(MB)}`);
  await client.ask('PING');
  t.is(totals.total_commands_processed, 1);
  client.setReading(true);
  t.true((await client.ask()).endsWith('+PONG'));
});

test('Redis: a client can watch at most 150 distinct keys', async (t) => {
  const client = openSimulatedRedis().connect();
  const watchAll = `WATCH ${namesOf(150).join(' ')}`;
  const increment = ['MULTI', 'INCR a', 'EXEC'];
  t.is(await client.ask(watchAll, 'WATCH k0', ...increment), '+OK +OK +OK +QUEUED *1 :1');
  t.regex(await client.ask(watchAll, 'WATCH last', ...increment), /^\+OK -ERR .* \*-1$/);
});

test('Redis: one atomic batch is limited to 256 items', async (t) => {
  const { cluster, keyspace } = openSimulatedRedis();
  const change = (count: number) =>
    cluster.settle(keyspace.change(namesOf(count, '\0'), () => 'OK'));
  t.is(await change(256), 'OK');
  await t.throwsAsync(change(257), { instanceOf: TooManyItems });
});

test('Redis: a transaction is limited to 10,000 commands and 16 MiB', (t) => {
  const ping = requestOf('PING');
  const command = findCommand('ping', ping);
  const tooLarge = { message: /transaction exceeds the limit/ };
  const many = new Multi();
  for (let count = 0; count < 10_000; count++) many.add(command, ping);
  t.throws(() => many.add(command, ping), tooLarge);
  t.is(many.count, 0);
  const withBytes = (size: number) => [Buffer.allocUnsafe(size - sizeOfRequest([Buffer.alloc(0)]))];
  const large = new Multi();
  for (let count = 0; count < 2; count++) large.add(command, withBytes(8 * MB));
  t.throws(() => large.add(command, ping), tooLarge);
});

test('Redis: a transaction with 100 keys is one atomic batch, and one with 101 is split in two', async (t) => {
  const { connect, keyspace } = openSimulatedRedis();
  const change = keyspace.change.bind(keyspace);
  let sizes: number[] = [];
  keyspace.change = (names, ...rest) => {
    sizes.push(names.length);
    return change(names, ...rest);
  };
  for (const [count, expected] of [
    [100, [100]],
    [101, [100, 1]],
  ] as const) {
    sizes = [];
    await connect().ask('MULTI', 'GET k0', ...namesOf(count).map((key) => `GET ${key}`), 'EXEC');
    t.deepEqual(sizes, [...expected]);
  }
});

function pageOf(size: number): Page {
  const range = { database: 0, start: '', hasTypes: false };
  return { range, keys: [{ key: Buffer.from('a'), type: null }], bytes: size, isLast: false };
}

test('Redis: the oldest SCAN cursor is evicted when there are more than 4,096', (t) => {
  const cursors = new Cursors();
  const position = { lastKey: Buffer.from('a'), page: pageOf(1), index: 0 };
  const [first, second] = Array.from({ length: 4096 }, () => cursors.add(position));
  t.is(cursors.find(first!), position);
  const last = cursors.add(position);
  t.throws(() => cursors.find(first!), { message: /unknown or expired cursor/ });
  for (const cursor of [second!, last]) t.is(cursors.find(cursor), position);
});

test('Redis: prefetched SCAN pages are limited to 8 MiB, and evicted pages free their memory', (t) => {
  const cursors = new Cursors();
  for (let round = 0; round < 3; round++) {
    const pages = [4 * MB, 4 * MB, 1].map(pageOf);
    const countKeys = () => pages.map(({ keys }) => keys.length);
    for (const page of pages.slice(0, 2)) cursors.keep(page);
    t.deepEqual(countKeys(), [1, 1, 1]);
    cursors.keep(pages[2]!);
    t.deepEqual(countKeys(), [0, 1, 1]);
    cursors.dropPages();
    t.deepEqual(countKeys(), [0, 0, 0]);
  }
});

test('Redis: the cleanup queue holds at most 1,000 deleted hashes, and accepts more once it drains', async (t) => {
  let lookCount = 0;
  const change = async () => {
    lookCount++;
    return false;
  };
  const sweep = new HashSweep({ change } as never, {} as never);
  for (const round of [1, 2]) {
    sweep.drop(namesOf(1001, `${round} `));
    await new Promise(setImmediate);
    t.is(lookCount, 1000 * round);
  }
});
