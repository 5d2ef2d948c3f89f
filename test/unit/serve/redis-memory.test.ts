/** Tests the memory budget of the Redis server while many clients read large values. */
import { once } from 'node:events';
import { Duplex } from 'node:stream';
import test from 'ava';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { MemoryBudget } from '../../../lib/emulators/memory-budget.ts';
import { databaseCommands } from '../../../lib/emulators/redis/commands/database-commands.ts';
import { Connection } from '../../../lib/emulators/redis/connection.ts';
import { Keyspace } from '../../../lib/emulators/redis/keyspace.ts';
import { PubSub } from '../../../lib/emulators/redis/pub-sub.ts';

const MB = 1024 * 1024;

/** Creates reads that complete under the control of the test. */
function openReads(budget: MemoryBudget) {
  const ends: (() => void)[] = [];
  let begunCount = 0;
  const read = async (count = 1) => {
    const reservedBytes = await budget.reserve(count);
    begunCount++;
    await new Promise<void>((end) => ends.push(end));
    budget.release(reservedBytes);
  };
  /** Completes the oldest read with a value of the given size. */
  const endOne = async (bytes: number) => {
    budget.observeSize(bytes);
    ends.shift()!();
    await new Promise(setImmediate);
  };
  return { read, endOne, begun: () => begunCount, waiting: () => ends.length };
}

test('backpressure: a read reserves memory before it starts, and waits if the budget is exhausted', async (t) => {
  const budget = new MemoryBudget(32 * MB, 8 * MB);
  const reads = openReads(budget);
  const all = Promise.all(Array.from({ length: 20 }, () => reads.read()));
  await new Promise(setImmediate);
  t.is(reads.begun(), 4);
  while (reads.waiting() > 0) {
    t.true(reads.waiting() <= 4);
    await reads.endOne(8 * MB);
  }
  await all;
  t.is(reads.begun(), 20);
});

test('the memory budget admits more concurrent reads once values have proved to be small', async (t) => {
  const budget = new MemoryBudget(32 * MB, 8 * MB);
  const reads = openReads(budget);
  const all = Promise.all(Array.from({ length: 2000 }, () => reads.read()));
  await new Promise(setImmediate);
  for (let count = 0; count < 500; count++) await reads.endOne(100);
  t.is(reads.begun(), 2000);
  while (reads.waiting() > 0) await reads.endOne(100);
  await all;
});

test('backpressure: reads run one at a time while clients hold the entire memory budget', async (t) => {
  const budget = new MemoryBudget(32 * MB, 8 * MB);
  const reads = openReads(budget);
  t.true(budget.change(32 * MB));
  t.false(budget.change(1));
  const all = Promise.all([reads.read(100), reads.read(), reads.read()]);
  await new Promise(setImmediate);
  t.is(reads.begun(), 1);
  await reads.endOne(8 * MB);
  t.is(reads.begun(), 2);
  budget.change(-32 * MB);
  await new Promise(setImmediate);
  t.is(reads.begun(), 3);
  while (reads.waiting() > 0) await reads.endOne(1);
  await all;
});

test('Redis: a key listing releases its memory if it is abandoned early', async (t) => {
  const memory = new MemoryBudget(32 * MB, 8 * MB);
  const map = {
    get: async () => undefined,
    async *keys() {
      yield* ['a', 'b'];
    },
  };
  const limits = { keyBytesMax: MB, valueBytesMax: 8 * MB };
  const cluster = { map: () => map, config: { limits } };
  const keyspace = new Keyspace(cluster as never, 'redis', { memory });
  const listing = keyspace.keys(0, {});
  t.deepEqual(await listing.next(), { done: false, value: Buffer.from('a') });
  let isFree = false;
  const waiting = (async () => {
    await memory.reserve(1, 32 * MB);
    isFree = true;
  })();
  await new Promise(setImmediate);
  t.false(isFree);
  await listing.return(undefined);
  await new Promise(setImmediate);
  t.true(isFree);
  await waiting;
});

