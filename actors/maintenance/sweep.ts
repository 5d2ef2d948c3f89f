/**
 * The state of one anti-entropy sweep, which compares a set of partitions with one peer after
 * another, in batches of {@link PARTITION_COUNT_MAX}. The sweep tracks its position and results,
 * and `actors/maintenance/anti-entropy.ts` runs the comparisons.
 *
 * Invariant: at the end, {@link Sweep.unsynced} contains every partition that was not found to be
 * in sync with all peers.
 */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../lib/core/base/address.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import { allFactors } from '../../lib/core/config/replication.ts';
import type { RangeName } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { PartitionKey } from '../../lib/core/store/partition-store.ts';
import type { LossDetector } from '../replica/loss-detector.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { PeerLoss, RangeComparison } from './range-comparison.ts';

/** A client's request for a manual repair. */
export interface RepairRequest {
  readonly isThorough: boolean;
  readonly client: ActorAddress;
  readonly requestId: RequestId;
  readonly deadlineMs: number;
}

interface SweepOptions {
  readonly self: ActorAddress;
  /** The default replication factor. */
  readonly replicationFactor: number;
  readonly ring: Pick<RingView, 'owners' | 'firstFactor'>;
  readonly trees: Pick<RangeTrees, 'firstFactor' | 'factorsOf' | 'factorMax'>;
  readonly losses: Pick<LossDetector, 'isDown'>;
}

export interface SweepPlan {
  readonly type: 'periodic' | 'pending' | 'manual';
  readonly partitions: readonly PartitionId[];
  /** The peers to compare with, or `null` for all other replica nodes that are up. */
  readonly peers: readonly ActorAddress[] | null;
  readonly interval: KeyInterval;
  /** The client's request if this is a manual repair, or `null` for automatic anti-entropy. */
  readonly request: RepairRequest | null;
  /**
   * The node's count of anti-entropy requests when the sweep began. Later requests stay pending
   * after the sweep, because the sweep may miss the writes that caused them.
   */
  readonly syncRequestCount: number;
}

/** The maximum number of partitions in a comparison. Each request for keys lists those that differ. */
const PARTITION_COUNT_MAX = 256;
/** The maximum number of corrupt keys that a sweep records for each partition. */
const CORRUPT_COUNT_MAX = 1000;

export class Sweep {
  readonly plan: SweepPlan;
  readonly peers: readonly ActorAddress[];
  /** The partitions with a replica node that was down when the sweep began. */
  readonly waiting = new Set<PartitionId>();
  /** Partitions that were not found to be in sync with one of the peers. */
  readonly unsynced = new Set<PartitionId>();
  /** The partitions in which a peer reported corrupt application data or gaps. */
  readonly corruptOnPeers = new Set<PartitionId>();
  private readonly peerLosses = new Map<PartitionId, readonly PeerLoss[]>();
  keyCount = 0;
  sentCount = 0;
  receivedCount = 0;
  /** The comparison that a manual repair has preempted, which resumes afterward. */
  suspended: RangeComparison | null = null;
  /**
   * The local records that still have to be scanned for corruption. Only a thorough repair, which
   * reads every record, has any.
   */
  unread: KeyInterval & { readonly partitions: readonly PartitionId[] };
  /**
   * The first keys whose record was corrupt on some replica node, for the reply to a manual repair.
   * Some may have been repaired since.
   */
  readonly damagedKeys = new Map<PartitionId, Set<RecordKey>>();
  private readonly options: SweepOptions;
  private peerIndex = 0;
  private partitionIndex = 0;
  /** True if this node received a record that the previously compared peers may lack. */
  private hasNewRecords = false;
  private isSecondRound = false;

  constructor(options: SweepOptions, plan: SweepPlan) {
    this.options = options;
    this.plan = plan;
    this.unread = this.ownRecords;
    this.peers = plan.peers ?? this.ownersUp();
  }

  private get ownRecords(): Sweep['unread'] {
    return { ...this.plan.interval, partitions: this.isThorough ? this.plan.partitions : [] };
  }

  /** True if the sweep reads all records instead of trusting the Merkle trees. */
  get isThorough(): boolean {
    return this.plan.request?.isThorough === true;
  }

  private ownersUp(): ActorAddress[] {
    const up = new Set<ActorAddress>();
    for (const partition of this.plan.partitions) {
      for (const owner of otherOwners(this.options, partition)) {
        if (this.options.losses.isDown(owner)) this.waiting.add(partition);
        else up.add(owner);
      }
    }
    return [...up];
  }

