/**
 * The background writer of a store. It flushes the frozen write buffer in slices, either to a
 * sorted run or, while they are small, to the ordered tables. It also runs compactions, defragments
 * the block file and checkpoints SQLite's own WAL.
 *
 * Most of this work happens between turns, in {@link BackgroundWriter.work}. If that is too slow,
 * commits do the rest in {@link BackgroundWriter.keepUp}. This backpressure keeps the buffers
 * bounded.
 *
 * Invariants:
 * 1. The frozen buffer's WAL rows are fsynced before its first record is flushed, unless one
 *    transaction flushes them all. Otherwise a power loss could leave part of a commit in the
 *    tables and lose the rest.
 * 2. `checkpointedNumber` is never ahead of what is durable in the runs and tables.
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
 * A background checkpoint runs when SQLite's WAL reaches this fraction of a full write buffer. The
 * block file is fsynced after the same number of pages. A fraction of 1/16 stalled the thread for
 * longer, and made the slowest requests 50% slower.
 */
const WAL_PART_MAX = 1 / 64;

/**
 * If no background work runs, a checkpoint is forced when SQLite's WAL exceeds its normal limit by
 * this factor.
 */
const WAL_HARD_FACTOR = 4;

const WAL_PAGES_MIN = 8;

/**
 * The number of records that each transaction flushes when the flush cannot wait for later turns:
 * on close, or after the buffer limits were lowered.
 */
const BIG_SLICE_COUNT = 4096;

/**
 * The maximum number of steps spent on reclaiming space when a store closes. The next session does
 * the rest.
 */
const LAST_STEP_COUNT = 64;

/** Writing a row to a run is this many times cheaper than writing it to an ordered table. */
const RUN_DISCOUNT = 4;

/**
 * The flush of the frozen buffer must be complete when the active buffer is filled to this
 * fraction.
 */
const WRITTEN_AT = 1 / 2;

/**
 * The number of records by which a flush to a sorted run may be ahead of schedule. The schedule
 * follows how fast the active write buffer fills. While ahead of it, the flush takes at most one
 * step per commit.
 */
const AHEAD_COUNT = 4 * RUN_SLICE_COUNT;

/**
 * The factor by which background work slows down while the store is busy. Slowing down is safe,
 * because commits do the remaining flushing ({@link BackgroundWriter.keepUp}) and reads do not
 * depend on it. At full speed, background work made requests queue up for several seconds.
 */
const BUSY_FACTOR = 16;

/**
 * The increment of the store's activity score (`busyCount`). Each call of
 * {@link BackgroundWriter.work} adds it if there were gets or commits since the last call, and
 * otherwise subtracts 1. The store counts as busy from a score of `BUSY_MIN`. `BUSY_MAX` caps the
 * score.
 */
const BUSY_STEP = 4;
const BUSY_MIN = 32;
const BUSY_MAX = 40;

/** The components of a store that the background writer uses. */
interface WriterParts {
  readonly log: WriteAheadLog;
  readonly database: StoreDatabase;
  readonly tables: OrderedTables;
  readonly session: StoreSession;
}

type WriterOptions = Pick<NodeStoreOptions, 'limits' | 'writesDirectly' | 'writesRuns'>;

export class BackgroundWriter {
  /** The frozen write buffer that is being flushed, or `null` if there is none. */
  frozen: FrozenBuffer | null = null;
  /**
   * False if {@link work} has nothing to do, except for moving large records that reads have found.
   */
  hasWork = true;
  /**
   * The last commit that is durable in the runs and tables. A WAL file without later commits can be
   * reused.
   */
  checkpointedNumber = 0;
  /** True if the last write was rolled back because the disk is full. */
  hitDiskFull = false;
  /**
   * True if the last checkpoint was incomplete, because the disk was full or a backup or follower
   * still reads an earlier state.
   */
  private isCheckpointBlocked = false;
  /**
   * The writer of the run that receives the frozen buffer, or `null` if the buffer goes to the
   * ordered tables.
   */
  private run: RunWriter | null = null;
  private readonly compactions: CompactionScheduler;
  private readonly defragmenter: Defragmenter;
  /**
   * The number of records that background work has been allowed to write, but has not written yet.
   */
  private creditCount = 0;
  /**
   * A score that rises while the store is used between calls of {@link work}, and falls while it is
   * idle.
   */
  private busyCount = 0;
  /** The session's total of gets and commits at the last call of {@link work}. */
  private seenUseCount = 0;
  /**
   * The starting point for pacing the flush: how full the active write buffer was, as a fraction,
   * when the flush could begin. It is `null` until then.
   */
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

