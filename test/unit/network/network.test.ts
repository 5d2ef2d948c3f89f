/** The simulated links: each verdict, each command, order, limits, counters and determinism. */
import test from 'ava';
import {
  type ActorAddress,
  clientAddress,
  nodeAddress,
  type RecordKey,
  type RequestId,
} from '../../../lib/core/base/address.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { RULE_COUNT_MAX } from '../../../lib/core/network/faults.ts';
import type { LinkCounters } from '../../../lib/core/network/link.ts';
import { Network } from '../../../lib/core/network/network.ts';
import type { VerdictEvent } from '../../../lib/core/network/observers.ts';
import { resolveCommand } from '../../../lib/core/network/resolve-command.ts';
import type {
  LinkSettings,
  MessageRuleOptions,
  NetworkCommandOptions,
} from '../../../lib/core/network/rules.ts';
import { type Message, MessageKind, ping } from '../../../lib/core/protocol/messages.ts';
import { putOfCopy } from '../../helpers/protocol/copies.ts';

const NODE_COUNT = 5;
const [a, b, c, d, e] = Array.from({ length: NODE_COUNT }, (_, index) => nodeAddress(index)) as [
  ActorAddress,
  ActorAddress,
  ActorAddress,
  ActorAddress,
  ActorAddress,
];

interface Arrival {
  readonly timeMs: number;
  readonly source: ActorAddress;
  readonly target: ActorAddress;
  readonly id: number;
}

/** A network with a clock. Pings are numbered from 1 over all links. */
class Bench {
  readonly network: Network;
  readonly arrivals: Arrival[] = [];
  nowMs = 0;
  private sentCount = 0;

  constructor(options: { seed?: number; heldCountMax?: number } = {}) {
    this.network = new Network({ seed: 1, heldCountMax: 100_000, ...options });
  }

  apply(command: NetworkCommandOptions): void {
    // Commands are cloned when they cross threads.
    const resolved = structuredClone(resolveCommand(command, NODE_COUNT));
    this.network.apply(resolved, this.nowMs, this.deliver);
  }

  setLink(source: ActorAddress, target: ActorAddress, settings: Partial<LinkSettings>): void {
    this.apply({ type: 'set-link', source, target, settings });
  }

  addRule(id: string, rule: MessageRuleOptions): void {
    this.apply({ type: 'rule', id, rule });
  }

  /** Sends a ping. @returns Its number. */
  send(source: ActorAddress, target: ActorAddress): number {
    const id = ++this.sentCount;
    this.sendMessage(source, target, ping({ requestId: id as RequestId, progress: null }));
    return id;
  }

  sendMany(source: ActorAddress, target: ActorAddress, count: number): void {
    for (let sent = 0; sent < count; sent++) this.send(source, target);
  }

  sendMessage(source: ActorAddress, target: ActorAddress, message: Message): void {
    this.network.admit(this.nowMs, source, target, message, this.deliver);
  }

  /** Moves the clock from one due time to the next. */
  runUntil(timeMs: number): void {
    while (this.network.dueMs() <= timeMs) {
      this.nowMs = Math.max(this.nowMs, this.network.dueMs());
      this.network.releaseDue(this.nowMs, this.deliver);
    }
    this.nowMs = timeMs;
  }

  ids(): number[] {
    return this.arrivals.map((arrival) => arrival.id);
  }

  /** `[time, id]` of each arrival. */
  times(): [number, number][] {
    return this.arrivals.map((arrival) => [arrival.timeMs, arrival.id]);
  }

  counters(source: ActorAddress, target: ActorAddress): LinkCounters | undefined {
    const isIt = (link: LinkCounters) => link.source === source && link.target === target;
    return this.network.counters().find(isIt);
  }

  private readonly deliver = (source: ActorAddress, target: ActorAddress, message: Message) => {
    const id = 'requestId' in message ? message.requestId : 0;
    this.arrivals.push({ timeMs: this.nowMs, source, target, id });
  };
}

function put(id: number, valueBytes = 0): Message {
  return putOfCopy(id, { key: '' as RecordKey, record: new Uint8Array(valueBytes) });
}

