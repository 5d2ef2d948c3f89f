/**
 * Tests sloppy quorums: which fallback replaces which replica node, when, and what happens if there
 * is none (Dynamo §4.6).
 */
import test, { type ExecutionContext } from 'ava';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { hashKey } from '../../../lib/core/base/hash.ts';
import { encodeContextToken } from '../../../lib/core/clock/context-token.ts';
import type { ErrorCode } from '../../../lib/core/errors.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { type FixtureOptions, VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import { copiesIn } from '../../helpers/protocol/copies.ts';

/** Options with which only requests repair anything, and a read asks no more nodes than it must. */
const requestsAlone = {
  antiEntropyMs: 1e9,
  handoffMs: 1e9,
  scrubPeriodMs: 1e9,
  collectMs: 1e9,
};

function openFixture(options: Partial<FixtureOptions> = {}): VirtualFixture {
  return new VirtualFixture({ seed: 1, nodes: 6, background: requestsAlone, ...options });
}

function fallbacksOf(fixture: VirtualFixture, key: string): readonly ActorAddress[] {
  const { n } = fixture.cluster.config.replication;
  return fixture.world.preferenceLists.fallbacks(fixture.locate(key).partition, n);
}

function targetsAt(fixture: VirtualFixture, node: ActorAddress, key: string) {
  const located = fixture.locate(key);
  const hint = fixture.world.node(node).hints.get(located.partition, located.key);
  return hint !== null && typeof hint === 'object' ? hint.targets : [];
}

/** The owners for which any node holds a hint of the key. */
function hintedFor(fixture: VirtualFixture, key: string): ActorAddress[] {
  return fixture.nodes
    .filter((node) => fixture.world.isUp(node))
    .flatMap((node) => targetsAt(fixture, node, key))
    .toSorted((a, b) => a - b);
}

/** The owners for which hints were sent to fallbacks. */
function replacedOwners(fixture: VirtualFixture): ActorAddress[] {
  const copies = fixture.sentOf('ReplicaPut').flatMap(({ message }) => copiesIn(message));
  const hinted = copies.flatMap(({ hintFor }) => (hintFor === null ? [] : [hintFor]));
  return [...new Set(hinted)].toSorted((a, b) => a - b);
}

/** Returns a live array of the nodes that mark a partition for anti-entropy from now on. */
function watchOwed(fixture: VirtualFixture): ActorAddress[] {
  const owed: ActorAddress[] = [];
  for (const node of fixture.nodes.filter((each) => fixture.world.isUp(each))) {
    fixture.world.node(node).metadata.requireSync = () => owed.push(node);
  }
  return owed;
}

async function checkError(
  t: ExecutionContext,
  fixture: VirtualFixture,
  request: Promise<unknown>,
  code: ErrorCode,
  definite: boolean,
): Promise<void> {
  const { code: found, definite: isDefinite } = await fixture.errorOf(request);
  t.deepEqual([found, isDefinite], [code, definite]);
}

/** A write without a context that prefers a coordinator. */
function putThrough(fixture: VirtualFixture, coordinator: ActorAddress, key: string, options = {}) {
  const keyHash = hashKey(fixture.locate(key).key, fixture.world.ring.hashSeed);
  const context = encodeContextToken({ vector: [], preferred: coordinator, keyHash });
  return fixture.bucket.put(key, 'v', { ...options, context });
}

// ------------------------------------------------------------------------------------------- writes

test('sloppy quorum: fallback nodes replace unresponsive replicas to meet W', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 3 } });
  const { cluster, world } = fixture;
  const [first, second, third] = fixture.replicasOf('k');
  world.applyNetwork({ type: 'block', sources: [first!], targets: [second!, third!] });
  const startMs = cluster.nowMs;
  await fixture.settle(putThrough(fixture, first!, 'k'));
  const tookMs = cluster.nowMs - startMs;
  t.true(tookMs >= 20 && tookMs <= 60, `took ${tookMs} ms`);
  t.deepEqual(
    replacedOwners(fixture),
    [second!, third!].toSorted((a, b) => a - b),
  );
});

