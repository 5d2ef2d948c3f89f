/** Tests the messages and round trips of counts and of reads with a location, in virtual time. */
import test from 'ava';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { string } from '../../../lib/index.ts';
import { eachRound, keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import type { FixtureOptions } from '../../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const ROUND_TRIP_MS = 80;
const zoned = { zones: 3, zoneLatencyMs: ROUND_TRIP_MS / 2 };
const keys = keysUpTo(60);
const items = keys.map((_, rank) => ({ rank }));

async function open(options: Partial<FixtureOptions>, length = keys.length) {
  const fixture = await ReadFixture.open({ partitions: 32, ...options });
  const { cluster } = fixture;
  const mapAt = (location?: string) =>
    cluster.map<{ rank: number }>('m', {
      indexes: { rank: 'rank' },
      ...(location && { location }),
    });
  const map = mapAt();
  const entries = keysUpTo(length).map((key, rank) => [key, { rank }] as const);
  await fixture.replicate([map.setMany(entries, { timeoutMs: 60_000 })]);
  /** Runs a read, and returns its result, its duration and the number of its messages. */
  const measure = async <T>(read: () => Promise<T>) => {
    const startMs = cluster.nowMs;
    let tookMs = 0;
    const found = await fixture.measure(() =>
      read().finally(() => {
        tookMs = cluster.nowMs - startMs;
      }),
    );
    const { result, requests, replies } = found;
    const coordinated = requests.filter(({ message }) => message.kind !== MessageKind.NodeRead);
    const roundTrips = Math.floor(tookMs / ROUND_TRIP_MS);
    const messageCount = requests.length + replies.length;
    return { result, roundTrips, messageCount, coordinatedCount: coordinated.length };
  };
  return { fixture, cluster, map, mapAt, measure };
}

test('counts take one request for each node, and concurrent counts share it', async (t) => {
  const { map, measure } = await open({ nodes: 24, partitions: 128 }, 400);
  const countAll = () => Promise.all([map.count(), map.count({ gte: keys[10] })]);
  for (const [read, result] of [
    [() => map.count(), 400],
    [() => map.count(), 400],
    [() => map.count({ index: 'rank', gte: 100 }), 300],
    [countAll, [400, 390]],
  ] as const) {
    const found = await measure<unknown>(read);
    t.like(found, { result, coordinatedCount: 0 });
    t.true(found.messageCount <= 2 * 24, `${read}: ${found.messageCount} messages`);
  }
});

test('a first count of many items takes several rounds, and the next one takes one', async (t) => {
  const { map, measure } = await open({ nodes: 3 }, 1500);
  t.like(await measure(() => map.count()), { result: 1500, messageCount: 8, coordinatedCount: 0 });
  t.like(await measure(() => map.count()), { result: 1500, messageCount: 4 });
});

test('a count needs a coordinator only for the group in which a replica has other keys', async (t) => {
  for (const node of [0, 1, 2]) {
    const { fixture, map, measure } = await open({ nodes: 3 });
    const revert = fixture.snapshot();
    await fixture.replicate([map.delete(keys[0]!), map.set('new', { rank: 0 })]);
    await fixture.replicate([map.delete(keys[1]!)]);
    revert(fixture.nodes[node]!, (key) => node !== 0 || !key.endsWith(keys[1]!));
    // The first node has as many keys as the others, so only its digest differs.
    t.like(await measure(() => map.count()), { result: 59, coordinatedCount: node === 2 ? 0 : 1 });
  }
});

test('a direct count leaves out a group that is written while its requests are in flight', async (t) => {
  const { fixture, cluster, map } = await open({ nodes: 3 });
  const client = fixture.world.clients[0]!;
  const { partition, key } = fixture.locate('k');
  const overrides = new Map<typeof key, { partition: typeof partition; expiresMs: number }>();
  const [inject] = eachRound();
  inject!(fixture, () => overrides.set(key, { partition, expiresMs: 0 }));
  const wanted = {
    home: partition,
    from: key,
    to: `${key}\0` as typeof key,
    wallMs: 0,
    overrides: { between: () => overrides },
  };
  const settings = {
    replication: cluster.config.replication,
    timeoutMs: 1000,
    signal: null,
    required: [],
  };
  const counted = new Promise((resolve, reject) =>
    client.startCount(wanted, settings, resolve, reject),
  );
  t.like(await fixture.settle(counted), { remaining: [[partition]] });
  t.is(await fixture.settle(map.count()), keys.length);
});

for (const nodes of [9, 45]) {
  test(`reads across zones take one round trip on ${nodes} nodes`, async (t) => {
    const { mapAt, measure } = await open({ ...zoned, nodes, partitions: nodes > 9 ? 256 : 32 });
    for (const location of ['zone-2', 'b', undefined]) {
      const map = mapAt(location);
      for (const [read, result] of [
        [() => listOf(map.values({ limit: 20 })), items.slice(0, 20)],
        [() => map.count(), keys.length],
        [() => map.count({ index: 'rank' }), keys.length],
        [() => map.getMany(keys), items],
      ] as const) {
        await measure<unknown>(read);
        const found = await measure<unknown>(read);
        t.like(found, { result, roundTrips: 1, coordinatedCount: 0 }, `${location}: ${read}`);
        t.true(found.messageCount <= 2 * nodes);
      }
    }
  });
}

test('the initial items of a watch take one round trip between zones', async (t) => {
  // Virtual time advances during a longer loop that makes no request.
  const count = 30;
  const { mapAt, measure } = await open({ ...zoned, nodes: 9 }, count);
  const listInitial = async () => {
    const found: unknown[] = [];
    for await (const { key } of mapAt('zone-2').watch({ initial: true }))
      if (found.push(key) === count) break;
    return found;
  };
  t.like(await measure(listInitial), {
    result: keysUpTo(count),
    roundTrips: 1,
    coordinatedCount: 0,
  });
});

test('a local quorum and an eventually consistent page ask only their own zone', async (t) => {
  const { fixture, cluster, mapAt, measure } = await open({ ...zoned, nodes: 9 });
  const bucketAt = (location: string) =>
    cluster.bucket('local', { codec: string, location, replication: { n: 9, local: true } });
  const own = { roundTrips: 0, coordinatedCount: 0 };
  const page = () => listOf(mapAt('zone-2').keys({ copy: 'any' }));
  t.like(await measure(page), { ...own, result: keys });
  const nodesOf = (zone: string) =>
    cluster.config.nodes.filter(({ rack }) => rack?.endsWith(zone)).map(({ id }) => id);
  await cluster.network.partition([nodesOf('zone-1')]);
  await fixture.replicate([bucketAt('zone-1').set('k', 'v')]);
  t.like(await measure(() => listOf(bucketAt('zone-1').keys())), { ...own, result: ['k'] });
  t.like(await measure(() => listOf(bucketAt('zone-2').keys())), { ...own, result: [] });
});

test('a direct read does not hide the faults of its location', async (t) => {
  const { fixture, cluster, mapAt, measure } = await open({ ...zoned, nodes: 9 });
  const readsAt = (location: string, options = {}): (() => Promise<unknown>)[] => {
    const map = mapAt(location);
    return [() => map.page(options), () => map.count(options), () => map.getMany(keys, options)];
  };
  const failsAt = async (location: string, code: string, options = {}) => {
    for (const read of readsAt(location, options))
      await t.throwsAsync(fixture.settle(read()), { code }, `${read}`);
  };
  for (const read of [...readsAt('zone-1'), ...readsAt('a')]) await fixture.settle(read());
  const zone = cluster.config.nodes
    .filter(({ rack }) => rack?.endsWith('zone-1'))
    .map(({ id }) => id);

  await cluster.network.partition([zone]);
  await failsAt('zone-1', 'RINGLET_UNAVAILABLE');
  const eventual = mapAt('zone-1').page({ copy: 'any' });
  await t.throwsAsync(fixture.settle(eventual), { code: 'RINGLET_UNAVAILABLE' });
  for (const read of readsAt('zone-2'))
    t.like(await measure(read), { roundTrips: 1, coordinatedCount: 0 });
  await cluster.network.heal();
  await cluster.run(5000);

  for (const { id } of cluster.config.nodes.slice(1))
    await cluster.network.link('a', id).set({ latencyMs: 2 * ROUND_TRIP_MS });
  for (const read of readsAt('a')) t.true((await measure(read)).roundTrips >= 2, `${read}`);
  await cluster.network.heal();

  for (const id of zone) cluster.node(id).crash();
  await cluster.run(200);
  await failsAt('zone-1', 'RINGLET_UNAVAILABLE');
});

test('a client in another process reads across zones directly, and notices a stalled location', async (t) => {
  const { fixture, cluster, measure } = await open({ ...zoned, nodes: 9 });
  await fixture.fill(['k']);
  fixture.detachClient();
  const replicas = fixture.replicasOf('k');
  const other = fixture.nodes.find((node) => !replicas.includes(node))!;
  const location = fixture.world.nameOf(other);
  const bucket = cluster.bucket<string>(fixture.bucket.name, { location });
  const read = async () => (await bucket.getMany(['k'])).length;
  t.like(await measure(read), { result: 1, roundTrips: 1, coordinatedCount: 0 });
  fixture.world.pause(other);
  await t.throwsAsync(fixture.settle(read()), { code: 'RINGLET_TIMEOUT' });
});

test('an abort ends a read that waits for another zone', async (t) => {
  const { cluster, fixture, mapAt } = await open({ ...zoned, nodes: 9 });
  const map = mapAt('zone-2');
  const reads: ((options: object) => Promise<unknown>)[] = [
    (options) => map.page(options),
    (options) => map.count(options),
    (options) => map.getMany(keys, options),
  ];
  for (const read of reads) {
    const controller = new AbortController();
    const startMs = cluster.nowMs;
    const ended = t.throwsAsync(read({ signal: controller.signal }), {
      code: 'RINGLET_ABORTED',
    });
    await cluster.run(20);
    controller.abort();
    await fixture.settle(ended);
    t.true(cluster.nowMs - startMs < ROUND_TRIP_MS);
  }
});
