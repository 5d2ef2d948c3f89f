/** Tombstone GC removes a deleted key only when nothing can resurrect it. */
import test from 'ava';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { contextOf, decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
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
import { keyOf, putOf } from '../../helpers/protocol/copies.ts';

test('tombstone GC removes a key deleted on all replicas, with or without last-writer-wins', (t) => {
  for (const isLast of [false, true]) {
    const members = deleted([k], isLast);
    t.false(members.nodes[0]!.parts.collector.isIdle);
    members.run(0, 5 * COLLECT_MS);
    checkGone(t, members);
    t.is(members.counters(0).collectedCount, 1);
    t.is(members.counters(1).collectedCount, 1);
    for (const node of [0, 1, 2, 3, 4]) t.is(members.epochAt(node), 1);
    t.true(members.nodes[0]!.parts.collector.isIdle);
    const { mail, nowMs } = members;
    members.run(0, 5 * COLLECT_MS);
    t.deepEqual(mail, []);
    t.true(members.nowMs > nowMs);
    t.is(members.counters(0).collectionCount, 1, 'no further GC round runs');
  }
});

test('GC removes an expired key only after the allowed clock skew has passed', (t) => {
  for (const isLast of [false, true]) {
    const members = new Members(5);
    members.skewsMs.push(20_000, -30_000);
    members.write(k, 'old', [0, 1, 2], isLast);
    members.write(k, 'v', [0, 1, 2], isLast, 100_000);
    members.run(0, 130_000);
    checkKept(t, members);
    t.true(members.nodes[0]!.parts.collector.isIdle);
    members.run(0, 20_000);
    checkGone(t, members);
    t.is(members.counters(0).collectUnconfirmedCount, 0);
    t.true(members.nodes[0]!.parts.collector.isIdle);
  }
});

test('GC of an expired key waits for a member whose clock is far behind', (t) => {
  const members = new Members(5);
  members.skewsMs[1] = -200_000;
  members.write(k, 'v', [0, 1, 2], false, 10_000);
  members.run(0, 190_000);
  checkKept(t, members);
  t.true(members.counters(0).collectUnconfirmedCount > 0);
  members.run(0, 40_000);
  checkGone(t, members);
});

test('GC keeps up with continuously expiring values at under ten reads per value [slow]', (t) => {
  const { members, readCount } = countReads();
  const liveCount = 300;
  const everyMs = 10_000;
  for (let index = 0; index < 5 * liveCount; index++) {
    const expiresMs = members.nowMs + liveCount * everyMs;
    members.write(keyOf(index), 'v', [0, 1, 2], false, expiresMs);
    members.run(0, everyMs);
  }
  const { collectedCount } = members.counters(0);
  const storedCount = 5 * liveCount - collectedCount;
  t.log({ readCount: readCount(), collectedCount, storedCount });
  t.true(readCount() >= collectedCount && readCount() < 10 * collectedCount);
  t.true(storedCount < 1.6 * liveCount);
});

test('if few values expire, GC reads each record about once per hour', (t) => {
  const { members, readCount } = countReads();
  const keptCount = 300;
  for (let index = 0; index < keptCount; index++) members.write(keyOf(index), 'v', [0, 1, 2]);
  const [hours, minuteMs] = [12, 60_000];
  for (let index = 0; index < 60 * hours; index++) {
    const key = keyOf(keptCount + index);
    members.write(key, 'v', [0, 1, 2], false, members.nowMs + minuteMs);
    members.run(0, minuteMs);
  }
  t.log({ readCount: readCount() });
  t.true(readCount() < 1.6 * hours * keptCount);
  t.true(members.counters(0).collectedCount > 60 * (hours - 2));
});

/** Returns a cluster, and a count of the records that the first node's collector has read. */
function countReads() {
  const members = new Members(3, { collectCountMax: 100 });
  const { store } = members.nodes[0]!.parts;
  const { scanOutlines } = store;
  let count = 0;
  store.scanOutlines = (scan) => {
    const found = scanOutlines.call(store, scan);
    count += found.length;
    return found;
  };
  return { members, readCount: () => count };
}

test('tombstone GC keeps a key that still has a live sibling', (t) => {
  const members = deleted();
  members.write(l, 'one', [0, 1, 2]);
  members.turn(0, (context, { replica }) => {
    // A blind deletion leaves the value as a sibling.
    t.is(replica.coordinate(context, putOf(HOME, l, null), null).status, 'stored');
  });
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members);
  t.true(members.recordAt(0, l) instanceof Uint8Array);
  t.true(members.recordAt(1, l) instanceof Uint8Array);
});

