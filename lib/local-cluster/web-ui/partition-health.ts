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

/**
 * Returns the partitions at each level, in ascending order. The level depends on the largest group of
 * a partition's replica nodes that are running and on the same side of any network partition.
 */
export function partitionsByHealth({
  owners,
  nodes,
  sides,
}: Placement): Record<PartitionHealth, number[]> {
  const running = new Set(nodes.filter(({ state }) => state === 'running').map(({ id }) => id));
  const sideOf = indexSides(sides);
  const partitions: Record<PartitionHealth, number[]> = {
    healthy: [],
    degraded: [],
    'no-majority': [],
    offline: [],
  };
  for (const [partition, ids] of owners.entries()) {
    const found = ids.filter((id) => running.has(id)).map((id) => sideOf.get(id));
    const counts = found.map((side) => found.filter((other) => other === side).length);
    partitions[healthOf(Math.max(0, ...counts), ids.length)].push(partition);
  }
  return partitions;
}

function healthOf(availableCount: number, replicaCount: number): PartitionHealth {
  if (availableCount === 0) return 'offline';
  if (availableCount === replicaCount) return 'healthy';
  return availableCount > replicaCount / 2 ? 'degraded' : 'no-majority';
}
