/**
 * Sizes the first slices of a coordinated count. They are small and concurrent, so a small map takes one round
 * trip, and a node learns which groups of partitions it can read together.
 */
import type { PartitionGroup } from '../../../core/scan/partition-groups.ts';

export const FIRST_PARALLEL_COUNT = 64;

/** The number of keys in all first slices together. Each passes the rows of the other groups. */
const KEY_COUNT = 1024;

export function firstSliceLength({ length }: PartitionGroup, partitionCount: number): number {
  // A limit of 1 would mark the request as a lookup, which leaves no summary.
  return 1 + Math.ceil((KEY_COUNT * length) / partitionCount);
}
