/**
 * The consistent hashing ring. The hash space is divided into Q equal partitions, each of which is
 * owned by one member (Dynamo §4.2, §6.2 strategy 3).
 *
 * Invariants:
 * 1. A ring is immutable. A new placement is a new ring with a higher epoch.
 * 2. Every 64-bit hash belongs to exactly one partition, which is given by the top bits of its high
 *    half.
 */
import { type ActorAddress, nodeAddress, type PartitionId } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { type HashSeed, hashKeyHigh } from '../base/hash.ts';
import { firstIndexOf } from '../base/search.ts';
import { PARTITION_COUNT_MAX, placePartitions } from './placement.ts';

/** A node's entry in the ring. */
export interface RingMember {
  readonly address: ActorAddress;
  /** The node ID that the application assigned. */
  readonly id: string;
  /**
   * The node's share of the partitions relative to other nodes. A leaving node has weight 0 and
   * owns none.
   */
  readonly weight: number;
  /**
   * The node's failure domain, or `null` if it is its own rack. The replicas of a record are placed
   * in distinct racks (Dynamo §4.6).
   */
  readonly rack: string | null;
}

/**
 * The cluster's members and the assignment of partitions to them. It is plain data that can be sent
 * to another thread.
 */
export interface Ring {
  /** The version of the ring, which starts at 1 and increases with each change. */
  readonly epoch: number;
  /** The number of partitions (Q), which is a power of two. */
  readonly partitionCount: number;
  /**
   * The replication factor (N). Placement tries to put any N consecutive partitions on distinct
   * nodes.
   */
  readonly replicationFactor: number;
  readonly hashSeed: HashSeed;
  /** The members, sorted by address. */
  readonly members: readonly RingMember[];
  /** The address of the node that owns each partition. */
  readonly owners: Uint16Array;
}

type RingOptions = Omit<Ring, 'epoch' | 'owners'>;

/** Creates the members of a new cluster. Each node's address is its index in the array. */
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

/** Finds a member in an array that is sorted by address. */
export function memberAt(
  members: readonly RingMember[],
  address: ActorAddress,
): RingMember | undefined {
  const member = members[firstIndexOf(members, (other) => other.address >= address)];
  return member?.address === address ? member : undefined;
}

/** Creates the first ring of a new cluster. */
export function createRing(options: RingOptions): Ring {
  const { partitionCount } = options;
  assert(partitionCount >= 2 && partitionCount <= PARTITION_COUNT_MAX, 'number of partitions');
  assert((partitionCount & (partitionCount - 1)) === 0, 'number of partitions is a power of two');
  return placeMembers({ ...options, epoch: 1 });
}

/**
 * Returns the next ring for changed members or weights, moving close to the minimum number of
 * partitions.
 */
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

/** Returns the partition for the high half of a key's hash, which is its top log2(Q) bits. */
export function partitionOfHash(ring: Ring, hashHigh: number): PartitionId {
  return (hashHigh >>> (Math.clz32(ring.partitionCount) + 1)) as PartitionId;
}

/** Returns the partition of a key, given as a binary string. It is called once per request. */
export function partitionOf(ring: Ring, key: string): PartitionId {
  return partitionOfHash(ring, hashKeyHigh(key, ring.hashSeed));
}

interface RingBalance {
  /** The number of partitions of each member, in the order of the members. */
  readonly partitionCounts: readonly number[];
  /**
   * The largest ratio of a node's partition count to its fair share by weight. A perfect balance is
   * 1.
   */
  readonly maxToMean: number;
}

/**
 * Measures how evenly a ring's partitions are distributed. With equal weights, `maxToMean` is the
 * largest partition count divided by the mean.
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