for (const command of ['GET a', 'INCR a', 'RENAME a b', 'DBSIZE', 'KEYS *']) {
  test(`${command} releases the memory that it reserved if the cluster fails`, async (t) => {
    const memory = new MemoryBudget(32 * MB, MB);
    const fail = () => Promise.reject(new Error('no quorum'));
    const failListing = () => ({ [Symbol.asyncIterator]: () => ({ next: fail }) });
    const map = { get: fail, entry: fail, count: fail, keys: failListing, entries: failListing };
    const limits = { keyBytesMax: MB, valueBytesMax: MB };
    const cluster = { map: () => map, transaction: fail, config: { limits } };
    const keyspace = new Keyspace(cluster as never, 'redis', { memory });
    t.regex(await talk(keyspace, memory, `${command}\r\n`), /^-.*no quorum/);
    t.is(memory.reserve(1, 32 * MB), 32 * MB);
    t.true(memory.hold(32 * MB));
  });
}

/** A client of a server over this keyspace. */
function connect(keyspace: unknown, memory: MemoryBudget) {
  const shared = { clients: new Set(), totals: {}, faults: noFaults, pubSub: new PubSub() };
  const server = { keyspace, memory, ...shared };
  let replies = '';
  const socket = new Duplex({
    read() {},
    write(chunk, _encoding, done) {
      replies += chunk;
      done();
    },
  });
  new Connection(Object.assign(socket, { setNoDelay() {} }) as never, server as never);
  const closed = once(socket, 'close').then(() => replies);
  return { socket, closed };
}

function talk(keyspace: unknown, memory: MemoryBudget, text: string): Promise<string> {
  const { socket, closed } = connect(keyspace, memory);
  socket.push(text);
  socket.push(null);
  return closed;
}

test('Redis: under memory pressure a started write gets its reply, and one that does not fit never starts', async (t) => {
  const memory = new MemoryBudget(1000);
  memory.change(900);
  let writeCount = 0;
  const keyspace = { keyBytesMax: 1000, write: async () => ++writeCount };
  t.is(await talk(keyspace, memory, 'INCR a\r\n'), ':1\r\n');
  t.is(await talk(keyspace, memory, `INCR ${'a'.repeat(100)}\r\n`), '');
  t.is(writeCount, 1);
  t.is(await talk(keyspace, memory, 'INCR a\r\n'), ':2\r\n', 'no reserved memory is leaked');
});

test('Redis: an in-flight write gets its reply even if its client then exceeds the memory budget', async (t) => {
  const memory = new MemoryBudget(1000);
  const { promise, resolve } = Promise.withResolvers<number>();
  const { socket, closed } = connect({ keyBytesMax: 1000, write: () => promise }, memory);
  socket.push('INCR a\r\n');
  await new Promise(setImmediate);
  socket.push('v'.repeat(2000));
  await new Promise(setImmediate);
  resolve(1);
  socket.push(null);
  t.is(await closed, ':1\r\n');
  t.true(memory.hold(1000), 'no reserved memory is leaked');
});

const LARGE = 'v'.repeat(20_000);

/** A keyspace whose keys `a` and `b` have large values, and a budget with room for one of them. */
function openLargeKeys() {
  const memory = new MemoryBudget(150_000);
  memory.change(120_000);
  const items = new Map<string, Buffer>();
  for (const key of ['a', 'b']) items.set(key, Buffer.from(`\0${LARGE}`));
  const map = { entry: async (key: string) => ({ value: items.get(key), expiresMs: null }) };
  const cluster = {
    map: () => map,
    config: { limits: { keyBytesMax: 100, valueBytesMax: 100_000 } },
    async transaction(
      places: readonly (readonly [unknown, string])[],
      change: (values: unknown[], entries: unknown[]) => unknown[],
    ) {
      const values = places.map(([, key]) => items.get(key));
      const entries = values.map(() => ({ expiresMs: null }));
      for (const [index, value] of change(values, entries).entries()) {
        const key = places[index]![1];
        if (value === undefined) items.delete(key);
        else if (value !== values[index]) items.set(key, (value as { value: Buffer }).value);
      }
    },
  };
  return { memory, items, keyspace: new Keyspace(cluster as never, 'redis', { memory }) };
}

