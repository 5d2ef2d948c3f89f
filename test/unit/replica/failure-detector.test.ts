/**
 * Tests the failure detector: timeouts, relative latency, status reports from the host, and probe
 * scheduling.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  DOWN_SUSPICION,
  FailureDetector,
  type HealthChange,
  IDLE_FACTOR_MAX,
  IDLE_PROBE_COUNT_MAX,
  NEIGHBOR_COUNT,
  type PeerHealth,
  type PeerStats,
  URGENT_PROBE_COUNT_MAX,
} from '../../../actors/replica/failure-detector.ts';
import { type ActorAddress, clientAddress, nodeAddress } from '../../../lib/core/base/address.ts';
import { AssertionError } from '../../../lib/core/base/assert.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import '../../helpers/runner/same-cases.ts';

const SWEEP_MS = 100;
const STEP_MS = 10;
const PROBE_MS = 500;
const PROBE_IDLE_MS = 1000;
const DOWN_MS = 480;

const self = nodeAddress(0);
const [a, b, c] = [nodeAddress(1), nodeAddress(2), nodeAddress(3)];

function createDetector(nodeCount = 4) {
  return new FailureDetector({
    self,
    members: Array.from({ length: nodeCount }, (_, index) => nodeAddress(index)),
    probeMs: PROBE_MS,
    probeIdleMs: PROBE_IDLE_MS,
    downMs: DOWN_MS,
  });
}

function statsOf(detector: FailureDetector, peer: ActorAddress): PeerStats {
  return detector.stats().find((each) => each.peer === peer)!;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

/** How a peer responds. */
interface Behaviour {
  isAlive: boolean;
  latencyMs: number;
}

/** One node's view of its peers. They reply after a delay or not at all, over lossy links. */
class Neighbourhood {
  readonly detector: FailureDetector;
  readonly behaviours: Behaviour[];
  readonly changes: (HealthChange & { atMs: number })[] = [];
  readonly probes: { peer: ActorAddress; atMs: number }[] = [];
  nowMs = 0;
  lossRate = 0;
  private readonly random = new Prng(7);
  private replies: { peer: ActorAddress; sentMs: number; atMs: number }[] = [];

  constructor(nodeCount: number) {
    this.detector = createDetector(nodeCount);
    this.behaviours = Array.from({ length: nodeCount }, () => ({ isAlive: true, latencyMs: 1 }));
  }

  /** Sends a request to each of these peers. */
  ask(...peers: ActorAddress[]): void {
    for (const peer of peers) {
      this.detector.onSent(peer, this.nowMs);
      this.deliver(peer);
    }
  }

  /** Lets time pass. @param everyStep What the node does besides, every {@link STEP_MS}. */
  run(durationMs: number, everyStep: () => void = () => {}): void {
    const endMs = this.nowMs + durationMs;
    while (this.nowMs < endMs) {
      this.nowMs += STEP_MS;
      this.takeReplies();
      everyStep();
      if (this.nowMs % SWEEP_MS === 0) this.sweep();
    }
  }

  /** How often the peer became down. */
  downCount(peer: ActorAddress): number {
    return this.changes.filter((change) => change.peer === peer && change.to === 'down').length;
  }

  takeReplies(): void {
    const due = this.replies.filter(({ atMs }) => atMs <= this.nowMs);
    this.replies = this.replies.filter(({ atMs }) => atMs > this.nowMs);
    for (const { peer, sentMs, atMs } of due) {
      if (!this.behaviours[peer]!.isAlive) continue;
      this.note(this.detector.onReply(peer, this.nowMs, atMs - sentMs));
    }
  }

  sweep(): void {
    const { probes, changes } = this.detector.check(this.nowMs);
    for (const change of changes) this.note(change);
    for (const peer of probes) {
      this.probes.push({ peer, atMs: this.nowMs });
      this.deliver(peer);
    }
  }

  note(change: HealthChange | null): void {
    if (change !== null) this.changes.push({ ...change, atMs: this.nowMs });
  }

  private deliver(peer: ActorAddress): void {
    const { isAlive, latencyMs } = this.behaviours[peer]!;
    const isLost = this.random.chance(this.lossRate) || this.random.chance(this.lossRate);
    if (!isAlive || isLost) return;
    this.replies.push({ peer, sentMs: this.nowMs, atMs: this.nowMs + latencyMs });
  }
}

