/**
 * Builds and verifies a node's Merkle trees for the scrub (`scrub.ts`). It scans outlines, which
 * have the digests of their records, and reads no values. Invalidated trees come first, then those
 * that were missing at startup, and then those that the scrub wants verified.
 *
 * Invariant: a partition with corrupt records or wrong trees is marked for anti-entropy, which
 * restores it from the other replica nodes.
 */
import type { PartitionId } from '../../lib/core/base/address.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import { OUTLINE_PAGE, PartitionWalk, type RecordSource } from '../replica/partition-walk.ts';
import type { RangeTrees } from '../replica/range-trees.ts';

export interface TreeBuilderOptions {
  readonly partitionCount: number;
  readonly outlines: RecordSource;
  readonly metadata: Pick<PartitionMetadata, 'requireSync'>;
  readonly trees: RangeTrees;
}

export class TreeBuilder {
  private readonly options: TreeBuilderOptions;
  private readonly walk: PartitionWalk;
  /** The partitions that wait for a scan or are being scanned. */
  private readonly requested = new Set<PartitionId>();
  /** The number of misplaced records that the last scan of each partition found, unless it is 0. */
  private readonly strayCounts = new Map<PartitionId, number>();
  readonly counters = { scrubCorruptCount: 0, scrubBuiltCount: 0, scrubMismatchCount: 0 };

  constructor(options: TreeBuilderOptions) {
    this.options = options;
    this.walk = new PartitionWalk(options.outlines, OUTLINE_PAGE);
  }

  get isIdle(): boolean {
    return this.requested.size === 0 && this.options.trees.invalidPartition === null;
  }

  /** The number of records found for which this node is not a replica node. */
  get strayCount(): number {
    return [...this.strayCounts.values()].reduce((sum, count) => sum + count, 0);
  }

  /** Requests a scan of every partition that has no trees. */
  buildMissing(): void {
    const { partitionCount, trees } = this.options;
    for (let index = 0; index < partitionCount; index++) {
      if (!trees.isComplete(index as PartitionId)) this.requested.add(index as PartitionId);
    }
  }

  /** Requests a scan of a partition. Its current trees stay in use until the scan ends. */
  verify(partition: PartitionId): void {
    this.requested.add(partition);
  }

  /**
   * Scans the next outlines. The builder must not be idle.
   * @returns the number of outlines that were read
   */
  advance(context: Context, countMax: number): number {
    const { trees } = this.options;
    if (trees.scanned === null) {
      const { invalidPartition } = trees;
      context.probe.sometimes('scrub: Merkle trees are rebuilt', invalidPartition !== null);
      trees.beginScan(invalidPartition ?? this.requested.values().next().value!);
    }
    const { partition, position } = trees.scanned!;
    let count = 0;
    const last = this.walk.walk(
      partition,
      { after: position, through: null },
      countMax,
      (entry) => {
        trees.addScanned(entry);
        count++;
        return true;
      },
    );
    if (last === null) this.endScan(context, partition);
    return count;
  }

  private endScan(context: Context, partition: PartitionId): void {
    const { counters } = this;
    const { corruptCount, strayCount, isBuilt, isMismatch } = this.options.trees.endScan();
    this.requested.delete(partition);
    context.probe.sometimes('scrub: a record is corrupt', corruptCount > 0);
    counters.scrubCorruptCount += corruptCount;
    if (isBuilt) counters.scrubBuiltCount++;
    if (isMismatch) counters.scrubMismatchCount++;
    if (corruptCount > 0 || isMismatch) this.options.metadata.requireSync(partition);
    if (strayCount > 0) this.strayCounts.set(partition, strayCount);
    else this.strayCounts.delete(partition);
  }
}
