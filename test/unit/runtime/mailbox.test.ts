/** Tests the priority lanes of a mailbox, their limits and their order. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  type ActorAddress,
  clientAddress,
  nodeAddress,
  type RequestId,
} from '../../../lib/core/base/address.ts';
import { AssertionError } from '../../../lib/core/base/assert.ts';
import { type Message, ping } from '../../../lib/core/protocol/messages.ts';
import { Lane, Mailbox } from '../../../lib/core/runtime/mailbox.ts';
import { putOfCopy } from '../../helpers/protocol/copies.ts';
import { samples } from '../../helpers/protocol/samples.ts';
import '../../helpers/runner/same-cases.ts';

const limits = { mailboxCountMax: 3, mailboxBytesMax: 100, controlCountMax: 2 };
const source = nodeAddress(1);

/** A message of the data lane, named by its request id. */
function data(id: number): Message {
  return putOfCopy(id);
}

/** A message of the control lane. */
function control(id: number): Message {
  return ping({ requestId: id as RequestId, progress: null });
}

/** Takes all messages out, as a turn does. */
function drain(mailbox: Mailbox): Message[] {
  const messages: Message[] = [];
  for (let lane = mailbox.next(false); lane !== null; lane = mailbox.next(false)) {
    messages.push(lane.shift());
  }
  return messages;
}

test('a mailbox delivers control messages first, and each lane in FIFO order', (t) => {
  const mailbox = new Mailbox(limits);
  for (const message of [data(1), control(2), data(3), control(4)]) {
    t.true(mailbox.offer(source, message, 1, 0));
  }
  t.is(mailbox.count, 4);
  t.deepEqual(drain(mailbox), [control(2), control(4), data(1), data(3)]);
  t.is(mailbox.next(false), null);
});

test('a mailbox delivers replica reads before replica writes, and client requests last', (t) => {
  const mailbox = new Mailbox(limits);
  const read = samples.ReplicaGet;
  t.true(mailbox.offer(clientAddress(0), data(9), 1, 0));
  for (const message of [data(1), read, control(2)]) t.true(mailbox.offer(source, message, 1, 0));
  t.is(mailbox.count, 4);
  t.deepEqual(drain(mailbox), [control(2), read, data(1), data(9)]);
});

test('reads do not overtake the tombstone GC check that starts their epoch', (t) => {
  const mailbox = new Mailbox(limits);
  const question = samples.CollectCheck;
  const read = samples.ReplicaGet;
  for (const message of [data(1), question, read]) t.true(mailbox.offer(source, message, 1, 0));
  t.deepEqual(drain(mailbox), [question, read, data(1)]);
});

test('a continuous stream of reads delays replica writes by at most about 100 ms', (t) => {
  const mailbox = new Mailbox(limits);
  const read = samples.ReplicaGet;
  t.true(mailbox.offer(source, data(1), 1, 0));
  let nowMs = 0;
  // There is always one more read.
  for (
    t.true(mailbox.offer(source, read, 1, nowMs));
    mailbox.next(false) === mailbox.readsAndReplies;
  ) {
    mailbox.readsAndReplies.shift();
    t.true(mailbox.offer(source, read, 1, ++nowMs));
    if (nowMs === 1000) break;
  }
  t.is(nowMs, 101);
  t.deepEqual(drain(mailbox), [data(1), read]);
});

test('client requests have the lowest priority, and cannot crowd out messages from other nodes', (t) => {
  const mailbox = new Mailbox(limits);
  const client = clientAddress(0);
  while (mailbox.offer(client, data(9), 1, 0));
  t.is(mailbox.count, limits.mailboxCountMax);
  for (const message of [data(1), control(2)]) t.true(mailbox.offer(source, message, 1, 0));
  t.deepEqual(drain(mailbox), [control(2), data(1), data(9), data(9), data(9)]);
});

test('backpressure: a mailbox lane rejects and counts messages above its count limit', (t) => {
  const mailbox = new Mailbox(limits);
  const taken = [1, 2, 3, 4, 5].map((id) => mailbox.offer(source, data(id), 1, 0));
  t.deepEqual(taken, [true, true, true, false, false]);
  t.is(mailbox.rejectedCount, 2);
  t.deepEqual(drain(mailbox), [data(1), data(2), data(3)]);
});

test('a full data lane does not block control messages, and vice versa', (t) => {
  const mailbox = new Mailbox(limits);
  while (mailbox.offer(source, data(1), 1, 0));
  t.true(mailbox.offer(source, control(2), 1, 0));
  t.true(mailbox.offer(source, control(3), 1, 0));
  t.false(mailbox.offer(source, control(4), 1, 0));

  const other = new Mailbox(limits);
  while (other.offer(source, control(1), 1, 0));
  t.true(other.offer(source, data(2), 1, 0));
});

test('backpressure: a mailbox lane rejects messages above its byte limit until it has room again', (t) => {
  const mailbox = new Mailbox(limits);
  t.true(mailbox.offer(source, data(1), 60, 0));
  t.true(mailbox.offer(source, data(2), 40, 0));
  t.false(mailbox.offer(source, data(3), 1, 0));
  t.is(mailbox.data.bytes, 100);
  mailbox.data.shift();
  t.is(mailbox.data.bytes, 40);
  t.true(mailbox.offer(source, data(3), 60, 0));
});

test('a message above the byte limit is accepted only into an empty mailbox lane', (t) => {
  const mailbox = new Mailbox(limits);
  t.true(mailbox.offer(source, data(1), 1_000, 0));
  t.false(mailbox.offer(source, data(2), 1, 0));
  t.deepEqual(drain(mailbox), [data(1)]);
  t.true(mailbox.offer(source, data(2), 1, 0));
  t.false(mailbox.offer(source, data(3), 1_000, 0));
});

test('reading from an empty mailbox lane fails an assertion', (t) => {
  t.throws(() => new Lane().shift(), { instanceOf: AssertionError });
  t.throws(() => new Lane().nextArrivalMs, { instanceOf: AssertionError });
});

testProp(
  'a mailbox lane stays a FIFO queue as its ring buffer grows and wraps around',
  [fc.array(fc.oneof(fc.constant(null), fc.nat(200)), { maxLength: 300 })],
  (t, steps) => {
    const lane = new Lane();
    t.is(lane.count, 0);
    const model: { source: ActorAddress; message: Message; size: number }[] = [];
    for (const [index, size] of steps.entries()) {
      if (size === null) {
        const first = model.shift();
        if (first === undefined) continue;
        t.is(lane.shift(), first.message);
        t.is(lane.takenSource, first.source);
      } else {
        const entry = { source: nodeAddress(index % 7), message: data(index), size };
        model.push(entry);
        lane.push(entry.source, entry.message, size, 0);
      }
      t.is(lane.count, model.length);
      t.is(
        lane.bytes,
        model.reduce((sum, entry) => sum + entry.size, 0),
      );
    }
    for (const { message } of model) t.is(lane.shift(), message);
  },
);
