/** Quorums that follow the ring while a cluster or its zones grow and shrink, in virtual time. */
import { inspect } from 'node:util';
import test from 'ava';
import { string } from '../../lib/core/base/codecs.ts';
import type { ChangeRequest } from '../../lib/core/ring/ring-change.ts';
import {
  SimulatedCluster,
  type SimulatedClusterOptions,
} from '../../lib/simulator/model-host/simulated-cluster.ts';

const keys = Array.from({ length: 16 }, (_, index) => `k${index}`);
const CHANGE_MS = 20_000;

function open(options: SimulatedClusterOptions): SimulatedCluster {
  return SimulatedCluster.open({ seed: 1, partitions: 16, ...options });
}

/** Submits the changes, and runs the cluster for long enough to finish them. */
async function change(cluster: SimulatedCluster, requests: ChangeRequest[]): Promise<void> {
  const changes = requests.map((request, index) => ({ id: index + 1, request }));
  const settings = { timeoutMs: CHANGE_MS, signal: null };
  await cluster.settle(cluster.world.clients[0]!.changeRing(changes, settings));
  await cluster.run(CHANGE_MS);
}

function joins(
  { world }: SimulatedCluster,
  ids: string,
  rack: string | null = null,
): ChangeRequest[] {
  return [...ids].map((id) => {
    const address = world.addNode(id);
    if (rack !== null) world.setZone(address, rack);
    return { type: 'join', member: { address, id, weight: 1, rack } };
  });
}

function leaves({ world }: SimulatedCluster, count: number): ChangeRequest[] {
  return world.nodes.slice(-count).map((address) => ({ type: 'leave', address }));
}

async function countStaleReads(cluster: SimulatedCluster, bucket: Notes): Promise<number> {
  await cluster.network.rule('lag', { kinds: ['ReplicaPut'] }, { type: 'delay', delayMs: 100 });
  let count = 0;
  for (const key of keys) {
    await cluster.settle(bucket.put(key, 'new'));
    for (let read = 0; read < 4; read++) {
      if ((await cluster.settle(bucket.get(key))).value !== 'new') count++;
    }
  }
  return count;
}

type Notes = ReturnType<typeof notesOf>;

function notesOf(cluster: SimulatedCluster, location?: string) {
  return cluster.bucket('notes', { codec: string, location });
}

test('a setMany that began on one node needs a majority after the cluster has grown', async (t) => {
  const cluster = open({ nodes: 1, replication: { n: 3 } });
  const { world } = cluster;
  const requests = joins(cluster, 'bc').map((request, index) => ({ id: index + 1, request }));
  function* entries(): Generator<[string, number]> {
    void world.clients[0]!.changeRing(requests, { timeoutMs: CHANGE_MS, signal: null });
    world.runUntil(world.nowMs + CHANGE_MS);
    t.is(world.ring.members.length, 3);
    world.applyNetwork({ type: 'partition', groups: world.nodes.map((node) => [node]) });
    yield ['last', 1];
  }
  const map = cluster.map<number>('items');
  await cluster.settle(map.set('last', 0));
  await t.throwsAsync(cluster.settle(map.setMany(entries())), { name: 'RingletError' });
});

test('during growth, a map write needs a majority of each ring, and no more', async (t) => {
  const cluster = open({ nodes: 1, replication: { n: 3 } });
  const { world } = cluster;
  const map = cluster.map<number>('items');
  const requests = joins(cluster, 'bc');
  const [a, b, c] = world.nodes;
  world.node(c!).fill.isPaused = true;
  await change(cluster, requests);
  t.false(world.isRingSettled);
  world.applyNetwork({ type: 'partition', groups: [[a!, b!], [c!]] });
  await cluster.settle(map.set('key', 1));
  world.applyNetwork({ type: 'partition', groups: [[a!], [b!, c!]] });
  await t.throwsAsync(cluster.settle(map.set('key', 2)), { name: 'RingletError' });
});

test('a scan continues after the cluster has shrunk below its old majority [slow]', async (t) => {
  const cluster = open({ nodes: 5, replication: { n: 5 } });
  const map = cluster.map<number>('items');
  const count = 3000;
  await cluster.settle(map.setMany(Array.from({ length: count }, (_, n) => [`k${n}`, n] as const)));
  const scan = map.keys()[Symbol.asyncIterator]();
  await cluster.settle(scan.next());
  await change(cluster, leaves(cluster, 3));
  t.is(cluster.world.ring.members.length, 2);
  let listedCount = 1;
  while (!(await cluster.settle(scan.next())).done) listedCount++;
  t.is(listedCount, count);
});

test('a node that leaves without a replacement first syncs the remaining replicas [slow]', async (t) => {
  for (const n of [3, 5]) {
    const cluster = open({ nodes: 5, replication: { n } });
    const { world } = cluster;
    for (const key of keys) await cluster.settle(notesOf(cluster).put(key, 'old'));
    await cluster.network.rule('no-sync', { kinds: ['SyncRoots'] }, { type: 'drop' });
    await change(cluster, leaves(cluster, 2));
    t.is(world.node(world.nodes[4]!).fill.hasAll(), n === 3);
    cluster.heal();
    await cluster.run(3 * CHANGE_MS);
    t.is(world.ring.members.length, 3);
  }
});

for (const location of ['zone-1', undefined]) {
  test(`default local quorums overlap after the zones have grown (location: ${location})`, async (t) => {
    const cluster = open({ nodes: 2, zones: 2, replication: { n: 6, local: true } });
    const notes = notesOf(cluster, location);
    await change(cluster, [...joins(cluster, 'cd', 'zone-1'), ...joins(cluster, 'ef', 'zone-2')]);
    t.is(await countStaleReads(cluster, notes), 0);
    t.regex(inspect(notes), /R=2 W=2 local/);
  });
}

test('default local quorums stay available after the zones have shrunk', async (t) => {
  const cluster = open({ nodes: 6, zones: 2, replication: { n: 6, local: true } });
  const notes = notesOf(cluster, 'zone-1');
  await change(cluster, leaves(cluster, 4));
  t.is(await countStaleReads(cluster, notes), 0);
});

test('default local quorums overlap in zones of different sizes', async (t) => {
  const cluster = open({ nodes: 3, zones: 2, replication: { local: true } });
  t.is(await countStaleReads(cluster, notesOf(cluster, 'zone-1')), 0);
});

test('the default R and W rise to 2 when a single node is joined by others', async (t) => {
  const cluster = open({ nodes: 1, replication: { n: 3 } });
  const notes = notesOf(cluster);
  const explicit = cluster.bucket('fast', { replication: { w: 1 } });
  await change(cluster, joins(cluster, 'bc'));
  t.is(await countStaleReads(cluster, notes), 0);
  t.regex(inspect(explicit), /R=2 W=1/);
});
