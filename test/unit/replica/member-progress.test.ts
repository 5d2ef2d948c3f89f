/** Peers remember each store's latest commit, which lets its node detect a rollback. */
import test from 'ava';
import { MemberProgress } from '../../../actors/replica/member-progress.ts';
import { nodeAddress, type PartitionId, type RecordKey } from '../../../lib/core/base/address.ts';
import { openMemoryStore } from '../../../lib/core/store/memory-store.ts';

const peer = nodeAddress(1);

function openMarks() {
  const store = openMemoryStore({ incarnation: 7 });
  return { store, marks: new MemberProgress(store) };
}

function commit(store: ReturnType<typeof openMemoryStore>): void {
  store.put(0 as PartitionId, 'k' as RecordKey, new Uint8Array([1]));
  store.commit();
}

test('a node reports its current incarnation and last commit number to peers', (t) => {
  const { store, marks } = openMarks();
  const before = marks.own;
  commit(store);
  t.is(marks.own.incarnation, 7);
  t.true(marks.own.commitNumber > before.commitNumber);
  store.renewIncarnation(8);
  t.is(marks.own.incarnation, 8);
});

test('the recorded commit number of a peer never decreases, even if messages are reordered', (t) => {
  const { marks } = openMarks();
  t.is(marks.of(peer), null);
  marks.observe(peer, { incarnation: 1, commitNumber: 5 });
  marks.observe(peer, { incarnation: 1, commitNumber: 3 });
  t.deepEqual(marks.of(peer), { incarnation: 1, commitNumber: 5 });
  marks.observe(peer, { incarnation: 2, commitNumber: 9 });
  t.deepEqual(marks.of(peer), { incarnation: 2, commitNumber: 9 });
  marks.observe(peer, { incarnation: 1, commitNumber: 4 });
  t.deepEqual(
    marks.of(peer),
    { incarnation: 1, commitNumber: 5 },
    'a delayed message does not lower the number',
  );
  marks.observe(peer, { incarnation: 2, commitNumber: 2 });
  t.deepEqual(
    marks.of(peer),
    { incarnation: 2, commitNumber: 9 },
    'a rollback of the peer does not lower the number',
  );
  t.is(marks.of(nodeAddress(2)), null);
});

test("commit numbers are remembered only for a peer's last few incarnations", (t) => {
  const { marks } = openMarks();
  for (let incarnation = 1; incarnation <= 5; incarnation++) {
    marks.observe(peer, { incarnation, commitNumber: 100 });
  }
  marks.observe(peer, { incarnation: 2, commitNumber: 1 });
  t.is(marks.of(peer)?.commitNumber, 100);
  marks.observe(peer, { incarnation: 1, commitNumber: 1 });
  t.is(marks.of(peer)?.commitNumber, 1, 'the oldest incarnation is evicted');
});

test('a node detects a rollback if a peer has seen a later commit of its current incarnation', (t) => {
  const { store, marks } = openMarks();
  commit(store);
  const { commitNumber } = marks.own;
  t.false(marks.isBehind(null));
  t.false(marks.isBehind({ incarnation: 7, commitNumber }));
  t.true(marks.isBehind({ incarnation: 7, commitNumber: commitNumber + 1 }));
  t.false(marks.isBehind({ incarnation: 6, commitNumber: commitNumber + 1 }));
});
