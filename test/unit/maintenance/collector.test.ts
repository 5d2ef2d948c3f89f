/** The collector forgets a deleted key only when nothing can bring it back. */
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

test('a key that was deleted everywhere is collected, of either kind', (t) => {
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
    t.is(members.counters(0).collectionCount, 1, 'and there is nothing more to do');
  }
});

test('a key that has expired is collected when it has by all clocks that are nearly right', (t) => {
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

test('a member whose clock is far behind keeps what has expired, and with it all others', (t) => {
  const members = new Members(5);
  members.skewsMs[1] = -200_000;
  members.write(k, 'v', [0, 1, 2], false, 10_000);
  members.run(0, 190_000);
  checkKept(t, members);
  t.true(members.counters(0).collectUnconfirmedCount > 0);
  members.run(0, 40_000);
  checkGone(t, members);
});

test('values that expire all the time cost a few reads each, and leave little behind [slow]', (t) => {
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

test('where few values expire each record is read about once an hour', (t) => {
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

/** Members, and how many records the collector of the first one has read. */
function countReads() {
  const members = new Members(3, { collectCountMax: 100 });
  const { store } = members.nodes[0]!.parts;
  const { entries } = store;
  let count = 0;
  store.entries = (...range) => {
    const found = entries.apply(store, range);
    count += found.length;
    return found;
  };
  return { members, readCount: () => count };
}

test('values, and keys with a value left, are not collected', (t) => {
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

test('writers of which nothing is left go from a vector, and their dots are not made again', (t) => {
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

test('only the first owner of a partition collects', (t) => {
  const members = deleted();
  for (const node of [1, 2, 3, 4]) members.run(node, 5 * COLLECT_MS);
  checkKept(t, members);
});

test('a deleted key is left alone for a while', (t) => {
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

test('more keys than one collection takes are collected one after the other', (t) => {
  const keys = Array.from({ length: 80 }, (_, index) => keyOf(index));
  const members = deleted(keys);
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members, keys);
  t.is(members.counters(0).collectionCount, Math.ceil(80 / 3));
});

test('what needs too long a message is divided', (t) => {
  const members = new Members(5, { collectCountMax: 1000 });
  const keys = Array.from({ length: 70 }, (_, i) => `${keyOf(i)}${'x'.repeat(1020)}` as RecordKey);
  for (const key of keys) members.write(key, null, [0, 1, 2]);
  members.run(0, 5 * COLLECT_MS);
  checkGone(t, members, keys);
  t.is(members.counters(0).collectionCount, 2);
});

test('nothing is read without admission', (t) => {
  const members = deleted();
  members.admission.admit = () => false;
  members.run(0, 5 * COLLECT_MS);
  checkKept(t, members);
  members.admission.admit = () => true;
  members.run(0, 5 * COLLECT_MS);
  checkGone(t, members);
});

test('a cluster of one node collects by itself', (t) => {
  const members = new Members(1);
  members.write(k, null, [0]);
  members.run(0, 5 * COLLECT_MS);
  t.is(members.recordAt(0, k), null);
});

// ------------------------------------------------------------------------ members that are not clear

test('with a member down nothing is tried, and the collector is idle', (t) => {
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

test('a member that goes down ends a collection', (t) => {
  const members = deleted();
  t.is(members.runUntilAsked(0).length, 4);
  members.down.add(nodeAddress(3));
  members.tick(0);
  t.is(members.counters(0).collectDownCount, 1);
  members.down.clear();
  members.run(0, 10 * COLLECT_MS);
  checkGone(t, members);
});

test('a hint of the partition anywhere stops it, until it is delivered', (t) => {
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

test('a copy that is behind stops it, and does not take the epoch', (t) => {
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

test('a full disk, of the leader or of a member, stops it', (t) => {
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

test('a key of which an owner has another record is kept, and the partition is owed a comparison', (t) => {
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

test('so is one that any other member has, though it is not an owner by the record that the leader has', (t) => {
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

test('one that an owner has damaged is kept until that is put right', (t) => {
  const members = deleted();
  members.nodes[1]!.damage('records', HOME, k);
  members.run(0, 10 * COLLECT_MS);
  checkKept(t, members);
  members.nodes[1]!.damaged.clear();
  members.run(0, 20 * COLLECT_MS);
  checkGone(t, members);
});

test('an owner that has nothing of the key confirms it', (t) => {
  const members = new Members(5);
  members.write(k, null, [0, 1]);
  members.run(0, 5 * COLLECT_MS);
  checkGone(t, members);
});

test('failures are followed by longer and longer pauses, up to a limit', (t) => {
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

test('while one partition cannot be collected, others are', (t) => {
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
