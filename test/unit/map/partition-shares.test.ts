/** Tests how partitions divide a budget. */
import test from 'ava';
import { allPartitions, type PartitionId } from '../../../lib/core/base/address.ts';
import { PartitionShares } from '../../../lib/maps/sequencer/intents/partition-shares.ts';

const FIRST = 0 as PartitionId;

/** Takes one unit at a time while the partition has room, and returns their number. */
function fill(shares: PartitionShares, partition: PartitionId): number {
  let count = 0;
  for (; shares.hasRoom(partition) && count < 1000; count++) shares.add(partition, 1);
  return count;
}

test('each partition takes half of what is free, and at least one unit', (t) => {
  const shares = new PartitionShares(16);
  const taken = allPartitions(7).map((partition) => fill(shares, partition));
  t.deepEqual(taken, [8, 4, 2, 1, 1, 1, 1]);
});

test('a partition has room again once it has released a part of its share', (t) => {
  const shares = new PartitionShares(16);
  fill(shares, FIRST);
  shares.add(FIRST, -3);
  t.is(fill(shares, FIRST), 3);
  shares.add(FIRST, -8);
  t.is(fill(shares, FIRST), 8);
});
