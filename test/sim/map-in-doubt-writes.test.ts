/** Tests in-doubt writes and recovery, after a crash and after a clean shutdown. */

import test from 'ava';
import { keyAfterPrefix } from '../../lib/client/scans/scan.ts';
import type { ClusterEnvironment } from '../../lib/cluster/cluster.ts';
import { warmUp } from '../../lib/cluster/warm-up.ts';
import { mapPrefix, type RecordKey, splitRecordKey } from '../../lib/core/base/address.ts';
import { MapFormat } from '../../lib/maps/api/format/map-format.ts';
import { ClusterMap } from '../../lib/maps/api/public/cluster-map.ts';
import { transact } from '../../lib/maps/api/transactions/transact.ts';
import { UNKNOWN_COUNT } from '../../lib/maps/contract/store/isolation-access.ts';
import { openItems } from '../../lib/maps/sequencer/access/open-items.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { InDoubtFixture } from '../helpers/cluster/in-doubt-fixture.ts';
import { countPending } from '../helpers/cluster/pending-writes.ts';
import { wrapClient } from '../helpers/cluster/wrap-client.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { rotRecord } from '../helpers/store/rot-record.ts';

type Numbers = ClusterMap<number>;

async function firstOf(values: AsyncIterable<number>): Promise<number | undefined> {
  for await (const value of values) return value;
  return undefined;
}

/** Every operation that reveals the state of an item. */
const ways: Record<string, (map: Numbers, cluster: SimulatedCluster) => Promise<unknown>> = {
  get: (map) => map.get('tea'),
  has: async (map) => ((await map.has('tea')) ? 1 : undefined),
  entry: async (map) => (await map.entry('tea')).value,
  values: (map) => firstOf(map.values()),
  keys: async (map) => ((await listOf(map.keys())).length > 0 ? 1 : undefined),
  add: async (map) => ((await map.add('tea', 2)) ? 2 : 1),
  delete: async (map) => void (await map.delete('tea')),
  update: (map) => map.update('tea', (cups = 0) => cups + 1),
  transaction: async (map, cluster) => (await cluster.transaction([[map, 'tea']]))[0],
};

for (const [name, look] of Object.entries(ways)) {
  test(`${name}: an in-doubt write of a crashed process is visible from the first read on, or never`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, links: { latencyMs: 10 } });
    await cluster.settle(cluster.map<number>('m').set('milk', 1));
    await cluster.settle(cluster.map<number>('m').delete('milk'));
    void cluster
      .map<number>('m')
      .set('tea', 1)
      .catch(() => {});
    // One node has the item, and its messages to the others are lost with the process.
    await cluster.run(5);
    // A listing cannot know of an item that only an absent node has.
    const isList = name === 'values' || name === 'keys';
    for (const absent of isList ? [null] : [null, ...cluster.nodeIds]) {
      const next = cluster.fork();
      for (const id of next.nodeIds) next.node(id).kill();
      await next.run(100);
      for (const id of next.nodeIds) if (id !== absent) next.node(id).restart();
      await next.run(1000);
      const map = next.map<number>('m');
      const first = await next.settle(look(map, next));
      if (absent !== null) next.node(absent).restart();
      await next.settle(next.repair());
      const later = next.fork();
      t.is(await later.settle(later.map<number>('m').get('tea')), first as number, `${absent}`);
    }
  });
}