/** Without a value, the message has the size of its header. */
const HEADER_BYTES = 32;

test('simulated network: without faults, messages are delivered immediately and not counted', (t) => {
  const bench = new Bench();
  bench.sendMany(a, b, 3);
  t.deepEqual(bench.ids(), [1, 2, 3]);
  t.true(bench.network.canBypass);
  t.deepEqual(bench.network.counters(), []);
  t.is(bench.network.dueMs(), Number.POSITIVE_INFINITY);
});

test('simulated network: faults do not affect client or loopback messages', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'set-default', settings: { loss: 1 } });
  bench.send(clientAddress(0), a);
  bench.send(a, clientAddress(0));
  bench.send(a, a);
  t.deepEqual(bench.ids(), [1, 2, 3]);
  bench.send(a, b);
  t.is(bench.arrivals.length, 3);
});

test('simulated network: a message is delayed by exactly the link latency', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 40 });
  bench.send(a, b);
  bench.nowMs = 5;
  bench.send(a, b);
  bench.send(b, a);
  t.is(bench.network.dueMs(), 40);
  bench.runUntil(100);
  t.deepEqual(bench.times(), [
    [5, 3],
    [40, 1],
    [45, 2],
  ]);
  t.like(bench.counters(a, b), { sent: 2, delayed: 2, delivered: 2, waiting: 0 });
});

test('simulated network: a delayed message is never delivered early', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 10 });
  bench.send(a, b);
  bench.runUntil(9.999);
  t.deepEqual(bench.ids(), []);
  bench.runUntil(10);
  t.deepEqual(bench.ids(), [1]);
});

for (const jitterDistribution of ['uniform', 'exponential'] as const) {
  test(`simulated network: ${jitterDistribution} jitter preserves message order on a link`, (t) => {
    const bench = new Bench();
    bench.setLink(a, b, { latencyMs: 10, jitterMs: 50, jitterDistribution });
    for (let sent = 0; sent < 500; sent++) {
      bench.runUntil(sent);
      bench.send(a, b);
    }
    bench.runUntil(5000);
    t.deepEqual(
      bench.ids(),
      Array.from({ length: 500 }, (_, index) => index + 1),
    );
    const delays = bench.times().map(([timeMs, id]) => timeMs - (id - 1));
    t.true(delays.every((delayMs) => delayMs >= 10));
    t.true(new Set(delays).size > 10, 'the delays vary');
  });
}

test('simulated network: the configured fraction of messages is reordered', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 1, reordering: 0.3, reorderMs: 5 });
  for (let sent = 0; sent < 1000; sent++) {
    bench.runUntil(sent);
    bench.send(a, b);
  }
  bench.runUntil(5000);
  const late = bench.times().filter(([timeMs, id]) => timeMs - (id - 1) === 6);
  const punctual = bench.times().filter(([timeMs, id]) => timeMs - (id - 1) === 1);
  t.is(late.length + punctual.length, 1000);
  t.true(late.length > 230 && late.length < 370, `${late.length} of 1000`);
  t.notDeepEqual(
    bench.ids(),
    [...bench.ids()].sort((x, y) => x - y),
  );
});

test('simulated network: the configured fraction of messages is dropped and counted', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { loss: 0.2 });
  bench.sendMany(a, b, 10_000);
  const lost = 10_000 - bench.arrivals.length;
  t.true(lost > 1800 && lost < 2200, `${lost} of 10000`);
  t.like(bench.counters(a, b), { sent: 10_000, delivered: 10_000 - lost });
  t.is(bench.counters(a, b)?.dropped.loss, lost);
});

test('simulated network: a loss rate of 1 drops every message, and 0 drops none', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { loss: 1 });
  bench.setLink(a, c, { loss: 0 });
  bench.sendMany(a, b, 100);
  t.is(bench.arrivals.length, 0);
  bench.sendMany(a, c, 100);
  t.is(bench.arrivals.length, 100);
});

