/**
 * The new file of a store's migration. It is `NODE.db.partial` while it is written, and `NODE.db.new` once
 * it is finished. Each transaction saves a checkpoint in a temporary table, so SQLite's rollback journal
 * keeps the rows and the checkpoint consistent after a crash or a power loss.
 *
 * Invariant: `NODE.db.new` never has a journal. Earlier releases recreate a file of that name, and SQLite
 * would apply the journal to it.
 */
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import Database from 'better-sqlite3';
import { renameFile } from '../../system/rename-file.ts';
import { createPrivateFile, syncDirectory } from '../../system/sync-files.ts';
import { partialSuffix } from '../../wal/file-names.ts';
import { ROLLBACK_MODE } from '../replacement-file.ts';
import { checkHeader, emptyStore, WRITE_VERSION } from '../store-file.ts';
import type { StoreMeta } from '../store-meta.ts';
import { hasColumn } from './legacy-schema.ts';
import { type MigrationStateFile, removeMigrationFiles, stampOf } from './migration-state.ts';

/** The page cache of the old and of the new file. A migration gains little from a larger one. */
export const CACHE_KIB = 2048;

export class MigrationFile {
  readonly path: string;
  readonly stateFile: MigrationStateFile;
  private readonly storePath: string;
  private readonly finishedPath: string;
  private database: Database.Database | null = null;

  constructor(storePath: string, stateFile: MigrationStateFile) {
    this.storePath = storePath;
    this.stateFile = stateFile;
    this.path = storePath + partialSuffix;
    this.finishedPath = `${storePath}.new`;
  }

  /** True if the file is ready for {@link publish}, and has not been modified since it was finished. */
  get isFinished(): boolean {
    return this.stateFile.state?.finishedStamp === stampOf(this.finishedPath);
  }

  /** Replaces the files of any earlier attempt with an empty store. */
  create(meta: StoreMeta, format: number): void {
    // A power loss must not bring back the earlier state or journal next to the new file.
    if (removeMigrationFiles(this.storePath)) syncDirectory(path.dirname(this.path));
    const bytes = emptyStore(meta, format);
    bytes.set(ROLLBACK_MODE, WRITE_VERSION);
    createPrivateFile(this.path, bytes);
    this.stateFile.save({});
  }

  /**
   * Opens the partial file, and rolls back an interrupted transaction.
   *
   * @param pageCountMax The limit with which tests simulate a full disk.
   */
  open(pageCountMax?: number): Database.Database {
    checkHeader(this.path);
    this.database = new Database(this.path, { fileMustExist: true });
    this.database.exec(`PRAGMA locking_mode = EXCLUSIVE; PRAGMA fullfsync = ON;
      PRAGMA synchronous = FULL; PRAGMA journal_mode = TRUNCATE; PRAGMA cache_size = -${CACHE_KIB};
      PRAGMA temp_store = MEMORY; PRAGMA secure_delete = FAST; PRAGMA trusted_schema = OFF;
      PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON`);
    if (pageCountMax !== undefined) this.database.pragma(`max_page_count = ${pageCountMax}`);
    return this.database;
  }

  /** Returns the last checkpoint. There is none before the first transaction, or after the last. */
  readCheckpoint(): unknown {
    if (!hasColumn(this.database!, 'migration', 'checkpoint_json')) return null;
    const select = this.database!.prepare<[], [string, number]>('SELECT * FROM migration');
    const row = select.raw().get();
    if (row === undefined || crc32(row[0]) !== row[1]) throw new Error('the checkpoint is corrupt');
    return JSON.parse(row[0]);
  }

  begin(): void {
    this.database!.exec('BEGIN');
    this.database!.exec('CREATE TABLE IF NOT EXISTS migration (checkpoint_json, checksum)');
  }

  /** Commits the current transaction durably, and begins the next. */
  commit(checkpoint: object): void {
    const json = JSON.stringify(checkpoint);
    const sql = 'REPLACE INTO migration (rowid, checkpoint_json, checksum) VALUES (1, ?, ?)';
    this.database!.prepare(sql).run(json, crc32(json));
    this.database!.exec('COMMIT').exec('BEGIN');
  }

  /** Removes the checkpoint, runs the last steps, and commits both atomically. */
  *commitLast(steps: Iterable<void>): Generator<void, void> {
    this.database!.exec('DROP TABLE migration');
    yield* steps;
    this.database!.exec('PRAGMA incremental_vacuum').exec('COMMIT');
  }

  /** Closes the complete file. After that, {@link publish} needs no disk space. */
  finish(): void {
    this.database!.pragma('journal_mode = WAL');
    this.close();
    const descriptor = fs.openSync(this.path, 'r+');
    try {
      // Unlike fdatasync, this also makes the modification time durable.
      fs.fsyncSync(descriptor);
    } finally {
      fs.closeSync(descriptor);
    }
    this.stateFile.save({ ...this.stateFile.state, finishedStamp: stampOf(this.path) });
    renameFile(this.path, this.finishedPath);
  }

  /** Replaces the store file atomically and durably. That file must be checkpointed and closed. */
  publish(): void {
    // If a power loss brought back the old file's WAL, SQLite would apply it to the new file.
    fs.rmSync(`${this.storePath}-wal`, { force: true });
    syncDirectory(path.dirname(this.path));
    renameFile(this.finishedPath, this.storePath);
    syncDirectory(path.dirname(this.path));
  }

  /** Closes the file, which keeps its last checkpoint. */
  close(): void {
    this.database?.close();
    this.database = null;
  }

  discard(): void {
    this.close();
    removeMigrationFiles(this.storePath);
    this.stateFile.state = null;
  }
}
