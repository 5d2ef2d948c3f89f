/**
 * Tests client backpressure and failover: which requests are sent, queued, retried and rejected.
 */
import test from 'ava';
import { Client, type ClientPutResult, type RequestSettings } from '../../../lib/client/client.ts';
import { type NodeStatus, UNRESPONSIVE_MS } from '../../../lib/client/node-health.ts';
import {
  type ActorAddress,
  bucketPrefix,
  clientAddress,
  type PartitionId,
  type RequestId,
  recordKey,
} from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import { defaultLimits, type Limits } from '../../../lib/core/config/limits.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import {
  type ClientPut,
  type Message,
  MessageKind,
  type PutStatus,
  requestStalled,
  type ScanStatus,
} from '../../../lib/core/protocol/messages.ts';
import { diskFullReplyOf } from '../../../lib/core/protocol/rejections.ts';
import { createRing } from '../../../lib/core/ring/ring.ts';
import { settingsOf } from '../../helpers/cluster/request-settings.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';
import { samples } from '../../helpers/protocol/samples.ts';

/** The maximum size of the send window. `WINDOW` is its initial size. */
const SENT_COUNT_MAX = defaultLimits.clientSentCountMax;
const WINDOW = SENT_COUNT_MAX / 4;
const TIMEOUT_MS = 1000;

const ring = createRing({
  partitionCount: 8,
  replicationFactor: 3,
  members: equalMembers(3),
  hashSeed: { high: 1, low: 2 },
});

const quorums = { n: 3, r: 2, w: 2 };

interface Sent {
  readonly target: ActorAddress;
  readonly message: ClientPut;
}

interface SentScan {
  readonly target: ActorAddress;
  readonly requestId: RequestId;
}

/** A client whose nodes are played by the test. */
class Fixture {
  nowMs = 0;
  readonly scans: SentScan[] = [];
  /** Whether each finished request counted as failed. */
  readonly failures: boolean[] = [];
  /** Messages that no node has answered yet. */
  readonly sent: Sent[] = [];
  /** The outcome of each request: `stored`, or the error code and whether it is definite. */
  readonly ends = new Map<number, string>();
  readonly client: Client;
  /** The node that writes prefer. */
  preferred: ActorAddress | null = null;
  isFull = false;
  flushCount = 0;

  constructor(limits: Partial<Limits> = {}) {
    this.client = new Client({
      address: clientAddress(0),
      ring,
      random: new Prng(1),
      limits: { ...defaultLimits, ...limits },
      link: {
        send: (_, target, message) => this.take(target, message),
        flush: () => {
          this.flushCount++;
        },
        keepSweeping: () => {},
        setTimer: () => {},
        nowMs: () => this.nowMs,
        threadOf: () => 0,
        inNextRound: (callback) => callback(),
      },
      onEnded: (_operation, _latencyMs, hasFailed) => this.failures.push(hasFailed),
    });
  }

  private take(target: ActorAddress, message: Message): boolean {
    if (message.kind === MessageKind.ClientScan) {
      this.scans.push({ target, requestId: message.requestId });
      return true;
    }
    if (this.isFull || message.kind !== MessageKind.ClientPut) return false;
    this.sent.push({ target, message });
    return true;
  }

  /** Begins a write whose value is its number. */
  put(
    number: number,
    settings: Partial<RequestSettings> = {},
    valueBytes = 8,
    isSequenced = false,
  ): Uint8Array {
    const value = new Uint8Array(valueBytes);
    new DataView(value.buffer).setUint32(0, number);
    const { preferred } = this;
    const write = isSequenced
      ? { record: value, sequenceNumber: number }
      : { value, context: [], preferred, lastWriterWins: true };
    const asked = { ...settingsOf(quorums), timeoutMs: TIMEOUT_MS, ...settings };
    const key = recordKey(bucketPrefix('b'), `k${number}`);
    const onDone = (_: ClientPutResult) => this.ends.set(number, 'stored');
    const onFailed = ({ code, definite }: RingletError) =>
      this.ends.set(number, `${code} ${definite ? 'definite' : 'indefinite'}`);
    this.client.startPut(0 as PartitionId, key, write, asked, onDone, onFailed);
    return value;
  }

  /** Starts a scan, whose outcome is recorded under `number`. */
  scan(number: number): SentScan {
    const onDone = () => this.ends.set(number, 'read');
    const onFailed = ({ code }: RingletError) => this.ends.set(number, code);
    this.client.startScan(samples.ClientScan.wanted, settingsOf(quorums), onDone, onFailed);
    return this.scans.shift()!;
  }

