/**
 * Tests partition placement: difficult cases, and the paper's claim about the load of failed nodes.
 */
import test from 'ava';
import { placePartitions } from '../../../lib/core/ring/placement.ts';
import { countCrowded } from '../../../lib/core/ring/spacing.ts';

function place(weights: readonly number[], partitionCount: number, replicationFactor: number) {
  return placePartitions({ weights, partitionCount, replicationFactor });
}

function equalWeights(count: number): number[] {
  return new Array<number>(count).fill(1);
}

function partitionCounts(owners: Uint16Array, nodeCount: number): number[] {
  const counts = new Array<number>(nodeCount).fill(0);
  for (const owner of owners) counts[owner]!++;
  return counts;
}

/** Counts the partitions of a failed node for which each other node is the first fallback. */
function standIns(owners: Uint16Array, failed: number, replicationFactor: number): number[] {
  const counts = new Map<number, number>();
  for (let partition = 0; partition < owners.length; partition++) {
    const walk = new Set<number>();
    for (let step = 0; walk.size <= replicationFactor; step++) {
      walk.add(owners[(partition + step) % owners.length]!);
    }
    const [...nodes] = walk;
    const standIn = nodes.pop()!;
    if (nodes.includes(failed)) counts.set(standIn, (counts.get(standIn) ?? 0) + 1);
  }
  return [...counts.values()];
}

interface Case {
  readonly name: string;
  readonly weights: readonly number[];
  readonly partitionCount: number;
  readonly replicationFactor: number;
  /** The number of partitions per node, in descending order. */
  readonly counts: readonly number[];
  /** The minimum number of partitions that are too close to another one of the same node. */
  readonly crowded?: number;
}

const cases: readonly Case[] = [
  {
    name: 'placement spreads 16 partitions evenly over 5 nodes',
    weights: equalWeights(5),
    partitionCount: 16,
    replicationFactor: 3,
    counts: [4, 3, 3, 3, 3],
  },
  {
    name: 'placement spreads 32 partitions evenly over 4 nodes',
    weights: equalWeights(4),
    partitionCount: 32,
    replicationFactor: 3,
    counts: [8, 8, 8, 8],
  },
  {
    name: 'placement spreads 32 partitions evenly over 5 nodes',
    weights: equalWeights(5),
    partitionCount: 32,
    replicationFactor: 3,
    counts: [7, 7, 6, 6, 6],
  },
  {
    name: 'placement follows the weights 1:1:2 with N=2',
    weights: [1, 1, 2],
    partitionCount: 32,
    replicationFactor: 2,
    counts: [16, 8, 8],
  },
  {
    name: 'placement ignores the weights 1:1:2 with N=3, because every node is a replica',
    weights: [1, 1, 2],
    partitionCount: 32,
    replicationFactor: 3,
    counts: [11, 11, 10],
    crowded: 2,
  },
  {
    name: 'placement caps a very heavy node at one third of the partitions with N=3',
    weights: [1, 1, 100, 1, 1, 1],
    partitionCount: 256,
    replicationFactor: 3,
    counts: [85, 35, 34, 34, 34, 34],
  },
  {
    name: 'placement is exactly even if there are N nodes and N divides the partition count',
    weights: equalWeights(4),
    partitionCount: 256,
    replicationFactor: 4,
    counts: [64, 64, 64, 64],
  },
  {
    name: 'placement has one spacing violation if there are N nodes and N does not divide the partition count',
    weights: equalWeights(3),
    partitionCount: 256,
    replicationFactor: 3,
    counts: [86, 85, 85],
    crowded: 1,
  },
  {
    name: 'placement alternates between the nodes if there are fewer than N',
    weights: equalWeights(2),
    partitionCount: 16,
    replicationFactor: 3,
    counts: [8, 8],
  },
  {
    name: 'placement assigns all partitions to a single node',
    weights: [3],
    partitionCount: 8,
    replicationFactor: 3,
    counts: [8],
  },
  {
    name: 'placement does not cap a heavy node with N=1',
    weights: [1, 7],
    partitionCount: 8,
    replicationFactor: 1,
    counts: [7, 1],
  },
  {
    name: 'placement leaves some nodes empty if there are more nodes than partitions',
    weights: equalWeights(10),
    partitionCount: 8,
    replicationFactor: 3,
    counts: [1, 1, 1, 1, 1, 1, 1, 1, 0, 0],
  },
  {
    name: 'placement gives each node at most one partition if N exceeds the partition count',
    weights: equalWeights(16),
    partitionCount: 8,
    replicationFactor: 16,
    counts: [...equalWeights(8), ...new Array<number>(8).fill(0)],
  },
  {
    name: 'placement assigns no partition to a node of weight 0',
    weights: [1, 0, 1, 1],
    partitionCount: 9,
    replicationFactor: 3,
    counts: [3, 3, 3, 0],
  },
  {
    name: 'placement assigns no partition to nodes of negligible weight',
    weights: [1e9, 1e-9, 1e9, 1e-9],
    partitionCount: 64,
    replicationFactor: 2,
    counts: [32, 32, 0, 0],
  },
  {
    name: 'placement spreads 1024 partitions evenly over 300 nodes',
    weights: equalWeights(300),
    partitionCount: 1024,
    replicationFactor: 3,
    counts: [...new Array<number>(124).fill(4), ...new Array<number>(176).fill(3)],
  },
  {
    name: 'placement spreads 1024 partitions evenly over 1000 nodes',
    weights: equalWeights(1000),
    partitionCount: 1024,
    replicationFactor: 3,
    counts: [...new Array<number>(24).fill(2), ...equalWeights(976)],
  },
  {
    name: 'placement spreads 65,536 partitions evenly over 7 nodes with N=6',
    weights: equalWeights(7),
    partitionCount: 65_536,
    replicationFactor: 6,
    counts: [9363, 9363, ...new Array<number>(5).fill(9362)],
  },
];