test('simulated network: duplicated messages are delivered twice, in order', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 10, duplication: 1 });
  bench.sendMany(a, b, 2);
  bench.runUntil(10);
  t.deepEqual(bench.ids(), [1, 1, 2, 2]);
  t.like(bench.counters(a, b), { sent: 2, duplicated: 2, delivered: 4, waiting: 0 });
});

test('simulated network: a bandwidth limit paces messages by their size', (t) => {
  const bench = new Bench();
  // 132 bytes take 132 ms at 1000 bytes a second.
  bench.setLink(a, b, { latencyMs: 5, bandwidthBytesPerSecond: 1000 });
  for (const id of [1, 2, 3]) bench.sendMessage(a, b, put(id, 132 - HEADER_BYTES));
  bench.runUntil(1000);
  t.deepEqual(bench.times(), [
    [137, 1],
    [269, 2],
    [401, 3],
  ]);
  bench.sendMessage(a, b, put(4, 132 - HEADER_BYTES));
  bench.runUntil(2000);
  t.deepEqual(bench.times().at(-1), [1137, 4], 'an idle link accumulates no burst capacity');
});

test('simulated network: a bandwidth-limited link drops messages when its queue is full', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { bandwidthBytesPerSecond: 1000, queueBytesMax: 300 });
  for (const id of [1, 2, 3, 4]) bench.sendMessage(a, b, put(id, 100 - HEADER_BYTES));
  t.is(bench.counters(a, b)?.dropped.queue, 1);
  bench.runUntil(100);
  bench.sendMessage(a, b, put(5, 100 - HEADER_BYTES));
  bench.sendMessage(a, b, put(6, 100 - HEADER_BYTES));
  bench.runUntil(1000);
  t.deepEqual(bench.times(), [
    [100, 1],
    [200, 2],
    [300, 3],
    [400, 5],
  ]);
  t.like(bench.counters(a, b)?.dropped, { queue: 2, limit: 0 });
});

test('simulated network: a message larger than the link queue passes if the queue is empty', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { bandwidthBytesPerSecond: 1000, queueBytesMax: 300 });
  bench.sendMessage(a, b, put(1, 1000 - HEADER_BYTES));
  bench.sendMessage(a, b, put(2));
  bench.runUntil(5000);
  t.deepEqual(bench.times(), [[1000, 1]]);
});

for (const set of ['set-link', 'set-default'] as const) {
  test(`simulated network: ${set} resets the bandwidth queue`, (t) => {
    const bench = new Bench();
    const command = set === 'set-link' ? { type: set, source: a, target: b } : { type: set };
    const queueBytesMax = 100;
    bench.apply({ ...command, settings: { bandwidthBytesPerSecond: 1, queueBytesMax } });
    bench.sendMessage(a, b, put(1));
    bench.apply({ ...command, settings: { bandwidthBytesPerSecond: 1000, queueBytesMax } });
    bench.sendMessage(a, b, put(2));
    bench.runUntil(100_000);
    t.deepEqual(bench.times(), [
      [32_000, 1],
      [32_000, 2],
    ]);
  });
}

test('a network partition blocks both directions, and unlisted nodes form their own group', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'partition', groups: [[a, b], [c]] });
  const nodes = [a, b, c, d, e];
  const passing: string[] = [];
  for (const source of nodes) {
    for (const target of nodes) {
      const before = bench.arrivals.length;
      if (source !== target) bench.send(source, target);
      if (bench.arrivals.length > before) passing.push(`${source}${target}`);
    }
  }
  t.deepEqual(passing, ['01', '10', '34', '43']);
  t.is(bench.counters(a, c)?.dropped.partition, 1);
});

test('a network partition replaces the previous one, and an empty group list heals it', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'partition', groups: [[a]] });
  bench.apply({ type: 'partition', groups: [[b]] });
  const id = bench.send(a, c);
  t.deepEqual(bench.ids(), [id]);
  bench.apply({ type: 'partition', groups: [] });
  t.true(bench.network.canBypass);
});

