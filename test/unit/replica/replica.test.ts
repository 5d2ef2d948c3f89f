/**
 * Tests the replica: how it assigns dots, what it merges and rejects, and how it handles a
 * rolled-back store.
 */

import test, { type ExecutionContext } from 'ava';
import { KEEP_MS } from '../../../actors/replica/collected-records.ts';
import { adoptForwardedWrite } from '../../../actors/request/writes/forwarded-write.ts';
import {
  bucketPrefix,
  mapPrefix,
  nodeAddress,
  type PartitionId,
  type RecordKey,
  recordKey,
} from '../../../lib/core/base/address.ts';
import {
  contextOf,
  decodeVersionSet,
  emptyVersionSet,
  encodeVersionSet,
  mergeVersionSets,
  siblingsOf,
  updateVersionSet,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import {
  type ActorId,
  createActorId,
  VECTOR_COUNT_MAX,
  type VersionVector,
} from '../../../lib/core/clock/version-vector.ts';
import { COMMIT_BYTES_MAX, SIBLING_BYTES_MAX } from '../../../lib/core/config/limits.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { type PutOptions, putOf } from '../../helpers/protocol/copies.ts';
import { ReplicaMachine } from '../../helpers/protocol/replica-fixture.ts';

const P = 1 as PartitionId;
const Q = 2 as PartitionId;
/** A partition that the machines here do not own. */
const FOREIGN = 9 as PartitionId;
const [k, l] = ['\x01bk', '\x01bl'] as [RecordKey, RecordKey];
const [b, c] = [nodeAddress(1), nodeAddress(2)];
const other = createActorId(1, 77);
/** The probe ID for discarding the records of a rolled-back partition. */
const EMPTIED = 'replica: a partition that missed a GC round is emptied';

interface WriteOptions extends PutOptions {
  readonly partition?: PartitionId;
  readonly key?: RecordKey;
  /** The owner that the machine stands in for. @default none: it is an owner itself */
  readonly hintFor?: typeof b | null;
}

/** A write in a turn of its own. */
function write(machine: ReplicaMachine, value: number | null, options: WriteOptions = {}) {
  const { partition = P, key = k, hintFor = null } = options;
  const put = putOf(partition, key, value, options);
  return machine.turn(({ replica }, context) => replica.coordinate(context, put, hintFor));
}

/** A write that must succeed. */
function written(machine: ReplicaMachine, value: number | null, options: WriteOptions = {}) {
  const result = write(machine, value, options);
  if (result.status !== 'stored') throw new Error(result.status);
  return result;
}

interface MergeOptions {
  readonly partition?: PartitionId;
  readonly key?: RecordKey;
  readonly epoch?: number;
  readonly hintFor?: typeof b | null;
}

function merge(
  machine: ReplicaMachine,
  set: VersionSet | Uint8Array,
  { partition = P, key = k, epoch = 0, hintFor = null }: MergeOptions = {},
) {
  const record = set instanceof Uint8Array ? set : encodeVersionSet(set);
  return machine.turn(({ replica }, context) =>
    replica.merge(context, partition, key, record, epoch, hintFor),
  );
}

/** A set as another node wrote it. */
function setOf(
  value: number | null,
  { actor = other, context = [] as VersionVector, n = 3, isLast = false, counter = 1 } = {},
): VersionSet {
  const sibling = { value: value === null ? null : new Uint8Array([value, 0]), timestamp: counter };
  return updateVersionSet(emptyVersionSet(isLast, n), context, actor, sibling, counter - 1);
}

/** The values of a copy, in order. */
function valuesOf(set: VersionSet | null): (number | null)[] {
  return siblingsOf(set ?? emptyVersionSet(false, 3))
    .map(({ value }) => (value === null ? null : value[0]! + value[1]! * 256))
    .toSorted((x, y) => (x ?? -1) - (y ?? -1));
}

function checkValues(
  t: ExecutionContext,
  machine: ReplicaMachine,
  values: readonly (number | null)[],
  key = k,
): void {
  t.deepEqual(valuesOf(machine.record(P, key)), values);
}

/** Runs `before`, and then rolls the store back to its earlier state. */
function putBack(machine: ReplicaMachine, before: () => void): void {
  const image = machine.snapshot();
  before();
  machine.putBack(image);
}

// ------------------------------------------------------------------------------------------ writes

test('a write replaces the versions in its context and becomes a sibling of the others', (t) => {
  const machine = new ReplicaMachine();
  const first = written(machine, 1);
  t.deepEqual(first.dot, { actor: machine.parts.floor.actor, counter: 1 });
  t.deepEqual(first.after, [first.dot]);
  t.deepEqual(machine.record(P, k), decodeVersionSet(first.record));
  const second = written(machine, 2);
  t.deepEqual(second.after, [], 'the second writer has not seen the first write');
  checkValues(t, machine, [1, 2]);
  written(machine, 3, { context: first.after });
  checkValues(t, machine, [2, 3]);
  t.is(machine.parts.replica.counters.siblingCountMax, 2);
});

test('a write drops expired siblings from a bucket record but not from a map record', (t) => {
  for (const [prefix, values] of [
    [bucketPrefix('b'), [1]],
    [mapPrefix('m'), [1, 2]],
  ] as const) {
    const machine = new ReplicaMachine();
    const key = recordKey(prefix, 'k');
    written(machine, 2, { key, expiresMs: machine.wallMs - 1 });
    written(machine, 1, { key });
    checkValues(t, machine, values, key);
  }
});

test('the replica reports each change with the previous and the new record', (t) => {
  const machine = new ReplicaMachine();
  const { record } = written(machine, 1);
  t.is(merge(machine, record), 'stored');
  merge(machine, setOf(2));
  const stored = machine.parts.replica.read(P, k);
  machine.turn(({ removal }, context) => removal.collect(context, P, k));
  machine.turn(({ removal }, context) => removal.collect(context, P, k));
  written(machine, 3, { hintFor: b });
  t.deepEqual(machine.changes, [
    { key: k, before: null, after: record },
    { key: k, before: record, after: stored },
    { key: k, before: stored, after: null },
  ]);
});

test('a write with too many siblings or version vector entries is rejected before anything is stored', (t) => {
  const machine = new ReplicaMachine({ limits: { siblingCountMax: 2 } });
  written(machine, 1);
  written(machine, 2);
  t.is(write(machine, 3).status, 'too-many-siblings');
  const context = Array.from({ length: VECTOR_COUNT_MAX / 2 }, (_, index) => ({
    actor: createActorId(index + 2, 1),
    counter: 1,
  }));
  t.is(write(machine, 3, { context, key: l }).status, 'unknown-dot');
  checkValues(t, machine, [1, 2]);
  t.is(machine.record(P, l), null);
});

test('a record keeps the highest replication factor that it was written with', (t) => {
  const machine = new ReplicaMachine();
  written(machine, 1, { replicationFactor: 2 });
  written(machine, 2, { replicationFactor: 4 });
  t.is(machine.record(P, k)?.replicationFactor, 4);
  written(machine, 3, { replicationFactor: 3 });
  t.is(machine.record(P, k)?.replicationFactor, 4);
  checkValues(t, machine, [1, 2, 3]);
});

test('a bucket that changes to last-writer-wins replaces the earlier values', (t) => {
  const machine = new ReplicaMachine();
  written(machine, 1);
  written(machine, 2);
  const { dot } = written(machine, 3, { lastWriterWins: true });
  checkValues(t, machine, [3]);
  t.true(dot.counter >= machine.wallMs * 2048);
  machine.wallMs += 5;
  const later = written(machine, 4);
  t.true(
    later.dot.counter >= machine.wallMs * 2048,
    'the counter stays a timestamp even without lastWriterWins',
  );
  checkValues(t, machine, [4]);
});

test('a context with a far-future timestamp is rejected unless the replica has already stored that timestamp', (t) => {
  const far = { actor: other, counter: (1_700_000_000_000 + 3_600_000) * 2048 };
  const options = { context: [far], lastWriterWins: true };
  const machine = new ReplicaMachine();
  t.is(write(machine, 1, options).status, 'unknown-dot');
  merge(machine, setOf(null, { isLast: true, counter: far.counter }));
  t.is(machine.parts.replica.counters.skewCount, 1);
  t.is(write(machine, 1, options).status, 'stored');
  merge(machine, setOf(null, { isLast: true, counter: far.counter }), { key: l });
  machine.turn(({ removal }, context) => removal.collect(context, P, l));
  const { dot } = written(machine, 2, { ...options, key: l });
  t.true(dot.counter > far.counter);
});

// ------------------------------------------------------------------------------------- fallbacks

test('a fallback node stores writes as a hint and merges later writes into it', (t) => {
  const machine = new ReplicaMachine();
  const { after: context } = written(machine, 1, { hintFor: b });
  t.is(machine.record(P, k), null);
  written(machine, 2, { hintFor: c, context });
  t.is(merge(machine, setOf(3), { hintFor: b }), 'stored');
  t.deepEqual(valuesOf(machine.hint(P, k)), [2, 3]);
  const hint = machine.parts.hints.get(P, k);
  t.deepEqual(hint instanceof Object && hint.targets, [b, c]);
  t.deepEqual(machine.changes, []);
});

test("a full hint table rejects new hints but not the node's own records", (t) => {
  const machine = new ReplicaMachine({ limits: { hintCountMax: 1 } });
  written(machine, 1, { hintFor: b });
  t.is(write(machine, 1, { hintFor: b, key: l }).status, 'overloaded');
  t.is(merge(machine, setOf(1), { hintFor: b, key: l }), 'overloaded');
  t.is(
    write(machine, 1, { key: l }).status,
    'stored',
    "a write to the node's own replica succeeds",
  );
});

test("after hinted handoff, a fallback's next blind write does not supersede the delivered value", (t) => {
  const machine = new ReplicaMachine();
  const first = written(machine, 1, { hintFor: b });
  machine.turn(({ hints }, context) => hints.acknowledge(context, P, k, first.record, b));
  machine.restart();
  const second = written(machine, 2, { hintFor: b });
  const union = mergeVersionSets(decodeVersionSet(first.record), decodeVersionSet(second.record));
  t.deepEqual(valuesOf(union), [1, 2]);
});

test('a fallback keeps its actor ID after hinted handoff if its own write was already superseded', (t) => {
  const machine = new ReplicaMachine();
  const { actor } = machine.parts.floor;
  const first = written(machine, 1, { hintFor: b });
  merge(machine, setOf(2, { context: first.after }), { hintFor: b });
  const record = machine.parts.hints.read(P, k) as Uint8Array;
  machine.turn(({ hints }, context) => hints.acknowledge(context, P, k, record, b));
  const second = written(machine, 3, { hintFor: b });
  t.is(second.dot.actor, actor);
  t.is(second.dot.counter, 2, 'no version is reused');
});

test('a node updates its existing record instead of a hint if a lower N makes it a fallback', (t) => {
  const machine = new ReplicaMachine();
  const { after: context } = written(machine, 1);
  const second = written(machine, 2, { hintFor: b, replicationFactor: 2, context });
  t.is(second.dot.counter, 2);
  t.is(merge(machine, setOf(3, { n: 2 }), { hintFor: b }), 'stored');
  t.is(machine.hint(P, k), null);
  checkValues(t, machine, [2, 3]);
});

test("a write includes the node's existing hint if a higher N makes it a replica", (t) => {
  const machine = new ReplicaMachine();
  const hinted = written(machine, 1, { hintFor: b, replicationFactor: 1 });
  t.is(merge(machine, hinted.record), 'stored', 'the node recognizes its own hinted write');
  machine.turn(({ removal }, context) => removal.collect(context, P, k));
  written(machine, 2, { replicationFactor: 3 });
  checkValues(t, machine, [1, 2]);
  t.is(machine.record(P, k)?.replicationFactor, 3);
  t.is(machine.parts.replica.counters.amnesiaCount, 0);
});

// ------------------------------------------------------------------------------------------ merging

test('merging a known record writes nothing', (t) => {
  const machine = new ReplicaMachine();
  const { record, after: context } = written(machine, 1);
  written(machine, 2, { context });
  const { commitNumber } = machine.parts.store;
  t.is(merge(machine, record), 'stored');
  t.is(merge(machine, machine.record(P, k)!), 'stored');
  t.is(machine.parts.store.commitNumber, commitNumber);
  t.is(machine.parts.replica.counters.mergeCount, 0);
});

test('a merged record is copied out of the message', (t) => {
  const machine = new ReplicaMachine();
  const record = encodeVersionSet(setOf(1));
  merge(machine, record);
  record.fill(0);
  checkValues(t, machine, [1]);
});

// --- Tombstone GC --------------------------------------------------------------------------------

test('a replica rejects a record from an older GC epoch and adopts a newer epoch', (t) => {
  const machine = new ReplicaMachine();
  t.is(merge(machine, setOf(1), { epoch: 3 }), 'stored');
  t.is(machine.parts.replica.epochOf(P), 3);
  t.is(merge(machine, setOf(1), { epoch: 2 }), 'stale');
  t.is(merge(machine, setOf(2), { epoch: 2, key: l }), 'stale');
  t.is(merge(machine, setOf(2), { epoch: 2, hintFor: b, key: l }), 'stale');
  t.is(merge(machine, setOf(2), { partition: Q }), 'stored', 'another partition');
  t.is(machine.parts.replica.counters.staleCount, 3);
  t.is(written(machine, 1).epoch, 3);
  t.true(machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 1)));
  t.is(machine.parts.replica.epochOf(P), 3);
});

