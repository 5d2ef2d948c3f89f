/** Requests continue on another node when their coordinator stops or freezes, and take effect once. */
import test from 'ava';
import { Counters } from '../../../lib/buckets/counters.ts';
import { rejectionOfRequest } from '../../../lib/core/protocol/rejections.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import { DirectWriteClient } from '../../helpers/protocol/direct-write-client.ts';

const keys = Array.from({ length: 30 }, (_, index) => `k${index}`);

async function open(lastWriterWins = false): Promise<VirtualFixture> {
  const fixture = new VirtualFixture({ seed: 1, nodes: 3, threads: 2, syncMs: 1, lastWriterWins });
  await fixture.putEverywhere('k', 'old');
  return fixture;
}

for (const fault of ['crash', 'pause'] as const) {
  test(`failover: reads in flight survive a ${fault} of their coordinator, even with a short timeout`, async (t) => {
    const fixture = await open();
    const options = { timeoutMs: 300 };
    const reads = Promise.all(keys.map(() => fixture.bucket.get('k', options)));
    fixture.world[fault](fixture.lastCoordinator('ClientGet'));
    for (const { value } of await fixture.settle(reads)) t.is(value, 'old');
  });

  test(`failover: each counter increment is applied exactly once across a coordinator ${fault}`, async (t) => {
    const fixture = await open();
    const counters = new Counters(fixture.cluster, 'c');
    const added = Promise.all(keys.map((key) => counters.add(key)));
    await fixture.cluster.run(0.1);
    fixture.world[fault](fixture.lastCoordinator('ClientPut'));
    await fixture.settle(added);
    fixture.cluster.heal();
    await fixture.cluster.run(5000);
    for (const key of keys) t.is(await fixture.settle(counters.get(key)), 1);
  });
}

test('reads in flight wait for the restart of a thread that has most of their replicas', async (t) => {
  const fixture = await open();
  const reads = Promise.all(keys.map(() => fixture.bucket.get('k')));
  fixture.world.killThread(0, true);
  await fixture.cluster.run(200);
  fixture.world.restartThread(0);
  for (const { value } of await fixture.settle(reads)) t.is(value, 'old');
});

test('a read is hedged if its coordinator freezes right after it has answered another', async (t) => {
  const fixture = await open();
  const { bucket, cluster, world } = fixture;
  await cluster.network.rule('wait', { kinds: ['ReplicaGet'] }, { type: 'hold' });
  const read = bucket.get('k');
  const node = fixture.lastCoordinator('ClientGet');
  await fixture.settle(bucket.get('k', { r: 1, coordinator: world.nameOf(node) }));
  world.pause(node);
  await cluster.network.heal();
  t.is((await fixture.settle(read)).value, 'old');
});

for (const lastWriterWins of [false, true]) {
  test(`failover: a resumed node does not apply the writes that were withdrawn (lastWriterWins: ${lastWriterWins})`, async (t) => {
    const fixture = await open(lastWriterWins);
    const { bucket, world } = fixture;
    const options = { timeoutMs: 60_000 };
    const frozen = fixture.nodes[0]!;
    world.pause(frozen);
    // This write is never withdrawn, so the others are removed from behind it in the mailbox.
    const named = bucket.put('named', 'kept', { ...options, coordinator: 'a' });
    await fixture.settle(Promise.all(keys.map((key) => bucket.put(key, 'first', options))));
    t.true(fixture.sentOf('WithdrawRequest').length > 0);
    await fixture.settle(Promise.all(keys.map((key) => bucket.set(key, 'second'))));
    world.resume(frozen);
    await fixture.settle(named);
    await fixture.cluster.run(2000);
    for (const key of keys) t.deepEqual(fixture.valuesAt(frozen, key), ['second']);
  });
}

test('a write whose coordinator has a hung disk succeeds without a sibling', async (t) => {
  const fixture = await open();
  const written = fixture.bucket.put('new', 'once');
  fixture.world.slowDisk(fixture.lastCoordinator('ClientPut'), 1e9);
  await fixture.settle(written);
  await fixture.cluster.run(100);
  t.deepEqual(fixture.valuesEverywhere('new'), [['once'], ['once'], ['once']]);
});

test('failover: a put that its coordinator has started is not repeated on another node', async (t) => {
  const fixture = await open();
  const written = fixture.bucket.put('new', 'once');
  await fixture.cluster.run(0);
  fixture.world.pause(fixture.lastCoordinator('ClientPut'));
  t.like(await fixture.errorOf(written), { code: 'RINGLET_TIMEOUT', definite: false });
  fixture.cluster.heal();
  t.deepEqual((await fixture.settle(fixture.bucket.get('new'))).siblings, ['once']);
});

test('failover: a delete survives a coordinator crash, and its retry does not delete a later value', async (t) => {
  const fixture = await open();
  const { bucket, cluster } = fixture;
  const deleted = bucket.delete('k');
  await cluster.run(0);
  fixture.world.crash(fixture.lastCoordinator('ClientPut'));
  await fixture.settle(deleted);
  await fixture.settle(bucket.put('k', 'new'));
  cluster.heal();
  t.deepEqual((await fixture.settle(bucket.get('k', { r: 3 }))).siblings, ['new']);
});

test('a delete that cannot be repeated fails with an indefinite error', async (t) => {
  const fixture = await open();
  const deleted = fixture.bucket.delete('k');
  await fixture.cluster.run(0);
  fixture.world.killProcess();
  t.like(await fixture.errorOf(deleted), { code: 'RINGLET_NODE_STOPPED', definite: false });
});

test('a write that starts over while a silent coordinator has it fails with an indefinite error', (t) => {
  const direct = new DirectWriteClient();
  direct.client.onNetworkCommands([]);
  // A value of this size goes through a coordinator.
  direct.write('k', { valueBytes: 1_000_000, timeoutMs: 3000 });
  direct.runRounds();
  for (const index of [0, 1]) {
    const { node, message } = direct.relayed[index]!;
    direct.client.receive(node, rejectionOfRequest(message, 'unavailable', node));
  }
  t.is(direct.relayed.length, 3);
  for (const durationMs of [1, 1500, 1500]) direct.advance(durationMs);
  t.is(direct.outcomes.get('k'), 'RINGLET_TIMEOUT indefinite');
});

test('a large write waits longer for a silent coordinator, but still fails over', async (t) => {
  const fixture = await open();
  const write = fixture.bucket.put('large', 'x'.repeat(4 * 2 ** 20));
  fixture.world.pause(fixture.lastCoordinator('ClientPut'));
  await fixture.cluster.run(900);
  t.is(fixture.sentOf('WithdrawRequest').length, 0);
  await t.notThrowsAsync(fixture.settle(write));
});

test('a coordinator waits longer before it resends a large write to silent replicas', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 3, threads: 3 });
  const options = { timeoutMs: 30_000 };
  const write = fixture.bucket.put('large', 'x'.repeat(6 * 2 ** 20), options);
  const coordinator = fixture.lastCoordinator('ClientPut');
  for (const node of fixture.nodes) if (node !== coordinator) fixture.world.pause(node);
  await fixture.cluster.run(100);
  fixture.forget();
  await fixture.cluster.run(1300);
  t.is(fixture.sentOf('ReplicaPut').length, 0);
  await fixture.cluster.run(400);
  t.is(fixture.sentOf('ReplicaPut').length, 2);
  fixture.cluster.heal();
  await t.notThrowsAsync(fixture.settle(write));
});
