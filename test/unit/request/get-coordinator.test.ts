/** Tests the read coordinator in virtual time: replica selection, hedging and read repair. */
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { readTrafficOf } from '../../helpers/cluster/read-traffic.ts';
import { checkError, checkIdle, requestsAlone } from '../../helpers/cluster/request-checks.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import test from '../../helpers/runner/serial.ts';

test('a read queries exactly R replicas, including the coordinator', async (t) => {
  for (const r of [1, 2, 3]) {
    const fixture = new VirtualFixture({ seed: r, nodes: 5 });
    await fixture.putEverywhere('k', 'v');
    fixture.forget();
    t.is((await fixture.settle(fixture.bucket.get('k', { r }))).value, 'v');
    t.is(readTrafficOf(fixture.sent).peerRequests.length, r - 1);
    await checkIdle(t, fixture);
  }
});

test('a read queries all N replicas with fanout `all` or when it is sampled for read repair', async (t) => {
  for (const readRepairSample of [0, 1]) {
    const fixture = new VirtualFixture({ seed: 1, nodes: 5, readRepairSample });
    await fixture.putEverywhere('k', 'v');
    fixture.forget();
    const fanout = readRepairSample === 1 ? 'quorum' : 'all';
    await fixture.settle(fixture.bucket.get('k', { r: 1, fanout }));
    t.is(readTrafficOf(fixture.sent).peerRequests.length, 2);
  }
});

test('a hedged read bypasses a slow replica and ignores its late reply', async (t) => {
  const fixture = new VirtualFixture({ seed: 4, nodes: 3, hedgeAfterMs: 10 });
  const { cluster, world, bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  fixture.forget();
  // Only the first request is delayed, whichever replica the coordinator chooses for it.
  await cluster.network.setDefault({ latencyMs: 300 });
  const startMs = cluster.nowMs;
  const read = bucket.get('k', { coordinator: 'a' });
  await cluster.run(1);
  await cluster.network.setDefault({ latencyMs: 0 });
  t.is((await fixture.settle(read)).value, 'v');
  const tookMs = cluster.nowMs - startMs;
  t.true(
    tookMs >= 10 && tookMs <= 32,
    `took ${tookMs} ms, expected the delay plus at most one tick`,
  );
  t.is(world.node(nodeAddress(0)).counters.hedgeCount, 1);
  await cluster.run(1_000);
  t.is(readTrafficOf(fixture.sent).peerReplies.length, 2, 'the late reply arrived');
  t.deepEqual(fixture.sentOf('ReplicaPut'), []);
  await checkIdle(t, fixture);
});

test('a read is not hedged if the replicas respond in time', async (t) => {
  const fixture = new VirtualFixture({ seed: 5, nodes: 3, hedgeAfterMs: 100 });
  const { world, bucket } = fixture;
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 20, jitterMs: 20 } });
  for (let count = 0; count < 20; count++) await fixture.settle(bucket.get('k'));
  for (const node of fixture.nodes) t.is(world.node(node).counters.hedgeCount, 0);
});

test('the automatic hedge delay adapts to the observed latency', async (t) => {
  const fixture = new VirtualFixture({ seed: 6, nodes: 3 });
  const { world, bucket } = fixture;
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 15 } });
  const hedgeCount = () =>
    fixture.nodes.reduce((sum, node) => sum + world.node(node).counters.hedgeCount, 0);
  for (let count = 0; count < 20; count++) await fixture.settle(bucket.get('k'));
  t.true(hedgeCount() > 0, 'at first the delay is too short');
  const before = hedgeCount();
  for (let count = 0; count < 100; count++) await fixture.settle(bucket.get('k'));
  t.true(hedgeCount() - before <= 15, 'few reads are hedged once the delay has adapted');
});

test('read repair updates a replica that missed a write while it was down', async (t) => {
  const replication = { strict: true };
  const fixture = new VirtualFixture({ seed: 7, nodes: 5, replication, background: requestsAlone });
  const { cluster, world, bucket } = fixture;
  const [, , missing] = fixture.replicasOf('k');
  world.crash(missing!);
  await fixture.putEverywhere('k', 'v');
  world.restart(missing!);
  await cluster.run(20);
  t.is(fixture.valuesAt(missing!, 'k'), undefined);

  t.is((await fixture.settle(bucket.get('k', { fanout: 'all' }))).value, 'v');
  await cluster.run(5);
  t.deepEqual(
    fixture.valuesEverywhere('k'),
    [['v'], ['v'], ['v']],
    'read repair runs as soon as all replicas have replied',
  );
  t.deepEqual(fixture.recordAt(missing!, 'k'), fixture.recordAt(fixture.replicasOf('k')[0]!, 'k'));
});

