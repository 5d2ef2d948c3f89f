/** Tests that pages which span several partitions are complete, whether a client or a node merges them. */
import test from 'ava';
import { Prng } from '../../lib/core/base/prng.ts';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import { partitionGroups } from '../../lib/core/scan/partition-groups.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';
import { seed } from '../helpers/runner/seed.ts';

const NEVER_MS = 1_000_000;
const keys = Array.from({ length: 320 }, (_, index) => `k${1000 + index}`);

async function open(nodes: number, readsDirectly: boolean) {
  const background = { collectMs: NEVER_MS, antiEntropyMs: NEVER_MS };
  const fixture = new VirtualFixture({ seed, nodes, partitions: 32, background, readsDirectly });
  const { cluster, bucket } = fixture;
  await cluster.run(5000);
  await cluster.settle(Promise.all(keys.map((key) => bucket.put(key, key))));
  await cluster.run(1000);
  const list = (options: Parameters<typeof bucket.keys>[0]) =>
    cluster.settle(listOf(bucket.keys(options)));
  return { fixture, cluster, bucket, world: fixture.world, list };
}

for (const [merger, readsDirectly] of [
  ['client', true],
  ['coordinator', false],
] as const) {
  test(`a ${merger} lists every key although each one is missing on one replica`, async (t) => {
    t.log(`seed ${seed}`);
    const random = new Prng(seed);
    const { fixture, world, list } = await open(5, readsDirectly);
    for (const name of keys) {
      const { partition, key } = fixture.locate(name);
      const replicas = fixture.nodes.filter((node) => fixture.recordAt(node, name) !== null);
      world.store(random.pick(replicas)).remove(partition, key);
    }
    t.deepEqual(await list({}), keys);
    t.deepEqual(await list({ reverse: true }), keys.toReversed());
    for (let round = 0; round < 20; round++) {
      const [start, limit] = [random.int(keys.length), 1 + random.int(30)];
      t.deepEqual(await list({ gte: keys[start], limit }), keys.slice(start, start + limit));
    }
  });

  test(`a ${merger} does not list a stale value whose tombstone another replica has skipped`, async (t) => {
    const { fixture, cluster, bucket, world, list } = await open(3, readsDirectly);
    const { partition, key } = fixture.locate(keys[0]!);
    const stale = fixture.recordAt(fixture.nodes[0]!, keys[0]!)!;
    await cluster.settle(Promise.all(keys.slice(0, 100).map((name) => bucket.delete(name))));
    await cluster.run(1000);
    world.store(fixture.nodes[0]!).put(partition, key, stale);
    t.deepEqual(await list({ limit: 3, r: 3 }), keys.slice(100, 103));
  });

  test(`a ${merger} reads a page with fewer requests than there are partitions`, async (t) => {
    const { fixture, world, list } = await open(5, readsDirectly);
    fixture.forget();
    t.deepEqual(await list({ limit: 3 }), keys.slice(0, 3));
    const groupCount = partitionGroups(world.ring, { n: 3 }).length;
    t.true(fixture.sentOf('ClientScan').length <= (readsDirectly ? 5 : groupCount));
    t.is(fixture.sentOf('ReplicaScan').length, readsDirectly ? 0 : groupCount);
  });
}

test('a client does not merge pages from different GC epochs', async (t) => {
  const { fixture, world, list } = await open(3, true);
  const node = fixture.nodes[0]!;
  const { partition } = fixture.locate(keys[0]!);
  world.node(node).replica.observeEpoch(world.cell(node), partition, 7);
  fixture.forget();
  t.deepEqual(await list({ limit: 3, r: 3 }), keys.slice(0, 3));
  t.true(fixture.sentOf('ReplicaScan').length > 0);
});

test('a listing is complete if a ring change has separated the partitions of a request', async (t) => {
  const { fixture, world, list } = await open(3, false);
  const first = fixture.nodes[0]!;
  for (const [index, id] of ['d', 'e', 'f'].entries()) {
    const member = { address: world.addNode(id), id, weight: 1, rack: null };
    world.node(first).gossip.add(world.cell(first), 1 + index, { type: 'join', member });
  }
  world.runUntil(world.nowMs + 30_000);
  fixture.forget();
  t.deepEqual(await list({}), keys);
  t.true(
    fixture.sent.some(
      ({ message }) => message.kind === MessageKind.ClientScanReply && message.mustSplit,
    ),
  );
});

test('a group of partitions that is split late keeps the deadline of its page', async (t) => {
  const background = { antiEntropyMs: NEVER_MS };
  const fixture = new VirtualFixture({ seed, nodes: 3, partitions: 8, background });
  const { cluster, world, bucket } = fixture;
  await cluster.run(5000);
  for (const node of fixture.nodes) world.node(node).metadata.isBehindIn = () => true;
  for (const id of cluster.nodeIds) cluster.node(id).pause();
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 350 } });
  fixture.forget();
  const beganMs = cluster.nowMs;
  const failed = t.throwsAsync(listOf(bucket.keys({ timeoutMs: 1000 })));
  await cluster.run(750);
  for (const id of cluster.nodeIds) cluster.node(id).resume();
  await fixture.settle(failed);
  t.true(fixture.sentOf('ClientScan').length > 8);
  t.true(cluster.nowMs - beganMs <= 1020, `seed ${seed}: ${cluster.nowMs - beganMs} ms`);
});
