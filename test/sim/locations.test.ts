/** Tests clients with a location under network partitions and node failures, in virtual time. */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import { type RingletError, string } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';

const ZONES = [
  ['a', 'd', 'g'],
  ['b', 'e', 'h'],
  ['c', 'f', 'i'],
] as const;
const [ZONE_1] = ZONES;
const LATENCY_MS = 40;
const KEYS = Array.from({ length: 12 }, (_, index) => `k${index}`);
const REJECTED = 'RINGLET_UNAVAILABLE definite';

const increment = (count = 0) => count + 1;
const describe = ({ code, definite }: RingletError) =>
  `${code} ${definite ? 'definite' : 'indefinite'}`;

async function open(seed = 1) {
  const cluster = SimulatedCluster.open({
    seed,
    nodes: 9,
    zones: 3,
    links: { latencyMs: LATENCY_MS },
  });
  const mapAt = (location: string | null) => cluster.map<number>('m', { location });
  const bucketAt = (location: string) => cluster.bucket('b', { codec: string, location });
  /** Returns the distinct outcomes of some requests. */
  const outcomesOf = async (calls: readonly Promise<unknown>[]) => [
    ...new Set(
      await cluster.settle(Promise.all(calls.map((call) => call.then(() => 'ok', describe)))),
    ),
  ];
  await cluster.settle(mapAt(null).setMany(KEYS.map((key) => [key, 0])));
  await cluster.run(1000);
  return { cluster, mapAt, bucketAt, outcomesOf };
}

test('network partition: every map request on the minority side fails immediately with a definite error', async (t) => {
  const { cluster, mapAt, outcomesOf } = await open();
  for (const map of [mapAt('zone-1'), mapAt('d')]) {
    const requests = () => [
      map.get('k0'),
      map.get('k0', { copy: 'any' }),
      map.get('k0', { copy: 'oldest' }),
      map.getMany(KEYS),
      map.set('k0', 1),
      map.setMany([['k1', 1]]),
      map.add('k0', 1),
      map.update('k2', increment),
      map.delete('gone'),
      map.clear({ prefix: 'gone' }),
      map.count(),
      map.page({ limit: 2 }),
      map.indexNames(),
      map.entries().next(),
      map.entries({ copy: 'any' }).next(),
      cluster.transaction(
        [
          [map, 'k3'],
          [map, 'k4'],
        ],
        (values) => [increment(values[0]), 1],
      ),
    ];
    t.deepEqual(await outcomesOf(requests()), ['ok']);
    await cluster.network.partition([ZONE_1]);
    const startMs = cluster.nowMs;
    t.deepEqual(await outcomesOf(requests()), [REJECTED]);
    t.is(cluster.nowMs, startMs);
    await cluster.network.heal();
  }
});

test('requests succeed as soon as the partition heals', async (t) => {
  for (const durationMs of [100, 700, 1500, 10_000]) {
    const { cluster, mapAt, bucketAt, outcomesOf } = await open(durationMs);
    await cluster.network.partition([ZONE_1]);
    await outcomesOf(KEYS.map((key) => bucketAt('zone-1').put(key, 'x')));
    await cluster.run(durationMs);
    await cluster.network.heal();
    const map = mapAt('zone-1');
    const calls = KEYS.flatMap((key) => [
      map.get(key),
      map.update(key, increment),
      bucketAt('a').put(key, 'y', { strict: true }),
    ]);
    t.deepEqual(await outcomesOf([...calls, map.count()]), ['ok'], `after ${durationMs} ms`);
  }
});

test('network partition: bucket writes succeed on both sides and become siblings', async (t) => {
  for (const location of ['zone-1', 'a']) {
    const { cluster, bucketAt, outcomesOf } = await open();
    const [minority, majority] = [bucketAt(location), bucketAt('zone-2')];
    const valuesAt = async (bucket: typeof minority, r = 2) => {
      const entries = await cluster.settle(bucket.getMany(KEYS, { r }));
      return [...new Set(entries.map(({ siblings }) => siblings.toSorted().join()))];
    };
    await cluster.network.partition([ZONE_1]);
    const writes = KEYS.flatMap((key) => [minority.set(key, 'x'), majority.set(key, 'y')]);
    t.deepEqual(await outcomesOf(writes), ['ok']);
    t.deepEqual(await valuesAt(minority), ['x']);
    t.deepEqual(await valuesAt(majority), ['y']);
    t.deepEqual(await outcomesOf([minority.put('k0', 'z', { strict: true })]), [REJECTED]);
    await cluster.network.heal();
    await cluster.run(10_000);
    t.deepEqual(await valuesAt(minority, 3), ['x,y']);
  }
});