test('GC prunes unused version vector entries, and their counters are never reused', (t) => {
  const members = new Members(5, { spentCountMax: 1 });
  for (const [index, node] of [0, 1, 2, 0].entries()) {
    members.write(k, `${index}`, [node, ...[0, 1, 2].filter((other) => other !== node)]);
  }
  members.run(0, 20 * COLLECT_MS);
  for (const node of [0, 1, 2]) {
    const set = decodeVersionSet(members.recordAt(node, k) as Uint8Array);
    t.deepEqual(valuesOf(members.recordAt(node, k)), ['3']);
    t.deepEqual(
      contextOf(set).map(({ counter }) => counter),
      [2],
    );
    t.is(members.counters(node).shortenedCount, 1);
  }
  members.write(k, '4', [1, 0, 2]);
  const set = decodeVersionSet(members.recordAt(0, k) as Uint8Array);
  t.deepEqual(
    contextOf(set).map(({ counter }) => counter),
    [2, 2],
  );
});

test('tombstone GC is initiated only by the first replica node of a partition', (t) => {
  const members = deleted();
  for (const node of [1, 2, 3, 4]) members.run(node, 5 * COLLECT_MS);
  checkKept(t, members);
});

test('tombstone GC waits for a grace period after a delete', (t) => {
  const members = new Members(5);
  members.run(0, 10 * COLLECT_MS);
  const { collector } = members.nodes[0]!.parts;
  t.is(collector.candidateCount, 0);
  members.write(k, null, [0, 1, 2]);
  t.is(collector.candidateCount, 1);
  members.run(0, COLLECT_MS / 2);
  checkKept(t, members);
  members.run(0, 4 * COLLECT_MS);
  checkGone(t, members);
});

test('tombstone GC processes many keys in successive batches', (t) => {
  const keys = Array.from({ length: 80 }, (_, index) => keyOf(index));
  const members = deleted(keys);
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members, keys);
  t.is(members.counters(0).collectionCount, Math.ceil(80 / 3));
});

test('tombstone GC splits a batch that would exceed the message size limit', (t) => {
  const members = new Members(5, { collectCountMax: 1000 });
  const keys = Array.from({ length: 70 }, (_, i) => `${keyOf(i)}${'x'.repeat(1020)}` as RecordKey);
  for (const key of keys) members.write(key, null, [0, 1, 2]);
  members.run(0, 5 * COLLECT_MS);
  checkGone(t, members, keys);
  t.is(members.counters(0).collectionCount, 2);
});

test('tombstone GC works in a single-node cluster', (t) => {
  const members = new Members(1);
  members.write(k, null, [0]);
  members.run(0, 5 * COLLECT_MS);
  t.is(members.recordAt(0, k), null);
});

// --- Conditions that block GC --------------------------------------------------------------------

test('tombstone GC does not start while any member is down', (t) => {
  for (const member of [2, 4]) {
    const members = deleted();
    members.down.add(nodeAddress(member));
    members.run(0, 10 * COLLECT_MS);
    checkKept(t, members);
    t.is(members.counters(0).collectionCount, 0);
    t.true(members.nodes[0]!.parts.collector.isIdle);
    members.down.clear();
    t.false(members.nodes[0]!.parts.collector.isIdle);
    members.run(0, 10 * COLLECT_MS);
    checkGone(t, members);
  }
});

test('tombstone GC aborts a round when a member goes down, and retries later', (t) => {
  const members = deleted();
  t.is(members.runUntilAsked(0).length, 4);
  members.down.add(nodeAddress(3));
  members.tick(0);
  t.is(members.counters(0).collectDownCount, 1);
  members.down.clear();
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members);
});

test('tombstone GC of a partition waits until its hinted handoff has finished', (t) => {
  for (const holder of [0, 1, 4]) {
    const members = deleted();
    const { hints } = members.nodes[holder]!.parts;
    members.turn(holder, (context, { replica }) => {
      const target = nodeAddress(2);
      const result = replica.coordinate(context, putOf(HOME, l, 'v'), target);
      t.is(result.status, 'stored');
    });
    members.run(0, 10 * COLLECT_MS);
    checkKept(t, members);
    t.true(members.counters(0).collectNotClearCount >= 1);
    members.turn(holder, (context) => {
      const record = hints.read(HOME, l) as Uint8Array;
      hints.acknowledge(context, HOME, l, record, nodeAddress(2));
    });
    members.run(0, 20 * COLLECT_MS);
    checkGone(t, members);
  }
});

