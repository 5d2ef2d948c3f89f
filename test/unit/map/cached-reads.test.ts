/** Tests which reads of a map the sequencer's caches serve, and when they must not. */
import test from 'ava';
import { allPartitions } from '../../../lib/core/base/address.ts';
import { entirePartitionGap } from '../../../lib/core/store/gaps.ts';
import { ClusterMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import { isScanRequest } from '../../helpers/cluster/read-traffic.ts';
import { replaceSequencer } from '../../helpers/cluster/replace-sequencer.ts';
import type { FixtureOptions } from '../../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const indexes = { byColor: 'color' } as const;
type Value = { readonly color: number; readonly padding?: string };

async function open(options: Partial<FixtureOptions> = {}, bytesMax?: number) {
  const fixture = await ReadFixture.open({ readCache: true, ...options });
  const { cluster } = fixture;
  if (bytesMax !== undefined) {
    Object.assign(Reflect.get(cluster, 'mapEnvironment'), { itemCache: { bytesMax } });
    replaceSequencer(cluster);
  }
  const map = cluster.map<Value>('m', { indexes });
  /** Returns the number of read requests that a call sends. */
  const costOf = async (read: () => Promise<unknown>) =>
    (await fixture.measure(read)).requests.length;
  /** Stores items without caching them. */
  const load = (target: ClusterMap<Value>, keys: readonly (string | [string, string])[]) =>
    fixture.replicate([
      target.setMany(keys.map((key) => [key, { color: 1, padding: '.'.repeat(200) }])),
    ]);
  return { fixture, cluster, map, costOf, load };
}

/** Opens a cluster with two items, and makes each kind of read once. */
async function openWarm(options: Partial<FixtureOptions> = {}) {
  const opened = await open(options);
  const { fixture, cluster, map, load } = opened;
  await load(map, ['a', 'b']);
  const reads = Object.entries({
    get: () => map.get('a'),
    'absent get': () => map.get('c'),
    getMany: () => map.getMany(['b', 'd']),
    page: () => map.page({ limit: 5 }),
    'reverse keys': () => listOf(map.keys({ reverse: true })),
    'index page': () => map.page({ index: 'byColor', equals: 1 }),
    count: () => map.count(),
    'index count': () => map.count({ index: 'byColor', equals: 1 }),
    transaction: () =>
      cluster.transaction([
        [map, 'a'],
        [map, 'b'],
      ]),
  } as Record<string, () => Promise<unknown>>);
  for (const [, read] of reads) await fixture.settle(read());
  return { ...opened, reads };
}

const numbered = (count: number) => Array.from({ length: count }, (_, index) => `k${1e4 + index}`);

test('repeated reads of every kind send no message', async (t) => {
  const { reads, costOf } = await openWarm();
  for (const [name, read] of reads) t.is(await costOf(read), 0, name);
});

for (const option of ['readCache', 'readsDirectly']) {
  test(`with ${option}: false, every read reaches the nodes`, async (t) => {
    const { reads, costOf } = await openWarm({ [option]: false });
    for (const [name, read] of reads) t.true((await costOf(read)) > 0, name);
  });
}

test('a fork replays cached reads', async (t) => {
  const { fixture, cluster, map, reads } = await openWarm();
  // The client yields to the event loop after so many cached reads.
  const repeated = reads.flatMap(([, read]) => Array.from({ length: 50 }, read));
  await fixture.settle(Promise.all(repeated));
  await fixture.settle(map.get('a', { copy: 'any' }));
  t.is(cluster.fork().fingerprint, cluster.fingerprint);
});

// ------------------------------------------------------------------------------------------- Faults

for (const fault of ['crash', 'pause'] as const) {
  test(`no cached read hides a lost majority after a ${fault}`, async (t) => {
    const { fixture, cluster, reads } = await openWarm();
    for (const id of ['a', 'b']) cluster.node(id)[fault]();
    for (const [name, read] of reads) t.truthy(await fixture.errorOf(read()), name);
  });
}

test('no cached read hides a link fault', async (t) => {
  const { fixture, cluster, reads, costOf } = await openWarm();
  await fixture.settle(cluster.network.setDefault({ latencyMs: 5 }));
  for (const [name, read] of reads) t.true((await costOf(read)) > 0, name);
});

test('an observer of the links sees the messages of every read', async (t) => {
  const { fixture, cluster, reads, costOf } = await openWarm();
  await fixture.settle(cluster.network.observe({}, () => {}));
  for (const [name, read] of reads.filter(([name]) => /page|keys|count/.test(name)))
    t.true((await costOf(read)) > 0, name);
});

type Opened = Awaited<ReturnType<typeof open>>;

const events: Record<string, (opened: Opened) => Promise<unknown>> = {
  'repair()': ({ cluster }) => cluster.repair(),
  'a repair that another client requests': ({ fixture }) => {
    const partitions = allPartitions(fixture.world.ring.partitionCount);
    const repair = {
      partitions,
      replicationFactor: 3,
      prefix: '',
      isThorough: true,
      timeoutMs: 10_000,
      signal: null,
    };
    return fixture.settle(fixture.world.clients[1]!.repair(repair));
  },
  'a rollback that a node discovers': async ({ fixture: { world, nodes } }) =>
    world.node(nodes[0]!).replica.onAmnesia(world.cell(nodes[0]!)),
  'a gap that a node discovers': async ({ fixture }) => {
    const gap = entirePartitionGap(fixture.locate('k').partition);
    fixture.world.node(fixture.nodes[0]!).replica.onStaleRecords([gap]);
  },
  'a ring change': async ({ fixture }) => {
    fixture.join(['d']);
    fixture.world.tellClients();
  },
  'a restart of a majority': async ({ cluster }) => {
    for (const id of ['a', 'b']) cluster.node(id).crash();
    cluster.heal();
  },
};

for (const [event, cause] of Object.entries(events)) {
  test(`${event} clears the caches`, async (t) => {
    const opened = await openWarm({ clients: 2 } as Partial<FixtureOptions>);
    const { cluster, map, costOf } = opened;
    await cause(opened);
    await cluster.run(5000);
    for (const read of [() => map.get('c'), () => map.page(), () => map.count()]) {
      t.true((await costOf(read)) > 0, String(read));
      t.is(await costOf(read), 0, String(read));
    }
  });
}

test('the caches do not outlive the items of wiped nodes', async (t) => {
  const { fixture, cluster, map } = await openWarm();
  for (const id of cluster.nodeIds) cluster.node(id).wipe();
  cluster.heal();
  await cluster.run(5000);
  const results = await fixture.settle(
    Promise.allSettled([map.get('a'), map.count(), listOf(map.keys()).then(String)]),
  );
  for (const result of results) t.falsy(result.status === 'fulfilled' && result.value);
});

test('nothing fills the caches while an earlier process may have writes in doubt', async (t) => {
  const { fixture, cluster, map: old, costOf, load } = await open();
  await load(old, [['g', 'a']]);
  // While a replica node is down, the new process cannot resolve the writes of the previous one.
  cluster.node('c').crash();
  const { items } = replaceSequencer(cluster);
  const map = cluster.map<Value>('m');
  await fixture.settle(map.get('first'));
  for (const read of [() => map.get(['g', 'b']), () => map.page(), () => map.count()]) {
    await fixture.settle<unknown>(read());
    t.true((await costOf(read)) > 0, String(read));
  }
  t.false(items.isSettled);
});

test('a get does not return the old value of an unfinished transaction', async (t) => {
  const { fixture, cluster } = await open();
  const { delays, environment, items } = replaceSequencer(cluster);
  const map = cluster.map<number>('m');
  // The reads of the same client would wait for the transaction.
  const other = new ClusterMap<number>('m', {}, { ...environment, items });
  await fixture.replicate([map.set('a', 0), map.set('b', 0)]);
  delays.request = (key) => (key.endsWith('mb') ? 100 : 0);
  const transaction = cluster.transaction(
    [
      [map, 'a'],
      [map, 'b'],
    ],
    () => [1, 1],
  );
  await cluster.run(10);
  t.is(await fixture.settle(other.get('a')), 1);
  t.deepEqual(await fixture.settle(other.getMany(['b'])), [1]);
  await fixture.settle(transaction);
});

test('cached items expire in every kind of read', async (t) => {
  const { fixture, cluster, map, reads } = await openWarm();
  await fixture.replicate(['a', 'b'].map((key) => map.set(key, { color: 1 }, { ttlMs: 1000 })));
  await cluster.run(1000);
  for (const [name, read] of reads) {
    const result = JSON.stringify(await fixture.settle(read())) ?? '';
    t.notRegex(result, /color|"[ab]"|^[12]$/, name);
  }
});

// ------------------------------------------------------------------------------ Eviction and groups

const listings: Record<string, (map: ClusterMap<Value>) => AsyncIterable<unknown>> = {
  'a full scan': (map) => map.entries(),
  'a long index listing': (map) => map.entries({ index: 'byColor' }),
};

for (const [name, list] of Object.entries(listings)) {
  test(`${name} does not evict the working set [slow]`, async (t) => {
    const { fixture, cluster, map, costOf, load } = await open({}, 256 * 1024);
    const hot = cluster.map<Value>('hot');
    const keys = numbered(100);
    await load(map, numbered(2000));
    await load(hot, keys);
    const readHot = () => Promise.all(keys.map((key) => hot.get(key)));
    for (let round = 0; round < 2; round++) await fixture.settle(readHot());
    t.is((await fixture.settle(listOf(list(map)))).length, 2000);
    t.is(await costOf(readHot), 0);
  });
}

test('a miss in a small group loads the group', async (t) => {
  const { fixture, map, costOf, load } = await open();
  await load(map, [
    ['g', 'a'],
    ['g', 'b'],
    ['h', 'a'],
  ]);
  await fixture.settle(map.get(['g', 'a']));
  const { result, requests } = await fixture.measure(() =>
    map.getMany([
      ['g', 'b'],
      ['g', 'c'],
    ]),
  );
  t.deepEqual([result[0]?.color, result[1], requests.length], [1, undefined, 0]);
  t.is(await costOf(() => map.page({ group: 'g' })), 0);
  t.true((await costOf(() => map.get(['h', 'a']))) > 0);
});

test('a group that is too large to load is not tried again', async (t) => {
  const { fixture, map, load } = await open();
  const keys = numbered(300).map((key): [string, string] => ['g', key]);
  await load(map, keys);
  for (const [index, key] of keys.slice(0, 10).entries()) {
    const { result, requests } = await fixture.measure(() => map.get(key));
    t.is(result?.color, 1);
    t.is(
      requests.some(({ message }) => isScanRequest(message)),
      index === 0,
    );
  }
});

// ------------------------------------------------------------------------------------------- Counts

test('a repeated count follows inserts and deletes without a message, until an item expires', async (t) => {
  const { fixture, cluster, map } = await openWarm();
  const measure = async () => {
    const { result, requests } = await fixture.measure(() =>
      Promise.all([map.count(), map.count({ index: 'byColor', equals: 1 })]),
    );
    return [...result, requests.length > 0];
  };
  await fixture.replicate([map.set('c', { color: 1 }), map.set('d', { color: 2 })]);
  t.deepEqual(await measure(), [4, 3, false]);
  await fixture.replicate([map.delete('a'), map.delete('x'), map.set('b', { color: 2 })]);
  t.deepEqual(await measure(), [3, 1, false]);
  await fixture.replicate([map.set('e', { color: 1 }, { ttlMs: 1000 })]);
  t.deepEqual(await measure(), [4, 2, false]);
  await cluster.run(1000);
  t.deepEqual(await measure(), [3, 1, true]);
  t.deepEqual(await measure(), [3, 1, false]);
});