test('sloppy quorum: unresponsive fallbacks are replaced by the next ones', async (t) => {
  const fixture = openFixture({ nodes: 8, replication: { n: 3, r: 2, w: 2 } });
  const { cluster, world } = fixture;
  const [first, ...owners] = fixture.replicasOf('k');
  const [x, y, z] = fallbacksOf(fixture, 'k');
  world.applyNetwork({ type: 'block', sources: [first!], targets: [...owners, x!, y!] });
  const startMs = cluster.nowMs;
  await fixture.settle(putThrough(fixture, first!, 'k'));
  t.true(cluster.nowMs - startMs < 400);
  t.true(targetsAt(fixture, z!, 'k').length > 0);
});

test('sloppy quorum: the delay before using a fallback adapts to the observed latency [slow]', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 3 } });
  const { world, bucket } = fixture;
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 30 } });
  for (let count = 0; count < 800; count++) await fixture.settle(bucket.put(`k${count % 10}`, 'v'));
  const before = fixture.nodes.reduce((sum, n) => sum + world.node(n).counters.fallbackCount, 0);
  for (let count = 0; count < 100; count++) await fixture.settle(bucket.put(`k${count % 10}`, 'v'));
  const after = fixture.nodes.reduce((sum, n) => sum + world.node(n).counters.fallbackCount, 0);
  t.true(before > 0, 'the initial delay is too short, so fallbacks are used');
  t.is(after - before, 0);
});

test('sloppy quorum: an unresponsive replica gets a hint even after the write was acknowledged', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 1 } });
  const { cluster, world } = fixture;
  const [first, second, third] = fixture.replicasOf('k');
  world.applyNetwork({ type: 'block', sources: [first!], targets: [second!] });
  const owed = watchOwed(fixture);
  const startMs = cluster.nowMs;
  await fixture.settle(putThrough(fixture, first!, 'k'));
  t.true(cluster.nowMs - startMs < 5);
  t.is(world.node(first!).queueDepth, 0);
  await cluster.run(200);
  t.deepEqual(replacedOwners(fixture), [second!]);
  t.deepEqual(fixture.valuesAt(third!, 'k'), ['v']);
  t.deepEqual(
    fixture.valuesAt(second!, 'k'),
    ['v'],
    'the fallback delivers the write to the replica node',
  );
  await cluster.run(5_000);
  t.deepEqual(owed, []);
});

test('sloppy quorum: a replica that rejects a write is immediately replaced by a fallback', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 3 } });
  const { cluster, world } = fixture;
  const [first, second] = fixture.replicasOf('k');
  world.cell(second!).store.put = () => false;
  const startMs = cluster.nowMs;
  await fixture.settle(putThrough(fixture, first!, 'k'));
  t.true(cluster.nowMs - startMs < 15);
  t.deepEqual(replacedOwners(fixture), [second!]);
});

test('sloppy quorum: a replica that crashes during a write is immediately replaced by a fallback', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 3 } });
  const { cluster, world } = fixture;
  const [first, second] = fixture.replicasOf('k');
  world.pause(second!);
  const request = putThrough(fixture, first!, 'k');
  await cluster.run(5);
  world.crash(second!);
  const startMs = cluster.nowMs;
  await fixture.settle(request);
  t.true(cluster.nowMs - startMs < 10);
  t.deepEqual(replacedOwners(fixture), [second!]);
});

test('sloppy quorum: a late acknowledgment from a replaced primary still counts toward PW', async (t) => {
  const fixture = openFixture({ nodes: 4, replication: { n: 3, r: 2, w: 3, pw: 3 } });
  const { cluster, world } = fixture;
  const [first, second] = fixture.replicasOf('k');
  const verdict = { type: 'delay', delayMs: 100 } as const;
  const rule = { sources: [first!], targets: [second!], verdict };
  world.applyNetwork({ type: 'rule', id: 'slow', rule });
  const startMs = cluster.nowMs;
  await fixture.settle(putThrough(fixture, first!, 'k'));
  t.true(cluster.nowMs - startMs >= 100, 'PW waits for the primary replica');
  t.deepEqual(replacedOwners(fixture), [second!], 'a fallback stored the write in the meantime');
});

