/**
 * The fault model, which defines the combinations of faults under which all guarantees must still
 * hold. Fault injectors consult it before they destroy data, and record what they destroyed.
 *
 * For example, with W = 2, every acknowledged write is on at least two nodes. If one node's disk is
 * wiped, one replica remains. No other disk may therefore be wiped until that node has been
 * repaired.
 *
 * - **Non-destructive faults** affect links, clocks, speed and processes. Any number of them may
 *   overlap, for any duration. The same applies to full disks, I/O errors, failed fsyncs and, with
 *   durability `full`, power losses, because these lose only unacknowledged writes.
 * - **A degraded replica** may be missing a record that its node acknowledged, because the store
 *   was wiped, rolled back, quarantined or corrupted. Between two repairs, at most DW - 1 nodes may
 *   be degraded. One fsynced replica of each acknowledged write then survives (I1, I2), even after
 *   a power loss. With DW = 1, no node may be degraded. If buckets or requests differ in DW, the
 *   smallest applies.
 * - **The nodes that count** toward this limit are the replica nodes of a partition, if all
 *   requests are strict. Otherwise, any node may hold one of the W replicas as a hint, so all nodes
 *   count, and a corrupt hint is a degraded replica too. If the ring changes, any node may come to
 *   hold any replica. A member that is forcibly removed loses all of its replicas.
 * - **Scattered loss** destroys different keys on several nodes, and counts as one degraded replica.
 * - **A power loss** can discard replicas that were acknowledged before their fsync, which DW < W
 *   permits. For reads, all replicas then count as degraded until the next repair.
 * - **On shared disks**, a node may be degraded only while the host considers its disk safe to
 *   lose. The whole disk may then be lost, regardless of DW, if every key has a replica node on
 *   every disk and no other disk is degraded. Nothing else may be degraded afterward until the next
 *   repair.
 * - **Reads** from a degraded replica can miss writes that it acknowledged. No read of that
 *   partition is therefore guaranteed to see all acknowledged writes (I8) until the repair. This
 *   includes a corrupt record, which may be replaced with an older version.
 * - **A repair** is complete when the replicas of all keys are identical and no hint remains. No
 *   replica counts as degraded afterward.
 * - **Not modeled** is an old store that is restored together with its high-water mark. A running
 *   peer that has seen later commits can tell the node about its loss. If all stores are restored
 *   at once, no node can detect it.
 * - **Exceeding the model**: some plans degrade more replicas than W tolerates. A write that reached a
 *   majority must still not vanish without an error, until the administrator accepts a loss. Removing
 *   a member and losing power without durability `full` count as accepting one. The checks of maps are
 *   then waived until the recovery has finished. For buckets, I1, I2 and I8 are waived in the affected
 *   partitions for the rest of the run, and with smaller or sloppy quorums as soon as the model is
 *   exceeded. I3, I5, I6, I13, I14 and I18 are never waived.
 */
import type { ActorAddress, PartitionId } from '../../../core/base/address.ts';
import type { FaultKind, Plan } from '../plan/plan.ts';

/**
 * How much acknowledged data a fault can destroy: nothing, one record, any data of one node
 * (`copy`), or data of every node (`all copies`).
 */
type Damage = 'none' | 'record' | 'copy' | 'all copies';

export function damageOf(kind: FaultKind, durability: Plan['durability']): Damage {
  switch (kind) {
    case 'wipe':
    case 'restore':
    case 'rot-journal':
    case 'rot-meta':
    case 'remove':
    case 'salvage':
      return 'copy';
    case 'rot-record':
    case 'rot-hint':
      return 'record';
    case 'power-loss':
      return durability === 'full' ? 'none' : 'all copies';
    default:
      return 'none';
  }
}

