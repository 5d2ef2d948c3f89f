/**
 * The background writer of a store. It flushes the frozen write buffer in slices to the tables,
 * checkpoints SQLite's own WAL, and returns free pages to the file system.
 *
 * This work happens between turns, in {@link BackgroundWriter.work}, and never waits for an fsync. A
 * flush is paced by the rate at which the active buffer fills. If it falls too far behind, the node
 * takes no messages until it has caught up. This backpressure keeps the buffers bounded.
 *
 * Invariants:
 * 1. The frozen buffer's WAL rows are fsynced before its first record is flushed, unless one
 *    transaction flushes them all. Otherwise a power loss could leave part of a commit in the
 *    tables and lose the rest.
 * 2. `checkpointedNumber` is never ahead of what is durable in the tables.
 */
import { FrozenBuffer, SLICE_BYTES_MAX } from '../wal/frozen-buffer.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import type { WriteBuffer } from '../wal/write-buffer.ts';
import type { CheckpointRequest } from './checkpointer.ts';
import type { NodeStoreOptions } from './node-store.ts';
import type { StoreDatabase } from './store-database.ts';
import { tryWrite } from './store-errors.ts';
import { PAGE_SIZE } from './store-file.ts';
import type { StoreSession } from './store-session.ts';
import type { RecordTables } from './tables/record-tables.ts';

/**
 * A background checkpoint runs when SQLite's WAL reaches this fraction of a full write buffer.
 * Smaller checkpoints need more fsyncs, and larger ones make requests wait longer.
 */
const WAL_PART_MAX = 1 / 16;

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
const LAST_STEP_COUNT = 256;

/**
 * The number of records that a busy store flushes in one transaction. Smaller transactions write the
 * pages that they share more often, and larger ones make requests wait longer.
 */
const SLICE_COUNT = 256;

/**
 * The flush of the frozen buffer must be complete when the active buffer is filled to this
 * fraction.
 */
const WRITTEN_AT = 3 / 4;

/** The fraction of the frozen buffer by which a flush may fall behind its schedule. */
const LAG_FRACTION_MAX = 1 / 16;

/**
 * The factor by which background work slows down while the store is busy. Slowing down is safe,
 * because a flush still keeps to its schedule and reads do not
 * depend on it. At full speed, background work made requests queue up for several seconds.
 */
const BUSY_FACTOR = 8;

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
  readonly tables: RecordTables;
  readonly session: StoreSession;
}

type WriterOptions = Pick<NodeStoreOptions, 'limits'>;

export class BackgroundWriter {
  /** The frozen write buffer that is being flushed, or `null` if there is none. */
  frozen: FrozenBuffer | null = null;
  /** False if {@link work} has nothing to do. */
  hasWork = true;
  /**
   * The last commit that is durable in the tables. A WAL file without later commits can be
   * reused.
   */
  checkpointedNumber = 0;
  /** True if the last write was rolled back because the disk is full. */
  hitDiskFull = false;
  private isCheckpointDue = false;
  /** True if the file has enough free pages to be shrunk. */
  private isShrinkDue = false;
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
  /** The number of records that should have been flushed by now. */
  private pacedCount = 0;
  private readonly log: WriteAheadLog;
  private readonly database: StoreDatabase;
  private readonly tables: RecordTables;
  private readonly session: StoreSession;
  private readonly walPagesMax: number;

  constructor({ log, database, tables, session }: WriterParts, options: WriterOptions) {
    this.log = log;
    this.database = database;
    this.tables = tables;
    this.session = session;
    const pageCount = Math.floor((options.limits.bufferBytesMax * WAL_PART_MAX) / PAGE_SIZE);
    this.walPagesMax = Math.max(WAL_PAGES_MIN, pageCount);
  }

  /** Prepares background work. Call this when the store becomes writable. */
  begin(): void {
    this.checkpointedNumber = this.session.meta.writtenNumber;
    this.isShrinkDue = this.database.hasManyFreePages;
    this.hasWork = true;
  }

  /**
   * Freezes a full write buffer and prepares its flush.
   *
   * @param lastNumber The last commit in the buffer.
   */
  startFlush(buffer: WriteBuffer, lastNumber: number): void {
    this.frozen = new FrozenBuffer(buffer, lastNumber);
    this.usedAtStart = null;
    this.pacedCount = 0;
    this.hasWork = true;
  }

  /** False while the frozen buffer's WAL rows are still waiting for their fsync. */
  private get mayWrite(): boolean {
    const { frozen } = this;
    return frozen === null || frozen.lastNumber <= this.log.syncedNumber;
  }

  /** True if everything that has been flushed is durable. */
  get isCheckpointed(): boolean {
    return this.checkpointedNumber === this.session.meta.writtenNumber;
  }

  /**
   * Updates the schedule of the flush, so that it finishes well before the active buffer is full.
   *
   * @param used The fraction of the active buffer that is filled.
   */
  pace(used: number): void {
    if (this.frozen === null || (used < WRITTEN_AT && !this.mayWrite)) return;
    this.usedAtStart ??= used;
    const rest = WRITTEN_AT - this.usedAtStart;
    const fraction = used >= WRITTEN_AT ? 1 : (used - this.usedAtStart) / rest;
    this.pacedCount = Math.ceil(fraction * this.frozen.buffer.count);
  }

  /** The number of records by which the flush is behind its schedule. */
  get dueCount(): number {
    return this.frozen === null ? 0 : this.pacedCount - this.frozen.writtenCount;
  }

  get isFarBehind(): boolean {
    return this.frozen !== null && this.dueCount > LAG_FRACTION_MAX * this.frozen.buffer.count;
  }

  /** True while the next step must wait for an fsync. */
  get isWaiting(): boolean {
    return !this.mayWrite || this.database.checkpointer.isWaiting;
  }

