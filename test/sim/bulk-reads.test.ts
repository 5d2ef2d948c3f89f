/** Counts the reads and decodes of bulk operations, and tests the cases in which they must be repeated. */
import test from 'ava';
import type { Client } from '../../lib/client/client.ts';
import { keyAfterPrefix, scanRecords } from '../../lib/client/scans/scan.ts';
import {
  indexPrefix,
  mapPrefix,
  type RecordKey,
  type RequestId,
} from '../../lib/core/base/address.ts';
import { type IndexOptions, json, RingletError } from '../../lib/index.ts';
import { ClusterMap } from '../../lib/maps/api/public/cluster-map.ts';
import { openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { listOf } from '../helpers/runner/list-of.ts';

interface Value {
  n: number;
  tags: string[];
}

const KEYS = ['a', 'b', 'c'];
const ENTRIES = indexPrefix('m', 0).slice(0, -2) as RecordKey;
const INDEXES = { n: 'n', tag: 'tags' };

async function open(indexes: IndexOptions = {}) {
  const cluster = openSmallCluster();
  const { environment, items, delays } = replaceSequencer(cluster);
  const counts = { gets: 0, decodes: 0 };
  const { client } = environment;
  const startGet = client.startGet.bind(client);
  client.startGet = (...request: Parameters<Client['startGet']>) => {
    if ([mapPrefix('m'), ENTRIES].some((prefix) => request[1].startsWith(prefix))) counts.gets++;
    startGet(...request);
  };
  const decode = (bytes: Uint8Array): Value => {
    counts.decodes++;
    return json<Value>().decode(bytes);
  };
  const codec = { ...json<Value>(), name: 'counted', decode };
  const declare = async (indexes: IndexOptions) => {
    const map = cluster.map('m', { codec, indexes });
    for (const index of Object.keys(indexes)) await listOf(map.keys({ index, limit: 0 }));
    return map;
  };
  const costOf = async (work: () => Promise<unknown>) => {
    Object.assign(counts, { gets: 0, decodes: 0 });
    await cluster.settle(work());
    await cluster.run(20);
    return { ...counts };
  };
  const countEntries = async () => {
    const range = { from: ENTRIES, to: keyAfterPrefix(ENTRIES) as RecordKey };
    const scan = { ...range, order: 'ascending', limit: 100, keysOnly: true } as const;
    return (
      await cluster.settle(listOf(scanRecords(environment, scan, settingsOf({ n: 3, r: 2, w: 2 }))))
    ).length;
  };
  const map = await cluster.settle(declare(indexes));
  const load = await costOf(() => map.setMany(KEYS.map((key) => [key, { n: 1, tags: ['old'] }])));
  /** The same map in another client, whose calls the first one does not wait for. */
  const other = new ClusterMap('m', { codec }, { ...environment, items });
  return { other, items, cluster, client, map, delays, declare, costOf, countEntries, load };
}

function mutate(value: Value | undefined): Value {
  value!.tags[0] = `tag ${++value!.n}`;
  return value!;
}

test('writes decode each old and new value once, and index a value that the callback mutates', async (t) => {
  const { cluster, map, costOf, countEntries, load } = await open(INDEXES);
  t.is(load.decodes, 3);
  t.deepEqual(await costOf(() => map.updateMany(mutate)), { gets: 0, decodes: 6 });
  const items = KEYS.map((key) => [map, key] as const);
  const change = (values: (Value | undefined)[]) => values.map(mutate);
  for (const work of [
    () => cluster.transaction(items, change),
    () => cluster.transaction(items, change, { withEntries: true }),
    () => Promise.all(KEYS.map((key) => map.update(key, mutate))),
  ])
    t.like(await costOf(work), { decodes: 6 });
  t.is(await countEntries(), 6);
  t.deepEqual(await cluster.settle(listOf(map.keys({ index: 'tag', equals: 'tag 5' }))), KEYS);
  const remove = () => map.updateMany((value, item) => mutate(value) && item.delete());
  t.deepEqual(await costOf(remove), { gets: 0, decodes: 3 });
  t.is(await countEntries(), 0);
});

test('updateMany() indexes the result of toJSON', async (t) => {
  const { cluster, map } = await open(INDEXES);
  await cluster.settle(
    map.updateMany((value) => Object.assign(value, { toJSON: () => ({ n: 7 }) })),
  );
  t.deepEqual(await cluster.settle(listOf(map.keys({ index: 'n', equals: 7 }))), KEYS);
});

test('a backfill of two indexes reads and decodes each item once', async (t) => {
  const { declare, costOf, countEntries } = await open();
  t.deepEqual(await costOf(() => declare(INDEXES)), { gets: 0, decodes: 3 });
  t.is(await countEntries(), 6);
});

test('updateMany() rereads only an item that is written after its scan', async (t) => {
  const { cluster, map, delays, costOf } = await open();
  delays.pageMs = 100;
  const write = () => cluster.sleep(50).then(() => map.setMany([['b', { n: 10, tags: [] }]]));
  t.like(await costOf(() => Promise.all([map.updateMany(mutate), write()])), { gets: 1 });
  t.like(await cluster.settle(map.getMany(KEYS)), [{ n: 2 }, { n: 11 }, { n: 2 }]);
});

test('updateMany() keeps a write that is in flight when it starts', async (t) => {
  const { cluster, map, other, delays } = await open();
  delays.request = () => 50;
  delays.pageMs = 100;
  const written = other.setMany([['b', { n: 10, tags: [] }]]);
  await cluster.run(1);
  await cluster.settle(Promise.all([written, map.updateMany(mutate)]));
  t.like(await cluster.settle(map.get('b')), { n: 11 });
});

test('updateMany() keeps a write that is in doubt when it starts', async (t) => {
  const { cluster, client, map } = await open();
  const { startPut } = client;
  const lose = (...request: Parameters<Client['startPut']>): void =>
    request[5](new RingletError('RINGLET_ABORTED', 'The write is lost', { definite: false }));
  Object.assign(client, { startPut: lose });
  const written = map.set('b', { n: 10, tags: [] });
  await t.throwsAsync(cluster.settle(written), { any: true });
  client.startPut = startPut;
  await cluster.settle(map.updateMany(mutate));
  t.like(await cluster.settle(map.get('b')), { n: 11 });
});

test('clear() does not count an item that is deleted after its scan', async (t) => {
  const { cluster, map, other, delays } = await open();
  delays.pageMs = 100;
  const deleted = cluster.sleep(50).then(() => other.delete('b'));
  t.deepEqual(await cluster.settle(Promise.all([map.clear(), deleted])), [2, true]);
  t.deepEqual(await cluster.settle(listOf(map.keys())), []);
});

test('clear() does not count an item whose delete is in flight when it starts', async (t) => {
  const { cluster, map, other, delays } = await open();
  delays.request = () => 50;
  delays.pageMs = 100;
  const deleted = other.delete('b');
  await cluster.run(10);
  t.deepEqual(await cluster.settle(Promise.all([map.clear(), deleted])), [2, true]);
});

test('clear() does not count an item that expires before its delete', async (t) => {
  const { cluster, map, items } = await open();
  await cluster.settle(map.set('z', { n: 1, tags: [] }, { ttlMs: 200 }));
  const { set } = items;
  let startedCount = 0;
  items.set = async (operation, location, next, settings, scanned) => {
    if (scanned !== undefined) startedCount++;
    await cluster.sleep(300);
    return set(operation, location, next, settings, scanned);
  };
  t.is(await cluster.settle(map.clear()), KEYS.length);
  t.is(startedCount, KEYS.length + 1);
});

test('clear() has at most 64 deletes in flight, whether or not they read their values', async (t) => {
  for (const indexes of [{}, { n: 'n' }] as IndexOptions[]) {
    const { cluster, client, map, delays } = await open(indexes);
    const keys = Array.from({ length: 300 }, (_, at) => `k${100 + at}`);
    await cluster.settle(map.setMany(keys.map((key) => [key, { n: 1, tags: [] }])));
    const { startPut } = client;
    let sentCount = 0;
    client.startPut = (...request: Parameters<Client['startPut']>) => {
      if (request[1].startsWith(mapPrefix('m'))) sentCount++;
      return startPut(...request);
    };
    delays.request = () => 200;
    const cleared = map.clear();
    await cluster.run(150);
    t.is(sentCount, 64);
    t.is(await cluster.settle(cleared), KEYS.length + keys.length);
  }
});

test('a write does not wait behind a clear() for a slow read of another item', async (t) => {
  const { cluster, map, items, delays } = await open();
  const { read } = items;
  items.read = (...request) => cluster.sleep(400).then(() => read(...request));
  items.readCached = () => null;
  delays.pageMs = 100;
  const cleared = map.clear();
  await cluster.run(50);
  const ended: string[] = [];
  const slow = map.get('a').finally(() => ended.push('get'));
  await cluster.run(100);
  const written = map.set('b', { n: 2, tags: [] }).finally(() => ended.push('set'));
  const [count, value] = await cluster.settle(Promise.all([cleared, slow, written]));
  t.deepEqual(ended, ['set', 'get']);
  t.deepEqual([count, value?.n], [3, 1]);
  t.deepEqual(await cluster.settle(listOf(map.keys())), ['b']);
});

test('a transaction does not wait behind a clear() for the slow delete of another item', async (t) => {
  const { cluster, client, map } = await open();
  const { startPut } = client;
  client.startPut = (...request: Parameters<Client['startPut']>) => {
    const isSlow = request[1].startsWith(mapPrefix('m')) && request[1].includes('a');
    if (!isSlow) return startPut(...request);
    void cluster.sleep(1000).then(() => startPut(...request));
    return 0 as RequestId;
  };
  const ended: string[] = [];
  const cleared = map.clear().finally(() => ended.push('clear'));
  await cluster.run(100);
  const deleted = cluster.transaction((tx) => tx.map(map).delete('b'));
  await cluster.settle(Promise.all([cleared, deleted.finally(() => ended.push('transaction'))]));
  t.deepEqual(ended, ['transaction', 'clear']);
});
