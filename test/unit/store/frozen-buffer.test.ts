/**
 * Tests that a frozen write buffer yields its records by keyspace and key, however much of it was
 * presorted.
 */
import test from 'ava';
import type { KeyspaceId } from '../../../lib/core/store/keyspace-id.ts';
import { FrozenBuffer } from '../../../workers/wal/frozen-buffer.ts';
import { WriteBuffer } from '../../../workers/wal/write-buffer.ts';
import { bytesOf, keyOf } from '../../helpers/store/store-fixture.ts';

/** Some keyspaces have more keys than one sort step handles, and others have few. */
const keyCounts = [3000, 1, 2, 5000, 1025, 3];

for (const sortsEvery of [0, 1, 3]) {
  test(`a frozen write buffer yields each record once, in key order (presort interval ${sortsEvery})`, (t) => {
    const buffer = new WriteBuffer();
    const expected: string[] = [];
    for (const [place, keyCount] of keyCounts.entries()) {
      const keys = Array.from({ length: keyCount }, (_, index) => `k${(index * 7919) % keyCount}`);
      for (const key of keys)
        buffer.put(place as KeyspaceId, keyOf(key), bytesOf(`${place}${key}`));
      expected.push(...keys.sort().map((key) => `${place}/${key}`));
    }
    buffer.endRow();

    const old = new FrozenBuffer(buffer, 1);
    const found: string[] = [];
    for (let sliceCount = 0; old.writtenCount < buffer.count; sliceCount++) {
      if (sortsEvery > 0 && sliceCount % sortsEvery === 0) while (old.sortNext());
      const slice = old.slice(700);
      // A writer may take fewer than it was given.
      const taken = slice.slice(0, Math.ceil(slice.length * 0.9));
      found.push(...taken.map(({ keyspaceId: place, key }) => `${place}/${key}`));
      old.advance(taken);
    }
    t.deepEqual(found, expected);
    t.deepEqual(old.slice(1), []);
  });
}