test('a strict write fails instead of using fallback nodes', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 3, strict: true } });
  const { cluster, world, bucket } = fixture;
  const [first, second] = fixture.replicasOf('k');
  world.cell(second!).store.put = () => false;
  const owed = watchOwed(fixture);
  await checkError(t, fixture, putThrough(fixture, first!, 'k'), 'RINGLET_QUORUM_UNMET', false);
  await cluster.run(100);
  t.deepEqual(owed, [first!]);
  world.crash(second!);
  await cluster.run(10);
  await checkError(t, fixture, bucket.put('k', 'v', { w: 3 }), 'RINGLET_UNAVAILABLE', true);
  await fixture.settle(bucket.put('k', 'v', { w: 2 }));
  t.deepEqual(replacedOwners(fixture), []);
});

test('sloppy quorum: only primary replicas count toward PW and PR', async (t) => {
  const fixture = openFixture();
  const { cluster, world, bucket } = fixture;
  const [first, second] = fixture.replicasOf('k');
  world.crash(first!);
  world.crash(second!);
  await cluster.run(10);
  await checkError(t, fixture, bucket.put('k', 'v', { pw: 2 }), 'RINGLET_UNAVAILABLE', true);
  await checkError(t, fixture, bucket.get('k', { pr: 2 }), 'RINGLET_UNAVAILABLE', true);
  await fixture.settle(bucket.put('k', 'v', { pw: 1 }));
  t.is((await fixture.settle(bucket.get('k', { pr: 1 }))).value, 'v');
  // There is a quorum of owners, but one of them turns out to be unable to store.
  world.restart(first!);
  await cluster.run(100);
  world.cell(first!).store.put = () => false;
  const request = bucket.put('k', 'w', { pw: 2 });
  if (fixture.lastCoordinator('ClientPut') === first) await fixture.errorOf(request);
  else await checkError(t, fixture, request, 'RINGLET_QUORUM_UNMET', false);
});

test('sloppy quorum: if no fallback is available, the partition is marked for anti-entropy', async (t) => {
  const fixture = openFixture({ nodes: 4, replication: { n: 3, r: 2, w: 2 } });
  const { cluster, world } = fixture;
  const [first, second] = fixture.replicasOf('k');
  const [fallback] = fallbacksOf(fixture, 'k');
  world.crash(second!);
  world.crash(fallback!);
  await cluster.run(10);
  const owed = watchOwed(fixture);
  await fixture.settle(putThrough(fixture, first!, 'k'));
  await cluster.run(100);
  t.deepEqual(owed, [first!]);
});

test('sloppy quorum: a coordinating fallback stores hints for all unreachable primaries', async (t) => {
  const fixture = openFixture({ nodes: 4, replication: { n: 3, r: 1, w: 1 } });
  const { cluster, world, bucket } = fixture;
  const owners = fixture.replicasOf('k');
  for (const node of owners) world.crash(node);
  await cluster.run(10);
  await fixture.settle(bucket.put('k', 'v'));
  const [fallback] = fallbacksOf(fixture, 'k');
  t.is(fixture.lastCoordinator('ClientPut'), fallback!);
  await cluster.run(100);
  t.deepEqual(
    hintedFor(fixture, 'k'),
    owners.toSorted((a, b) => a - b),
  );
  t.is(fixture.recordAt(fallback!, 'k'), null);
});

test('sloppy quorum: a context from a fallback routes writes to it only while all primaries are down', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 1, w: 1 } });
  const { cluster, world, bucket } = fixture;
  const owners = fixture.replicasOf('k');
  for (const node of owners) world.crash(node);
  await cluster.run(10);
  const { context } = await fixture.settle(bucket.put('k', 'v'));
  await fixture.settle(bucket.put('k', 'w', { context: context! }));
  const [fallback] = fallbacksOf(fixture, 'k');
  t.is(fixture.lastCoordinator('ClientPut'), fallback!);
  world.restart(owners[2]!);
  await cluster.run(10);
  await fixture.settle(bucket.put('k', 'x', { context: context! }));
  t.is(fixture.lastCoordinator('ClientPut'), owners[2]!);
});

test('a replica write rejected for an old GC epoch is resent with the new epoch', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 2, w: 3 } });
  const { world } = fixture;
  const [first, second] = fixture.replicasOf('k');
  const { partition } = fixture.locate('k');
  world.node(second!).metadata.raiseEpoch(partition, 7);
  await fixture.settle(putThrough(fixture, first!, 'k'));
  t.deepEqual(fixture.valuesEverywhere('k'), [['v'], ['v'], ['v']]);
  t.is(fixture.sentOf('ReplicaPutReply').filter(({ source }) => source === second).length, 2);
  t.is(world.node(first!).metadata.epochOf(partition), 7);
});

