/** Large values are encoded without extra copies, freed early, and read a few at a time. */
import test from 'ava';
import { SendWindow } from '../../../lib/client/send-window.ts';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import { equalBytes } from '../../../lib/core/base/bytes.ts';
import { copyPadded, LARGE_VALUE_BYTES } from '../../../lib/core/base/padded-bytes.ts';
import { decodeWrites, encodeWrites } from '../../../lib/core/clock/intent-writes.ts';
import { encodeSequencedRecord } from '../../../lib/core/clock/sequenced-record.ts';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { FrozenBuffer, SLICE_BYTES_MAX } from '../../../workers/storage/wal/frozen-buffer.ts';
import { WriteBuffer } from '../../../workers/storage/wal/write-buffer.ts';
import { keyOf } from '../../helpers/store/store-fixture.ts';

const large = new Uint8Array(LARGE_VALUE_BYTES).map((_, index) => index % 251);

test('the first record of a value shares its memory, and a second one leaves it intact', (t) => {
  const encode = (value: Uint8Array, sequenceNumber: number) =>
    encodeSequencedRecord({ value, sequenceNumber, expiresMs: sequenceNumber }, 3);
  const value = copyPadded(large);
  const [first, second] = [encode(value, 2 ** 50), encode(value, 7)];
  t.true(first.buffer === value.buffer);
  t.true(equalBytes(first, encode(large, 2 ** 50)));
  t.true(equalBytes(second, encode(large, 7)));
});

test('an intent keeps large values, small values and deletes in order', (t) => {
  const values = [large, null, Uint8Array.of(1), large.toReversed(), large, Uint8Array.of(2)];
  const writes = values.map((value, index) => ({
    location: { partition: index as PartitionId, recordKey: keyOf(`k${index}`) },
    write: { sequenceNumber: 1, value, expiresMs: 5 },
  }));
  t.deepEqual(decodeWrites(encodeWrites(writes)), writes);
});

test('the send window narrows after a large value, and widens after small ones', (t) => {
  const window = new SendWindow(1024, 1000, 1000);
  window.onBegun(0);
  window.onValue(2000);
  t.false(window.hasRoom(0));
  window.onValue(10);
  t.true(window.hasRoom(0));
});

test('a flush frees its copy of an oversized record, but keeps the memory that slices share', (t) => {
  const buffer = new WriteBuffer();
  buffer.put(0 as KeyspaceId, keyOf('a'), large);
  buffer.put(0 as KeyspaceId, keyOf('b'), new Uint8Array(SLICE_BYTES_MAX));
  const frozen = new FrozenBuffer(buffer, 1);
  const slice = frozen.slice(2);
  frozen.advance(slice);
  t.deepEqual(
    slice.map(({ record }) => record.length),
    [large.length, 0],
  );
});