  /** The peer that is currently being compared, or `undefined` after the last one. */
  get peer(): ActorAddress | undefined {
    return this.peers[this.peerIndex];
  }

  goToNextPeer(): void {
    this.peerIndex++;
    this.partitionIndex = 0;
  }

  /**
   * True if later peers supplied records that the earlier peers may lack, so all peers must be
   * compared again.
   */
  get needsSecondRound(): boolean {
    return this.hasNewRecords && !this.isSecondRound;
  }

  beginSecondRound(): void {
    this.isSecondRound = true;
    this.unsynced.clear();
    this.damagedKeys.clear();
    this.unread = this.ownRecords;
    this.peerIndex = 0;
    this.partitionIndex = 0;
  }

  /**
   * Returns the next ranges that this node and the current peer both replicate, or an empty array
   * if none is left.
   */
  nextRanges(): RangeName[] {
    const { partitions } = this.plan;
    const batch: RangeName[][] = [];
    while (this.partitionIndex < partitions.length && batch.length < PARTITION_COUNT_MAX) {
      const shared = this.sharedRanges(partitions[this.partitionIndex++]!);
      if (shared.length > 0) batch.push(shared);
    }
    return batch.flat();
  }

  /**
   * Returns the key ranges of a partition to compare with the current peer. Periodic anti-entropy
   * covers only ranges in which this node has records. Targeted repairs cover all, because the node
   * may be missing a whole range.
   */
  private sharedRanges(partition: PartitionId): RangeName[] {
    const { ring, trees } = this.options;
    // A peer that is compared for other partitions must not decide the outcome of this one.
    if (this.plan.type === 'manual' && !otherOwners(this.options, partition).includes(this.peer!))
      return [];
    const peerFactor = ring.firstFactor(partition, this.peer!);
    const factorMin = Math.max(trees.firstFactor(partition), peerFactor);
    const factors = this.plan.type === 'periodic' ? trees.factorsOf(partition) : allFactors;
    return factors
      .filter((replicationFactor) => replicationFactor >= factorMin)
      .map((replicationFactor) => ({ partition, replicationFactor }));
  }

  /** Skips an unresponsive peer, and marks the remaining partitions that it shares as unsynced. */
  skipPeer(): void {
    const { partitions } = this.plan;
    for (; this.partitionIndex < partitions.length; this.partitionIndex++) {
      const partition = partitions[this.partitionIndex]!;
      if (this.sharedRanges(partition).length > 0) this.unsynced.add(partition);
    }
  }

  /** Adds the results of a comparison with the current peer. */
  add(comparison: RangeComparison): void {
    const { receivedCount } = comparison;
    this.keyCount += comparison.keyCount;
    this.sentCount += comparison.sentCount;
    this.receivedCount += receivedCount;
    this.hasNewRecords ||= receivedCount > 0 && this.peerIndex > 0;
    for (const { partition } of comparison.unsynced) this.unsynced.add(partition);
    for (const { partition } of comparison.corruptOnPeer) this.corruptOnPeers.add(partition);
    for (const loss of comparison.peerLosses) {
      this.peerLosses.set(loss.partition, [...this.lossesIn(loss.partition), loss]);
      if (loss.gaps.length > 0) this.corruptOnPeers.add(loss.partition);
    }
    const partitions = this.unread.partitions.filter((each) => !comparison.fullyRead.has(each));
    this.unread = { ...this.unread, partitions };
    if (comparison.hasFailed) this.skipPeer();
  }

  /** Returns everything that the peers have reported as lost in a partition during the sweep. */
  lossesIn(partition: PartitionId): readonly PeerLoss[] {
    return this.peerLosses.get(partition) ?? [];
  }

  addCorruptKey({ partition, key }: PartitionKey): void {
    const keys = this.damagedKeys.get(partition) ?? new Set();
    if (keys.size < CORRUPT_COUNT_MAX) this.damagedKeys.set(partition, keys.add(key));
  }
}

/** Returns the other replica nodes of a partition, for the highest known replication factor. */
export function otherOwners(
  { ring, trees, replicationFactor, self }: SweepOptions,
  partition: PartitionId,
): readonly ActorAddress[] {
  const factor = Math.max(trees.factorMax, replicationFactor);
  return ring.owners(partition, factor).filter((owner) => owner !== self);
}
