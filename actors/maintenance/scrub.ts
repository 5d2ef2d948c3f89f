/**
 * The scrub: a background scan that reads everything a node stores, once after startup and then
 * once per period. It finds corruption while other nodes still have intact replicas. The store
 * verifies the checksum of everything that it reads, and fails if the corruption goes beyond
 * individual records. The scrub handles individual corrupt records.
 *
 * The scrub also maintains the Merkle trees. The first pass builds them, and later passes verify
 * them against the records. A partition whose trees were invalidated is scanned immediately.
 *
 * Invariants:
 * 1. A partition with corrupt records is marked for anti-entropy, which restores them from the
 *    other replica nodes.
 * 2. A corrupt hint is dropped, because it cannot be delivered.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { Background } from '../../lib/core/config/background.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import type { Admission } from '../replica/admission.ts';
import type { HintTable } from '../replica/hint-table.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import { type RecordSource, RecordWalk } from '../replica/record-walk.ts';

interface ScrubOptions {
  readonly partitionCount: number;
  readonly replica: RecordSource;
  readonly hints: Pick<HintTable, 'nextPartition' | 'entries' | 'drop'>;
  readonly metadata: Pick<PartitionMetadata, 'requireSync'>;
  readonly trees: RangeTrees;
  readonly admission: Pick<Admission, 'admit'>;
  readonly limits: Pick<Limits, 'maintainCountMax'>;
  readonly background: Pick<Background, 'scrubPeriodMs'>;
  /** The delay between the first tick and the first pass. @default 0 */
  readonly scrubDelayMs?: number | undefined;
}

/**
 * A node's counters for the scrub, which reads all stored data in the background to find
 * corruption.
 */
export interface ScrubCounters {
  /**
   * The number of times that this node has finished checking all its data for corruption in the
   * background (a scrub).
   */
  scrubPassCount: number;
  /**
   * The number of records that the background check for corruption (the scrub) has read, including
   * writes held for other nodes.
   */
  scrubReadCount: number;
  /**
   * The number of times that the background check for corruption (the scrub) found a corrupt
   * record, including writes held for other nodes.
   */
  scrubCorruptCount: number;
  /**
   * The number of times that the background check for corruption (the scrub) computed a partition's
   * Merkle trees, the hashes that replicas compare to find differences.
   */
  scrubBuiltCount: number;
  /**
   * The number of partitions whose Merkle trees (the hashes that replicas compare to find
   * differences) did not match the stored records, although the records were intact.
   */
  scrubMismatchCount: number;
  /**
   * The number of misplaced records, which this node stores although their keys belong to other
   * nodes. It is updated after each complete background check of the node's data (a scrub).
   */
  scrubStrayCount: number;
}

type Pass =
  | { readonly type: 'waiting'; readonly untilMs: number }
  | { readonly type: 'records'; readonly startedMs: number; partition: number }
  | {
      readonly type: 'hints';
      readonly startedMs: number;
      partition: PartitionId | null;
      after: RecordKey | null;
    };

/**
 * Scales the size of a scrub step. The base is the number of records that other background work may
 * write in one turn. The scrub reads this many times as much, because reads are cheaper.
 */
const READS_PER_WRITE = 4;
/**
 * A large record counts as one extra read per this many bytes. Otherwise, a turn that reads large
 * records would take much longer than others.
 */
const BYTES_PER_READ = 4096;
const HINT_PAGE_COUNT = 16;
/** The delay between two scrub steps. `RETRY_MS` applies if admission control postponed a step. */
const STEP_MS = 1;
const RETRY_MS = 25;

export class Scrub {
  private readonly options: ScrubOptions;
  private readonly walk: RecordWalk;
  private pass: Pass = { type: 'waiting', untilMs: 0 };
  private hasStarted = false;
  /**
   * The number of misplaced records found in the scrub's current pass. A record is misplaced if
   * this node is not one of its replica nodes.
   */
  private strayCount = 0;
  /**
   * True if the current partition scan is part of the scrub's periodic pass over all data, and
   * false if it rebuilds invalidated Merkle trees.
   */
  private isPassScan = false;
  readonly counters: ScrubCounters = {
    scrubPassCount: 0,
    scrubReadCount: 0,
    scrubCorruptCount: 0,
    scrubBuiltCount: 0,
    scrubMismatchCount: 0,
    scrubStrayCount: 0,
  };

  constructor(options: ScrubOptions) {
    this.options = options;
    this.walk = new RecordWalk(options.replica);
  }

  get isIdle(): boolean {
    const { trees } = this.options;
    const hasScan = trees.scanned !== null || trees.invalidPartition !== null;
    return this.hasStarted && this.pass.type === 'waiting' && !hasScan;
  }