// ------------------------------------------------------------------------------------------- reads

test('sloppy quorum: a read finds a write that only fallback nodes hold', async (t) => {
  const fixture = openFixture({ replication: { n: 3, r: 3, w: 3 } });
  const { cluster, world, bucket } = fixture;
  const owners = fixture.replicasOf('k');
  for (const node of owners) world.crash(node);
  await cluster.run(10);
  await fixture.settle(bucket.put('k', 'v'));
  world.restart(owners[0]!);
  await cluster.run(10);
  t.is((await fixture.settle(bucket.get('k'))).value, 'v');
  await cluster.run(100);
  t.deepEqual(fixture.valuesAt(owners[0]!, 'k'), ['v'], 'the replica is repaired');
  await checkError(t, fixture, bucket.get('k', { strict: true }), 'RINGLET_UNAVAILABLE', true);
  t.is((await fixture.settle(bucket.get('k', { strict: true, r: 1 }))).value, 'v');
});

test('read repair updates a stale hint but creates no new hints', async (t) => {
  const fixture = openFixture({ nodes: 5, replication: { n: 3, r: 2, w: 1 } });
  const { cluster, world, bucket } = fixture;
  const [first, second, third] = fixture.replicasOf('k');
  const [x, y] = fallbacksOf(fixture, 'k');
  world.crash(first!);
  world.crash(second!);
  await cluster.run(10);
  await fixture.settle(bucket.put('k', 'old'));
  await cluster.run(100);
  const { context } = await fixture.settle(bucket.get('k'));
  // The fallbacks miss a write that the owner gets.
  world.applyNetwork({ type: 'block', sources: [third!], targets: [x!, y!] });
  await fixture.settle(bucket.put('k', 'new', { context }));
  world.applyNetwork({ type: 'unblock', sources: [third!], targets: [x!, y!] });
  await cluster.run(10_000);
  t.is((await fixture.settle(bucket.get('k', { fanout: 'all' }))).value, 'new');
  await cluster.run(100);
  const located = fixture.locate('k');
  for (const node of [x!, y!]) {
    const hint = world.node(node).hints.read(located.partition, located.key);
    t.deepEqual(hint, fixture.recordAt(third!, 'k'));
  }
  t.is((await fixture.settle(bucket.get('none', { fanout: 'all' }))).value, undefined);
  for (const node of fixture.nodes) {
    if (world.isUp(node)) t.true(world.node(node).hints.count <= 1);
  }
});

test('sloppy quorum: an empty reply from a fallback does not hide corrupt replicas', async (t) => {
  const fixture = openFixture();
  const { cluster, world, bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  for (const node of fixture.replicasOf('k')) {
    const { store } = world.cell(node);
    const get = store.get.bind(store);
    const { key } = fixture.locate('k');
    store.get = (partition, other) => (other === key ? CORRUPT : get(partition, other));
  }
  await checkError(t, fixture, bucket.get('k'), 'RINGLET_RECORD_CORRUPT', true);
  world.crash(fixture.replicasOf('k')[0]!);
  world.crash(fixture.replicasOf('k')[1]!);
  await cluster.run(10);
  await checkError(t, fixture, bucket.get('k'), 'RINGLET_RECORD_CORRUPT', true);
});

test('reads stop waiting for partitioned nodes once they are detected as down', async (t) => {
  const fixture = openFixture();
  const { cluster, world, bucket } = fixture;
  await fixture.putEverywhere('k', 'v');
  const [first, second, third] = fixture.replicasOf('k');
  world.applyNetwork({ type: 'partition', groups: [[second!, third!]] });
  await cluster.run(5_000);
  const startMs = cluster.nowMs;
  for (let count = 0; count < 10; count++) {
    const { value } = await fixture.settle(bucket.get('k'));
    if (fixture.lastCoordinator('ClientGet') === first) t.is(value, 'v');
  }
  t.true(cluster.nowMs - startMs < 100);
});