for (const nodes of [3, 5]) {
  test(`after a crash, \`clear\` permanently deletes acknowledged items while one of ${nodes} nodes is down`, async (t) => {
    const cluster = SimulatedCluster.open({
      seed: 1,
      nodes,
      partitions: 8,
      links: { latencyMs: 10 },
    });
    const before = cluster.map<number>('m');
    for (const key of ['milk', 'sugar']) await cluster.settle(before.set(key, 1));
    // Each of these writes reaches only one node: one replaces an item, and one adds a key.
    for (const key of ['milk', 'tea']) void before.set(key, 2).catch(() => {});
    await cluster.run(5);
    let survivalCount = 0;
    for (const absent of [null, ...cluster.nodeIds]) {
      const next = cluster.fork();
      for (const id of next.nodeIds) next.node(id).kill();
      await next.run(100);
      for (const id of next.nodeIds) if (id !== absent) next.node(id).restart();
      await next.run(1000);
      const map = next.map<number>('m');
      t.true((await next.settle(map.clear())) >= 2);
      t.deepEqual(await next.settle(listOf(map.keys())), []);
      if (absent !== null) next.node(absent).restart();
      await next.settle(next.repair());
      await next.run(10_000);
      const keys = await next.settle(listOf(map.keys()));
      if (keys.length === 0) continue;
      t.deepEqual(keys, ['tea']);
      t.not(absent, null);
      survivalCount++;
    }
    t.true(survivalCount <= 1, 'the new key survives only if its single replica was down');
  });
}

/** Advances virtual time until the promise settles, which can take thousands of steps. */
async function whileRunning<T>(cluster: SimulatedCluster, promise: Promise<T>): Promise<T> {
  let hasEnded = false;
  const ended = promise.finally(() => {
    hasEnded = true;
  });
  ended.catch(() => {});
  for (let round = 0; round < 1000 && !hasEnded; round++) await cluster.run(10);
  if (!hasEnded) throw new Error('the operation did not complete within ten seconds');
  return ended;
}

/** Returns a sequencer's environment, for tests that start several sequencers. */
function environmentOf(cluster: SimulatedCluster): ClusterEnvironment {
  return Reflect.get(cluster.bucket('b'), 'environment') as ClusterEnvironment;
}

const settings = (own: Pick<ClusterEnvironment, 'replication'>) => ({
  replication: own.replication,
  timeoutMs: 5000,
  signal: null,
  required: [],
});

test('in-doubt writes are searched for only after an unclean shutdown', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const own = environmentOf(cluster);
  const first = openItems(own);
  t.true(await cluster.settle(first.ready(settings(own))), 'the first start needs no recovery');
  await cluster.settle(new ClusterMap('m', {}, { ...own, items: first }).set('tea', 1));
  const second = openItems(own);
  t.false(await cluster.settle(second.ready(settings(own))));
  await cluster.run(10_000);
  t.true(second.isSettled, 'all replicas were compared');
  await cluster.settle(second.close()!);
  const map = new ClusterMap('m', {}, { ...own, items: second });
  await t.throwsAsync(cluster.settle(map.set('tea', 2)), { code: 'RINGLET_CLOSED' });
  t.true(await cluster.settle(openItems(own).ready(settings(own))));
});

test('a warm-up that reaches its time limit after a crash changes no version', async (t) => {
  const keys = Array.from({ length: 16 }, (_, index) => `k${index}`);
  for (let limitMs = 300; limitMs <= 900; limitMs += 100) {
    const fixture = new InDoubtFixture({ links: { latencyMs: 10 } });
    const { cluster } = fixture;
    const versions = () =>
      cluster.settle(Promise.all(keys.map(async (key) => (await fixture.map.entry(key)).version)));
    await cluster.settle(fixture.map.setMany(keys.map((key) => [key, 1] as const)));
    const before = await versions();
    // A short timeout then suffices for a rewrite on a majority, but not for a read of all replicas.
    for (const id of ['a', 'b']) await cluster.network.link('c', id).set({ latencyMs: 100 });
    fixture.holdsComparison = true;
    fixture.restartProcess();
    const { environment } = fixture.process;
    await cluster.settle(environment.items.ready(settings(environment)));
    await cluster.settle(warmUp(environment, limitMs));
    await cluster.run(2000);
    t.deepEqual(await versions(), before, `${limitMs} ms`);
  }
});