  answerScan({ target, requestId }: SentScan, status: ScanStatus): void {
    this.client.receive(target, { ...samples.ClientScanReply, requestId, status });
  }

  putAll(count: number): void {
    for (let number = 0; number < count; number++) this.put(number);
  }

  /** Replies to the oldest message. */
  answer(status: PutStatus = 'stored'): void {
    const { target, message } = this.sent.shift()!;
    this.client.receive(target, {
      ...samples.ClientPutReply,
      requestId: message.requestId,
      status,
      load: 1,
    });
  }

  pass(durationMs: number): void {
    this.nowMs += durationMs;
    this.client.sweep();
  }

  endsOf(wanted: string): number[] {
    return [...this.ends].filter(([, end]) => end === wanted).map(([number]) => number);
  }
}

function numberOf({ message: { value } }: Sent): number {
  return new DataView(value!.buffer, value!.byteOffset).getUint32(0);
}

test('backpressure: requests beyond the send window are queued and sent in order', (t) => {
  const fixture = new Fixture();
  const count = 5000;
  fixture.putAll(count);
  t.is(fixture.sent.length, WINDOW);
  t.is(fixture.flushCount, 1, 'the first requests are flushed while more are submitted');
  t.is(fixture.client.pendingCount, count);
  const order: number[] = [];
  let underWayMax = 0;
  while (fixture.sent.length > 0) {
    underWayMax = Math.max(underWayMax, fixture.sent.length);
    order.push(numberOf(fixture.sent[0]!));
    fixture.answer();
  }
  t.is(underWayMax, SENT_COUNT_MAX);
  t.deepEqual(order, [...Array(count).keys()]);
  t.is(fixture.endsOf('stored').length, count);
  t.is(fixture.client.pendingCount, 0);
});

test('backpressure: requests beyond the queue limit are rejected with RINGLET_OVERLOADED', (t) => {
  for (const clientHeldCountMax of [0, 10]) {
    const fixture = new Fixture({ clientHeldCountMax });
    fixture.putAll(WINDOW + clientHeldCountMax + 1);
    t.deepEqual([...fixture.ends], [[WINDOW + clientHeldCountMax, 'RINGLET_OVERLOADED definite']]);
    t.is(fixture.sent.length, WINDOW);
  }
});

test('backpressure: a value that exceeds the byte limit of the queue is rejected with RINGLET_OVERLOADED', (t) => {
  const fixture = new Fixture({ clientHeldBytesMax: 100 });
  fixture.putAll(WINDOW);
  fixture.put(1, {}, 90);
  fixture.put(2, {}, 11);
  fixture.put(3, {}, 10);
  t.deepEqual([...fixture.ends], [[2, 'RINGLET_OVERLOADED definite']]);
});

test('backpressure: the queue accepts one value that is larger than its byte limit', (t) => {
  const fixture = new Fixture({ clientHeldBytesMax: 100 });
  fixture.putAll(WINDOW);
  fixture.put(1, {}, 500);
  fixture.put(2, {}, 10);
  t.deepEqual([...fixture.ends], [[2, 'RINGLET_OVERLOADED definite']]);
});

test('backpressure: queued requests count toward clientCountMax', (t) => {
  const fixture = new Fixture({ clientCountMax: WINDOW + 5 });
  fixture.putAll(WINDOW + 6);
  t.deepEqual([...fixture.ends], [[WINDOW + 5, 'RINGLET_OVERLOADED definite']]);
});

test('backpressure: link credit limits how many large values are in flight', (t) => {
  const fixture = new Fixture({ linkCreditBytes: 40_000 });
  for (let number = 0; number < 10; number++) fixture.put(number, {}, 4000);
  t.is(fixture.sent.length, 2);
  fixture.answer();
  t.true(fixture.sent.length < 5);
  fixture.put(10, {}, 50_000);
  while (fixture.sent.length > 0) fixture.answer();
  t.is(fixture.endsOf('stored').length, 11, 'a value larger than the total credit is also stored');
});

