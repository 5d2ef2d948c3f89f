/**
 * The ring: Q equal partitions of the hash space, each owned by one node (Dynamo §4.2, §6.2
 * strategy 3), the members that share it, and its preference lists.
 *
 * Invariants:
 * 1. A ring never changes; another placement is another ring of a higher epoch.
 * 2. Every 64-bit hash belongs to exactly one partition, which the top bits of its high half name.
 */
import { type ActorAddress, nodeAddress, type PartitionId } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { type HashSeed, hashKeyHigh } from '../base/hash.ts';
import { PARTITION_COUNT_MAX, placePartitions } from './placement.ts';

/** A node as the ring knows it. */
export interface RingMember {
  readonly address: ActorAddress;
  /** The name that the application gave it. */
  readonly id: string;
  /**
   * Its share of the partitions, relative to the others'. 0: it owns none, because it is leaving.
   */
  readonly weight: number;
  /**
   * Nodes of a rack may fail together, so copies of a record are kept in distinct racks (Dynamo
   * §4.6). `null`: a rack of its own.
   */
  readonly rack: string | null;
}

/**
 * The cluster's members and the assignment of partitions to them. It is plain data that can be sent
 * to another thread.
 */
export interface Ring {
  /** Counts the rings of a cluster, from 1. */
  readonly epoch: number;
  /** Q, a power of two. */
  readonly partitionCount: number;
  /** N. Any N successive partitions are to lie on distinct nodes. */
  readonly replicationFactor: number;
  readonly hashSeed: HashSeed;
  /** In the order of their addresses. */
  readonly members: readonly RingMember[];
  /** The address of the node that owns each partition. */
  readonly owners: Uint16Array;
}

type RingOptions = Omit<Ring, 'epoch' | 'owners'>;

/** The members of a new cluster: their addresses are their places in the list. */
export function createMembers(
  nodes: readonly Omit<RingMember, 'address'>[],
): readonly RingMember[] {
  return nodes.map(({ id, weight, rack }, index) => ({
    address: nodeAddress(index),
    id,
    weight,
    rack,
  }));
}

/** Places the partitions of a new cluster. */
export function createRing(options: RingOptions): Ring {
  const { partitionCount } = options;
  assert(partitionCount >= 2 && partitionCount <= PARTITION_COUNT_MAX, 'number of partitions');
  assert((partitionCount & (partitionCount - 1)) === 0, 'number of partitions is a power of two');
  return placeMembers({ ...options, epoch: 1 });
}

/** The next ring, with other members or weights. Hardly more partitions change hands than must. */
export function reviseRing(ring: Ring, members: readonly RingMember[]): Ring {
  return placeMembers({ ...ring, members, epoch: ring.epoch + 1 }, ring.owners);
}

function placeMembers(ring: Omit<Ring, 'owners'>, before?: Uint16Array): Ring {
  const members = ring.members.toSorted((a, b) => a.address - b.address);
  const weights: number[] = new Array(members.at(-1)!.address + 1).fill(0);
  const racks: (string | null)[] = new Array(weights.length).fill(null);
  for (const { address, weight, rack } of members) {
    weights[address] = weight;
    racks[address] = rack;
  }
  const { partitionCount, replicationFactor } = ring;
  const owners = placePartitions({
    weights,
    racks,
    partitionCount,
    replicationFactor,
    ...(before !== undefined && { before }),
  });
  return Object.freeze({ ...ring, members: Object.freeze(members), owners });
}

/** The partition of a key whose hash has this high half: its top log2(Q) bits. */
export function partitionOfHash(ring: Ring, hashHigh: number): PartitionId {
  return (hashHigh >>> (Math.clz32(ring.partitionCount) + 1)) as PartitionId;
}

/** The partition of a key, given as a binary string. Called once per request. */
export function partitionOf(ring: Ring, key: string): PartitionId {
  return partitionOfHash(ring, hashKeyHigh(key, ring.hashSeed));
}

interface RingBalance {
  /** Partitions of each member, in their order. */
  readonly partitionCounts: readonly number[];
  /** The largest ratio of a node's partitions to its fair share by weight. 1 is perfect. */
  readonly maxToMean: number;
}

/**
 * Measures a ring. With equal weights `maxToMean` is the largest number of partitions over the mean
 * one.
 */
export function ringBalance({ members, owners, partitionCount }: Ring): RingBalance {
  const counts = new Map(members.map(({ address }) => [address as number, 0]));
  for (const owner of owners) counts.set(owner, counts.get(owner)! + 1);
  const partitionCounts = [...counts.values()];
  const weightSum = members.reduce((sum, { weight }) => sum + weight, 0);
  let maxToMean = 0;
  for (const [index, { weight }] of members.entries()) {
    if (weight === 0) continue;
    const share = (partitionCount * weight) / weightSum;
    maxToMean = Math.max(maxToMean, partitionCounts[index]! / share);
  }
  return { partitionCounts, maxToMean };
}