/** Describes where and how durably the records of a partition are replicated. */
export interface PartitionReplicas {
  /** The nodes that may hold one of a write's W replicas, or `null` if any node may. */
  readonly holders: readonly ActorAddress[] | null;
  /** The smallest durable write quorum (DW) of any write to the partition. */
  readonly syncedCountMin: number;
  /** True if replicas that are not fsynced yet can count toward a write quorum (DW < W). */
  readonly countsUnsynced: boolean;
  /** True if every write is fsynced on a majority of the default replica nodes. @default false */
  readonly isOnMajority?: boolean;
}

export interface FaultModelOptions {
  readonly isWithinModel: boolean;
  /** The partitions that the workload writes to. */
  readonly partitions: ReadonlyMap<PartitionId, PartitionReplicas>;
  /**
   * Called, at most once per partition, when its writes may be lost without an error. More of its
   * replicas must have lost data than its quorums tolerate. If its writes are on a majority, a loss
   * must also have been accepted.
   */
  readonly onModelExceeded: (partition: PartitionId) => void;
  /** Called when a power loss may have rolled back all nodes past a round of tombstone garbage collection. */
  readonly onRollback?: (() => void) | undefined;
  /**
   * Returns false while the node's disk may hold the sole replica of an acknowledged write.
   * @default always true
   */
  readonly isDiskRedundant?: (node: ActorAddress) => boolean;
  /** True if every key has a replica node on every disk. @default false */
  readonly isOnAllDisks?: boolean;
}

/** Stands for the nodes of a scattered loss, which together have lost one replica of each key. */
const SCATTERED = -1 as ActorAddress;

interface PartitionState extends PartitionReplicas {
  /** The nodes that may have lost data of this partition since the last repair. */
  readonly degraded: Set<ActorAddress>;
  /** The nodes that have been degraded at any time of the run. */
  readonly everDegraded: Set<ActorAddress>;
  isModelExceeded: boolean;
  isWaived: boolean;
  /**
   * True if a power loss since the last repair may have discarded acknowledged replicas that were
   * not fsynced.
   */
  hasLostUnsynced: boolean;
}

export class FaultModel {
  private readonly options: FaultModelOptions;
  private readonly partitions = new Map<PartitionId, PartitionState>();
  /** True if a whole shared disk has lost its data since the last repair. */
  private hasLostDisk = false;
  /** True from the acceptance of a loss until {@link recordRecovery}. */
  needsRecovery = false;

  constructor(options: FaultModelOptions) {
    this.options = options;
    for (const [partition, copies] of options.partitions) {
      this.partitions.set(partition, {
        ...copies,
        degraded: new Set(),
        everDegraded: new Set(),
        isModelExceeded: false,
        isWaived: false,
        hasLostUnsynced: false,
      });
    }
  }

  /** Returns true if a fault may destroy data on this node's disk now. */
  mayDegrade(node: ActorAddress): boolean {
    if (!this.options.isWithinModel) return true;
    if (!this.isDiskRedundant(node)) return false;
    for (const state of this.partitions.values()) {
      if (isHolder(state, node) && !hasRoom(state, node)) return false;
    }
    return true;
  }

  private isDiskRedundant(node: ActorAddress): boolean {
    return !this.hasLostDisk && (this.options.isDiskRedundant?.(node) ?? true);
  }

  /**
   * Returns true if these nodes, which are all nodes of one disk, may lose all of their data. The
   * host must also consider the disk safe to lose.
   */
  mayLoseDisk(nodes: readonly ActorAddress[]): boolean {
    const degraded = [...this.partitions.values()].flatMap((state) => [...state.degraded]);
    return this.options.isOnAllDisks === true && degraded.every((node) => nodes.includes(node));
  }

  recordDiskLoss(nodes: readonly ActorAddress[]): void {
    this.hasLostDisk = true;
    for (const { degraded } of this.partitions.values())
      for (const node of nodes) degraded.add(node);
  }

  /** True if a fault may destroy data on all nodes at once. */
  get mayDegradeAll(): boolean {
    return !this.options.isWithinModel;
  }

