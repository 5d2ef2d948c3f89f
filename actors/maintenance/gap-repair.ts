/**
 * Closes a node's gaps (`actors/replica/gap-table.ts`) once anti-entropy has brought their partition
 * in sync with all other replica nodes. The node then has every surviving record. That includes the
 * latest acknowledged write of a key, unless a majority of its replicas have the key in a gap.
 *
 * Invariants:
 * 1. A gap is judged by the second sweep that began after it appeared. The first fetches the surviving
 *    records. The second sends them to any peer whose record is corrupt, which then reports a gap too.
 * 2. The keys that a majority has lost stay in a gap until the user accepts the loss.
 * 3. A node with amnesia counts as having lost every key. It inherits the resulting gaps before its
 *    amnesia ends, so that it never vouches for a record that may be outdated.
 * 4. Every reply of a comparison reports the peer's gaps, because it can get new ones at any step.
 */
import type { PartitionId } from '../../lib/core/base/address.ts';
import { type LossReport, rangeOwed } from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { GapStatus } from '../../lib/core/runtime/host.ts';
import {
  entirePartitionGap,
  type Gap,
  isSingleKey,
  type StoredGap,
} from '../../lib/core/store/gaps.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import { LossJudge, type LossJudgeOptions } from './loss-judge.ts';
import type { PeerLoss } from './range-comparison.ts';

export interface GapRepairOptions extends LossJudgeOptions {
  readonly metadata: Pick<
    PartitionMetadata,
    'gaps' | 'hasAmnesiaIn' | 'isOwned' | 'lossIn' | 'requireSync' | 'syncReason' | 'unreplicated'
  >;
}

/** Gauges for the records that a node has lost to corruption. */
export interface GapCounters {
  /**
   * The number of keys and key ranges that this node has lost to corruption, and has not restored
   * from other replicas.
   */
  readonly gapCount: number;
  /**
   * The number of those keys and key ranges that no other replica can restore. Reads of them fail
   * until they are overwritten, or the loss is accepted with `ringlet recover`.
   */
  readonly lostGapCount: number;
}

/** The maximum number of gaps that {@link GapRepair.statuses} lists for a partition. */
const LISTED_COUNT_MAX = 1000;

export class GapRepair {
  private readonly options: GapRepairOptions;
  /** The gaps that existed when the running sweep began. */
  private swept = new Set<StoredGap>();
  /** The gaps that have had their first sweep. */
  private readonly fetched = new WeakSet<StoredGap>();
  /** The gaps that two sweeps could not close. */
  private readonly lost: WeakSet<StoredGap>;
  private readonly accepted = new WeakSet<StoredGap>();
  /** The partitions for which {@link needsSecondSweep} last returned true. */
  private readonly repeated = new Set<PartitionId>();

  constructor(options: GapRepairOptions) {
    this.options = options;
    this.lost = options.metadata.gaps.lost;
  }

  get counters(): GapCounters {
    const { all } = this;
    return { gapCount: all.length, lostGapCount: all.filter((gap) => this.isLost(gap)).length };
  }

  get statuses(): GapStatus[] {
    const { gaps } = this.options.metadata;
    return gaps.partitions.flatMap((partition) =>
      gaps
        .of(partition)
        .slice(0, LISTED_COUNT_MAX)
        .map((gap) => ({ partition, from: gap.from, to: gap.to, isLost: this.isLost(gap) })),
    );
  }

  private get all(): StoredGap[] {
    const { gaps } = this.options.metadata;
    return gaps.partitions.flatMap((partition) => gaps.of(partition));
  }

  private isLost(gap: StoredGap): boolean {
    return this.lost.has(gap) && !this.options.metadata.gaps.isOverwritten(gap);
  }

  /** Returns what this node has lost in a partition, for a peer that compares it. */
  report(partition: PartitionId): LossReport | null {
    return this.options.metadata.lossIn(entirePartitionGap(partition));
  }

  /** Schedules a sweep for all gaps, and drops those of partitions that other nodes have taken over. */
  schedule(): void {
    const { metadata } = this.options;
    for (const gap of this.all) {
      if (!metadata.isOwned(gap.partition)) metadata.gaps.shrink(gap, []);
      else if (metadata.syncReason(gap.partition) === null) metadata.requireSync(gap.partition);
    }
  }

  /** Withdraws the verdicts on a partition's gaps, because a replica may have changed since. */
  reconsider(partition: PartitionId): void {
    const { metadata } = this.options;
    for (const gap of metadata.gaps.of(partition)) this.lost.delete(gap);
    if (metadata.gaps.hasAny(partition)) metadata.requireSync(partition);
  }

  /** Makes all replica nodes reconsider their gaps in a partition that a client has repaired. */
  onManualRepair(context: Context, partition: PartitionId, losses: readonly PeerLoss[]): void {
    this.reconsider(partition);
    const peers = new Set(losses.filter(({ gaps }) => gaps.length > 0).map(({ peer }) => peer));
    for (const peer of peers) context.send(peer, rangeOwed({ partition }));
  }

  acceptLoss(partition: PartitionId): void {
    for (const gap of this.options.metadata.gaps.of(partition))
      if (this.lost.delete(gap)) this.accepted.add(gap);
  }

  beginSweep(): void {
    this.swept = new Set(this.all);
  }

  /** True once for a partition with amnesia in which a peer has corrupt records (see invariant 1). */
  needsSecondSweep(partition: PartitionId, isCorruptOnPeer: boolean): boolean {
    const hasAmnesia = this.options.metadata.hasAmnesiaIn(partition);
    if (this.repeated.delete(partition) || !isCorruptOnPeer || !hasAmnesia) return false;
    this.repeated.add(partition);
    return true;
  }

  /**
   * Closes or shrinks the gaps of a partition that is now in sync with all other replica nodes.
   * @param losses What those nodes reported during the sweep.
   * @returns `false` if the disk is full
   */
  onSynced(context: Context, partition: PartitionId, losses: readonly PeerLoss[]): boolean {
    const { metadata } = this.options;
    const { gaps } = metadata;
    const hasPeerGaps = losses.some((loss) => loss.gaps.length > 0);
    if (!hasPeerGaps && !gaps.hasAny(partition)) return true;
    const judge = new LossJudge(this.options, partition, losses);
    for (const gap of gaps.of(partition)) {
      if (!this.swept.has(gap)) continue;
      if (!this.fetched.has(gap)) {
        this.fetched.add(gap);
        continue;
      }
      const parts = gaps.isOverwritten(gap) || this.accepted.has(gap) ? [] : judge.lostPartsOf(gap);
      context.probe.sometimes('anti-entropy: a gap is closed', parts.length === 0);
      if (!parts.some((part) => hasSameKeys(part, gap))) gaps.shrink(gap, parts);
      else this.lost.add(gap);
    }
    if (metadata.hasAmnesiaIn(partition)) {
      for (const part of judge.inheritedGaps()) {
        const isKnown = gaps.of(partition).some((gap) => hasSameKeys(gap, part));
        if (!isKnown && gaps.add(part) === null) return false;
      }
    }
    if (!gaps.of(partition).every((gap) => this.isLost(gap))) metadata.requireSync(partition);
    return true;
  }
}

function hasSameKeys(a: Gap, b: Gap): boolean {
  return (
    a.from === b.from && a.to === b.to && (isSingleKey(a) || a.fingerprints === b.fingerprints)
  );
}
