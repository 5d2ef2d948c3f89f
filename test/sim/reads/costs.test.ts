/** Tests upper bounds for the requests, bytes and store reads that reads take. */
import test from 'ava';
import type { ReadShortcuts } from '../../../lib/client/read-shortcuts.ts';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import type { StoredRecord } from '../../../lib/core/store/partition-store.ts';
import type { ObservedEnvelope } from '../../../lib/simulator/model-host/world/world.ts';
import { eachRound, keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

type Messages = readonly ObservedEnvelope[];

const keys = keysUpTo(30);
const bytesOf = (sent: Messages) => sent.reduce((sum, { encoded }) => sum + encoded.length, 0);
const targetsOf = (sent: Messages) => new Set(sent.map(({ target }) => target));

function getMany(fixture: ReadFixture, wanted = keys) {
  return fixture.measure(async () =>
    (await fixture.bucket.getMany(wanted)).map(({ value }) => value?.trimEnd()),
  );
}

test('getMany, pages and index queries do not request their keys one by one', async (t) => {
  const fixture = await ReadFixture.open();
  const map = fixture.cluster.map<{ rank: number }>('m', { indexes: { byRank: 'rank' } });
  const items = keys.map((_, rank) => ({ rank }));
  await fixture.fill(keys);
  await fixture.replicate([map.setMany(keys.map((key, rank) => [key, { rank }] as const))]);
  // The first query of a map reads one item ahead of the others, to learn how large they are.
  await fixture.settle(listOf(map.values({ index: 'byRank' })));
  const wanted = ['absent', ...keys];
  const values = (options: object) => fixture.measure(() => listOf(map.values(options)));
  for (const [name, found, expected, requestCountMax, peerCountMax] of [
    ['bucket', await getMany(fixture, wanted), [undefined, ...keys], 2, 0],
    ['map', await fixture.measure(() => map.getMany(wanted)), [undefined, ...items], 2, 0],
    ['page', await values({ gte: keys[7], limit: 15 }), items.slice(7, 22), 2, 0],
    ['reverse', await values({ reverse: true, limit: 4 }), items.slice(-4).reverse(), 2, 0],
    ['index', await values({ index: 'byRank' }), items, 4, 0],
  ] as const) {
    t.deepEqual(found.result, expected, name);
    t.true(found.requests.length <= requestCountMax, `${name}: ${found.requests.length} requests`);
    t.true(found.peerRequests.length <= peerCountMax, name);
    t.is(found.singleGetCount, 0, name);
  }
});

for (const fault of [null, 'crash', 'pause'] as const) {
  test(`a page of keys takes at most one request for each responsive node (fault: ${fault})`, async (t) => {
    const fixture = await ReadFixture.open({ nodes: 5, partitions: 32 });
    await fixture.fill(keys);
    if (fault !== null) fixture.cluster.node('a')[fault]();
    await fixture.cluster.run(200);
    const found = await fixture.measure(() => listOf(fixture.bucket.keys({ limit: 3 })));
    t.deepEqual(found.result, keys.slice(0, 3));
    t.is(found.requests.length, targetsOf(found.requests).size);
    t.is(found.peerRequests.length, 0);
    if (fault !== null) t.false(targetsOf(found.requests).has(fixture.nodes[0]!));
  });
}

test('a coordinated page takes one request for all partitions with the same replica nodes', async (t) => {
  const fixture = await ReadFixture.open({ nodes: 5, partitions: 32, readsDirectly: false });
  await fixture.fill(keys);
  const replicasOf = (id: number) => fixture.world.preferenceLists.of(id as PartitionId, 3);
  const groups = new Set(Array.from({ length: 32 }, (_, id) => replicasOf(id).toSorted().join()));
  const found = await fixture.measure(() => listOf(fixture.bucket.keys({ limit: 3 })));
  t.deepEqual(found.result, keys.slice(0, 3));
  t.true(found.requests.length <= groups.size);
  t.true(found.peerRequests.length <= groups.size);
  const page = await fixture.measure(() => listOf(fixture.bucket.entries({ limit: 15 })));
  t.is(page.singleGetCount, 0);
});

test('a large getMany spreads its keys over all threads', async (t) => {
  const { requests } = await getMany(await ReadFixture.open({ threads: 3 }), keysUpTo(60));
  t.deepEqual([requests.length, targetsOf(requests).size], [3, 3]);
});

test('the replies to getMany are limited in size, and each value is sent once', async (t) => {
  const fixture = await ReadFixture.open();
  await fixture.fill(keys, 20_000);
  await fixture.fill(['large'], 200_000);
  const { result, replies, singleGetCount } = await getMany(fixture, [...keys, 'large']);
  t.deepEqual(result, [...keys, 'large']);
  t.is(replies.filter(({ encoded }) => encoded.length > 100_000).length, 1);
  t.true(bytesOf(replies) < (keys.length + 1) * 20_000 + 200_000);
  t.true(singleGetCount <= 1);
});

test('a large value adds one get to a page, and no coordinated scan', async (t) => {
  const fixture = await ReadFixture.open();
  await fixture.fill(keys.slice(5));
  await fixture.fill(keys.slice(0, 5), 100_000);
  const found = await fixture.measure(() => listOf(fixture.bucket.values({ limit: 20 })));
  const values = found.result.map((value) => value.trimEnd());
  t.deepEqual(values, keys.slice(0, 20));
  t.true(found.requests.length <= 2 + 5, `${found.requests.length} requests`);
});

test('getMany needs a coordinator only for the keys with a stale or missing replica', async (t) => {
  for (const index of [0, 1, 2]) {
    const fixture = await ReadFixture.open();
    await fixture.fill(keys.slice(1));
    const revert = fixture.snapshot();
    await fixture.replicate(keys.slice(0, 2).map((key) => fixture.bucket.set(key, 'new')));
    revert(fixture.nodes[index]!);
    const { result, singleGetCount } = await getMany(fixture);
    t.deepEqual(result, ['new', 'new', ...keys.slice(2)]);
    t.true(singleGetCount <= 2);
  }
});

test('listings read each returned value at most once, and few other values', async (t) => {
  const valueLength = 1000;
  const fixture = await ReadFixture.open();
  const map = fixture.cluster.map<string>('m');
  const entries = keysUpTo(300).map((key) => [key, key.padEnd(valueLength)] as const);
  await fixture.replicate([map.setMany(entries)]);
  let readCount = 0;
  const count = (record: StoredRecord) => {
    if (record instanceof Uint8Array && record.length > valueLength) readCount++;
    return record;
  };
  for (const node of fixture.nodes) {
    const store = fixture.world.store(node);
    const [get, list] = [store.get.bind(store), store.entries.bind(store)];
    store.get = (...location) => count(get(...location));
    store.entries = (...page) => list(...page).filter(({ record }) => count(record));
  }
  for (const [read, expected, readCountMax] of [
    [() => map.count(), 300, 0],
    [() => listOf(map.keys()), keysUpTo(300), 0],
    [() => listOf(map.entries()), entries, 300],
    [() => listOf(map.entries({ gte: entries[70]![0], limit: 10 })), entries.slice(70, 80), 14],
    [() => map.clear({ lt: entries[50]![0] }), 50, 0],
  ] as const) {
    readCount = 0;
    const { result, peerReplies } = await fixture.measure<unknown>(read);
    t.deepEqual(result, expected);
    t.true(readCount <= readCountMax, `${read}: ${readCount} values`);
    t.true(
      peerReplies.every(({ encoded }) => encoded.length < valueLength),
      'nodes exchange no values',
    );
  }
});

test('a page is not repeated while all nodes are merely busy', async (t) => {
  const fixture = await ReadFixture.open();
  const { world, nodes, bucket } = fixture;
  await fixture.fill(keys);
  const [inject] = eachRound();
  inject!(fixture, () => {
    for (const node of nodes) {
      world.pause(node);
      world.at(world.nowMs + 300, () => world.resume(node));
    }
  });
  const { requests } = await fixture.measure(() => listOf(bucket.keys({ limit: 3 })));
  t.is(requests.length, 2);
});

test('in a large ring, a read of a few partitions does not plan all the others', async (t) => {
  const fixture = await ReadFixture.open({ partitions: 512 });
  const map = fixture.cluster.map('m');
  await fixture.fill(keys);
  await fixture.replicate([map.set(['group', 'key'], 1)]);
  const { shortcuts } = fixture.world.clients[0] as unknown as { shortcuts: ReadShortcuts };
  const readyOf = shortcuts.readyOf.bind(shortcuts);
  const checked = new Set<PartitionId>();
  shortcuts.readyOf = (partition, ...rest) => {
    checked.add(partition);
    return readyOf(partition, ...rest);
  };
  t.like(await getMany(fixture), { result: keys, singleGetCount: 0 });
  t.deepEqual(await fixture.settle(listOf(map.values({ group: 'group' }))), [1]);
  t.true(checked.size < 2 * keys.length, `${checked.size} partitions`);
  t.deepEqual(await fixture.settle(listOf(fixture.bucket.keys())), keys);
});