test('the default timeout of a request starts when it is sent, not when it is queued', (t) => {
  const fixture = new Fixture();
  const last = 20_000;
  fixture.putAll(last + 1);
  while (fixture.ends.size < last) {
    fixture.pass(TIMEOUT_MS / 5);
    for (let count = fixture.sent.length; count > 0 && fixture.ends.size < last; count--) {
      fixture.answer();
    }
  }
  t.true(fixture.nowMs > 3 * TIMEOUT_MS);
  t.deepEqual(fixture.sent.map(numberOf), [last]);
  t.true(
    fixture.sent[0]!.message.timeoutMs > TIMEOUT_MS * 0.8,
    'the nodes get almost the full timeout',
  );
  fixture.answer();
  t.is(fixture.endsOf('stored').length, last + 1);
});

test('a queued request fails if no node responds to any request for three times its timeout', (t) => {
  const fixture = new Fixture();
  fixture.putAll(WINDOW + 3);
  fixture.pass(TIMEOUT_MS * 0.9);
  fixture.answer();
  fixture.pass(TIMEOUT_MS * 0.9);
  // The first requests have ended, so that others can be sent.
  t.is(fixture.endsOf('RINGLET_TIMEOUT indefinite').length, WINDOW - 1);
  t.deepEqual(fixture.endsOf('RINGLET_TIMEOUT definite'), []);

  const silent = new Fixture();
  silent.isFull = true;
  silent.put(1);
  silent.pass(3 * TIMEOUT_MS - 1);
  t.is(silent.ends.size, 0);
  silent.pass(1);
  t.deepEqual([...silent.ends], [[1, 'RINGLET_TIMEOUT definite']]);
});

test('a timeout that includes queueing time can expire before the request is sent', (t) => {
  const fixture = new Fixture();
  fixture.putAll(WINDOW);
  fixture.put(WINDOW, { countsWaiting: true, timeoutMs: 100 });
  fixture.put(WINDOW + 1, { countsWaiting: true, timeoutMs: 200 });
  fixture.pass(99);
  t.is(fixture.ends.size, 0);
  fixture.pass(1);
  t.deepEqual([...fixture.ends], [[WINDOW, 'RINGLET_TIMEOUT definite']]);
  fixture.answer();
  t.true(fixture.sent.at(-1)!.message.timeoutMs <= 100, 'the nodes get the remaining timeout');
});

test('aborting a queued request fails it immediately, and the next one is sent instead', (t) => {
  const fixture = new Fixture();
  const controller = new AbortController();
  fixture.putAll(WINDOW);
  fixture.put(WINDOW, { signal: controller.signal });
  fixture.put(WINDOW + 1);
  controller.abort();
  t.deepEqual([...fixture.ends], [[WINDOW, 'RINGLET_ABORTED definite']]);
  fixture.answer();
  t.is(numberOf(fixture.sent.at(-1)!), WINDOW + 1);
});

test('closing the client fails all requests, with an unknown outcome only for those already sent', (t) => {
  const fixture = new Fixture();
  fixture.putAll(WINDOW + 7);
  fixture.client.close();
  t.is(fixture.endsOf('RINGLET_INTERRUPTED indefinite').length, WINDOW);
  t.is(fixture.endsOf('RINGLET_INTERRUPTED definite').length, 7);
  fixture.put(1);
  t.is(fixture.ends.get(1), 'RINGLET_CLOSED definite');
});

test('a put keeps its value while it is queued and when it is retried', (t) => {
  const fixture = new Fixture();
  fixture.putAll(WINDOW);
  fixture.put(WINDOW);
  fixture.answer();
  t.is(numberOf(fixture.sent.at(-1)!), WINDOW);
  fixture.sent.splice(0, fixture.sent.length - 1);
  fixture.answer('moved');
  t.is(numberOf(fixture.sent[0]!), WINDOW);
});

test('backpressure: persistently slow responses do not shrink the send window below 64 [slow]', (t) => {
  const fixture = new Fixture();
  fixture.putAll(40_000);
  for (let turn = 0; turn < 100; turn++) {
    fixture.nowMs += TIMEOUT_MS / 2;
    for (let count = fixture.sent.length; count > 0; count--) fixture.answer();
  }
  t.is(fixture.sent.length, 64);
});

test('backpressure: large values are sent one at a time while responses are slow', (t) => {
  const fixture = new Fixture({ linkCreditBytes: 160_000 });
  for (let number = 0; number < 40; number++) fixture.put(number, {}, 10_000);
  t.is(fixture.sent.length, 4);
  for (let answer = 0; answer < 16; answer++) {
    fixture.nowMs += TIMEOUT_MS / 2;
    fixture.answer();
  }
  t.is(fixture.sent.length, 1);
});

