/** Sizes the stores that are opened without a cluster, such as by `ringlet inspect` or a follower. */
import { planMemory } from '../../../lib/core/config/memory-plan.ts';
import type { NodeStoreOptions } from './node-store.ts';

/** A single store does not take the entire pool, because a cluster may run in the same container. */
const SHARE_COUNT_MIN = 5;

/**
 * Returns the options that give a store its share of the default memory budget.
 *
 * @param openCount The number of stores that are open at the same time.
 */
export function offlineMemory(
  openCount: number,
): Pick<NodeStoreOptions, 'limits' | 'memory' | 'nodeCount'> {
  const nodeCount = Math.max(openCount, SHARE_COUNT_MIN);
  const { memory, limits } = planMemory(
    {},
    { nodeCount, threadCount: 1 },
    process.constrainedMemory(),
  );
  return { memory, limits, nodeCount: () => nodeCount };
}
