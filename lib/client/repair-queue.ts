/**
 * Groups the partitions of a repair into requests. A node compares all partitions of a request in one
 * pass over its store for each peer, so a request has the partitions with the same first replica node.
 *
 * Invariant: a partition that reached the wrong node because of its group gets a request of its own.
 */
import type { ActorAddress, PartitionId } from '../core/base/address.ts';
import type { ClientRepairResult } from './request.ts';

/** The maximum number of partitions in a request, which bounds the size of its reply. */
const PARTITION_COUNT_MAX = 256;

type Outcome = ClientRepairResult['outcomes'][number];

export class RepairQueue {
  /** The partitions of each request. {@link settle} may append more. */
  readonly groups: (readonly PartitionId[])[] = [];

  constructor(
    partitions: Iterable<PartitionId>,
    nodeOf: (partition: PartitionId) => ActorAddress | undefined,
  ) {
    for (const group of Map.groupBy(partitions, nodeOf).values()) {
      while (group.length > 0) this.groups.push(group.splice(0, PARTITION_COUNT_MAX));
    }
  }

  /**
   * Returns the outcome of each partition of a request, except those that are queued again.
   * @param outcomes The outcomes in the reply, or none if the request failed.
   */
  settle(group: readonly PartitionId[], outcomes: readonly Outcome[]): Map<PartitionId, Outcome> {
    const settled = new Map<PartitionId, Outcome>();
    for (const [index, partition] of group.entries()) {
      if (index > 0 && outcomes[index] === 'misrouted') this.groups.push([partition]);
      else settled.set(partition, outcomes[index] ?? 'partial');
    }
    return settled;
  }
}
