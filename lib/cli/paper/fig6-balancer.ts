/**
 * Exchanges of partitions between nodes, which even out how busy the nodes of figure 6 are (Dynamo
 * §6). Clusters do not exchange partitions: the figure shows that choosing nodes by their load does
 * more, and copies nothing.
 *
 * Invariants:
 * 1. After an exchange no node is busier than the busiest was before.
 * 2. An exchange brings no two partitions of an owner nearer to each other.
 */

import type { ActorAddress, PartitionId } from '../../core/base/address.ts';
import { countNear, type Ring } from '../../sim/internal.ts';

/** The time from one plan to the next. */
export const PLAN_MS = 30_000;

/** The busiest node gets help only if its work is more than this many times the mean. */
const WORK_RATIO_MAX = 1.15;
/** Its work must also be above the mean by this many standard deviations, so that chance alone moves nothing. */
const DEVIATION_COUNT_MIN = 4;
/** An exchange must take at least this part of the mean from the busiest node. */
const RELIEF_MIN = 0.05;

/**
 * The exchange that takes most from the busiest node for the records that it copies; `null` if all
 * nodes are about equally busy. All nodes have the same weight and no racks.
 *
 * @param work For each partition, what its owner did because it owns it: see {@link sumByOwner}.
 * @param sizes For each partition, the records that its owner has because it owns it.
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
      // A change of the ring costs something even if there is nothing to copy.
      const gain = relief / (1 + sizes[a]! + sizes[b]!);
      if (relief < RELIEF_MIN * mean || gain <= bestGain) continue;
      if (isCrowding(owners, a, b, distance)) continue;
      best = [a as PartitionId, b as PartitionId];
      bestGain = gain;
    }
  }
  return best;
}

/** True if the exchange would bring partitions of one owner nearer to each other. */
function isCrowding(owners: Uint16Array, a: number, b: number, distance: number): boolean {
  const countBoth = (all: Uint16Array) =>
    countNear(all, a, all[a]!, distance) + countNear(all, b, all[b]!, distance);
  const after = owners.slice();
  [after[a], after[b]] = [owners[b]!, owners[a]!];
  return countBoth(after) > countBoth(owners);
}

/**
 * For each partition, what its owner does, or has, because it owns it. The owner has copies of that
 * partition and of the N - 1 before it, whose preference lists reach it there.
 *
 * @param amountOf What a node did for the keys of a partition, or has of them.
 */
export function sumByOwner(
  { owners, partitionCount, replicationFactor }: Ring,
  amountOf: (owner: ActorAddress, partition: PartitionId) => number,
): Float64Array {
  const copyCount = Math.min(replicationFactor, partitionCount);
  return Float64Array.from(owners, (owner, partition) => {
    let sum = 0;
    for (let step = 0; step < copyCount; step++) {
      const copied = (partition - step + partitionCount) % partitionCount;
      sum += amountOf(owner as ActorAddress, copied as PartitionId);
    }
    return sum;
  });
}
