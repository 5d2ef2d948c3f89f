/**
 * The next ring: which partitions change hands when members join, leave or get other weights or
 * racks.
 */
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
  /** Partitions that change hands, and the fewest that could for the same numbers of partitions. */
  readonly moves: number;
  readonly least: number;
}

const equal = (count: number): number[] => new Array<number>(count).fill(1);

const cases: readonly Case[] = [
  {
    name: 'a fourth node takes a quarter',
    partitionCount: 256,
    before: equal(3),
    after: equal(4),
    moves: 64,
    least: 64,
  },
  {
    name: 'a sixth node takes a sixth',
    partitionCount: 256,
    before: equal(5),
    after: equal(6),
    moves: 42,
    least: 42,
  },
  {
    name: 'a node among hundreds',
    partitionCount: 4096,
    before: equal(300),
    after: equal(301),
    moves: 13,
    least: 13,
  },
  {
    name: 'one of ten leaves',
    partitionCount: 256,
    before: equal(10),
    after: [1, 1, 1, 0, 1, 1, 1, 1, 1, 1],
    moves: 26,
    least: 26,
  },
  {
    name: 'one replaces another: it takes what that one had',
    partitionCount: 256,
    before: [...equal(5), 0],
    after: [1, 1, 0, 1, 1, 1],
    moves: 51,
    least: 51,
  },
  {
    name: 'all weights are doubled',
    partitionCount: 256,
    before: equal(5),
    after: [2, 2, 2, 2, 2],
    moves: 0,
    least: 0,
  },
  {
    name: 'more racks than copies',
    partitionCount: 256,
    before: equal(10),
    after: equal(11),
    racks: 'abcdeabcdea',
    moves: 32,
    least: 23,
  },
  {
    name: 'fewer racks than copies',
    partitionCount: 256,
    before: equal(6),
    after: equal(7),
    racks: 'abababa',
    moves: 32,
    least: 32,
  },
  {
    name: 'five of sixteen partitions: no two of three are one node’s',
    partitionCount: 16,
    before: equal(4),
    after: equal(5),
    moves: 4,
    least: 3,
  },
  {
    name: 'from five to four nodes there is little room, and more has to move',
    partitionCount: 256,
    before: equal(5),
    after: [1, 1, 1, 1, 0],
    moves: 71,
    least: 51,
  },
  {
    name: 'a node that becomes a giant needs every third partition',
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