  /**
   * The completed fraction of the scrub's current pass over all data, from 0 to 1, or `null`
   * between passes.
   */
  get progress(): number | null {
    if (this.pass.type === 'waiting') return null;
    return this.pass.type === 'hints' ? 1 : this.pass.partition / this.options.partitionCount;
  }

  /**
   * Reads the next batch of records if admission control allows it.
   * @returns the delay until the next tick, in milliseconds
   */
  tick(context: Context): number {
    const { admission, limits } = this.options;
    if (!this.hasStarted) {
      this.pass = { type: 'waiting', untilMs: context.nowMs + (this.options.scrubDelayMs ?? 0) };
    }
    this.hasStarted = true;
    if (this.pass.type === 'waiting' && context.nowMs >= this.pass.untilMs) {
      this.pass = { type: 'records', startedMs: context.nowMs, partition: 0 };
      this.strayCount = 0;
    }
    if (this.isIdle) return this.idleDelayMs(context);
    const isTiny = context.probe.buggify('scrub: slices of one record');
    const countMax = isTiny ? 1 : READS_PER_WRITE * limits.maintainCountMax;
    if (!admission.admit('scrub', countMax, context.nowMs)) return RETRY_MS;
    for (let count = 0; count < countMax && !this.isIdle; ) {
      count += this.read(context, countMax - count);
    }
    return this.isIdle ? this.idleDelayMs(context) : STEP_MS;
  }

  private idleDelayMs({ nowMs }: Context): number {
    const { pass } = this;
    return pass.type === 'waiting' ? Math.max(1, pass.untilMs - nowMs) : STEP_MS;
  }

  /**
   * Continues the scan where the last step ended.
   * @returns the cost in reads, which is at least 1
   */
  private read(context: Context, countMax: number): number {
    const { trees } = this.options;
    if (trees.scanned === null) {
      const { invalidPartition } = trees;
      const partition = invalidPartition ?? this.nextPartition();
      this.isPassScan = invalidPartition === null;
      if (partition === null) return this.readHints(context, countMax);
      trees.beginScan(partition);
    }
    return this.readRecords(context, countMax);
  }

  /**
   * Returns the next partition to scrub, or `null` once all partitions are done and only the hints
   * remain.
   */
  private nextPartition(): PartitionId | null {
    const { pass } = this;
    if (pass.type !== 'records') return null;
    if (pass.partition < this.options.partitionCount) return pass.partition++ as PartitionId;
    const partition = this.options.hints.nextPartition(null);
    this.pass = { type: 'hints', startedMs: pass.startedMs, partition, after: null };
    return null;
  }

  private readRecords(context: Context, countMax: number): number {
    const { trees } = this.options;
    const { partition, position } = trees.scanned!;
    let count = 0;
    const interval = { after: position, through: null };
    const last = this.walk.walk(partition, interval, countMax, (entry) => {
      trees.addScanned(entry);
      this.counters.scrubReadCount++;
      count += entry.record === CORRUPT ? 1 : 1 + Math.floor(entry.record.length / BYTES_PER_READ);
      return count < countMax;
    });
    if (last === null) this.endScan(context, partition);
    return Math.max(1, count);
  }

  private endScan(context: Context, partition: PartitionId): void {
    const { counters } = this;
    const { corruptCount, strayCount, isBuilt, isMismatch } = this.options.trees.endScan();
    context.probe.sometimes('scrub: found damage', corruptCount > 0);
    context.probe.sometimes('scrub: built trees again', isBuilt && counters.scrubPassCount > 0);
    counters.scrubCorruptCount += corruptCount;
    if (isBuilt) counters.scrubBuiltCount++;
    if (isMismatch) counters.scrubMismatchCount++;
    if (corruptCount > 0 || isMismatch) this.options.metadata.requireSync(partition);
    if (this.isPassScan) this.strayCount += strayCount;
  }

  private readHints(context: Context, countMax: number): number {
    const { pass } = this;
    const { hints, background } = this.options;
    if (pass.type !== 'hints') return 1;
    if (pass.partition === null) {
      this.counters.scrubPassCount++;
      this.counters.scrubStrayCount = this.strayCount;
      this.pass = { type: 'waiting', untilMs: pass.startedMs + background.scrubPeriodMs };
      return 1;
    }
    const wantedCount = Math.min(countMax, HINT_PAGE_COUNT);
    const page = hints.entries(pass.partition, pass.after, wantedCount);
    for (const { key, hint } of page) {
      if (hint !== CORRUPT) continue;
      context.probe.sometimes('scrub: found a damaged hint', true);
      this.counters.scrubCorruptCount++;
      hints.drop(context, pass.partition, key);
    }
    this.counters.scrubReadCount += page.length;
    if (page.length < wantedCount) {
      pass.partition = hints.nextPartition(pass.partition);
      pass.after = null;
    } else {
      pass.after = page.at(-1)!.key;
    }
    return Math.max(1, page.length);
  }
}
