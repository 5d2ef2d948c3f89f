/** Tests buckets on the sides of a network partition in a large cluster, in virtual time. */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import { DISK_PREFIX } from '../../lib/core/ring/disks.ts';
import { string } from '../../lib/index.ts';
import { World } from '../../lib/simulator/model-host/world/world.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { checkWritableSides } from '../simulator/swarm/writable-sides.ts';

/** These nodes are not neighbors of each other. */
const SIDE = ['a', 'p', 'n30'];
const NODE_COUNT = 60;

async function open(options: Parameters<typeof SimulatedCluster.open>[0] = {}) {
  const cluster = SimulatedCluster.open({ seed: 1, nodes: NODE_COUNT, ...options });
  const bucket = (location: string | null = null) =>
    cluster.bucket('carts', { codec: string, location });
  let keyCount = 0;
  /** Updates a new key, and returns the duration. */
  const update = async (location: string) => {
    const beganMs = cluster.nowMs;
    await bucket(location).update(`k${keyCount++}`, () => 'book');
    return cluster.nowMs - beganMs;
  };
  /** Runs four concurrent updates through each node, and returns the longest duration. */
  const slowestMs = async (side: readonly string[]) =>
    Math.max(...(await cluster.settle(Promise.all([side, side, side, side].flat().map(update)))));
  const except = (side: readonly string[]) => cluster.nodeIds.filter((id) => !side.includes(id));
  const believers = () =>
    cluster.world.nodes
      .filter((node) => !cluster.world.node(node).detector.unreachable.isEmpty)
      .map((node) => cluster.world.nameOf(node));
  const surveys = { count: 0 };
  await cluster.network.observe({ kinds: ['Survey'] }, () => surveys.count++);
  await cluster.run(1000);
  return { cluster, bucket, slowestMs, except, believers, surveys };
}

for (const [nodes, sideCount, tier] of [
  [10, 3, ''],
  [120, 4, ''],
  [120, 60, ''],
  [400, 3, ' [slow]'],
  [260, 130, ' [slow]'],
] as const) {
  test(`both sides are writable if ${sideCount} of ${nodes} nodes are isolated${tier}`, (t) => {
    const seed = nodes + sideCount;
    const world = new World({ seed, nodes, syncMs: 0 });
    const problems: string[] = [];
    world.runUntil(1000);
    const report = (_: string, message: string) => void problems.push(message);
    const isOver = () => problems.length > 0;
    checkWritableSides({ world, random: new Prng(seed), report, isOver }, sideCount);
    t.deepEqual([...problems, ...world.failures], [], `seed ${seed}`);
  });
}

test('one write teaches the whole side, and all writes survive the partition', async (t) => {
  const { cluster, bucket, slowestMs } = await open();
  await cluster.network.partition([SIDE]);
  await slowestMs(['a']);
  t.is(await slowestMs(SIDE), 0);
  await cluster.network.heal();
  await cluster.run(5000);
  const keys = Array.from({ length: 16 }, (_, index) => `k${index}`);
  const reads = keys.map((key) => bucket().get(key, { strict: true }));
  for (const { value } of await cluster.settle(Promise.all(reads))) t.is(value, 'book');
});

for (const direction of ['from', 'to']) {
  test(`a side is writable if only the messages ${direction} it are lost`, async (t) => {
    const { cluster, slowestMs, except } = await open();
    if (direction === 'from') await cluster.network.block(SIDE, except(SIDE));
    else await cluster.network.block(except(SIDE), SIDE);
    await slowestMs(SIDE);
    t.is(await slowestMs(SIDE), 0);
  });
}

test('a side across zones is as fast as the healthy cluster', async (t) => {
  const { cluster, slowestMs } = await open({ zones: 4, zoneLatencyMs: 100 });
  const healthyMs = await slowestMs(SIDE);
  await cluster.network.partition([SIDE]);
  await slowestMs(SIDE);
  t.true((await slowestMs(SIDE)) <= healthyMs);
});

test('a side on one of several disks waits for the other disks only once', async (t) => {
  const nodes = Array.from({ length: NODE_COUNT }, (_, index) => ({
    id: `n${index}`,
    rack: `${DISK_PREFIX}${index % 3}`,
  }));
  const { cluster, slowestMs } = await open({ nodes });
  const side = ['n0', 'n30'];
  await cluster.network.partition([side]);
  await slowestMs(side);
  await cluster.run(1500);
  t.is(await slowestMs(side), 0);
});

test('a node finds its new side when the partition changes', async (t) => {
  const { cluster, slowestMs } = await open();
  for (const other of ['p', 'n30', 'n45', 'p']) {
    await cluster.network.partition([['a', other]]);
    await slowestMs(['a']);
    await cluster.run(3000);
    t.is(await slowestMs(['a', other]), 0, other);
  }
});

test('a node with faulty links does not mislead a healthy one', async (t) => {
  const { cluster, except, believers } = await open();
  await cluster.network.block(['a'], except(['a', 'p']));
  const pending = cluster.bucket('carts', { codec: string, location: 'a' }).get('k0');
  await cluster.run(1);
  // The healthy node would soon correct a wrong belief, so it is checked after every step.
  const seen = new Set<string>();
  cluster.world.runUntil(cluster.nowMs + 3000, () => {
    for (const id of believers()) seen.add(id);
    return false;
  });
  await cluster.settle(pending);
  t.true(seen.has('a'));
  t.false(seen.has('p'));
});

test('idle nodes learn at once that the partition has ended', async (t) => {
  const { cluster, slowestMs, believers } = await open();
  const side = cluster.nodeIds.slice(0, NODE_COUNT / 2);
  await cluster.network.partition([side]);
  await slowestMs(side);
  // Idle nodes poll at full seconds, so they have just done so.
  await cluster.run(14_050 - (cluster.wallMs % 1000));
  t.is(believers().length, NODE_COUNT);
  await cluster.network.heal();
  await cluster.run(500);
  t.deepEqual(believers(), []);
});

test('a healthy cluster runs no survey, and a side runs few although all of its nodes need one', async (t) => {
  const { cluster, slowestMs, except, surveys } = await open({ nodes: 120 });
  const side = cluster.nodeIds.filter((_, index) => index % 2 === 0);
  await slowestMs(cluster.nodeIds);
  await cluster.run(10_000);
  t.is(surveys.count, 0);
  await cluster.network.partition([side]);
  await slowestMs([...side, ...except(side)]);
  await cluster.run(3000);
  t.true(surveys.count > 0 && surveys.count < 40 * 120, `${surveys.count} messages`);
});

test('a very large cluster runs no survey while no request needs one [slow]', async (t) => {
  const { cluster, surveys } = await open({ nodes: 260 });
  await cluster.node('p').pause();
  await cluster.run(12_000);
  t.is(surveys.count, 0);
});
