/** Tests indexes on arrays with thousands of elements, in virtual time. */
import test from 'ava';
import { keyAfterPrefix, scanRecords } from '../../lib/client/scans/scan.ts';
import { indexPrefix, isIndexKey, type RecordKey } from '../../lib/core/base/address.ts';
import { REMOVAL } from '../../lib/maps/contract/store/item-change.ts';
import { endOf, openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const settings = settingsOf({ n: 3, r: 2, w: 2 });
const indexes = { v: 'v' };
const upTo = (length: number) => Array.from({ length }, (_, index) => index);
const wideItems = (count: number) =>
  upTo(count).map((key) => [`k${key}`, { v: upTo(1000) }] as const);

async function open() {
  const cluster = openSmallCluster({ limits: { clientHeldCountMax: 6000 } });
  const sequencer = replaceSequencer(cluster);
  const map = cluster.map<{ v: unknown[] }>('m', { indexes });
  const count = (equals: number) => cluster.settle(map.count({ index: 'v', equals }));
  await count(0);
  const from = indexPrefix('m', 0).slice(0, -2) as RecordKey;
  const to = keyAfterPrefix(from) as RecordKey;
  const scan = { from, to, order: 'ascending', limit: 1000, keysOnly: true } as const;
  const storedEntries = () =>
    cluster.settle(listOf(scanRecords(sequencer.environment, scan, settings)));
  return { cluster, map, count, storedEntries, ...sequencer };
}

test('an item can have 5,000 entries of up to 1 MiB in total', async (t) => {
  const { cluster, map, count, counts } = await open();
  await cluster.settle(map.set('a', { v: upTo(5000) }));
  t.is(await count(4999), 1);
  counts.put = 0;
  await cluster.settle(map.set('a', { v: upTo(5001).slice(1) }));
  await cluster.run(100);
  t.is(counts.put, 3, 'the item, one new entry and one removal');
  const long = upTo(1100).map((index) => String(index).padEnd(1000));
  await t.throwsAsync(cluster.settle(map.set('b', { v: long })), {
    code: 'RINGLET_VALUE_TYPE',
    message: /bytes of entries in index "v", but the limit is 1048576/,
  });
  t.is(counts.put, 3);
});

test('bulk writes and transactions can have more entries than the queue holds [slow]', async (t) => {
  const { cluster, map, count, storedEntries, delays } = await open();
  // Together, the items need longer than their timeout.
  delays.request = (key) => (isIndexKey(key) ? 160 : 0);
  const loading = map.setMany(wideItems(16));
  await cluster.run(20);
  await cluster.settle(Promise.all([loading, map.set('single', { v: [999] })]));
  t.is(await count(999), 17);
  delays.request = () => 0;
  await cluster.settle(map.clear());
  await cluster.run(500);
  t.is((await storedEntries()).length, 0);
  const items = wideItems(8).map(([key]) => [map, key] as const);
  await cluster.settle(cluster.transaction(items, () => items.map(() => ({ v: upTo(1000) }))));
  t.is(await count(999), 8);
});

test('the items that wait to write their entries fail together if the nodes hang [slow]', async (t) => {
  const { cluster, map, count, counts, delays } = await open();
  const started = Promise.withResolvers<void>();
  const keys = new Set<string>();
  delays.request = (key) => {
    keys.add(key);
    started.resolve();
    return 10;
  };
  const loading = endOf(map.setMany(wideItems(30)));
  await cluster.settle(started.promise);
  await cluster.run(5);
  for (const id of cluster.nodeIds) cluster.node(id).pause();
  t.not(await cluster.settle(loading), 'ok');
  t.true(keys.size <= 6000, `${counts.put} writes`);
  cluster.heal();
  await cluster.run(3000);
  await cluster.settle(map.set('a', { v: [-1] }));
  t.is(await count(-1), 1);
});

test('a write adds all entries of an item that the backfill of an earlier release skipped', async (t) => {
  const { cluster, map, count, items, storedEntries } = await open();
  await cluster.settle(map.set('a', { v: upTo(101) }));
  for (const { key: recordKey, partition } of await storedEntries())
    await cluster.settle(items.set('delete', { recordKey, partition }, REMOVAL, settings));
  await cluster.settle(map.set('a', { v: upTo(50) }));
  t.is(await count(7), 1);
});

test('an index that has failed on a lower limit is rebuilt by its next query', async (t) => {
  const { cluster, environment } = await open();
  await cluster.settle(cluster.map('n').set('a', { v: upTo(101) }));
  const count = () => cluster.settle(cluster.map('n', { indexes }).count({ index: 'v' }));
  // Tables have the limit of earlier releases.
  Object.assign(environment, { isTable: true });
  await t.throwsAsync(count(), { message: /101 entries .* limit is 100 in a DynamoDB table/ });
  Object.assign(environment, { isTable: false });
  t.is(await count(), 101);
});
