/** Which nodes of a plan share a disk. */
import { DISK_PREFIX } from '../../core/ring/disks.ts';
import type { Plan } from './plan.ts';

/** In one run of this many, all disks but the first begin with a single node. */
const UNEVEN_RUNS = 5;

/** True if the nodes of a plan are on several disks. */
export function hasDisks({ disks = 0, nodes }: Plan): boolean {
  return disks >= 2 && nodes >= 2;
}

/** The rack of the node with this address, also of one that joins later; `null` without disks. */
export function plannedDiskOf(plan: Plan, address: number): string | null {
  if (!hasDisks(plan)) return null;
  const { seed, nodes, disks = 0 } = plan;
  const isCrowded = seed % UNEVEN_RUNS === 0 && address >= disks && address < nodes;
  return `${DISK_PREFIX}${isCrowded ? 0 : address % disks}`;
}

/** The nodes with which a plan's cluster is founded, as its options name them. */
export function nodesOnDisksOf(plan: Plan): { id: string; rack: string }[] {
  return Array.from({ length: plan.nodes }, (_, address) => ({
    id: address < 26 ? String.fromCharCode(97 + address) : `n${address}`,
    rack: plannedDiskOf(plan, address)!,
  }));
}