// --- Timeouts ------------------------------------------------------------------------------------

test('failure detector: a peer is marked down after about 500 ms of unanswered requests', (t) => {
  const world = new Neighbourhood(4);
  world.run(2000, () => world.ask(a));
  world.behaviours[a]!.isAlive = false;
  const diedMs = world.nowMs;
  world.run(1000, () => world.ask(a));
  t.is(world.changes.length, 1);
  const [change] = world.changes;
  t.like(change, { peer: a, from: 'up', to: 'down' });
  const tookMs = change!.atMs - diedMs;
  t.true(tookMs >= 400 && tookMs <= 600, `${tookMs} ms`);
  t.true(world.detector.isDown(a));
  t.is(world.detector.healthOf(b), 'up');
});

test('failure detector: probes find a dead peer that receives no requests', (t) => {
  const world = new Neighbourhood(4);
  world.run(3000);
  world.behaviours[a]!.isAlive = false;
  world.run(PROBE_IDLE_MS + 700);
  t.is(world.detector.healthOf(a), 'down');
  t.is(world.detector.healthOf(b), 'up');
});

test('failure detector: a peer that stalls for 100 ms stays up', (t) => {
  const world = new Neighbourhood(4);
  for (let round = 0; round < 50; round++) {
    world.behaviours[a]!.latencyMs = 100;
    world.run(STEP_MS, () => world.ask(a));
    world.behaviours[a]!.latencyMs = 1;
    world.run(190);
  }
  t.is(world.downCount(a), 0);
  t.true(statsOf(world.detector, a).suspicion < 1);
});

test('failure detector: a down peer is marked up on its first message', (t) => {
  const detector = createDetector();
  detector.onSent(a, 0);
  for (let nowMs = 100; nowMs <= 600; nowMs += SWEEP_MS) detector.check(nowMs);
  t.true(detector.isDown(a));
  t.deepEqual(detector.onMessage(a, 650), { peer: a, from: 'down', to: 'up' });
  t.is(detector.onMessage(a, 651), null);
  t.like(statsOf(detector, a), { verdict: 'up', upCount: 1, slowCount: 0, downCount: 1 });
});

test('failure detector: a recovered peer is noticed within about one probe interval', (t) => {
  for (let restMs = 0; restMs < 600; restMs += 70) {
    const world = new Neighbourhood(4);
    world.behaviours[a]!.isAlive = false;
    world.run(3000 + restMs);
    t.true(world.detector.isDown(a));
    world.behaviours[a]!.isAlive = true;
    const backMs = world.nowMs;
    world.run(2000);
    const change = world.changes.at(-1)!;
    t.like(change, { peer: a, to: 'up' });
    t.true(change.atMs - backMs <= PROBE_MS + SWEEP_MS + STEP_MS);
  }
});

test('failure detector: 30% message loss does not mark a busy peer down', (t) => {
  const world = new Neighbourhood(4);
  world.lossRate = 0.3;
  world.run(600_000, () => world.ask(a));
  t.is(world.downCount(a), 0);
});

test('failure detector: 30% message loss rarely marks an idle peer down', (t) => {
  const world = new Neighbourhood(11);
  world.lossRate = 0.3;
  world.run(600_000);
  const counts = world.detector.stats().map(({ downCount }) => downCount);
  t.true(sum(counts) <= 5, `eight neighbors in ten minutes: ${counts}`);
  t.true(world.detector.stats().every(({ verdict }) => verdict !== 'down'));
});

for (const [word, latencies] of [
  ['always', [450, 450]],
  ['often', [450, 1]],
] as const) {
  test(`failure detector: a peer that is ${word} slow gets a longer but bounded timeout`, (t) => {
    const world = new Neighbourhood(4);
    for (let second = 0; second < 30; second++) {
      world.behaviours[a]!.latencyMs = latencies[second % 2]!;
      world.run(1000);
    }
    t.is(world.downCount(a), 0);
    world.behaviours[a]!.isAlive = false;
    const diedMs = world.nowMs;
    world.run(10_000, () => world.ask(a));
    const change = world.changes.findLast(({ peer, to }) => peer === a && to === 'down')!;
    t.true(change.atMs - diedMs > 1000);
    t.true(change.atMs - diedMs <= DOWN_SUSPICION * 500 + SWEEP_MS);
  });
}