test('network partition: an in-flight write from the minority side does not block the majority side', async (t) => {
  const { cluster, mapAt, outcomesOf } = await open();
  const inFlight = mapAt('zone-1').set('k0', 1);
  await cluster.run(LATENCY_MS / 2);
  await cluster.network.partition([ZONE_1]);
  const startMs = cluster.nowMs;
  const rejected = KEYS.map(() => mapAt('zone-1').update('k0', increment));
  const accepted = KEYS.map((_, index) => mapAt(`zone-${2 + (index % 2)}`).update('k0', increment));
  t.deepEqual(await outcomesOf(rejected), [REJECTED]);
  t.deepEqual(await outcomesOf([inFlight, ...accepted.slice(0, 1)]), ['ok']);
  t.deepEqual(await outcomesOf(accepted), ['ok']);
  // One round trip completes the write in flight, and one stores the batched updates.
  t.true(cluster.nowMs - startMs < 5 * LATENCY_MS, `took ${cluster.nowMs - startMs} ms`);
  t.is(await cluster.settle(mapAt('zone-3').get('k0')), 1 + KEYS.length);
});

test('failover: a client switches to other nodes in its zone, but never to another zone', async (t) => {
  const { cluster, mapAt, bucketAt, outcomesOf } = await open();
  const [map, bucket] = [mapAt('zone-1'), bucketAt('zone-1')];
  const requests = () =>
    KEYS.flatMap((key) => [map.update(key, increment), map.get(key), bucket.set(key, 'x')]);
  await cluster.node('a').pause();
  t.deepEqual(await outcomesOf(requests()), ['ok']);
  await cluster.node('a').kill();
  await cluster.node('d').kill();
  t.deepEqual(await outcomesOf([...requests(), map.count()]), ['ok']);
  await cluster.node('g').kill();
  t.deepEqual(await outcomesOf(requests()), [REJECTED]);
  await t.throwsAsync(cluster.settle(map.get('k0')), {
    message: /no node is up at the client's location "zone-1"/,
  });
  t.is(await cluster.settle(mapAt(null).get('k0')), 2);
});

test("a client located at a node incurs the latency of that node's links for every key", async (t) => {
  const { cluster, mapAt, bucketAt } = await open();
  for (const id of cluster.nodeIds.slice(1))
    await cluster.network.link('a', id).set({ latencyMs: 200 });
  for (const key of KEYS) {
    for (const request of [
      () => mapAt('a').set(key, 1),
      () => mapAt('a').get(key),
      () => bucketAt('a').put(key, 'x'.repeat(2000)),
    ]) {
      const startMs = cluster.nowMs;
      await cluster.settle<unknown>(request());
      t.true(cluster.nowMs - startMs >= 200, `${key} took ${cluster.nowMs - startMs} ms`);
    }
  }
  t.is((await cluster.settle(bucketAt('a').page({ limit: 5 }))).items.length, 5);
});

test("one-way link failures and 100% message loss isolate a client's location like a partition", async (t) => {
  const { cluster, mapAt, outcomesOf } = await open();
  const others = cluster.nodeIds.slice(1);
  await cluster.network.block(others, ['a']);
  for (const id of others.slice(1)) await cluster.network.link('b', id).set({ loss: 1 });
  t.deepEqual(
    await outcomesOf(KEYS.flatMap((key) => [mapAt('a').set(key, 1), mapAt('b').set(key, 1)])),
    [REJECTED],
  );
});

test('linearizability: a counter stays linearizable while random zones are partitioned', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { cluster, mapAt } = await open(seed);
    const random = new Prng(seed);
    const results: number[] = [];
    const errors = new Set<string>();
    let [latest, isRunning] = [0, true];
    const sessions = ['zone-1', 'zone-2', 'zone-3', 'a', 'e'].map(async (location) => {
      const map = mapAt(location);
      while (isRunning) {
        const [before, isWrite] = [latest, random.chance(0.5)];
        const value = await (isWrite ? map.update('k0', increment) : map.get('k0')).catch(
          (error) => void errors.add(describe(error)),
        );
        if (value !== undefined) {
          t.true(value >= before + Number(isWrite), `seed ${seed}`);
          latest = Math.max(latest, value);
          if (isWrite) results.push(value);
        }
        await cluster.sleep(1 + random.int(100));
      }
    });
    for (let round = 0; round < 10; round++) {
      await cluster.network.partition(random.chance(0.3) ? [] : [random.pick(ZONES)]);
      await cluster.run(random.int(2000));
    }
    isRunning = false;
    await cluster.settle(Promise.all(sessions));
    t.deepEqual([...errors], [REJECTED], `seed ${seed}`);
    t.true(latest > 20);
    t.deepEqual(
      results.toSorted((a, b) => a - b),
      Array.from({ length: latest }, (_, index) => index + 1),
    );
  }
});

test('an invalid location is rejected with a list of the valid ones', async (t) => {
  const { cluster, mapAt, bucketAt } = await open();
  const message = /Unknown location "zone-4".*zone-1, zone-2, zone-3.*a, b, c/s;
  t.throws(() => mapAt('zone-4'), { code: 'RINGLET_OPTION_INVALID', message });
  t.throws(() => bucketAt('zone-4'), { message });
  t.throws(() => mapAt(1 as never), { message: /a zone name, a node ID or null/ });
  t.throws(() => SimulatedCluster.open({ location: 'zone-1' }), { message: /has no zones/ });
  await t.throwsAsync(
    cluster.transaction([
      [mapAt('a'), 'x'],
      [mapAt(null), 'y'],
    ]),
    { message: /different locations/ },
  );
});