test('backpressure: a request rejected as overloaded is retried with a delay until its timeout', (t) => {
  const fixture = new Fixture();
  fixture.put(1);
  for (let again = 0; again < 5; again++) {
    fixture.answer('overloaded');
    t.is(fixture.sent.length, 0, 'the request is not sent immediately');
    fixture.pass(20);
    t.is(fixture.sent.length, 1);
  }
  fixture.answer('overloaded');
  fixture.isFull = true;
  fixture.pass(TIMEOUT_MS);
  t.deepEqual([...fixture.ends], [[1, 'RINGLET_OVERLOADED definite']]);

  const quick = new Fixture({ clientHeldCountMax: 0 });
  quick.put(1);
  quick.answer('overloaded');
  t.deepEqual([...quick.ends], [[1, 'RINGLET_OVERLOADED definite']]);
});

test('a request rejected as overloaded is retried past its timeout while other requests succeed', (t) => {
  const fixture = new Fixture();
  fixture.put(0);
  for (let number = 1; fixture.nowMs < 3 * TIMEOUT_MS; number++) {
    for (let other = 0; other < 20; other++) fixture.put(number);
    const count = fixture.sent.length;
    for (let answer = 0; answer < count; answer++) {
      fixture.answer(numberOf(fixture.sent[0]!) === 0 ? 'overloaded' : 'stored');
    }
    fixture.pass(TIMEOUT_MS / 10);
    t.false(fixture.ends.has(0));
  }
  t.is(fixture.sent.length, 1);
  t.true(
    fixture.sent[0]!.message.timeoutMs > TIMEOUT_MS * 0.8,
    'the nodes get almost the full timeout',
  );
  fixture.answer();
  t.is(fixture.ends.get(0), 'stored');
});

test('a request that is redirected during rebalancing is retried until its timeout', (t) => {
  const fixture = new Fixture({ clientHeldCountMax: 0 });
  fixture.put(1);
  fixture.put(2);
  let sentCount = 0;
  for (; fixture.nowMs < TIMEOUT_MS / 2; fixture.pass(20)) {
    for (; fixture.sent.length > 0; sentCount++) fixture.answer('moved');
  }
  t.true(sentCount > 50 && sentCount < 100, `sent ${sentCount} times; retries must back off`);
  t.is(fixture.ends.size, 0);
  fixture.answer();
  t.is(fixture.endsOf('stored').length, 1);
  fixture.answer('moved');
  fixture.isFull = true;
  fixture.pass(TIMEOUT_MS);
  t.is(fixture.endsOf('RINGLET_UNAVAILABLE definite').length, 1);
});

test('backpressure: the send window shrinks on rejections or slow responses, and grows after recovery [slow]', (t) => {
  const fixture = new Fixture();
  fixture.putAll(40_000);
  const underWay = () => fixture.sent.length;
  const answerAll = (status: PutStatus = 'stored') => {
    for (let count = underWay(); count > 0; count--) fixture.answer(status);
  };
  for (let turn = 0; turn < 4; turn++) answerAll();
  t.is(underWay(), SENT_COUNT_MAX);
  fixture.nowMs += TIMEOUT_MS / 2;
  answerAll();
  t.true(underWay() > SENT_COUNT_MAX * 0.4 && underWay() < SENT_COUNT_MAX * 0.7, `${underWay()}`);
  for (let turn = 0; turn < 12; turn++) answerAll();
  t.is(underWay(), SENT_COUNT_MAX);
  answerAll('overloaded');
  t.is(underWay(), 0);
  fixture.pass(20);
  t.true(underWay() > SENT_COUNT_MAX * 0.4 && underWay() < SENT_COUNT_MAX * 0.7, `${underWay()}`);
});

test('when a node stops, its in-flight writes fail, and those that it had rejected are retried', (t) => {
  const fixture = new Fixture();
  fixture.put(1);
  fixture.put(2);
  const nodes = fixture.sent.map(({ target }) => target);
  fixture.answer('overloaded');
  for (const node of nodes) fixture.client.onMemberStatus(node, 'down');
  t.deepEqual([...fixture.ends], [[2, 'RINGLET_NODE_STOPPED indefinite']]);
  for (const node of nodes) fixture.client.onMemberStatus(node, 'up');
  fixture.pass(20);
  t.is(numberOf(fixture.sent.at(-1)!), 1);
});