test('an item that is corrupt on all replicas fails without blocking other items', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const own = environmentOf(cluster);
  // All items of a group are in one partition.
  const [tea, milk] = [
    ['drinks', 'tea'],
    ['drinks', 'milk'],
  ] as const;
  const first = new ClusterMap<number>('m', {}, { ...own, items: openItems(own) });
  await cluster.settle(Promise.all([first.set(tea, 1), first.set(milk, 2)]));
  await cluster.run(1000);
  const { partition, recordKey } = new MapFormat('m', own).locate(tea);
  const { world } = cluster;
  for (const node of world.nodes) t.true(rotRecord(world.disk(node), partition, recordKey));
  const items = openItems(own);
  const map = new ClusterMap<number>('m', {}, { ...own, items });
  t.is(await cluster.settle(map.get(milk)), 2);
  await cluster.run(10_000);
  t.true(items.isSettled);
  t.is(await cluster.settle(map.get(milk)), 2);
  await t.throwsAsync(cluster.settle(map.get(tea)), { code: 'RINGLET_RECORD_CORRUPT' });
  await cluster.settle(map.set(tea, 3));
  t.is(await cluster.settle(map.get(tea)), 3);
});

test('closing while a change is in doubt does not count as a clean shutdown', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, requestTimeoutMs: 300 });
  const own = environmentOf(cluster);
  const items = openItems(own);
  const map = new ClusterMap('m', {}, { ...own, items });
  await cluster.settle(map.set('tea', 1));
  await cluster.settle(cluster.network.rule('cut', { kinds: ['ReplicaPut'] }, { type: 'drop' }));
  await t.throwsAsync(cluster.settle(map.set('tea', 2)), { code: 'RINGLET_TIMEOUT' });
  await cluster.settle(cluster.network.heal());
  t.is(items.close(), null);
  t.false(await cluster.settle(openItems(own).ready(settings(own))));
});

test('an in-doubt change completes without another request, however long the outage was', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3, requestTimeoutMs: 300 });
  const own = environmentOf(cluster);
  const items = openItems(own);
  const map = new ClusterMap<number>('m', {}, { ...own, items });
  await cluster.settle(map.set('tea', 1));
  await cluster.settle(cluster.network.rule('cut', { kinds: ['ReplicaPut'] }, { type: 'drop' }));
  await t.throwsAsync(cluster.settle(map.set('tea', 2)), { code: 'RINGLET_TIMEOUT' });
  // Several attempts fail.
  await cluster.run(30_000);
  t.is(countPending(items), 1);
  await cluster.settle(cluster.network.heal());
  await cluster.run(30_000);
  t.is(countPending(items), 0);
  t.is(await cluster.settle(map.get('tea')), 2);
});

test('recovery applies any number of transactions that a process left behind', async (t) => {
  // This is more than recovery reads in one batch.
  const count = 70;
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const own = environmentOf(cluster);
  // This process writes no item.
  const startPut: ClusterEnvironment['client']['startPut'] = (partition, key, ...rest) =>
    splitRecordKey(key).kind === 'map'
      ? (0 as never)
      : own.client.startPut(partition, key, ...rest);
  const client = wrapClient(own.client, { startPut });
  const items = openItems({ ...own, client });
  const map = new ClusterMap<number>('m', {}, { ...own, items });
  const keys = Array.from({ length: count }, (_, index) => `k${index}`);
  for (const key of keys) {
    void transact(
      items,
      [
        [map, `a ${key}`],
        [map, `b ${key}`],
      ],
      () => [1, 1],
    ).catch(() => {});
    // Transactions that start together would share an intent.
    await cluster.run(1);
  }
  await cluster.run(100);
  t.is(countPending(items), 2 * count);
  const next = new ClusterMap<number>('m', {}, { ...own, items: openItems(own) });
  const values = keys.flatMap((key) => [next.get(`a ${key}`), next.get(`b ${key}`)]);
  t.deepEqual(await cluster.settle(Promise.all(values)), new Array(2 * count).fill(1));
});

test('consecutive transactions reuse an intent record', async (t) => {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const own = environmentOf(cluster);
  const records = new Set<RecordKey>();
  const startPut: ClusterEnvironment['client']['startPut'] = (partition, key, ...rest) => {
    if (splitRecordKey(key).kind === 'transaction') records.add(key);
    return own.client.startPut(partition, key, ...rest);
  };
  const items = openItems({
    ...own,
    client: wrapClient(own.client, { startPut }),
  });
  const map = new ClusterMap<number>('m', {}, { ...own, items });
  const both = [
    [map, 'a'],
    [map, 'b'],
  ] as const;
  for (let round = 0; round < 50; round++) {
    await cluster.settle(transact(items, both, () => [round, round]));
    // The record is free once the deferred writes of its intent are stored.
    await cluster.run(30);
  }
  t.true(records.size <= 2, `${records.size} records`);
});

