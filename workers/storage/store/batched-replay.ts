/**
 * Recovers a write-ahead log (WAL) that does not fit in the store's share of the memory budget, by
 * flushing it to the tables in batches. If the disk is full, the store stays read-only, and reads the
 * remaining records from the log through an index.
 *
 * Invariants:
 * 1. No batch is flushed until the entire log has been checked for lost commits and fsynced, and the
 *    session has made the evidence of any loss durable.
 * 2. The log does not change until all batches are durable. An interrupted replay therefore resumes
 *    after the last complete batch.
 * 3. No progress is saved while GC epochs remain to be filtered, because a replay that resumed after
 *    the lost commit would apply them.
 */
import type { DiskSteps } from '../wal/disk-steps.ts';
import { FrozenBuffer } from '../wal/frozen-buffer.ts';
import { LogIndex } from '../wal/log-index.ts';
import type { LoggedRows, WalRow } from '../wal/logged-rows.ts';
import { type EpochFilter, replay } from '../wal/wal-replay.ts';
import { WriteBuffer } from '../wal/write-buffer.ts';
import type { StoreDatabase } from './store-database.ts';
import { tryWriteSteps } from './store-errors.ts';
import type { StoreSession } from './store-session.ts';
import type { RecordTables } from './tables/record-tables.ts';

/** The number of records in one transaction. Other nodes on the same thread wait while it runs. */
const SLICE_COUNT = 256;

/** The size of SQLite's WAL, in pages, at which a checkpoint runs. */
const WAL_PAGES_MAX = 512;

/** The maximum size of a batch once the store is open, when a batch blocks the thread. */
const BLOCKING_BYTES_MAX = 1024 * 1024;

interface ReplayParts {
  readonly database: StoreDatabase;
  readonly session: StoreSession;
  readonly tables: RecordTables;
  readonly rows: LoggedRows;
  readonly filter: EpochFilter;
  readonly lastNumber: number;
  readonly batchBytes: number;
}

export class BatchedReplay {
  /** The records that a full disk has left unflushed, or `null` while the store is opening. */
  index: LogIndex | null = null;
  /** True if the last batch succeeded, so that the replay can continue immediately. */
  isAdvancing = false;
  private readonly parts: ReplayParts;
  /** The last commit of the last complete batch. */
  private writtenNumber: number;

  constructor(parts: ReplayParts) {
    this.parts = parts;
    this.writtenNumber = parts.session.meta.writtenNumber;
  }

  private remainingRows(): Iterable<WalRow> {
    return this.parts.filter.apply(this.parts.rows.after(this.writtenNumber));
  }

  /**
   * Claims the store file and flushes the log. Once the store is open, each call flushes one batch.
   *
   * @returns `true` if the entire log is durable in the tables
   */
  *startWriting(): DiskSteps<boolean> {
    const isDone = yield* this.flush();
    if (isDone) this.index?.release();
    else if (this.index === null) {
      this.index = new LogIndex();
      yield* replay(this.remainingRows(), this.writtenNumber, this.index);
    }
    return isDone;
  }

  private *flush(): DiskSteps<boolean> {
    const { database, session, lastNumber, batchBytes } = this.parts;
    const { name } = database.connection;
    if (!this.isAdvancing && !(yield* tryWriteSteps(session.startWriting(), name))) return false;
    const isOpen = this.index !== null;
    const bytes = isOpen ? Math.min(batchBytes, BLOCKING_BYTES_MAX) : batchBytes;
    while (this.writtenNumber < lastNumber) {
      this.isAdvancing = yield* tryWriteSteps(this.flushBatch(bytes), name);
      if (isOpen || !this.isAdvancing) return false;
    }
    this.isAdvancing = false;
    return yield* tryWriteSteps(session.endReplay(), name);
  }

  private *flushBatch(bytes: number): DiskSteps {
    const { checkpointer } = this.parts.database;
    const buffer = new WriteBuffer();
    try {
      const { lastNumber } = yield* replay(this.nextRows(bytes), this.writtenNumber, buffer);
      const batch = new FrozenBuffer(buffer, lastNumber);
      do {
        if (checkpointer.countNewPages() >= WAL_PAGES_MAX) yield* checkpointer.runSteps();
        this.flushSlice(batch);
        yield;
      } while (batch.writtenCount < buffer.count);
    } finally {
      buffer.release();
    }
  }

  private *nextRows(bytesMax: number): Generator<WalRow> {
    let bytes = 0;
    for (const row of this.remainingRows()) {
      yield row;
      bytes += row.bytes;
      if (bytes >= bytesMax) return;
    }
  }

  private flushSlice(batch: FrozenBuffer): void {
    const { database, session, tables, filter } = this.parts;
    const { meta } = session;
    const slice = batch.slice(SLICE_COUNT);
    const isLast = batch.writtenCount + slice.length === batch.buffer.count;
    try {
      database.transaction(() => {
        tables.write(slice);
        if (isLast && batch.lastNumber >= filter.lastFilteredNumber)
          session.writeMeta({ writtenNumber: batch.lastNumber });
      });
    } catch (error) {
      session.meta = meta;
      tables.onRollback();
      throw error;
    }
    batch.advance(slice);
    if (isLast) this.writtenNumber = batch.lastNumber;
  }
}