test('a request waits for restarting nodes, but no longer than its timeout', (t) => {
  const fixture = new Fixture({ clientHeldCountMax: 2 });
  const [a, b, c] = ring.members.map(({ address }) => address) as [
    ActorAddress,
    ActorAddress,
    ActorAddress,
  ];
  const tell = (node: ActorAddress, status: NodeStatus) =>
    fixture.client.onMemberStatus(node, status);
  tell(c, 'down');
  tell(a, 'returning');
  tell(b, 'returning');
  fixture.put(1);
  fixture.put(2);
  fixture.put(3);
  t.deepEqual([...fixture.ends], [[3, 'RINGLET_OVERLOADED definite']]);
  tell(a, 'up');
  t.deepEqual(
    [fixture.sent.length, fixture.ends.size],
    [0, 1],
    'W=2 cannot be met with one node up',
  );
  tell(b, 'up');
  t.deepEqual(fixture.sent.map(numberOf), [1, 2]);
  fixture.answer();
  fixture.answer();

  // A start that fails, and one that takes too long.
  tell(a, 'returning');
  fixture.put(4);
  tell(a, 'down');
  t.is(fixture.ends.get(4), 'RINGLET_UNAVAILABLE definite');
  tell(a, 'returning');
  fixture.put(5);
  fixture.pass(TIMEOUT_MS - 20);
  t.false(fixture.ends.has(5));
  fixture.pass(20);
  t.is(fixture.ends.get(5), 'RINGLET_UNAVAILABLE definite');
  fixture.put(7);
  fixture.pass(TIMEOUT_MS - 20);
  tell(a, 'up');
  t.is(fixture.sent.length, 1);
  fixture.pass(20);
  t.is(fixture.ends.get(7), 'RINGLET_TIMEOUT indefinite', 'its timeout counts from the call');
  fixture.sent.length = 0;
  tell(a, 'returning');
  fixture.put(6, { coordinatorId: ring.members[0]!.id });
  t.is(
    fixture.ends.get(6),
    'RINGLET_UNAVAILABLE definite',
    'the caller requested a specific coordinator',
  );
  t.is(fixture.client.pendingCount, 0);
});

test('a write that is always rejected as overloaded eventually fails, even while others succeed', (t) => {
  const fixture = new Fixture();
  fixture.put(0);
  while (fixture.nowMs < 20 * TIMEOUT_MS && !fixture.ends.has(0)) {
    for (let count = 0; count < 20; count++) fixture.put(1);
    while (fixture.sent.length > 0) {
      fixture.answer(numberOf(fixture.sent[0]!) === 0 ? 'overloaded' : 'stored');
    }
    fixture.pass(50);
  }
  t.is(fixture.ends.get(0), 'RINGLET_OVERLOADED definite');
  t.true(fixture.nowMs > 5 * TIMEOUT_MS, 'the write keeps retrying while other writes succeed');
});

// --- Coordinator failover ------------------------------------------------------------------------

/** Makes the coordinator of the oldest message report that no replica responds. */
function stall(fixture: Fixture): Sent {
  const sent = fixture.sent.shift()!;
  const { requestId } = sent.message;
  const dot = { actor: createActorId(sent.target, 1), counter: 1 };
  const made = { record: new Uint8Array([1, 2]), epoch: 0, dot, context: [dot] };
  fixture.client.receive(sent.target, requestStalled({ requestId, made }));
  return sent;
}

test('failover: a write whose coordinator is partitioned moves to another node with the same version', (t) => {
  const fixture = new Fixture();
  fixture.put(1);
  const { target } = stall(fixture);
  const [again] = fixture.sent;
  t.not(again!.target, target);
  t.is(again!.message.value, null);
  t.is(again!.message.made!.dot.actor, createActorId(target, 1));
  fixture.answer();
  t.is(fixture.ends.get(1), 'stored');

  for (let number = 2; number < 50; number++) fixture.put(number);
  t.false(
    fixture.sent.some((sent) => sent.target === target),
    'other requests avoid the node',
  );
});

