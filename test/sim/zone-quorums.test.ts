/** Quorums in a cluster with zones, in virtual time. */
import test from 'ava';
import type { PartitionId } from '../../lib/core/base/address.ts';
import { string } from '../../lib/core/base/codecs.ts';
import { zoneShares } from '../../lib/core/config/local-quorums.ts';
import {
  SimulatedCluster,
  type SimulatedClusterOptions,
} from '../../lib/simulator/model-host/simulated-cluster.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const LATENCY_MS = 40;
const keys = Array.from({ length: 12 }, (_, index) => `k${index}`);

function open(options: SimulatedClusterOptions = {}): SimulatedCluster {
  return SimulatedCluster.open({ nodes: 9, zones: 3, zoneLatencyMs: LATENCY_MS, ...options });
}

function localBucket(cluster: SimulatedCluster, location?: string) {
  return cluster.bucket('notes', { codec: string, location, replication: { local: true } });
}

async function timed(cluster: SimulatedCluster, request: Promise<unknown>): Promise<number> {
  const beganMs = cluster.nowMs;
  await cluster.settle(request);
  return cluster.nowMs - beganMs;
}

function hintCount({ world }: SimulatedCluster): number {
  return world.nodes.reduce((sum, node) => sum + world.node(node).counters.fallbackCount, 0);
}

test('placement gives each zone the number of replicas that local quorums assume', (t) => {
  t.like(zoneShares(6, open().config.nodes), { min: 2, max: 2 });
  for (const [nodes, zones] of [
    [9, 3],
    [10, 3],
    [5, 3],
    [7, 2],
  ]) {
    for (const n of [2, 3, 4, 6, 9]) {
      const { world, config } = open({ nodes, zones, replication: { n } });
      const { counts, max } = zoneShares(n, config.nodes);
      for (const [zone, min] of counts) {
        const found = Array.from(
          world.ring.owners,
          (_, partition) => world.preferenceLists.inRack(partition as PartitionId, n, zone).length,
        );
        t.true(
          Math.min(...found) >= min && Math.max(...found) <= max,
          `${nodes} nodes, n=${n}, ${zone}`,
        );
      }
    }
  }
});

for (const zoneLatencyMs of [LATENCY_MS, 250]) {
  test(`with ${zoneLatencyMs} ms between zones, a healthy cluster stores no hints`, async (t) => {
    const cluster = open({ zoneLatencyMs });
    const notes = cluster.bucket('notes', { codec: string });
    for (const key of keys) t.is(await timed(cluster, notes.put(key, 'text')), 2 * zoneLatencyMs);
    await cluster.runUntilQuiet();
    t.is(hintCount(cluster), 0);
  });
}

test('a slow peer in another zone is healthy again after its link has healed', async (t) => {
  const cluster = open({ zoneLatencyMs: 250 });
  const { world } = cluster;
  const verdict = () => world.node(world.nodes[0]!).detector.healthOf(world.nodes[1]!);
  await cluster.network.link('a', 'b').set({ latencyMs: 100 });
  const notes = cluster.bucket('notes', { codec: string, replication: { n: 9, w: 9 } });
  for (const key of keys) await cluster.settle(notes.put(key, 'text', { coordinator: 'a' }));
  t.is(verdict(), 'slow');
  cluster.heal();
  await cluster.run(20_000);
  t.is(verdict(), 'up');
});

for (const location of ['zone-2', 'b', undefined]) {
  test(`a local quorum incurs no cross-zone latency, with the location ${location}`, async (t) => {
    const cluster = open({ replication: { n: 6 } });
    const notes = localBucket(cluster, location);
    for (const key of keys) {
      await cluster.settle(notes.set(key, key));
      t.is((await cluster.settle(notes.get(key))).value, key);
    }
    t.deepEqual(await cluster.settle(listOf(notes.keys())), keys.toSorted());
    t.true(cluster.nowMs < LATENCY_MS);
    await cluster.run(LATENCY_MS + 20);
    t.deepEqual(
      await cluster.settle(listOf(localBucket(cluster, 'zone-3').keys())),
      keys.toSorted(),
    );
    t.is(hintCount(cluster), 0);
  });
}

test('a named coordinator keeps a local quorum in its zone', async (t) => {
  const cluster = open();
  for (const key of keys) {
    await cluster.settle(localBucket(cluster).put(key, key, { coordinator: 'b' }));
    t.is((await cluster.settle(localBucket(cluster, 'zone-2').get(key))).value, key);
  }
  t.true(cluster.nowMs < LATENCY_MS);
});

