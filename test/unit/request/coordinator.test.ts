/**
 * Tests the coordinator in virtual time: crashes, restarts, lost stores, clock skew and idle
 * behavior.
 */
import {
  type ActorAddress,
  clientAddress,
  nodeAddress,
  type RequestId,
} from '../../../lib/core/base/address.ts';
import { json } from '../../../lib/core/base/json.ts';
import { decodeVersionSet, siblingsOf } from '../../../lib/core/clock/version-set.ts';
import { kindName, type Message, MessageKind, ping } from '../../../lib/core/protocol/messages.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { checkError, checkIdle } from '../../helpers/cluster/request-checks.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';
import { ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';
import test from '../../helpers/runner/serial.ts';

// ------------------------------------------------------------------------------------ members

test('a write fails immediately when a replica that its quorum needs crashes', async (t) => {
  const fixture = new VirtualFixture({ seed: 20, nodes: 3, replication: { n: 3, r: 2, w: 3 } });
  const { cluster, world, bucket } = fixture;
  const request = bucket.put('k', 'v');
  const slow = fixture.nodes.find((node) => node !== fixture.lastCoordinator('ClientPut'))!;
  world.pause(slow);
  await cluster.run(100);
  world.crash(slow);
  const startMs = cluster.nowMs;
  await checkError(t, fixture, request, 'RINGLET_QUORUM_UNMET', false);
  t.true(cluster.nowMs - startMs < 5);
});

test('when a queried replica crashes, a read immediately tries another or fails', async (t) => {
  for (const r of [2, 3]) {
    const fixture = new VirtualFixture({ seed: 21, nodes: 3, hedgeAfterMs: 4_000 });
    const { cluster, world, bucket } = fixture;
    await fixture.putEverywhere('k', 'v');
    fixture.forget();
    const request = bucket.get('k', { r });
    const coordinator = fixture.lastCoordinator('ClientGet');
    for (const node of fixture.nodes) if (node !== coordinator) world.pause(node);
    await cluster.run(100);
    const asked = fixture.sentOf('ReplicaGet')[0]!.target;
    for (const node of fixture.nodes)
      if (node !== asked && node !== coordinator) world.resume(node);
    world.crash(asked);
    const startMs = cluster.nowMs;
    if (r === 2) t.is((await fixture.settle(request)).value, 'v');
    else await checkError(t, fixture, request, 'RINGLET_QUORUM_UNMET', true);
    t.true(cluster.nowMs - startMs < 5);
  }
});

test('a restarted node takes part in quorums as both coordinator and replica', async (t) => {
  const fixture = new VirtualFixture({ seed: 22, nodes: 3 });
  const { cluster, world, bucket } = fixture;
  for (const again of fixture.nodes) {
    world.crash(again);
    await cluster.run(10);
    world.restart(again);
    await cluster.run(10);
    const other = fixture.nodes.find((node) => node !== again)!;
    world.crash(other);
    await cluster.run(10);
    for (let count = 0; count < 6; count++) await fixture.settle(bucket.put(`k${count}`, 'v'));
    world.restart(other);
    await cluster.run(10);
  }
  for (const node of fixture.nodes) t.is(world.node(node).counters.refusedCount, 0);
  await checkIdle(t, fixture);
});

test('no message goes to a replica that is down', async (t) => {
  const fixture = new VirtualFixture({ seed: 23, nodes: 3 });
  const { cluster, world, bucket } = fixture;
  const down = nodeAddress(2);
  world.crash(down);
  await cluster.run(10);
  fixture.forget();
  for (let count = 0; count < 5; count++) {
    await fixture.settle(bucket.put('k', 'v'));
    await fixture.settle(bucket.get('k', { fanout: 'all' }));
  }
  t.false(fixture.sent.some(({ target }) => target === down));
});

// ------------------------------------------------------------------------------------ amnesia

/** All dots of a key in all messages, each with the values that it was seen with. */
function valuesOfDots(fixture: VirtualFixture): Map<string, Set<string>> {
  const values = new Map<string, Set<string>>();
  const note = (record: Uint8Array | null) => {
    if (record === null) return;
    for (const { actor, counter, value } of siblingsOf(decodeVersionSet(record))) {
      const dot = `${actor}:${counter}`;
      values.set(dot, (values.get(dot) ?? new Set()).add(String(value)));
    }
  };
  for (const { message } of fixture.sent) {
    if ('record' in message) note(message.record);
    if ('copies' in message) for (const { record } of message.copies) note(record);
  }
  return values;
}

test('a wiped node reuses no version counter, and no acknowledged write is lost', async (t) => {
  for (let seed = 30; seed < 36; seed++) {
    const fixture = new VirtualFixture({ seed, nodes: 3 });
    const { cluster, world, bucket } = fixture;
    const lost = nodeAddress(0);
    await fixture.putEverywhere('k', 'first');
    const { context } = await fixture.settle(bucket.get('k', { fanout: 'all' }));
    await fixture.putEverywhere('k', 'second', context);
    const old = await fixture.settle(bucket.get('k', { fanout: 'all' }));
    await cluster.run(1_000);

    world.crash(lost);
    world.disk(lost).wipe();
    world.restart(lost);
    // The node coordinates writes without a context and with one of its earlier life, and receives
    // its own old dots.
    const written = ['u', 'v', 'w', 'x'];
    for (const [index, value] of written.entries()) {
      const options = index % 2 === 0 ? {} : { context: old.context };
      await fixture.settle(bucket.put('k', value, options));
    }
    for (let count = 0; count < 3; count++) {
      await fixture.settle(bucket.get('k', { fanout: 'all' }));
      await cluster.run(1_000);
    }
    t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill(written));
    for (const [dot, values] of valuesOfDots(fixture)) t.is(values.size, 1, `${dot}, seed ${seed}`);
    await checkIdle(t, fixture);
  }
});

