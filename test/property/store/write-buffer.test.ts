/** Compares the write buffer with a simple implementation that keeps an object for each record. */

import { isDeepStrictEqual } from 'node:util';
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import type { BufferLayer } from '../../../lib/core/store/buffer-layer.ts';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { ObjectBuffer } from '../../../lib/core/store/object-buffer.ts';
import { REMOVAL } from '../../../lib/core/store/removal-marker.ts';
import { ROW_HEAD_BYTES, readRecords } from '../../../workers/storage/wal/log-file.ts';
import { WriteBuffer } from '../../../workers/storage/wal/write-buffer.ts';
import '../../helpers/runner/same-cases.ts';

const keyspaceIds = [0, 1, 65_537] as KeyspaceId[];

const step = fc.record({
  keyspaceId: fc.constantFrom(...keyspaceIds),
  /** Few keys, so that many are overwritten. They vary in length and include high bytes. */
  key: fc.integer({ min: 0, max: 60 }).map((n) => `\x01\xff${'k'.repeat(n % 5)}${n}` as RecordKey),
  record: fc.oneof(fc.constant(REMOVAL), fc.uint8Array({ minLength: 1, maxLength: 300 })),
  isLast: fc.boolean(),
});

function entriesOf(layer: BufferLayer) {
  const { sorted } = layer;
  return Array.from(sorted.keys(), ({ keyspaceId, key }) => ({
    keyspaceId,
    ...layer.readEntry(sorted.entryAt(sorted.seek(keyspaceId, key)), key, 'record'),
  }));
}

testProp(
  'the write buffer returns the newest record of each key, and logs all writes in order',
  [fc.array(step, { minLength: 1, maxLength: 600, size: 'max' }), fc.constantFrom(64, 4096, null)],
  (t, steps, blockBytes) => {
    const buffer =
      blockBytes === null ? WriteBuffer.preallocated(8192) : new WriteBuffer(blockBytes);
    const model = new ObjectBuffer();
    const seen: { found: Uint8Array; copy: Uint8Array }[] = [];
    let row: { keyspaceId: KeyspaceId; key: RecordKey; record: Uint8Array }[] = [];
    for (const { keyspaceId, key, record, isLast } of steps) {
      buffer.put(keyspaceId, key, record);
      model.put(keyspaceId, key, record);
      row.push({ keyspaceId, key, record });
      const found = buffer.get(keyspaceId, key)!;
      seen.push({ found, copy: found.slice() });
      if (!isLast) continue;
      const written = buffer.endRow();
      t.deepEqual(readRecords(written.subarray(ROW_HEAD_BYTES)), row);
      row = [];
    }
    t.is(buffer.count, model.count);
    t.is(buffer.bytes, model.bytes);
    t.true(isDeepStrictEqual(entriesOf(buffer), entriesOf(model)));
    for (const keyspaceId of keyspaceIds) {
      t.is(buffer.get(keyspaceId, 'none' as RecordKey), null);
    }
    // Later writes have not modified the bytes that earlier reads returned.
    t.true(seen.every(({ found, copy }) => isDeepStrictEqual(found, copy)));
  },
  { numRuns: 100 },
);

test('the offsets in a preallocated block fit in the index, however large the limit is', (t) => {
  const buffer = WriteBuffer.preallocated(2 ** 31);
  buffer.put(0 as KeyspaceId, 'k' as RecordKey, new Uint8Array(1));
  t.true(buffer.endRow().buffer.byteLength < 2 ** 31);
});
