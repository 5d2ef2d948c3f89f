/** Tests tombstone GC with duplicate, late and lost messages, and with members in a newer epoch. */
import test from 'ava';
import { NO_REPLY } from '../../../actors/replica/request-ids.ts';
import { nodeAddress, type RequestId } from '../../../lib/core/base/address.ts';
import { collect, collectCheck, MessageKind } from '../../../lib/core/protocol/messages.ts';
import { digestBytes } from '../../../lib/core/store/digest.ts';
import {
  COLLECT_MS,
  checkGone,
  checkKept,
  deleted,
  HOME,
  k,
  l,
  Members,
  valuesOf,
} from '../../helpers/protocol/collecting-members.ts';
import { copiesIn, putOfCopy } from '../../helpers/protocol/copies.ts';

test('tombstone GC: a duplicate check gets the same reply, but is rejected after a restart', (t) => {
  const members = deleted();
  const [question] = members.runUntilAsked(0).filter(({ target }) => target === 1);
  members.deliver(question!);
  members.deliver(question!);
  const [first, second] = members.take(MessageKind.CollectCheckReply);
  t.deepEqual(second!.message, first!.message);
  t.like(first!.message, { isClear: true, epoch: 1, confirmed: new Uint8Array([1]) });
  // After a restart, the member remembers the epoch but not its reply.
  members.nodes[1]!.restart();
  members.deliver(question!);
  const [third] = members.take(MessageKind.CollectCheckReply);
  t.like(third!.message, { isClear: false, epoch: 1 });
});

test('tombstone GC: a member rejects a round whose epoch it had already seen', (t) => {
  const members = deleted();
  const questions = members.runUntilAsked(0);
  members.turn(2, (context, { replica }) => t.true(replica.observeEpoch(context, HOME, 1)));
  for (const question of questions) members.deliver(question);
  members.deliverAll();
  checkKept(t, members);
  t.is(members.counters(0).collectNotClearCount, 1);
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members);
  t.is(members.epochAt(0), 2);
});

test('tombstone GC: a delayed write sent in the epoch of a pending round cannot resurrect the key', (t) => {
  const members = new Members(5);
  members.write(k, 'old', [0, 1, 2]);
  members.write(k, null, [0, 1]);
  const questions = members.runUntilAsked(0);
  members.turn(2, (context, { replica }) => t.true(replica.observeEpoch(context, HOME, 1)));
  const late = members.put(2, 1, k);
  members.deliver(members.put(0, 2, k));
  for (const question of questions) members.deliver(question);
  members.deliverAll();
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members);
  members.deliver(late);
  t.is(members.recordAt(1, k), null);
});

test('tombstone GC: a leader that learns of a newer epoch retries with a higher one', (t) => {
  const members = deleted();
  members.turn(4, (context, { replica }) => t.true(replica.observeEpoch(context, HOME, 7)));
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members);
  t.is(members.epochAt(3), 8);
});

test('tombstone GC removes nothing until every member has replied', (t) => {
  const members = deleted();
  for (const { target, ...question } of members.runUntilAsked(0)) {
    if (target !== 4) members.deliver({ ...question, target });
  }
  const lost = members.take(MessageKind.CollectCheckReply).slice(1);
  for (const reply of lost) members.deliver(reply);
  t.is(members.mail.length, 0);
  for (let count = 0; count < 300; count++) members.tick(0);
  checkKept(t, members);
  t.is(members.counters(0).collectTimeoutCount, 1);
});

test('tombstone GC ignores duplicate, late and unsolicited replies', (t) => {
  const members = deleted();
  const questions = members.runUntilAsked(0);
  for (const question of questions.slice(1)) members.deliver(question);
  const replies = members.take(MessageKind.CollectCheckReply);
  for (const reply of [...replies, ...replies]) members.deliver(reply);
  members.deliver({ ...replies[0]!, source: nodeAddress(0) });
  t.deepEqual(members.take(MessageKind.Collect), []);
  members.deliver(questions[0]!);
  members.deliverAll();
  checkGone(t, members);
  for (const reply of replies) members.deliver(reply);
  t.deepEqual(members.mail, []);
});

test('tombstone GC: the leader removes its tombstone last, and retries members that have not confirmed', (t) => {
  const members = deleted();
  for (const question of members.runUntilAsked(0)) members.deliver(question);
  for (const reply of members.take(MessageKind.CollectCheckReply)) members.deliver(reply);
  const orders = members.take(MessageKind.Collect);
  t.is(orders.length, 4);
  for (const order of orders.filter(({ target }) => target !== 2)) members.deliver(order);
  members.deliverAll();
  t.is(members.recordAt(1, k), null);
  checkKept(t, members, [0, 2]);
  members.run(0, 20 * COLLECT_MS);
  checkGone(t, members);
  t.is(members.counters(0).collectionCount, 1);
});

