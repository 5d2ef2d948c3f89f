/** Tests how tombstone garbage collection (GC) limits its cost in a large cluster. */
import test from 'ava';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import {
  COLLECT_MS,
  checkGone,
  HOME,
  k,
  Members,
} from '../../helpers/protocol/collecting-members.ts';
import { keyOf } from '../../helpers/protocol/copies.ts';

const NODE_COUNT = 128;

/** Deletes keys in a cluster whose GC rounds are full with three keys. */
function withDeleted(keyCount: number) {
  const members = new Members(NODE_COUNT);
  const keys = Array.from({ length: keyCount }, (_, index) => keyOf(index));
  for (const key of keys) members.write(key, null, [0, 1, 2]);
  return { members, keys };
}

test('a full round starts at once, and the remaining keys are collected later', (t) => {
  const { members, keys } = withDeleted(4);
  for (let count = 0; count < 2; count++) {
    members.tick(0);
    members.deliverAll();
  }
  t.is(members.counters(0).collectedCount, 3);
  t.is(members.nodes[0]!.parts.search.firstExpiryOf(HOME), null, 'a restart would scan again');
  members.run(0, 5 * COLLECT_MS);
  checkGone(t, members, keys);
  t.true(members.nodes[0]!.parts.collector.isIdle);
});

test('a large expired value is collected at once', (t) => {
  const members = new Members(NODE_COUNT);
  members.write(k, 'v'.repeat(256 * 1024), [0, 1, 2], false, 1);
  members.nowMs += 100_000;
  members.tick(0);
  members.deliverAll();
  checkGone(t, members);
});

test('all members confirm a round, but only possible replica nodes are asked to remove keys', (t) => {
  const { members } = withDeleted(3);
  const checks = members.runUntilAsked(0);
  t.is(checks.length, NODE_COUNT - 1);
  for (const check of checks) members.deliver(check);
  for (const reply of members.take(MessageKind.CollectCheckReply)) members.deliver(reply);
  t.is(members.take(MessageKind.Collect).length, 7);
});
