/** The table of hints: what it accepts, what it counts, and when it removes a hint. */
import test, { type ExecutionContext } from 'ava';
import { decodeHint } from '../../../actors/replica/hint-table.ts';
import {
  type ActorAddress,
  nodeAddress,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import {
  emptyVersionSet,
  encodeVersionSet,
  updateVersionSet,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import {
  ReplicaMachine,
  type ReplicaMachineOptions,
} from '../../helpers/protocol/replica-fixture.ts';

const P = 1 as PartitionId;
const Q = 2 as PartitionId;
/** A partition that the machines here do not own. */
const FOREIGN = 9 as PartitionId;
const [k, l, m] = ['\x01bk', '\x01bl', '\x01bm'] as [RecordKey, RecordKey, RecordKey];
const [a, b, c] = [nodeAddress(3), nodeAddress(4), nodeAddress(5)];

/** A set after `count` writes of another node, the last of which has `size` bytes. */
function setOf(count: number, size = 1): VersionSet {
  let set = emptyVersionSet(false, 3);
  for (let index = 1; index <= count; index++) {
    const sibling = { value: new Uint8Array(size).fill(index), timestamp: 0 };
    set = updateVersionSet(set, set.vector, createActorId(7, 7), sibling);
  }
  return set;
}

const recordOf = (count: number, size = 1) => encodeVersionSet(setOf(count, size));

/** Checks that the counts agree with the stored hints. */
function checkCounts(t: ExecutionContext, { parts: { store, hints } }: ReplicaMachine): void {
  let count = 0;
  let bytes = 0;
  const targets: ActorAddress[] = [];
  for (const partition of [P, Q, FOREIGN]) {
    const entries = store.hints.entries(partition, null, 100);
    for (const { key, record } of entries) {
      bytes += key.length + (record as Uint8Array).length;
      targets.push(...decodeHint(record as Uint8Array).targets);
    }
    count += entries.length;
    t.is(hints.hasAny(partition), entries.length > 0);
  }
  t.is(hints.count, count);
  t.is(hints.bytes, bytes);
  // The targets of a corrupt hint are unknown.
  if (hints.counters.hintDroppedCount > 0) return;
  for (const target of [a, b, c]) {
    t.is(hints.countFor(target), targets.filter((other) => other === target).length);
  }
}

test('a hint keeps its latest record and all its target nodes across restarts', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ hints }) => {
    t.is(hints.get(P, k), null);
    t.is(hints.put(P, k, recordOf(1), b), 'stored');
    t.is(hints.put(P, k, recordOf(2), a), 'stored');
    t.is(hints.put(P, k, recordOf(2), b), 'stored', 'known');
  });
  machine.restart();
  const { hints } = machine.parts;
  t.deepEqual(hints.get(P, k), { record: recordOf(2), targets: [a, b] });
  t.deepEqual(hints.read(P, k), recordOf(2));
  t.is(hints.read(P, l), null);
  t.deepEqual(hints.entries(P, null, 9), [
    { key: k, hint: { record: recordOf(2), targets: [a, b] } },
  ]);
  checkCounts(t, machine);
});

test('storing the same hint again writes nothing', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ hints }) => hints.put(P, k, recordOf(1), a));
  const { commitNumber } = machine.parts.store;
  machine.turn(({ hints }) => t.is(hints.put(P, k, recordOf(1), a), 'stored'));
  t.is(machine.parts.store.commitNumber, commitNumber);
});

test('an acknowledgment removes its target from a hint, and the last one deletes the hint', (t) => {
  const machine = new ReplicaMachine();
  const { hints } = machine.parts;
  const { context } = machine;
  hints.put(P, k, recordOf(1), a);
  hints.put(P, k, recordOf(1), b);
  hints.acknowledge(context, P, k, recordOf(1), c);
  hints.acknowledge(context, P, l, recordOf(1), a);
  hints.acknowledge(context, P, k, recordOf(1), a);
  t.deepEqual(hints.get(P, k), { record: recordOf(1), targets: [b] });
  hints.acknowledge(context, P, k, recordOf(1), b);
  t.is(hints.get(P, k), null);
  checkCounts(t, machine);
});

test('acknowledging an older version of a hint does not delete the updated hint', (t) => {
  const machine = new ReplicaMachine();
  const { hints } = machine.parts;
  hints.put(P, k, recordOf(1), a);
  hints.put(P, k, recordOf(2), a);
  hints.acknowledge(machine.context, P, k, recordOf(1), a);
  t.deepEqual(hints.read(P, k), recordOf(2));
});