test('read repair updates a coordinator that missed a write', async (t) => {
  const fixture = new VirtualFixture({ seed: 8, nodes: 3, background: requestsAlone });
  const { cluster, world, bucket } = fixture;
  for (const stale of fixture.nodes) {
    const key = `k${stale}`;
    world.crash(stale);
    await fixture.putEverywhere(key, 'v');
    world.restart(stale);
    await cluster.run(20);
    t.is(fixture.valuesAt(stale, key), undefined);
    await fixture.settle(bucket.get(key, { coordinator: world.nameOf(stale) }));
    await cluster.run(1_000);
    t.deepEqual(fixture.valuesAt(stale, key), ['v']);
  }
});

test('read repair also uses replies that arrive after the quorum', async (t) => {
  const background = requestsAlone;
  const fixture = new VirtualFixture({ seed: 9, nodes: 3, hedgeAfterMs: 1_000, background });
  const { cluster, world, bucket } = fixture;
  const stale = nodeAddress(2);
  world.crash(stale);
  await fixture.putEverywhere('k', 'v');
  world.restart(stale);
  world.applyNetwork({
    type: 'rule',
    id: 'late',
    rule: { sources: [stale], verdict: { type: 'delay', delayMs: 200 } },
  });
  // Blocks anti-entropy, so that only read repair can deliver the missed write.
  const rule = { kinds: ['SyncRoots'], verdict: { type: 'drop' } } as const;
  world.applyNetwork({ type: 'rule', id: 'apart', rule });
  await fixture.settle(bucket.get('k', { fanout: 'all', coordinator: 'a' }));
  t.is(fixture.valuesAt(stale, 'k'), undefined, 'the read did not wait for the stale replica');
  await cluster.run(1_000);
  t.deepEqual(fixture.valuesAt(stale, 'k'), ['v']);
});

test('read repair writes nothing if the replicas agree', async (t) => {
  const fixture = new VirtualFixture({ seed: 10, nodes: 5 });
  const { cluster, bucket } = fixture;
  await fixture.putEverywhere('one', 'v');
  await Promise.all([bucket.put('two', 'x'), bucket.put('two', 'y'), cluster.run(1_000)]);
  await fixture.settle(bucket.get('two', { fanout: 'all' }));
  await cluster.run(1_000);
  await fixture.settle(bucket.delete('one'));
  await cluster.run(1_000);

  const before = fixture.commitCount;
  fixture.forget();
  for (const key of ['one', 'two', 'none']) {
    for (let count = 0; count < 5; count++) {
      await fixture.settle(bucket.get(key, { fanout: 'all' }));
      await cluster.run(100);
    }
  }
  t.deepEqual(fixture.sentOf('ReplicaPut'), []);
  t.is(fixture.commitCount, before);
  await checkIdle(t, fixture);
});

test('completed reads that await late replies do not count toward the coordinator limit', async (t) => {
  const fixture = new VirtualFixture({ seed: 11, nodes: 3, limits: { coordinatorCountMax: 4 } });
  const { cluster, world, bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  world.applyNetwork({ type: 'partition', groups: [[nodeAddress(0)]] });
  for (let count = 0; count < 60; count++) {
    t.is((await fixture.settle(bucket.get('k', { r: 1, fanout: 'all' }))).value, 'v');
  }
  for (const node of fixture.nodes) t.is(world.node(node).queueDepth, 0);
  await cluster.run(1_000);
  await checkIdle(t, fixture);
});

test('a corrupt replica does not count toward R and is not preferred for the next write', async (t) => {
  const fixture = new VirtualFixture({ seed: 12, nodes: 3 });
  const { world, bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  const damaged = nodeAddress(1);
  world.cell(damaged).store.get = () => CORRUPT;
  for (let count = 0; count < 10; count++) {
    const { value, context } = await fixture.settle(bucket.get('k', { fanout: 'all' }));
    t.is(value, 'v');
    fixture.forget();
    await fixture.settle(bucket.put('k', 'v', { context }));
    t.not(fixture.lastCoordinator('ClientPut'), damaged);
  }
  await checkError(t, fixture, bucket.get('k', { r: 3 }), 'RINGLET_RECORD_CORRUPT', true);
});

test('a read immediately skips corrupt replicas, and the next write goes to the intact one', async (t) => {
  const fixture = new VirtualFixture({ seed: 13, nodes: 3, hedgeAfterMs: 4_000 });
  const { cluster, world, bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  const sound = nodeAddress(2);
  for (const node of fixture.nodes) {
    if (node !== sound) world.cell(node).store.get = () => CORRUPT;
  }
  for (const coordinator of cluster.nodeIds) {
    const startMs = cluster.nowMs;
    const { value, context } = await fixture.settle(bucket.get('k', { r: 1, coordinator }));
    t.is(value, 'v');
    t.true(cluster.nowMs - startMs < 5);
    await fixture.settle(bucket.put('k', 'v', { context, w: 3 }));
    t.is(fixture.lastCoordinator('ClientPut'), sound, `read through ${coordinator}`);
  }
});
