/** Compares the functions that read encoded records in place with those that decode them first. */
import { fc, testProp } from '@fast-check/ava';
import { ByteWriter, MalformedError } from '../../../lib/core/base/bytes.ts';
import { ItemTag } from '../../../lib/core/clock/item-tag.ts';
import {
  expiryOfRecord,
  isSameWrite,
  SiblingCursor,
} from '../../../lib/core/clock/sibling-cursor.ts';
import {
  decodeVersionSet,
  emptyVersionSet,
  encodeVersionSet,
  expiryOf,
  mergeRecords,
  NO_EXPIRY,
  updateVersionSet,
} from '../../../lib/core/clock/version-set.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import { currentItem, findItem, itemAt } from '../../../lib/maps/contract/format/item.ts';
import '../../helpers/runner/same-cases.ts';

const values = fc.option(fc.uint8Array({ maxLength: 200, size: 'max' }));

const itemValues = fc.tuple(fc.maxSafeNat(), values).map(([sequenceNumber, value]) => {
  const writer = new ByteWriter();
  writer.uint8(value === null ? ItemTag.deleted : ItemTag.held);
  writer.varint(sequenceNumber);
  if (value !== null) writer.raw(value);
  return writer.take();
});

/** Generates the record after each of a series of writes, some of which are concurrent. */
function historiesOf(value: fc.Arbitrary<Uint8Array | null>): fc.Arbitrary<Uint8Array[]> {
  const write = fc.record({
    actor: fc.constantFrom(0, 1, 300, 2 ** 36),
    isBlind: fc.boolean(),
    value,
    expiresMs: fc.constantFrom(NO_EXPIRY, 1, 1000, 2 ** 41),
  });
  return fc.array(write, { minLength: 1, maxLength: 6 }).map((writes) => {
    let set = emptyVersionSet(false, 3);
    return writes.map(({ actor, isBlind, value, expiresMs }) => {
      const sibling = { value, expiresMs, timestamp: 0 };
      set = updateVersionSet(set, isBlind ? [] : set.vector, actor as ActorId, sibling);
      return encodeVersionSet(set);
    });
  });
}

function siblingsIn(record: Uint8Array) {
  const siblings = [];
  for (const cursor = new SiblingCursor(record); cursor.next(); ) {
    const { valueStart: start, valueLength: length, expiresMs } = cursor;
    siblings.push({ value: length < 0 ? null : record.subarray(start, start + length), expiresMs });
  }
  return siblings;
}

testProp(
  'a sibling cursor reads the same siblings as a full decode',
  [historiesOf(values)],
  (t, records) => {
    for (const record of records) {
      const set = decodeVersionSet(record);
      const decoded = set.siblings.map(({ value, expiresMs }) => ({ value, expiresMs }));
      t.deepEqual(siblingsIn(record), decoded);
      t.is(expiryOfRecord(record), expiryOf(set));
    }
  },
);

testProp(
  'a sibling cursor rejects a truncated record',
  [historiesOf(values), fc.nat()],
  (t, records, length) => {
    const record = records.at(-1)!;
    const truncated = record.subarray(0, length % record.length);
    t.throws(() => siblingsIn(truncated), { instanceOf: MalformedError });
  },
);

testProp(
  'a sibling cursor either reads arbitrary bytes or rejects them as malformed',
  [fc.array(fc.constantFrom(0, 1, 2, 3, 0x12, 0x80, 0xff), { maxLength: 30, size: 'max' })],
  (t, bytes) => {
    try {
      t.true(siblingsIn(Uint8Array.from(bytes)).length <= bytes.length);
    } catch (error) {
      t.true(error instanceof MalformedError);
    }
  },
);

testProp(
  'two records count as the same write only if a merge returns the first',
  [historiesOf(fc.constant(Uint8Array.of(7)))],
  (t, records) => {
    for (const a of records) {
      t.is(isSameWrite(a, a.slice()), decodeVersionSet(a).siblings.length === 1);
      for (const b of records) if (isSameWrite(a, b)) t.is(mergeRecords(a, b), a);
    }
  },
);

testProp(
  'a listing and a get find the same item in a record',
  [historiesOf(itemValues), fc.constantFrom(0, 1, 999, 1000)],
  (t, records, wallMs) => {
    for (const record of records) {
      t.deepEqual(currentItem(record, { wallMs }), itemAt(findItem(record, true), wallMs));
    }
  },
);
