/**
 * What a node remembers of its partitions: epochs, partitions to compare, and suspect partitions.
 */
import test from 'ava';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';

const id = (partition: number) => partition as PartitionId;
const [P, Q] = [id(1), id(2)];
/** A partition that the machines here do not own. */
const FOREIGN = id(9);
const k = '\x01bk' as RecordKey;
const l = '\x01bl' as RecordKey;

/** The partitions that must be compared, in order. */
function toCompare({ parts: { notes } }: ReplicaMachine): number[] {
  const owed: number[] = [];
  for (let next = notes.nextToSync(null); next !== null; next = notes.nextToSync(next))
    owed.push(next);
  return owed;
}

/** A machine whose partition has epoch 5, with a damaged note of it. */
function withDamagedEpoch(partition: PartitionId): ReplicaMachine {
  const machine = new ReplicaMachine();
  machine.turn(({ notes }) => notes.raiseEpoch(partition, 5));
  machine.damage('notes', partition, 'epoch' as RecordKey);
  machine.restart();
  return machine;
}

// ------------------------------------------------------------------------------------------ epochs

test('epochs begin at 0, rise and survive', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ notes }) => {
    t.is(notes.epochOf(P), 0);
    t.true(notes.raiseEpoch(P, 3));
    t.true(notes.raiseEpoch(P, 2));
    t.true(notes.raiseEpoch(FOREIGN, 1));
  });
  machine.restart();
  const { notes } = machine.parts;
  t.deepEqual([notes.epochOf(P), notes.epochOf(Q), notes.epochOf(FOREIGN)], [3, 0, 1]);
});

test('an epoch that a full disk does not take is not known', (t) => {
  const machine = new ReplicaMachine();
  machine.isFull = true;
  t.false(machine.parts.notes.raiseEpoch(P, 3));
  t.is(machine.parts.notes.epochOf(P), 0);
  t.true(machine.parts.notes.raiseEpoch(P, 0));
});

test('a damaged epoch makes its partition behind and suspect, and no other', (t) => {
  const machine = withDamagedEpoch(P);
  const { notes } = machine.parts;
  t.is(notes.epochOf(P), 0);
  t.true(notes.isBehind(P));
  t.true(notes.suspects.has(P));
  t.false(notes.isBehind(Q));
  t.false(notes.suspects.has(Q));
  const foreign = withDamagedEpoch(FOREIGN);
  t.true(foreign.parts.notes.suspects.has(FOREIGN));
  t.true(foreign.parts.notes.isBehind(FOREIGN), 'so that it agrees to no collection');
  t.deepEqual(toCompare(foreign), []);
});

// -------------------------------------------------------------------------- partitions to compare

test('an owned partition that missed a record must be compared, over restarts, until that is done', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ notes }) => {
    notes.requireSync(Q);
    notes.requireSync(P);
    notes.requireSync(FOREIGN);
  });
  machine.restart();
  t.deepEqual(toCompare(machine), [P, Q]);
  t.is(machine.parts.notes.syncReason(P), 'missed');
  t.is(machine.parts.notes.syncReason(FOREIGN), null);
  t.false(machine.parts.notes.isBehind(P));
  machine.turn(({ notes }) => notes.finishSync(P));
  machine.restart();
  t.deepEqual(toCompare(machine), [Q]);
});

test('a store that is new or may have lost something is behind until all its partitions were compared', (t) => {
  const machine = new ReplicaMachine({ isBehind: true });
  machine.turn(() => {});
  t.deepEqual(toCompare(machine), [0, 1, 2, 3]);
  t.is(machine.parts.notes.syncReason(P), 'behind');
  t.is(machine.parts.notes.behindCount, 4);
  for (const partition of [0, 1, 2]) machine.turn(({ notes }) => notes.finishSync(id(partition)));
  t.deepEqual(toCompare(machine), [3]);
  machine.restart();
  t.is(machine.parts.notes.behindCount, 4, 'which ones is not remembered');
  for (const partition of [0, 1, 2, 3])
    machine.turn(({ notes }) => notes.finishSync(id(partition)));
  machine.restart();
  t.deepEqual(toCompare(machine), []);
});

