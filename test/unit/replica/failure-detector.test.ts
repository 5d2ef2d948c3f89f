/**
 * The failure detector: peers judged by their silence, by comparison and by the host's reports, and
 * which peers are probed when.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  DOWN_SUSPICION,
  FailureDetector,
  type HealthChange,
  IDLE_PEER_COUNT,
  IDLE_PROBE_COUNT_MAX,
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

/** How a peer answers. */
interface Behaviour {
  isAlive: boolean;
  latencyMs: number;
}

/**
 * One node's view of its peers. They answer after a while or not at all, over links that may lose
 * messages.
 */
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

// ------------------------------------------------------------------------------------------ down by silence

test('a dead peer is down after half a second of unanswered requests', (t) => {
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

test('probes find a dead peer that gets no requests', (t) => {
  const world = new Neighbourhood(4);
  world.run(3000);
  world.behaviours[a]!.isAlive = false;
  world.run(PROBE_IDLE_MS + 700);
  t.is(world.detector.healthOf(a), 'down');
  t.is(world.detector.healthOf(b), 'up');
});

test('a peer that is busy for a tenth of a second stays up', (t) => {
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

test('a peer that was down is up with its first message', (t) => {
  const detector = createDetector();
  detector.onSent(a, 0);
  for (let nowMs = 100; nowMs <= 600; nowMs += SWEEP_MS) detector.check(nowMs);
  t.true(detector.isDown(a));
  t.deepEqual(detector.onMessage(a, 650), { peer: a, from: 'down', to: 'up' });
  t.is(detector.onMessage(a, 651), null);
  t.like(statsOf(detector, a), { verdict: 'up', upCount: 1, slowCount: 0, downCount: 1 });
});

test('a peer that comes back is noticed within the interval of probes, a sweep and a round trip', (t) => {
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

test('loss of a third of the messages makes no busy peer down', (t) => {
  const world = new Neighbourhood(4);
  world.lossRate = 0.3;
  world.run(600_000, () => world.ask(a));
  t.is(world.downCount(a), 0);
});

test('with a third of the messages lost, idle peers are hardly ever down: the detector learns patience', (t) => {
  const world = new Neighbourhood(11);
  world.lossRate = 0.3;
  world.run(600_000);
  const counts = world.detector.stats().map(({ downCount }) => downCount);
  t.true(sum(counts) <= 5, `ten peers in ten minutes: ${counts}`);
  t.true(world.detector.stats().every(({ verdict }) => verdict !== 'down'));
});

for (const [word, latencies] of [
  ['always', [450, 450]],
  ['often', [450, 1]],
] as const) {
  test(`a peer that ${word} takes long is given time, up to a limit`, (t) => {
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

test('an outage raises the expected time only up to its limit, and is soon forgotten', (t) => {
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

test('a pause of this node makes no peer down', (t) => {
  const world = new Neighbourhood(4);
  world.run(1000, () => world.ask(a));
  world.ask(a);
  world.nowMs += 5000;
  // The timer fires first, and the answers arrive after it.
  world.sweep();
  t.deepEqual(world.changes, []);
  world.takeReplies();
  world.run(2000, () => world.ask(a));
  t.deepEqual(world.changes, []);
});

// ------------------------------------------------------------------------------------------- the host's word

test('the host\'s "down" stands against late messages and late answers', (t) => {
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

test('an answer to what was asked after the host\'s "down" makes the peer up', (t) => {
  const detector = createDetector();
  detector.onMemberStatus(a, 'down', 1000);
  t.true(detector.check(1050).probes.includes(a));
  t.deepEqual(detector.onReply(a, 1060, 10), { peer: a, from: 'down', to: 'up' });
  detector.onSent(a, 1070);
  t.is(detector.onMessage(a, 1080), null);
  detector.check(3000);
  t.like(statsOf(detector, a), { verdict: 'up', suspicion: 0 });
});

test('a peer that the host says to be down is probed at its interval, like others that are down', (t) => {
  const detector = createDetector();
  t.true(detector.check(1000).probes.includes(a));
  detector.onMemberStatus(a, 'down', 1050);
  t.false(detector.check(1100).probes.includes(a));
  t.true(detector.check(1000 + PROBE_MS).probes.includes(a));
});

test('the host\'s "up" is believed at once, and the peer judged anew', (t) => {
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

test('when a peer starts, its learned latencies and its slow state are forgotten', (t) => {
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

test('a peer several times slower than the others is slow, and up again when it is not', (t) => {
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

test('a slow peer recovers by probes alone', (t) => {
  const world = new Neighbourhood(4);
  world.run(3000, () => world.ask(a, b, c));
  world.behaviours[b]!.latencyMs = 40;
  world.run(3000, () => world.ask(a, b, c));
  t.is(world.detector.healthOf(b), 'slow');
  world.behaviours[b]!.latencyMs = 1;
  world.run(16 * PROBE_MS);
  t.is(world.detector.healthOf(b), 'up');
});

test('no peer is slow if all are equally slow, or if the difference is small', (t) => {
  const world = new Neighbourhood(4);
  for (const latencies of [
    [60, 60, 60],
    [20, 20, 60],
    [2, 60, 60],
    [1, 1, 9],
  ]) {
    for (const [index, peer] of [a, b, c].entries()) {
      world.behaviours[peer]!.latencyMs = latencies[index]!;
    }
    world.run(10_000, () => world.ask(a, b, c));
  }
  t.deepEqual(world.changes, []);
});

test('a single peer cannot be slow; one of two can', (t) => {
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

test('outliers do not make a peer slow, and its state does not flap', (t) => {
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
  t.deepEqual(
    world.changes.map(({ to }) => to),
    ['slow'],
  );
});

test('a peer that sends messages but answers none is slow', (t) => {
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

test('peers that send messages are not probed', (t) => {
  const world = new Neighbourhood(4);
  for (const peer of [a, b, c]) world.detector.onMessage(peer, 0);
  world.run(5000, () => world.ask(a, b));
  t.true(world.probes.every(({ peer }) => peer === c));
  t.is(world.probes.length, 4);
});

test('a node with many silent peers sends no more probes than one with few, and finds a dead one', (t) => {
  const world = new Neighbourhood(101);
  const roundMs = (100 / IDLE_PEER_COUNT) * PROBE_IDLE_MS;
  world.run(2 * roundMs);
  t.is(world.probes.length, 2 * 100);
  world.behaviours[a]!.isAlive = false;
  world.run(roundMs + DOWN_MS);
  t.is(world.downCount(a), 1);
});

test('a suspect is probed with every sweep, a peer that is down at its interval', (t) => {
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

test('probes per sweep are limited, and every peer has its turn', (t) => {
  const nodeCount = 1000;
  const detector = createDetector(nodeCount);
  const [idle, urgent] = [new Set<ActorAddress>(), new Set<ActorAddress>()];
  let nowMs = 0;
  for (let sweep = 0; sweep < Math.ceil((nodeCount - 1) / IDLE_PROBE_COUNT_MAX); sweep++) {
    nowMs += SWEEP_MS;
    const { probes } = detector.check(nowMs);
    t.true(probes.length <= IDLE_PROBE_COUNT_MAX);
    for (const peer of probes) {
      idle.add(peer);
      detector.onReply(peer, nowMs, 0);
    }
  }
  t.is(idle.size, nodeCount - 1);

  for (const peer of idle) detector.onMemberStatus(peer, 'down', nowMs);
  for (let sweep = 0; sweep < Math.ceil((nodeCount - 1) / URGENT_PROBE_COUNT_MAX); sweep++) {
    nowMs += SWEEP_MS;
    const { probes } = detector.check(nowMs);
    t.true(probes.length <= URGENT_PROBE_COUNT_MAX);
    for (const peer of probes) urgent.add(peer);
  }
  t.is(urgent.size, nodeCount - 1);
});

// ---------------------------------------------------------------------------------------------- at all times

test('a node does not judge itself, and accepts only addresses of nodes', (t) => {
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
  'every change is returned once, and the verdicts obey what was heard and said',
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

test('a peer is mute soon after it stops to answer, whatever else it says, and not after a pause of this node', (t) => {
  const detector = createDetector();
  const muteMs = (2 * DOWN_MS) / DOWN_SUSPICION;
  detector.check(0);
  detector.onSent(a, 0);
  t.false(detector.isUnresponsive(a, muteMs - 1));
  t.true(detector.isUnresponsive(a, muteMs));
  detector.onReply(b, 1, 1);
  t.false(detector.isUnresponsive(b, muteMs), 'it owes nothing');
  detector.onMessage(a, muteMs);
  detector.check(200);
  t.true(detector.isUnresponsive(a, 400), 'it may hear nothing of this node');
  detector.onReply(a, 400, 1);
  t.false(detector.isUnresponsive(a, 400));

  detector.check(500);
  detector.onSent(a, 600);
  t.false(detector.isUnresponsive(a, 60_000), 'answers may be waiting since the last sweep');
});

test('a sweep is calm if no peer owes an answer, and none is slow or was found to be down', (t) => {
  const detector = createDetector(3);
  t.true(detector.check(100).isStable, 'it has just sent the first probes');
  t.false(detector.check(200).isStable, 'no answers yet');
  for (const peer of [a, b]) detector.onReply(peer, 210, 110);
  t.true(detector.check(300).isStable);
  detector.onMemberStatus(a, 'down', 310);
  t.true(detector.check(400).isStable, 'the host tells when it is back');
  detector.onSent(b, 410);
  for (let nowMs = 500; nowMs < 2_000; nowMs += SWEEP_MS) t.false(detector.check(nowMs).isStable);
  t.is(detector.healthOf(b), 'down');
});
