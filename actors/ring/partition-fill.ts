/**
 * Bootstraps the partitions that the next ring assigns to this node, before the node reports that
 * it is ready (Dynamo §4.9). Transfers copy the records. Afterward, anti-entropy compares each new
 * partition with all its other replica nodes, including the old ones.
 *
 * If a partition or its share of a zone shrinks, a majority of the remaining replicas can lack a write
 * that a majority of the old ones acknowledged. A node that gives up such a replica therefore runs
 * anti-entropy with the others before it reports that it is ready.
 *
 * A corrupt record cannot be copied, and its key would read as absent from this node. A partition
 * therefore blocks the ring change until its corrupt records are repaired, overwritten or deleted.
 * The same holds for gaps. They also block a shrinking partition, in which the nodes that have lost a
 * key could otherwise cease to be a majority.
 *
 * Invariant: when {@link PartitionFill.hasAll} returns true, this node has every write that was
 * acknowledged before all members began writing to both rings. Later writes were also sent to this
 * node.
 */
import type { ActorAddress, PartitionId } from '../../lib/core/base/address.ts';
import { allFactors } from '../../lib/core/config/replication.ts';
import type { MembershipView } from '../../lib/core/ring/membership.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { Transfers } from './transfer.ts';

interface PartitionFillOptions {
  readonly self: ActorAddress;
  readonly ring: Pick<RingView, 'current' | 'partitionsOf' | 'isNewOwner' | 'shrinksAt'>;
  readonly trees: Pick<RangeTrees, 'isComplete' | 'factorsOf'>;
  readonly metadata: Pick<
    PartitionMetadata,
    'requireSync' | 'markAssigned' | 'syncReason' | 'gaps'
  >;
  readonly transfers: Pick<Transfers, 'fill'>;
  /** The partitions in which anti-entropy last found corrupt data on another replica node. */
  readonly corruptOnPeers: ReadonlySet<PartitionId>;
}

export class PartitionFill {
  private readonly options: PartitionFillOptions;
  /** The view of the ring for which the partitions to fetch ({@link lacking}) were computed. */
  private view: MembershipView | null = null;
  private lacking: readonly PartitionId[] = [];
  /** The shrinking partitions whose remaining replica nodes may still lack this node's records. */
  private shrinking: readonly PartitionId[] = [];
  /**
   * True while rebalancing is paused. The node then starts fetching no new partition, and does not
   * report that it is ready for the next ring.
   */
  isPaused = false;

  constructor(options: PartitionFillOptions) {
    this.options = options;
  }

  /**
   * The new partitions in which the node may still be missing records, or `null` if it is not
   * bootstrapping for the current ring.
   */
  get partitions(): readonly PartitionId[] | null {
    return this.view === this.options.ring.current ? this.lacking : null;
  }

  /** The partitions that wait only for corrupt records or gaps. */
  get blocked(): PartitionId[] {
    const { metadata, corruptOnPeers } = this.options;
    if (this.partitions === null) return [];
    const incomplete = this.partitions.filter(
      (partition) => corruptOnPeers.has(partition) && !this.awaitsSync(partition),
    );
    return [
      ...incomplete,
      ...this.shrinking.filter((partition) => metadata.gaps.hasAny(partition)),
    ];
  }

  /** Stops waiting for the corrupt records of a {@link blocked} partition. The simulator uses this. */
  acceptLoss(partition: PartitionId): void {
    this.lacking = this.lacking.filter((other) => other !== partition);
  }

  /**
   * True if the node has all records that the next ring assigns to it. The first call starts the
   * transfers. Call this only once all members write to the replica nodes of both rings.
   */
  hasAll(): boolean {
    if (this.isPaused) return false;
    const { ring, metadata, transfers, corruptOnPeers, self } = this.options;
    if (this.view !== ring.current) {
      this.view = ring.current;
      const all = ring.partitionsOf(self);
      this.shrinking = all.filter((partition) => this.shrinks(partition));
      for (const partition of this.shrinking) metadata.requireSync(partition);
      this.lacking = all.filter((partition) => ring.isNewOwner(partition, self));
      metadata.markAssigned(this.lacking);
      transfers.fill(this.lacking);
    }
    this.lacking = this.lacking.filter(
      (partition) => this.awaitsSync(partition) || corruptOnPeers.has(partition),
    );
    // Only another comparison can show that the corruption is gone.
    for (const partition of this.lacking) {
      if (metadata.syncReason(partition) === null) metadata.requireSync(partition);
    }
    this.shrinking = this.shrinking.filter(
      (partition) => metadata.syncReason(partition) !== null || metadata.gaps.hasAny(partition),
    );
    return this.lacking.length === 0 && this.shrinking.length === 0;
  }

  /** True until the partition has been compared with all its other replica nodes. */
  private awaitsSync(partition: PartitionId): boolean {
    const reason = this.options.metadata.syncReason(partition);
    return reason === 'behind' || reason === 'assigned';
  }

  /** True if this node may store records of the partition that will have fewer replicas without it. */
  private shrinks(partition: PartitionId): boolean {
    const { ring, trees, self } = this.options;
    const factors = trees.isComplete(partition) ? trees.factorsOf(partition) : allFactors;
    return factors.some((n) => ring.shrinksAt(partition, n, self));
  }
}
