/** The ring: which partition a hash belongs to, and how a ring is measured. */
import test from 'ava';
import { createHashSeed, hashKey } from '../../../lib/core/base/hash.ts';
import {
  createRing,
  partitionOf,
  partitionOfHash,
  type Ring,
  ringBalance,
} from '../../../lib/core/ring/ring.ts';
import { weightedMembers } from '../../helpers/protocol/ring-members.ts';

const hashSeed = createHashSeed(46);

function openRing(weights: readonly number[], partitionCount: number): Ring {
  return createRing({
    members: weightedMembers(weights),
    partitionCount,
    replicationFactor: 3,
    hashSeed,
  });
}

test('a new ring has epoch 1 and is immutable', (t) => {
  const weights = [1, 1, 2, 1];
  const ring = openRing(weights, 64);
  weights[2] = 5;
  t.is(ring.epoch, 1);
  t.is(ring.partitionCount, 64);
  t.is(ring.owners.length, 64);
  t.deepEqual(
    ring.members.map(({ weight }) => weight),
    [1, 1, 2, 1],
  );
  t.true(Object.isFrozen(ring) && Object.isFrozen(ring.members));
});

test('a ring survives structuredClone', (t) => {
  const ring = openRing([1, 1, 2, 1], 64);
  t.deepEqual(structuredClone(ring), ring);
});

test('a ring rejects a partition count that is not a power of two from 2 to 65,536', (t) => {
  for (const partitionCount of [0, 1, 3, 24, 131_072]) {
    t.throws(() => openRing([1, 1, 1], partitionCount), { message: /number of partitions/ });
  }
});

test('the top bits of a hash select its partition', (t) => {
  const rows: readonly [partitionCount: number, hashHigh: number, partition: number][] = [
    [2, 0, 0],
    [2, 0x7fffffff, 0],
    [2, 0x80000000, 1],
    [8, 0xffffffff, 7],
    [256, 0x00ffffff, 0],
    [256, 0x01000000, 1],
    [256, 0xfedcba98, 0xfe],
    [65_536, 0xfedcba98, 0xfedc],
  ];
  for (const [partitionCount, hashHigh, partition] of rows) {
    t.is(partitionOfHash(openRing([1, 1, 1], partitionCount), hashHigh), partition as never);
  }
});

test('a key belongs to the partition of its hash', (t) => {
  const ring = openRing([1, 1, 1], 1024);
  for (const key of ['', 'a', 'cart:536365', '\xff\x00\x80']) {
    t.is(partitionOf(ring, key), partitionOfHash(ring, hashKey(key, hashSeed).high));
  }
});

test('clusters with different seeds assign the same keys to different partitions', (t) => {
  const ring = openRing([1, 1, 1], 1024);
  const other = createRing({
    members: weightedMembers([1, 1, 1]),
    partitionCount: 1024,
    replicationFactor: 3,
    hashSeed: createHashSeed(47),
  });
  let sameCount = 0;
  for (let index = 0; index < 1024; index++) {
    if (partitionOf(ring, `key-${index}`) === partitionOf(other, `key-${index}`)) sameCount++;
  }
  t.true(sameCount < 10, `${sameCount} of 1024 keys, 1 expected`);
});

test("ring balance is the highest ratio of owned partitions to a node's weighted fair share", (t) => {
  t.deepEqual(ringBalance(openRing([1, 1, 1, 1], 64)), {
    partitionCounts: [16, 16, 16, 16],
    maxToMean: 1,
  });
  // The mean is 64 / 5 = 12.8 partitions per node.
  t.deepEqual(ringBalance(openRing([1, 1, 1, 1, 1], 64)), {
    partitionCounts: [13, 13, 13, 13, 12],
    maxToMean: 13 / 12.8,
  });
  // 1:1:1:5 entitles the lighter nodes to 8, but the last is capped at a third.
  t.deepEqual(ringBalance(openRing([1, 1, 1, 5], 64)), {
    partitionCounts: [15, 14, 14, 21],
    maxToMean: 15 / 8,
  });
  t.deepEqual(ringBalance(openRing([2, 0, 2, 4], 64)).partitionCounts[1], 0);
});
