/** Tests messages between threads: credit-based flow control, backlogs, and values of every size. */
import { once } from 'node:events';
import { MessageChannel } from 'node:worker_threads';
import type { ExecutionContext } from 'ava';
import {
  type ActorAddress,
  clientAddress,
  type RequestId,
} from '../../../lib/core/base/address.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { type Message, MessageKind, ping } from '../../../lib/core/protocol/messages.ts';
import { type Bucket, string } from '../../../lib/index.ts';
import { MailboxRouter } from '../../../workers/thread/mailbox-router.ts';
import { FramePort, type FramePortLimits } from '../../../workers/transport/frame-port.ts';
import { keysOf, openThreads, outcomeOf } from '../../helpers/cluster/cluster-threads.ts';
import { samples } from '../../helpers/protocol/samples.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';

const [SOURCE, TARGET] = [1 as ActorAddress, 2 as ActorAddress];
/** The size of a frame's header, and of a ping in a frame. */
const HEADER_SIZE = 20;
const PING_SIZE = 8 + 9;
const DEFER_MS = 4;

/** Opens both ends of a link. `received` lists the numbers of the pings that arrived. */
function openLink(t: ExecutionContext, limits: FramePortLimits) {
  const { port1, port2 } = new MessageChannel();
  const received: number[] = [];
  const deliver = (_source: ActorAddress, _target: ActorAddress, message: Message) => {
    received.push(message.kind === MessageKind.Ping ? message.requestId : 0);
  };
  const malformed = () => t.fail('malformed');
  const near = new FramePort(port1, limits, { deliver: () => {}, malformed }, DEFER_MS);
  const far = new FramePort(port2, limits, { deliver, malformed }, DEFER_MS);
  t.teardown(() => near.close());
  const until = (count: number) =>
    askUntil(
      () => received.length,
      (length) => length >= count,
    );
  return { near, far, received, until };
}

function sendPing(port: FramePort, id: number): boolean {
  return port.send(SOURCE, TARGET, ping({ requestId: id as RequestId, progress: null }));
}

test('flow control: all messages arrive in order with a credit of only one byte', async (t) => {
  const { near, received, until } = openLink(t, { linkCreditBytes: 1, linkBacklogBytes: 1e6 });
  const ids = Array.from({ length: 500 }, (_, index) => index + 1);
  for (const id of ids) {
    t.true(sendPing(near, id));
    if (id % 7 === 0) near.flush();
  }
  near.flush();
  await until(ids.length);
  t.deepEqual(received, ids);
});

test('large direct writes and replies to direct reads leave before the turn ends, as far as the credit allows', (t) => {
  const record = new Uint8Array(150_000);
  for (const message of [
    { ...samples.NodeReadReply, records: [record] },
    { ...samples.DirectPut, copies: [{ ...samples.DirectPut.copies[0]!, record }] },
  ]) {
    let frameCount = 0;
    const link = { postMessage: () => void frameCount++, on: () => {} };
    const limits = { linkCreditBytes: 500_000, linkBacklogBytes: 1e7 };
    const port = new FramePort(link as never, limits, { deliver: () => {}, malformed: () => {} });
    const send = () => port.send(SOURCE, TARGET, message) && frameCount;
    t.deepEqual(Array.from({ length: 6 }, send), [0, 1, 1, 2, 2, 2]);
  }
});

test('deferrable messages are sent with the next urgent message, or after a delay', async (t) => {
  const limits = { linkCreditBytes: 1e6, linkBacklogBytes: 1e6 };
  const { near, received, until } = openLink(t, limits);
  const sendLate = () => near.send(SOURCE, TARGET, { ...samples.ReplicaPutReply, answer: 'late' });
  t.is(near.dueMs, Number.POSITIVE_INFINITY);

  const beganMs = performance.now();
  t.true(sendLate());
  const { dueMs } = near;
  t.true(dueMs > beganMs && dueMs < performance.now() + 100);
  do near.flush();
  while (near.dueMs === dueMs);
  t.true(performance.now() >= dueMs);
  t.is(near.dueMs, Number.POSITIVE_INFINITY);
  await until(1);

  t.true(sendLate());
  sendPing(near, 1);
  t.is(near.dueMs, Number.POSITIVE_INFINITY);
  near.flush();
  await until(3);
  t.deepEqual(received, [0, 0, 1], 'with a single flush');
});

