/** Tests map indexes under outages, under races and at their limits, in virtual time. */

import test from 'ava';
import { structured } from '../../lib/adapters/structured.ts';
import type { Client } from '../../lib/client/client.ts';
import { keyAfterPrefix, scanRecords } from '../../lib/client/scans/scan.ts';
import { indexPrefix, type RecordKey } from '../../lib/core/base/address.ts';
import { copyIndexes } from '../../lib/dynamodb/move/copy-indexes.ts';
import { bytes, type ClusterMap, type IndexOptions, json } from '../../lib/index.ts';
import { findItem } from '../../lib/maps/contract/format/item.ts';
import { nextId } from '../../lib/maps/contract/format/map-index.ts';
import { atEachMoment, endOf, openSmallCluster, outage } from '../helpers/cluster/interruptions.ts';
import { siblingValueOf } from '../helpers/cluster/item-bytes.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { settingsOf } from '../helpers/cluster/request-settings.ts';
import { listOf } from '../helpers/runner/list-of.ts';

interface Value {
  readonly v: number | readonly number[];
}

const INVALID = { code: 'RINGLET_OPTION_INVALID' };
const UNINDEXABLE = { v: {} } as Value;
/** The key prefix of all index entries of the map. */
const ENTRIES = indexPrefix('m', 0).slice(0, -2);
const settings = settingsOf({ n: 3, r: 2, w: 2 });

/** A map `m` with the items `a` and `b`, and without an index. */
async function open() {
  const cluster = openSmallCluster();
  const sequencer = replaceSequencer(cluster);
  const plain = cluster.map<Value>('m');
  await cluster.settle(
    plain.setMany([
      ['a', { v: 1 }],
      ['b', { v: 2 }],
    ]),
  );
  const declare = (indexes: IndexOptions = { v: 'v' }) => cluster.map<Value>('m', { indexes });
  const list = async (map: ClusterMap<Value>, index = 'v') =>
    (await listOf(map.entries({ index }))).map(([key, { v }]) => `${key} ${v}`);
  const range = { from: ENTRIES as RecordKey, to: keyAfterPrefix(ENTRIES) as RecordKey };
  const scan = { ...range, order: 'ascending', limit: 1000, keysOnly: true } as const;
  return {
    ...{ cluster, plain, declare, list, ...sequencer },
    listed: (map = plain, index = 'v') => cluster.settle(list(map, index)),
    /** Counts the index entries on the nodes, including stale ones. */
    async countEntries() {
      await cluster.run(20);
      return (await cluster.settle(listOf(scanRecords(sequencer.environment, scan, settings))))
        .length;
    },
  };
}

/** Opens the same map with a fully built index `v`. */
async function openIndexed() {
  const opened = await open();
  await opened.listed(opened.declare());
  return opened;
}

// ------------------------------------------------------------------------------- outages

test('an index backfill that an outage interrupts is completed by the next query', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, declare, list, listed } = await open();
    const map = declare();
    await interrupt(cluster, list(map));
    t.deepEqual(await listed(map), ['a 1', 'b 2'], moment);
  });
  t.true(ends.size > 1);
});

test('a map that was opened during an outage builds its index on the first write afterward', async (t) => {
  const { cluster, declare, countEntries } = await open();
  let map!: ClusterMap<Value>;
  await outage(cluster, async () => {
    map = declare();
    t.not(await cluster.settle(endOf(map.set('c', { v: 3 }))), 'ok');
  });
  await cluster.settle(map.set('c', { v: 3 }));
  await cluster.run(50);
  t.is(await countEntries(), 3);
});

test('an index removal that an outage interrupts is completed by the next removeIndex()', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, plain, countEntries } = await openIndexed();
    const removal = plain.removeIndex('v');
    const end = await interrupt(cluster, removal);
    const leftCount = await countEntries();
    if (end !== 'ok' && leftCount < 2)
      await removal.catch(({ definite }) => t.false(definite, moment));
    const wasThere = await cluster.settle(plain.removeIndex('v'));
    if (leftCount > 0) t.true(wasThere, moment);
    t.is(await countEntries(), 0, moment);
    t.false(await cluster.settle(plain.removeIndex('v')), moment);
  });
  t.true(ends.size > 1);
});

test('a drop that an outage interrupts is completed by the next drop()', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, plain, countEntries } = await openIndexed();
    t.regex(await interrupt(cluster, plain.drop()), /^(?:ok$|RINGLET_)/, moment);
    await cluster.settle(plain.drop());
    t.is(await countEntries(), 0, moment);
    replaceSequencer(cluster);
    const later = cluster.map('m');
    t.deepEqual(
      await cluster.settle(Promise.all([later.count(), later.indexNames()])),
      [0, []],
      moment,
    );
  });
  t.true(ends.size > 1);
});

