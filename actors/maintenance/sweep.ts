/**
 * A sweep compares some partitions with some peers, peer by peer, in steps of
 * {@link RANGE_COUNT_MAX} ranges. It remembers how far it has got and what it has found;
 * `actors/maintenance/anti-entropy.ts` makes the comparisons.
 *
 * Invariant: at the end every partition that was not found to be in sync with each of the peers is
 * in {@link Sweep.unsynced}.
 */
import type {
  ActorAddress,
  PartitionId,
  RecordKey,
  RequestId,
} from '../../lib/core/base/address.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import { REPLICATION_FACTOR_MAX } from '../../lib/core/config/replication.ts';
import type { RangeName } from '../../lib/core/protocol/messages.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { FailureDetector } from '../replica/failure-detector.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import { RANGE_COUNT_MAX, type RangeComparison } from './range-comparison.ts';

/** The client that asked for a sweep by hand. */
export interface RepairRequest {
  readonly isThorough: boolean;
  readonly client: ActorAddress;
  readonly requestId: RequestId;
  readonly deadlineMs: number;
}

interface SweepOptions {
  readonly self: ActorAddress;
  /** N of buckets that do not set it. */
  readonly replicationFactor: number;
  readonly ring: Pick<RingView, 'owners' | 'firstFactor'>;
  readonly trees: Pick<RangeTrees, 'firstFactor' | 'factorsOf' | 'factorMax'>;
  readonly peers: Pick<FailureDetector, 'isDown'>;
}

export interface SweepPlan {
  readonly type: 'periodic' | 'pending' | 'manual';
  readonly partitions: readonly PartitionId[];
  /** `null`: all other owners that are up. */
  readonly peers: readonly ActorAddress[] | null;
  readonly interval: KeyInterval;
  /** `null` unless the sweep is by hand. */
  readonly request: RepairRequest | null;
  /** Requests for a comparison until now. The sweep settles none that comes later. */
  readonly syncRequestCount: number;
}

/** Damaged keys that a sweep remembers, and its reply names. */
const CORRUPT_COUNT_MAX = 1000;

export class Sweep {
  readonly plan: SweepPlan;
  readonly peers: readonly ActorAddress[];
  /** Partitions with an owner that was down when the sweep began. */
  readonly waiting = new Set<PartitionId>();
  /** Partitions that were not found to be in sync with one of the peers. */
  readonly unsynced = new Set<PartitionId>();
  keyCount = 0;
  sentCount = 0;
  receivedCount = 0;
  /**
   * The part of this node's own records that a thorough sweep is yet to read. `null`: a comparison has
   * read all.
   */
  unread: KeyInterval | null;
  /**
   * In a repair that a user asked for: the first keys of which an owner has a damaged record. Some
   * may have been repaired since.
   */
  readonly damagedKeys = new Set<RecordKey>();
  private readonly options: SweepOptions;
  private peerIndex = 0;
  private partitionIndex = 0;
  /** A record arrived that peers which were compared before may lack. */
  private hasNewRecords = false;
  private isSecondRound = false;

  constructor(options: SweepOptions, plan: SweepPlan) {
    this.options = options;
    this.plan = plan;
    this.unread = this.ownInterval;
    this.peers = plan.peers ?? this.ownersUp();
  }

  private get ownInterval(): KeyInterval | null {
    return this.isThorough ? this.plan.interval : null;
  }

  /** It reads all records, and does not trust the trees. */
  get isThorough(): boolean {
    return this.plan.request?.isThorough === true;
  }

  private ownersUp(): ActorAddress[] {
    const up = new Set<ActorAddress>();
    for (const partition of this.plan.partitions) {
      for (const owner of otherOwners(this.options, partition)) {
        if (this.options.peers.isDown(owner)) this.waiting.add(partition);
        else up.add(owner);
      }
    }
    return [...up];
  }

  /** The peer to compare with now; `undefined`: all were compared. */
  get peer(): ActorAddress | undefined {
    return this.peers[this.peerIndex];
  }

  goToNextPeer(): void {
    this.peerIndex++;
    this.partitionIndex = 0;
  }

  /**
   * True if this node got records from later peers after it was compared with the first ones. These
   * may lack the records, so they are compared once more.
   */
  get needsSecondRound(): boolean {
    return this.hasNewRecords && !this.isSecondRound;
  }

  beginSecondRound(): void {
    this.isSecondRound = true;
    this.unsynced.clear();
    this.damagedKeys.clear();
    this.unread = this.ownInterval;
    this.peerIndex = 0;
    this.partitionIndex = 0;
  }

  /** The next ranges that both this node and the peer own. Empty: there are no more. */
  nextRanges(): RangeName[] {
    const { partitions } = this.plan;
    const ranges: RangeName[] = [];
    for (; this.partitionIndex < partitions.length; this.partitionIndex++) {
      const shared = this.sharedRanges(partitions[this.partitionIndex]!);
      if (ranges.length + shared.length > RANGE_COUNT_MAX) break;
      ranges.push(...shared);
    }
    return ranges;
  }

  /**
   * A periodic sweep compares the ranges of which this node has something. Other sweeps compare
   * all: the node may lack a whole range.
   */
  private sharedRanges(partition: PartitionId): RangeName[] {
    const { ring, trees } = this.options;
    const peerFactor = ring.firstFactor(partition, this.peer!);
    const factorMin = Math.max(trees.firstFactor(partition), peerFactor);
    const factors = this.plan.type === 'periodic' ? trees.factorsOf(partition) : allFactors;
    return factors
      .filter((replicationFactor) => replicationFactor >= factorMin)
      .map((replicationFactor) => ({ partition, replicationFactor }));
  }

  /** The peer does not answer: what is left to be compared with it is not in sync. */
  skipPeer(): void {
    const { partitions } = this.plan;
    for (; this.partitionIndex < partitions.length; this.partitionIndex++) {
      const partition = partitions[this.partitionIndex]!;
      if (this.sharedRanges(partition).length > 0) this.unsynced.add(partition);
    }
  }

  /** Takes over the results of a comparison with the peer. */
  add(comparison: RangeComparison): void {
    const { receivedCount } = comparison;
    this.keyCount += comparison.keyCount;
    this.sentCount += comparison.sentCount;
    this.receivedCount += receivedCount;
    this.hasNewRecords ||= receivedCount > 0 && this.peerIndex > 0;
    for (const { partition } of comparison.unsynced) this.unsynced.add(partition);
    for (const key of comparison.damagedKeys) this.addCorruptKey(key);
    if (comparison.hasReadAll) this.unread = null;
    if (comparison.hasFailed) this.skipPeer();
  }

  addCorruptKey(key: RecordKey): void {
    if (this.damagedKeys.size < CORRUPT_COUNT_MAX) this.damagedKeys.add(key);
  }
}

/** The other owners of a partition, for the greatest N that is known. */
export function otherOwners(
  { ring, trees, replicationFactor, self }: SweepOptions,
  partition: PartitionId,
): readonly ActorAddress[] {
  const factor = Math.max(trees.factorMax, replicationFactor);
  return ring.owners(partition, factor).filter((owner) => owner !== self);
}

const allFactors: readonly number[] = Array.from(
  { length: REPLICATION_FACTOR_MAX },
  (_, index) => index + 1,
);
