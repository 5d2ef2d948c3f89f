/**
 * Tests partition metadata: GC epochs, pending anti-entropy, and suspect (possibly rolled-back)
 * partitions.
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

/** Returns a node whose partition has epoch 5 in a corrupt metadata entry. */
function withDamagedEpoch(partition: PartitionId, key = 'epoch'): ReplicaMachine {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => metadata.raiseEpoch(partition, 5));
  machine.damage('notes', partition, key as RecordKey);
  machine.restart();
  return machine;
}

// ------------------------------------------------------------------------------------------ epochs

test('the GC epochs of foreign partitions share a row, and survive a restart', (t) => {
  const machine = new ReplicaMachine();
  const foreign = [9, 127, 128, 200].map(id);
  machine.turn(({ metadata }) => foreign.every((each) => metadata.raiseEpoch(each, 1000 + each)));
  machine.restart();
  const epochs = [...foreign, P].map((each) => machine.parts.metadata.epochOf(each));
  t.deepEqual(epochs, [1009, 1127, 1128, 1200, 0]);
  const { notes } = machine.parts.store;
  t.deepEqual([notes.nextPartition(id(0)), notes.nextPartition(id(128))], [128, null]);
  // These bytes are part of store format 10: a varint for each of 128 partitions.
  const row = Buffer.from(notes.get(id(128), 'epochs' as RecordKey) as Uint8Array);
  t.is(row.toString('hex'), `e808${'00'.repeat(71)}b009${'00'.repeat(55)}`);
});

test('the GC epochs for a rejoining member include those of foreign partitions', (t) => {
  const machine = new ReplicaMachine();
  const raised = [200, 1, 9].map(id);
  machine.turn(({ metadata }) => raised.every((each) => metadata.raiseEpoch(each, 1000 + each)));
  const expected = new Array(201).fill(0).with(1, 1001).with(9, 1009).with(200, 1200);
  t.deepEqual(machine.parts.metadata.listEpochs(), expected);
});

test('the GC epoch of a partition starts at 0, only increases, and survives a restart', (t) => {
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

test('a GC epoch is not raised if a full disk rejects its write', (t) => {
  const machine = new ReplicaMachine();
  machine.isFull = true;
  t.false(machine.parts.metadata.raiseEpoch(P, 3));
  t.is(machine.parts.metadata.epochOf(P), 0);
  t.true(machine.parts.metadata.raiseEpoch(P, 0));
});

test('a corrupt GC epoch must be relearned, and marks only its own partition as lagging', (t) => {
  const machine = withDamagedEpoch(P);
  const { metadata } = machine.parts;
  t.is(metadata.epochOf(P), 0);
  t.true(metadata.isBehind(P));
  t.true(metadata.isRejoining);
  t.false(metadata.isBehind(Q));
  t.is(metadata.suspects.size, 0);
  const foreign = withDamagedEpoch(id(128), 'epochs');
  t.true(foreign.parts.metadata.isRejoining);
  t.deepEqual(toCompare(foreign), []);
});

test('a corrupt row of shared GC epochs marks the owned partitions in its range as lagging', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => metadata.raiseEpoch(FOREIGN, 5));
  machine.damage('notes', id(0), 'epochs' as RecordKey);
  machine.restart();
  t.deepEqual(toCompare(machine), [0, 1, 2, 3]);
});

// -------------------------------------------------------------------------- partitions to compare

test('a partition stays marked for anti-entropy across restarts until it is synced', (t) => {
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

test('a new or rolled-back store counts as lagging until all its partitions are synced', (t) => {
  const machine = new ReplicaMachine({ isBehind: true });
  machine.turn(() => {});
  t.deepEqual(toCompare(machine), [0, 1, 2, 3]);
  t.is(machine.parts.metadata.syncReason(P), 'behind');
  t.is(machine.parts.metadata.behindCount, 4);
  for (const partition of [0, 1, 2])
    machine.turn(({ metadata }) => metadata.finishSync(id(partition)));
  t.deepEqual(toCompare(machine), [3]);
  machine.restart();
  t.is(machine.parts.metadata.behindCount, 4, 'partial sync progress does not survive a restart');
  for (const partition of [0, 1, 2, 3])
    machine.turn(({ metadata }) => metadata.finishSync(id(partition)));
  machine.restart();
  t.deepEqual(toCompare(machine), []);
});

test('partition metadata that a full disk rejected is saved once there is space', (t) => {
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

test("a partition's rollback flag and the keys written since then survive a restart", (t) => {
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

test('a partition is synced again if a full disk prevented clearing its rollback flag', (t) => {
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

test("completing anti-entropy clears a partition's rollback flag", (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ metadata }) => {
    metadata.markSuspect(P);
    metadata.finishSync(P);
  });
  t.false(machine.parts.metadata.suspects.has(P));
});

test('a second rollback resets the list of keys written since the first', (t) => {
  const { metadata } = new ReplicaMachine().parts;
  metadata.markSuspect(P);
  metadata.markWritten(P, k);
  metadata.markSuspect(P);
  t.false(metadata.isWrittenSince(P, k));
});

test('clearing a rollback flag deletes all written-key markers and no other metadata', (t) => {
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

test('clearing a rollback flag terminates even if a corrupt table ignores deletes', (t) => {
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

test("a partition's rollback flag cannot be cleared while the disk is full", (t) => {
  const machine = new ReplicaMachine();
  const { metadata } = machine.parts;
  metadata.markSuspect(P);
  metadata.markWritten(P, k);
  machine.isFull = true;
  t.false(metadata.markWritten(P, l));
  t.true(metadata.markWritten(P, k), 'a key that is already marked needs no write');
  t.false(metadata.clearSuspect(P));
  t.true(metadata.suspects.has(P));
  t.true(metadata.isWrittenSince(P, k));
});
