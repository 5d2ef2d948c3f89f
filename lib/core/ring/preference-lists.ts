/**
 * Preference lists: the nodes that are responsible for a partition, in order (Dynamo §4.3, §4.6).
 *
 * A list is built by walking the ring clockwise from the partition and taking each node once. The
 * first N nodes are the primaries (the replica nodes). The others are the fallback nodes, in the
 * order in which they are used. If nodes share racks, the walk takes one node of each rack before
 * it takes a second node of any rack, so that the primaries span as many racks as possible.
 *
 * Invariants:
 * 1. A list contains each node at most once and begins with the partition's owner.
 * 2. A shorter list is a prefix of a longer one.
 * 3. Lists are shared, and must not be modified. The primaries are not frozen, because every request
 *    reads them, and V8 reads frozen arrays more slowly.
 */

import {
  type ActorAddress,
  NODE_COUNT_MAX,
  nodeAddress,
  type PartitionId,
} from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { memoize } from '../base/memoize.ts';
import { isRule, quorumSize } from '../base/quorum-size.ts';
import type { Ring } from './ring.ts';

/**
 * Returns the first `count` distinct nodes clockwise from the partition, or fewer if fewer nodes
 * own partitions.
 *
 * It walks the ring on every call, whereas {@link PreferenceLists} caches the results.
 */
export function preferenceList(
  ring: Ring,
  partition: PartitionId,
  count: number,
): readonly ActorAddress[] {
  assert(partition >= 0 && partition < ring.partitionCount, 'partition');
  assert(count >= 0, 'length of a preference list');
  const { owners, partitionCount } = ring;
  const { rackOf, roundStarts, nodeCount } = rackLayoutOf(ring);
  const list: ActorAddress[] = [];
  while (list.length < Math.min(count, nodeCount)) list.push(nodeAddress(0));
  const nextIndexes = roundStarts.slice(0, list.length);
  isTaken.fill(0, 0, rackOf.length);
  takenCounts.fill(0, 0, rackOf.length);
  for (let step = 0, missingCount = list.length; missingCount > 0; step++) {
    const node = owners[(partition + step) % partitionCount] as ActorAddress;
    if (isTaken[node] === 1) continue;
    isTaken[node] = 1;
    const round = takenCounts[rackOf[node]!]!++;
    if (round >= nextIndexes.length || nextIndexes[round]! >= list.length) continue;
    list[nextIndexes[round]!++] = node;
    missingCount--;
  }
  return list;
}

/** The scratch space of a walk: the nodes that it has passed, and their number in each rack. */
const isTaken = new Uint8Array(NODE_COUNT_MAX);
const takenCounts = new Uint16Array(NODE_COUNT_MAX);

/**
 * A list consists of rounds: the nearest node of each rack, then the second nearest of each, and so on.
 * The rounds start at the same indexes in all lists of a ring, so a walk knows the final index of each
 * node that it passes, and can stop early. A rack is identified by the address of its first node.
 */
const rackLayoutOf = memoize(({ members, owners }: Ring) => {
  const owning = new Set(owners);
  const rackOf = new Uint16Array(members.at(-1)!.address + 1);
  const roundSizes: number[] = [];
  const racks = Map.groupBy(
    members.filter(({ address }) => owning.has(address)),
    ({ address, rack }) => rack ?? address,
  );
  for (const nodes of racks.values()) {
    for (const [round, { address }] of nodes.entries()) {
      rackOf[address] = nodes[0]!.address;
      roundSizes[round] = (roundSizes[round] ?? 0) + 1;
    }
  }
  const roundStarts = [0];
  for (const size of roundSizes) roundStarts.push(roundStarts.at(-1)! + size);
  assert(roundStarts.at(-1) === owning.size, 'every owner is a member');
  return { rackOf, roundStarts, nodeCount: owning.size };
});

/** The maximum number of primaries that {@link PreferenceLists} supports. */
export const PRIMARY_COUNT_MAX = 16;

function isPrimaryCount(n: number): boolean {
  return Number.isInteger(n) && n >= 1 && n <= PRIMARY_COUNT_MAX;
}

/**
 * The maximum total number of addresses in cached fallback lists. The cache is cleared when it
 * would exceed this limit.
 */
const FALLBACK_ADDRESS_COUNT_MAX = 1 << 20;