test('Redis: a write fails with OOM and has no effect if its reply exceeds the memory budget', async (t) => {
  for (const command of ['GETDEL a', 'GETSET a 1', 'SET a 1 GET']) {
    const { memory, items, keyspace } = openLargeKeys();
    memory.change(20_000);
    t.regex(await talk(keyspace, memory, `${command}\r\n`), /^-OOM /, command);
    t.is(items.get('a')!.length, LARGE.length + 1, command);
    memory.change(-20_000);
    t.is(await talk(keyspace, memory, `${command}\r\n`), `$${LARGE.length}\r\n${LARGE}\r\n`);
    t.not(items.get('a')?.length, LARGE.length + 1, command);
    t.true(memory.hold(30_000), 'no reserved memory is leaked');
  }
});

test('Redis: among batched writes, only those whose replies exceed the memory budget fail with OOM', async (t) => {
  const { memory, items, keyspace } = openLargeKeys();
  const commands = [`GETSET a ${'w'.repeat(100)}`, 'GETSET a 1', 'INCR a'];
  memory.change(20_000);
  const replies = commands.map((command) => talk(keyspace, memory, `${command}\r\n`));
  const [first, second, third] = await Promise.all(replies);
  t.regex(first!, /^-OOM /);
  t.regex(second!, /^-OOM /);
  t.regex(third!, /^-ERR value is not an integer/);
  t.is(items.get('a')!.length, LARGE.length + 1);
});

test('Redis: a transaction is applied only if all of its replies fit in the memory budget', async (t) => {
  const { memory, items, keyspace } = openLargeKeys();
  const both = await talk(keyspace, memory, 'MULTI\r\nSET c 1\r\nGETDEL a\r\nGETDEL b\r\nEXEC\r\n');
  t.regex(both, /QUEUED\r\n-OOM /);
  t.deepEqual([...items.keys()], ['a', 'b']);
  const one = await talk(keyspace, memory, 'MULTI\r\nSET c 1\r\nGETDEL a\r\nEXEC\r\n');
  t.true(one.endsWith(`*2\r\n+OK\r\n$${LARGE.length}\r\n${LARGE}\r\n`));
  t.deepEqual([...items.keys()], ['b', 'c']);
});

test('Redis: a split transaction that runs out of memory reports which commands were applied', async (t) => {
  const { memory, items, keyspace } = openLargeKeys();
  memory.change(-70_000);
  items.set('b', Buffer.alloc(90_000));
  const sets = Array.from({ length: 99 }, (_, index) => `SET k${index} 1\r\n`).join('');
  const request = `MULTI\r\nGETDEL a\r\n${sets}GETDEL b\r\nEXEC\r\n`;
  const reply = await talk(keyspace, memory, request);
  const start = `*101\r\n$${LARGE.length}\r\n${LARGE}\r\n${'+OK\r\n'.repeat(99)}-OOM `;
  t.true(reply.includes(start), reply.slice(-500));
  t.false(items.has('a'));
  t.true(items.has('b'));
});

test('Redis: WAIT returns at its timeout if replicas are lagging', async (t) => {
  let lookCount = 0;
  const replicaCount = async () => {
    lookCount++;
    const startMs = Date.now();
    while (Date.now() === startMs) await new Promise(setImmediate);
    return 1;
  };
  const context = { keyspace: { replicaCount }, client: { writtenKeys: ['a'] } };
  const request = ['WAIT', '2', '5'].map((word) => Buffer.from(word));
  t.is(await databaseCommands.wait!.run(request, context as never), 1);
  t.true(lookCount < 20, `${lookCount} looks`);
});
