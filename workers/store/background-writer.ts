/**
 * Moves the records of a full buffer to the file, in slices: as a run, or to the ordered tables while
 * these are small. Merges runs, lets their file shrink, and copies SQLite's write-ahead log into the file. Most of this is
 * done between turns, and the rest after a commit, so that the buffers stay bounded.
 *
 * Invariants:
 * 1. The buffer's rows in the log files are synced before the first of its records is written, unless
 *    one transaction writes them all. Otherwise a loss of power could leave a part of a commit in the
 *    tables and nothing of the rest.
 * 2. `checkpointedNumber` is never ahead of what is durable in the tables.
 */
import { isRemoval } from '../../lib/core/store/layers.ts';
import { FrozenBuffer, SLICE_BYTES_MAX } from '../wal/frozen-buffer.ts';
import type { LogRecord } from '../wal/log-file.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import type { WriteBuffer } from '../wal/write-buffer.ts';
import type { Compaction } from './compaction.ts';
import { CompactionScheduler } from './compaction-scheduler.ts';
import { Defragmenter } from './defragmenter.ts';
import type { NodeStoreOptions } from './node-store.ts';
import type { OrderedTables } from './ordered-tables.ts';
import { RUN_SLICE_COUNT, RunWriter } from './run-writer.ts';
import { isLarge, sealPointer, sealRecord, sealRemoval } from './sealed-record.ts';
import type { StoreDatabase } from './store-database.ts';
import { tryWrite } from './store-errors.ts';
import { PAGE_SIZE } from './store-file.ts';
import type { StoreSession } from './store-session.ts';

/**
 * Background work copies the write-ahead log into the file when it is as long as this part of a full
 * buffer. With a log four times as long the thread stood still for longer at a time, and the slowest
 * requests took half as long again. The file of blocks is synced after as many pages.
 */
const WAL_PART_MAX = 1 / 64;

/** Without background work the log is copied when it is this many times as long. */
const WAL_HARD_FACTOR = 4;

const WAL_PAGES_MIN = 8;

/**
 * Records of a slice when there is no next turn to wait for: on close, and at limits that shrank
 * between two opens.
 */
const BIG_SLICE_COUNT = 4096;

/** Steps that a session takes to give space back before it ends. The rest is left to the next one. */
const LAST_STEP_COUNT = 64;

/** A row of a run costs this part of one in an ordered table. */
const RUN_DISCOUNT = 4;

/** The old buffer is written when this part of the present one is in use. */
const WRITTEN_AT = 1 / 2;

/** A run is so many records ahead of that pace, if a commit need not wait for more than one step. */
const AHEAD_COUNT = 4 * RUN_SLICE_COUNT;

/**
 * While a store is in use, background work is this many times slower: {@link BackgroundWriter.keepUp} does the
 * rest at the pace of the puts, and gets need none of it. At full speed each turn of some seconds wrote a slice for each node of the thread, and
 * requests queued up behind them.
 */
const BUSY_FACTOR = 16;

/**
 * A store counts as in use when there were gets or commits between most calls of {@link BackgroundWriter.work}: a call after some
 * adds this much to a count, up to a limit, and any other call takes one off.
 */
const BUSY_STEP = 4;
const BUSY_MIN = 32;
const BUSY_MAX = 40;

/** The parts of a store that the writer uses. */
interface WriterParts {
  readonly log: WriteAheadLog;
  readonly database: StoreDatabase;
  readonly tables: OrderedTables;
  readonly session: StoreSession;
}

type WriterOptions = Pick<NodeStoreOptions, 'limits' | 'writesDirectly' | 'writesRuns'>;

export class BackgroundWriter {
  /** The old buffer, which is being written. */
  frozen: FrozenBuffer | null = null;
  /** False if {@link work} has nothing to do, but for records that reads find misplaced. */
  hasWork = true;
  /** The last commit that is durable in the tables. Log files with no later ones can be used again. */
  checkpointedNumber = 0;
  /** The disk has refused a write, and nothing of it was done. */
  hitDiskFull = false;
  /** The last checkpoint did not copy all: the disk was full, or a backup or a follower reads an earlier state. */
  private isCheckpointBlocked = false;
  /** Takes the old buffer; `null` if that goes to the ordered tables. */
  private run: RunWriter | null = null;
  private readonly compactions: CompactionScheduler;
  private readonly defragmenter: Defragmenter;
  /** Records that background work may write, and has not. */
  private creditCount = 0;
  /** How often the store was used between the last calls of {@link work}. */
  private busyCount = 0;
  /** The gets and commits of this session at the last call of {@link work}. */
  private seenUseCount = 0;
  /** The part of the present buffer that was in use when writing could begin; `null` before. */
  private usedAtStart: number | null = null;
  private readonly log: WriteAheadLog;
  private readonly database: StoreDatabase;
  private readonly tables: OrderedTables;
  private readonly session: StoreSession;
  private readonly walPagesMax: number;
  private readonly options: WriterOptions;

