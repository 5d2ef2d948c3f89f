/**
 * The fault model: how much may fail together while every promise still has to hold. Code that
 * wants to take something from a disk asks here first, and tells when it has done so.
 *
 * Example: with W = 2 every acknowledged write is at two nodes at least. If the disk of node a is
 * wiped, one copy is left. So no other disk may be wiped until a repair has given node a its copies
 * back.
 *
 * - **Faults that take nothing**: those of links, clocks, speed and processes. Any number of them
 *   may come at once, for any time. So may full disks, I/O errors, failed syncs and, with
 *   durability `full`, lost power: what these take was not acknowledged yet.
 * - **A hurt copy**: a node may lack a record that it had promised to keep, because its store was
 *   wiped, rolled back, set aside or damaged. Between two repairs at most DW - 1 nodes may be hurt,
 *   so that one synced copy of each acknowledged write is left (I1, I2), even if power is lost. With
 *   DW = 1 none may be hurt. If several buckets or requests have different DW, the smallest counts.
 * - **Nodes that count**: the owners of a partition, if all requests are strict. Else any node may
 *   hold one of the W copies as a hint, so all nodes count, and a damaged hint is a hurt copy too.
 *   Where the ring changes, any node may come to hold any copy. A member that is removed for good
 *   takes its copies with it.
 * - **Lost power** takes the copies that were not synced when their write was acknowledged. DW < W
 *   allows that, and all copies then count as hurt for reads until a repair.
 * - **Disks that nodes share**: a node is hurt only while the host says that its disk can be lost. Then
 *   the whole disk may be lost too, whatever DW is, if each key has an owner on every disk and no other
 *   disk is hurt. Afterwards nothing more is hurt until a repair.
 * - **Reads**: a hurt copy answers with less than it had acknowledged. So no read of its partition
 *   is promised to see all acknowledged writes (I8) until the copy is repaired. The same holds for
 *   a damaged record, which may be replaced by an older copy.
 * - **A repair** has made all copies of all keys equal and left no hint. Then no copy counts as
 *   hurt any more.
 * - **Left out**: an old store that is put back together with its high-water mark. Other nodes can
 *   tell it that it has forgotten something, as long as one runs that had heard more from it. If
 *   all stores are put back at once, no node can tell.
 * - **Beyond the model**: some plans hurt more copies than W allows. Then I1, I2 and I8 are waived
 *   for the partitions concerned, until the run ends. I3, I5, I6, I13, I14 and I18 are never
 *   waived.
 */
import type { ActorAddress, PartitionId } from '../../core/base/address.ts';
import type { FaultKind, Plan } from '../plan/plan.ts';

/**
 * How much a fault may take of what nodes had promised to keep. `copy`: something of one node.
 * `all copies`: something of every node.
 */
type Damage = 'none' | 'record' | 'copy' | 'all copies';

