/**
 * The partitioning strategies that the paper compares (Dynamo §6.2). Clusters use the third one,
 * with the placement of `lib/core/ring/placement.ts`; the others are here for the experiments that
 * compare them.
 *
 * The hash space is that of a key hash's high half, from 0 to 2^32 - 1, and a circle.
 *
 * Invariants:
 * 1. Every hash belongs to exactly one partition.
 * 2. Nodes have tokens, or partitions, in proportion to their weights, rounded down or up.
 * 3. The result is a function of the arguments.
 */
import { NODE_COUNT_MAX } from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import { PARTITION_COUNT_MAX, roundShares } from '../../sim/internal.ts';

const HASH_COUNT = 2 ** 32;

/** How a ring is cut into partitions, and in which order nodes follow on it. Plain data. */
export interface Partitioning {
  /**
   * The last hash of each partition, in ascending order. It begins after the last hash of the one
   * before.
   */
  readonly ends: Uint32Array;
  /** The nodes that tokens, or partitions, belong to, clockwise: indexes of their weights. */
  readonly nodes: Uint16Array;
  /** For each partition the place in `nodes` at which its preference list begins. */
  readonly starts: Uint32Array;
}

interface TokenOptions {
  /** One for each node, 0 or more, not all 0. */
  readonly weights: readonly number[];
  /** Tokens of all nodes together (S · T), at least 1. */
  readonly tokenCount: number;
  /** Decides everything random. */
  readonly seed: number;
}

/**
 * Strategy 1, "T random tokens per node and partition by token value": a partition ends at each
 * token.
 */
export function partitionByTokens({ weights, tokenCount, seed }: TokenOptions): Partitioning {
  const random = new Prng(seed);
  const nodes = dealOut(weights, tokenCount, random);
  const ends = new Uint32Array(tokenCount).map(() => random.uint32()).sort();
  return { ends, nodes, starts: indexes(tokenCount) };
}

/**
 * Strategy 2, "T random tokens per node and equal sized partitions": a partition belongs to the
 * node of the first token clockwise from its end. With the same arguments the tokens are those of
 * {@link partitionByTokens}.
 *
 * @param options `partitionCount` is Q, from 1 to {@link PARTITION_COUNT_MAX}.
 */
export function partitionEvenly(
  options: TokenOptions & { readonly partitionCount: number },
): Partitioning {
  const { ends: tokens, nodes } = partitionByTokens(options);
  const ends = evenEnds(options.partitionCount);
  let token = 0;
  const starts = ends.map((end) => {
    while (token < tokens.length && tokens[token]! < end) token++;
    return token % tokens.length;
  });
  return { ends, nodes, starts };
}

/** Strategy 3, "Q/S tokens per node, equal-sized partitions", for any choice of owners. */
export function partitionByOwners(owners: Uint16Array): Partitioning {
  return { ends: evenEnds(owners.length), nodes: owners, starts: indexes(owners.length) };
}

/**
 * Owners for strategy 3 as the paper has them: partitions are given out at random, without regard
 * to which are neighbours.
 *
 * @param weights One for each node, 0 or more, not all 0.
 * @param partitionCount Q, from 1 to {@link PARTITION_COUNT_MAX}.
 */
export function drawOwners(
  weights: readonly number[],
  partitionCount: number,
  seed: number,
): Uint16Array {
  return dealOut(weights, partitionCount, new Prng(seed));
}

/**
 * The first `count` distinct nodes clockwise from a partition, which keep its records. Fewer if
 * there are fewer.
 */
export function nodesOf(
  { nodes, starts }: Partitioning,
  partition: number,
  count: number,
): readonly number[] {
  const list: number[] = [];
  for (let step = 0; step < nodes.length && list.length < count; step++) {
    const node = nodes[(starts[partition]! + step) % nodes.length]!;
    if (!list.includes(node)) list.push(node);
  }
  return list;
}

/**
 * How much of the hash space each node keeps, as one of the first `replicationFactor` nodes of its
 * partitions' walks.
 *
 * @returns for each node a number from 0 to 1; together they are the number of copies
 */
export function keptShares(
  partitioning: Partitioning,
  nodeCount: number,
  replicationFactor: number,
): number[] {
  const { ends } = partitioning;
  const hashCounts = new Array<number>(nodeCount).fill(0);
  let previousEnd = ends.at(-1)! - HASH_COUNT;
  for (const [partition, end] of ends.entries()) {
    for (const node of nodesOf(partitioning, partition, replicationFactor)) {
      hashCounts[node]! += end - previousEnd;
    }
    previousEnd = end;
  }
  return hashCounts.map((count) => count / HASH_COUNT);
}

/** Gives `count` tokens or partitions to nodes by weight, in random order. */
function dealOut(weights: readonly number[], count: number, random: Prng): Uint16Array {
  const weightSum = weights.reduce((sum, weight) => sum + weight, 0);
  assert(weights.length <= NODE_COUNT_MAX && weightSum > 0, 'weights');
  const shares = weights.map((weight) => (count * weight) / weightSum);
  const none = weights.map(() => 0);
  const counts = roundShares(shares, count, none, weights);
  const nodes = counts.flatMap((own, node) => new Array<number>(own).fill(node));
  return Uint16Array.from(random.shuffle(nodes));
}

/** The last hashes of partitions that are equal but for a hash. */
function evenEnds(partitionCount: number): Uint32Array {
  assert(partitionCount >= 1 && partitionCount <= PARTITION_COUNT_MAX, 'number of partitions');
  return indexes(partitionCount).map(
    (partition) => Math.floor(((partition + 1) * HASH_COUNT) / partitionCount) - 1,
  );
}

function indexes(count: number): Uint32Array {
  return new Uint32Array(count).map((_, index) => index);
}
