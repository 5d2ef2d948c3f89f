/**
 * Divides a ring into groups of partitions that have the same replica nodes. The partitions of a group
 * share their coordinators and quorums, so a scan reads them with one request.
 */
import { type ActorAddress, allPartitions, type PartitionId } from '../base/address.ts';
import type { Replication } from '../config/replication.ts';
import { PreferenceLists } from '../ring/preference-lists.ts';
import type { Ring } from '../ring/ring.ts';

export type PartitionGroup = readonly PartitionId[];

/** The maximum number of partitions in one scan request. */
const SCAN_PARTITION_COUNT_MAX = 256;

const cache = new WeakMap<Ring, Map<string, readonly PartitionGroup[]>>();

export function partitionGroups(
  ring: Ring,
  { n, local = false }: Pick<Replication, 'n' | 'local'>,
): readonly PartitionGroup[] {
  if (!cache.has(ring)) cache.set(ring, new Map());
  const known = cache.get(ring)!;
  const name = `${n} ${local}`;
  if (!known.has(name)) known.set(name, findGroups(ring, n, local));
  return known.get(name)!;
}

function findGroups(ring: Ring, n: number, isLocal: boolean): PartitionGroup[] {
  const lists = new PreferenceLists(ring);
  const groups = Map.groupBy(allPartitions(ring.partitionCount), (partition) => {
    const nodes = lists.of(partition, n);
    // The order of the nodes decides which zone serves a local quorum.
    return `${isLocal ? nodes : nodes.toSorted()}`;
  });
  const parts: PartitionGroup[] = [];
  for (const group of groups.values()) {
    while (group.length > 0) parts.push(group.splice(0, SCAN_PARTITION_COUNT_MAX));
  }
  return parts;
}

export function areSameNodes(a: readonly ActorAddress[], b: readonly ActorAddress[]): boolean {
  return a.length === b.length && a.every((node) => b.includes(node));
}
