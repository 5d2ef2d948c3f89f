/** The records of the sequencer: their encoding, their reserved actor ID and how they merge. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { DotFloor } from '../../../actors/replica/dot-floor.ts';
import { nodeAddress, type PartitionId } from '../../../lib/core/base/address.ts';
import { ByteWriter } from '../../../lib/core/base/bytes.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { ItemTag } from '../../../lib/core/clock/item-tag.ts';
import {
  encodeSequencedRecord,
  newestSequenceNumber,
  withoutReplacedWrites,
} from '../../../lib/core/clock/sequenced-record.ts';
import {
  decodeVersionSet,
  emptyVersionSet,
  encodeVersionSet,
  mergeRecords,
  mergeVersionSets,
  NO_EXPIRY,
  updateVersionSet,
  type VersionSet,
} from '../../../lib/core/clock/version-set.ts';
import {
  type ActorId,
  createActorId,
  drawIncarnation,
  SEQUENCER,
} from '../../../lib/core/clock/version-vector.ts';
import { openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import { findItem, type ItemWrite } from '../../../lib/maps/contract/format/item.ts';
import '../../helpers/runner/same-cases.ts';

const NODE_ACTOR = createActorId(1, 1);

/** Positive integers of every length that a varint can have. */
const numbers = fc
  .integer({ min: 1, max: 52 })
  .chain((bits) => fc.integer({ min: 1, max: 2 ** bits }));

function writesWith(sequenceNumber: fc.Arbitrary<number>): fc.Arbitrary<ItemWrite> {
  return fc.record({
    sequenceNumber,
    value: fc.option(fc.uint8Array({ maxLength: 300, size: 'max' })),
    expiresMs: fc.oneof(fc.constant(NO_EXPIRY), numbers),
  });
}

/** Writes that often have the same sequence number. */
const competingWrites = writesWith(fc.integer({ min: 1, max: 3 }));

/** Builds the version set of a write with the general code, which coordinators use. */
function versionSetOf(write: ItemWrite, actor: ActorId, replicationFactor = 3): VersionSet {
  const { sequenceNumber, value, expiresMs } = write;
  const writer = new ByteWriter();
  writer.uint8(value === null ? ItemTag.deleted : ItemTag.held);
  writer.varint(sequenceNumber);
  if (value !== null) writer.raw(value);
  const sibling = { value: writer.take(), timestamp: 0, expiresMs };
  const floor = actor === SEQUENCER ? sequenceNumber - 1 : 0;
  return updateVersionSet(emptyVersionSet(false, replicationFactor), [], actor, sibling, floor);
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

testProp(
  'encodeSequencedRecord produces the same bytes as encodeVersionSet',
  [writesWith(numbers), fc.integer({ min: 1, max: 9 })],
  (t, write, replicationFactor) => {
    const record = encodeSequencedRecord(write, replicationFactor);
    t.is(hex(record), hex(encodeVersionSet(versionSetOf(write, SEQUENCER, replicationFactor))));
    t.is(newestSequenceNumber(record), write.sequenceNumber);
  },
);

testProp(
  'replicas keep the same newest write in any order, even if sequence numbers are equal',
  [fc.array(competingWrites, { minLength: 2, maxLength: 5 })],
  (t, writes) => {
    const records = writes.map((write) => encodeSequencedRecord(write, 3));
    const merge = (all: Uint8Array[]) => all.reduce((one, other) => mergeRecords(one, other));
    const merged = merge(records);
    t.is(hex(merge(records.toReversed())), hex(merged));
    t.true(records.map(hex).includes(hex(merged)));
    t.is(newestSequenceNumber(merged), Math.max(...writes.map((write) => write.sequenceNumber)));
  },
);

testProp(
  "a write removes an earlier release's sibling unless that sibling is newer",
  [competingWrites, competingWrites],
  (t, earlier, write) => {
    const old = versionSetOf(earlier, NODE_ACTOR);
    const own = decodeVersionSet(encodeSequencedRecord(write, 3));
    const merged = withoutReplacedWrites(mergeVersionSets(old, own));
    const isKept = earlier.sequenceNumber > write.sequenceNumber;
    const actorsOf = ({ siblings }: VersionSet) => siblings.map(({ actor }) => actor);
    t.deepEqual(actorsOf(merged), isKept ? [SEQUENCER, NODE_ACTOR] : [SEQUENCER]);
    t.deepEqual(
      actorsOf(mergeVersionSets(merged, old)),
      actorsOf(merged),
      'a second merge does not resurrect the replaced write',
    );
    const { sequenceNumber } = findItem(encodeVersionSet(merged), true);
    t.is(sequenceNumber, Math.max(earlier.sequenceNumber, write.sequenceNumber));
  },
);

test("a new incarnation never has the sequencer's actor ID", (t) => {
  const zeros = Object.assign(new Prng(1), { uint32: () => 0, int: () => 0 });
  t.not(createActorId(0, drawIncarnation(zeros)), SEQUENCER);
});

test('a store retires a legacy actor ID that collides with the reserved ID of the sequencer', (t) => {
  const floorOf = (node: number) =>
    new DotFloor(nodeAddress(node), openMemoryStore({ incarnation: 0 }));
  t.is(floorOf(0).actor, SEQUENCER);
  t.true(floorOf(0).isIncarnationRetired);
  t.false(floorOf(1).isIncarnationRetired);
});

test('removing a map item does not raise the floor of last-writer-wins timestamps', (t) => {
  const partition = 0 as PartitionId;
  const floor = new DotFloor(nodeAddress(0), openMemoryStore({ incarnation: 7 }));
  floor.raiseTo(partition, [
    { actor: SEQUENCER, counter: 2 ** 51 },
    { actor: NODE_ACTOR, counter: 9 },
  ]);
  t.is(floor.of(partition, true), 9);
});
