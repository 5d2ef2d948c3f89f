/** Tests map writes that go to their replica nodes without a coordinator, in virtual time. */
import { NOT_SENT } from '../../lib/client/request.ts';
import { type ActorAddress, mapPrefix, recordKey } from '../../lib/core/base/address.ts';
import { string } from '../../lib/core/base/codecs.ts';
import { run, type Steps } from '../../lib/core/base/steps.ts';
import { encodeSequencedRecord } from '../../lib/core/clock/sequenced-record.ts';
import { decodeVersionSet, NO_EXPIRY } from '../../lib/core/clock/version-set.ts';
import { createActorId, SEQUENCER } from '../../lib/core/clock/version-vector.ts';
import { directPut, MessageKind } from '../../lib/core/protocol/messages.ts';
import { partitionOf } from '../../lib/core/ring/ring.ts';
import { findItem } from '../../lib/maps/contract/format/item.ts';
import { Sequencer } from '../../lib/maps/sequencer/sequencer.ts';
import { drawPlan } from '../../lib/simulator/model-host/plan/draw-plan.ts';
import type { Plan } from '../../lib/simulator/model-host/plan/plan.ts';
import { coordinatedRecordOf } from '../helpers/cluster/item-bytes.ts';
import { a, b, c, nodesOn } from '../helpers/cluster/on-disks.ts';
import { type FixtureOptions, VirtualFixture } from '../helpers/cluster/virtual-fixture.ts';
import test from '../helpers/runner/serial.ts';
import { bytesOf, textOf } from '../helpers/store/store-fixture.ts';
import { runSeed } from '../simulator/swarm/run-seed.ts';

const HOUR_MS = 3_600_000;

/** A cluster of three nodes, with one map whose records a test can inspect and forge. */
class Fixture extends VirtualFixture {
  readonly map = this.cluster.map('m', { codec: string });

  /** Opens the cluster, and completes the sequencer's recovery with a first write. */
  static async open(options: Partial<FixtureOptions> = {}): Promise<Fixture> {
    const fixture = new Fixture({
      seed: 1,
      nodes: 3,
      partitions: 8,
      readsDirectly: true,
      ...options,
    });
    await fixture.set('first', 'v');
    await fixture.cluster.run(1000);
    fixture.forget();
    return fixture;
  }

  /** True if the client has used no coordinator for its writes since {@link forget}. */
  get isDirect(): boolean {
    return this.sentOf('DirectPut').length > 0 && this.sentOf('ClientPut').length === 0;
  }

  set(key: string, value: string): Promise<unknown> {
    return this.settle(this.map.set(key, value));
  }

  override locate(key: string) {
    const full = recordKey(mapPrefix('m'), key);
    return { key: full, partition: partitionOf(this.world.ring, full) };
  }

  itemAt(node: ActorAddress, key: string): string | null {
    return textOf(findItem(this.recordAt(node, key), true).value);
  }

  /** Sends a record to a node as the client would, with a request ID that the client ignores. */
  sendRecord(target: ActorAddress, key: string, record: Uint8Array): void {
    const copies = [{ ...this.locate(key), record, epoch: 0, hintFor: null }];
    const ringEpoch = this.world.ring.epoch;
    const header = { requestId: NOT_SENT, answer: 'synced', latencyUs: 0, commits: [] } as const;
    const message = directPut({ ...header, ringEpoch, copies });
    this.world.inject({ source: this.world.clients[0]!.address, target, message });
  }

  /** Returns the status that each reply since {@link forget} reports for its first record. */
  get statuses(): string[] {
    return this.sent.flatMap(({ message }) =>
      message.kind === MessageKind.DirectPutReply ? [(message.others[0] ?? message).status] : [],
    );
  }
}

function writeOf(sequenceNumber: number, value: string) {
  return { sequenceNumber, value: bytesOf(value), expiresMs: NO_EXPIRY };
}

test('a healthy cluster stores map writes on all replica nodes without a coordinator', async (t) => {
  const fixture = await Fixture.open({ nodes: 5 });
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  for (const key of keys) await fixture.set(key, key);
  await fixture.cluster.run(200);
  t.true(fixture.isDirect);
  for (const key of keys) {
    const owners = fixture.replicasOf(key);
    t.deepEqual(
      fixture.nodes.map((node) => fixture.itemAt(node, key)),
      fixture.nodes.map((node) => (owners.includes(node) ? key : null)),
    );
  }
});

