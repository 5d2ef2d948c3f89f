/**
 * Builds and verifies a node's Merkle trees for the scrub (`scrub.ts`). It scans outlines, which
 * have the digests of their records, and reads no values. One scan builds all missing and
 * invalidated trees. The trees that the scrub wants verified follow in another.
 *
 * Invariant: a partition with corrupt or stale records is marked for anti-entropy, which
 * restores it from the other replica nodes.
 */
import { allPartitions, END_KEY, type PartitionId } from '../../lib/core/base/address.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import { RecordWalk, type WalkSource } from '../replica/record-walk.ts';
import type { Replica } from '../replica/replica.ts';

export interface TreeBuilderOptions {
  readonly partitionCount: number;
  readonly store: WalkSource;
  readonly metadata: Pick<PartitionMetadata, 'requireSync'>;
  readonly replica: Pick<Replica, 'onStaleRecords'>;
  readonly trees: RangeTrees;
}

/** The maximum number of partitions that one scan verifies, because it holds a copy of their trees. */
const VERIFIED_COUNT_MAX = 4096;

export class TreeBuilder {
  private readonly options: TreeBuilderOptions;
  private readonly walk: RecordWalk;
  /** The partitions with which the running scan began. */
  private partitions: readonly PartitionId[] = [];
  /** The partitions that wait for a scan or are being scanned. */
  private readonly requested = new Set<PartitionId>();
  /** True if the untracked partitions (see `range-trees.ts`) wait for a scan or are being scanned. */
  private areUntrackedRequested = false;
  /** The number of misplaced records that the last scan of each partition found, unless it is 0. */
  private readonly strayCounts = new Map<PartitionId, number>();
  readonly counters = { scrubCorruptCount: 0, scrubBuiltCount: 0, scrubMismatchCount: 0 };

  constructor(options: TreeBuilderOptions) {
    this.options = options;
    this.walk = new RecordWalk(options.store, 'outlines');
    // The shutdown snapshot may have resumed a scan, which includes the untracked partitions.
    if (options.trees.isScanning) this.partitions = allPartitions(options.partitionCount);
  }

  get isIdle(): boolean {
    if (this.areUntrackedRequested) return false;
    return this.requested.size === 0 && this.options.trees.invalidPartitions.size === 0;
  }

  /** The number of records found for which this node is not a replica node. */
  get strayCount(): number {
    return [...this.strayCounts.values()].reduce((sum, count) => sum + count, 0);
  }

  /** Requests a scan of every partition that has no trees. */
  buildMissing(): void {
    this.areUntrackedRequested ||= !this.options.trees.areUntrackedEmpty;
  }

  verifyAll(): void {
    for (const partition of this.options.trees.trackedPartitions()) this.verify(partition);
    this.areUntrackedRequested = true;
  }

  /** Requests a scan of a partition. Its current trees stay in use until the scan ends. */
  verify(partition: PartitionId): void {
    this.requested.add(partition);
  }

  /**
   * Scans the next outlines. The builder must not be idle.
   * @returns the cost of the step, as a number of outlines
   */
  advance(context: Context, countMax: number): number {
    const { trees } = this.options;
    if (!trees.isScanning) this.beginScan(context);
    if (trees.scanPosition === END_KEY) {
      if (trees.hasScanResults) this.endScan(context);
      else {
        this.counters.scrubBuiltCount += trees.endUntrackedScan();
        this.areUntrackedRequested = false;
      }
      return 1;
    }
    let count = 0;
    const interval = { after: trees.scanPosition, through: null };
    const last = this.walk.walk(this.partitions, interval, countMax, (entry) => {
      trees.addScanned(entry);
      count++;
      return true;
    });
    context.probe.sometimes('scrub: a scan for Merkle trees takes several steps', last !== null);
    trees.scanPosition = last ?? END_KEY;
    return last === null ? count : countMax;
  }

  private beginScan(context: Context): void {
    const { trees, partitionCount } = this.options;
    context.probe.sometimes('scrub: Merkle trees are rebuilt', trees.invalidPartitions.size > 0);
    for (const partition of trees.invalidPartitions) this.requested.add(partition);
    const requested = [...this.requested];
    const missing = requested.filter((partition) => !trees.isComplete(partition));
    const buildsUntracked = this.areUntrackedRequested && !trees.areUntrackedEmpty;
    const isBuilding = missing.length > 0 || buildsUntracked;
    const scanned = isBuilding ? missing : requested.slice(0, VERIFIED_COUNT_MAX);
    const includesUntracked = isBuilding ? buildsUntracked : this.areUntrackedRequested;
    this.partitions = includesUntracked ? allPartitions(partitionCount) : scanned;
    trees.beginScan(scanned, includesUntracked);
  }

  private endScan(context: Context): void {
    const { counters } = this;
    const { trees, replica } = this.options;
    const { partition, corruptCount, strayCount, isBuilt, isMismatch, needsRescan } = trees.endScan(
      (gaps) => replica.onStaleRecords(gaps),
    );
    if (needsRescan) return this.verify(partition);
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