  /**
   * Does one step of background work between turns.
   *
   * @param useCount The session's total of gets and commits.
   * @returns `true` if more work can be done immediately
   */
  work(recordCountMax: number, useCount: number): boolean {
    if (this.isWaiting) return false;
    this.recordUse(useCount);
    if (this.findWork()) this.doPart(recordCountMax);
    this.hasWork = this.findWork();
    return this.hasWork && !this.isWaiting && (!this.isBusy || this.dueCount > 0);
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
    const { isRunning } = this.database.checkpointer;
    return this.frozen !== null || isRunning || this.isCheckpointDue || this.isShrinkDue;
  }

  private doPart(recordCountMax: number): void {
    const { checkpointer } = this.database;
    if (checkpointer.isRunning) this.tryWrite(() => checkpointer.advance());
    else if (this.isCheckpointDue) this.tryWrite(() => checkpointer.start(this.checkpointRequest));
    else if (this.frozen !== null) {
      if (this.frozen.sortNext()) return;
      if (this.dueCount > 0) this.flushSlice(this.frozen, SLICE_COUNT);
      else if (!this.isBusy) this.flushSlice(this.frozen, recordCountMax);
      else if (this.takeCredit(recordCountMax)) this.flushSlice(this.frozen, SLICE_COUNT);
    } else if (!this.isBusy || this.takeCredit(recordCountMax)) this.shrink();
  }

  /** Adds up the budgets of a busy store's steps, and returns true once they allow a whole slice. */
  private takeCredit(recordCountMax: number): boolean {
    this.creditCount += recordCountMax / BUSY_FACTOR;
    if (this.creditCount < SLICE_COUNT) return false;
    this.creditCount = 0;
    return true;
  }

  /** Takes one step to return free pages to the file system. */
  private shrink(): void {
    if (!this.write(() => this.database.dropFreePages())) return;
    this.isShrinkDue = this.database.hasManyFreePages;
    if (!this.isShrinkDue) this.isCheckpointDue = true;
  }

  /** Shrinks the file before the store closes, unless that would take long. */
  shrinkOnClose(): void {
    for (let left = LAST_STEP_COUNT; left > 0 && !this.hitDiskFull && this.isShrinkDue; left--) {
      if (this.prepareBlockingWrite()) this.shrink();
    }
  }

  /**
   * Flushes `recordCount` records of the frozen buffer, and calls `onSlice` after each slice. It
   * blocks the thread for any fsyncs that this needs.
   */
  flushUpTo(recordCount: number, onSlice?: () => void): void {
    if (recordCount <= 0 || this.frozen === null) return;
    if (!this.mayWrite && !this.fitsOneTransaction) this.log.sync();
    for (let left = recordCount; left > 0 && this.frozen !== null && !this.hitDiskFull; ) {
      if (!this.prepareBlockingWrite()) return;
      left -= this.flushSlice(this.frozen, Math.min(left, BIG_SLICE_COUNT));
      onSlice?.();
    }
  }

  /** Completes any checkpoint that is running or overdue. Returns `false` if the disk is full. */
  private prepareBlockingWrite(): boolean {
    const { checkpointer } = this.database;
    return this.tryWrite(() => {
      checkpointer.finish();
      if (checkpointer.countNewPages() >= this.walPagesMax)
        checkpointer.run(this.checkpointRequest);
    });
  }

  private get fitsOneTransaction(): boolean {
    const { count, bytes } = this.frozen!.buffer;
    return count <= BIG_SLICE_COUNT && bytes <= SLICE_BYTES_MAX;
  }

  /**
   * Flushes one batch of the frozen write buffer's records in a transaction, and returns the number
   * of records written.
   */
  private flushSlice(frozen: FrozenBuffer, recordCountMax: number): number {
    const slice = frozen.slice(recordCountMax);
    const isLast = frozen.writtenCount + slice.length === frozen.buffer.count;
    const isDone = this.write(() => {
      this.tables.write(slice);
      if (isLast) this.session.writeMeta({ writtenNumber: frozen.lastNumber });
    });
    if (!isDone) return 0;
    frozen.advance(slice);
    if (isLast) {
      this.frozen = null;
      this.isCheckpointDue = true;
      this.isShrinkDue = this.database.hasManyFreePages;
    }
    return slice.length;
  }

  /**
   * Runs one background transaction, without an fsync of its own. Returns `false` if the disk is
   * full.
   */
  private write(work: () => void): boolean {
    this.hasWork = true;
    const { meta } = this.session;
    if (!this.tryWrite(() => this.database.transaction(work))) {
      // The in-memory metadata must be rolled back with the transaction. Otherwise `writtenNumber`
      // would count an unflushed commit as flushed, and the next probe of the full disk would save
      // that number.
      this.session.meta = meta;
      this.tables.onRollback();
      return false;
    }
    this.isCheckpointDue ||= this.database.checkpointer.countNewPages() >= this.walPagesMax;
    return true;
  }

  private tryWrite(work: () => void): boolean {
    this.hitDiskFull = !tryWrite(work, this.database.connection.name);
    return !this.hitDiskFull;
  }

  /** Runs a blocking checkpoint if any flushed records are not durable yet. */
  checkpointFlushed(): void {
    if (!this.isCheckpointed)
      this.tryWrite(() => this.database.checkpointer.run(this.checkpointRequest));
  }

  private readonly checkpointRequest: CheckpointRequest = {
    isHeld: (pageCount) => this.log.isFileCopied(pageCount * PAGE_SIZE),
    onDurable: () => {
      this.isCheckpointDue = false;
      this.checkpointedNumber = this.session.meta.writtenNumber;
    },
  };
}