// ------------------------------------------------------------------------------------ last writer wins

test('replicas of a last-writer-wins bucket agree on the newest value, whatever their clocks', async (t) => {
  for (let seed = 40; seed < 45; seed++) {
    const fixture = new VirtualFixture({ seed, nodes: 3 });
    const { cluster, world } = fixture;
    const bucket = cluster.bucket<number>('b', { codec: json<number>(), lastWriterWins: true });
    for (const [index, node] of fixture.nodes.entries()) {
      world.setClock(node, { skewMs: (index - 1) * 20_000 });
    }
    world.applyNetwork({ type: 'partition', groups: [[nodeAddress(seed % 3)]] });
    const requests = Array.from({ length: 10 }, (_, value) => bucket.put('k', value, { w: 1 }));
    await Promise.all([...requests, cluster.run(100)]);
    world.applyNetwork({ type: 'heal' });
    const { value, siblings } = await fixture.settle(bucket.get('k', { fanout: 'all', r: 3 }));
    t.is(siblings.length, 1);
    await cluster.run(1_000);
    t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill([String(value)]));
    await fixture.settle(bucket.update('k', () => 99));
    await cluster.run(1_000);
    t.deepEqual(fixture.valuesEverywhere('k'), Array(3).fill(['99']), 'what was read is replaced');
    await checkIdle(t, fixture);
  }
});

// --- Idle nodes ----------------------------------------------------------------------------------

test('an idle cluster sends only pings, gossip and anti-entropy messages', async (t) => {
  const fixture = new VirtualFixture({ seed: 50, nodes: 5 });
  await fixture.putEverywhere('k', 'v');
  await fixture.settle(fixture.bucket.get('k', { fanout: 'all' }));
  await fixture.cluster.run(1_000);
  await checkIdle(t, fixture);
  fixture.forget();
  await fixture.cluster.run(60_000);
  const kinds = new Set(fixture.sent.map(({ message }) => kindName(message.kind)));
  t.deepEqual(
    [...kinds].filter((name) => !/^(?:Ping|Sync|GossipDigest)/.test(name)),
    [],
  );
});

test('the coordinator timer fires every 20 ms for writes, and sooner to hedge a read', async (t) => {
  const fixture = new VirtualFixture({ seed: 52, nodes: 3, hedgeAfterMs: 5 });
  const { cluster, world, bucket, nodes } = fixture;
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 50 } });
  const coordinator = world.node(nodes[0]!).id;
  const cell = world.cell(nodes[0]!);
  const schedule = cell.schedule.bind(cell);
  const delaysMs: number[] = [];
  cell.schedule = (delayMs, message) => {
    if (message.kind === MessageKind.CoordinatorTimeout) delaysMs.push(delayMs);
    return schedule(delayMs, message);
  };
  const write = bucket.put('k', 'v', { coordinator });
  await cluster.run(45);
  t.deepEqual(delaysMs, [20, 20, 20]);
  const read = bucket.get('k', { coordinator });
  await fixture.settle(Promise.all([write, read]));
  const [first, second] = fixture.sentOf('ReplicaGet');
  t.true(second!.timeMs - first!.timeMs < 8, 'the read does not wait for the timer of the write');
  await checkIdle(t, fixture);
});

test("a ping reply includes the node's current load", async (t) => {
  const fixture = new VirtualFixture({ seed: 51, nodes: 3 });
  const { cluster, world, bucket, nodes } = fixture;
  world.applyNetwork({ type: 'set-default', settings: { latencyMs: 50 } });
  const request = bucket.put('k', 'v');
  await cluster.run(10);
  const coordinator = fixture.lastCoordinator('ClientPut');
  for (const node of nodes) {
    const sent: [ActorAddress, Message][] = [];
    const { self, nowMs, wallMs, random, probe } = world.cell(node);
    const send: Context['send'] = (target, message) => sent.push([target, message]);
    const context = { ...new ReplicaMachine().context, self, nowMs, wallMs, random, probe, send };
    const client = clientAddress(0);
    world.node(node).receive(context, client, ping({ requestId: 5 as RequestId, progress: null }));
    const [[target, message] = []] = sent;
    t.is(target, client);
    t.true(message?.kind === MessageKind.PingReply);
    t.like(message, { requestId: 5, heard: null });
    t.is(message?.kind === MessageKind.PingReply && message.load > 1, node === coordinator);
  }
  await fixture.settle(request);
});