test('local quorums work on both sides of a partition, and the zones converge afterward', async (t) => {
  const cluster = open({ replication: { n: 6 } });
  await cluster.network.partition([
    ['a', 'd', 'g'],
    ['b', 'c', 'e', 'f', 'h', 'i'],
  ]);
  for (const zone of ['zone-1', 'zone-2']) {
    t.true((await timed(cluster, localBucket(cluster, zone).set('key', zone))) < LATENCY_MS);
    await cluster.run(5000);
  }
  cluster.heal();
  await cluster.run(5000);
  for (const zone of ['zone-1', 'zone-2', 'zone-3']) {
    const { siblings } = await cluster.settle(localBucket(cluster, zone).get('key'));
    t.deepEqual(siblings.toSorted(), ['zone-1', 'zone-2']);
  }
});

test('other zones never complete a local quorum', async (t) => {
  const cluster = open({ nodes: 6, replication: { n: 6 } });
  const notes = localBucket(cluster);
  await cluster.node('d').pause();
  const options = { coordinator: 'a', timeoutMs: 500 };
  const timeout = { code: 'RINGLET_TIMEOUT', message: /1 of 2/ };
  await t.throwsAsync(cluster.settle(notes.put('key', 'text', options)), timeout);
  await t.throwsAsync(cluster.settle(notes.get('key', { ...options, fanout: 'all' })), timeout);
  await t.throwsAsync(
    cluster.settle(localBucket(cluster, 'a').keys({ timeoutMs: 500 }).next()),
    timeout,
  );
  await cluster.node('d').kill();
  const located = localBucket(cluster, 'zone-1');
  await t.throwsAsync(cluster.settle(located.get('key')), {
    code: 'RINGLET_UNAVAILABLE',
    message: /2 of the key's replica nodes in the local zone/,
  });
  t.is((await cluster.settle(located.get('key', { local: false }))).value, 'text');
  // Without a location, the client uses a zone that has a quorum.
  for (const key of keys) await cluster.settle(notes.set(key, 'text'));
});

test('a session reads its writes from another zone', async (t) => {
  const cluster = open();
  const session = cluster.session();
  await cluster.settle(localBucket(cluster, 'zone-1').put('key', 'text', { session }));
  const remote = localBucket(cluster, 'zone-2');
  t.is((await cluster.settle(remote.get('key'))).value, undefined);
  t.is((await cluster.settle(remote.get('key', { session }))).value, 'text');
});

test("R and W default to a majority of a zone's replicas", (t) => {
  for (const [n, quorum] of [
    [3, 1],
    [4, 1],
    [6, 2],
    [7, 2],
    [9, 2],
  ]) {
    t.like(open({ replication: { n, local: true } }).config.replication, {
      r: quorum,
      w: quorum,
      dw: quorum,
    });
  }
});

test("maps ignore the cluster's local quorums", async (t) => {
  const cluster = open({ replication: { local: true } });
  const map = cluster.map('items');
  await cluster.settle(map.set('key', 1));
  t.true((await timed(cluster, map.set('key', 2))) >= 2 * LATENCY_MS);
  t.throws(() => cluster.map('other', { replication: { local: true } } as never), {
    message: /For local or other quorums, use a bucket/,
  });
});

test('impossible local quorums are rejected with the valid choices', async (t) => {
  const cluster = open({ replication: { n: 6 } });
  const tooLarge = {
    code: 'RINGLET_QUORUM_IMPOSSIBLE',
    message: /w=3 .* zone-1 has 2, zone-2 has 2, zone-3 has 2.*Set `w` to 1 or 2/s,
  };
  t.throws(() => open({ replication: { n: 6, w: 3, local: true } }), tooLarge);
  t.throws(() => cluster.bucket('notes', { replication: { w: 3, local: true } }), tooLarge);
  await t.throwsAsync(localBucket(cluster).put('key', 'text', { w: 3 }), tooLarge);
  t.throws(() => cluster.bucket('notes', { replication: { n: 2, local: true } }), {
    message: /Set `n` to at least 3/,
  });
  t.throws(() => localBucket(SimulatedCluster.open()), {
    code: 'RINGLET_OPTION_INVALID',
    message: /Set `zones`, or omit `local`/,
  });
  t.throws(() => open({ replication: { local: 'yes' as never } }), {
    code: 'RINGLET_OPTION_INVALID',
  });
});
