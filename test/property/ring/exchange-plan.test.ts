/**
 * Tests the partition swaps of figure 6. They must relieve the busiest node, keep a node's
 * partitions apart, and move no data unnecessarily.
 */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import { planExchange } from '../../../lib/benchmarking/paper/fig6-balancer.ts';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { createRing, type Ring } from '../../../lib/core/ring/ring.ts';
import { applyChanges } from '../../../lib/core/ring/ring-change.ts';
import { countCrowded } from '../../../lib/core/ring/spacing.ts';
import { equalMembers } from '../../helpers/protocol/ring-members.ts';
import '../../helpers/runner/same-cases.ts';

function ringOf(nodeCount: number, partitionCount: number, replicationFactor = 3): Ring {
  const members = equalMembers(nodeCount);
  return createRing({
    members,
    partitionCount,
    replicationFactor,
    hashSeed: createHashSeed(1),
  });
}

function loadsOf({ owners, members }: Ring, work: Float64Array): number[] {
  return members.map(({ address }) =>
    work.reduce((sum, amount, partition) => sum + (owners[partition] === address ? amount : 0), 0),
  );
}

testProp(
  'rebalancing: a planned partition swap relieves the busiest node, and worsens neither the peak load nor the spacing of replicas',
  [
    fc.integer({ min: 2, max: 20 }),
    fc.constantFrom(16, 64, 256),
    fc.integer({ min: 1, max: 4 }),
    fc.integer(),
  ],
  (t, nodeCount, partitionCount, replicationFactor, seed) => {
    const ring = ringOf(nodeCount, partitionCount, replicationFactor);
    const random = new Prng(seed);
    const work = new Float64Array(partitionCount).map(() => 100 / (0.01 + random.float()));
    const partitions = planExchange(ring, work, new Float64Array(partitionCount).fill(1));
    // A case without a swap does not count, and the property fails if too few cases have one.
    fc.pre(partitions !== null);
    const after = applyChanges(ring, [
      { id: 1, issuer: nodeAddress(0), issuedMs: 0, request: { type: 'exchange', partitions } },
    ]);
    const changed = after.owners.filter((owner, partition) => owner !== ring.owners[partition]);
    t.is(changed.length, 2);
    const [loadsBefore, loadsAfter] = [loadsOf(ring, work), loadsOf(after, work)];
    const peak = Math.max(...loadsBefore);
    t.true(loadsAfter[loadsBefore.indexOf(peak)]! < peak);
    t.true(Math.max(...loadsAfter) <= peak);
    const distance = Math.min(replicationFactor, nodeCount, partitionCount);
    t.true(countCrowded(after.owners, distance) <= countCrowded(ring.owners, distance));
  },
);

test('rebalancing: no partition moves if the load is zero, even, or uneven only by chance', (t) => {
  const ring = ringOf(8, 256);
  const sizes = new Float64Array(256).fill(1);
  t.is(planExchange(ring, new Float64Array(256), sizes), null);
  t.is(planExchange(ring, new Float64Array(256).fill(1000), sizes), null);
  const random = new Prng(1);
  for (const requestCount of [10, 100, 1000, 100_000]) {
    const work = new Float64Array(256);
    for (let count = 0; count < requestCount; count++) work[random.int(256)]!++;
    t.is(planExchange(ring, work, sizes), null, `${requestCount}`);
  }
});

test('rebalancing: of two equally busy partitions, the one with fewer records is moved', (t) => {
  const ring = ringOf(6, 64);
  const own = [...ring.owners.keys()].filter((partition) => ring.owners[partition] === 0);
  const work = new Float64Array(64).fill(100);
  for (const partition of own.slice(0, 2)) work[partition] = 2000;
  const sizes = new Float64Array(64).fill(1);
  sizes[own[0]!] = 50;
  t.is(planExchange(ring, work, sizes)?.[0], own[1] as never);
});
