/**
 * Determines which partitions may have lost acknowledged writes in node outages. The write tracker
 * reports them to its observers (`write-tracker.ts`).
 *
 * Any node that goes down may return without its data. An acknowledged write is on a majority, so
 * it is safe until a majority of its replica nodes have gone down, together or one after another.
 */
import type { Client } from '../../../client/client.ts';
import type { PartitionId } from '../../../core/base/address.ts';
import { MAJORITY, quorumSize } from '../../../core/base/quorum-size.ts';
import { RingDisks } from '../../../core/ring/disks.ts';
import { PreferenceLists } from '../../../core/ring/preference-lists.ts';

export type PartitionFilter = (partition: PartitionId) => boolean;

export class OutageTracker {
  private readonly client: Pick<Client, 'ring' | 'outageCount' | 'lastOutageOf'>;
  private readonly replicationFactor: number;
  /** The outages up to this number have been reported as a loss in every partition. */
  private ignoredCount = 0;
  /** The number of outages and the ring epoch at the last check. */
  private checkedCount: number;
  private ringEpoch: number;

  constructor(client: OutageTracker['client'], replicationFactor: number) {
    this.client = client;
    this.replicationFactor = replicationFactor;
    this.checkedCount = client.outageCount;
    this.ringEpoch = client.ring.epoch;
  }

  /**
   * Returns a filter for the partitions that may have lost writes since the last call, or `null` if
   * there are none.
   */
  takePartitionsAtRisk(): PartitionFilter | null {
    const { outageCount, ring } = this.client;
    const { checkedCount, ringEpoch } = this;
    this.checkedCount = outageCount;
    this.ringEpoch = ring.epoch;
    if (ring.epoch !== ringEpoch && outageCount > this.ignoredCount) {
      // The new ring does not show which partitions the failed nodes replicated.
      this.ignoredCount = outageCount;
      return everyPartition;
    }
    return outageCount === checkedCount ? null : this.atRiskSince(checkedCount);
  }

  private atRiskSince(checkedCount: number): PartitionFilter {
    const { client, ignoredCount, replicationFactor } = this;
    const lists = new PreferenceLists(client.ring);
    // While a failed disk is excluded from quorums, a write may have only one replica.
    const hasSeveralDisks = RingDisks.of(client.ring.members) !== null;
    const isAtRisk = (partition: PartitionId): boolean => {
      const outages = lists
        .of(partition, replicationFactor)
        .map((node) => client.lastOutageOf(node));
      if (outages.every((outage) => outage <= checkedCount)) return false;
      const failedCount = outages.filter((outage) => outage > ignoredCount).length;
      return hasSeveralDisks || failedCount >= quorumSize(MAJORITY, outages.length);
    };
    const results: boolean[] = [];
    return (partition) => (results[partition] ??= isAtRisk(partition));
  }
}

export function everyPartition(): boolean {
  return true;
}
