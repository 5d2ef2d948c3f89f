/**
 * The SQLite connection of a store: its transactions, and its checkpoints, which copy the
 * write-ahead log into the file.
 *
 * Transactions are not synced one by one. SQLite syncs the write-ahead log before each checkpoint,
 * so a checkpoint makes everything before it durable.
 */
import { dirname } from 'node:path';
import type Database from 'better-sqlite3';
import { assert } from '../../lib/core/base/assert.ts';
import { syncDirectory, syncFile } from '../system/sync-files.ts';
import { syncFailure } from '../wal/write-ahead-log.ts';
import type { HighWaterMarkFile } from './high-water-mark.ts';
import { readSqliteWalId, type WalCheckpoint } from './sqlite-wal.ts';
import { tryWrite } from './store-errors.ts';

/** Fewer free pages are no reason to write the file anew. */
const FREE_PAGES_MIN = 1024;

/** A file with more pages in use is not written anew: they would all be in memory, and somebody waits for it. */
const USED_PAGES_MAX = 4096;

export class StoreDatabase {
  readonly connection: Database.Database;
  /** The length of the write-ahead log without {@link heldPages}, as far as it is known. */
  walPages = 0;
  /** Pages of the log that were synced in the place of a checkpoint. */
  private heldPages = 0;
  /** The last checkpoint has copied all of the log. */
  isFullyCheckpointed = false;
  private areNamesSynced = false;
  private readonly markFile: HighWaterMarkFile;
  private readonly statements: ReturnType<typeof prepareStatements>;

  constructor(connection: Database.Database, markFile: HighWaterMarkFile) {
    this.connection = connection;
    this.markFile = markFile;
    this.statements = prepareStatements(connection);
  }

  /** The file takes no more pages than this, as if the disk were full. */
  set pageCountMax(pageCount: number) {
    assert(Number.isSafeInteger(pageCount) && pageCount > 0, 'number of pages');
    this.connection.pragma(`max_page_count = ${pageCount}`);
  }

  transaction(work: () => void): void {
    this.statements.begin.run();
    try {
      work();
      this.statements.commit.run();
    } catch (error) {
      // SQLite has already rolled back after some failures.
      if (this.connection.inTransaction) this.statements.rollback.run();
      throw error;
    }
  }

  /**
   * Starts the write-ahead log of a new file, without an fsync. While the log is empty, SQLite checks the
   * size of the file on every read, which then takes five times as long. Losing this page is harmless,
   * because the file has the same one.
   *
   * Call this only before the first transaction. Later it could restart a log that was checkpointed, and
   * SQLite must fsync the new header before it overwrites the old pages.
   */
  beginLog(): void {
    const { connection } = this;
    const version = connection.pragma('user_version', { simple: true });
    connection.exec('PRAGMA synchronous=OFF');
    try {
      // Other statements write no page that stays as it is.
      connection.exec(`PRAGMA user_version=${version}`);
    } finally {
      connection.exec('PRAGMA synchronous=NORMAL');
    }
  }

  /**
   * Runs a transaction. When this returns, it and all earlier transactions are durable, and so are the
   * names of the files in the store's directory at the first call.
   */
  syncedTransaction(work: () => void): void {
    const pageCount = this.countLogPages();
    // SQLite executes these pragmas when it compiles them, so they cannot be prepared once.
    this.connection.exec('PRAGMA synchronous=FULL');
    try {
      this.transaction(work);
    } finally {
      this.connection.exec('PRAGMA synchronous=NORMAL');
    }
    // SQLite does not fsync a transaction that changed no page, such as an update to the same values.
    if (this.countLogPages() === pageCount) this.syncLog();
  }

  private countLogPages(): number {
    return (this.statements.measureWal.get() as [number, number, number])[1];
  }

  /** Makes all transactions durable without writing a page, so it also works on a full disk. */
  private syncLog(): void {
    const { name } = this.connection;
    try {
      syncFile(`${name}-wal`);
      if (!this.areNamesSynced) syncDirectory(dirname(name));
    } catch (error) {
      throw syncFailure(error);
    }
    this.areNamesSynced = true;
  }

  /**
   * Writes the file anew if most of its pages are free, as after long records were removed or the runs of format 4 were
   * merged. It shrinks with the next checkpoint.
   */
  dropFreePages(): void {
    const count = (name: string) => this.connection.pragma(name, { simple: true }) as number;
    const freeCount = count('freelist_count');
    const usedCount = count('page_count') - freeCount;
    if (freeCount < Math.max(FREE_PAGES_MIN, usedCount) || usedCount > USED_PAGES_MAX) return;
    // Otherwise SQLite puts the records into a file outside the data folder.
    this.connection.pragma('temp_store = MEMORY');
    this.connection.exec('VACUUM');
  }

  /**
   * Copies the write-ahead log into the file if it has this many pages. One call copies all of it.
   *
   * SQLite syncs the file here, in this thread. Do not move these syncs into the background: SQLite
   * takes pages that it has copied for synced, and deletes the log when the database is closed. A
   * power cut right after that would lose transactions that were durable.
   *
   * @param isHeld True if a log of this many pages must not be begun anew, because another process
   * copies the file. Then the log is only synced, which makes its transactions as durable.
   * @returns `true` if it did either
   */
  checkpoint(pageCountMin: number, isHeld?: (pageCount: number) => boolean): boolean {
    const [, pageCount, copiedCount] = this.statements.measureWal.get() as [number, number, number];
    this.walPages = pageCount - this.heldPages;
    if (this.walPages < pageCountMin) return false;
    // SQLite begins a log anew that it has copied whole, so such a one cannot be held.
    if (copiedCount < pageCount && isHeld?.(pageCount) === true) this.holdLog(pageCount);
    else this.checkpointLog(pageCount);
    this.walPages = 0;
    return true;
  }

  private holdLog(pageCount: number): void {
    this.syncLog();
    this.heldPages = pageCount;
    this.isFullyCheckpointed = false;
  }

  /** Tells the next opening which pages the file has, or may have: see `sqlite-wal.ts`. */
  private checkpointLog(pageCount: number): void {
    this.heldPages = 0;
    const log = readSqliteWalId(this.connection.name);
    if (log !== null) this.recordCheckpoint({ ...log, pageCount, isDone: false });
    const [{ checkpointed }] = this.connection.pragma('wal_checkpoint(PASSIVE)') as [
      CheckpointResult,
    ];
    this.isFullyCheckpointed = checkpointed === pageCount;
    if (log !== null && this.isFullyCheckpointed)
      this.recordCheckpoint({ ...log, pageCount, isDone: true });
  }

  /** On a full disk the former note stays. It accuses no sound log. */
  private recordCheckpoint(checkpoint: WalCheckpoint): void {
    tryWrite(() => this.markFile.writeWalCheckpoint(checkpoint));
  }
}

/** SQLite's answer to a checkpoint. */
interface CheckpointResult {
  /** How many pages of the log are in the file. */
  readonly checkpointed: number;
}

function prepareStatements(database: Database.Database) {
  return {
    begin: database.prepare('BEGIN IMMEDIATE'),
    commit: database.prepare('COMMIT'),
    rollback: database.prepare('ROLLBACK'),
    measureWal: database.prepare('PRAGMA wal_checkpoint(NOOP)').raw(),
  };
}