test('the router asks for a timer to send a deferred acknowledgment to a client', async (t) => {
  const config = resolveConfig({}, { coreCount: 1, randomSeed: 1 });
  const router = new MailboxRouter({ config, threadIndex: 0, threadOf: [0] }, () => {});
  t.teardown(() => router.close());
  const { port1, port2 } = new MessageChannel();
  router.attachClient(clientAddress(0), port1);
  router.route(SOURCE, clientAddress(0), { ...samples.ReplicaPutReply, answer: 'late' });
  t.true(router.dueMs < performance.now() + 100);
  while (Number.isFinite(router.dueMs)) router.flush();
  await once(port2, 'message');
});

test('a port without a delay sends deferrable messages with the first flush', (t) => {
  const { port1 } = new MessageChannel();
  const limits = { linkCreditBytes: 1e6, linkBacklogBytes: 1e6 };
  const port = new FramePort(port1, limits, { deliver: () => {}, malformed: () => {} });
  t.teardown(() => port.close());
  port.send(SOURCE, TARGET, { ...samples.ReplicaPutReply, answer: 'late' });
  port.flush();
  t.is(port.dueMs, Number.POSITIVE_INFINITY);
});

test('flow control: deferrable messages do not delay the return of credit', async (t) => {
  // Each end has no credit after one frame, and owes an acknowledgement at once.
  const { near, far, received, until } = openLink(t, { linkCreditBytes: 1, linkBacklogBytes: 1e6 });
  const late = { ...samples.ReplicaPutReply, answer: 'late' } as const;
  for (const port of [near, far]) {
    sendPing(port, 1);
    port.flush();
    port.send(SOURCE, TARGET, late);
  }
  await until(2);
  t.deepEqual(received, [1, 0], 'without another flush');
});

test('backpressure: a link without credit queues messages up to linkBacklogBytes and rejects the rest', async (t) => {
  const countMax = 10;
  const { near, received, until } = openLink(t, {
    linkCreditBytes: 1,
    linkBacklogBytes: HEADER_SIZE + countMax * PING_SIZE,
  });
  sendPing(near, 1);
  near.flush();
  // The credit is used up until the event loop brings the acknowledgement.
  const taken = Array.from({ length: 50 }, (_, index) => sendPing(near, index + 2));
  t.is(taken.filter((isTaken) => isTaken).length, countMax);
  near.flush();
  t.false(sendPing(near, 98), 'the backlog is still full');
  await until(1 + countMax);
  t.deepEqual(
    received,
    Array.from({ length: 1 + countMax }, (_, index) => index + 1),
  );
  t.true(sendPing(near, 99));
});

test('backpressure: a backlog limit below the message size still admits one message at a time', async (t) => {
  const { near, received, until } = openLink(t, { linkCreditBytes: 1, linkBacklogBytes: 1 });
  t.true(sendPing(near, 1));
  t.false(sendPing(near, 2));
  near.flush();
  await until(1);
  t.deepEqual(received, [1]);
});

test('flow control: two peers that are both out of credit do not deadlock', async (t) => {
  const limits = { linkCreditBytes: 1, linkBacklogBytes: 1e6 };
  const { near, far, received, until } = openLink(t, limits);
  for (let id = 1; id <= 200; id++) {
    sendPing(near, id);
    sendPing(far, id);
    near.flush();
    far.flush();
  }
  await until(200);
  t.is(received.length, 200);
});

