/**
 * The file that a migration or a salvage builds next to a store file, which it finally replaces. It
 * needs no journal, because an interrupted attempt starts again with an empty file.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import Database from 'better-sqlite3';
import { RingletError } from '../../../lib/core/errors.ts';
import { renameFile } from '../../system/rename-file.ts';
import { createPrivateFile } from '../../system/sync-files.ts';
import { type DiskSteps, syncSteps } from '../wal/disk-steps.ts';
import { unfinishedSuffix } from '../wal/file-names.ts';
import { FileSyncer } from '../wal/file-syncer.ts';
import { positionOf } from './salvage/positions.ts';
import { emptyStore, WRITE_VERSION } from './store-file.ts';
import type { StoreMeta } from './store-meta.ts';
import { RecordTables, type TableChange } from './tables/record-tables.ts';
import { bytesOf } from './tables/statements.ts';

/** The limits of one transaction. Other nodes on the same thread wait while it runs. */
const STEP_COUNT = 256;
const STEP_BYTES = 256 * 1024;

/** The number of transactions between fsyncs, which keep the final fsync short. */
const SYNC_STEP_COUNT = 128;

/** The two version bytes of SQLite's header that select a rollback journal or WAL mode. */
const ROLLBACK_MODE = Uint8Array.of(1, 1);
const WAL_MODE = Uint8Array.of(2, 2);

export class ReplacementFile {
  private readonly path: string;
  private database: Database.Database | null = null;
  private tables: RecordTables | null = null;
  private descriptor: number | null = null;
  private syncer: FileSyncer | null = null;

  /** Removes the file of an interrupted attempt, so that its space counts as free. */
  constructor(storePath: string) {
    this.path = storePath + unfinishedSuffix;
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
      PRAGMA secure_delete = FAST; PRAGMA trusted_schema = OFF`);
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

  /**
   * Applies changes in short transactions. They should arrive roughly in the order of the tables.
   *
   * @param changes The changes, with `undefined` wherever their source allows a pause.
   * @param onStep Called before each pause.
   */
  *write(changes: Iterable<TableChange | undefined>, onStep?: () => void): DiskSteps {
    const batch = new Map<string, TableChange>();
    let [bytes, stepCount] = [0, 0];
    const flush = () => {
      this.apply([...batch.keys()].sort().map((position) => batch.get(position)!));
      batch.clear();
      bytes = 0;
    };
    for (const change of changes) {
      if (change !== undefined) {
        batch.set(positionOf('key', change.keyspaceId, change.key), change);
        bytes += bytesOf(change.record).length;
        if (batch.size < STEP_COUNT && bytes < STEP_BYTES) continue;
        flush();
        if (++stepCount % SYNC_STEP_COUNT === 0) {
          // Sorted changes do not return to earlier segments of the manifest.
          this.tables!.dropCache();
          yield* this.syncSteps();
        }
      }
      onStep?.();
      yield;
    }
    flush();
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

/** Returns false if the disk of a store reports less free space than this. */
export function hasFreeSpace(storePath: string, neededBytes: number): boolean {
  try {
    const { blocks, bavail, bsize } = fs.statfsSync(dirname(storePath));
    return blocks === 0 || bavail * bsize >= neededBytes;
  } catch {
    // Not every file system reports its size. A failed write then reveals a full disk.
    return true;
  }
}

/** @param problem The start of the message, which ends with the subject of "needs". */
export function noSpaceError(problem: string, neededBytes: number, cause?: unknown): RingletError {
  return new RingletError(
    'RINGLET_DISK_FULL',
    `${problem} needs about ${Math.ceil(neededBytes / 2 ** 20)} MiB of free disk space`,
    {
      cause,
      definite: true,
      advice: "Free up space on that disk, then retry. The node's data is unchanged.",
    },
  );
}