  constructor({ log, database, tables, session }: WriterParts, options: WriterOptions) {
    this.options = options;
    this.log = log;
    this.database = database;
    this.tables = tables;
    this.session = session;
    this.compactions = new CompactionScheduler(tables);
    const pageCount = Math.floor((options.limits.bufferBytesMax * WAL_PART_MAX) / PAGE_SIZE);
    this.walPagesMax = Math.max(WAL_PAGES_MIN, pageCount);
    this.defragmenter = new Defragmenter(tables.runs, this.walPagesMax);
  }

  /** Call this when the file takes writes. */
  begin(): void {
    this.checkpointedNumber = this.session.meta.writtenNumber;
    this.tables.begin();
    this.compactions.plan(true);
    // Otherwise a short session would write behind the free pages that the last one has left.
    if (this.tables.runs.allocator.isReleasable) this.checkpoint(0);
    this.hasWork = true;
  }

  /** Takes a buffer that is full. @param lastNumber The last commit that is in it. */
  startFlush(buffer: WriteBuffer, lastNumber: number): void {
    this.frozen = new FrozenBuffer(buffer, lastNumber);
    this.run = this.flushesToTables(buffer)
      ? null
      : new RunWriter(this.tables.runs, lastNumber, buffer.count, []);
    this.usedAtStart = null;
    this.hasWork = true;
  }

  /** True if a buffer goes to the ordered tables. A run would hide what is written there. */
  private flushesToTables(buffer: WriteBuffer): boolean {
    const { runs } = this.tables;
    const { writesDirectly = false, writesRuns = false } = this.options;
    if (buffer.count === 0) return true;
    if (runs.runs.length > 0 || writesRuns) return false;
    return writesDirectly || runs.areTablesSmall(buffer);
  }

  /** False until a sync has ended that covers the old buffer. */
  private get mayWrite(): boolean {
    const { frozen } = this;
    return frozen === null || frozen.lastNumber <= this.log.syncedNumber;
  }

  /** Everything that was written is durable. */
  private get isCheckpointed(): boolean {
    return this.checkpointedNumber === this.session.meta.writtenNumber;
  }

  /**
   * Writes so much of the old buffer that it is gone long before the present one is full. Many small
   * steps, since requests wait for each.
   *
   * @param used The part of the present buffer that is in use.
   */
  keepUp(used: number): void {
    if (this.frozen === null || (used < WRITTEN_AT && !this.mayWrite)) return;
    this.usedAtStart ??= used;
    const rest = WRITTEN_AT - this.usedAtStart;
    const fraction = used >= WRITTEN_AT ? 1 : (used - this.usedAtStart) / rest;
    const pacedCount = Math.ceil(fraction * this.frozen.buffer.count);
    if (this.run === null || fraction === 1) this.flushUpTo(pacedCount - this.frozen.writtenCount);
    else this.stepTowards(pacedCount);
  }

  /** Takes a step for the run, and more of them if it has fewer records than this. */
  private stepTowards(pacedCount: number): void {
    let wantedCount = pacedCount + AHEAD_COUNT;
    while (this.frozen !== null && !this.hitDiskFull) {
      const { buffer, writtenCount } = this.frozen;
      const leastCount = Math.min(RUN_SLICE_COUNT, buffer.count - writtenCount);
      if (wantedCount - writtenCount < leastCount) return;
      this.step(this.frozen);
      wantedCount = pacedCount;
    }
  }

  /** Does the next part of what a run needs. */
  private step(frozen: FrozenBuffer): void {
    const { due } = this.compactions;
    if (this.database.walPages >= this.walPagesMax) this.checkpoint(this.walPagesMax);
    else if (due !== undefined) this.stepCompaction(due);
    else if (!frozen.sortNext()) this.flushSlice(frozen, RUN_SLICE_COUNT);
  }