test('failover: a write from an older GC epoch succeeds only if the replica already has it', (t) => {
  const machine = new ReplicaMachine();
  const { record, dot } = written(new ReplicaMachine({ address: 1 }), 1);
  merge(machine, record);
  merge(machine, setOf(2), { key: l, epoch: 3 });
  const take = (key: RecordKey) =>
    machine.turn(({ replica }, context) => {
      const made = { record, epoch: 0, dot, context: [] };
      return adoptForwardedWrite(context, replica, putOf(P, key, null), made, null).status;
    });
  t.is(take(k), 'stored');
  t.is(take(l), 'unavailable');
});

test('a key rewritten after tombstone GC gets a higher version counter than before', (t) => {
  for (const lastWriterWins of [false, true]) {
    const machine = new ReplicaMachine();
    const first = written(machine, 1, { lastWriterWins });
    const deleted = written(machine, null, { lastWriterWins, context: first.after });
    machine.turn(({ removal }, context) => t.true(removal.collect(context, P, k)));
    t.is(machine.record(P, k), null);
    machine.restart();
    machine.wallMs -= 1_000_000;
    const again = written(machine, 2, { lastWriterWins });
    t.is(again.dot.actor, deleted.dot.actor);
    t.is(again.dot.counter, deleted.dot.counter + 1);
    const met = mergeVersionSets(decodeVersionSet(deleted.record), decodeVersionSet(again.record));
    t.deepEqual(valuesOf(met), [2], 'the tombstone does not cover the new value');
    t.is(merge(machine, deleted.record), 'stored');
    t.is(
      write(machine, 3, { context: deleted.after }).status,
      'stored',
      'a write with an old context succeeds',
    );
    t.is(machine.parts.replica.counters.amnesiaCount, 0);
  }
});