test('a write rejected for a full disk tries other nodes, and fails with RINGLET_DISK_FULL if none accepts it', (t) => {
  const outcomes: [PutStatus[], string][] = [
    [['disk-full', 'disk-full', 'stored'], 'stored'],
    [['disk-full', 'disk-full', 'disk-full'], 'RINGLET_DISK_FULL definite'],
    [['disk-full', 'disk-full', 'unavailable'], 'RINGLET_DISK_FULL definite'],
  ];
  for (const [answers, end] of outcomes) {
    const fixture = new Fixture();
    fixture.put(1);
    const asked = new Set<ActorAddress>();
    for (const status of answers) {
      asked.add(fixture.sent[0]!.target);
      fixture.answer(status);
    }
    t.is(asked.size, 3);
    t.is(fixture.ends.get(1), end);
  }
});

test('a write rejected by a node that stops on a full disk is not retried on the same disk', (t) => {
  const fixture = new Fixture();
  fixture.put(1);
  const { target, message } = fixture.sent.shift()!;
  fixture.client.receive(target, diskFullReplyOf(message)!);
  t.is(fixture.ends.get(1), 'RINGLET_DISK_FULL definite');
});

test('a write rejected by a node that stops on a full disk is retried on another disk', (t) => {
  const members = ring.members.map((member) => ({ ...member, rack: `disk:${member.address % 2}` }));
  for (const { address } of members) {
    const fixture = new Fixture();
    fixture.client.updateRing({ ...ring, epoch: 2, members });
    fixture.preferred = address;
    fixture.put(1);
    fixture.client.receive(address, diskFullReplyOf(fixture.sent.shift()!.message)!);
    t.not(fixture.sent[0]!.target % 2, address % 2);
  }
});

test('a response from a reduced strict quorum is not accepted once the excluded replicas are back', (t) => {
  const fixture = new Fixture();
  const tell = (status: NodeStatus) => {
    for (const { address } of ring.members.slice(1)) fixture.client.onMemberStatus(address, status);
  };
  const settings = settingsOf({ ...quorums, strict: true });
  const answerAlone = () => {
    const { target, message } = fixture.sent.shift()!;
    t.is(message.writeQuorum, 1);
    const { requestId } = message;
    const reply = { ...samples.ClientPutReply, requestId, needed: 1, received: 1 };
    fixture.client.receive(target, { ...reply, status: 'stored' });
  };
  tell('excluded');
  fixture.put(1, settings);
  fixture.put(2, settings);
  fixture.client.startScan(
    samples.ClientScan.wanted,
    settings,
    () => t.fail(),
    () => t.fail(),
  );
  answerAlone();
  tell('up');
  answerAlone();
  t.deepEqual([...fixture.ends.values()], ['stored', 'RINGLET_QUORUM_UNMET indefinite']);
  const { target, requestId } = fixture.scans.shift()!;
  const page = { ...samples.ClientScanReply, requestId, needed: 1, received: 1 };
  fixture.client.receive(target, { ...page, status: 'read' });
  t.is(fixture.scans.length, 1, 'the scan is retried');
});

test('failover: a write that one coordinator has stored outlasts rejections and times out with an unknown outcome', (t) => {
  for (const status of ['unavailable', 'disk-full', 'overloaded', 'moved'] as const) {
    const fixture = new Fixture();
    fixture.put(1);
    stall(fixture);
    while (fixture.sent.length > 0 && fixture.nowMs < TIMEOUT_MS / 2) {
      fixture.answer(status);
      fixture.pass(20);
    }
    t.is(fixture.ends.size, 0, status);
    fixture.isFull = true;
    fixture.pass(2 * TIMEOUT_MS);
    t.deepEqual([...fixture.ends], [[1, 'RINGLET_TIMEOUT indefinite']], status);
  }
});

test('failover: if all coordinators are partitioned, the first to succeed completes the write', (t) => {
  const fixture = new Fixture();
  fixture.put(1);
  const first = stall(fixture);
  stall(fixture);
  stall(fixture);
  t.is(fixture.sent.length, 0, 'each node is tried once');
  const reply = { ...samples.ClientPutReply, requestId: first.message.requestId };
  fixture.client.receive(first.target, { ...reply, status: 'timeout' });
  t.is(fixture.ends.size, 0, 'another attempt is still in flight');
  fixture.client.receive(first.target, reply);
  t.is(fixture.ends.get(1), 'stored');
});