  /**
   * Does a part of the work that nobody waits for.
   *
   * @param useCount The gets and commits of this session.
   * @returns `true` if more can be done now
   */
  work(recordCountMax: number, useCount: number): boolean {
    if (!this.mayWrite) return false;
    this.recordUse(useCount);
    if (this.findWork()) this.doPart(recordCountMax);
    this.hasWork = this.findWork();
    return this.hasWork && this.mayWrite && !this.isBusy;
  }

  private recordUse(useCount: number): void {
    const change = useCount === this.seenUseCount ? -1 : BUSY_STEP;
    this.busyCount = Math.max(0, Math.min(BUSY_MAX, this.busyCount + change));
    this.seenUseCount = useCount;
  }

  /** The store is used in most turns. */
  private get isBusy(): boolean {
    return this.busyCount >= BUSY_MIN;
  }

  private findWork(): boolean {
    const { frozen, isCheckpointed, compactions, tables } = this;
    const isCompactionDue =
      (compactions.due ?? compactions.overdue ?? compactions.reclaiming) !== undefined;
    const isCleanupDue = tables.hasMisplaced || this.isShrinkDue;
    return frozen !== null || !isCheckpointed || isCompactionDue || isCleanupDue;
  }

  /** A checkpoint would free pages of the file of blocks. */
  private get isReleaseDue(): boolean {
    return !this.isCheckpointBlocked && this.tables.runs.allocator.isReleasable;
  }

  private get hasUnusedBlocks(): boolean {
    return this.tables.runs.legacyBlocks?.mayHaveUnused === true;
  }

  private get isShrinkDue(): boolean {
    return this.isReleaseDue || this.hasUnusedBlocks || this.defragmenter.isDue;
  }

  /** Takes a step to give space back. Call this if that {@link isShrinkDue}. */
  private shrink(): void {
    const { runs } = this.tables;
    if (this.isReleaseDue) this.checkpoint(0);
    else if (this.hasUnusedBlocks) this.write(() => runs.legacyBlocks!.removeUnused(runs.runs));
    else if (this.defragmenter.isDue) this.defragmenter.step((work) => this.write(work));
  }

  private doPart(recordCountMax: number): void {
    const { due, overdue, reclaiming } = this.compactions;
    // A store that is in use pays for its merges, and fills its free pages with the next runs.
    const isIdle = this.busyCount === 0;
    if (this.database.walPages >= this.walPagesMax) this.checkpoint(this.walPagesMax);
    else if (due !== undefined) {
      if (this.mayWriteRun(recordCountMax)) this.stepCompaction(due);
    } else if (this.frozen !== null) {
      if (this.frozen.sortNext()) return;
      if (this.run === null) this.flushSlice(this.frozen, recordCountMax);
      else if (this.mayWriteRun(recordCountMax)) this.flushSlice(this.frozen, RUN_SLICE_COUNT);
    } else if (!this.isCheckpointed || this.isReleaseDue) this.checkpoint(0);
    else if (overdue !== undefined) {
      if (this.mayWriteRun(recordCountMax)) this.stepCompaction(overdue);
    } else if (this.tables.hasMisplaced) {
      this.write(() => this.tables.moveMisplaced(recordCountMax));
    } else if (isIdle && reclaiming !== undefined) {
      if (this.mayWriteRun(recordCountMax)) this.stepCompaction(reclaiming);
    } else if (this.hasUnusedBlocks || isIdle) this.shrink();
  }

  /** Gathers small slices until they are worth a transaction of a run. */
  private mayWriteRun(recordCountMax: number): boolean {
    this.creditCount += (recordCountMax * RUN_DISCOUNT) / (this.isBusy ? BUSY_FACTOR : 1);
    if (this.creditCount < RUN_SLICE_COUNT) return false;
    this.creditCount = 0;
    return true;
  }

  /** Writes this many records of the old buffer, or somewhat fewer if they go to a run. */
  flushUpTo(recordCount: number): void {
    if (recordCount <= 0 || this.frozen === null) return;
    if (!this.mayWrite && !this.fitsOneTransaction) this.log.sync();
    for (let left = recordCount; left > 0 && this.frozen !== null && !this.hitDiskFull; ) {
      const { buffer, writtenCount } = this.frozen;
      const leastCount = Math.min(RUN_SLICE_COUNT, buffer.count - writtenCount);
      if (this.run !== null && left < leastCount) return;
      this.runDueCompactions();
      if (this.hitDiskFull) return;
      left -= this.flushSlice(this.frozen, Math.min(left, BIG_SLICE_COUNT));
    }
  }