test('a scan returns all items across a page boundary, even while in-doubt writes are being resolved', async (t) => {
  const count = 1025;
  const cluster = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const own = environmentOf(cluster);
  const writer = new ClusterMap<number>('m', {}, { ...own, items: openItems(own) });
  const ids = Array.from({ length: count }, (_, index) => String(index).padStart(4, '0'));
  await cluster.settle(Promise.all(ids.map((id, index) => writer.set(['all', id], index))));
  for (const isSettled of [false, true]) {
    const items = openItems(own);
    t.false(await cluster.settle(items.ready(settings(own))));
    if (isSettled) await cluster.run(10_000);
    t.is(items.isSettled, isSettled);
    const map = new ClusterMap<number>('m', {}, { ...own, items });
    const listed = await whileRunning(cluster, listOf(map.keys({ group: 'all' })));
    t.deepEqual(
      listed.map(([, id]) => id),
      ids,
    );
    const some = map.values({ reverse: true, limit: 3 });
    t.deepEqual(await whileRunning(cluster, listOf(some)), [1024, 1023, 1022]);
  }
});

test('a scan stops at its limit, also while a node that is down may hold in-doubt writes', async (t) => {
  const first = SimulatedCluster.open({ seed: 1, nodes: 3 });
  const before = first.map<number>('m');
  await first.settle(Promise.all([1, 2, 3].map((number) => before.set(`k${number}`, number))));
  const cluster = first.fork();
  for (const id of cluster.nodeIds) cluster.node(id).kill();
  await cluster.run(100);
  for (const id of cluster.nodeIds.slice(1)) cluster.node(id).restart();
  await cluster.run(1000);
  const map = cluster.map<number>('m');
  for (const limit of [0, 1, 2, 3, 4]) {
    const found = await whileRunning(cluster, listOf(map.values({ limit })));
    t.deepEqual(found, [1, 2, 3].slice(0, limit));
  }
});

test('after a crash with a node down, a set behind transactions that have listed its key is stored', async (t) => {
  const crashed = SimulatedCluster.open({ seed: 1, nodes: 3, partitions: 8, syncMs: 50 });
  await crashed.settle(crashed.map<number>('counters').set('hot', 0));
  const cluster = crashed.fork();
  cluster.node('a').kill();
  const [counters, map] = [cluster.map<number>('counters'), cluster.map<number>('m')];
  await cluster.settle(counters.set('hot', 0));
  const keys = ['a', 'b', 'c', 'd'];
  const count = (key: string, at: number) =>
    cluster.transaction(async (tx) => {
      await tx.map(map).count({ prefix: key });
      await tx.map(counters).set('hot', at);
      await tx.map(counters).set('other', at);
    });
  for (const key of keys) {
    const set = cluster.sleep(20).then(() => map.set(key, 1));
    await cluster.settle(Promise.all([count(key, 1), count(key, 2), set]));
  }
  cluster.node('a').restart();
  await cluster.run(1000);
  const later = cluster.fork();
  t.deepEqual(await later.settle(listOf(later.map('m').keys())), keys);
});

test('the sequencer counts no items on the nodes while writes are in doubt', async (t) => {
  const fixture = new InDoubtFixture();
  const { cluster } = fixture;
  fixture.holdsComparison = true;
  await fixture.crashDuring('c', (map) => [map.set('tea', 1)], null);
  t.is(await fixture.get('milk'), undefined);
  const { environment, items } = fixture.process;
  const from = mapPrefix('m') as RecordKey;
  const range = { from, to: keyAfterPrefix(from) as RecordKey, partition: null };
  const { result } = await cluster.settle(items.isolation.count(range, 0, settings(environment)));
  t.is(result, UNKNOWN_COUNT);
});