test('an index matches its item and keeps no stale entry if an outage interrupts a write', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, plain, listed, countEntries } = await openIndexed();
    const written = plain.set('a', { v: 3 });
    const end = await interrupt(cluster, written);
    const isChanged = (await cluster.settle(plain.get('a')))!.v === 3;
    // An in-doubt write of an index entry does not change the item.
    if (end !== 'ok') await written.catch(({ definite }) => t.is(definite, !isChanged, moment));
    t.deepEqual(await listed(), isChanged ? ['b 2', 'a 3'] : ['a 1', 'b 2'], moment);
    t.is(await countEntries(), 2, `the query removes stale index entries, ${moment}`);
  });
  t.true(ends.size > 1);
});

// ------------------------------------------------------------------------------- races

test('an index backfill waits for a write that is in flight', async (t) => {
  const { cluster, plain, declare, listed, delays } = await open();
  delays.request = (key) => (key.endsWith('late') ? 100 : 0);
  const written = plain.set('late', { v: 3 });
  await cluster.run(1);
  await listed(declare());
  await cluster.settle(written);
  t.deepEqual(await listed(), ['a 1', 'b 2', 'late 3']);
});

test('an index backfill waits for an in-doubt write', async (t) => {
  const { cluster, plain, declare, listed } = await open();
  await cluster.network.rule('lose', { kinds: ['ClientPut', 'ReplicaPut'] }, { type: 'drop' });
  const written = plain.set('late', { v: 3 }, { timeoutMs: 20 });
  await t.throwsAsync(cluster.settle(written), { any: true });
  cluster.heal();
  await listed(declare());
  await cluster.run(2000);
  t.deepEqual(await listed(), ['a 1', 'b 2', 'late 3']);
});

test('an index query does not remove the entry of an item whose write is in flight', async (t) => {
  const { cluster, plain, listed, delays, countEntries } = await openIndexed();
  delays.request = (key) => (key.startsWith(ENTRIES) ? 0 : 100);
  const written = plain.set('a', { v: 3 });
  t.is(await countEntries(), 3);
  t.deepEqual(await listed(), ['a 1', 'b 2']);
  await cluster.settle(written);
  t.is(await countEntries(), 2);
  t.deepEqual(await listed(), ['b 2', 'a 3']);
});

test('the delayed removal of an old index entry does not delete the same entry of a newer write', async (t) => {
  for (const isWrittenHere of [true, false]) {
    const { cluster, plain, listed, delays } = await openIndexed();
    if (isWrittenHere) for (const v of [0, 1]) await cluster.settle(plain.set('a', { v }));
    await cluster.run(20);
    // The new entry, then the item, then the removal of the old entry.
    const lates = [0, 0, 100];
    delays.request = () => lates.shift() ?? 0;
    await cluster.settle(plain.set('a', { v: 3 }));
    await cluster.run(10);
    await cluster.settle(plain.set('a', { v: 1 }));
    await cluster.run(200);
    t.deepEqual(await listed(), ['a 1', 'b 2']);
  }
});

test('an index that is declared during the backfill of another index contains all items', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, declare, list, listed } = await open();
    const other = () => listed(declare({ w: 'v' }), 'w');
    t.is(await interrupt(cluster, list(declare()), other), 'ok', moment);
    for (const index of ['v', 'w'])
      t.deepEqual(await listed(undefined, index), ['a 1', 'b 2'], moment);
  });
});

test('an index that is removed during its backfill stays removed', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, plain, declare, list, listed } = await open();
    const map = declare();
    await interrupt(cluster, list(map), () => cluster.settle(plain.removeIndex('v')));
    await cluster.run(50);
    await t.throwsAsync(listed(map), INVALID, moment);
  }, 4);
});

test('an index query fails if its index is removed and recreated while it runs', async (t) => {
  const { cluster, plain, declare } = await openIndexed();
  // A shorter listing is read at its first step.
  await cluster.settle(plain.setMany(Array.from({ length: 70 }, (_, at) => [`k${at}`, { v: 3 }])));
  const list = async () => {
    for await (const key of plain.keys({ index: 'v' })) {
      if (key !== 'a') continue;
      await plain.removeIndex('v');
      await declare().count({ index: 'v' });
    }
  };
  await t.throwsAsync(cluster.settle(list()), INVALID);
});

test('an index covers an item that is written as raw bytes at any point of the backfill', async (t) => {
  const codec = structured<Value>();
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, plain, list, listed } = await open();
    await cluster.settle(plain.clear());
    await cluster.settle(cluster.map('m', { codec }).set('b', { v: 2 }));
    const map = cluster.map<Value>('m', { codec, indexes: { v: 'v' } });
    const write = () =>
      cluster.settle(cluster.map('m', { codec: bytes }).set('a', codec.encode({ v: 1 })));
    await interrupt(cluster, list(map), write);
    // The item must also be indexed for the next process.
    replaceSequencer(cluster);
    t.deepEqual(await listed(cluster.map<Value>('m', { codec })), ['a 1', 'b 2'], moment);
  });
});