  private get fitsOneTransaction(): boolean {
    const { count, bytes } = this.frozen!.buffer;
    return count <= BIG_SLICE_COUNT && bytes <= SLICE_BYTES_MAX;
  }

  /** Does all merging that is due. */
  private runDueCompactions(): void {
    while (!this.hitDiskFull) {
      const { due } = this.compactions;
      if (due === undefined) return;
      this.stepCompaction(due);
    }
  }

  /** Does what is left of merging and shrinking for a session that ends, unless that takes long. */
  compactOnClose(): void {
    this.runDueCompactions();
    for (const compaction of this.compactions.dueOnClose) {
      while (this.compactions.has(compaction) && !this.hitDiskFull) this.stepCompaction(compaction);
    }
    for (let left = LAST_STEP_COUNT; left > 0 && !this.hitDiskFull && this.isShrinkDue; left--) {
      this.shrink();
    }
    if (!this.hitDiskFull) this.defragmenter.finish((work) => this.write(work));
  }

  /** @returns how many records were written */
  private flushSlice(frozen: FrozenBuffer, recordCountMax: number): number {
    const { run, tables } = this;
    const slice = frozen.slice(recordCountMax);
    const isEnd = frozen.writtenCount + slice.length === frozen.buffer.count;
    const packed = run?.pack(slice, sealForRun, isEnd) ?? null;
    const records = packed === null ? slice : slice.slice(0, packed.rowCount);
    const isLast = isEnd && records.length === slice.length;
    const isDone = this.write(() => {
      if (run === null) for (const record of records) tables.write(record);
      else {
        run.write(packed!, isLast);
        for (const record of records) tables.large.change(record);
      }
      if (isLast) this.session.writeMeta({ writtenNumber: frozen.lastNumber });
    });
    if (!isDone) return 0;
    frozen.advance(records);
    run?.advance(packed!, isLast);
    if (run !== null) this.compactions.addBudget(records.length);
    if (isLast) this.frozen = null;
    if (isLast && run !== null) {
      this.run = null;
      // The first run has created the file of blocks.
      this.log.trackFiles();
      this.compactions.plan();
    }
    return records.length;
  }

  private stepCompaction(compaction: Compaction): void {
    const isDone = compaction.step((work) => this.write(work));
    // A refused merge begins anew: the disk is full, and nobody waits for the merge.
    if (!isDone && !this.hitDiskFull) return;
    this.compactions.end(compaction, isDone);
    if (isDone) this.compactions.plan();
  }

  /** One transaction that nobody waits for. @returns `false` if it was refused */
  private write(work: () => void): boolean {
    this.hasWork = true;
    const { meta } = this.session;
    this.hitDiskFull = !tryWrite(
      () => this.database.transaction(work),
      this.database.connection.name,
    );
    if (this.hitDiskFull) {
      // Otherwise the next probe of the disk would store a `writtenNumber` whose records are not in the tables.
      this.session.meta = meta;
      return false;
    }
    const { blocks } = this.tables.runs;
    if (blocks.unsyncedCount >= this.walPagesMax) blocks.sync();
    this.checkpoint(WAL_HARD_FACTOR * this.walPagesMax);
    return true;
  }

  /** Makes durable what the tables have. */
  checkpointFlushed(): void {
    if (!this.isCheckpointed) this.checkpoint(0);
  }

  /** While the log is held, no page of the file of blocks is freed either. */
  private readonly isFileCopied = (walPages: number): boolean =>
    this.log.isFileCopied(walPages * PAGE_SIZE + this.tables.runs.allocator.retiredBytes);

  /** Copies the write-ahead log into the file if it has this many pages. */
  private checkpoint(pageCountMin: number): void {
    this.hitDiskFull = !tryWrite(() => {
      if (!this.database.checkpoint(pageCountMin, this.isFileCopied)) return;
      this.checkpointedNumber = this.session.meta.writtenNumber;
      if (this.database.isFullyCheckpointed) this.tables.runs.allocator.release();
      this.isCheckpointBlocked = !this.database.isFullyCheckpointed;
    }, this.database.connection.name);
    this.isCheckpointBlocked ||= this.hitDiskFull;
  }
}

/** @returns Bytes that are valid until the next call. */
function sealForRun({ keyspaceId, key, record }: LogRecord, keyBytes: Uint8Array): Uint8Array {
  if (isRemoval(record)) return sealRemoval(keyspaceId, keyBytes);
  return isLarge(key, record)
    ? sealPointer(keyspaceId, keyBytes)
    : sealRecord(keyspaceId, keyBytes, record);
}
