/**
 * The partitioning strategies of Dynamo §6.2: the rules that hold for all, and each strategy
 * against its description in the paper.
 */
import test from 'ava';
import fc from 'fast-check';
import {
  drawOwners,
  nodesOf,
  type Partitioning,
  partitionByOwners,
  partitionByTokens,
  partitionEvenly,
  storedFractions,
} from '../../../lib/benchmarking/paper/strategies.ts';
import { placePartitions } from '../../../lib/core/ring/placement.ts';
import '../../helpers/runner/same-cases.ts';

interface Options {
  readonly weights: readonly number[];
  /** Tokens, or partitions where there are none. */
  readonly size: number;
  readonly partitionCount: number;
  readonly seed: number;
}

const strategies: Readonly<Record<string, (options: Options) => Partitioning>> = {
  'strategy 1': ({ weights, size, seed }) => partitionByTokens({ weights, tokenCount: size, seed }),
  'strategy 2': ({ weights, size, partitionCount, seed }) =>
    partitionEvenly({ weights, tokenCount: size, partitionCount, seed }),
  'strategy 3 with random placement': ({ weights, size, seed }) =>
    partitionByOwners(drawOwners(weights, size, seed)),
  "strategy 3 with Ringlet's placement": ({ weights, size }) =>
    partitionByOwners(placePartitions({ weights, partitionCount: size, replicationFactor: 3 })),
};

const options: fc.Arbitrary<Options> = fc.record({
  weights: fc
    .array(fc.oneof(fc.constant(1), fc.integer({ min: 0, max: 8 })), {
      minLength: 1,
      maxLength: 20,
    })
    .filter((weights) => weights.some((weight) => weight > 0)),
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
        const shares = storedFractions(partitioning, given.weights.length, copyCount);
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

  test(`partitioning ${name}: average ownership is proportional to node weight`, (t) => {
    // No node has more than a third: the placement of clusters would not give it more than that.
    const weights = [1, 2, 3, 0, 3, 1];
    const ringCount = 400;
    const sums = weights.map(() => 0);
    for (let seed = 0; seed < ringCount; seed++) {
      const partitioning = partition({ weights, size: 100, partitionCount: 256, seed });
      for (const [node, share] of storedFractions(partitioning, weights.length, 1).entries()) {
        sums[node]! += share / ringCount;
      }
    }
    for (const [node, weight] of weights.entries()) {
      t.true(Math.abs(sums[node]! - weight / 10) < 0.01, `node ${node}: ${sums[node]}`);
    }
  });

  test(`partitioning ${name}: the result is deterministic`, (t) => {
    fc.assert(
      fc.property(options, (given) => {
        t.deepEqual(partition(given), partition({ ...given, weights: [...given.weights] }));
      }),
    );
  });
}

test('partitioning strategy 2: a partition belongs to the node of the next token clockwise from its end', (t) => {
  fc.assert(
    fc.property(options, ({ weights, size, partitionCount, seed }) => {
      const tokens = partitionByTokens({ weights, tokenCount: size, seed });
      const even = partitionEvenly({ weights, tokenCount: size, partitionCount, seed });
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