  /** Records that a fault may have destroyed a node's records in any partition. */
  recordDegraded(node: ActorAddress): void {
    for (const partition of this.partitions.keys()) this.recordCorruption(node, partition);
  }

  /** True if several nodes may lose different keys now. */
  get mayScatterLoss(): boolean {
    if (this.options.isDiskRedundant !== undefined) return false;
    return [...this.partitions.values()].every(
      (state) => state.degraded.size === 0 && hasRoom(state, SCATTERED),
    );
  }

  recordScatteredLoss(): void {
    this.recordDegraded(SCATTERED);
  }

  /** False if the faults cannot have destroyed a majority of the replicas of any key in a partition. */
  mayHaveLostMajority(partition: PartitionId): boolean {
    const state = this.partitions.get(partition);
    return (
      state === undefined ||
      state.isModelExceeded ||
      this.hasLostDisk ||
      state.everDegraded.size > 1
    );
  }

  /** Records that the administrator has given up data that may have no other replica. */
  recordAcceptedLoss(): void {
    this.needsRecovery = true;
    for (const [partition, state] of this.partitions) this.waiveIfDue(partition, state);
  }

  /** Records that the replicas have converged since, and that the indexes have been reset. */
  recordRecovery(): void {
    this.needsRecovery = false;
  }

  /** True if some partition has lost more replicas than its quorums tolerate. */
  get isExceeded(): boolean {
    return [...this.partitions.values()].some((state) => state.isModelExceeded);
  }

  /** True if the items of maps may revert to older values, and their indexes may miss them. */
  get mayRevertItems(): boolean {
    return this.needsRecovery && !this.options.isWithinModel;
  }

  /** Records a power loss, in which any node may have lost replicas that were not fsynced. */
  recordPowerLoss(): void {
    for (const state of this.partitions.values()) state.hasLostUnsynced = state.countsUnsynced;
  }

  /** Records a power loss that can take acknowledged commits from every node, because none waits for its fsyncs. */
  recordRollback(nodes: readonly ActorAddress[]): void {
    for (const node of nodes) this.recordDegraded(node);
    this.recordAcceptedLoss();
    this.options.onRollback?.();
  }

  /** Records that a fault has corrupted a node's record or hint in this partition. */
  recordCorruption(node: ActorAddress, partition: PartitionId): void {
    const state = this.partitions.get(partition);
    if (state === undefined || !isHolder(state, node)) return;
    state.degraded.add(node);
    state.everDegraded.add(node);
    state.isModelExceeded ||=
      state.degraded.size >= state.syncedCountMin || !this.isDiskRedundant(node);
    this.waiveIfDue(partition, state);
  }

  private waiveIfDue(partition: PartitionId, state: PartitionState): void {
    if (!state.isModelExceeded || state.isWaived) return;
    if (state.isOnMajority === true && !this.needsRecovery) return;
    state.isWaived = true;
    this.options.onModelExceeded(partition);
  }

  /**
   * Records that the replicas of all keys are identical and no hint remains, so earlier data loss
   * no longer limits new faults.
   */
  recordRepair(): void {
    this.hasLostDisk = false;
    for (const state of this.partitions.values()) {
      state.degraded.clear();
      state.hasLostUnsynced = false;
    }
  }

  /**
   * Returns true if no replica of the partition may have lost data since all replicas last
   * converged.
   */
  isIntact(partition: PartitionId): boolean {
    const state = this.partitions.get(partition);
    return state !== undefined && state.degraded.size === 0 && !state.hasLostUnsynced;
  }
}

function isHolder({ holders }: PartitionState, node: ActorAddress): boolean {
  return holders === null || node === SCATTERED || holders.includes(node);
}

function hasRoom({ degraded, syncedCountMin }: PartitionState, node: ActorAddress): boolean {
  const count = degraded.has(node) ? degraded.size : degraded.size + 1;
  return count < syncedCountMin;
}