test('failover: a scan completes on its second coordinator after the first one fails', (t) => {
  const fixture = new Fixture();
  const first = fixture.scan(1);
  const { requestId } = first;
  fixture.client.receive(first.target, requestStalled({ requestId, made: null }));
  const [second] = fixture.scans;
  t.not(second!.target, first.target);
  fixture.answerScan(first, 'quorum-unmet');
  t.is(fixture.ends.size, 0, 'the second attempt is still in flight');
  fixture.answerScan(second!, 'read');
  t.is(fixture.ends.get(1), 'read');
  t.deepEqual(fixture.failures, [false]);
});

test('a scan that returns an error counts as failed in the metrics', (t) => {
  const fixture = new Fixture();
  fixture.answerScan(fixture.scan(1), 'quorum-unmet');
  t.is(fixture.ends.get(1), 'RINGLET_QUORUM_UNMET');
  t.deepEqual(fixture.failures, [true]);
});

test('failover: if the second coordinator stops, the response of the first one is used', (t) => {
  for (const status of ['stored', 'timeout'] as const) {
    const fixture = new Fixture();
    fixture.put(1);
    const first = stall(fixture);
    fixture.client.onMemberStatus(fixture.sent[0]!.target, 'down');
    t.is(fixture.ends.size, 0, 'the first attempt is still in flight');
    const { requestId } = first.message;
    fixture.client.receive(first.target, { ...samples.ClientPutReply, requestId, status });
    t.is(fixture.ends.get(1), status === 'stored' ? 'stored' : 'RINGLET_TIMEOUT indefinite');
  }
});

test('a write canceled too late for a retry times out, with an unknown outcome unless the node confirmed the cancellation', (t) => {
  for (const isConfirmed of [true, false]) {
    const fixture = new Fixture();
    fixture.put(1);
    for (let count = 0; count < 19; count++) fixture.pass(TIMEOUT_MS / 20);
    fixture.nowMs = TIMEOUT_MS;
    if (isConfirmed) fixture.answer('moved');
    fixture.pass(0);
    t.is(fixture.ends.get(1), `RINGLET_TIMEOUT ${isConfirmed ? 'definite' : 'indefinite'}`);
  }
});

test('failover: an error from a later coordinator does not fail a write that the first is still processing', (t) => {
  for (const status of ['timeout', 'quorum-unmet', 'unavailable'] as const) {
    const fixture = new Fixture();
    fixture.put(1);
    const first = stall(fixture);
    while (fixture.sent.length > 0) fixture.answer(status);
    t.is(fixture.ends.size, 0, status);
    fixture.client.onMemberStatus(first.target, 'down');
    // The write has its dot, so it continues on another node.
    fixture.answer('stored');
    t.is(fixture.ends.get(1), 'stored', status);
  }
});

test('failover: a request fails immediately when the last of its coordinators stops', (t) => {
  for (const isFirstLast of [false, true]) {
    const fixture = new Fixture();
    fixture.put(1);
    const nodes = [stall(fixture).target, fixture.sent[0]!.target];
    if (isFirstLast) nodes.reverse();
    fixture.client.onMemberStatus(nodes[0]!, 'down');
    t.is(fixture.ends.size, 0);
    fixture.client.onMemberStatus(nodes[1]!, 'down');
    t.is(fixture.ends.get(1), 'RINGLET_NODE_STOPPED indefinite');
  }
});

test('only idempotent writes are hedged to a second node when the first is unresponsive', (t) => {
  const fixture = new Fixture();
  fixture.put(1, {}, 8, true);
  fixture.put(2);
  const [first, other] = fixture.sent;
  fixture.pass(UNRESPONSIVE_MS);
  const again = fixture.sent.filter(({ message }) => message === first!.message);
  t.is(again.length, 2);
  t.not(again[1]!.target, first!.target);
  t.is(fixture.sent.filter(({ message }) => message === other!.message).length, 1);

  // The first node may have stored the write, so a rejection by the second proves nothing.
  const reply = { ...samples.ClientPutReply, requestId: first!.message.requestId };
  fixture.client.receive(again[1]!.target, { ...reply, status: 'unavailable' });
  fixture.client.receive(again[1]!.target, { ...reply, status: 'overloaded' });
  t.is(fixture.ends.size, 0);
  fixture.client.receive(first!.target, reply);
  t.is(fixture.ends.get(1), 'stored');
});

test('a hedged write goes to a different node, even if all nodes are unresponsive', (t) => {
  const fixture = new Fixture();
  const count = 30;
  for (let number = 0; number < count; number++) fixture.put(number, {}, 8, true);
  fixture.pass(UNRESPONSIVE_MS);
  for (const { message, target } of fixture.sent.slice(0, count)) {
    const again = fixture.sent.slice(count).filter((other) => other.message === message);
    t.true(again.length === 1 && again[0]!.target !== target);
  }
});