test('last-writer-wins: a key rewritten after tombstone GC gets a later timestamp than the tombstone', (t) => {
  const machine = new ReplicaMachine();
  const counter = (machine.wallMs + 30_000) * 2048;
  merge(machine, setOf(null, { isLast: true, counter }));
  machine.turn(({ removal }, context) => removal.collect(context, P, k));
  machine.restart();
  t.is(written(machine, 1, { lastWriterWins: true }).dot.counter, counter + 1);
});

// ------------------------------------------------------------------------------------------ amnesia

test('a node that sees one of its own writes that it has lost takes a new actor ID and resyncs', (t) => {
  type Way = (machine: ReplicaMachine, actor: ActorId) => void;
  const ways: [string, Way][] = [
    ['a record', (machine, actor) => merge(machine, setOf(5, { actor, counter: 5 }))],
    ['a hint', (machine, actor) => merge(machine, setOf(5, { actor, counter: 5 }), { hintFor: b })],
    [
      'a context',
      (machine, actor) => {
        const context = [{ actor, counter: 5 }];
        t.is(write(machine, 5, { context }).status, 'unknown-dot');
        t.is(machine.parts.replica.read(P, k), null, 'nothing was stored');
        t.is(write(machine, 5, { context }).status, 'stored');
      },
    ],
    ['a peer', (machine) => machine.turn(({ replica }, context) => replica.onAmnesia(context))],
  ];
  for (const [title, show] of ways) {
    const machine = new ReplicaMachine();
    const { actor } = machine.parts.floor;
    written(machine, 1, { key: l });
    show(machine, actor);
    const { metadata, replica, floor, store } = machine.parts;
    t.not(floor.actor, actor, title);
    t.is(floor.actor, createActorId(0, store.incarnation));
    t.is(replica.counters.amnesiaCount, 1);
    t.true(metadata.isBehind(Q));
    t.true(metadata.suspects.has(P));
    t.false(metadata.suspects.has(Q), 'an empty partition is not flagged');
    machine.restart();
    t.true(machine.parts.metadata.suspects.has(P));
    t.is(written(machine, 6).dot.actor, floor.actor);
  }
});