test('tombstone GC removes only unchanged tombstones, and only on members that know the epoch', (t) => {
  const members = deleted([k, l]);
  const digests = new Uint8Array(16);
  for (const [index, key] of [k, l].entries()) {
    digests.set(digestBytes(key, members.recordAt(0, key) as Uint8Array), index * 8);
  }
  const order = collect({
    requestId: 9 as RequestId,
    partition: HOME,
    epoch: 1,
    keys: [k, l],
    digests,
  });
  const send = (target: number, message = order) =>
    members.deliver({ source: nodeAddress(0), target: nodeAddress(target), message });

  send(1);
  checkKept(t, members);
  t.deepEqual(
    members.mail,
    [],
    'its store does not know the epoch, so it is not the one that confirmed',
  );

  members.turn(1, (context, { replica }) => t.true(replica.observeEpoch(context, HOME, 1)));
  members.write(l, 'new', [1]);
  send(1);
  t.is(members.recordAt(1, k), null);
  t.true(members.recordAt(1, l) instanceof Uint8Array);
  t.like(members.mail.pop()?.message, { removedCount: 1 });
  send(1);
  t.like(members.mail.pop()?.message, { removedCount: 0 }, 'again');

  members.turn(2, (context, { replica }) => t.true(replica.observeEpoch(context, HOME, 1)));
  members.nodes[2]!.damage('records', HOME, k);
  send(2);
  t.is(members.recordAt(2, l), null);
  t.deepEqual(members.mail, [], 'no reply is sent while a tombstone remains');
  members.nodes[2]!.damaged.clear();
  members.nodes[2]!.isFull = true;
  send(2);
  t.deepEqual(members.mail, [], 'no reply is sent while the disk is full');
  members.nodes[2]!.isFull = false;
  send(2);
  t.like(members.mail.pop()?.message, { removedCount: 1 });

  // A live value is never removed, even if the message lists it.
  const value = members.recordAt(1, l) as Uint8Array;
  send(
    1,
    collect({
      requestId: 9 as RequestId,
      partition: HOME,
      epoch: 1,
      keys: [l],
      digests: digestBytes(l, value),
    }),
  );
  t.is(members.recordAt(1, l), value);
});

test('tombstone GC preserves a key that is rewritten concurrently', (t) => {
  const members = deleted();
  const questions = members.runUntilAsked(0);
  members.write(k, 'new', [1]);
  for (const question of questions) members.deliver(question);
  members.deliverAll();
  checkKept(t, members);

  const late = deleted();
  for (const question of late.runUntilAsked(0)) late.deliver(question);
  late.write(k, 'new', [2]);
  late.deliverAll();
  t.is(late.recordAt(0, k), null);
  t.is(late.recordAt(1, k), null);
  t.deepEqual(
    valuesOf(late.recordAt(2, k)),
    ['new'],
    'the new value survives on the node that received it',
  );
});

test('tombstone GC: a write in flight from an earlier epoch cannot resurrect the deleted value', (t) => {
  const members = new Members(5);
  members.write(k, 'old', [0, 1, 2]);
  const late = members.put(0, 1, k);
  const asHint = { ...late, target: nodeAddress(3) };
  members.write(k, null, [0, 1, 2]);
  members.run(0, 5 * COLLECT_MS);
  checkGone(t, members);
  members.deliver(late);
  t.is(members.recordAt(1, k), null);
  members.write(k, 'new', [2, 1]);
  members.deliver(late);
  t.deepEqual(valuesOf(members.recordAt(1, k)), ['new']);
  const { hints } = members.nodes[3]!.parts;
  const { message } = asHint;
  const { record, epoch } = copiesIn(message)[0]!;
  members.deliver({
    ...asHint,
    message: putOfCopy(NO_REPLY, {
      partition: HOME,
      key: k,
      record,
      epoch,
      hintFor: nodeAddress(2),
    }),
  });
  t.is(hints.count, 0);
});

test('tombstone GC: a late check from a finished round is rejected', (t) => {
  const members = deleted();
  const digest = digestBytes(k, members.recordAt(0, k) as Uint8Array);
  members.run(0, 5 * COLLECT_MS);
  const message = collectCheck({
    requestId: 5 as RequestId,
    partition: HOME,
    epoch: 1,
    keys: [k],
    digests: digest,
    entryExpiriesMs: [],
  });
  members.deliver({ source: nodeAddress(0), target: nodeAddress(1), message });
  t.like(members.mail.pop()?.message, { isClear: false, epoch: 1 });
});
