/** Tests which partitions move when members join, leave, or change their weights or racks. */
import test from 'ava';
import { placePartitions } from '../../../lib/core/ring/placement.ts';
import { countCrowded } from '../../../lib/core/ring/spacing.ts';

interface Case {
  readonly name: string;
  readonly partitionCount: number;
  readonly before: readonly number[];
  readonly after: readonly number[];
  /** A letter for each node's rack. */
  readonly racks?: string;
  /** The number of partitions that move. `least` is the minimum for the same final counts. */
  readonly moves: number;
  readonly least: number;
}

const equal = (count: number): number[] => new Array<number>(count).fill(1);

const cases: readonly Case[] = [
  {
    name: 'rebalancing: adding a fourth node moves a quarter of the partitions',
    partitionCount: 256,
    before: equal(3),
    after: equal(4),
    moves: 64,
    least: 64,
  },
  {
    name: 'rebalancing: adding a sixth node moves a sixth of the partitions',
    partitionCount: 256,
    before: equal(5),
    after: equal(6),
    moves: 42,
    least: 42,
  },
  {
    name: 'rebalancing: adding a node to 300 moves the minimum number of partitions',
    partitionCount: 4096,
    before: equal(300),
    after: equal(301),
    moves: 13,
    least: 13,
  },
  {
    name: 'rebalancing: removing one of ten nodes moves only its partitions',
    partitionCount: 256,
    before: equal(10),
    after: [1, 1, 1, 0, 1, 1, 1, 1, 1, 1],
    moves: 26,
    least: 26,
  },
  {
    name: 'rebalancing: replacing a node moves only its partitions',
    partitionCount: 256,
    before: [...equal(5), 0],
    after: [1, 1, 0, 1, 1, 1],
    moves: 51,
    least: 51,
  },
  {
    name: 'rebalancing: doubling all weights moves no partition',
    partitionCount: 256,
    before: equal(5),
    after: [2, 2, 2, 2, 2],
    moves: 0,
    least: 0,
  },
  {
    name: 'rebalancing keeps replicas on distinct racks if there are more racks than N',
    partitionCount: 256,
    before: equal(10),
    after: equal(11),
    racks: 'abcdeabcdea',
    moves: 32,
    least: 23,
  },
  {
    name: 'rebalancing alternates between racks if there are fewer racks than N',
    partitionCount: 256,
    before: equal(6),
    after: equal(7),
    racks: 'abababa',
    moves: 32,
    least: 32,
  },
  {
    name: 'rebalancing 16 partitions onto five nodes needs one extra move to keep replicas apart',
    partitionCount: 16,
    before: equal(4),
    after: equal(5),
    moves: 4,
    least: 3,
  },
  {
    name: 'rebalancing from five to four nodes needs extra moves to keep replicas apart',
    partitionCount: 256,
    before: equal(5),
    after: [1, 1, 1, 1, 0],
    moves: 71,
    least: 51,
  },
  {
    name: 'rebalancing: doubling one of five weights needs extra moves to give that node every third partition',
    partitionCount: 256,
    before: equal(5),
    after: [2, 1, 1, 1, 1],
    moves: 91,
    least: 33,
  },
];

for (const { name, partitionCount, before, after, racks, moves, least } of cases) {
  test(name, (t) => {
    const options = {
      partitionCount,
      replicationFactor: 3,
      ...(racks !== undefined && { racks: [...racks] }),
    };
    const weights = after.map((_, node) => before[node] ?? 0);
    const old = placePartitions({ ...options, weights });
    const owners = placePartitions({ ...options, weights: after, before: old });
    const countOf = (list: Uint16Array, node: number) => list.filter((own) => own === node).length;
    const gains = after.map((_, node) => countOf(owners, node) - countOf(old, node));
    t.is(owners.filter((owner, partition) => owner !== old[partition]).length, moves);
    t.is(
      gains.reduce((sum, gain) => sum + Math.max(0, gain), 0),
      least,
    );
    t.is(countCrowded(owners, 3), 0);
    if (racks === undefined) return;
    const rackOwners = owners.map((owner) => racks.charCodeAt(owner));
    t.is(countCrowded(rackOwners, Math.min(3, new Set(racks).size)), 0);
  });
}
