/**
 * The partitioning strategies of Dynamo §6.2: the rules that hold for all, and each strategy
 * against its description in the paper.
 */
import test from 'ava';
import fc from 'fast-check';
import {
  dealOut,
  nodesOf,
  type Partitioning,
  partitionByOwners,
  partitionByTokens,
  partitionEvenly,
  storedFractions,
} from '../../../lib/benchmarking/paper/strategies.ts';
import { placePartitions } from '../../../lib/core/ring/placement.ts';
import '../../helpers/runner/same-cases.ts';
import { Prng } from '../../../lib/core/base/prng.ts';

interface Options {
  readonly nodeCount: number;
  /** Tokens, or partitions where there are none. */
  readonly size: number;
  readonly partitionCount: number;
  readonly seed: number;
}

const strategies: Readonly<Record<string, (options: Options) => Partitioning>> = {
  'strategy 1': ({ nodeCount, size, seed }) =>
    partitionByTokens({ nodeCount, tokenCount: size, seed }),
  'strategy 2': ({ nodeCount, size, partitionCount, seed }) =>
    partitionEvenly({ nodeCount, tokenCount: size, partitionCount, seed }),
  'strategy 3 with random placement': ({ nodeCount, size, seed }) =>
    partitionByOwners(dealOut(nodeCount, size, new Prng(seed))),
  "strategy 3 with Ringlet's placement": ({ nodeCount, size }) =>
    partitionByOwners(
      placePartitions({
        weights: Array(nodeCount).fill(1),
        partitionCount: size,
        replicationFactor: 3,
      }),
    ),
};

const options: fc.Arbitrary<Options> = fc.record({
  nodeCount: fc.integer({ min: 1, max: 20 }),
  size: fc.integer({ min: 1, max: 300 }),
  partitionCount: fc.integer({ min: 1, max: 300 }),
  seed: fc.nat(),
});

const HASH_MAX = 0xffff_ffff;
const hash = fc.oneof(fc.integer({ min: 0, max: HASH_MAX }), fc.constantFrom(0, HASH_MAX));

/**
 * The partitions that hold a hash: it lies after the end of the one before, and not after their
 * own.
 */
function partitionsOf({ ends }: Partitioning, value: number): number[] {
  return [...ends.keys()].filter((partition) => {
    const [before, end] = [ends.at(partition - 1)!, ends[partition]!];
    return partition === 0 ? value > before || value <= end : value > before && value <= end;
  });
}

for (const [name, partition] of Object.entries(strategies)) {
  test(`partitioning ${name}: every hash belongs to exactly one partition`, (t) => {
    fc.assert(
      fc.property(options, hash, (given, value) => {
        const partitioning = partition(given);
        for (const candidate of [value, partitioning.ends[0]!, partitioning.ends.at(-1)!]) {
          t.is(partitionsOf(partitioning, candidate).length, 1, `${candidate}`);
        }
      }),
    );
  });

  test(`partitioning ${name}: the nodes' fractions of the data add up to the replication factor`, (t) => {
    fc.assert(
      fc.property(options, fc.integer({ min: 1, max: 5 }), (given, copyCount) => {
        const partitioning = partition(given);
        const shares = storedFractions(partitioning, given.nodeCount, copyCount);
        const sum = shares.reduce((total, share) => total + share, 0);
        const nodeCount = new Set(partitioning.nodes).size;
        t.true(Math.abs(sum - Math.min(copyCount, nodeCount)) < 1e-9);
        t.true(shares.every((share) => share >= 0 && share <= 1));
      }),
    );
  });

  test(`partitioning ${name}: a preference list has as many distinct nodes as possible`, (t) => {
    fc.assert(
      fc.property(options, fc.integer({ min: 1, max: 25 }), (given, count) => {
        const partitioning = partition(given);
        const nodeCount = new Set(partitioning.nodes).size;
        for (const index of partitioning.ends.keys()) {
          const list = nodesOf(partitioning, index, count);
          t.is(new Set(list).size, list.length);
          t.is(list.length, Math.min(count, nodeCount));
        }
      }),
    );
  });

  test(`partitioning ${name}: all nodes own equal fractions on average`, (t) => {
    const nodeCount = 5;
    const ringCount = 400;
    const sums = Array<number>(nodeCount).fill(0);
    for (let seed = 0; seed < ringCount; seed++) {
      const partitioning = partition({ nodeCount, size: 100, partitionCount: 256, seed });
      for (const [node, share] of storedFractions(partitioning, nodeCount, 1).entries()) {
        sums[node]! += share / ringCount;
      }
    }
    for (const sum of sums) t.true(Math.abs(sum - 1 / nodeCount) < 0.01, `${sums}`);
  });

  test(`partitioning ${name}: the result is deterministic`, (t) => {
    fc.assert(
      fc.property(options, (given) => {
        t.deepEqual(partition(given), partition({ ...given }));
      }),
    );
  });
}

test('partitioning strategy 2: a partition belongs to the node of the next token clockwise from its end', (t) => {
  fc.assert(
    fc.property(options, ({ nodeCount, size, partitionCount, seed }) => {
      const tokens = partitionByTokens({ nodeCount, tokenCount: size, seed });
      const even = partitionEvenly({ nodeCount, tokenCount: size, partitionCount, seed });
      for (const [partition, end] of even.ends.entries()) {
        const next = Math.max(
          0,
          tokens.ends.findIndex((token) => token >= end),
        );
        t.is(nodesOf(even, partition, 1)[0], tokens.nodes[next]);
      }
    }),
  );
});

test('partitioning strategies 2 and 3: partition sizes differ by at most one hash value', (t) => {
  for (const partitionCount of [1, 2, 3, 60, 1000, 65_536]) {
    const { ends } = partitionByOwners(new Uint16Array(partitionCount));
    const size = 2 ** 32 / partitionCount;
    t.is(ends.length, partitionCount);
    t.is(ends.at(-1), HASH_MAX);
    t.true(ends.every((end, index) => Math.abs(end + 1 - (index + 1) * size) < 1));
  }
});