for (const { name, weights, partitionCount, replicationFactor, counts, crowded } of cases) {
  test(name, (t) => {
    const owners = place(weights, partitionCount, replicationFactor);
    const countsFound = partitionCounts(owners, weights.length);
    t.deepEqual(
      countsFound.toSorted((a, b) => b - a),
      counts,
    );
    const distance = Math.min(
      replicationFactor,
      partitionCount,
      weights.filter((weight) => weight > 0).length,
    );
    t.is(countCrowded(owners, distance), crowded ?? 0);
  });
}

test('placement gives leftover partitions to heavier nodes, or to the first nodes in a tie', (t) => {
  t.deepEqual(partitionCounts(place([1, 1, 1], 8, 1), 3), [3, 3, 2]);
  t.deepEqual(partitionCounts(place([1, 2, 3], 8, 3), 3), [2, 3, 3]);
});

test('countCrowded counts partitions that are too close to another of the same node, including wraparound', (t) => {
  t.is(countCrowded(Uint16Array.of(0, 1, 2, 3), 4), 0);
  t.is(countCrowded(Uint16Array.of(0, 1, 2, 0), 2), 1);
  t.is(countCrowded(Uint16Array.of(0, 1, 0, 2, 3), 2), 0);
  t.is(countCrowded(Uint16Array.of(0, 1, 0, 2, 3), 3), 1);
  t.is(countCrowded(Uint16Array.of(0, 0, 0), 2), 3);
  t.is(countCrowded(Uint16Array.of(0, 0, 0), 1), 0);
});

test('the load of a failed node is dispersed across the remaining ones (Dynamo §4.2)', (t) => {
  for (const nodeCount of [4, 5, 6, 12]) {
    const owners = place(equalWeights(nodeCount), 256, 3);
    for (let failed = 0; failed < nodeCount; failed++) {
      const counts = standIns(owners, failed, 3);
      t.is(
        counts.length,
        nodeCount - 1,
        `all other nodes of ${nodeCount} are fallbacks for node ${failed}`,
      );
      const mean = counts.reduce((sum, count) => sum + count) / counts.length;
      t.true(Math.max(...counts) < 2.5 * mean, `nodes ${nodeCount}, failed ${failed}: ${counts}`);
    }
  }
});

test('placement rejects invalid weights, node counts, partition counts and replication factors', (t) => {
  t.throws(() => place([], 8, 3), { message: 'a ring has a node' });
  t.throws(() => place([0, 0], 8, 3), { message: 'a ring has a node' });
  t.throws(() => place([1, -1], 8, 3), { message: 'weight' });
  t.throws(() => place([1, Number.NaN], 8, 3), { message: 'weight' });
  t.throws(() => place([Number.POSITIVE_INFINITY], 8, 3), { message: 'weight' });
  t.throws(() => place(equalWeights(1025), 2048, 3), { message: 'number of nodes' });
  t.throws(() => place([1], 0, 3), { message: 'number of partitions' });
  t.throws(() => place([1], 7.5, 3), { message: 'number of partitions' });
  t.throws(() => place([1], 65_537, 3), { message: 'number of partitions' });
  t.throws(() => place([1], 8, 0), { message: 'replication factor' });
});