test('a closed link silently drops messages', (t) => {
  const { near } = openLink(t, { linkCreditBytes: 1e6, linkBacklogBytes: 1e6 });
  near.close();
  t.true(sendPing(near, 1));
  t.notThrows(() => near.flush());
});

for (const threads of [1, 3]) {
  test(`nodes on ${threads} thread(s) serve reads and writes that need all replicas`, async (t) => {
    const { cluster } = await openThreads(t, { nodes: 3, threads, requestTimeoutMs: 30_000 });
    const bucket = cluster.bucket('b', { codec: string });
    const keys = keysOf('key', 100);
    await Promise.all(keys.map((key) => bucket.put(key, key, { w: 3 })));
    const entries = await Promise.all(keys.map((key) => bucket.get(key, { r: 3 })));
    t.deepEqual(
      entries.map(({ value }) => value),
      keys,
    );
  });
}

test('flow control: a cluster still serves requests with a link credit of one byte', async (t) => {
  // The nodes' own messages to each other need space as well.
  const limits = { linkCreditBytes: 1, linkBacklogBytes: 65_536 };
  const { cluster } = await openThreads(t, {
    nodes: 3,
    threads: 3,
    limits,
    requestTimeoutMs: 30_000,
  });
  const bucket = cluster.bucket('b', { codec: string });
  for (const key of keysOf('key', 50)) {
    await bucket.put(key, key, { w: 3 });
    t.is((await bucket.get(key, { r: 3 })).value, key);
  }
});

test('backpressure: requests that overflow the link backlog fail with a definite error and are never applied', async (t) => {
  const limits = { linkCreditBytes: 4096, linkBacklogBytes: 4096, clientHeldCountMax: 0 };
  const { cluster } = await openThreads(t, {
    nodes: 3,
    threads: 3,
    limits,
    requestTimeoutMs: 2000,
  });
  const bucket = cluster.bucket('b', { codec: string });
  const keys = keysOf('key', 400);
  const outcomes = await Promise.all(keys.map((key) => outcomeOf(bucket.put(key, key))));
  const counts = Map.groupBy(outcomes, (outcome) => outcome);
  t.true(counts.has('ok') && counts.has('RINGLET_OVERLOADED definite'));
  for (const outcome of counts.keys()) {
    t.regex(outcome, /^(ok|RINGLET_OVERLOADED definite|RINGLET_TIMEOUT indefinite)$/);
  }
  for (const [index, key] of keys.entries()) {
    const value = await readPatiently(bucket, key);
    if (outcomes[index] === 'ok') t.is(value, key);
    if (outcomes[index] === 'RINGLET_OVERLOADED definite') t.is(value, undefined);
  }
});

/**
 * Reads a key from all its replicas, and tries again while a message is lost because of the full
 * backlogs.
 */
async function readPatiently(bucket: Bucket<string>, key: string): Promise<string | undefined> {
  let value: string | undefined;
  const read = async () => {
    ({ value } = await bucket.get(key, { r: 3 }));
  };
  await askUntil(
    () => outcomeOf(read()),
    (outcome) => outcome === 'ok',
  );
  return value;
}

test('flow control: values larger than the link credit are delivered', async (t) => {
  const limits = { linkCreditBytes: 64 * 1024, linkBacklogBytes: 256 * 1024 };
  const { cluster } = await openThreads(t, {
    nodes: 3,
    threads: 3,
    limits,
    requestTimeoutMs: 30_000,
  });
  const bucket = cluster.bucket('b');
  for (const size of [0, 1, 65_535, 65_536, 3_000_000]) {
    const value = new Uint8Array(size).fill(size % 251);
    await bucket.put(`size ${size}`, value, { w: 3 });
    const read = (await bucket.get(`size ${size}`, { r: 3 })).value;
    // `deepEqual` would take seconds for millions of bytes.
    t.true(read !== undefined && Buffer.from(value).equals(read), `${size} bytes`);
  }
});
