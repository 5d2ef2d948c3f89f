/**
 * The scrub: a background scan that reads everything a node stores once per period. It finds
 * corruption while other nodes still have intact replicas. The store verifies the checksum of
 * everything that it reads, and fails if the corruption goes beyond individual records. The scrub
 * handles individual corrupt records.
 *
 * A pass reads the records of all partitions in key order, in bursts of {@link BURST_BYTES} that are
 * spread over the period, and then reads the hints. It continues after a restart (`scrub-cursor.ts`),
 * and every start allows one burst, so a series of short-lived processes also completes a pass. There
 * are no pauses in a small or suspect store, or directly after a corrupt record.
 *
 * The scrub also runs the builder of the Merkle trees (`tree-builder.ts`), which never waits for a
 * pause. The builder verifies all trees after the pass has read the records, and removes the corrupt
 * records from them. It does so earlier for the partitions in which the pass has found corruption.
 * The verification also finds stale records, whose checksums are valid (`stale-keys.ts`).
 *
 * Invariants:
 * 1. A partition with corrupt records is marked for anti-entropy, which restores them from the
 *    other replica nodes.
 * 2. A corrupt hint is dropped, because it cannot be delivered.
 */
import { allPartitions, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import type { Background } from '../../lib/core/config/background.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { CORRUPT, type PartitionStore } from '../../lib/core/store/partition-store.ts';
import type { HintTable } from '../replica/hint-table.ts';
import { RecordWalk, type WalkSource } from '../replica/record-walk.ts';
import { ScrubCursor } from './scrub-cursor.ts';
import { TreeBuilder, type TreeBuilderOptions } from './tree-builder.ts';

interface ScrubOptions extends TreeBuilderOptions {
  readonly store: WalkSource & Pick<PartitionStore, 'get' | 'notes' | 'dropCaches'>;
  readonly hints: Pick<HintTable, 'nextPartition' | 'entries' | 'drop'>;
  readonly limits: Pick<InternalLimits, 'maintainCountMax'>;
  readonly background: Pick<Background, 'scrubPeriodMs'>;
  /** The delay between the first tick and the first pass. @default 0 */
  readonly scrubDelayMs?: number | undefined;
  /** True if the first pass must read the whole store at full speed. @default false */
  readonly mayBeCorrupt?: boolean | undefined;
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

type Phase =
  | { readonly type: 'new' | 'starting' | 'waiting' | 'paused' | 'records' }
  | { readonly type: 'hints'; partition: PartitionId | null; after: RecordKey | null };

/** The amount of data that a pass reads between two pauses. */
const BURST_BYTES = 1024 * 1024;
/** A store of up to this size is read without pauses, and from its beginning after each start. */
const SMALL_STORE_BYTES = 8 * 1024 * 1024;
/** The estimated size of a record's key and row, which counts toward both sizes above. */
const ROW_BYTES = 64;
/** A pass is planned to take this fraction of the period, which leaves time for delays. */
const PERIOD_FRACTION = 0.9;
/** A burst that the simulator ends early counts as this fraction of the store, so that restarts fall into its pause. */
const SHORT_BURST_FRACTION = 1 / 4;
/**
 * After a corrupt record, a pass reads this fraction of the store before it has the trees verified.
 * Corrupt records are often adjacent, and each verification passes all rows of the store.
 */
const SUSPECT_FRACTION = 1 / 16;
/** A step of the tree builder reads this many times as many records as a step of a pass. */
const OUTLINES_PER_READ = 4;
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
/** The number of outlines that a manual repair verifies at a time. Requests wait meanwhile. */
const VERIFICATION_STEP_COUNT = 512;
const HINT_PAGE_COUNT = 16;
/** The delay between two scrub steps. */
const STEP_MS = 1;

export class Scrub {
  private readonly options: ScrubOptions;
  private readonly walk: RecordWalk;
  private readonly partitions: readonly PartitionId[];
  private readonly builder: TreeBuilder;
  private readonly cursor: ScrubCursor;
  private phase: Phase = { type: 'new' };
  /** When the next burst is due, or when the running one was. */
  private dueMs = 0;
  /** When the pass began or resumed, and how much it had read by then. */
  private resumed = { atMs: 0, readBytes: 0 };
  /** The amount of data that the running burst has read. */
  private burstBytes = 0;
  /** True if the simulator ends this burst after one record, so that a small store pauses and resumes like a large one. */
  private isBurstShort = false;
  /** The amount of data read since the first corrupt record that the trees may still include. */
  private suspectBytes = 0;
  /** True if the builder was asked to verify the partitions of all such records. */
  private isVerifying = false;
  private corruptHintCount = 0;
  private readonly counts = { scrubPassCount: 0, scrubReadCount: 0, scrubStrayCount: 0 };

  constructor(options: ScrubOptions) {
    const { store, trees } = options;
    this.options = options;
    this.walk = new RecordWalk(store, 'records');
    this.partitions = allPartitions(options.partitionCount);
    this.builder = new TreeBuilder(options);
    this.cursor = new ScrubCursor(store.notes);
    for (const { partition, key } of this.cursor.found) {
      if (store.get(partition, key) === CORRUPT) trees.markCorrupt(partition, key);
    }
    if (options.mayBeCorrupt !== true) return;
    this.cursor.rewind();
    this.cursor.isUrgent = true;
  }

  get counters(): ScrubCounters {
    const { counters } = this.builder;
    const scrubCorruptCount = counters.scrubCorruptCount + this.corruptHintCount;
    return { ...this.counts, ...counters, scrubCorruptCount };
  }

  get isIdle(): boolean {
    return this.phase.type !== 'new' && !this.isReading && this.builder.isIdle;
  }

  private get isReading(): boolean {
    return this.phase.type === 'records' || this.phase.type === 'hints';
  }

  /**
   * The completed fraction of the scrub's current pass over all data, from 0 to 1, or `null`
   * between passes.
   */
  get progress(): number | null {
    if (!this.isReading && this.phase.type !== 'paused') return null;
    const { isAtEnd, readBytes } = this.cursor;
    return isAtEnd ? 1 : this.fractionOf(readBytes + this.burstBytes);
  }

  /**
   * Reads the next batch of records.
   * @returns the delay until the next tick, in milliseconds
   */
  tick(context: Context): number {
    const { limits } = this.options;
    const { nowMs } = context;
    const stepCount = READS_PER_WRITE * limits.maintainCountMax;
    if (this.phase.type === 'new') this.start(context, stepCount);
    if (!this.isReading && nowMs >= this.dueMs) this.beginBurst(context);
    if (this.isIdle) return Math.max(1, this.dueMs - nowMs);
    const isSingle = context.probe.buggify('scrub: slices of one record') || this.isBurstShort;
    const countMax = isSingle ? 1 : context.sliceOf(stepCount);
    for (let count = 0; count < countMax && !this.isIdle; ) {
      count += Math.max(1, this.read(context, countMax - count));
    }
    return this.isIdle ? Math.max(1, this.dueMs - nowMs) : STEP_MS;
  }

  /** Starts to verify the trees of one partition, or of all if it is `null`, for a manual repair. */
  beginVerification(partition: PartitionId | null): void {
    // A running scan may have read cached pages, so it starts again.
    this.options.trees.cancelScan();
    if (partition === null) this.builder.verifyAll();
    else this.builder.verify(partition);
  }

  /**
   * Verifies the next batch of records without waiting for a tick.
   * @returns `true` if more remain
   */
  continueVerification(context: Context): boolean {
    const { builder } = this;
    let leftCount = VERIFICATION_STEP_COUNT;
    while (leftCount > 0 && !builder.isIdle)
      leftCount -= Math.max(1, builder.advance(context, leftCount));
    return !builder.isIdle;
  }

  /** Saves the position of the pass before the store is closed. */
  close(): void {
    this.cursor.save();
  }

  // ---------------------------------------------------------------- scheduling passes and bursts

  private start(context: Context, stepCount: number): void {
    const { scrubDelayMs = 0, background } = this.options;
    const { cursor } = this;
    this.phase = { type: 'starting' };
    this.dueMs = context.nowMs + scrubDelayMs;
    cursor.checkedMs ??= context.wallMs;
    if (cursor.isUrgent) cursor.save();
    // Missing trees do not wait for the delay, because maps are slower until the replicas have been compared.
    this.builder.buildMissing();
    // An application may always exit before the delay ends. Once a pass is overdue, each start
    // therefore reads one batch immediately.
    const isOverdue = Math.abs(context.wallMs - cursor.checkedMs) > background.scrubPeriodMs;
    if (!isOverdue || scrubDelayMs === 0) return;
    for (let count = 0; count < stepCount && !cursor.isAtEnd; ) {
      count += Math.max(1, this.readRecords(stepCount - count));
    }
    if (cursor.isAtEnd) this.rewind(context);
  }

  private beginBurst(context: Context): void {
    const { trees, partitionCount } = this.options;
    const { cursor, phase } = this;
    this.isBurstShort = context.probe.buggify('scrub: pause in a small store');
    if (phase.type === 'starting') {
      const isSmall =
        trees.completeCount === partitionCount && this.storeBytes <= SMALL_STORE_BYTES;
      if (isSmall && !this.isBurstShort) cursor.rewind();
      context.probe.sometimes('scrub: a pass continues after a restart', cursor.after !== null);
    }
    // A store that fits in its cache would otherwise never be read from the disk again.
    if (phase.type === 'waiting') this.options.store.dropCaches?.();
    if (phase.type !== 'paused') {
      this.dueMs = context.nowMs;
      this.resumed = { atMs: context.nowMs, readBytes: cursor.readBytes };
    }
    this.phase = { type: 'records' };
  }

  private get storeBytes(): number {
    const { count, bytes } = this.options.trees.size;
    return bytes + count * ROW_BYTES;
  }

  private fractionOf(bytes: number): number {
    return Math.min(1, bytes / Math.max(1, this.storeBytes));
  }

  private get nextPassMs(): number {
    const { atMs, readBytes } = this.resumed;
    return atMs + (1 - this.fractionOf(readBytes)) * this.options.background.scrubPeriodMs;
  }

  /** Pauses after a full burst, for the burst's part of the period. */
  private pauseIfDue(): void {
    const { cursor, burstBytes } = this;
    const isForced = burstBytes > 0 && this.isBurstShort;
    if (isForced) this.isBurstShort = false;
    if (burstBytes < BURST_BYTES && !isForced) return;
    cursor.readBytes += burstBytes;
    this.burstBytes = 0;
    const { storeBytes } = this;
    if (storeBytes <= SMALL_STORE_BYTES && !isForced) return;
    cursor.save();
    if (cursor.found.length > 0) this.suspectBytes += burstBytes;
    if (this.suspectBytes > SUSPECT_FRACTION * storeBytes)
      this.verify(cursor.found.map(({ partition }) => partition));
    if (cursor.isUrgent || cursor.found.length > 0) return;
    const { scrubPeriodMs } = this.options.background;
    const fraction = isForced ? SHORT_BURST_FRACTION : burstBytes / storeBytes;
    const pauseMs = PERIOD_FRACTION * scrubPeriodMs * fraction;
    this.dueMs = Math.min(this.dueMs + pauseMs, this.nextPassMs);
    this.phase = { type: 'paused' };
  }

  private endPass(context: Context): void {
    this.counts.scrubPassCount++;
    this.counts.scrubStrayCount = this.builder.strayCount;
    this.rewind(context);
    this.burstBytes = 0;
    this.phase = { type: 'waiting' };
    this.dueMs = this.nextPassMs;
  }

  /** Moves the cursor back to the first key, after it has passed the last one. */
  private rewind({ wallMs }: Context): void {
    const { cursor } = this;
    cursor.rewind();
    cursor.isUrgent = false;
    // The time is updated rarely, so that a process that only reads has nothing to save.
    const ageMs = Math.abs(wallMs - cursor.checkedMs!);
    if (ageMs > this.options.background.scrubPeriodMs / 2) cursor.checkedMs = wallMs;
    if (cursor.isPassSaved) cursor.save();
  }

  // -------------------------------------------------------------------- reading records and hints

  /**
   * Continues where the last step ended.
   * @returns the cost in reads
   */
  private read(context: Context, countMax: number): number {
    const { builder, cursor, phase } = this;
    if (!builder.isIdle) {
      const count = builder.advance(context, countMax === 1 ? 1 : countMax * OUTLINES_PER_READ);
      return Math.ceil(count / OUTLINES_PER_READ);
    }
    if (phase.type === 'hints') return this.readHints(context, phase, countMax);
    if (this.isVerifying) {
      // The builder is idle, so the trees know the corrupt keys.
      cursor.found = [];
      this.suspectBytes = 0;
      this.isVerifying = false;
    }
    if (cursor.isAtEnd) {
      const partition = this.options.hints.nextPartition(null);
      this.phase = { type: 'hints', partition, after: null };
      return 0;
    }
    const count = this.readRecords(countMax);
    this.pauseIfDue();
    return count;
  }

  private readRecords(countMax: number): number {
    const { cursor } = this;
    const interval = { after: cursor.after, through: null };
    let count = 0;
    cursor.after = this.walk.walk(this.partitions, interval, countMax, (entry) => {
      const { record } = entry;
      if (record === CORRUPT) cursor.addFound(entry);
      const size = record === CORRUPT ? 0 : record.length;
      this.counts.scrubReadCount++;
      this.burstBytes += ROW_BYTES + size;
      count += 1 + Math.floor(size / BYTES_PER_READ);
      return count < countMax;
    });
    cursor.isAtEnd = cursor.after === null;
    if (!cursor.isAtEnd) return countMax;
    this.builder.verifyAll();
    this.isVerifying = true;
    return count;
  }

  private verify(partitions: readonly PartitionId[]): void {
    for (const partition of partitions) this.builder.verify(partition);
    this.isVerifying = true;
  }

  private readHints(context: Context, phase: Phase & { type: 'hints' }, countMax: number): number {
    const { hints } = this.options;
    if (phase.partition === null) {
      this.endPass(context);
      return 0;
    }
    const wantedCount = Math.min(countMax, HINT_PAGE_COUNT);
    const page = hints.entries(phase.partition, phase.after, wantedCount);
    for (const { key, hint } of page) {
      if (hint !== CORRUPT) continue;
      context.probe.sometimes('scrub: a hint is corrupt', true);
      this.corruptHintCount++;
      hints.drop(context, phase.partition, key);
    }
    this.counts.scrubReadCount += page.length;
    if (page.length < wantedCount) {
      phase.partition = hints.nextPartition(phase.partition);
      phase.after = null;
    } else {
      phase.after = page.at(-1)!.key;
    }
    return page.length;
  }
}
