/** Tests how a client selects a coordinator as the ring and the health of the nodes change. */
import test from 'ava';
import {
  ISOLATED_MS,
  NodeHealth,
  UNRESPONSIVE_MS,
  WRITE_RETRY_MS,
} from '../../../lib/client/node-health.ts';
import { NodeSelector } from '../../../lib/client/node-selector.ts';
import {
  type ActorAddress,
  nodeAddress,
  type PartitionId,
} from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { createRing, type Ring, reviseRing } from '../../../lib/core/ring/ring.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { weightedMembers } from '../../helpers/protocol/ring-members.ts';

const [a, b, c] = [nodeAddress(0), nodeAddress(1), nodeAddress(2)];
const { replication } = settingsOf({ n: 3, r: 2, w: 2 });
const partition = 0 as PartitionId;

function ringOf(weights: readonly number[]): Ring {
  const members = weightedMembers(weights);
  const hashSeed = { high: 1, low: 2 };
  return createRing({ partitionCount: 8, replicationFactor: 3, members, hashSeed });
}

function open(ring = ringOf([1, 1, 1])): NodeSelector {
  return new NodeSelector({ ring, random: new Prng(1), link: { threadOf: (node) => node } });
}

/**
 * Returns the fraction of reads that each node receives if all respond immediately and report their
 * load.
 */
function sharesOf(choice: NodeSelector, nowMs = 0): number[] {
  const counts = [0, 0, 0];
  for (let done = 0; done < 3000; done++) {
    const node = choice.coordinator('get', partition, replication, null, [], nowMs)!;
    counts[node]!++;
    choice.load.onSent(node);
    choice.load.onReply(node, 1 + Math.floor(counts[node]! / 10));
  }
  return counts.map((count) => count / 3000);
}

test('a node with a higher weight receives more requests, including after a ring update', (t) => {
  const ring = ringOf([1, 1, 1]);
  const isLarger = ([ofA, ofB, ofC]: number[]) => ofA! > 1.4 * ofB! && ofA! > 1.4 * ofC!;
  t.false(isLarger(sharesOf(open(ring))));
  t.true(isLarger(sharesOf(open(ringOf([4, 1, 1])))));
  const choice = open(ring);
  const later = reviseRing(ring, weightedMembers([4, 1, 1]));
  choice.updateRing(later);
  t.true(isLarger(sharesOf(choice)));
  choice.updateRing(ring);
  t.is(choice.lists.ring, later, 'an older ring changes nothing');
  const other = reviseRing(ring, weightedMembers([1, 4, 1]));
  choice.updateRing(other);
  t.is(choice.lists.ring, other, 'a different ring with the same epoch is accepted');
});

test('coordinator selection avoids down, unresponsive and partitioned nodes while others are available', (t) => {
  const leaveOut: Record<string, (choice: NodeSelector, node: ActorAddress) => void> = {
    down: (choice, node) => choice.onMemberStatus(node, 'down'),
    silent: (choice, node) => choice.health.onSent(node, 0),
    'cut off': (choice, node) => choice.health.onIsolated(node, UNRESPONSIVE_MS),
  };
  for (const [how, apply] of Object.entries(leaveOut)) {
    const choice = open();
    apply(choice, b);
    const [ofA, ofB, ofC] = sharesOf(choice, UNRESPONSIVE_MS);
    t.is(ofB, 0, how);
    t.true(ofA! > 0 && ofC! > 0, how);
    apply(choice, a);
    apply(choice, c);
    const last = choice.coordinator('get', partition, replication, null, [], UNRESPONSIVE_MS);
    t.is(last === null, how === 'down', `all nodes are ${how}`);
  }
});

test('coordinator selection prefers a partitioned node to an unresponsive one', (t) => {
  const choice = open();
  choice.health.onSent(c, 0);
  for (const node of [a, b, c]) choice.health.onIsolated(node, UNRESPONSIVE_MS);
  t.is(sharesOf(choice, UNRESPONSIVE_MS)[2], 0);
  t.is(choice.coordinator('get', partition, replication, null, [a, b], UNRESPONSIVE_MS), c);
});

test('a coordinator selected by ID must be a ring member and up', (t) => {
  const choice = open();
  t.is(choice.memberNamed('n1'), b);
  t.is(choice.memberNamed('n7'), null);
  choice.onMemberStatus(b, 'down');
  t.is(choice.memberNamed('n1'), null);
  choice.onMemberStatus(b, 'up');
  t.is(choice.memberNamed('n1'), b);
});