test('a write survives a power loss on W replicas as soon as it is acknowledged', async (t) => {
  for (let count = 1; count <= 6; count++) {
    const fixture = await Fixture.open({ seed: count, threads: 3, syncMs: 3 });
    for (let index = 1; index <= count; index++) await fixture.set('k', `v${index}`);
    t.true(fixture.isDirect);
    fixture.cluster.losePower();
    fixture.cluster.heal();
    const holders = fixture.nodes.filter((node) => fixture.itemAt(node, 'k') === `v${count}`);
    t.true(holders.length >= 2, `seed ${count}`);
  }
});

test('a write waits for an fsync on a second disk', async (t) => {
  for (const disks of ['xxy', 'xyx', 'yxx']) {
    const fixture = await Fixture.open({ nodes: nodesOn(disks), threads: 3, syncMs: 1 });
    const lone = fixture.nodes[disks.indexOf('y')]!;
    fixture.world.slowDisk(lone, 10);
    for (let count = 0; count < 5; count++) {
      await fixture.set('k', `v${count}`);
      const { durableNumber, commitNumber } = fixture.world.store(lone);
      t.is(fixture.itemAt(lone, 'k'), `v${count}`, disks);
      t.is(durableNumber, commitNumber, disks);
    }
    t.true(fixture.isDirect, disks);
  }
});

test('a write does not wait for one slow replica node, whichever it is', async (t) => {
  for (const slow of [a, b, c]) {
    const fixture = await Fixture.open({ threads: 3, syncMs: 1 });
    await fixture.set('k', 'before');
    fixture.world.slowDisk(slow, HOUR_MS);
    const startMs = fixture.cluster.nowMs;
    await fixture.set('k', 'after');
    t.true(fixture.cluster.nowMs - startMs < 200);
    t.true(fixture.isDirect);
  }
});

test("a write replaces an earlier release's value, and its delete is garbage-collected", async (t) => {
  const fixture = await Fixture.open({ background: { collectMs: 1000 } });
  const old = coordinatedRecordOf(writeOf(5, 'old'), createActorId(a, 7));
  for (const node of fixture.nodes) fixture.sendRecord(node, 'k', old);
  await fixture.cluster.run(100);
  t.is(await fixture.settle(fixture.map.get('k')), 'old');
  await fixture.settle(fixture.map.delete('k'));
  await fixture.cluster.run(100);
  t.true(fixture.isDirect);
  for (const node of fixture.nodes) {
    const { siblings } = decodeVersionSet(fixture.recordAt(node, 'k')!);
    t.deepEqual(
      siblings.map(({ actor }) => actor),
      [SEQUENCER],
    );
  }
  await fixture.cluster.run(150_000);
  for (const node of fixture.nodes) t.is(fixture.recordAt(node, 'k'), null);

  // A delayed write from before the delete does not resurrect the item.
  fixture.forget();
  fixture.sendRecord(a, 'k', encodeSequencedRecord(writeOf(6, 'late'), 3));
  await fixture.cluster.run(100);
  t.deepEqual(fixture.statuses, ['stale']);
  t.is(fixture.recordAt(a, 'k'), null);

  // A new write adopts the new GC epoch, and reaches all replicas.
  await fixture.set('k', 'new');
  await fixture.cluster.run(100);
  t.true(fixture.isDirect);
  for (const node of fixture.nodes) t.is(fixture.itemAt(node, 'k'), 'new');
});

test('set retries with a higher sequence number if the item has a newer write', async (t) => {
  const records = {
    sequencer: encodeSequencedRecord(writeOf(2 ** 52, 'ahead'), 3),
    coordinator: coordinatedRecordOf(writeOf(2 ** 52, 'ahead'), createActorId(a, 7)),
  };
  for (const [writer, record] of Object.entries(records)) {
    const fixture = await Fixture.open();
    for (const node of fixture.nodes) fixture.sendRecord(node, 'k', record);
    await fixture.cluster.run(100);
    await fixture.set('k', 'mine');
    await fixture.cluster.run(100);
    t.true(fixture.statuses.includes('superseded'), writer);
    for (const node of fixture.nodes) t.is(fixture.itemAt(node, 'k'), 'mine', writer);
  }
});