test('a lost write triggers rollback detection only once', (t) => {
  const machine = new ReplicaMachine();
  const { actor } = machine.parts.floor;
  const set = setOf(5, { actor, counter: 5 });
  merge(machine, set);
  merge(machine, set);
  written(machine, 6, { context: contextOf(set) });
  t.is(machine.parts.replica.counters.amnesiaCount, 1);
  checkValues(t, machine, [6]);
});

test('a node does not reuse version counters after a lost record is partly repaired', (t) => {
  // 1. The key is written three times, and each write is known elsewhere.
  const machine = new ReplicaMachine();
  const records = [1, 2, 3].map((value) => written(machine, value).record);
  // 2. The copy is lost. 3. A replica that has only the first write repairs it.
  machine.turn(({ store }) => store.remove(P, k));
  merge(machine, records[0]!);
  // 4. The next write gets a different dot than the second and third writes.
  const again = written(machine, 4);
  const union = [...records, again.record]
    .map((record) => decodeVersionSet(record))
    .reduce((x, y) => mergeVersionSets(x, y));
  t.deepEqual(valuesOf(union), [1, 2, 3, 4]);
});

// --- Corrupt records -----------------------------------------------------------------------------

test('a write replaces a corrupt record under a new actor ID', (t) => {
  for (const hintFor of [null, b]) {
    const machine = new ReplicaMachine();
    const first = written(machine, 1, { hintFor });
    machine.damage(hintFor === null ? 'records' : 'hints', P, k);
    const second = written(machine, 2, { hintFor });
    t.not(second.dot.actor, first.dot.actor);
    t.is(machine.parts.replica.counters.replacedCount, 1);
    t.is(machine.parts.replica.counters.amnesiaCount, 0);
    t.deepEqual(valuesOf(hintFor === null ? machine.record(P, k) : machine.hint(P, k)), [2]);
    const union = mergeVersionSets(decodeVersionSet(first.record), decodeVersionSet(second.record));
    t.deepEqual(valuesOf(union), [1, 2]);
  }
});