test('failure detector: an outage raises the adaptive timeout only temporarily and up to its cap', (t) => {
  for (const [calmMs, detectionMsMax] of [
    [2000, DOWN_SUSPICION * 500],
    [15_000, 500],
  ] as const) {
    const world = new Neighbourhood(4);
    world.behaviours[a]!.isAlive = false;
    world.run(300_000);
    world.behaviours[a]!.isAlive = true;
    world.run(calmMs);
    t.is(world.detector.healthOf(a), 'up');
    world.behaviours[a]!.isAlive = false;
    world.run(PROBE_IDLE_MS + detectionMsMax + 2 * SWEEP_MS);
    t.is(world.detector.healthOf(a), 'down');
  }
});

test('failure detector: a local pause does not mark peers down', (t) => {
  const world = new Neighbourhood(4);
  world.run(1000, () => world.ask(a));
  world.ask(a);
  world.nowMs += 5000;
  // The timer fires before the replies arrive.
  world.sweep();
  t.deepEqual(world.changes, []);
  world.takeReplies();
  world.run(2000, () => world.ask(a));
  t.deepEqual(world.changes, []);
});

// --- Status reports from the host ----------------------------------------------------------------

test('failure detector: late messages do not revive a peer that the host reported down', (t) => {
  const detector = createDetector();
  detector.onSent(a, 900);
  t.deepEqual(detector.onMemberStatus(a, 'down', 1000), { peer: a, from: 'up', to: 'down' });
  t.is(detector.onMemberStatus(a, 'down', 1000), null);
  t.is(detector.onMessage(a, 1100), null);
  t.is(detector.onReply(a, 1100, 200), null);
  t.is(detector.onReply(a, 1100, 100), null);
  t.is(detector.onReply(a, 1100, null), null);
  t.true(detector.isDown(a));
});

test('failure detector: a reply to a new probe revives a peer that the host reported down', (t) => {
  const detector = createDetector();
  detector.onMemberStatus(a, 'down', 1000);
  t.true(detector.check(1050).probes.includes(a));
  t.deepEqual(detector.onReply(a, 1060, 10), { peer: a, from: 'down', to: 'up' });
  detector.onSent(a, 1070);
  t.is(detector.onMessage(a, 1080), null);
  detector.check(3000);
  t.like(statsOf(detector, a), { verdict: 'up', suspicion: 0 });
});

test('failure detector: a peer that the host reported down is still probed periodically', (t) => {
  const detector = createDetector();
  t.true(detector.check(1000).probes.includes(a));
  detector.onMemberStatus(a, 'down', 1050);
  t.false(detector.check(1100).probes.includes(a));
  t.true(detector.check(1000 + PROBE_MS).probes.includes(a));
});

test('failure detector: an "up" report from the host takes effect immediately and resets the peer\'s statistics', (t) => {
  const detector = createDetector();
  detector.onReply(a, 100, 90);
  detector.check(100);
  detector.onReply(a, 110, 10);
  detector.check(110);
  t.like(statsOf(detector, a), { replyMs: 80, latestReplyMs: 10 });
  detector.onReply(a, 110, 90);
  detector.onSent(a, 120);
  detector.onMemberStatus(a, 'down', 130);
  t.deepEqual(detector.onMemberStatus(a, 'up', 180), { peer: a, from: 'down', to: 'up' });
  t.is(detector.onMemberStatus(a, 'up', 190), null);
  detector.check(200);
  t.like(statsOf(detector, a), {
    suspicion: 0,
    replyMs: null,
    latestReplyMs: null,
    unansweredMs: 0,
  });
});

test("failure detector: a peer's latency history and slow status are reset when it restarts", (t) => {
  const world = new Neighbourhood(4);
  world.behaviours[a]!.latencyMs = 450;
  world.run(10_000, () => world.ask(b, c));
  t.is(world.detector.healthOf(a), 'slow');
  world.note(world.detector.onMemberStatus(a, 'up', world.nowMs));
  world.behaviours[a]!.isAlive = false;
  world.run(SWEEP_MS);
  t.is(world.detector.healthOf(a), 'up');
  world.run(600, () => world.ask(a));
  t.is(world.detector.healthOf(a), 'down');
});

// ----------------------------------------------------------------------------------------------------- slow