test('update retries with a higher sequence number if the replicas have a newer write', async (t) => {
  const fixture = await Fixture.open();
  await fixture.set('k', 'cached');
  const record = encodeSequencedRecord(writeOf(2 ** 52, 'ahead'), 3);
  for (const node of fixture.nodes) fixture.sendRecord(node, 'k', record);
  await fixture.cluster.run(100);
  await fixture.settle(fixture.map.update('k', () => 'mine'));
  await fixture.cluster.run(100);
  for (const node of fixture.nodes) t.is(fixture.itemAt(node, 'k'), 'mine');
});

test('a node rejects direct writes during a ring change, and a coordinator replicates them', async (t) => {
  const fixture = await Fixture.open({ background: { gossipMs: 100 } });
  const { world } = fixture;
  const member = { address: world.addNode('d'), id: 'd', weight: 1, rack: null };
  const changes = [{ id: 1, request: { type: 'join', member } }] as const;
  const change = world.clients[0]!.changeRing(changes, { timeoutMs: 60_000, signal: null });
  await fixture.settle(change);
  while (world.node(a).ring.current.planned === null) await fixture.cluster.run(0.1);
  // The change cannot finish while the new node is paused.
  world.pause(member.address);
  fixture.sendRecord(a, 'forged', encodeSequencedRecord(writeOf(5, 'v'), 3));
  await fixture.cluster.run(100);
  t.deepEqual(fixture.statuses, ['moved']);
  t.is(fixture.recordAt(a, 'forged'), null);

  world.resume(member.address);
  const keys: string[] = [];
  while (!world.isRingSettled) {
    keys.push(`k${keys.length}`);
    await fixture.set(keys.at(-1)!, 'v');
    await fixture.cluster.run(20);
  }
  await fixture.cluster.run(200);
  t.is(world.ring.members.length, 4);
  for (const key of keys) {
    for (const node of fixture.replicasOf(key)) t.is(fixture.itemAt(node, key), 'v', key);
  }
});

test('a replica that missed a write is repaired before the next periodic anti-entropy', async (t) => {
  const fixture = await Fixture.open({ threads: 3, background: { antiEntropyMs: HOUR_MS } });
  await fixture.cluster.run(10_000);
  await fixture.set('k', 'v1');
  // The node stops too briefly for its peers to notice, so only the client knows of the miss.
  const client = fixture.world.clients[0]!;
  client.onMemberStatus(c, 'down');
  await fixture.set('k', 'v2');
  t.is(fixture.itemAt(c, 'k'), 'v1');
  client.onMemberStatus(c, 'up');
  await fixture.cluster.run(10_000);
  t.true(fixture.isDirect);
  t.is(fixture.itemAt(c, 'k'), 'v2');
});

test('writes stay direct while a node is down, count once, and reach it after its restart', async (t) => {
  const fixture = await Fixture.open({ background: { antiEntropyMs: HOUR_MS } });
  await fixture.cluster.run(10_000);
  fixture.world.crash(a);
  await fixture.cluster.run(100);
  const total = () =>
    fixture.world.node(b).counters.putCount + fixture.world.node(c).counters.putCount;
  const before = total();
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  for (const key of keys) await fixture.set(key, 'v');
  t.true(fixture.isDirect);
  t.is(total() - before, keys.length);
  fixture.world.restart(a);
  await fixture.cluster.run(10_000);
  t.deepEqual(new Set(keys.map((key) => fixture.itemAt(a, key))), new Set(['v']));
});

test('a restarted node catches up from either of the other replicas, and resurrects no deleted item', async (t) => {
  for (const holder of [b, c]) {
    const fixture = await Fixture.open({ background: { collectMs: 100 } });
    const { world, cluster, map } = fixture;
    world.crash(a);
    await cluster.run(100);
    await fixture.set('k', 'v');
    await fixture.settle(map.delete('first'));
    t.true(fixture.isDirect);
    // The holder stops before the client has asked it for a repair.
    world.crash(holder);
    await cluster.run(60_000);
    world.restart(a);
    await cluster.run(2 * cluster.config.background.antiEntropyMs);
    t.deepEqual([fixture.itemAt(a, 'k'), fixture.itemAt(a, 'first')], ['v', null]);
    world.restart(holder);
    await cluster.run(120_000);
    for (const node of fixture.nodes) t.is(fixture.recordAt(node, 'first'), null);
  }
});

