/**
 * Tests the dot floor, the highest version counter of removed records, which prevents a node from
 * reusing a counter.
 */
import test from 'ava';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import {
  contextOf,
  emptyVersionSet,
  updateVersionSet,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { type ActorId, createActorId } from '../../../lib/core/clock/version-vector.ts';
import { ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';

const P = 1 as PartitionId;
const Q = 2 as PartitionId;
const other = createActorId(9, 9);

/** A set with one sibling. */
function setOf(
  actor: ActorId,
  counter: number,
  value: number | null = null,
  isLast = false,
): VersionSet {
  const sibling = { value: value === null ? null : new Uint8Array([value]), timestamp: counter };
  return updateVersionSet(emptyVersionSet(isLast, 3), [], actor, sibling, counter - 1);
}

test("the version counter floor tracks the node's highest counter and the highest timestamp per partition", (t) => {
  const { floor } = new ReplicaMachine().parts;
  t.is(floor.of(P, false), 0);
  t.true(floor.raiseTo(P, contextOf(setOf(floor.actor, 5))));
  t.true(floor.raiseTo(P, contextOf(setOf(floor.actor, 3))));
  t.true(floor.raise(P, setOf(other, 9)));
  t.is(floor.of(P, false), 5);
  t.is(floor.of(P, true), 9);
  t.is(floor.of(Q, false), 0);
  t.is(floor.of(Q, true), 0);
  t.false(floor.isIncarnationRetired);
});

test('removing a record raises the counter and timestamp floors, with or without last-writer-wins', (t) => {
  const { floor } = new ReplicaMachine().parts;
  floor.raise(P, setOf(floor.actor, 7, null, true));
  floor.raise(Q, setOf(floor.actor, 7, null, false));
  t.deepEqual([floor.of(P, false), floor.of(P, true)], [7, 7]);
  t.deepEqual([floor.of(Q, false), floor.of(Q, true)], [7, 7]);
});

test('only a committed version counter floor survives a restart', (t) => {
  const machine = new ReplicaMachine();
  const { floor } = machine.parts;
  machine.turn(() => floor.raise(P, setOf(floor.actor, 5)));
  floor.raise(P, setOf(floor.actor, 8));
  machine.restart();
  t.is(machine.parts.floor.of(P, false), 5);
});

test('the version counter floor is not raised in memory if a full disk rejects its write', (t) => {
  const machine = new ReplicaMachine();
  const { floor } = machine.parts;
  machine.isFull = true;
  t.false(floor.raise(P, setOf(floor.actor, 5)));
  t.false(floor.raise(P, setOf(floor.actor, 5)), 'a retry also fails');
  t.is(floor.of(P, false), 0);
  machine.isFull = false;
  t.true(machine.turn(() => floor.raise(P, setOf(floor.actor, 5))));
  machine.restart();
  t.is(machine.parts.floor.of(P, false), 5);
});

test('a corrupt version counter floor makes the node switch to a new actor ID', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ floor }) => floor.raise(P, setOf(floor.actor, 5)));
  machine.damage('notes', P, 'floor' as RecordKey);
  machine.restart();
  const { floor } = machine.parts;
  t.false(floor.isIncarnationRetired, 'the corruption has not been detected yet');
  t.is(floor.of(P, false), 0);
  t.true(floor.isIncarnationRetired);
  machine.turn(() => floor.raise(P, setOf(floor.actor, 2)));
  machine.restart();
  t.not(machine.parts.floor.actor, floor.actor, 'the actor ID is renewed at startup');
  t.false(machine.parts.floor.isIncarnationRetired);
  machine.turn(() => {});
  const { actor } = machine.parts.floor;
  machine.restart();
  t.is(machine.parts.floor.actor, actor, 'once');
});

test('retiring an actor ID on a full disk is persisted once there is space', (t) => {
  const machine = new ReplicaMachine();
  const { actor } = machine.parts.floor;
  machine.isFull = true;
  t.false(machine.parts.floor.retireIncarnation());
  t.true(machine.parts.floor.isIncarnationRetired);
  machine.isFull = false;
  machine.turn(({ floor }) => floor.raise(P, setOf(other, 1)));
  machine.restart();
  t.not(machine.parts.floor.actor, actor);
});

test('a node switches to a new actor ID after handing off a sibling that it wrote', (t) => {
  const cases = [
    { isLive: true, set: (actor: ActorId) => setOf(actor, 1, 7) },
    { isLive: true, set: (actor: ActorId) => setOf(actor, 1, null) },
    { isLive: false, set: () => setOf(other, 1, 7) },
    { isLive: false, set: (actor: ActorId) => setOf(actor, 1, 7, true) },
  ];
  for (const { isLive, set } of cases) {
    const machine = new ReplicaMachine();
    const { floor } = machine.parts;
    machine.turn(() => floor.raise(P, set(floor.actor)));
    t.is(floor.isIncarnationRetired, isLive);
    const { actor } = floor;
    machine.restart();
    t.is(machine.parts.floor.actor !== actor, isLive, 'the retirement survives a restart');
  }
});
