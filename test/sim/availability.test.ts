/**
 * Tests that every kind of call succeeds promptly if it starts just as a minority of its replica
 * nodes fails. The seeds of the simulator check single requests in more topologies (I28).
 */
import test from 'ava';
import { json } from '../../lib/index.ts';
import { drawPlan } from '../../lib/simulator/model-host/plan/draw-plan.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { seed } from '../helpers/runner/seed.ts';
import { checkAvailability } from '../simulator/swarm/availability/availability.ts';

const keys = Array.from({ length: 12 }, (_, index) => `k${index}`);

const faults = {
  dead: (cluster: SimulatedCluster, ids: string[]) => ids.map((id) => cluster.node(id).kill()),
  frozen: (cluster: SimulatedCluster, ids: string[]) => ids.map((id) => cluster.node(id).pause()),
  'cut off': (cluster: SimulatedCluster, ids: string[]) => [cluster.network.partition([ids])],
};

async function open(n: number, requestTimeoutMs = 5000) {
  const majority = Math.floor(n / 2) + 1;
  const replication = { n, r: majority, w: majority };
  const options = { seed, nodes: n, partitions: 8, replication, requestTimeoutMs };
  const cluster = SimulatedCluster.open(options);
  const map = cluster.map<{ v: number }>('m', { indexes: { v: 'v' } });
  const bucket = cluster.bucket('b', { codec: json<number>() });
  await cluster.settle(map.setMany(keys.map((key) => [key, { v: 1 }])));
  await cluster.settle(Promise.all(keys.map((key) => bucket.put(key, 1))));
  await cluster.run(200);
  return { cluster, map, bucket, minority: cluster.nodeIds.slice(0, n - majority) };
}

const eachKey = (call: (key: string) => Promise<unknown>) => Promise.all(keys.map(call));

const calls: Record<string, (opened: Awaited<ReturnType<typeof open>>) => Promise<unknown>> = {
  getMany: ({ map }) => map.getMany(keys),
  'get from any replica': ({ map }) => eachKey((key) => map.get(key, { copy: 'any' })),
  setMany: ({ map }) => map.setMany(keys.map((key) => [key, { v: 2 }])),
  update: ({ map }) => eachKey((key) => map.update(key, () => ({ v: 2 }))),
  entries: ({ map }) => listOf(map.entries()),
  range: ({ map }) => listOf(map.entries({ gte: 'k3', limit: 3 })),
  'index query': ({ map }) => listOf(map.entries({ index: 'v' })),
  count: ({ map }) => map.count(),
  clear: ({ map }) => map.clear(),
  'bucket get': ({ bucket }) => eachKey((key) => bucket.get(key)),
  'bucket update': ({ bucket }) => eachKey((key) => bucket.update(key, () => 2)),
  'bucket delete': ({ bucket }) => eachKey((key) => bucket.delete(key)),
};

for (const n of [3, 5, 6, 7]) {
  for (const [fault, inject] of Object.entries(faults)) {
    test(`with N=${n}, calls succeed promptly although a minority is ${fault}${n === 7 ? '' : ' [slow]'}`, async (t) => {
      for (const [name, call] of Object.entries(calls)) {
        const opened = await open(n);
        const { cluster, minority } = opened;
        await cluster.settle(Promise.all(inject(cluster, minority)));
        const beganMs = cluster.nowMs;
        await t.notThrowsAsync(cluster.settle(call(opened)), `${name}, seed ${seed}`);
        const tookMs = cluster.nowMs - beganMs;
        t.true(tookMs < 2500, `${name} took ${tookMs} ms, seed ${seed}`);
      }
    });
  }
}

test('a short timeout leaves a write time to pass three frozen coordinators', async (t) => {
  const { cluster, bucket } = await open(7, 600);
  faults.frozen(cluster, cluster.preferenceList(bucket, 'k0').slice(0, 3));
  await t.notThrowsAsync(cluster.settle(bucket.set('k0', 2)));
});

test('a read succeeds right after a network partition has healed', async (t) => {
  const { cluster, map } = await open(3);
  await cluster.network.partition([['a'], ['b'], ['c']]);
  await cluster.run(10_000);
  await t.throwsAsync(cluster.settle(map.get('absent')), { code: 'RINGLET_UNAVAILABLE' });
  await cluster.network.heal();
  t.is(await cluster.settle(map.get('absent')), undefined);
});

test('requests with a responsive quorum succeed during random outages [slow]', (t) => {
  const problems: string[] = [];
  for (let next = seed; next < seed + 100; next++) {
    const report = (_checker: string, message: string) => problems.push(`seed ${next}: ${message}`);
    checkAvailability({ plan: drawPlan(next), report, sometimes: () => {} });
  }
  t.deepEqual(problems, []);
});