test('simulated network: block drops messages in one direction until unblock', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'block', sources: [a, b], targets: [c] });
  bench.send(a, c);
  bench.send(b, c);
  t.deepEqual(bench.ids(), []);
  bench.send(c, a);
  bench.send(a, b);
  t.deepEqual(bench.ids(), [3, 4]);
  bench.apply({ type: 'unblock', sources: [a], targets: [c] });
  bench.send(a, c);
  bench.send(b, c);
  t.deepEqual(bench.ids(), [3, 4, 5]);
});

test('simulated network: messages already in flight arrive despite a new partition', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 10 });
  bench.send(a, b);
  bench.apply({ type: 'partition', groups: [[a]] });
  bench.send(a, b);
  bench.runUntil(100);
  t.deepEqual(bench.times(), [[10, 1]]);
});

test('simulated network: a held link delivers its messages in order on release', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'hold', source: a, target: b });
  bench.sendMany(a, b, 3);
  bench.send(b, a);
  t.deepEqual(bench.ids(), [4]);
  t.like(bench.counters(a, b), { held: 3, waiting: 3, delivered: 0 });
  bench.nowMs = 7;
  bench.apply({ type: 'release', source: a, target: b });
  t.deepEqual(bench.times().slice(1), [
    [7, 1],
    [7, 2],
    [7, 3],
  ]);
  t.like(bench.counters(a, b), { held: 3, released: 3, waiting: 0, delivered: 3 });
  t.true(bench.network.canBypass);
});

test('simulated network: releasing one held link does not release others', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'hold', source: a, target: b });
  bench.apply({ type: 'hold', source: a, target: c });
  bench.send(a, b);
  bench.send(a, c);
  bench.apply({ type: 'release', source: a, target: c });
  t.deepEqual(bench.ids(), [2]);
  t.false(bench.network.canBypass);
});

test('simulated network: released messages do not overtake delayed ones', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 50 });
  bench.send(a, b);
  bench.apply({ type: 'hold', source: a, target: b });
  bench.send(a, b);
  bench.nowMs = 10;
  bench.apply({ type: 'release', source: a, target: b });
  bench.runUntil(100);
  t.deepEqual(bench.times(), [
    [50, 1],
    [50, 2],
  ]);
});

test('simulated network: messages sent after a link reset do not overtake delayed ones', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 50 });
  bench.send(a, b);
  bench.apply({ type: 'reset-link', source: a, target: b });
  t.false(bench.network.canBypass, 'the network cannot be bypassed while a message is delayed');
  bench.nowMs = 10;
  bench.send(a, b);
  bench.send(b, a);
  bench.nowMs = 60;
  bench.send(a, b);
  t.deepEqual(bench.ids(), [3], 'the first is due, but was not released yet');
  bench.runUntil(100);
  t.deepEqual(bench.ids(), [3, 1, 2, 4]);
  t.true(bench.network.canBypass);
});

test('simulated network: delivery is immediate once latency is removed and the link has drained', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 50 });
  bench.send(a, b);
  bench.runUntil(50);
  bench.setLink(a, b, {});
  bench.send(a, b);
  t.deepEqual(bench.times(), [
    [50, 1],
    [50, 2],
  ]);
});

test('a network fault rule for one message kind does not affect other kinds', (t) => {
  const bench = new Bench();
  bench.addRule('no-puts', { kinds: [MessageKind.ReplicaPut], verdict: { type: 'drop' } });
  bench.sendMessage(a, b, put(100));
  bench.send(a, b);
  t.deepEqual(bench.ids(), [1]);
  t.is(bench.counters(a, b)?.dropped.rule, 1);

  bench.addRule('no-puts', { kinds: ['ReplicaPut'], verdict: { type: 'delay', delayMs: 20 } });
  bench.sendMessage(a, b, put(101));
  bench.send(a, b);
  bench.runUntil(100);
  t.deepEqual(bench.times().slice(1), [
    [0, 2],
    [20, 101],
  ]);

  bench.apply({ type: 'remove-rule', id: 'no-puts' });
  t.true(bench.network.canBypass);
});