test('failure detector: a peer much slower than the others is marked slow until it recovers', (t) => {
  const world = new Neighbourhood(4);
  world.run(3000, () => world.ask(a, b, c));
  t.deepEqual(world.changes, []);
  world.behaviours[b]!.latencyMs = 40;
  world.run(3000, () => world.ask(a, b, c));
  world.behaviours[b]!.latencyMs = 1;
  world.run(5000, () => world.ask(a, b, c));
  t.deepEqual(
    world.changes.map(({ peer, from, to }) => ({ peer, from, to })),
    [
      { peer: b, from: 'up', to: 'slow' },
      { peer: b, from: 'slow', to: 'up' },
    ],
  );
});

test('failure detector: probes alone clear the slow status of a recovered peer', (t) => {
  const world = new Neighbourhood(4);
  world.run(3000, () => world.ask(a, b, c));
  world.behaviours[b]!.latencyMs = 40;
  world.run(3000, () => world.ask(a, b, c));
  t.is(world.detector.healthOf(b), 'slow');
  world.behaviours[b]!.latencyMs = 1;
  world.run(16 * PROBE_MS);
  t.is(world.detector.healthOf(b), 'up');
});

test('failure detector: no peer is marked slow if the latencies are similar', (t) => {
  const world = new Neighbourhood(4);
  for (const latencies of [
    [60, 60, 60],
    [20, 20, 60],
    [2, 60, 60],
    [1, 1, 4],
  ]) {
    for (const [index, peer] of [a, b, c].entries()) {
      world.behaviours[peer]!.latencyMs = latencies[index]!;
    }
    world.run(10_000, () => world.ask(a, b, c));
  }
  t.deepEqual(world.changes, []);
});

test('failure detector: a peer is marked slow only if there is another live peer to compare with', (t) => {
  for (const [nodeCount, isOtherAlive, expected] of [
    [2, false, 'up'],
    [3, false, 'up'],
    [3, true, 'slow'],
  ] as const) {
    const world = new Neighbourhood(nodeCount);
    world.run(3000, () => world.ask(a));
    if (nodeCount === 3) world.behaviours[b]!.isAlive = isOtherAlive;
    world.run(3000, () => world.ask(a));
    world.behaviours[a]!.latencyMs = 200;
    world.run(5000, () => world.ask(a));
    t.is(world.detector.healthOf(a), expected);
    t.is(statsOf(world.detector, a).slowCount, expected === 'slow' ? 1 : 0);
  }
});

test('failure detector: latency outliers do not mark a peer slow or cause flapping', (t) => {
  const world = new Neighbourhood(4);
  for (let round = 0; round < 30; round++) {
    world.behaviours[b]!.latencyMs = 300;
    world.run(100, () => world.ask(a, b, c));
    world.behaviours[b]!.latencyMs = 1;
    world.run(1900, () => world.ask(a, b, c));
  }
  t.deepEqual(world.changes, []);
  for (let round = 0; round < 100; round++) {
    world.behaviours[b]!.latencyMs = 40;
    world.run(100, () => world.ask(a, b, c));
    world.behaviours[b]!.latencyMs = 1;
    world.run(400, () => world.ask(a, b, c));
  }
  t.deepEqual(world.changes, []);
});

test('failure detector: a peer that sends messages but never replies is marked slow', (t) => {
  const world = new Neighbourhood(4);
  world.behaviours[a]!.isAlive = false;
  world.run(5000, () => {
    world.ask(a);
    world.note(world.detector.onMessage(a, world.nowMs));
  });
  t.is(world.detector.healthOf(a), 'slow');
  t.true(statsOf(world.detector, a).unansweredMs > 4000);
  world.behaviours[a]!.isAlive = true;
  world.run(16 * PROBE_MS);
  t.is(world.detector.healthOf(a), 'up');
});

// --------------------------------------------------------------------------------------------------- probes

test('failure detector: peers with recent traffic are not probed', (t) => {
  const world = new Neighbourhood(4);
  for (const peer of [a, b, c]) world.detector.onMessage(peer, 0);
  world.run(5000, () => world.ask(a, b));
  t.true(world.probes.every(({ peer }) => peer === c));
  t.is(world.probes.length, 4);
});

