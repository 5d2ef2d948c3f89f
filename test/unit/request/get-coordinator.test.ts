/** Tests the read coordinator in virtual time: replica selection, hedging and read repair. */
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { checkError, checkIdle, requestsAlone } from '../../helpers/cluster/request-checks.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import test from '../../helpers/runner/serial.ts';

test('a read queries exactly R replicas, including the coordinator', async (t) => {
  for (const r of [1, 2, 3]) {
    const fixture = new VirtualFixture({ seed: r, nodes: 5 });
    await fixture.putEverywhere('k', 'v');
    fixture.forget();
    t.is((await fixture.settle(fixture.bucket.get('k', { r }))).value, 'v');
    t.is(fixture.sentOf('ReplicaGet').length, r - 1);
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
    t.is(fixture.sentOf('ReplicaGet').length, 2);
  }
});

test('a hedged read bypasses a slow replica and ignores its late reply', async (t) => {
  const fixture = new VirtualFixture({ seed: 4, nodes: 3, hedgeAfterMs: 10 });
  const { cluster, world, bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  const slow = nodeAddress(0);
  world.applyNetwork({
    type: 'rule',
    id: 'slow',
    rule: { targets: [slow], kinds: ['ReplicaGet'], verdict: { type: 'delay', delayMs: 300 } },
  });
  let hedgedCount = 0;
  for (let count = 0; count < 12; count++) {
    const startMs = cluster.nowMs;
    t.is((await fixture.settle(bucket.get('k'))).value, 'v');
    const tookMs = cluster.nowMs - startMs;
    t.true(tookMs <= 32, `took ${tookMs} ms, expected the delay plus at most one timer tick`);
    if (tookMs >= 10) hedgedCount++;
  }
  t.true(hedgedCount > 0, 'some reads queried the slow replica first');
  const counted = fixture.nodes.reduce((sum, n) => sum + world.node(n).counters.hedgeCount, 0);
  t.is(counted, hedgedCount);
  fixture.forget();
  await cluster.run(1_000);
  t.true(fixture.sentOf('ReplicaGetReply').length > 0, 'the late replies arrived');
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
    fixture.forget();
    do await fixture.settle(bucket.get(key));
    while (fixture.lastCoordinator('ClientGet') !== stale);
    await cluster.run(1_000);
    t.deepEqual(fixture.valuesAt(stale, key), ['v']);
  }
});

test('read repair also uses replies that arrive after the quorum', async (t) => {
  const background = requestsAlone;
  const fixture = new VirtualFixture({ seed: 9, nodes: 3, hedgeAfterMs: 1_000, background });
  const { cluster, world, bucket } = fixture;
  const stale = nodeAddress(2);
  const keys = Array.from({ length: 8 }, (_, index) => `k${index}`);
  world.crash(stale);
  for (const key of keys) await fixture.putEverywhere(key, 'v');
  world.restart(stale);
  world.applyNetwork({
    type: 'rule',
    id: 'late',
    rule: { sources: [stale], verdict: { type: 'delay', delayMs: 200 } },
  });
  // Blocks anti-entropy, so that only read repair can deliver the missed write.
  const rule = { kinds: ['SyncRoots'], verdict: { type: 'drop' } } as const;
  world.applyNetwork({ type: 'rule', id: 'apart', rule });
  let lateCount = 0;
  for (const key of keys) {
    await fixture.settle(bucket.get(key, { fanout: 'all' }));
    if (fixture.lastCoordinator('ClientGet') === stale) continue;
    t.is(
      fixture.valuesAt(stale, key),
      undefined,
      'the read returned before the stale replica replied',
    );
    await cluster.run(1_000);
    t.deepEqual(fixture.valuesAt(stale, key), ['v']);
    lateCount++;
  }
  t.true(lateCount > 0);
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
  for (let count = 0; count < 12; count++) {
    const startMs = cluster.nowMs;
    const { value, context } = await fixture.settle(bucket.get('k', { r: 1 }));
    t.is(value, 'v');
    t.true(cluster.nowMs - startMs < 5);
    const coordinator = fixture.lastCoordinator('ClientGet');
    await fixture.settle(bucket.put('k', 'v', { context, w: 3 }));
    t.is(fixture.lastCoordinator('ClientPut'), sound, `read through ${coordinator}`);
  }
});