test('a network fault rule applies only to its sources and targets', (t) => {
  const bench = new Bench();
  bench.addRule('1', { sources: [a, b], targets: [c, d], verdict: { type: 'drop' } });
  bench.send(a, c);
  bench.send(b, d);
  bench.send(a, b);
  bench.send(c, a);
  t.deepEqual(bench.ids(), [3, 4]);
});

test('the first network fault rule that matches a message wins', (t) => {
  const bench = new Bench();
  bench.addRule('first', { kinds: ['Ping'], verdict: { type: 'deliver' } });
  bench.addRule('second', { verdict: { type: 'drop' } });
  bench.send(a, b);
  bench.sendMessage(a, b, put(100));
  t.deepEqual(bench.ids(), [1]);
});

test('blocks and holds take precedence over fault rules, which take precedence over link settings', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { loss: 1 });
  bench.addRule('through', { verdict: { type: 'deliver' } });
  bench.send(a, b);
  t.deepEqual(bench.ids(), [1]);
  bench.apply({ type: 'hold', source: a, target: b });
  bench.send(a, b);
  bench.apply({ type: 'block', sources: [a], targets: [b] });
  bench.send(a, b);
  t.deepEqual(bench.ids(), [1]);
  t.like(bench.counters(a, b), { held: 1 });
  t.is(bench.counters(a, b)?.dropped.partition, 1);
});

test('a duplicate rule delivers a message immediately and again after its delay', (t) => {
  const bench = new Bench();
  bench.addRule('twice', { verdict: { type: 'duplicate', delayMs: 30 } });
  bench.send(a, b);
  bench.runUntil(100);
  t.deepEqual(bench.times(), [
    [0, 1],
    [30, 1],
  ]);
  bench.addRule('twice', { verdict: { type: 'duplicate' } });
  bench.send(a, b);
  t.deepEqual(bench.times().slice(2), [
    [100, 2],
    [100, 2],
  ]);
});

test('removing a network fault rule delivers the messages that it held, in order', (t) => {
  const bench = new Bench();
  bench.addRule('puts', { kinds: ['ReplicaPut'], verdict: { type: 'hold' } });
  bench.sendMessage(a, b, put(100));
  bench.sendMessage(c, d, put(101));
  bench.sendMessage(a, b, put(102));
  bench.send(a, b);
  t.deepEqual(bench.ids(), [1]);
  bench.apply({ type: 'release', source: a, target: b });
  t.deepEqual(bench.ids(), [1], 'releasing a link does not release messages that a rule holds');
  bench.apply({ type: 'remove-rule', id: 'puts' });
  t.deepEqual(bench.ids(), [1, 100, 101, 102]);
});

test('replacing a network fault rule delivers its held messages and keeps its priority', (t) => {
  const bench = new Bench();
  bench.addRule('1', { verdict: { type: 'hold' } });
  bench.addRule('2', { verdict: { type: 'drop' } });
  bench.send(a, b);
  bench.addRule('1', { verdict: { type: 'deliver' } });
  t.deepEqual(bench.ids(), [1]);
  bench.send(a, b);
  t.deepEqual(bench.ids(), [1, 2]);
});

test('a network fault rule with probability 0.5 affects about half of the messages', (t) => {
  const bench = new Bench();
  bench.addRule('half', { verdict: { type: 'drop' }, probability: 0.5 });
  bench.sendMany(a, b, 1000);
  t.true(bench.arrivals.length > 430 && bench.arrivals.length < 570, `${bench.arrivals.length}`);
});

test('simulated network: default settings apply only to links without their own', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'set-default', settings: { latencyMs: 10 } });
  bench.setLink(a, b, {});
  bench.send(a, b);
  bench.send(a, c);
  bench.apply({ type: 'reset-link', source: a, target: b });
  bench.send(a, b);
  bench.runUntil(10);
  t.deepEqual(bench.times(), [
    [0, 1],
    [10, 2],
    [10, 3],
  ]);
  bench.apply({ type: 'reset-default' });
  t.true(bench.network.canBypass);
});

