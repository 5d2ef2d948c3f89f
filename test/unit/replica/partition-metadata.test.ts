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
function toCompare({ parts: { metadata } }: ReplicaMachine): number[] {
  const owed: number[] = [];
  for (let next = metadata.nextToSync(null); next !== null; next = metadata.nextToSync(next))
    owed.push(next);
  return owed;
}

/** A machine whose partition has epoch 5, with a damaged note of it. */
function withDamagedEpoch(partition: PartitionId): ReplicaMachine {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => metadata.raiseEpoch(partition, 5));
  machine.damage('notes', partition, 'epoch' as RecordKey);
  machine.restart();
  return machine;
}

// ------------------------------------------------------------------------------------------ epochs

test('epochs begin at 0, rise and survive', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => {
    t.is(metadata.epochOf(P), 0);
    t.true(metadata.raiseEpoch(P, 3));
    t.true(metadata.raiseEpoch(P, 2));
    t.true(metadata.raiseEpoch(FOREIGN, 1));
  });
  machine.restart();
  const { metadata } = machine.parts;
  t.deepEqual([metadata.epochOf(P), metadata.epochOf(Q), metadata.epochOf(FOREIGN)], [3, 0, 1]);
});

test('an epoch that a full disk does not take is not known', (t) => {
  const machine = new ReplicaMachine();
  machine.isFull = true;
  t.false(machine.parts.metadata.raiseEpoch(P, 3));
  t.is(machine.parts.metadata.epochOf(P), 0);
  t.true(machine.parts.metadata.raiseEpoch(P, 0));
});

test('a damaged epoch makes its partition behind and suspect, and no other', (t) => {
  const machine = withDamagedEpoch(P);
  const { metadata } = machine.parts;
  t.is(metadata.epochOf(P), 0);
  t.true(metadata.isBehind(P));
  t.true(metadata.suspects.has(P));
  t.false(metadata.isBehind(Q));
  t.false(metadata.suspects.has(Q));
  const foreign = withDamagedEpoch(FOREIGN);
  t.true(foreign.parts.metadata.suspects.has(FOREIGN));
  t.true(foreign.parts.metadata.isBehind(FOREIGN), 'so that it agrees to no collection');
  t.deepEqual(toCompare(foreign), []);
});

// -------------------------------------------------------------------------- partitions to compare

test('an owned partition that missed a record must be compared, over restarts, until that is done', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => {
    metadata.requireSync(Q);
    metadata.requireSync(P);
    metadata.requireSync(FOREIGN);
  });
  machine.restart();
  t.deepEqual(toCompare(machine), [P, Q]);
  t.is(machine.parts.metadata.syncReason(P), 'missed');
  t.is(machine.parts.metadata.syncReason(FOREIGN), null);
  t.false(machine.parts.metadata.isBehind(P));
  machine.turn(({ metadata }) => metadata.finishSync(P));
  machine.restart();
  t.deepEqual(toCompare(machine), [Q]);
});

test('a store that is new or may have lost something is behind until all its partitions were compared', (t) => {
  const machine = new ReplicaMachine({ isBehind: true });
  machine.turn(() => {});
  t.deepEqual(toCompare(machine), [0, 1, 2, 3]);
  t.is(machine.parts.metadata.syncReason(P), 'behind');
  t.is(machine.parts.metadata.behindCount, 4);
  for (const partition of [0, 1, 2])
    machine.turn(({ metadata }) => metadata.finishSync(id(partition)));
  t.deepEqual(toCompare(machine), [3]);
  machine.restart();
  t.is(machine.parts.metadata.behindCount, 4, 'which ones is not remembered');
  for (const partition of [0, 1, 2, 3])
    machine.turn(({ metadata }) => metadata.finishSync(id(partition)));
  machine.restart();
  t.deepEqual(toCompare(machine), []);
});

