/** Tests preference lists on small rings, and their cache. */
import test from 'ava';
import type { PartitionId } from '../../../lib/core/base/address.ts';
import {
  PRIMARY_COUNT_MAX,
  PreferenceLists,
  preferenceList,
} from '../../../lib/core/ring/preference-lists.ts';
import { createRing, type Ring } from '../../../lib/core/ring/ring.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';

/** A ring with the owners as given. */
function ringOf(owners: readonly number[], nodeCount = Math.max(...owners) + 1): Ring {
  return {
    epoch: 1,
    partitionCount: owners.length,
    replicationFactor: 3,
    members: equalMembers(nodeCount),
    owners: Uint16Array.from(owners),
    hashSeed: { high: 1, low: 2 },
  };
}

function listOf(ring: Ring, partition: number, count: number): readonly number[] {
  return preferenceList(ring, partition as PartitionId, count);
}

test('a preference list walks the ring clockwise, wraps around and includes each node once', (t) => {
  const ring = ringOf([0, 1, 2, 3, 0, 2, 1, 3]);
  t.deepEqual(listOf(ring, 0, 3), [0, 1, 2]);
  t.deepEqual(listOf(ring, 3, 3), [3, 0, 2]);
  t.deepEqual(listOf(ring, 7, 3), [3, 0, 1]);
  t.deepEqual(listOf(ring, 7, 4), [3, 0, 1, 2]);
  const crowded = ringOf([0, 0, 1, 1, 0, 0, 2, 2]);
  t.deepEqual(listOf(crowded, 0, 2), [0, 1]);
  t.deepEqual(listOf(crowded, 2, 3), [1, 0, 2]);
  t.deepEqual(listOf(crowded, 7, 3), [2, 0, 1]);
});

test('a preference list includes only nodes that own a partition', (t) => {
  t.deepEqual(listOf(ringOf([0, 0]), 1, 3), [0]);
  t.deepEqual(listOf(ringOf([0, 1, 0, 1]), 1, 3), [1, 0]);
  t.deepEqual(listOf(ringOf([0, 2, 0, 2], 4), 1, 4), [2, 0]);
  t.deepEqual(listOf(ringOf([0, 1]), 0, 0), []);
});

test('a preference list rejects an invalid partition or replica count', (t) => {
  const ring = ringOf([0, 1, 2, 3]);
  const lists = new PreferenceLists(ring);
  t.throws(() => listOf(ring, 4, 3), { message: 'partition' });
  t.throws(() => listOf(ring, -1, 3), { message: 'partition' });
  for (const n of [0, -1, 1.5, PRIMARY_COUNT_MAX + 1]) {
    t.throws(() => lists.of(1 as PartitionId, n), { message: 'number of primaries' });
    t.throws(() => lists.fallbacks(1 as PartitionId, n), { message: 'number of primaries' });
  }
  t.throws(() => lists.of(4 as PartitionId, 3), { message: 'partition' });
  t.throws(() => lists.fallbacks(4 as PartitionId, 3), { message: 'partition' });
});

test('preference lists are cached', (t) => {
  const ring = ringOf([0, 1, 2, 3, 0, 2, 1, 3]);
  const lists = new PreferenceLists(ring);
  const partition = 4 as PartitionId;
  const primaries = lists.of(partition, 3);
  const fallbacks = lists.fallbacks(partition, 3);
  t.deepEqual(primaries, [0, 2, 1] as never);
  t.deepEqual(fallbacks, [3] as never);
  t.true(Object.isFrozen(fallbacks));
  t.is(lists.of(partition, 3), primaries);
  t.is(lists.fallbacks(partition, 3), fallbacks);
  t.deepEqual(lists.of(partition, 1), [0] as never);
  t.deepEqual(lists.fallbacks(partition, 1), [2, 1, 3] as never);
  t.deepEqual(lists.of(partition, 16), [0, 2, 1, 3] as never);
  t.deepEqual(lists.fallbacks(partition, 16), []);
});

test('cached fallback lists are evicted at the size limit and recomputed on demand [slow]', (t) => {
  const ring = createRing({
    members: equalMembers(1000),
    partitionCount: 2048,
    replicationFactor: 3,
    hashSeed: { high: 1, low: 2 },
  });
  const lists = new PreferenceLists(ring);
  const first = lists.fallbacks(0 as PartitionId, 3);
  t.is(first.length, 997);
  for (let partition = 1; partition < 1100; partition++) {
    lists.fallbacks(partition as PartitionId, 3);
  }
  const again = lists.fallbacks(0 as PartitionId, 3);
  t.not(again, first);
  t.deepEqual(again, first);
});