// ------------------------------------------------------------------------------- failed indexes

test('an unindexable write during a backfill fails the index, although its item is already done', async (t) => {
  // Concurrent writes of one key are batched, and take another path than a single write.
  for (const values of [[UNINDEXABLE], [{ v: 1 }, { v: 1 }, { v: 1 }, UNINDEXABLE]]) {
    const { cluster, plain, declare, delays, countEntries } = await open();
    delays.request = (key) => (key.startsWith(ENTRIES) && key.endsWith('b') ? 300 : 0);
    declare();
    await cluster.run(50);
    t.is(await countEntries(), 1);
    await cluster.settle(Promise.all(values.map((value) => plain.update('a', () => value))));
    await cluster.run(1000);
    replaceSequencer(cluster);
    const query = cluster.map('m').count({ index: 'v', equals: 2 });
    await t.throwsAsync(cluster.settle(query), { message: /Item "a"/ });
  }
});

test('a mistyped index rejects no write at any point of its backfill, or after a restart', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, plain, declare, list } = await open();
    await cluster.settle(plain.set('b', UNINDEXABLE));
    const end = await interrupt(cluster, list(declare()), () =>
      cluster.settle(plain.set('c', UNINDEXABLE)),
    );
    t.is(end, 'RINGLET_VALUE_TYPE', moment);
    replaceSequencer(cluster);
    await cluster.settle(cluster.map('m').set('d', UNINDEXABLE));
  });
});

test('an item that an earlier release left out of an index stays writable, and fails the index', async (t) => {
  const { cluster, plain, items, listed } = await open();
  await cluster.settle(plain.set('b', UNINDEXABLE));
  await cluster.settle(
    items.indexes.define('m', [{ name: 'v', fields: ['v'], codec: 'json' }], settings),
  );
  const fill = await cluster.settle(items.indexes.beginFill('m', settings));
  await cluster.settle(items.indexes.endFill('m', fill!, [], settings));
  await cluster.settle(plain.set('b', UNINDEXABLE));
  await t.throwsAsync(listed(), { message: /Item "b"/ });
});

test('a running backfill does not complete an index whose codec it lacks', async (t) => {
  const { cluster, plain, declare, delays, listed } = await open();
  delays.request = (key) => (key.startsWith(ENTRIES) && key.endsWith('b') ? 300 : 0);
  declare();
  await cluster.run(50);
  delays.request = () => 0;
  await cluster.settle(plain.removeIndex('v'));
  const codec = { ...json<Value>(), name: 'own' };
  t.deepEqual(await listed(cluster.map('m', { codec, indexes: { v: 'v' } })), ['a 1', 'b 2']);
});

test('a migration reports a failed index instead of creating it on the target', async (t) => {
  const { cluster, plain, declare, listed } = await open();
  await cluster.settle(plain.set('b', UNINDEXABLE));
  await t.throwsAsync(listed(declare()));
  const missing = await cluster.settle(copyIndexes({ from: cluster, to: cluster }, 'm'));
  t.regex(missing.missingSettings.join(), /^the index v, which has failed/);
});

test('a failed index recovers when its unindexable item expires', async (t) => {
  const { cluster, plain, declare, listed, countEntries } = await open();
  await cluster.settle(plain.set('c', UNINDEXABLE, { ttlMs: 500 }));
  await t.throwsAsync(listed(declare()), { message: /Item "c"/ });
  await cluster.run(500);
  t.deepEqual(await listed(), ['a 1', 'b 2']);
  t.is(await countEntries(), 2);
});

// ------------------------------------------------------------------------------- cleanup

test('overwrites, deletes and expiry remove old index entries without waiting for a query', async (t) => {
  const { cluster, plain, countEntries } = await openIndexed();
  const both = [
    [plain, 'a'],
    [plain, 'b'],
  ] as const;
  const steps: [() => Promise<unknown>, number][] = [
    [() => plain.set('a', { v: [3, 4, 5] }), 4],
    [() => plain.update('a', () => ({ v: [5, 6] })), 3],
    [() => cluster.transaction(both, () => [{ v: 7 }, { v: 8 }]), 2],
    [() => plain.delete('a'), 1],
    [() => plain.set('b', { v: 9 }, { ttlMs: 10 }), 0],
  ];
  for (const [change, count] of steps) {
    await cluster.settle(change());
    t.is(await countEntries(), count, String(change));
  }
});