test('a hint can be retargeted, and is deleted if no target remains', (t) => {
  const machine = new ReplicaMachine();
  const { hints } = machine.parts;
  hints.put(P, k, recordOf(1), a);
  hints.retarget(P, k, [b, c]);
  t.deepEqual(hints.get(P, k), { record: recordOf(1), targets: [b, c] });
  checkCounts(t, machine);
  hints.retarget(P, k, []);
  hints.retarget(P, l, [a]);
  t.is(hints.count, 0);
  checkCounts(t, machine);
});

test('deleting a delivered hint raises the timestamp floor of its partition', (t) => {
  const machine = new ReplicaMachine();
  const { hints, floor } = machine.parts;
  hints.put(P, k, recordOf(3), a);
  hints.acknowledge(machine.context, P, k, recordOf(3), a);
  t.is(floor.of(P, true), 3);
});

// ------------------------------------------------------------------------------------------ limits

test('backpressure: hints beyond hintCountMax are rejected', (t) => {
  const machine = new ReplicaMachine({ limits: { hintCountMax: 2 } });
  const { hints } = machine.parts;
  t.is(hints.put(P, k, recordOf(1), a), 'stored');
  t.is(hints.put(Q, k, recordOf(1), a), 'stored');
  t.is(hints.put(P, l, recordOf(1), a), 'overloaded');
  t.is(hints.get(P, l), null);
  t.is(hints.put(P, k, recordOf(2), b), 'stored', 'updating an existing hint is allowed');
  t.is(hints.counters.hintRefusedCount, 1);
  checkCounts(t, machine);
  hints.acknowledge(machine.context, Q, k, recordOf(1), a);
  t.is(hints.put(P, l, recordOf(1), a), 'stored', 'there is room again');
});

test('hintBytesMax is enforced exactly, per partition', (t) => {
  const sizeOf = (key: RecordKey, record: Uint8Array) => {
    const machine = new ReplicaMachine();
    machine.parts.hints.put(P, key, record, a);
    return machine.parts.hints.bytes;
  };
  const bytes = sizeOf(k, recordOf(1, 50)) + sizeOf(l, recordOf(1, 20));
  for (const [hintBytesMax, status] of [
    [bytes, 'stored'],
    [bytes - 1, 'overloaded'],
  ] as const) {
    const machine = new ReplicaMachine({ limits: { hintBytesMax } });
    const { hints } = machine.parts;
    t.is(hints.put(P, k, recordOf(1, 50), a), 'stored');
    t.is(hints.put(P, l, recordOf(1, 20), a), status);
    t.is(hints.put(Q, l, recordOf(1, 20), a), 'stored', 'another partition');
    t.is(
      hints.put(P, k, recordOf(2, 500), b),
      'overloaded',
      'an existing hint cannot grow beyond the limit',
    );
    t.is(hints.put(P, k, recordOf(2, 1), a), 'stored', 'an existing hint can shrink');
    checkCounts(t, machine);
    machine.turn(() => {});
    machine.restart();
    checkCounts(t, machine);
  }
});

// ------------------------------------------------------------------------------------ what goes wrong

test('a full disk leaves the hint table and its counters unchanged', (t) => {
  const machine = new ReplicaMachine();
  const { hints } = machine.parts;
  const { context } = machine;
  hints.put(P, k, recordOf(1), a);
  hints.put(P, l, recordOf(1), a);
  hints.put(P, l, recordOf(1), b);
  machine.damage('hints', P, m);
  hints.put(P, m, recordOf(1), a);
  machine.damage('hints', P, m);
  const { bytes } = hints;
  machine.isFull = true;
  t.is(hints.put(P, k, recordOf(2), a), 'disk-full');
  t.is(hints.put(Q, k, recordOf(2), a), 'disk-full');
  hints.acknowledge(context, P, k, recordOf(1), a);
  hints.acknowledge(context, P, l, recordOf(1), a);
  hints.retarget(P, k, [c]);
  hints.retarget(P, k, []);
  t.false(hints.drop(context, P, m));
  t.false(hints.discardSuspect(context, P));
  machine.isFull = false;
  t.deepEqual(hints.get(P, k), { record: recordOf(1), targets: [a] });
  t.deepEqual(hints.get(P, l), { record: recordOf(1), targets: [a, b] });
  t.is(hints.get(P, m), CORRUPT);
  t.is(hints.count, 3);
  t.is(hints.bytes, bytes);
  t.is(hints.counters.hintDroppedCount, 0);
});

/**
 * Returns a node with an intact and a corrupt hint. With `isKnown`, it read the hint before the
 * corruption.
 */
