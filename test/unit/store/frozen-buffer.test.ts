/** Tests that a frozen write buffer yields its records in the order of the tables. */
import test from 'ava';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { FrozenBuffer } from '../../../workers/storage/wal/frozen-buffer.ts';
import { WriteBuffer } from '../../../workers/storage/wal/write-buffer.ts';
import { bytesOf, keyOf } from '../../helpers/store/store-fixture.ts';

test('a frozen write buffer yields records by key, and then hints and metadata by keyspace', (t) => {
  const keys = Array.from({ length: 1000 }, (_, index) => `k${(index * 7919) % 1000}`);
  const buffer = new WriteBuffer();
  for (const key of keys) {
    for (const id of [131_072, 65_535, 65_537, 0, 65_536])
      buffer.put(id as KeyspaceId, keyOf(key), bytesOf(key));
  }
  buffer.endRow();

  const frozen = new FrozenBuffer(buffer, 1);
  const found: string[] = [];
  while (frozen.writtenCount < buffer.count) {
    const slice = frozen.slice(700);
    // A writer may take fewer records than it was given.
    const taken = slice.slice(0, Math.ceil(slice.length * 0.9));
    found.push(...taken.map(({ keyspaceId, key }) => `${keyspaceId}/${key}`));
    frozen.advance(taken);
  }
  keys.sort();
  t.deepEqual(found, [
    ...keys.flatMap((key) => [`0/${key}`, `65535/${key}`]),
    ...[65_536, 65_537, 131_072].flatMap((id) => keys.map((key) => `${id}/${key}`)),
  ]);
  t.deepEqual(frozen.slice(1), []);
});

test('a frozen write buffer reports the exact size of the records that remain to be flushed', (t) => {
  const buffer = new WriteBuffer();
  const id = 0 as KeyspaceId;
  buffer.put(id, keyOf('a'), new Uint8Array(7));
  buffer.put(id, keyOf('a'), new Uint8Array(10));
  buffer.put(id, keyOf('b'), new Uint8Array(5000));
  buffer.endRow();

  const frozen = new FrozenBuffer(buffer, 1);
  frozen.advance(frozen.slice(1));
  t.is(frozen.unwrittenBytes, keyOf('b').length + 5000);
  frozen.advance(frozen.slice(1));
  t.is(frozen.unwrittenBytes, 0);
});
