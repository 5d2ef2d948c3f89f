/** Tests how a walk sizes the pages that it reads from the store. */
import test from 'ava';
import { PartitionWalk } from '../../../actors/replica/partition-walk.ts';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { wholePartition } from '../../../lib/core/base/key-interval.ts';

test('background scan pages shrink for large records, even if every scan stops at its first record', (t) => {
  let record = new Uint8Array(10);
  const counts: number[] = [];
  const walk = new PartitionWalk({
    entries: (_partition, _after, countMax) => {
      counts.push(countMax);
      return Array.from({ length: countMax }, () => ({ key: 'key' as RecordKey, record }));
    },
  });
  const partition = 0 as PartitionId;
  walk.walk(partition, wholePartition, 1000, () => true);
  counts.length = 0;
  record = new Uint8Array(1024 * 1024);
  for (let count = 0; count < 3; count++) walk.walk(partition, wholePartition, 1000, () => false);
  t.deepEqual(counts, [64, 1, 1]);
});
