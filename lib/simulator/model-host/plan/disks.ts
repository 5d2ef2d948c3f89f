/** Assigns the nodes of a plan to shared disks. */
import { DISK_PREFIX } from '../../../core/ring/disks.ts';
import type { Plan } from './plan.ts';

/**
 * In one of this many runs, the layout is uneven: every disk but the first starts with a single
 * node.
 */
const UNEVEN_RUNS = 5;

/** Returns true if the plan spreads its nodes over several shared disks. */
export function hasDisks({ disks = 0, nodes }: Plan): boolean {
  return disks >= 2 && nodes >= 2;
}

/**
 * Returns the rack name of a node's disk, or `null` if the plan has no shared disks. It also works
 * for nodes that join later.
 */
export function plannedDiskOf(plan: Plan, address: number): string | null {
  if (!hasDisks(plan)) return null;
  const { seed, nodes, disks = 0 } = plan;
  const isCrowded = seed % UNEVEN_RUNS === 0 && address >= disks && address < nodes;
  return `${DISK_PREFIX}${isCrowded ? 0 : address % disks}`;
}

/** Returns the `nodes` option for a plan's initial cluster, with each node's disk as its rack. */
export function nodesOnDisksOf(plan: Plan): { id: string; rack: string }[] {
  return Array.from({ length: plan.nodes }, (_, address) => ({
    id: address < 26 ? String.fromCharCode(97 + address) : `n${address}`,
    rack: plannedDiskOf(plan, address)!,
  }));
}
