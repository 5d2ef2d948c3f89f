/** A client process supports the whole cluster API, and rejects the remaining calls with a specific error. */
import fs from 'node:fs';
import path from 'node:path';
import { adviceOf, problemOf } from '../../../lib/core/errors.ts';
import { Cluster, json, type RingletError } from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

interface Order {
  readonly city: string;
  readonly sum: number;
}

test('a client process can use buckets, maps, exports, backups and node controls through the host', async (t) => {
  const folder = temporaryFolder(t);
  const dataDir = path.join(folder, 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });

  // Buckets, with siblings, sessions and listings.
  const carts = cluster.bucket<string>('carts', { codec: json() });
  await carts.put('a', 'one');
  await carts.put('a', 'two');
  t.deepEqual((await carts.get('a')).siblings.toSorted(), ['one', 'two']);
  const session = cluster.session();
  await carts.put('b', 'mine', { session });
  t.deepEqual((await carts.get('b', { session })).siblings, ['mine']);
  t.deepEqual(await collect(carts.keys()), ['a', 'b']);
  t.deepEqual(await cluster.buckets(), ['carts']);

  // Maps, with conditions, transactions, indexes and changes.
  const orders = cluster.map<Order>('orders', { indexes: { city: ['city', 'sum'] } });
  const changes = orders.watch();
  const first = changes.next();
  const version = await orders.set('1', { city: 'Ulm', sum: 7 });
  t.like((await first).value, { key: '1', value: { sum: 7 } });
  await changes.return();
  await t.throwsAsync(orders.set('1', { city: 'Ulm', sum: 8 }, { ifVersion: `${version}0` }));
  await orders.setMany([
    ['2', { city: 'Bonn', sum: 2 }],
    ['3', { city: 'Ulm', sum: 3 }],
  ]);
  t.deepEqual(await collect(orders.keys({ index: 'city', equals: 'Ulm' })), ['3', '1']);
  const counts = cluster.map<number>('counts');
  await cluster.transaction(
    [
      [orders, '2'],
      [counts, 'Bonn'],
    ],
    ([order, count = 0]) => [undefined, count + order!.sum],
  );
  t.is(await host.call((other) => other.map('counts').get('Bonn')), 2);
  await t.throwsAsync(
    counts.update('Bonn', () => {
      throw new Error('mine');
    }),
    { message: 'mine' },
  );
  t.deepEqual(await cluster.maps(), ['counts', 'orders']);

  // The entries of an index have keys of their own.
  await orders.removeIndex('city');
  t.deepEqual(await orders.indexNames(), []);

  // Export and import, copies, and the ring.
  const lines = await collect(cluster.export({ maps: ['orders'] }));
  await orders.clear();
  await cluster.import(lines);
  t.is(await orders.count(), 2);
  // The third replica of a write may still be in flight, and a repair skips slow nodes.
  await askUntil(
    () => cluster.verify(),
    ({ divergedCount }) => divergedCount === 0,
  );
  await askUntil(
    () => cluster.repair(),
    ({ isComplete }) => isComplete,
  );
  t.is((await cluster.replicas(carts, 'a')).length, 3);
  t.is(cluster.ring().members.length, 3);

  // Nodes and their links.
  const events: string[] = [];
  cluster.events.on('down', ({ node }) => events.push(`down ${node}`));
  cluster.events.on('up', ({ node }) => events.push(`up ${node}`));
  await cluster.node('b').kill();
  t.false(cluster.node('b').isUp);
  t.is((await carts.get('a')).siblings.length, 2);
  await cluster.node('b').restart();
  t.true(cluster.node('b').isUp);
  t.deepEqual(events, ['down b', 'up b']);
  await cluster.node('b').slowDisk(20);
  t.is(await cluster.node('b').diskDelayMs(), 20);
  await cluster.node('b').slowDisk(0);
  await cluster.network.partition([['a'], ['b', 'c']]);
  await cluster.network.heal();
  t.is((await cluster.stats()).length, 1);
  const backup = path.join(folder, 'backup');
  const steps: unknown[] = [];
  await cluster.backup(path.relative('', backup), { onProgress: (step) => steps.push(step) });
  t.true(fs.existsSync(path.join(backup, 'cluster.json')));
  t.true(steps.length > 0);
  const onProgress = () => {
    throw new Error('enough');
  };
  await t.throwsAsync(cluster.backup(`${backup} 2`, { onProgress }), { message: 'enough' });

  // A message port cannot be transferred to another process.
  await t.throwsAsync(cluster.client(), { code: 'RINGLET_ELSEWHERE' });
});

test('an error from the host process contains its advice text exactly once', async (t) => {
  const folder = temporaryFolder(t);
  const dataDir = path.join(folder, 'data');
  await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const items = cluster.map<number>('items');
  const version = await items.set('a', 1);
  await items.set('a', 2);
  await cluster.node('b').kill();
  const calls = {
    'from the host': () => cluster.backup(folder),
    'from a thread of the host': () => cluster.node('b').pause(),
    'from a map request': () => items.set('a', 3, { ifVersion: version }),
    'from a batch of reads': async () => {
      await cluster.node('c').kill();
      await items.getMany(['a', 'b']);
    },
  };
  for (const [title, call] of Object.entries(calls)) {
    const error = await t.throwsAsync<RingletError>(call(), undefined, title);
    const advice = adviceOf(error);
    t.truthy(advice, title);
    t.is(error.message, `${problemOf(error)}. ${advice}`, title);
    t.is(error.message.split(advice!).length, 2, title);
  }
});

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

test('backpressure: a burst of 80 MB of writes from a client process succeeds', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await SharedProcess.start(t, { dataDir });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir, requestTimeoutMs: 60_000 });
  const texts = cluster.map<string>('texts');
  const text = 'x'.repeat(1_000_000);
  const keys = Array.from({ length: 80 }, (_, index) => `${index}`);
  await Promise.all(keys.map((key) => texts.set(key, text)));
  t.is(await texts.count(), keys.length);
});