test('after a peer repairs a corrupt record, the next write uses a new actor ID', (t) => {
  for (const hintFor of [null, b]) {
    const machine = new ReplicaMachine();
    const first = written(machine, 1, { hintFor });
    written(machine, 2, { hintFor, context: first.after });
    machine.damage(hintFor === null ? 'records' : 'hints', P, k);
    t.is(merge(machine, first.record, { hintFor }), 'stored');
    machine.restart();
    t.not(written(machine, 3, { hintFor }).dot.actor, first.dot.actor);
    t.is(machine.parts.replica.counters.amnesiaCount, 0);
  }
});

test('a late duplicate of a garbage-collected tombstone is ignored for a limited time', (t) => {
  const machine = new ReplicaMachine();
  const { record } = written(machine, null);
  machine.turn(({ removal }, context) => removal.collect(context, P, k));
  t.is(merge(machine, record), 'stored');
  t.is(machine.record(P, k), null);
  merge(machine, record, { key: l });
  t.not(machine.record(P, l), null);
  machine.nowMs += KEEP_MS;
  merge(machine, record);
  t.not(
    machine.record(P, k),
    null,
    'the tombstone is accepted again later, so that replicas can converge',
  );
});

test('tombstone GC does not remove a corrupt record', (t) => {
  const machine = new ReplicaMachine();
  written(machine, null);
  machine.damage('records', P, k);
  t.true(machine.turn(({ removal }, context) => removal.collect(context, P, k)));
  t.is(machine.parts.replica.read(P, k), CORRUPT);
});

