/**
 * A store's SQLite connection, with its transactions and checkpoints. A checkpoint copies SQLite's
 * own WAL (the `-wal` file) into the database file.
 *
 * Ordinary transactions are not fsynced individually, unlike
 * {@link StoreDatabase.syncedTransaction}. SQLite fsyncs its WAL before each checkpoint, so a
 * checkpoint makes all earlier transactions durable. The store can then reuse the files of its own
 * write-ahead log.
 *
 * The background writer runs a checkpoint when SQLite's WAL has grown to its limit, and when it has
 * no other work after a flush. While a backup or follower is copying the database file, a
 * checkpoint only fsyncs the WAL. That is equally durable, and leaves the file unchanged.
 *
 * Checkpoints run on the store's thread. A second connection on another thread would need either a
 * memory-mapped `-shm` file, with which a failing disk crashes the process, or the `unix-excl` VFS,
 * which requires URI file names for every user of better-sqlite3 in the process.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import type Database from 'better-sqlite3';
import { assert } from '../../lib/core/base/assert.ts';
import { syncDirectory, syncFile } from '../system/sync-files.ts';
import { syncFailure } from '../wal/write-ahead-log.ts';
import type { HighWaterMarkFile } from './high-water-mark.ts';
import { readSqliteWalId, type WalCheckpoint } from './sqlite-wal.ts';
import { tryWrite } from './store-errors.ts';

/**
 * Free pages are returned to the file system once they exceed this fraction of the file, and this
 * number. New records soon fill fewer pages than that.
 */
const FREE_FRACTION_MAX = 1 / 16;
const FREE_PAGES_MAX = 128;

export class StoreDatabase {
  readonly connection: Database.Database;
  /** The last measured length of SQLite's WAL in pages, not counting {@link heldPages}. */
  walPages = 0;
  /**
   * The number of pages in SQLite's WAL that were only fsynced, because their checkpoint had to be
   * postponed.
   */
  private heldPages = 0;
  /** The state of the background fsync that precedes the next checkpoint. */
  presync: 'none' | 'running' | 'done' = 'none';
  private presyncError: Error | null = null;
  /**
   * A second descriptor of SQLite's WAL while the background fsync runs. Linux does not report that
   * fsync's error again to a descriptor that is opened later.
   */
  private errorWitness: number | null = null;
  private areNamesSynced = false;
  private readonly markFile: HighWaterMarkFile;
  private readonly statements: ReturnType<typeof prepareStatements>;

  constructor(connection: Database.Database, markFile: HighWaterMarkFile) {
    this.connection = connection;
    this.markFile = markFile;
    this.statements = prepareStatements(connection);
  }

  /** Limits the size of the database file, which simulates a full disk. */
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
   * Writes one page to SQLite's WAL of a new file, without an fsync. This speeds up reads: while
   * the WAL is empty, SQLite checks the file size on every read, which makes reads five times
   * slower. Losing the page is harmless, because the database file has the same one.
   *
   * Call this only before the first transaction. A later call could restart a checkpointed WAL, and
   * that is unsafe without an fsync of the new WAL header.
   */
  beginLog(): void {
    const { connection } = this;
    const version = connection.pragma('user_version', { simple: true });
    connection.exec('PRAGMA synchronous=OFF');
    try {
      // Unlike other statements, this pragma writes its page even if the value does not change.
      connection.exec(`PRAGMA user_version=${version}`);
    } finally {
      connection.exec('PRAGMA synchronous=NORMAL');
    }
  }

