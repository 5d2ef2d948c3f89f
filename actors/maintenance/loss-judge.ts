/**
 * Decides which keys of a partition a majority of their replicas has lost, from the reports that
 * anti-entropy has collected. The majority depends on each key's replication factor.
 */
import {
  type ActorAddress,
  MAP_START,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import {
  coversKey,
  decodeGap,
  entirePartitionGap,
  type Gap,
  intersectGaps,
  isSingleKey,
  lostGaps,
} from '../../lib/core/store/gaps.ts';
import { CORRUPT, type OutlineSource } from '../../lib/core/store/partition-store.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { PeerLoss } from './range-comparison.ts';

export interface LossJudgeOptions {
  readonly self: ActorAddress;
  /** The default replication factor, which all map items have. */
  readonly replicationFactor: number;
  readonly ring: Pick<RingView, 'readers' | 'owners'>;
  readonly metadata: Pick<PartitionMetadata, 'unreplicated'>;
  readonly outlines: OutlineSource;
  readonly trees: Pick<RangeTrees, 'heldPartitions' | 'factorsOf'>;
}

/** The maximum number of records that are read to find the replication factors in a gap. */
const READ_COUNT_MAX = 1024;

export class LossJudge {
  private readonly options: LossJudgeOptions;
  private readonly partition: PartitionId;
  private readonly losses: readonly PeerLoss[];
  private readonly lostByFactor = new Map<number, readonly Gap[]>();
  /** The replication factors that the cluster's buckets are known to use. */
  private readonly factors: ReadonlySet<number>;

  constructor(options: LossJudgeOptions, partition: PartitionId, losses: readonly PeerLoss[]) {
    const { trees, replicationFactor } = options;
    this.options = options;
    this.partition = partition;
    this.losses = losses;
    const held = trees.heldPartitions().flatMap((other) => trees.factorsOf(other));
    if (options.metadata.unreplicated.has(partition)) held.push(1);
    this.factors = new Set([replicationFactor, ...held]);
  }

  /** Returns the parts of one of this node's gaps that its peers cannot restore. */
  lostPartsOf(gap: Gap): Gap[] {
    return [...this.factorsIn(gap)]
      .flatMap((factor) => this.lostWith(factor))
      .flatMap((lost) => intersectGaps(gap, lost) ?? []);
  }

  /** Returns the parts of the peers' gaps that are lost, given that this node has lost everything. */
  inheritedGaps(): Gap[] {
    return this.losses
      .flatMap(({ gaps }) => gaps)
      .flatMap((encoded) => this.lostPartsOf(decodeGap(this.partition, encoded)));
  }

  /** Returns the keys with a replication factor that are lost if this node has lost them. */
  private lostWith(factor: number): readonly Gap[] {
    const known = this.lostByFactor.get(factor);
    if (known !== undefined) return known;
    const { ring, self, replicationFactor } = this.options;
    const entire = entirePartitionGap(this.partition);
    const keys = factor === replicationFactor ? entire : { ...entire, to: MAP_START as RecordKey };
    const isOwner = ring.owners(this.partition, factor).includes(self);
    const readers = isOwner ? ring.readers(this.partition, factor) : [];
    const lost = lostGaps(
      readers.map((node) => (node === self ? [entire] : this.gapsOf(node))),
    ).flatMap((gap) => intersectGaps(gap, keys) ?? []);
    this.lostByFactor.set(factor, lost);
    return lost;
  }

  private gapsOf(node: ActorAddress): Gap[] {
    const { partition } = this;
    return this.losses
      .filter(({ peer }) => peer === node)
      .flatMap(({ hasAmnesia, gaps }) =>
        hasAmnesia ? [entirePartitionGap(partition)] : gaps.map((gap) => decodeGap(partition, gap)),
      );
  }

  /**
   * Returns the replication factors that a gap's records may have had. If all its keys have records
   * again, those show the factors. Otherwise, a missing key may belong to any bucket.
   */
  private factorsIn(gap: Gap): ReadonlySet<number> {
    const { outlines, replicationFactor } = this.options;
    const { partition, from, to, fingerprints, version } = gap;
    if (from >= MAP_START) return new Set([replicationFactor]);
    if (version !== null) return new Set([replicationFactorOf(version.outline)]);
    const keyCount = isSingleKey(gap) ? 1 : fingerprints?.length;
    if (keyCount === undefined || this.factors.size === 1) return this.factors;
    const first = outlines.get(partition, from);
    const found = [
      ...(first === null ? [] : [first]),
      ...outlines.entries(partition, from, READ_COUNT_MAX, 'ascending', to),
    ].flatMap(({ key, record }) =>
      record !== CORRUPT && coversKey(gap, key) ? [replicationFactorOf(record)] : [],
    );
    return found.length >= keyCount ? new Set(found) : this.factors;
  }
}