test('notes that a full disk refused are written as soon as there is room', (t) => {
  const machine = new ReplicaMachine();
  machine.isFull = true;
  machine.restart(true);
  t.is(machine.parts.notes.behindCount, 4);
  machine.isFull = false;
  machine.turn(({ notes }) => notes.save());
  machine.restart();
  t.is(machine.parts.notes.behindCount, 4);

  for (const partition of [0, 1, 2]) machine.turn(({ notes }) => notes.finishSync(id(partition)));
  machine.isFull = true;
  machine.turn(({ notes }) => notes.finishSync(id(3)));
  t.is(machine.parts.notes.behindCount, 0);
  machine.isFull = false;
  machine.turn(({ notes }) => notes.save());
  machine.restart();
  t.is(machine.parts.notes.behindCount, 0);
});

// ----------------------------------------------------------------------------- suspect partitions

test('a partition stays suspect over restarts, and the keys written since are known', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ notes }) => {
    notes.markSuspect(P);
    notes.save();
    t.true(notes.markWritten(P, k));
    t.true(notes.markWritten(P, k), 'again');
  });
  machine.restart();
  machine.turn(({ notes }) => {
    t.true(notes.suspects.has(P));
    t.true(notes.isBehind(P));
    t.true(notes.isWrittenSince(P, k));
    t.false(notes.isWrittenSince(P, l));
    t.false(notes.isWrittenSince(Q, k));
    t.true(notes.clearSuspect(P));
    t.false(notes.isWrittenSince(P, k));
  });
  machine.restart();
  t.false(machine.parts.notes.suspects.has(P));
});

test('a suspect partition is compared again if a full disk refused to note the first comparison', (t) => {
  const machine = new ReplicaMachine({ isBehind: true });
  machine.turn(({ notes }) => notes.markSuspect(P));
  machine.turn(({ notes }) => notes.save());
  machine.isFull = true;
  machine.turn(({ notes }) => notes.finishSync(P));
  t.is(machine.parts.notes.syncReason(P), 'behind');
  machine.isFull = false;
  machine.turn(({ notes }) => notes.finishSync(P));
  t.false(machine.parts.notes.isBehind(P));
});

test('a partition that was compared is no longer suspect', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ notes }) => {
    notes.markSuspect(P);
    notes.finishSync(P);
  });
  t.false(machine.parts.notes.suspects.has(P));
});

test('a partition that becomes suspect again forgets which keys were written since', (t) => {
  const { notes } = new ReplicaMachine().parts;
  notes.markSuspect(P);
  notes.markWritten(P, k);
  notes.markSuspect(P);
  t.false(notes.isWrittenSince(P, k));
});

test('any number of written keys is forgotten, and no other note', (t) => {
  const machine = new ReplicaMachine();
  const { notes, store } = machine.parts;
  notes.raiseEpoch(P, 4);
  notes.requireSync(P);
  notes.markSuspect(P);
  for (let count = 0; count < 600; count++) notes.markWritten(P, `\x01b${count}` as RecordKey);
  t.true(notes.clearSuspect(P));
  const left = store.notes.entries(P, null, 10).map(({ key }) => key as string);
  t.deepEqual(left, ['epoch', 'missed']);
});

test('written keys are looked through once, even if a damaged table finds none of them', (t) => {
  const { notes, store } = new ReplicaMachine().parts;
  notes.markSuspect(P);
  for (let count = 0; count < 600; count++) notes.markWritten(P, `\x01b${count}` as RecordKey);
  let removedCount = 0;
  store.notes.remove = () => {
    if (++removedCount > 1000) throw new Error('it does not end');
    return true;
  };
  t.true(notes.clearSuspect(P));
  t.is(removedCount, 601);
});

test('a partition stays suspect while the disk is full', (t) => {
  const machine = new ReplicaMachine();
  const { notes } = machine.parts;
  notes.markSuspect(P);
  notes.markWritten(P, k);
  machine.isFull = true;
  t.false(notes.markWritten(P, l));
  t.true(notes.markWritten(P, k), 'which is known to be');
  t.false(notes.clearSuspect(P));
  t.true(notes.suspects.has(P));
  t.true(notes.isWrittenSince(P, k));
});