test('tombstone GC waits for a lagging replica to catch up', (t) => {
  for (const member of [0, 2]) {
    const members = deleted();
    members.nodes[member]!.restart(true);
    members.run(0, 10 * COLLECT_MS);
    checkKept(t, members);
    t.is(members.epochAt(member), 0);
    members.turn(member, (_, { metadata }) => metadata.finishSync(HOME));
    members.run(0, 20 * COLLECT_MS);
    checkGone(t, members);
  }
});

test('tombstone GC waits while the disk of any member is full', (t) => {
  for (const member of [0, 2, 4]) {
    const members = deleted();
    members.nodes[member]!.isFull = true;
    members.run(0, 10 * COLLECT_MS);
    checkKept(t, members);
    members.nodes[member]!.isFull = false;
    members.run(0, 20 * COLLECT_MS);
    checkGone(t, members);
  }
});

test('tombstone GC keeps a key whose replicas differ, and schedules anti-entropy', (t) => {
  const members = deleted([l]);
  members.write(k, 'v', [0, 1, 2]);
  members.write(k, null, [0, 1]);
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members, [l]);
  checkKept(t, members);
  t.true(members.counters(0).collectUnconfirmedCount >= 1);
  t.is(members.nodes[0]!.parts.metadata.syncReason(HOME), 'missed');
  members.deliver(members.put(0, 2, k));
  members.run(0, 20 * COLLECT_MS);
  checkGone(t, members);
});

test('tombstone GC keeps a key if a node outside its replica set has another version', (t) => {
  const members = deleted();
  members.turn(4, (context, { replica }) => {
    t.is(
      replica.coordinate(context, putOf(HOME, k, 'v', { replicationFactor: 5 }), null).status,
      'stored',
    );
  });
  members.run(0, 10 * COLLECT_MS);
  checkKept(t, members);
});

test('tombstone GC keeps a key until its corrupt replica is repaired', (t) => {
  const members = deleted();
  members.nodes[1]!.damage('records', HOME, k);
  members.run(0, 10 * COLLECT_MS);
  checkKept(t, members);
  members.nodes[1]!.damaged.clear();
  members.run(0, 20 * COLLECT_MS);
  checkGone(t, members);
});

test('tombstone GC is not blocked by a replica that never had the key', (t) => {
  const members = new Members(5);
  members.write(k, null, [0, 1]);
  members.run(0, 5 * COLLECT_MS);
  checkGone(t, members);
});

test('tombstone GC retries failed rounds with capped backoff', (t) => {
  const members = deleted();
  members.nodes[1]!.damage('records', HOME, k);
  const startMs = members.nowMs;
  const attempts: number[] = [];
  while (members.nowMs < startMs + 60 * COLLECT_MS) {
    members.tick(0);
    if (members.mail.some(({ message }) => message.kind === MessageKind.CollectCheck)) {
      attempts.push(Math.round((members.nowMs - startMs) / COLLECT_MS));
    }
    members.deliverAll();
  }
  const pauses = attempts.slice(1).map((ms, index) => ms - attempts[index]!);
  t.true(pauses.length >= 6);
  t.deepEqual(
    pauses,
    pauses.toSorted((a, b) => a - b),
  );
  t.true(pauses.at(-1)! <= 10 && pauses.at(-1)! >= 8, `${pauses}`);
});

test('a partition whose tombstone GC is blocked does not block other partitions', (t) => {
  const members = new Members(2);
  const other = 2 as PartitionId;
  members.write(k, null, [0, 1]);
  members.turn(0, (context, { replica }) => {
    const result = replica.coordinate(
      context,
      putOf(other, k, null, { replicationFactor: 1 }),
      null,
    );
    t.is(result.status, 'stored');
  });
  members.turn(1, (_, { hints }) => {
    hints.put(HOME, l, members.recordAt(0, k) as Uint8Array, nodeAddress(0));
  });
  members.run(0, 5 * COLLECT_MS);
  t.not(members.recordAt(0, k), null);
  t.is(members.nodes[0]!.parts.replica.read(other, k), null);
});
