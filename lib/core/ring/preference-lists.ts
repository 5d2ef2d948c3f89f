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
 * 3. Lists are frozen and shared.
 */

import { type ActorAddress, nodeAddress, type PartitionId } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import type { Ring } from './ring.ts';

/**
 * The first `count` distinct nodes clockwise from the partition. Fewer if fewer own anything.
 *
 * This walks the ring each time. {@link PreferenceLists} remembers the lists.
 */
export function preferenceList(
  ring: Ring,
  partition: PartitionId,
  count: number,
): readonly ActorAddress[] {
  assert(partition >= 0 && partition < ring.partitionCount, 'partition');
  assert(count >= 0, 'length of a preference list');
  const hasRacks = ring.members.some(({ rack }) => rack !== null);
  const list = hasRacks ? byRacks(ring, partition) : walk(ring, partition, count);
  return Object.freeze(list.slice(0, count));
}

/** At most `count` distinct nodes, in the order in which their partitions follow. */
function walk(ring: Ring, partition: PartitionId, count: number): ActorAddress[] {
  const { owners, partitionCount, members } = ring;
  const nodes = new Set<ActorAddress>();
  const nodeCountMax = Math.min(count, members.length);
  for (let step = 0; step < partitionCount && nodes.size < nodeCountMax; step++) {
    nodes.add(nodeAddress(owners[(partition + step) % partitionCount]!));
  }
  return [...nodes];
}

/** All nodes: first the nearest of each rack, then the second one of each, and so on. */
function byRacks(ring: Ring, partition: PartitionId): ActorAddress[] {
  const rackOf = new Map(ring.members.map(({ address, rack }) => [address, rack ?? address]));
  const seen = new Map<string | number, number>();
  const rounds: ActorAddress[][] = [];
  for (const node of walk(ring, partition, ring.members.length)) {
    const rack = rackOf.get(node)!;
    const round = seen.get(rack) ?? 0;
    seen.set(rack, round + 1);
    rounds[round] ??= [];
    rounds[round].push(node);
  }
  return rounds.flat();
}

/** Primaries that {@link PreferenceLists} can be asked for. */
export const PRIMARY_COUNT_MAX = 16;

function isPrimaryCount(n: number): boolean {
  return Number.isInteger(n) && n >= 1 && n <= PRIMARY_COUNT_MAX;
}

/**
 * Addresses in remembered fallback lists. When there are more, all are forgotten and computed again
 * as needed.
 */
const FALLBACK_ADDRESS_COUNT_MAX = 1 << 20;

/**
 * The preference lists of a ring, which give each partition's replica nodes and fallback nodes in
 * order. Each list is computed on first use.
 */
export class PreferenceLists {
  readonly ring: Ring;
  /** Lists by N, then by partition. */
  private readonly primaries: (readonly ActorAddress[] | null)[][] = [];
  /** The results of {@link fallbacks} for each partition and N. It is a map, because few are ever asked for. */
  private readonly fallbackLists = new Map<number, readonly ActorAddress[]>();
  private fallbackAddressCount = 0;

  constructor(ring: Ring) {
    this.ring = ring;
    for (let n = 0; n <= PRIMARY_COUNT_MAX; n++) this.primaries.push([]);
  }

  /**
   * The primaries of a partition: its first `n` nodes, or as many as there are. @param n From 1 to
   * {@link PRIMARY_COUNT_MAX}.
   */
  of(partition: PartitionId, n: number): readonly ActorAddress[] {
    return this.primaries[n]?.[partition] ?? this.walkPrimaries(partition, n);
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
   * The nodes that stand in for the primaries, in the order of the walk: all that are not among the
   * first `n`.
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