test('a node that was rolled back learns from its peers that it has lost direct writes', async (t) => {
  const fixture = await Fixture.open({ threads: 3 });
  const { world } = fixture;
  const image = world.disk(a).takeImage();
  // The writes take too little time for a heartbeat to report the node's progress.
  for (let count = 0; count < 5; count++) await fixture.set('k', `v${count}`);
  await fixture.cluster.run(15);
  t.true(fixture.isDirect);
  world.crash(a);
  world.disk(a).putBack(image);
  world.restart(a);
  await fixture.cluster.run(5000);
  t.is(world.node(a).replica.counters.amnesiaCount, 1);
  t.is(fixture.itemAt(a, 'k'), 'v4');
});

test("each write counts once in the nodes' write metrics", async (t) => {
  const fixture = await Fixture.open({ nodes: 5 });
  const total = () =>
    fixture.nodes.reduce((sum, node) => sum + fixture.world.node(node).counters.putCount, 0);
  const before = total();
  for (let count = 0; count < 20; count++) await fixture.set(`k${count}`, 'v');
  await fixture.cluster.run(200);
  t.true(fixture.isDirect);
  t.is(total() - before, 20);
});

test('a traced write shows the work of its replica nodes', async (t) => {
  const fixture = await Fixture.open();
  const { spans } = await fixture.settle(fixture.cluster.trace(() => fixture.map.set('k', 'v')));
  const requests = spans.filter(({ parent }) => parent === null);
  t.deepEqual(
    requests.map(({ type, about }) => `${type} ${about}`),
    ['put map m/k'],
  );
  t.true(fixture.isDirect);
  t.like(requests[0], { to: null, status: 'stored, 2 of 2' });
  t.deepEqual(
    spans
      .slice(1)
      .map(({ parent, type, from, to, status }) => [to, parent, type, from, status])
      .sort(),
    ['a', 'b', 'c'].map((node) => [node, 0, 'copy', null, 'stored']),
  );
});

test('a clean shutdown waits until the deferred replicas have fsynced the last write', async (t) => {
  const fixture = new Fixture({ seed: 1, nodes: 3, threads: 3, syncMs: 1, readsDirectly: true });
  const { cluster, world } = fixture;
  const { replication, limits } = cluster.config;
  const client = world.clients[0]!;
  const sequencer = new Sequencer({ client, time: cluster, ring: world.ring, replication, limits });
  const { partition, key } = fixture.locate('k');
  // The stores are inspected in the coroutine, before the virtual clock can advance any further.
  function* writeAndClose(): Steps<void> {
    for (const value of ['v1', 'v2', 'v3']) {
      const next = { value: bytesOf(value), ttlMs: NO_EXPIRY, expiresMs: NO_EXPIRY };
      const settings = sequencer.backgroundSettings(1000);
      yield* sequencer.set('set', { partition, recordKey: key }, next, settings);
    }
    t.true(sequencer.close());
    yield* sequencer.recordCleanShutdown();
    for (const node of fixture.nodes) {
      const { durableNumber, commitNumber } = world.store(node);
      t.is(fixture.itemAt(node, 'k'), 'v3');
      t.is(durableNumber, commitNumber);
    }
  }
  await cluster.run(1000);
  await fixture.settle(new Promise((resolve, reject) => run(writeAndClose(), resolve, reject)));
  t.true(fixture.isDirect);
});

test('simulator runs cover direct writes and their fallback to a coordinator [slow]', (t) => {
  const plan: Partial<Plan> = {
    nodes: 5,
    n: 3,
    sessions: 1,
    mapSessions: 3,
    directWriteShare: 1,
    rounds: 1,
    durationMs: 2000,
    operationsPerSecond: 50,
    faults: ['crash', 'join'],
    faultsPerSecond: 4,
  };
  let unseen = [
    'client: a direct write needs a coordinator',
    'node: a direct write races with a ring change',
  ];
  for (let seed = 1; seed <= 20 && unseen.length > 0; seed++) {
    const { sometimes, violation } = runSeed(drawPlan(seed, plan));
    t.is(violation, null, `seed ${seed}`);
    unseen = unseen.filter((probe) => !sometimes[probe]);
  }
  t.deepEqual(unseen, []);
});