function withDamage(isKnown: boolean, options: ReplicaMachineOptions = {}): ReplicaMachine {
  const machine = new ReplicaMachine(options);
  machine.turn(({ hints }) => {
    hints.put(P, k, recordOf(1, 100), a);
    hints.put(P, l, recordOf(1), a);
  });
  machine.damage('hints', P, k);
  if (!isKnown) machine.restart();
  return machine;
}

test("dropping a corrupt hint retires the node's actor ID", (t) => {
  for (const isKnown of [true, false]) {
    const machine = withDamage(isKnown);
    machine.turn(({ hints, floor }) => {
      t.is(hints.get(P, k), CORRUPT);
      t.is(hints.read(P, k), CORRUPT);
      t.deepEqual(
        hints.entries(P, null, 9).map(({ hint }) => hint === CORRUPT),
        [true, false],
      );
      hints.acknowledge(machine.context, P, k, recordOf(1, 100), a);
      hints.retarget(P, k, [b]);
      t.is(hints.count, 2);
      t.true(hints.drop(machine.context, P, l), 'drop() succeeds for an intact hint');
      t.true(hints.drop(machine.context, P, k));
      t.true(hints.drop(machine.context, P, k), 'drop() is idempotent');
      t.is(hints.get(P, k), null);
      t.is(hints.counters.hintDroppedCount, 1);
      t.deepEqual(hints.takeDropped(), [P]);
      t.deepEqual(hints.takeDropped(), []);
      t.true(floor.isIncarnationRetired);
    });
    checkCounts(t, machine);
  }
});

test('overwriting a corrupt hint counts it as dropped', (t) => {
  for (const isKnown of [true, false]) {
    const machine = withDamage(isKnown, { limits: { hintCountMax: 2 } });
    machine.turn(({ hints }) => {
      t.is(hints.put(P, k, recordOf(1), b), 'stored');
      t.deepEqual(hints.get(P, k), { record: recordOf(1), targets: [b] });
      t.is(hints.counters.hintDroppedCount, 1);
      t.deepEqual(hints.takeDropped(), [P]);
      t.deepEqual(hints.takeDropped(), []);
    });
    checkCounts(t, machine);
  }
});

test('a possibly rolled-back partition discards its old hints and keeps those written since', (t) => {
  const machine = withDamage(true);
  machine.turn(({ hints, metadata, floor }) => {
    hints.put(P, m, recordOf(4), a);
    hints.put(Q, m, recordOf(1), a);
    metadata.markSuspect(P);
    metadata.markWritten(P, l);
    t.true(hints.discardSuspect(machine.context, P));
    t.deepEqual([...hints.ids()].map(({ key }) => key).toSorted(), [l, m]);
    t.is(hints.get(P, m), null);
    t.is(floor.of(P, true), 4);
    t.true(floor.isIncarnationRetired);
  });
  checkCounts(t, machine);
});

test("a fallback node clears a partition's rollback flag once its hints are delivered", (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ hints }) => {
    hints.put(FOREIGN, k, recordOf(1), a);
    hints.put(P, k, recordOf(1), a);
  });
  machine.restart(true);
  machine.turn(({ hints, metadata }) => {
    t.true(metadata.suspects.has(FOREIGN) && metadata.suspects.has(P));
    hints.acknowledge(machine.context, FOREIGN, k, recordOf(1), a);
    hints.acknowledge(machine.context, P, k, recordOf(1), a);
    t.false(metadata.suspects.has(FOREIGN));
    t.true(metadata.suspects.has(P), "the node's own partition stays flagged");
  });
});

test('the count and size of 600 hints are restored after a restart', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ hints }) => {
    for (let index = 0; index < 600; index++) {
      hints.put(P, `\x01b${1000 + index}` as RecordKey, recordOf(1), a);
    }
  });
  const { bytes } = machine.parts.hints;
  machine.restart();
  t.is(machine.parts.hints.count, 600);
  t.is(machine.parts.hints.bytes, bytes);
  t.is(machine.parts.hints.nextPartition(null), P);
  t.is(machine.parts.hints.nextPartition(P), null);
});

test('a hint that was corrupt only at the start does not lower the counts of other hints', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ hints }) => {
    for (const key of [k, l, m]) hints.put(P, key, recordOf(1), a);
  });
  machine.damage('hints', P, k);
  machine.damage('hints', P, l);
  machine.restart();
  machine.damaged.clear();
  machine.turn(({ hints }) => {
    hints.put(P, l, recordOf(1), b);
    for (const key of [k, l]) hints.acknowledge(machine.context, P, key, recordOf(1), a);
  });
  checkCounts(t, machine);
});