  /** Prepares background work. Call this when the store becomes writable. */
  begin(): void {
    this.checkpointedNumber = this.session.meta.writtenNumber;
    this.tables.begin();
    this.compactions.plan(true);
    // This checkpoint frees the pages that replaced runs from the last session still occupy in the
    // block file. Without it, a short session would grow the file instead of reusing those pages.
    if (this.tables.runs.allocator.isReleasable) this.checkpoint(0);
    this.hasWork = true;
  }

  /**
   * Freezes a full write buffer and prepares its flush.
   *
   * @param lastNumber The last commit in the buffer.
   */
  startFlush(buffer: WriteBuffer, lastNumber: number): void {
    this.frozen = new FrozenBuffer(buffer, lastNumber);
    this.run = this.flushesToTables(buffer)
      ? null
      : new RunWriter(this.tables.runs, lastNumber, buffer.count, []);
    this.usedAtStart = null;
    this.hasWork = true;
  }

  /**
   * Returns true if a buffer should be flushed to the ordered tables. That is impossible once a run
   * exists, because the run would shadow the newer records.
   */
  private flushesToTables(buffer: WriteBuffer): boolean {
    const { runs } = this.tables;
    const { writesDirectly = false, writesRuns = false } = this.options;
    if (buffer.count === 0) return true;
    if (runs.runs.length > 0 || writesRuns) return false;
    return writesDirectly || runs.areTablesSmall(buffer);
  }

  /** False while the frozen buffer's WAL rows are still waiting for their fsync. */
  private get mayWrite(): boolean {
    const { frozen } = this;
    return frozen === null || frozen.lastNumber <= this.log.syncedNumber;
  }

  /** True if everything that has been flushed is durable. */
  private get isCheckpointed(): boolean {
    return this.checkpointedNumber === this.session.meta.writtenNumber;
  }

  /**
   * Flushes enough of the frozen buffer to finish well before the active buffer is full. It takes
   * small steps, because requests wait for each one.
   *
   * @param used The fraction of the active buffer that is filled.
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

  /**
   * Takes one step of a flush to a run, and further steps while fewer than `pacedCount` records are
   * flushed.
   */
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

  /**
   * Takes the next step that a flush needs: a checkpoint, a compaction step that is due, sorting
   * keys or writing a batch of records.
   */
  private step(frozen: FrozenBuffer): void {
    const { due } = this.compactions;
    if (this.database.walPages >= this.walPagesMax) this.checkpoint(this.walPagesMax);
    else if (due !== undefined) this.stepCompaction(due);
    else if (!frozen.sortNext()) this.flushSlice(frozen, RUN_SLICE_COUNT);
  }

  /**
   * Does one step of background work between turns.
   *
   * @param useCount The session's total of gets and commits.
   * @returns `true` if more work can be done immediately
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

  /** True if the store has had gets or commits in most recent turns. */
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

  /** True if a checkpoint would free pages of the block file. */
  private get isReleaseDue(): boolean {
    return !this.isCheckpointBlocked && this.tables.runs.allocator.isReleasable;
  }

  private get hasUnusedBlocks(): boolean {
    return this.tables.runs.legacyBlocks?.mayHaveUnused === true;
  }

  private get isShrinkDue(): boolean {
    return this.isReleaseDue || this.hasUnusedBlocks || this.defragmenter.isDue;
  }

  /** Takes one step to reclaim disk space. Call this only if {@link isShrinkDue} is true. */
  private shrink(): void {
    const { runs } = this.tables;
    if (this.isReleaseDue) this.checkpoint(0);
    else if (this.hasUnusedBlocks) this.write(() => runs.legacyBlocks!.removeUnused(runs.runs));
    else if (this.defragmenter.isDue) this.defragmenter.step((work) => this.write(work));
  }