test('failure detector: the probe rate stays bounded with 100 idle peers, and a dead neighbor is still found', (t) => {
  const world = new Neighbourhood(101);
  const roundMs = IDLE_FACTOR_MAX * PROBE_IDLE_MS;
  world.run(2 * roundMs);
  t.is(world.probes.length, 2 * NEIGHBOR_COUNT);
  world.behaviours[a]!.isAlive = false;
  world.run(roundMs + DOWN_MS);
  t.is(world.downCount(a), 1);
});

test('failure detector: a suspected peer is probed on every check, and a down peer once per probe interval', (t) => {
  const world = new Neighbourhood(4);
  world.run(1000, () => world.ask(a));
  world.run(20);
  world.behaviours[a]!.isAlive = false;
  world.ask(a);
  const probeTimes = () => world.probes.filter(({ peer }) => peer === a).map(({ atMs }) => atMs);
  const before = probeTimes().length;
  world.run(500);
  t.deepEqual(probeTimes().slice(before), [1100, 1200, 1300, 1400]);
  world.run(2000);
  t.deepEqual(probeTimes().slice(before + 4), [1900, 2400, 2900, 3400]);
});

test('failure detector: probes per check are limited, and every suspected peer is eventually probed', (t) => {
  const world = new Neighbourhood(200);
  world.run(SWEEP_MS);
  t.is(world.probes.length, IDLE_PROBE_COUNT_MAX);
  for (const [index, behaviour] of world.behaviours.entries()) {
    behaviour.isAlive = false;
    world.ask(nodeAddress(index));
  }
  const checkCount = 200 / URGENT_PROBE_COUNT_MAX;
  world.run(checkCount * SWEEP_MS);
  t.is(world.probes.length, IDLE_PROBE_COUNT_MAX + checkCount * URGENT_PROBE_COUNT_MAX);
  t.is(new Set(world.probes.map(({ peer }) => peer)).size, 199);
});

const distant = nodeAddress(500);

test('failure detector: a distant peer is monitored from a request until it is healthy and idle', (t) => {
  const world = new Neighbourhood(1000);
  const { detector } = world;
  detector.onMessage(distant, 0);
  t.false(detector.isUnresponsive(distant, 0));
  t.deepEqual(
    detector.stats().map(({ peer }): number => peer),
    [1, 2, 3, 4, 996, 997, 998, 999],
  );
  world.run(SWEEP_MS);
  world.behaviours[distant]!.isAlive = false;
  world.ask(distant);
  world.run(DOWN_MS + SWEEP_MS);
  t.deepEqual(detector.downPeers, [distant]);
  world.run(10 * PROBE_IDLE_MS);
  world.behaviours[distant]!.isAlive = true;
  world.run(PROBE_MS + 2 * PROBE_IDLE_MS);
  t.like(statsOf(detector, distant), { verdict: 'up', upCount: 1, downCount: 1 });
  t.false(detector.isMonitored(distant));
});

test('failure detector: a distant peer that the host reported down is probed only after it sends a message', (t) => {
  const world = new Neighbourhood(1000);
  world.detector.onMemberStatus(distant, 'down', 0);
  world.run(10 * PROBE_MS);
  t.false(world.probes.some(({ peer }) => peer === distant));
  world.detector.onMessage(distant, world.nowMs);
  t.deepEqual(world.detector.downPeers, [distant]);
  world.run(2 * SWEEP_MS);
  t.deepEqual(world.detector.downPeers, []);
});

// ---------------------------------------------------------------------------------------------- at all times

test('failure detector: a node does not monitor itself, and rejects client addresses', (t) => {
  const detector = createDetector();
  detector.onSent(self, 0);
  t.is(detector.onMessage(self, 1), null);
  t.is(detector.onReply(self, 1, 1), null);
  t.is(detector.onMemberStatus(self, 'down', 1), null);
  detector.check(10_000);
  t.is(detector.healthOf(self), 'up');
  t.deepEqual(
    detector.stats().map(({ peer }) => peer),
    [a, b, c],
  );
  t.throws(() => detector.onMessage(clientAddress(0), 0), { instanceOf: AssertionError });
});

const peerArbitrary = fc.constantFrom(a, b, c);
const eventArbitrary = fc.record({
  kind: fc.constantFrom('sent', 'heard', 'reply', 'reply of unknown age', 'down', 'up', 'sweep'),
  peer: peerArbitrary,
  pauseMs: fc.integer({ min: 0, max: 400 }),
  latencyMs: fc.integer({ min: 0, max: 1000 }),
});