test('a write uses a new actor ID if the node also has a corrupt hint or record for the key', (t) => {
  for (const [space, hintFor] of [
    ['hints', null],
    ['records', b],
  ] as const) {
    const machine = new ReplicaMachine();
    const first = written(machine, 1, { hintFor: space === 'hints' ? b : null });
    machine.damage(space, P, k);
    t.not(written(machine, 2, { hintFor }).dot.actor, first.dot.actor);
  }
});

// ----------------------------------------------------------------------------------------- full disks

test('a replica with a full disk rejects writes without side effects, and recovers once there is space', (t) => {
  for (const hintFor of [null, b]) {
    const machine = new ReplicaMachine();
    const { record, dot, after: context } = written(machine, 1, { hintFor });
    const damagedSpace = hintFor === null ? 'records' : 'hints';
    written(machine, 1, { hintFor, key: l });
    machine.damage(damagedSpace, P, l);
    const unknown = [{ actor: dot.actor, counter: 9 }];
    const { incarnation } = machine.parts.store;
    machine.changes = [];
    machine.isFull = true;
    t.is(write(machine, 2, { hintFor }).status, 'disk-full');
    t.is(write(machine, 2, { hintFor, key: l }).status, 'disk-full', 'damaged');
    t.is(write(machine, 2, { hintFor, context: unknown }).status, 'disk-full', 'unknown');
    t.is(merge(machine, setOf(2), { hintFor }), 'disk-full');
    t.is(merge(machine, setOf(2), { hintFor, key: l }), 'disk-full');
    t.is(merge(machine, setOf(2, { actor: dot.actor, counter: 9 }), { hintFor }), 'disk-full');
    t.is(merge(machine, record, { hintFor, epoch: 1 }), 'disk-full', 'a new epoch needs a write');
    t.is(merge(machine, record, { hintFor }), 'stored', 'a known record needs no write');
    t.false(machine.turn(({ replica }, turn) => replica.observeEpoch(turn, P, 1)));
    if (hintFor === null)
      t.false(machine.turn(({ removal }, context) => removal.collect(context, P, k)));
    t.deepEqual(machine.changes, []);
    t.is(machine.parts.replica.epochOf(P), 0);
    t.is(machine.parts.store.incarnation, incarnation);
    machine.isFull = false;
    machine.restart();
    const copy = hintFor === null ? machine.record(P, k) : machine.hint(P, k);
    t.deepEqual(copy, decodeVersionSet(record));
    t.is(machine.parts.store.incarnation, incarnation);
    written(machine, 2, { hintFor, context });
    t.not(
      written(machine, 2, { hintFor, key: l }).dot.actor,
      dot.actor,
      'overwriting the corrupt record renews the actor ID',
    );
  }
});

test('a node that detects data loss while its disk is full takes a new actor ID on its next write', (t) => {
  const machine = new ReplicaMachine();
  const { dot } = written(machine, 1);
  machine.isFull = true;
  machine.turn(({ replica }, context) => replica.onAmnesia(context));
  t.is(write(machine, 2).status, 'disk-full');
  machine.isFull = false;
  t.not(written(machine, 2).dot.actor, dot.actor);
  machine.restart();
  t.true(machine.parts.metadata.suspects.has(P));
});