  private doPart(recordCountMax: number): void {
    const { due, overdue, reclaiming } = this.compactions;
    // Only an idle store reclaims space. In a busy one, flushes drive the compactions and new runs
    // fill the free pages.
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

  /**
   * Returns true if background work may write the next batch of rows to a sorted run. One step's
   * record budget can be smaller than a batch (`RUN_SLICE_COUNT`), so the budgets of successive
   * steps are added up.
   */
  private mayWriteRun(recordCountMax: number): boolean {
    this.creditCount += (recordCountMax * RUN_DISCOUNT) / (this.isBusy ? BUSY_FACTOR : 1);
    if (this.creditCount < RUN_SLICE_COUNT) return false;
    this.creditCount = 0;
    return true;
  }

  /** Flushes `recordCount` records of the frozen buffer, or slightly fewer if they go to a run. */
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

  /**
   * Runs compaction steps until no compaction has enough budget left for another step. Flushes add
   * to that budget.
   */
  private runDueCompactions(): void {
    while (!this.hitDiskFull) {
      const { due } = this.compactions;
      if (due === undefined) return;
      this.stepCompaction(due);
    }
  }

  /**
   * Finishes the remaining compaction and defragmentation before the store closes, unless that
   * would take long.
   */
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

  /**
   * Flushes one batch of the frozen write buffer's records in a transaction, and returns the number
   * of records written.
   */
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
      // The first run creates the block file, which must be watched for deletion from now on.
      this.log.trackFiles();
      this.compactions.plan();
    }
    return records.length;
  }

  private stepCompaction(compaction: Compaction): void {
    const isDone = compaction.step((work) => this.write(work));
    // An unfinished compaction continues later. If the disk is full, it is aborted and starts over
    // another time.
    if (!isDone && !this.hitDiskFull) return;
    this.compactions.end(compaction, isDone);
    if (isDone) this.compactions.plan();
  }

  /**
   * Runs one background transaction, without an fsync of its own. Returns `false` if the disk is
   * full.
   */
  private write(work: () => void): boolean {
    this.hasWork = true;
    const { meta } = this.session;
    this.hitDiskFull = !tryWrite(
      () => this.database.transaction(work),
      this.database.connection.name,
    );
    if (this.hitDiskFull) {
      // The in-memory metadata must be rolled back with the transaction. Otherwise `writtenNumber`
      // would count an unflushed commit as flushed, and the next probe of the full disk would save
      // that number.
      this.session.meta = meta;
      return false;
    }
    const { blocks } = this.tables.runs;
    if (blocks.unsyncedCount >= this.walPagesMax) blocks.sync();
    this.checkpoint(WAL_HARD_FACTOR * this.walPagesMax);
    return true;
  }

  /** Runs a checkpoint if any flushed records are not durable yet. */
  checkpointFlushed(): void {
    if (!this.isCheckpointed) this.checkpoint(0);
  }

  /**
   * Returns true if SQLite's WAL must be retained because a continuous backup is copying the
   * database file. The retained space is limited. It includes the pages of replaced runs in the
   * block file, which cannot be freed during the copy either.
   */
  private readonly isFileCopied = (walPages: number): boolean =>
    this.log.isFileCopied(walPages * PAGE_SIZE + this.tables.runs.allocator.retiredBytes);

  /**
   * Checkpoints SQLite's WAL if it has at least `pageCountMin` pages, and then frees the block
   * file's pages that belonged to replaced runs.
   */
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

/** Encodes a record as a row of a run. The returned bytes are valid until the next call. */
function sealForRun({ keyspaceId, key, record }: LogRecord, keyBytes: Uint8Array): Uint8Array {
  if (isRemoval(record)) return sealRemoval(keyspaceId, keyBytes);
  return isLarge(key, record)
    ? sealPointer(keyspaceId, keyBytes)
    : sealRecord(keyspaceId, keyBytes, record);
}