test('a read waits for a restarting replica node instead of using a fallback that lacks its writes', (t) => {
  const ring = ringOf([1, 1, 1, 1]);
  const choice = open(ring);
  const [first, second, third] = choice.lists.of(partition, 3);
  const ask = (operation: 'get' | 'put') =>
    choice.coordinator(operation, partition, replication, null, [], 0);
  choice.onMemberStatus(first!, 'returning');
  t.not(ask('get'), null, 'two owners are up');
  choice.onMemberStatus(second!, 'down');
  t.is(ask('get'), null);
  t.is(ask('put'), third!, 'a fallback stores the other replica');
  choice.onMemberStatus(first!, 'down');
  t.is(ask('get'), third!);
});

// --- Unresponsive nodes --------------------------------------------------------------------------

test('a node is marked unresponsive when its oldest request goes unanswered for too long', (t) => {
  const silence = new NodeHealth();
  silence.onSent(a, 100);
  silence.onSent(a, 300);
  t.false(silence.isUnresponsive(a, 99 + UNRESPONSIVE_MS));
  t.true(silence.isUnresponsive(a, 100 + UNRESPONSIVE_MS));
  t.false(
    silence.isUnresponsive(b, 100 + UNRESPONSIVE_MS),
    'a node without pending requests is not unresponsive',
  );
  silence.onMessage(a);
  t.false(silence.isUnresponsive(a, 100 + UNRESPONSIVE_MS));
});

test('an unresponsive node is periodically probed with a read', (t) => {
  const silence = new NodeHealth();
  silence.onSent(a, 0);
  let tryCount = 0;
  for (let nowMs = 0; nowMs < 60_000; nowMs += 10) {
    if (silence.isUnresponsive(a, nowMs)) continue;
    silence.onSent(a, nowMs);
    tryCount++;
  }
  // All requests of the first half second, and then one every 4.5 seconds.
  t.true(tryCount > 50 && tryCount <= 65, `${tryCount}`);
  t.false(
    silence.isHealthy(a, 60_000, WRITE_RETRY_MS),
    'writes do not probe a node that reads already probe',
  );
});

test('without reads, a single write probes an unresponsive node after a longer interval', (t) => {
  const silence = new NodeHealth();
  silence.onSent(a, 0);
  t.false(silence.isHealthy(a, WRITE_RETRY_MS - 1, WRITE_RETRY_MS));
  t.true(silence.isHealthy(a, WRITE_RETRY_MS, WRITE_RETRY_MS));
  silence.onSent(a, WRITE_RETRY_MS);
  t.false(silence.isHealthy(a, WRITE_RETRY_MS, WRITE_RETRY_MS), 'only one write probes the node');
});

test('a partitioned node is avoided temporarily but is not marked unresponsive', (t) => {
  const silence = new NodeHealth();
  silence.onIsolated(a, 100);
  t.false(silence.isHealthy(a, 99 + ISOLATED_MS, WRITE_RETRY_MS));
  t.false(silence.isUnresponsive(a, 101));
  t.true(silence.isHealthy(a, 100 + ISOLATED_MS, WRITE_RETRY_MS));
});

// --- Slow nodes ----------------------------------------------------------------------------------

/** Records three consecutive round trips to each node. */
function observe({ health }: NodeSelector, latenciesMs: readonly number[]): void {
  for (const [index, latencyMs] of latenciesMs.entries()) {
    for (const round of [1, 2, 3])
      health.of(nodeAddress(index)).onLatency(latencyMs, round * latencyMs);
  }
}

test('a lagging node receives only probes, until it replies in time', (t) => {
  const choice = open();
  observe(choice, [1, 3, 50]);
  const share = sharesOf(choice)[c]!;
  t.true(share > 0 && share < 0.01, `${share}`);
  t.is(choice.coordinator('put', partition, replication, c, [], 0), c, 'it keeps its own writes');
  choice.health.of(c).onLatency(1, 200);
  t.true(sharesOf(choice)[c]! > 0.3);
});

test('one stall does not make a node slow, however many requests it delays', (t) => {
  const choice = open();
  observe(choice, [1, 1, 1]);
  for (let sentMs = 10; sentMs < 100; sentMs++) choice.health.of(c).onLatency(300 - sentMs, 300);
  t.deepEqual(choice.health.withoutSlow([a, b, c], 300), [a, b, c]);
});

test('if one node lags and another reports a delay, the faster one remains', (t) => {
  const choice = open();
  observe(choice, [1, 50]);
  choice.health.onDelayReport(a, 20, 200);
  t.deepEqual(choice.health.withoutSlow([a, b], 200), [a]);
  choice.health.onDelayReport(a, 200, 200);
  t.deepEqual(choice.health.withoutSlow([a, b], 200), [b]);
});
