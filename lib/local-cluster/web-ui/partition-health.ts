/** Classifies the partitions of the ring by their available replicas, for the web UI and `status`. */
import { indexSides, type Sides } from './topology.ts';

/** The health levels of a partition, from best to worst, with their labels. */
export const partitionLabels = {
  healthy: 'healthy',
  degraded: 'degraded',
  'no-majority': 'without a majority',
  offline: 'offline',
} as const;

export type PartitionHealth = keyof typeof partitionLabels;

export const partitionLevels = Object.keys(partitionLabels) as readonly PartitionHealth[];

interface Placement {
  readonly owners: readonly (readonly string[])[];
  readonly nodes: readonly { readonly id: string; readonly state: string }[];
  readonly sides: Sides;
}

/** Returns the partitions at each level, in ascending order. */
export function partitionsByHealth(placement: Placement): Record<PartitionHealth, number[]> {
  const partitions: Record<PartitionHealth, number[]> = {
    healthy: [],
    degraded: [],
    'no-majority': [],
    offline: [],
  };
  for (const [partition, count] of availableCountsOf(placement).entries())
    partitions[healthOf(count, placement.owners[partition]!.length)].push(partition);
  return partitions;
}

/**
 * Returns, for each partition, the size of the largest group of its replica nodes that are running and on the
 * same side of any network partition.
 */
export function availableCountsOf({ owners, nodes, sides }: Placement): number[] {
  const running = new Set(nodes.filter(({ state }) => state === 'running').map(({ id }) => id));
  const sideOf = indexSides(sides);
  return owners.map((ids) => {
    const found = ids.filter((id) => running.has(id)).map((id) => sideOf.get(id));
    return Math.max(0, ...found.map((side) => found.filter((other) => other === side).length));
  });
}

function healthOf(availableCount: number, replicaCount: number): PartitionHealth {
  if (availableCount === 0) return 'offline';
  if (availableCount === replicaCount) return 'healthy';
  return availableCount > replicaCount / 2 ? 'degraded' : 'no-majority';
}