test('an index entry expires with its item, also after the TTL is extended or removed', async (t) => {
  const { cluster, plain, declare, listed, countEntries } = await open();
  await cluster.settle(plain.set('old', { v: 3 }, { ttlMs: 300 }));
  await listed(declare());
  for (const key of ['longer', 'lasting'])
    await cluster.settle(plain.set(key, { v: 4 }, { ttlMs: 100 }));
  await cluster.settle(plain.set('longer', { v: 4 }, { ttlMs: 300 }));
  await cluster.settle(plain.set('lasting', { v: 4 }));
  await cluster.run(150);
  t.deepEqual(await listed(), ['a 1', 'b 2', 'old 3', 'lasting 4', 'longer 4']);
  await cluster.run(300);
  t.is(await countEntries(), 3);
});

test('an index query removes the entry of an item that expired after its TTL was shortened', async (t) => {
  const { cluster, plain, listed, countEntries } = await openIndexed();
  await cluster.settle(plain.set('a', { v: 1 }, { ttlMs: 10 }));
  await cluster.run(20);
  t.deepEqual(await listed(), ['b 2']);
  t.is(await countEntries(), 1);
});

test('the next process completes an interrupted index removal and keeps the other indexes', async (t) => {
  const { cluster, declare, listed, items, countEntries } = await open();
  await listed(declare({ v: 'v', w: 'v', x: 'v' }));
  for (const name of ['v', 'x']) await cluster.settle(items.indexes.drop('m', name, settings));
  replaceSequencer(cluster);
  const later = cluster.map<Value>('m');
  for (const [name, count] of [
    ['v', 4],
    ['x', 2],
  ] as const) {
    t.true(await cluster.settle(later.removeIndex(name)));
    t.is(await countEntries(), count);
    t.false(await cluster.settle(later.removeIndex(name)));
  }
  t.deepEqual(await listed(later, 'w'), ['a 1', 'b 2']);
});

// ------------------------------------------------------------------------------- limits

test('a map is limited to 32 indexes, and removing one makes room for another', async (t) => {
  const { cluster, plain, declare, listed } = await open();
  const many = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, index) => [`i${index}`, 'none']));
  t.throws(() => declare(many(33)), INVALID);
  await listed(declare(many(32)), 'i0');
  const map = declare();
  await t.throwsAsync(listed(map), {
    ...INVALID,
    message: /has 32 indexes, and 1 more would exceed the limit of 32/,
  });
  await cluster.settle(plain.removeIndex('i0'));
  t.deepEqual(await listed(map), ['a 1', 'b 2']);
  const other = cluster.map<Value>('m', { codec: structured(), indexes: { v: 'v' } });
  await t.throwsAsync(listed(other), { ...INVALID, message: /created with the codec/ });
  t.notThrows(() => declare({ v: Array(8).fill('v') }));
});

test('an item with more than 5,000 index entries is rejected on write and fails a backfill', async (t) => {
  const { cluster, plain, declare, listed, countEntries } = await open();
  const listOf = (length: number) => ({ v: Array.from({ length }, (_, index) => index) });
  await cluster.settle(plain.set('older', listOf(5001)));
  await t.throwsAsync(listed(declare()), { message: /Item "older" .* 5001 entries/ });
  await cluster.settle(plain.delete('older'));
  t.deepEqual(await listed(), ['a 1', 'b 2']);
  t.is(await cluster.settle(endOf(plain.set('a', listOf(5001)))), 'RINGLET_VALUE_TYPE');
  await cluster.settle(plain.set('older', listOf(300)));
  t.is(await countEntries(), 302);
});

test('an index with more items than fit in one batch can be built, queried and removed', async (t) => {
  const { cluster, plain, declare, listed, countEntries } = await open();
  await cluster.settle(plain.setMany(Array.from({ length: 63 }, (_, v) => [`k${v}`, { v }])));
  t.is((await listed(declare())).length, 65);
  await cluster.settle(plain.removeIndex('v'));
  t.is(await countEntries(), 0);
});

test('index IDs wrap around after 65,535', (t) => {
  t.deepEqual([0, 0xfffe, 0xffff].map(nextId), [1, 0xffff, 1]);
});

test('keys() omits an item whose newest sibling is a tombstone', async (t) => {
  const { cluster, plain, environment } = await open();
  const all = {
    from: '\0' as RecordKey,
    to: '\xff' as RecordKey,
    order: 'ascending',
    limit: 9,
    keysOnly: false,
  } as const;
  const records = await cluster.settle(listOf(scanRecords(environment, all, settings)));
  const { key, partition, record } = records.find((found) => found.key.endsWith('ma'))!;
  const old = findItem(record, true);
  await cluster.settle(plain.delete('a'));
  // A delayed duplicate of the first write becomes a sibling of the tombstone.
  const write = {
    value: siblingValueOf(old),
    context: [],
    preferred: null,
    lastWriterWins: false,
  };
  await cluster.settle((environment.client as Client).put(partition, key, write, settings));
  t.deepEqual(await cluster.settle(listOf(plain.keys())), ['b']);
});