testProp(
  'failure detector: random events give consistent peer states, and each transition is reported once',
  [fc.array(eventArbitrary, { maxLength: 300 })],
  (t, events) => {
    const detector = createDetector();
    const seen = new Map<ActorAddress, PeerHealth>([a, b, c].map((peer) => [peer, 'up']));
    /** When the host reported peers as down, for those that have not answered a later request. */
    const hostDownMs = new Map<ActorAddress, number>();
    const note = (change: HealthChange | null) => {
      if (change === null) return;
      t.is(seen.get(change.peer), change.from);
      t.not(change.from, change.to);
      seen.set(change.peer, change.to);
    };
    let nowMs = 0;
    for (const { kind, peer, pauseMs, latencyMs } of events) {
      nowMs += pauseMs;
      const isHostDown = hostDownMs.has(peer);
      if (kind === 'sent') detector.onSent(peer, nowMs);
      if (kind === 'heard') {
        note(detector.onMessage(peer, nowMs));
        t.is(detector.isDown(peer), isHostDown);
      }
      if (kind === 'reply') {
        note(detector.onReply(peer, nowMs, latencyMs));
        const isLate = isHostDown && nowMs - latencyMs <= hostDownMs.get(peer)!;
        t.is(detector.isDown(peer), isLate);
        if (!isLate) hostDownMs.delete(peer);
      }
      if (kind === 'reply of unknown age') {
        note(detector.onReply(peer, nowMs, null));
        t.is(detector.isDown(peer), isHostDown);
      }
      if (kind === 'down') {
        note(detector.onMemberStatus(peer, 'down', nowMs));
        hostDownMs.set(peer, nowMs);
        t.true(detector.isDown(peer));
      }
      if (kind === 'up') {
        note(detector.onMemberStatus(peer, 'up', nowMs));
        hostDownMs.delete(peer);
        t.is(detector.healthOf(peer), 'up');
      }
      if (kind === 'sweep') {
        const { probes, changes } = detector.check(nowMs);
        for (const change of changes) note(change);
        t.is(new Set(probes).size, probes.length);
      }
      for (const each of [a, b, c]) t.is(detector.healthOf(each), seen.get(each)!);
    }
    for (const each of detector.stats()) {
      const isDown = each.verdict === 'down';
      t.true(isDown || each.suspicion < DOWN_SUSPICION);
      t.true(each.downCount - Number(isDown) <= each.upCount);
    }
  },
);

test('failure detector: a peer that stops replying is soon unresponsive, unless this node was paused', (t) => {
  const detector = createDetector();
  const muteMs = (2 * DOWN_MS) / DOWN_SUSPICION;
  detector.check(0);
  detector.onSent(a, 0);
  t.false(detector.isUnresponsive(a, muteMs - 1));
  t.true(detector.isUnresponsive(a, muteMs));
  detector.onReply(b, 1, 1);
  t.false(detector.isUnresponsive(b, muteMs), 'the peer has no outstanding requests');
  detector.onMessage(a, muteMs);
  detector.check(200);
  t.true(detector.isUnresponsive(a, 400), "the peer may not be receiving this node's messages");
  detector.onReply(a, 400, 1);
  t.false(detector.isUnresponsive(a, 400));

  detector.check(500);
  detector.onSent(a, 600);
  t.false(
    detector.isUnresponsive(a, 60_000),
    'replies may have been queued while this node was paused',
  );
});

test('failure detector: a check is stable only if no reply is pending and no peer has timed out', (t) => {
  const detector = createDetector(3);
  t.true(detector.check(100).isStable, 'the detector has just sent its first probes');
  t.false(detector.check(200).isStable, 'no replies have arrived yet');
  for (const peer of [a, b]) detector.onReply(peer, 210, 110);
  t.true(detector.check(300).isStable);
  detector.onMemberStatus(a, 'down', 310);
  t.true(detector.check(400).isStable, 'the host reports when the peer is up again');
  detector.onSent(b, 410);
  for (let nowMs = 500; nowMs < 2_000; nowMs += SWEEP_MS) t.false(detector.check(nowMs).isStable);
  t.is(detector.healthOf(b), 'down');
});