test('an injected actor ID renewal does not break writes to a full disk', (t) => {
  const machine = new ReplicaMachine();
  machine.forced.add('replica: renew the incarnation');
  const actors = new Set<ActorId>();
  for (let count = 0; count < 400; count++)
    actors.add(written(machine, 1, { key: `\x01b${count}` as RecordKey }).dot.actor);
  t.true(actors.size > 1);
  machine.isFull = true;
  for (let count = 0; count < 400; count++) t.is(write(machine, 1).status, 'disk-full');
});

// ----------------------------------------------------------------------------- suspect partitions

test('a store rolled back past a tombstone GC discards its old records when it learns the new epoch', (t) => {
  for (const hintFor of [null, b]) {
    // 1. A key is written, deleted and garbage-collected. 2. The store is rolled back to before the
    // delete.
    const machine = new ReplicaMachine();
    const { after: context } = written(machine, 1, { hintFor });
    putBack(machine, () => {
      written(machine, null, { hintFor, context });
      machine.turn(({ replica }, turn) => replica.observeEpoch(turn, P, 1));
    });
    // 3. The node learns the epoch from any message, and discards its old value. 4. That happens
    // only once.
    t.is(merge(machine, setOf(9), { key: l, epoch: 1 }), 'stored');
    t.is(machine.record(P, k), null);
    t.is(machine.hint(P, k), null);
    t.is(machine.parts.replica.counters.emptiedCount, 1);
    merge(machine, setOf(8), { epoch: 2 });
    checkValues(t, machine, [9], l);
    t.is(machine.parts.replica.counters.emptiedCount, 1);
    if (hintFor === null) t.deepEqual(machine.changes.at(-3)?.after, null);
  }
});

test('a rolled-back store keeps records written or confirmed after the rollback, across restarts', (t) => {
  for (const hintFor of [null, b]) {
    const machine = new ReplicaMachine();
    const keys = ['old', 'known', 'merged', 'written'].map((name) => `\x01b${name}` as RecordKey);
    const [old, known, merged, fresh] = keys as [RecordKey, RecordKey, RecordKey, RecordKey];
    for (const key of [old, known]) merge(machine, setOf(1), { key, hintFor });
    putBack(machine, () => {});
    merge(machine, setOf(1), { key: known, hintFor });
    merge(machine, setOf(2), { key: merged, hintFor });
    written(machine, 3, { key: fresh, hintFor });
    machine.restart();
    t.true(machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 1)));
    const left = keys.filter((key) => (machine.record(P, key) ?? machine.hint(P, key)) !== null);
    t.deepEqual(left, [known, merged, fresh]);
    t.true(machine.seen.has(EMPTIED));
  }
});

test('a rolled-back store discards all partitions that missed a GC round in one pass', (t) => {
  const machine = new ReplicaMachine();
  const partitions = [0, 1, 2, 3] as PartitionId[];
  const { record } = written(machine, 1);
  machine.turn(({ store }) => partitions.map((partition) => store.put(partition, k, record)));
  putBack(machine, () => {});
  const { store } = machine.parts;
  const { scanOutlines } = store;
  let scanCount = 0;
  store.scanOutlines = (scan) => {
    scanCount++;
    return scanOutlines(scan);
  };
  const epochs = partitions.map((partition) => [partition, partition === 2 ? 0 : 1] as const);
  t.true(machine.turn(({ replica }, context) => replica.observeEpochs(context, epochs)));
  t.is(scanCount, 1);
  t.deepEqual(
    partitions.filter((partition) => machine.record(partition, k) !== null),
    [2],
  );
});

test('a new store discards no records when it learns a newer GC epoch', (t) => {
  const machine = new ReplicaMachine({ isBehind: true });
  written(machine, 1);
  machine.restart();
  t.true(machine.parts.metadata.isBehind(P));
  merge(machine, setOf(2), { key: l, epoch: 1 });
  checkValues(t, machine, [1]);
  t.is(machine.parts.replica.counters.emptiedCount, 0);
});

