/**
 * The file that a salvage builds next to a store file, which it finally replaces. It needs
 * no journal, because an interrupted attempt starts again with an empty file.
 */
import fs from 'node:fs';
import Database from 'better-sqlite3';
import { renameFile } from '../system/rename-file.ts';
import { createPrivateFile } from '../system/sync-files.ts';
import { type DiskSteps, syncSteps } from '../wal/disk-steps.ts';
import { FileSyncer } from '../wal/file-syncer.ts';
import { emptyStore, WRITE_VERSION } from './store-file.ts';
import type { StoreMeta } from './store-meta.ts';
import { RecordTables, type TableChange } from './tables/record-tables.ts';
import { copyUserTables } from './user-tables.ts';

/** The two version bytes of SQLite's header that select a rollback journal or WAL mode. */
export const ROLLBACK_MODE = Uint8Array.of(1, 1);
const WAL_MODE = Uint8Array.of(2, 2);

export class ReplacementFile {
  private readonly path: string;
  private database: Database.Database | null = null;
  private tables: RecordTables | null = null;
  private descriptor: number | null = null;
  private syncer: FileSyncer | null = null;

  /** Removes the file of an interrupted attempt, so that its space counts as free. */
  constructor(storePath: string) {
    this.path = `${storePath}.new`;
    this.discard();
  }

  /** @param pageCountMax The limit with which tests simulate a full disk. */
  create(meta: StoreMeta, pageCountMax?: number, format?: number): void {
    const bytes = emptyStore(meta, format);
    bytes.set(ROLLBACK_MODE, WRITE_VERSION);
    createPrivateFile(this.path, bytes);
    this.descriptor = fs.openSync(this.path, 'r+');
    this.syncer = new FileSyncer(this.descriptor, this.path);
    this.database = new Database(this.path, { fileMustExist: true });
    this.database.exec(`
      PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF;
      PRAGMA secure_delete = FAST; PRAGMA trusted_schema = OFF; PRAGMA foreign_keys = OFF;
      PRAGMA ignore_check_constraints = ON`);
    this.tables = new RecordTables(this.database);
    if (pageCountMax !== undefined) this.database.pragma(`max_page_count = ${pageCountMax}`);
  }

  /** The connection to the file, once it has been created. */
  get connection(): Database.Database {
    return this.database!;
  }

  get size(): number {
    return this.descriptor === null ? 0 : fs.fstatSync(this.descriptor).size;
  }

  /** Applies sorted changes in one transaction. */
  apply(changes: readonly TableChange[]): void {
    this.database!.transaction(() => this.tables!.write(changes))();
  }

  *syncSteps(): DiskSteps {
    yield* syncSteps(this.syncer!);
  }

  /** Runs {@link copyUserTables} with this file as the target. */
  *addUserTables(
    source: Database.Database,
    ownNames: readonly string[],
    onError?: (error: unknown) => void,
  ): Generator<undefined, void> {
    this.database!.exec('BEGIN');
    yield* copyUserTables(source, this.database!, ownNames, onError);
    this.database!.exec('COMMIT');
  }

  /** Fsyncs the complete file and renames it. The caller must fsync the directory. */
  *saveAs(name: string): DiskSteps {
    this.database!.close();
    fs.writeSync(this.descriptor!, WAL_MODE, 0, WAL_MODE.length, WRITE_VERSION);
    yield* this.syncSteps();
    this.close();
    renameFile(this.path, name);
  }

  /** Removes the file unless it has been saved. */
  discard(): void {
    this.close();
    fs.rmSync(this.path, { force: true });
  }

  private close(): void {
    this.database?.close();
    this.syncer?.close();
    if (this.descriptor !== null) fs.closeSync(this.descriptor);
    this.database = this.descriptor = this.syncer = null;
  }
}
