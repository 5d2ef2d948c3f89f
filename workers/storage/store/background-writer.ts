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
import type { Backlog } from '../../../lib/core/store/partition-store.ts';
import { performance } from '../../system/host-time.ts';
import type { Disk } from '../wal/disk.ts';
import { FrozenBuffer, SLICE_BYTES_MAX } from '../wal/frozen-buffer.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import type { WriteBuffer } from '../wal/write-buffer.ts';
import type { BufferPolicy } from './buffer-policy.ts';
import type { CheckpointRequest } from './checkpointer.ts';
import type { NodeStoreOptions } from './node-store.ts';
import type { StoreDatabase } from './store-database.ts';
import { tryWrite } from './store-errors.ts';
import { PAGE_SIZE } from './store-file.ts';
import type { StoreSession } from './store-session.ts';
import type { RecordTables } from './tables/record-tables.ts';

/** If a flush is overdue on a slow disk, checkpoints are this many times larger. */
const WAL_FACTOR = 4;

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
 * The bounds for the number of records in a slice that is sized by time. Smaller transactions write
 * the pages that they share more often.
 */
const SLICE_COUNT_MIN = 16;
const SLICE_COUNT_MAX = 512;

/** The fraction of the frozen buffer by which a flush may fall behind its schedule. */
const LAG_FRACTION_MAX = 1 / 16;

/** The fraction of the frozen buffer from which such a lag is overdue. */
const OVERDUE_FRACTION = 1 / 128;

/** The components of a store that the background writer uses. */
interface WriterParts {
  readonly log: WriteAheadLog;
  readonly database: StoreDatabase;
  readonly tables: RecordTables;
  readonly session: StoreSession;
  readonly policy: BufferPolicy;
}

type WriterOptions = Pick<NodeStoreOptions, 'disk'>;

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
  /** A moving average of the time that it takes to flush one record. */
  private recordMs = 0.02;
  /** True if the flush was overdue at any time since the last checkpoint. */
  private wasOverdue = false;
  private readonly disk: Disk | undefined;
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
  private readonly policy: BufferPolicy;

  constructor({ log, database, tables, session, policy }: WriterParts, options: WriterOptions) {
    this.log = log;
    this.disk = options.disk;
    this.database = database;
    this.tables = tables;
    this.session = session;
    this.policy = policy;
  }

  /** The number of pages in SQLite's WAL at which a checkpoint is due. */
  get walPagesMax(): number {
    return Math.max(WAL_PAGES_MIN, Math.floor(this.policy.checkpointBytes / PAGE_SIZE));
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
    if (this.frozen === null) return;
    const flushedAt = this.policy.flushedAt(this.frozen.buffer);
    if (used < flushedAt && !this.mayWrite) return;
    // The used fraction falls if the buffer's bounds grow.
    this.usedAtStart = Math.min(used, this.usedAtStart ?? used);
    const rest = flushedAt - this.usedAtStart;
    const fraction = used >= flushedAt ? 1 : (used - this.usedAtStart) / rest;
    this.pacedCount = Math.ceil(fraction * this.frozen.buffer.count);
  }

  /** The number of records of average size by which the flush is behind its schedule. */
  get dueCount(): number {
    const { frozen, pacedCount } = this;
    if (frozen === null) return 0;
    const dueCount = pacedCount - frozen.weightedCount;
    // At the end of the schedule, all remaining records are due, however small they are.
    const { count } = frozen.buffer;
    return pacedCount < count ? dueCount : Math.max(dueCount, count - frozen.writtenCount);
  }

  get isFarBehind(): boolean {
    return this.frozen !== null && this.dueCount > LAG_FRACTION_MAX * this.frozen.buffer.count;
  }

  /** True while the next step must wait for an fsync. */
  get isWaiting(): boolean {
    return !this.mayWrite || this.database.checkpointer.isWaiting;
  }

  get backlog(): Backlog {
    if (!this.hasWork || this.isWaiting) return 'none';
    const { frozen, dueCount } = this;
    if (frozen !== null && dueCount > OVERDUE_FRACTION * frozen.buffer.count) return 'overdue';
    const hasCheckpoint = this.isCheckpointDue || this.database.checkpointer.isRunning;
    return dueCount > 0 || hasCheckpoint ? 'due' : 'optional';
  }

  /**
   * Does one step of background work between turns. See `PartitionStore.maintain`.
   *
   * @returns `true` if more work can be done immediately
   */
  work(recordCountMax: number, sliceMs?: number): boolean {
    if (this.isWaiting) return false;
    if (this.findWork()) this.doPart(recordCountMax, sliceMs);
    this.hasWork = this.findWork();
    return this.hasWork && !this.isWaiting;
  }

  private findWork(): boolean {
    const { isRunning } = this.database.checkpointer;
    return this.frozen !== null || isRunning || this.isCheckpointDue || this.isShrinkDue;
  }

  private doPart(recordCountMax: number, sliceMs: number | undefined): void {
    const { checkpointer } = this.database;
    if (checkpointer.isRunning) this.tryWrite(() => checkpointer.advance());
    else if (this.isCheckpointDue) this.tryWrite(() => checkpointer.start(this.checkpointRequest));
    else if (this.frozen !== null) {
      this.wasOverdue ||= this.backlog === 'overdue';
      if (sliceMs !== undefined) this.flushFor(this.frozen, sliceMs);
      else this.flushSlice(this.frozen, this.dueCount > 0 ? SLICE_COUNT_MAX : recordCountMax);
      this.checkWalSize();
    } else {
      this.shrink();
      this.checkWalSize();
    }
  }

  /** Flushes as many records as are expected to fit in a time slice. */
  private flushFor(frozen: FrozenBuffer, sliceMs: number): void {
    const fittingCount = Math.floor(sliceMs / this.recordMs);
    const startMs = performance.now();
    const count = this.flushSlice(
      frozen,
      Math.max(SLICE_COUNT_MIN, Math.min(SLICE_COUNT_MAX, fittingCount)),
    );
    if (count > 0) this.recordMs += ((performance.now() - startMs) / count - this.recordMs) / 8;
  }

  private checkWalSize(): void {
    let pagesMax = this.walPagesMax;
    if (this.wasOverdue && this.disk?.isVerySlow) pagesMax *= WAL_FACTOR;
    const pageCount = this.database.checkpointer.countNewPages();
    this.isCheckpointDue ||= pageCount >= pagesMax;
  }

  /** Takes one step to return free pages to the file system. */
  private shrink(): void {
    if (!this.write(() => this.database.dropFreePages())) return;
    this.isShrinkDue = this.database.hasManyFreePages;
    if (!this.isShrinkDue) this.isCheckpointDue = true;
  }

  /** Schedules a checkpoint that also truncates SQLite's WAL. */
  requestWalTruncation(): void {
    this.database.checkpointer.isTruncationDue = true;
    this.requestCheckpoint();
  }

  requestCheckpoint(): void {
    this.isCheckpointDue = true;
    this.hasWork = true;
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
      this.policy.onFlushed(frozen.buffer);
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
      this.wasOverdue = false;
      this.checkpointedNumber = this.session.meta.writtenNumber;
    },
  };
}
