/**
 * A store's SQLite connection and its transactions.
 *
 * Ordinary transactions are not fsynced individually, unlike
 * {@link StoreDatabase.syncedTransaction}. They become durable with the next checkpoint
 * (`checkpointer.ts`), after which the store can reuse the files of its own write-ahead log.
 */
import type Database from 'better-sqlite3';
import { assert } from '../../../lib/core/base/assert.ts';
import type { Disk } from '../wal/disk.ts';
import type { DiskSteps } from '../wal/disk-steps.ts';
import { Checkpointer } from './checkpointer.ts';
import type { HighWaterMarkFile } from './high-water-mark.ts';
import { OverwriteDetector } from './overwrite-detector.ts';
import { tryWrite } from './store-errors.ts';
import { PAGE_SIZE } from './store-file.ts';

/**
 * Free pages are returned to the file system once they exceed this fraction of the file, and this
 * number. New records soon fill fewer pages than that.
 */
const FREE_FRACTION_MAX = 1 / 16;
const FREE_PAGES_MAX = 128;

export class StoreDatabase {
  readonly connection: Database.Database;
  readonly checkpointer: Checkpointer;
  readonly overwrites: OverwriteDetector;
  private readonly statements: ReturnType<typeof prepareStatements>;

  constructor(connection: Database.Database, markFile: HighWaterMarkFile, disk?: Disk) {
    this.connection = connection;
    this.statements = prepareStatements(connection);
    this.overwrites = new OverwriteDetector(connection);
    try {
      this.checkpointer = new Checkpointer(connection, markFile, disk, this.overwrites);
      this.checkpointer.onWalWritten();
    } catch (error) {
      this.overwrites.close();
      throw error;
    }
  }

  /** Limits the size of the database file, which simulates a full disk. */
  set pageCountMax(pageCount: number) {
    assert(Number.isSafeInteger(pageCount) && pageCount > 0, 'number of pages');
    this.connection.pragma(`max_page_count = ${pageCount}`);
  }

  /** Limits the size of SQLite's page cache. */
  set cacheBytesMax(bytes: number) {
    this.connection.pragma(`cache_size = -${Math.floor(bytes / 1024)}`);
  }

  transaction(work: () => void): void {
    assert(!this.checkpointer.isRunning, 'no transaction runs during a checkpoint');
    this.statements.begin.run();
    try {
      work();
      this.statements.commit.run();
    } catch (error) {
      // SQLite has already rolled back after some failures.
      if (this.connection.inTransaction) this.statements.rollback.run();
      throw error;
    }
    this.checkpointer.onWalWritten();
  }

  /**
   * Runs a transaction and fsyncs it, which also makes all earlier transactions durable. SQLite
   * blocks the thread for that fsync.
   */
  *syncedTransaction(work: () => void): DiskSteps {
    const { checkpointer } = this;
    checkpointer.finish();
    const pageCount = checkpointer.countNewPages();
    // SQLite executes these pragmas when it compiles them, so they cannot be prepared once.
    this.connection.exec('PRAGMA synchronous=FULL');
    try {
      this.transaction(work);
    } finally {
      this.connection.exec('PRAGMA synchronous=NORMAL');
    }
    // SQLite does not fsync a transaction that changed no page, such as an update to the same values.
    if (checkpointer.countNewPages() === pageCount) yield* checkpointer.syncWal();
  }

  /**
   * Runs the connection's first transaction, and fsyncs it and the directory without SQLite's help.
   * It must change at most one page, like {@link Checkpointer.beginWal}.
   */
  *firstTransaction(work: () => void): DiskSteps {
    const { checkpointer, connection } = this;
    // The last session may have died before the header of this WAL was durable.
    if (checkpointer.hasUncopiedPages) yield* checkpointer.syncWal();
    checkpointer.withoutFsync(() => this.transaction(work));
    // If the WAL stayed empty, the first flush would block while SQLite fsyncs its header.
    if (!checkpointer.hasUncopiedPages) tryWrite(() => checkpointer.beginWal(), connection.name);
    yield* checkpointer.syncWal();
  }

  /** The size of the database, including the pages that are only in SQLite's WAL. */
  get bytes(): number {
    return PAGE_SIZE * this.readPragma('page_count');
  }

  /** The number of free pages that {@link dropFreePages} can remove. */
  get removablePageCount(): number {
    const freeCount = this.readPragma('freelist_count');
    // Somebody may have rebuilt the file without incremental vacuuming, so that it cannot shrink.
    return freeCount === 0 || this.readPragma('auto_vacuum') === 0 ? 0 : freeCount;
  }

  get hasManyFreePages(): boolean {
    const count = this.removablePageCount;
    return count > FREE_PAGES_MAX && count > FREE_FRACTION_MAX * this.readPragma('page_count');
  }

  private readPragma(name: string): number {
    return this.connection.pragma(name, { simple: true }) as number;
  }

  /**
   * Removes some free pages. Call this in a transaction. The file shrinks at the next checkpoint.
   */
  dropFreePages(): void {
    this.connection.exec(`PRAGMA incremental_vacuum(${FREE_PAGES_MAX})`);
  }

  *close(): DiskSteps {
    try {
      yield* this.checkpointer.prepareClose();
    } catch {
      // The WAL is kept unless its pages are durable, so the next session repeats the checkpoint.
    }
    try {
      this.overwrites.check();
    } catch {
      // The check has emptied the WAL, which SQLite would otherwise copy into an overwritten file.
    }
    this.connection.close();
    this.checkpointer.close();
    this.overwrites.close();
  }
}

function prepareStatements(database: Database.Database) {
  return {
    begin: database.prepare('BEGIN IMMEDIATE'),
    commit: database.prepare('COMMIT'),
    rollback: database.prepare('ROLLBACK'),
  };
}