test('simulated network: heal removes all faults and delivers held messages, but delayed ones stay delayed', (t) => {
  const bench = new Bench();
  bench.setLink(a, b, { latencyMs: 30 });
  bench.send(a, b);
  bench.apply({ type: 'set-default', settings: { loss: 1 } });
  bench.apply({ type: 'hold', source: a, target: c });
  bench.send(a, c);
  bench.addRule('hold', { kinds: ['ReplicaPut'], verdict: { type: 'hold' } });
  bench.sendMessage(a, d, put(100));
  bench.apply({ type: 'partition', groups: [[a]] });
  bench.apply({ type: 'block', sources: [b], targets: [c] });
  bench.nowMs = 10;

  bench.apply({ type: 'heal' });
  t.deepEqual(bench.times(), [
    [10, 2],
    [10, 100],
  ]);
  t.false(bench.network.canBypass);
  for (const target of [b, c, d]) bench.send(a, target);
  bench.send(b, c);
  bench.runUntil(30);
  t.deepEqual(bench.times().slice(2), [
    [10, 4],
    [10, 5],
    [10, 6],
    [30, 1],
    [30, 3],
  ]);
  t.true(bench.network.canBypass);
});

test('simulated network: new messages are dropped when too many are held or delayed', (t) => {
  const bench = new Bench({ heldCountMax: 3 });
  bench.setLink(a, b, { latencyMs: 10 });
  bench.apply({ type: 'hold', source: a, target: c });
  bench.sendMany(a, b, 2);
  bench.sendMany(a, c, 2);
  bench.send(a, b);
  bench.send(a, d);
  t.is(bench.counters(a, b)?.dropped.limit, 1);
  t.is(bench.counters(a, c)?.dropped.limit, 1);
  bench.runUntil(10);
  bench.apply({ type: 'heal' });
  t.deepEqual(bench.ids(), [6, 1, 2, 3]);
});

test('simulated network: releasing a link at the buffer limit drops no message', (t) => {
  const bench = new Bench({ heldCountMax: 3 });
  bench.setLink(a, b, { latencyMs: 10 });
  bench.send(a, b);
  bench.apply({ type: 'hold', source: a, target: b });
  bench.sendMany(a, b, 2);
  bench.apply({ type: 'release', source: a, target: b });
  bench.runUntil(10);
  t.deepEqual(bench.ids(), [1, 2, 3]);
});

test('the number of network fault rules is limited', (t) => {
  const bench = new Bench();
  for (let index = 0; index < RULE_COUNT_MAX; index++) {
    bench.addRule(`r${index}`, { verdict: { type: 'deliver' } });
  }
  bench.addRule('r0', { verdict: { type: 'drop' } });
  const error = t.throws(() => bench.addRule('one more', { verdict: { type: 'drop' } }));
  t.true(isRingletError(error, 'RINGLET_FAULT_SPEC'));
});

test('a network observer sees the fate of each matching message and disables the fast path', (t) => {
  const bench = new Bench();
  const events: VerdictEvent[] = [];
  const remove = bench.network.observe(
    { sources: [a], targets: null, kinds: [MessageKind.Ping] },
    (event) => events.push(event),
  );
  t.false(bench.network.canBypass);
  bench.send(a, b);
  bench.send(b, a);
  bench.sendMessage(a, b, put(100));
  bench.setLink(a, b, { latencyMs: 5, duplication: 1 });
  bench.send(a, b);
  bench.apply({ type: 'block', sources: [a], targets: [c] });
  bench.send(a, c);
  bench.apply({ type: 'hold', source: a, target: d });
  bench.send(a, d);
  t.deepEqual(
    events.map((event) => [event.target, event.verdict]),
    [
      [b, { type: 'deliver' }],
      [b, { type: 'delay', delayMs: 5 }],
      [b, { type: 'duplicate' }],
      [b, { type: 'delay', delayMs: 5 }],
      [c, { type: 'drop', reason: 'partition' }],
      [d, { type: 'hold' }],
    ],
  );
  remove();
  bench.apply({ type: 'heal' });
  t.is(events.length, 6);
  bench.runUntil(10);
  t.true(bench.network.canBypass);
});