  /**
   * Runs a transaction and fsyncs it, which also makes all earlier transactions durable. The first
   * call also fsyncs the store's directory.
   */
  syncedTransaction(work: () => void): void {
    if (this.presyncError !== null) throw syncFailure(this.presyncError);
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

  /**
   * Fsyncs SQLite's WAL, which makes all transactions durable. It writes no page, so it also works
   * on a full disk.
   */
  private syncLog(): void {
    const { name } = this.connection;
    try {
      if (this.errorWitness === null) syncFile(`${name}-wal`);
      else fs.fsyncSync(this.errorWitness);
      if (!this.areNamesSynced) syncDirectory(dirname(name));
    } catch (error) {
      throw syncFailure(error);
    }
    this.areNamesSynced = true;
  }

  get hasManyFreePages(): boolean {
    const count = (name: string) => this.connection.pragma(name, { simple: true }) as number;
    const freeCount = count('freelist_count');
    // Somebody may have rebuilt the file without incremental vacuuming, so that it cannot shrink.
    if (freeCount <= FREE_PAGES_MAX || count('auto_vacuum') === 0) return false;
    return freeCount > FREE_FRACTION_MAX * count('page_count');
  }

  /**
   * Removes some free pages. Call this in a transaction. The file shrinks at the next checkpoint.
   */
  dropFreePages(): void {
    this.connection.exec(`PRAGMA incremental_vacuum(${FREE_PAGES_MAX})`);
  }

  /**
   * Starts an fsync of SQLite's WAL in the background. The next checkpoint still fsyncs the WAL
   * itself, but then has little to wait for.
   */
  startPresync(): void {
    const descriptor = fs.openSync(`${this.connection.name}-wal`, 'r+');
    const witness = fs.openSync(`${this.connection.name}-wal`, 'r+');
    this.errorWitness = witness;
    this.presync = 'running';
    fs.fdatasync(descriptor, (error) => {
      for (const one of [descriptor, witness]) fs.close(one, () => {});
      this.errorWitness = null;
      this.presyncError ??= error;
      this.presync = 'done';
    });
  }

  /**
   * Checkpoints all of SQLite's WAL if it has at least `pageCountMin` pages.
   *
   * SQLite fsyncs the file here, on this thread. Do not move these fsyncs into the background:
   * SQLite assumes that checkpointed pages are durable, and deletes its WAL on close. A power loss
   * right after that would lose transactions that had been durable.
   *
   * @param isHeld Returns true if a WAL of this size must be retained because another process is
   * copying the file. The WAL is then only fsynced, which makes its transactions equally durable.
   * @returns `true` if the WAL was checkpointed or fsynced
   */
  checkpoint(pageCountMin: number, isHeld?: (pageCount: number) => boolean): boolean {
    if (this.presyncError !== null) throw syncFailure(this.presyncError);
    const [, pageCount, copiedCount] = this.statements.measureWal.get() as [number, number, number];
    this.walPages = pageCount - this.heldPages;
    if (this.walPages < pageCountMin) return false;
    // SQLite restarts a WAL that is fully checkpointed, so such a WAL cannot be retained.
    if (copiedCount < pageCount && isHeld?.(pageCount) === true) this.holdLog(pageCount);
    else this.checkpointLog(pageCount);
    this.walPages = 0;
    if (this.presync === 'done') this.presync = 'none';
    return true;
  }

  private holdLog(pageCount: number): void {
    this.syncLog();
    this.heldPages = pageCount;
  }

  /**
   * Runs a checkpoint, and records its start and completion for the next open (`sqlite-wal.ts`).
   */
  private checkpointLog(pageCount: number): void {
    this.heldPages = 0;
    const log = readSqliteWalId(this.connection.name);
    if (log !== null) this.recordCheckpoint({ ...log, pageCount, isDone: false });
    const [{ checkpointed }] = this.connection.pragma('wal_checkpoint(PASSIVE)') as [
      CheckpointResult,
    ];
    if (log !== null && checkpointed === pageCount)
      this.recordCheckpoint({ ...log, pageCount, isDone: true });
  }

  /**
   * Records a checkpoint in the high-water mark file. On a full disk the previous record stays,
   * which never makes an intact WAL look truncated.
   */
  private recordCheckpoint(checkpoint: WalCheckpoint): void {
    tryWrite(() => this.markFile.writeWalCheckpoint(checkpoint));
  }
}

/** The result row of SQLite's `wal_checkpoint` pragma. */
interface CheckpointResult {
  /** The number of WAL pages that have been copied into the database file. */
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