export function damageOf(kind: FaultKind, durability: Plan['durability']): Damage {
  switch (kind) {
    case 'wipe':
    case 'restore':
    case 'rot-journal':
    case 'rot-meta':
    case 'remove':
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

/** Where the records of a partition are. */
export interface PartitionReplicas {
  /** The nodes that may hold one of a write's W copies; `null`: any node. */
  readonly holders: readonly ActorAddress[] | null;
  /** The smallest DW of all writes to the partition's keys. */
  readonly syncedCountMin: number;
  /** Some writes are acknowledged with copies that are not synced. */
  readonly countsUnsynced: boolean;
}

interface FaultModelOptions {
  readonly isWithinModel: boolean;
  /** The partitions that hold anything. */
  readonly partitions: ReadonlyMap<PartitionId, PartitionReplicas>;
  /**
   * More copies of a partition are hurt than the model allows. Called at most once for each
   * partition.
   */
  readonly onModelExceeded: (partition: PartitionId) => void;
  /** False while a node's disk may alone have acknowledged writes. @default always true */
  readonly isCovered?: (node: ActorAddress) => boolean;
  /** Each key has an owner on every disk. @default false */
  readonly isOnAllDisks?: boolean;
}

interface PartitionState extends PartitionReplicas {
  /** Holders that lost something since the last repair. */
  readonly degraded: Set<ActorAddress>;
  isModelExceeded: boolean;
  /** Power was lost since the last repair, and copies that were not synced went with it. */
  hasLostUnsynced: boolean;
}

export class FaultModel {
  private readonly options: FaultModelOptions;
  private readonly partitions = new Map<PartitionId, PartitionState>();
  /** A whole disk has lost its data since the last repair. */
  private hasLostDisk = false;

  constructor(options: FaultModelOptions) {
    this.options = options;
    for (const [partition, copies] of options.partitions) {
      this.partitions.set(partition, {
        ...copies,
        degraded: new Set(),
        isModelExceeded: false,
        hasLostUnsynced: false,
      });
    }
  }

  /** True if a fault may take anything from this node's disk now. */
  mayDegrade(node: ActorAddress): boolean {
    if (!this.options.isWithinModel) return true;
    if (!this.isCovered(node)) return false;
    for (const state of this.partitions.values()) {
      if (isHolder(state, node) && !hasRoom(state, node)) return false;
    }
    return true;
  }

  private isCovered(node: ActorAddress): boolean {
    return !this.hasLostDisk && (this.options.isCovered?.(node) ?? true);
  }

  /** True if these nodes, all that a disk has, may lose everything. The host must say so too. */
  mayLoseDisk(nodes: readonly ActorAddress[]): boolean {
    const degraded = [...this.partitions.values()].flatMap((state) => [...state.degraded]);
    return this.options.isOnAllDisks === true && degraded.every((node) => nodes.includes(node));
  }

  recordDiskLoss(nodes: readonly ActorAddress[]): void {
    this.hasLostDisk = true;
    for (const { degraded } of this.partitions.values())
      for (const node of nodes) degraded.add(node);
  }

  /** True if a fault may hurt all nodes at once. */
  get mayDegradeAll(): boolean {
    return !this.options.isWithinModel;
  }

  /** Call this when a fault may have taken records of any partition from a node. */
  recordDegraded(node: ActorAddress): void {
    for (const partition of this.partitions.keys()) this.recordCorruption(node, partition);
  }

  /** Call this when power was lost. Copies that were not synced may be gone, on any node. */
  recordPowerLoss(): void {
    for (const state of this.partitions.values()) state.hasLostUnsynced = state.countsUnsynced;
  }

  /** Call this when a fault has damaged a record or a hint of a node. */
  recordCorruption(node: ActorAddress, partition: PartitionId): void {
    const state = this.partitions.get(partition);
    if (state === undefined || !isHolder(state, node)) return;
    state.degraded.add(node);
    if (
      state.isModelExceeded ||
      (state.degraded.size < state.syncedCountMin && this.isCovered(node))
    )
      return;
    state.isModelExceeded = true;
    this.options.onModelExceeded(partition);
  }

  /** Call this when all copies of all keys are equal and no hint is left. */
  recordRepair(): void {
    this.hasLostDisk = false;
    for (const state of this.partitions.values()) {
      state.degraded.clear();
      state.hasLostUnsynced = false;
    }
  }

  /** True if no copy of the partition is hurt. */
  isIntact(partition: PartitionId): boolean {
    const state = this.partitions.get(partition);
    return state !== undefined && state.degraded.size === 0 && !state.hasLostUnsynced;
  }
}

function isHolder({ holders }: PartitionState, node: ActorAddress): boolean {
  return holders === null || holders.includes(node);
}

function hasRoom({ degraded, syncedCountMin }: PartitionState, node: ActorAddress): boolean {
  const count = degraded.has(node) ? degraded.size : degraded.size + 1;
  return count < syncedCountMin;
}
