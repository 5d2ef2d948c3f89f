/**
 * Unusual calls that gave the right result in an earlier release, and must keep doing so.
 */
import { spawnSync } from 'node:child_process';
import test from 'ava';
import { RingletStore } from '../../lib/adapters/keyv.ts';
import { RingletLevel } from '../../lib/adapters/level.ts';
import { serve } from '../../lib/emulators/serve.ts';
import { Cluster, string } from '../../lib/index.ts';
import { projectFolder } from '../helpers/project/project-files.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { shareQueueName } from '../helpers/store/shared-queue-name.ts';

const small = { nodes: 1, partitions: 8, requestTimeoutMs: 30_000 };

test('a queue runs its jobs beside the items of a map of the same name', async (t) => {
  await using cluster = await Cluster.open(small);
  const orders = cluster.map<object>('orders');
  const queue = await shareQueueName(cluster, 'orders', async () => {
    await orders.set('before', { priority: 1, place: 'Oslo' });
    await orders.set('after', { name: 'Ann' });
    await cluster.map('orders: held').set('note', 'text');
  });
  await queue.add('second', { id: 'kept', keepMs: 600_000 });
  const stop = new AbortController();
  const working = queue.work((task) => `${task}!`, { signal: stop.signal });
  t.is(await queue.result('kept'), 'second!');
  await queue.drain();
  stop.abort();
  await working;
  t.deepEqual(await listOf(orders.keys()), ['after', 'before']);
  await using copy = await Cluster.open(small);
  await copy.import(cluster.export());
  await copy.import(cluster.export());
  t.is(await copy.map('orders').count(), 2);
});

test('a map can be opened again to query the new definition of an index', async (t) => {
  await using cluster = await Cluster.open(small);
  const teas = cluster.map('teas', { indexes: { rank: 'price' } });
  await teas.setMany(Object.entries({ black: { price: 1, age: 2 }, green: { price: 2, age: 1 } }));
  await teas.removeIndex('rank');
  await cluster.map('teas', { indexes: { rank: 'age' } }).count({ index: 'rank' });
  t.deepEqual(await listOf(cluster.map('teas').keys({ index: 'rank' })), ['green', 'black']);
});

test("Level's clear() accepts an ignored selection that repeats a bound", async (t) => {
  await using cluster = await Cluster.open(small);
  const level = new RingletLevel(cluster, 'level');
  const cases: [options: object, left: string[]][] = [
    [{ start: 'b', gte: 'b' }, ['a']],
    [{ prefix: 'a', gte: 'a', lt: 'b' }, ['b']],
  ];
  for (const db of [level, level.sublevel('users')]) {
    for (const [options, left] of cases) {
      for (const key of ['a', 'b']) await db.put(key, 'value');
      await db.clear(options);
      t.deepEqual(await db.keys().all(), left);
    }
  }
});

test('the Keyv store accepts a duration object as a TTL, and clears values that were seeded directly', async (t) => {
  await using cluster = await Cluster.open(small);
  const store = new RingletStore(cluster, 'cache', { inMap: true, exclusive: true });
  const map = cluster.map('cache', { codec: string });
  await store.set('tea', 'green', { valueOf: () => 3_600_000 } as never);
  t.is(typeof (await map.entry('tea')).expiresMs, 'number');
  await map.set('seeded', '[1]');
  await store.clear();
  t.is(await map.count(), 0);
});

test('serve() accepts a port that was read from a file, and close() accepts null options', async (t) => {
  await using cluster = await Cluster.open(small);
  await (await serve(cluster, { port: '0\n' as never, redisPort: 0 })).close();
  await t.notThrowsAsync(
    Reflect.apply(cluster.close, cluster, [{ flush: null, onProgress: null }]),
  );
});

test('untyped options allow grouped keys, and generic code infers the value type of a map', async (t) => {
  interface Cache<T> {
    set(key: string, value: T): unknown;
    add(key: string, value: T): unknown;
    get(key: string): Promise<T | undefined>;
  }
  const readTotal = <T>(cache: Cache<T>): Promise<T | undefined> => cache.get('total');
  await using cluster = await Cluster.open(small);
  const cups = cluster.map<number>('cups', JSON.parse('{}'));
  await cups.set(['ann', 'green'], 1);
  await cups.set('total', 1);
  const total: number | undefined = await readTotal(cups);
  t.is(total, 1);
});

test('the REPL prints tabs unquoted, and drops a map whose name starts with "dynamodb" [slow]', (t) => {
  const lines = [
    'set row a\tb',
    'get row',
    'use map "dynamodb notes"',
    'set a 1',
    'drop "dynamodb notes"',
  ];
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ['lib/cli/main.ts', 'start', '--nodes', '1'],
    {
      cwd: projectFolder,
      input: lines.join('\n'),
      encoding: 'utf8',
    },
  );
  t.is(status, 0, stderr);
  t.regex(stdout, /^a\tb$/m);
});
