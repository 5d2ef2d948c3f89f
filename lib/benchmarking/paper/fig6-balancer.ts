/**
 * The simulated load balancer of Figure 6 (Dynamo §6), which swaps partitions between nodes to even
 * out their load. Real clusters have no such balancer, because the experiment shows that load-aware
 * routing is more effective and copies no data.
 *
 * Invariants:
 * 1. After a swap, no node is busier than the busiest node was before.
 * 2. A swap does not bring two partitions of the same node closer together on the ring.
 */

import type { ActorAddress, PartitionId } from '../../core/base/address.ts';
import { countNear, type Ring } from '../../simulator/internal.ts';

/** The interval between two runs of the balancer. */
export const PLAN_MS = 30_000;

/** The balancer acts only if the busiest node has more than this many times the mean work. */
const WORK_RATIO_MAX = 1.15;
/**
 * The busiest node must also exceed the mean by this many standard deviations, so that random noise
 * causes no swaps.
 */
const DEVIATION_COUNT_MIN = 4;
/** A swap must reduce the work of the busiest node by at least this fraction of the mean. */
const RELIEF_MIN = 0.05;

/**
 * Chooses two partitions to swap, to relieve the busiest node. The best swap removes the most work
 * per copied record. Returns `null` if the load is balanced or no swap helps. All nodes must have
 * the same weight and no rack.
 * @param work For each partition, the work that it brings to its node (see `sumByOwner`).
 * @param sizes For each partition, the number of records that it brings to its node.
 */
export function planExchange(
  { owners, members, replicationFactor, partitionCount }: Ring,
  work: Float64Array,
  sizes: Float64Array,
): readonly [PartitionId, PartitionId] | null {
  const loads = new Float64Array(members.length);
  for (const [partition, owner] of owners.entries()) loads[owner]! += work[partition]!;
  const mean = work.reduce((sum, amount) => sum + amount, 0) / members.length;
  const load = Math.max(...loads);
  const busiest = loads.indexOf(load);
  const noise = DEVIATION_COUNT_MIN * Math.sqrt(mean);
  if (load <= Math.max(WORK_RATIO_MAX * mean, mean + noise)) return null;
  const distance = Math.min(replicationFactor, members.length, partitionCount);
  let best: readonly [PartitionId, PartitionId] | null = null;
  let bestGain = 0;
  for (const [a, owner] of owners.entries()) {
    if (owner !== busiest) continue;
    for (const [b, other] of owners.entries()) {
      const moved = work[a]! - work[b]!;
      if (moved <= 0) continue;
      const relief = load - Math.max(load - moved, loads[other]! + moved, mean);
      // The cost of a swap is the number of records that it copies, plus 1 for the ring change
      // itself, which is needed even if there is nothing to copy.
      const gain = relief / (1 + sizes[a]! + sizes[b]!);
      if (relief < RELIEF_MIN * mean || gain <= bestGain) continue;
      if (isCrowding(owners, a, b, distance)) continue;
      best = [a as PartitionId, b as PartitionId];
      bestGain = gain;
    }
  }
  return best;
}

/**
 * True if swapping partitions `a` and `b` would bring partitions of the same node closer together
 * on the ring.
 */
function isCrowding(owners: Uint16Array, a: number, b: number, distance: number): boolean {
  const countBoth = (all: Uint16Array) =>
    countNear(all, a, all[a]!, distance) + countNear(all, b, all[b]!, distance);
  const after = owners.slice();
  [after[a], after[b]] = [owners[b]!, owners[a]!];
  return countBoth(after) > countBoth(owners);
}

/**
 * Computes how much work, or how many records, each partition brings to the node that it is
 * assigned to. That node stores replicas of the partition and of the N - 1 partitions before it on
 * the ring, so each total covers all N.
 * @param amountOf Returns a node's work or record count for the keys of a partition.
 */
export function sumByOwner(
  { owners, partitionCount, replicationFactor }: Ring,
  amountOf: (owner: ActorAddress, partition: PartitionId) => number,
): Float64Array {
  const replicaCount = Math.min(replicationFactor, partitionCount);
  return Float64Array.from(owners, (owner, partition) => {
    let sum = 0;
    for (let step = 0; step < replicaCount; step++) {
      const copied = (partition - step + partitionCount) % partitionCount;
      sum += amountOf(owner as ActorAddress, copied as PartitionId);
    }
    return sum;
  });
}