test('a hedged write has an unknown outcome even if the second node rejects it', (t) => {
  const fixture = new Fixture();
  fixture.put(1, {}, 8, true);
  fixture.pass(UNRESPONSIVE_MS);
  fixture.sent.shift();
  fixture.answer('overloaded');
  fixture.pass(TIMEOUT_MS);
  t.regex(fixture.ends.get(1)!, / indefinite$/);
});

// --- Releasing capacity --------------------------------------------------------------------------

/** The ways in which a request that was sent can end. */
const ends: Readonly<Record<string, (fixture: Fixture, abort: () => void) => void>> = {
  stored: (fixture) => fixture.answer(),
  rejected: (fixture) => fixture.answer('too-many-siblings'),
  'short of a quorum': (fixture) => fixture.answer('quorum-unmet'),
  'timed out by their coordinator': (fixture) => fixture.answer('timeout'),
  aborted: (fixture, abort) => {
    fixture.sent.shift();
    abort();
  },
  'failed over': (fixture) => {
    stall(fixture);
    // The retry on the next coordinator carries the record instead of the value. It is answered first.
    const retryAt = fixture.sent.findIndex(({ message }) => message.value === null);
    fixture.sent.unshift(...fixture.sent.splice(retryAt, 1));
    fixture.answer();
  },
  'never answered': (fixture) => {
    fixture.sent.shift();
    fixture.pass(TIMEOUT_MS);
  },
  'interrupted by a coordinator crash': (fixture) => {
    const { target } = fixture.sent.shift()!;
    fixture.client.onMemberStatus(target, 'down');
    fixture.client.onMemberStatus(target, 'up');
  },
};

for (const [how, end] of Object.entries(ends)) {
  test(`backpressure: requests that are ${how} release their send window and queue capacity`, (t) => {
    // The window holds one request, so a single leaked slot would block all others.
    const limits = { clientSentCountMax: 4, clientHeldCountMax: 10, clientHeldBytesMax: 80 };
    const fixture = new Fixture({ ...limits, clientCountMax: 11 });
    for (let round = 0; round < 10; round++) {
      const controllers = Array.from({ length: 11 }, () => new AbortController());
      for (const [index, { signal }] of controllers.entries()) {
        fixture.put(11 * round + index, { signal });
      }
      t.is(fixture.ends.size, 11 * round, `round ${round}: no request is rejected`);
      for (let step = 0; fixture.client.pendingCount > 0 && step < 100; step++) {
        const [first] = fixture.sent;
        const number = first === undefined ? 0 : numberOf(first);
        end(fixture, () => controllers[number % 11]!.abort());
      }
      t.is(fixture.client.pendingCount, 0);
      fixture.sent.length = 0;
    }
    fixture.put(1000);
    t.is(fixture.sent.length, 1, 'the last request is sent immediately, like the first');
  });
}

test('a write that the preferred node rejects is retried on other nodes', (t) => {
  const fixture = new Fixture();
  const preferred = ring.members[1]!.address;
  fixture.preferred = preferred;
  fixture.put(0);
  const asked: ActorAddress[] = [];
  for (let attempt = 0; attempt < 10; attempt++) {
    asked.push(fixture.sent[0]!.target);
    fixture.answer('overloaded');
    fixture.pass(20);
  }
  t.is(asked[0], preferred);
  t.true(
    asked.some((node) => node !== preferred),
    asked.join(),
  );
});

for (const statuses of [['returning'], ['returning', 'up']] as const) {
  test(`a read that misses its quorum during a restart is retried (node ${statuses.at(-1)})`, (t) => {
    const fixture = new Fixture();
    const scan = fixture.scan(1);
    const { address } = ring.members.find((member) => member.address !== scan.target)!;
    for (const status of statuses) fixture.client.onMemberStatus(address, status);
    fixture.answerScan(scan, 'quorum-unmet');
    t.is(fixture.ends.size, 0);
    fixture.client.onMemberStatus(address, 'up');
    fixture.pass(20);
    fixture.answerScan(fixture.scans.shift()!, 'quorum-unmet');
    t.is(fixture.ends.get(1), 'RINGLET_QUORUM_UNMET', 'a failure after the restart is final');
  });
}