/**
 * The preference lists of a ring, which give each partition's replica nodes and fallback nodes in
 * order. Each list is computed on first use.
 */
export class PreferenceLists {
  readonly ring: Ring;
  /** The cached lists of primaries, indexed by N and then by partition. */
  private readonly primaries: (readonly ActorAddress[] | null)[][] = [];
  /**
   * The cached results of {@link fallbacks} by partition and N. A map is used because few are ever
   * needed.
   */
  private readonly fallbackLists = new Map<number, readonly ActorAddress[]>();
  private fallbackAddressCount = 0;
  private readonly racks: ReadonlyMap<ActorAddress, string | null>;
  private partitionsByNode: PartitionId[][] | null = null;

  constructor(ring: Ring) {
    this.ring = ring;
    this.racks = new Map(ring.members.map(({ address, rack }) => [address, rack]));
    for (let n = 0; n <= PRIMARY_COUNT_MAX; n++) this.primaries.push([]);
  }

  /**
   * Returns the primaries of a partition: the first `n` nodes of its preference list, or all if
   * there are fewer.
   *
   * @param n The replication factor, from 1 to {@link PRIMARY_COUNT_MAX}.
   */
  of(partition: PartitionId, n: number): readonly ActorAddress[] {
    return this.primaries[n]?.[partition] ?? this.walkPrimaries(partition, n);
  }

  /** For internal use. Returns the partitions of which a node is a primary at any N, in order. */
  partitionsOf(node: ActorAddress): readonly PartitionId[] {
    if (this.partitionsByNode === null) {
      this.partitionsByNode = [];
      for (let partition = 0 as PartitionId; partition < this.ring.partitionCount; partition++) {
        for (const primary of this.of(partition, PRIMARY_COUNT_MAX)) {
          this.partitionsByNode[primary] ??= [];
          this.partitionsByNode[primary]!.push(partition);
        }
      }
    }
    return this.partitionsByNode[node] ?? [];
  }

  /** Returns the primaries of a partition that are in one rack or zone. */
  inRack(partition: PartitionId, n: number, rack: string | null): readonly ActorAddress[] {
    return this.of(partition, n).filter((node) => this.rackOf(node) === rack);
  }

  /** For internal use. Returns the primaries that count toward a quorum: all, or those in `zone`. */
  voters(partition: PartitionId, n: number, zone: string | null): readonly ActorAddress[] {
    return zone === null ? this.of(partition, n) : this.inRack(partition, n, zone);
  }

  /** For internal use. Returns the size of a quorum among the {@link voters} of this ring. */
  sizeOf(quorum: number, partition: PartitionId, n: number, zone: string | null): number {
    return isRule(quorum) ? quorumSize(quorum, this.voters(partition, n, zone).length) : quorum;
  }

  /** Returns the rack or zone of a node, or `null` if it has none or is not a member. */
  rackOf(node: ActorAddress): string | null {
    return this.racks.get(node) ?? null;
  }

  private walkPrimaries(partition: PartitionId, n: number): readonly ActorAddress[] {
    assert(isPrimaryCount(n), 'number of primaries');
    const list = preferenceList(this.ring, partition, n);
    const lists = this.primaries[n]!;
    if (lists.length === 0) {
      for (let index = 0; index < this.ring.partitionCount; index++) lists.push(null);
    }
    lists[partition] = list;
    return list;
  }

  /**
   * Returns the fallback nodes of a partition, which are the nodes after the first `n` in its
   * preference list.
   */
  fallbacks(partition: PartitionId, n: number): readonly ActorAddress[] {
    assert(isPrimaryCount(n), 'number of primaries');
    const id = partition * (PRIMARY_COUNT_MAX + 1) + n;
    return this.fallbackLists.get(id) ?? this.walkFallbacks(partition, n, id);
  }

  private walkFallbacks(partition: PartitionId, n: number, id: number): readonly ActorAddress[] {
    const all = preferenceList(this.ring, partition, this.ring.members.length);
    const list = Object.freeze(all.slice(n));
    if (this.fallbackAddressCount + list.length > FALLBACK_ADDRESS_COUNT_MAX) {
      this.fallbackLists.clear();
      this.fallbackAddressCount = 0;
    }
    this.fallbackLists.set(id, list);
    this.fallbackAddressCount += list.length;
    return list;
  }
}