test('notes that a full disk refused are written as soon as there is room', (t) => {
  const machine = new ReplicaMachine();
  machine.isFull = true;
  machine.restart(true);
  t.is(machine.parts.metadata.behindCount, 4);
  machine.isFull = false;
  machine.turn(({ metadata }) => metadata.save());
  machine.restart();
  t.is(machine.parts.metadata.behindCount, 4);

  for (const partition of [0, 1, 2])
    machine.turn(({ metadata }) => metadata.finishSync(id(partition)));
  machine.isFull = true;
  machine.turn(({ metadata }) => metadata.finishSync(id(3)));
  t.is(machine.parts.metadata.behindCount, 0);
  machine.isFull = false;
  machine.turn(({ metadata }) => metadata.save());
  machine.restart();
  t.is(machine.parts.metadata.behindCount, 0);
});

// ----------------------------------------------------------------------------- suspect partitions

test('a partition stays suspect over restarts, and the keys written since are known', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => {
    metadata.markSuspect(P);
    metadata.save();
    t.true(metadata.markWritten(P, k));
    t.true(metadata.markWritten(P, k), 'again');
  });
  machine.restart();
  machine.turn(({ metadata }) => {
    t.true(metadata.suspects.has(P));
    t.true(metadata.isBehind(P));
    t.true(metadata.isWrittenSince(P, k));
    t.false(metadata.isWrittenSince(P, l));
    t.false(metadata.isWrittenSince(Q, k));
    t.true(metadata.clearSuspect(P));
    t.false(metadata.isWrittenSince(P, k));
  });
  machine.restart();
  t.false(machine.parts.metadata.suspects.has(P));
});

test('a suspect partition is compared again if a full disk refused to note the first comparison', (t) => {
  const machine = new ReplicaMachine({ isBehind: true });
  machine.turn(({ metadata }) => metadata.markSuspect(P));
  machine.turn(({ metadata }) => metadata.save());
  machine.isFull = true;
  machine.turn(({ metadata }) => metadata.finishSync(P));
  t.is(machine.parts.metadata.syncReason(P), 'behind');
  machine.isFull = false;
  machine.turn(({ metadata }) => metadata.finishSync(P));
  t.false(machine.parts.metadata.isBehind(P));
});

test('a partition that was compared is no longer suspect', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => {
    metadata.markSuspect(P);
    metadata.finishSync(P);
  });
  t.false(machine.parts.metadata.suspects.has(P));
});

test('a partition that becomes suspect again forgets which keys were written since', (t) => {
  const { metadata } = new ReplicaMachine().parts;
  metadata.markSuspect(P);
  metadata.markWritten(P, k);
  metadata.markSuspect(P);
  t.false(metadata.isWrittenSince(P, k));
});

test('any number of written keys is forgotten, and no other note', (t) => {
  const machine = new ReplicaMachine();
  const { metadata, store } = machine.parts;
  metadata.raiseEpoch(P, 4);
  metadata.requireSync(P);
  metadata.markSuspect(P);
  for (let count = 0; count < 600; count++) metadata.markWritten(P, `\x01b${count}` as RecordKey);
  t.true(metadata.clearSuspect(P));
  const left = store.notes.entries(P, null, 10).map(({ key }) => key as string);
  t.deepEqual(left, ['epoch', 'missed']);
});

test('written keys are looked through once, even if a damaged table finds none of them', (t) => {
  const { metadata, store } = new ReplicaMachine().parts;
  metadata.markSuspect(P);
  for (let count = 0; count < 600; count++) metadata.markWritten(P, `\x01b${count}` as RecordKey);
  let removedCount = 0;
  store.notes.remove = () => {
    if (++removedCount > 1000) throw new Error('it does not end');
    return true;
  };
  t.true(metadata.clearSuspect(P));
  t.is(removedCount, 601);
});

test('a partition stays suspect while the disk is full', (t) => {
  const machine = new ReplicaMachine();
  const { metadata } = machine.parts;
  metadata.markSuspect(P);
  metadata.markWritten(P, k);
  machine.isFull = true;
  t.false(metadata.markWritten(P, l));
  t.true(metadata.markWritten(P, k), 'which is known to be');
  t.false(metadata.clearSuspect(P));
  t.true(metadata.suspects.has(P));
  t.true(metadata.isWrittenSince(P, k));
});