test('activeFaultCommands reproduces the current faults on another network', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'set-default', settings: { latencyMs: 5 } });
  bench.setLink(a, b, { loss: 1 });
  bench.apply({ type: 'partition', groups: [[a, b], [c]] });
  bench.apply({ type: 'block', sources: [a, b], targets: [c] });
  bench.apply({ type: 'hold', source: b, target: a });
  bench.addRule('x', { verdict: { type: 'drop' }, probability: 0.5 });
  const commands = bench.network.activeFaultCommands();
  t.deepEqual(commands.map(({ type }) => type).sort(), [
    'block',
    'block',
    'hold',
    'partition',
    'rule',
    'set-default',
    'set-link',
  ]);
  t.deepEqual(
    commands.find(({ type }) => type === 'partition'),
    {
      type: 'partition',
      groups: [[a, b], [c]],
    },
  );
  const other = new Bench();
  for (const command of commands) other.apply(command);
  t.deepEqual(other.network.activeFaultCommands(), commands);

  bench.apply({ type: 'heal' });
  t.deepEqual(bench.network.activeFaultCommands(), []);
});

test('link counters are returned as a snapshot, sorted by source and target', (t) => {
  const bench = new Bench();
  bench.setLink(b, a, { loss: 1 });
  bench.send(b, a);
  bench.send(a, c);
  bench.send(a, b);
  const counters = bench.network.counters();
  t.deepEqual(
    counters.map(({ source, target }) => [source, target]),
    [
      [a, b],
      [a, c],
      [b, a],
    ],
  );
  counters[2]!.dropped.loss = 99;
  t.is(bench.counters(b, a)?.dropped.loss, 1);
});

const noisy: Partial<LinkSettings> = {
  latencyMs: 5,
  jitterMs: 20,
  jitterDistribution: 'exponential',
  loss: 0.1,
  duplication: 0.1,
  reordering: 0.2,
};

/** Sends 300 pings over `c > d` and as many over `a > b`. @returns The arrivals of `c > d`. */
function arrivalsOfNoise(seed: number, settingsOfAb: Partial<LinkSettings>): [number, number][] {
  const bench = new Bench({ seed });
  bench.setLink(c, d, noisy);
  bench.setLink(a, b, settingsOfAb);
  for (let sent = 0; sent < 300; sent++) {
    bench.runUntil(sent);
    bench.send(a, b);
    bench.send(c, d);
  }
  bench.runUntil(10_000);
  const ofCd = bench.arrivals.filter(({ source }) => source === c);
  return ofCd.map(({ timeMs, id }) => [timeMs, id]);
}

test('simulated network: faults are deterministic for a seed and differ between seeds', (t) => {
  t.deepEqual(arrivalsOfNoise(7, noisy), arrivalsOfNoise(7, noisy));
  t.notDeepEqual(arrivalsOfNoise(7, noisy), arrivalsOfNoise(8, noisy));
});

test('traffic on one link does not change the random draws of another', (t) => {
  t.deepEqual(arrivalsOfNoise(7, {}), arrivalsOfNoise(7, noisy));
});

test('a deterministic fault rule does not change the random faults of other messages', (t) => {
  const idsOfPings = (hasPuts: boolean) => {
    const bench = new Bench();
    bench.setLink(a, b, { loss: 0.5 });
    bench.addRule('no-puts', { kinds: ['ReplicaPut'], verdict: { type: 'drop' } });
    for (let sent = 0; sent < 100; sent++) {
      if (hasPuts) bench.sendMessage(a, b, put(1000));
      bench.send(a, b);
    }
    return bench.ids();
  };
  t.deepEqual(idsOfPings(true), idsOfPings(false));
});

test('two links with the same settings have independent random delays', (t) => {
  const bench = new Bench();
  bench.apply({ type: 'set-default', settings: { latencyMs: 0, jitterMs: 100 } });
  bench.send(a, b);
  bench.send(b, a);
  bench.send(a, c);
  bench.runUntil(100);
  t.is(new Set(bench.times().map(([timeMs]) => timeMs)).size, 3);
});
