/**
 * Fills the partitions that the next ring gives to this node, before the node says that it is ready
 * (Dynamo §4.9). Transfers copy the records. Each new partition is also owed a comparison with its
 * other owners, the old ones among them, which anti-entropy makes once the partition is filled.
 *
 * Invariant: when {@link PartitionFill.hasAll} is true, this node has every write that was
 * acknowledged before all members wrote to the owners of both rings. Later writes were sent to this
 * node too.
 */
import type { ActorAddress, PartitionId } from '../../lib/core/base/address.ts';
import type { MembershipView } from '../../lib/core/ring/membership.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { Transfers } from './transfer.ts';

interface PartitionFillOptions {
  readonly self: ActorAddress;
  readonly partitionCount: number;
  readonly ring: Pick<RingView, 'present' | 'isNewOwner'>;
  readonly metadata: Pick<PartitionMetadata, 'requireSyncOfNew' | 'syncReason'>;
  readonly transfers: Pick<Transfers, 'fill'>;
}

export class PartitionFill {
  private readonly options: PartitionFillOptions;
  /** The view of the ring that {@link lacking} belongs to. */
  private view: MembershipView | null = null;
  private lacking: readonly PartitionId[] = [];
  /** While this is set, no new partition is begun and the node does not become ready. */
  isPaused = false;

  constructor(options: PartitionFillOptions) {
    this.options = options;
  }

  /**
   * New partitions of which the node may still lack something; `null` if no ring change gives it
   * any now.
   */
  get partitions(): readonly PartitionId[] | null {
    return this.view === this.options.ring.present ? this.lacking : null;
  }

  /**
   * True if the node has all that the next ring gives it. Call this only when all members write to
   * the owners of both rings.
   */
  hasAll(): boolean {
    if (this.isPaused) return false;
    const { ring, metadata, transfers, partitionCount, self } = this.options;
    if (this.view !== ring.present) {
      this.view = ring.present;
      this.lacking = Array.from(
        { length: partitionCount },
        (_, index) => index as PartitionId,
      ).filter((partition) => ring.isNewOwner(partition, self));
      metadata.requireSyncOfNew(this.lacking);
      transfers.fill(this.lacking);
    }
    this.lacking = this.lacking.filter((partition) => metadata.syncReason(partition) === 'behind');
    return this.lacking.length === 0;
  }
}