test('a store with a corrupt GC epoch keeps its records when it relearns the epoch', (t) => {
  const machine = new ReplicaMachine();
  machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 1));
  written(machine, 1);
  machine.damage('notes', P, 'epoch' as RecordKey);
  machine.restart();
  machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 1));
  checkValues(t, machine, [1]);
});

test('a rolled-back partition keeps its records once anti-entropy has completed', (t) => {
  const machine = new ReplicaMachine();
  written(machine, 1);
  putBack(machine, () => {});
  machine.turn(({ metadata }) => metadata.finishSync(P));
  machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 1));
  checkValues(t, machine, [1]);
});

test('a rolled-back store also discards its old hints when it learns a newer GC epoch', (t) => {
  const machine = new ReplicaMachine();
  merge(machine, setOf(1), { partition: FOREIGN, hintFor: b });
  putBack(machine, () => {});
  machine.turn(({ replica }, context) => replica.observeEpoch(context, FOREIGN, 1));
  t.is(machine.parts.hints.count, 0);
});

test('a rolled-back store with a full disk adopts a newer GC epoch only after discarding its old records', (t) => {
  const machine = new ReplicaMachine();
  for (let index = 0; index < 200; index++) {
    merge(machine, setOf(1), { key: `\x01b${index}` as RecordKey });
  }
  putBack(machine, () => {});
  machine.isFull = true;
  t.is(merge(machine, setOf(9), { epoch: 1 }), 'disk-full');
  t.is(machine.parts.replica.epochOf(P), 0);
  machine.isFull = false;
  t.is(merge(machine, setOf(9), { epoch: 1 }), 'stored');
  t.deepEqual(
    machine.parts.store.entries(P, null, 300).map(({ key }) => key),
    [k],
  );
});

test('a rolled-back store also discards corrupt records and takes a new actor ID', (t) => {
  const machine = new ReplicaMachine();
  written(machine, 1);
  putBack(machine, () => {});
  const { actor } = machine.parts.floor;
  machine.damage('records', P, k);
  machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 1));
  t.is(machine.parts.replica.read(P, k), null);
  t.deepEqual(machine.changes.at(-1), { key: k, before: CORRUPT, after: null });
  t.not(written(machine, 2).dot.actor, actor);
});

test("a blind write does not supersede the node's own values that it discarded after a suspected rollback", (t) => {
  // The partition becomes suspect while the incarnation is unchanged.
  const machine = new ReplicaMachine();
  machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 1));
  const first = written(machine, 1);
  machine.turn(({ metadata }) => metadata.markSuspect(P));
  machine.turn(({ replica }, context) => replica.observeEpoch(context, P, 2));
  t.is(machine.record(P, k), null);
  const second = written(machine, 2);
  const union = mergeVersionSets(decodeVersionSet(first.record), decodeVersionSet(second.record));
  t.deepEqual(valuesOf(union), [1, 2]);
});

test('writes, merges, hints and repairs that do not fit in the commit are rejected', (t) => {
  const machine = new ReplicaMachine();
  written(machine, 1);
  Object.defineProperty(machine.parts.store, 'uncommittedBytes', { value: COMMIT_BYTES_MAX });
  t.is(write(machine, 2).status, 'overloaded');
  t.is(merge(machine, setOf(3)), 'overloaded');
  t.is(merge(machine, setOf(4), { partition: FOREIGN, hintFor: b }), 'overloaded');
  const batch = [{ partition: P, key: k, record: encodeVersionSet(setOf(5)) }];
  t.false(
    machine.turn(({ replica }, context) => replica.repairAll(context, batch, new Map([[P, 0]]))),
  );
  checkValues(t, machine, [1]);
});

test('a sibling that would make its record too large is rejected [slow]', (t) => {
  const machine = new ReplicaMachine();
  written(machine, 1);
  const put = { ...putOf(P, k, 2), value: new Uint8Array(SIBLING_BYTES_MAX) };
  const { status } = machine.turn(({ replica }, context) => replica.coordinate(context, put, null));
  t.is(status, 'too-many-siblings');
  checkValues(t, machine, [1]);
});
