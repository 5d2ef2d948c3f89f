/**
 * The three partitioning strategies for consistent hashing that the paper compares (Dynamo §6.2).
 * Real clusters use the third, with the placement of `lib/core/ring/placement.ts`. This file exists
 * only for the experiments.
 *
 * The hash space is the high half of a key's hash. It is a circle of the numbers from 0 to 2^32 -
 * 1.
 *
 * Invariants:
 * 1. Every hash belongs to exactly one partition.
 * 2. Nodes get tokens or partitions in equal numbers, rounded down or up.
 * 3. The result depends only on the arguments.
 */
import { assert } from '../../core/base/assert.ts';
import { Prng } from '../../core/base/prng.ts';
import { PARTITION_COUNT_MAX } from '../../simulator/internal.ts';

const HASH_COUNT = 2 ** 32;

/** The division of a ring into partitions, and the order of the nodes on the ring. */
export interface Partitioning {
  /**
   * The last hash of each partition, in ascending order. A partition begins right after the last
   * hash of the previous one.
   */
  readonly ends: Uint32Array;
  /** The index of the node that holds each token or partition, in clockwise order. */
  readonly nodes: Uint16Array;
  /** For each partition, the index in `nodes` at which its preference list begins. */
  readonly starts: Uint32Array;
}

interface TokenOptions {
  readonly nodeCount: number;
  /** The total number of tokens of all nodes (S · T), which is at least 1. */
  readonly tokenCount: number;
  /** The seed of all random choices. */
  readonly seed: number;
}

/**
 * Implements strategy 1, "T random tokens per node and partition by token value". A partition ends
 * at each token.
 */
export function partitionByTokens({ nodeCount, tokenCount, seed }: TokenOptions): Partitioning {
  const random = new Prng(seed);
  const nodes = dealOut(nodeCount, tokenCount, random);
  const ends = new Uint32Array(tokenCount).map(() => random.uint32()).sort();
  return { ends, nodes, starts: indexes(tokenCount) };
}

/**
 * Implements strategy 2, "T random tokens per node and equal sized partitions". A partition belongs
 * to the node of the first token clockwise from its end. For the same arguments, the tokens are the
 * same as in {@link partitionByTokens}.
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

/**
 * Implements strategy 3, "Q/S tokens per node, equal-sized partitions", for a given assignment of
 * partitions to nodes.
 */
export function partitionByOwners(owners: Uint16Array): Partitioning {
  return { ends: evenEnds(owners.length), nodes: owners, starts: indexes(owners.length) };
}

/**
 * Assigns `count` tokens or partitions to the nodes in equal numbers and in random order. As in the
 * paper's strategy 3, adjacent partitions can therefore belong to the same node.
 */
export function dealOut(nodeCount: number, count: number, random: Prng): Uint16Array {
  const nodes = Array.from({ length: count }, (_, index) =>
    Math.floor((index * nodeCount) / count),
  );
  return Uint16Array.from(random.shuffle(nodes));
}

/**
 * Returns the replica nodes of a partition, which are the first `count` distinct nodes clockwise
 * from it. A smaller cluster gives a shorter list.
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
 * Computes the fraction of the hash space for which each node stores a replica.
 * @returns a number from 0 to 1 for each node. Their sum is the number of replicas per key.
 */
export function storedFractions(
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

/**
 * Returns the last hash of each partition, for partitions whose sizes differ by at most one hash.
 */
function evenEnds(partitionCount: number): Uint32Array {
  assert(partitionCount >= 1 && partitionCount <= PARTITION_COUNT_MAX, 'number of partitions');
  return indexes(partitionCount).map(
    (partition) => Math.floor(((partition + 1) * HASH_COUNT) / partitionCount) - 1,
  );
}

function indexes(count: number): Uint32Array {
  return new Uint32Array(count).map((_, index) => index);
}
