/** Batched gets: how many requests they take, and when they leave a key to a coordinator. */
import test from 'ava';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import { VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import { listOf } from '../helpers/runner/list-of.ts';

const NEVER_MS = 1_000_000;

async function open(values: readonly string[] = []) {
  const background = { collectMs: NEVER_MS, antiEntropyMs: NEVER_MS };
  const options = { nodes: 3, partitions: 8, readsDirectly: true, readCache: false };
  const fixture = new VirtualFixture({ seed: 1, background, ...options });
  const { cluster, bucket, world } = fixture;
  const keys = values.map((_, index) => `k${index}`);
  await cluster.run(5000);
  await cluster.settle(Promise.all(keys.map((key, index) => bucket.put(key, values[index]!))));
  await cluster.run(1000);
  fixture.forget();
  const read = async (wanted = keys) =>
    (await cluster.settle(bucket.getMany(wanted))).map(({ value }) => value);
  return { fixture, cluster, bucket, world, keys, read };
}

const numbers = Array.from({ length: 30 }, (_, index) => `${index}`);

test('getMany and index queries send one request to each node of a quorum', async (t) => {
  const { fixture, cluster, keys, read } = await open(numbers);
  const map = cluster.map<{ rank: number }>('m', { indexes: { byRank: 'rank' } });
  const items = keys.map((_, rank) => ({ rank }));
  await cluster.settle(map.setMany(keys.map((key, rank) => [key, { rank }] as const)));
  // The first query of a map reads one item ahead of the others, to learn how large they are.
  await cluster.settle(map.count({ index: 'byRank' }));
  await cluster.run(1000);
  for (const [request, expected] of [
    [() => read(['absent', ...keys]), [undefined, ...numbers]],
    [() => cluster.settle(map.getMany(['absent', ...keys])), [undefined, ...items]],
    [() => cluster.settle(listOf(map.values({ index: 'byRank' }))), items],
  ] as const) {
    fixture.forget();
    t.deepEqual(await request(), expected);
    t.is(fixture.sentOf('BatchGet').length, 2);
    t.is(fixture.sentOf('ClientGet').length, 0);
  }
});

test('a large getMany spreads its keys over all nodes', async (t) => {
  const { fixture, read } = await open();
  await read(Array.from({ length: 60 }, (_, index) => `k${index}`));
  t.is(fixture.sentOf('BatchGet').length, 3);
});

test('replies are limited in size, and each value is sent once', async (t) => {
  const values = [...numbers.map((text) => text.padEnd(20_000, '.')), 'x'.repeat(200_000)];
  const { fixture, read } = await open(values);
  t.deepEqual(await read(), values);
  const valueCounts = fixture.sent.map(({ message }) =>
    message.kind === MessageKind.BatchGetReply
      ? message.results.filter((result) => result !== null && result.length > 20_000).length
      : 0,
  );
  t.is(Math.max(...valueCounts), 4);
  t.is(
    valueCounts.reduce((sum, count) => sum + count),
    numbers.length,
  );
  t.is(fixture.sentOf('ClientGet').length, 1);
});

test('only the keys with a stale or missing replica need a coordinator', async (t) => {
  const { fixture, cluster, bucket, world, keys, read } = await open(numbers);
  for (const [index, name] of keys.slice(0, 4).entries()) {
    const node = fixture.replicasOf(name).toSorted()[index % 2]!;
    const old = fixture.recordAt(node, name)!;
    await cluster.settle(bucket.set(name, 'new'));
    await cluster.run(200);
    const { partition, key } = fixture.locate(name);
    if (index < 2) world.store(node).put(partition, key, old);
    else world.store(node).remove(partition, key);
  }
  fixture.forget();
  t.deepEqual(await read(), ['new', 'new', 'new', 'new', ...numbers.slice(4)]);
  t.is(fixture.sentOf('ClientGet').length, 4);
});

test('two nodes that have lost a key do not make it look absent', async (t) => {
  const { fixture, world, read } = await open(['lost']);
  const { partition, key } = fixture.locate('k0');
  for (const node of fixture.replicasOf('k0').toSorted().slice(0, 2)) {
    world.store(node).remove(partition, key);
    world.node(node).metadata.gaps.addKey(partition, key, null);
  }
  await t.throwsAsync(read(), { code: 'RINGLET_RECORD_CORRUPT' });
  t.is(fixture.sentOf('BatchGet').length, 2);
});

for (const fault of ['pause', 'crash'] as const) {
  test(`a ${fault} of a node during getMany delays it only briefly`, async (t) => {
    const { cluster, world, read } = await open(numbers);
    const beganMs = cluster.nowMs;
    const reading = read();
    cluster.node('a')[fault]();
    t.deepEqual(await reading, numbers);
    t.true(cluster.nowMs - beganMs < (fault === 'crash' ? 100 : 1000));
    t.is(world.clients[0]!.pendingCount, 0);
  });
}

test('an abort or a close fails the batched gets in flight', async (t) => {
  const { fixture, bucket, world, keys } = await open(numbers);
  const controller = new AbortController();
  const aborted = bucket.getMany(keys.slice(0, 3), { signal: controller.signal });
  controller.abort();
  t.is((await fixture.errorOf(aborted)).code, 'RINGLET_ABORTED');
  const interrupted = bucket.getMany(keys);
  world.clients[0]!.close();
  t.is((await fixture.errorOf(interrupted)).code, 'RINGLET_INTERRUPTED');
});

test('an aborted getMany does not wait for silent nodes', async (t) => {
  const { fixture, cluster, bucket, keys } = await open(['value']);
  const controller = new AbortController();
  const beganMs = cluster.nowMs;
  const aborted = bucket.getMany(keys, { signal: controller.signal });
  for (const id of ['a', 'b', 'c']) cluster.node(id).pause();
  controller.abort();
  t.is((await fixture.errorOf(aborted)).code, 'RINGLET_ABORTED');
  t.true(cluster.nowMs - beganMs < 50);
});
