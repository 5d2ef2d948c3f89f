/**
 * Creates, checks and opens a node's SQLite file, and sets it aside if it is damaged.
 *
 * Invariants:
 * 1. A file under its final name is complete: it is built under another name and renamed.
 * 2. A file that is damaged or not ours is renamed. It is never opened for writing and never
 *    deleted.
 * 3. All SQL is made of constant text.
 */
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import Database from 'better-sqlite3';
import { messageOf, quote, RingletError } from '../../lib/core/errors.ts';
import { isSameBoot } from '../../lib/core/store/boot.ts';
import type { SessionDurability } from '../../lib/core/store/opening.ts';
import { renameFile } from '../system/rename-file.ts';
import { createPrivateFile, syncDirectory, syncFile } from '../system/sync-files.ts';
import { companionSuffixes } from '../wal/file-names.ts';
import { removeTruncatedWal, type WalCheckpoint } from './sqlite-wal.ts';
import { CorruptFileError, isCorruption, openingError, sqliteCodeOf } from './store-errors.ts';
import { createTables, findTableProblem, formatOf, STORE_FORMAT_VERSION } from './store-format.ts';

/**
 * `Rngl` in ASCII, in SQLite's header. It distinguishes our files from those of other applications.
 */
const APPLICATION_ID = 0x526e676c;

/**
 * The size that was fastest in `bench/micro/store.bench.ts`: with larger pages, fewer of them are
 * written for each slice of the ordered tables.
 */
export const PAGE_SIZE = 8192;

const CACHE_KIB = 16 * 1024;

/**
 * How long to wait for another connection. It can only belong to a thread that has ended and is
 * just closing it.
 */
const BUSY_TIMEOUT_MS = 2000;

/** The file's row of meta data, which has a checksum. */
export interface StoreMeta {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly incarnation: number;
  /** The durability with which the store was last open. */
  readonly durability: SessionDurability;
  /** True after the store was closed in good order, until it is opened again. */
  readonly isClean: boolean;
  /** The boot of the machine during which the store was last open. */
  readonly bootId: string;
  /** The last row of the journal that is in the ordered tables. */
  readonly writtenNumber: number;
}

let builtInVersion: string | null = null;

/** The version of the SQLite that is built into better-sqlite3. */
export function sqliteVersion(): string {
  if (builtInVersion !== null) return builtInVersion;
  const database = new Database(':memory:');
  try {
    builtInVersion = database.prepare<[], string>('SELECT sqlite_version()').pluck().get()!;
    return builtInVersion;
  } finally {
    database.close();
  }
}

/**
 * Refuses a SQLite with known bugs that lose data: before 3.51.3, and the withdrawn 3.52.0.
 *
 * @throws {RingletError} RINGLET_SQLITE_VERSION
 */
export function checkSqliteVersion(version: string): void {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  const number = (major * 1000 + minor) * 1000 + patch;
  if (number >= 3_051_003 && number !== 3_052_000) return;
  throw new RingletError(
    'RINGLET_SQLITE_VERSION',
    `SQLite ${version} has a bug that can lose commits, so Ringlet requires 3.51.3 or later, except 3.52.0`,
    {
      advice:
        'Install the version of `better-sqlite3` that Ringlet depends on, and remove any override of it from your package.json.',
    },
  );
}

/**
 * Creates a complete, closed store file with mode 0600. Its content is durable when this returns, its
 * name with the next sync of the folder.
 *
 * @throws {RingletError} RINGLET_DISK_FULL, RINGLET_STORE_FAILED
 */
export function createStoreFile(file: string, meta: StoreMeta): void {
  const unfinished = `${file}.new`;
  fs.rmSync(unfinished, { force: true });
  fs.rmSync(`${unfinished}-journal`, { force: true });
  try {
    // SQLite's -wal file inherits the mode and the owner.
    createPrivateFile(unfinished, emptyStore(meta));
    syncFile(unfinished);
    renameFile(unfinished, file);
  } catch (error) {
    throw openingError(error, 'create', file);
  }
}

/** A store without records, as {@link emptyStore} left it. Each thread creates several. */
let template: Buffer | null = null;

/** Two bytes of SQLite's header say how the file is written; 2 stands for a write-ahead log. */
const WRITE_VERSION = 18;
const READ_VERSION = 19;

/**
 * Returns the bytes of a file without records. It is put together in memory: SQLite would write each
 * table to the disk by itself.
 */
function emptyStore(meta: StoreMeta): Buffer {
  const database = new Database(template ?? ':memory:');
  try {
    if (template === null) {
      database.pragma(`page_size = ${PAGE_SIZE}`);
      database.pragma(`application_id = ${APPLICATION_ID}`);
      createTables(database);
      database.exec("INSERT INTO meta VALUES (1, '', '', 0, '', 0, '', 0, 0)");
      template = database.serialize();
    }
    new MetaWriter(database).write(meta);
    const bytes = database.serialize();
    bytes[WRITE_VERSION] = bytes[READ_VERSION] = 2;
    return bytes;
  } finally {
    database.close();
  }
}

export interface OpenStoreFile {
  readonly database: Database.Database;
  readonly meta: StoreMeta;
}

/**
 * Opens an existing file, and makes the checks whose duration does not depend on the file's size.
 * The connection is exclusive. Its durability is `synchronous = FULL` until the caller changes it.
 *
 * @param checkpoint What its high-water mark tells of SQLite's write-ahead log.
 * @param bootId The present boot of the machine.
 * @throws {CorruptFileError} if it is no SQLite file, not ours, or fails a check
 * @throws {RingletError} RINGLET_FORMAT_NEWER, RINGLET_DATADIR_LOCKED, RINGLET_STORE_FAILED
 */
export function openStoreFile(
  file: string,
  checkpoint: WalCheckpoint | null,
  bootId: string,
): OpenStoreFile {
  // This check comes before SQLite opens the file, because opening another application's file would
  // already change it.
  checkHeader(file);
  let database: Database.Database | null = null;
  try {
    const lacksPages = removeTruncatedWal(file, checkpoint);
    database = new Database(file, { fileMustExist: true, timeout: BUSY_TIMEOUT_MS });
    // The lock must be exclusive before the first access. Only then SQLite keeps the index of the
    // write-ahead log in memory and not in a -shm file.
    database.pragma('locking_mode = EXCLUSIVE');
    database.pragma('journal_mode = WAL');
    database.pragma('wal_autocheckpoint = 0');
    database.pragma('synchronous = FULL');
    // On macOS a normal sync leaves data in the drive's cache. Node.js uses the full one for its
    // own files.
    database.pragma('fullfsync = ON');
    database.pragma('checkpoint_fullfsync = ON');
    database.pragma('mmap_size = 0');
    database.pragma('trusted_schema = OFF');
    database.pragma('cell_size_check = ON');
    database.pragma(`cache_size = -${CACHE_KIB}`);
    checkTables(database, file);
    const meta = readMeta(database);
    // After a loss of power the pages may never have been there. SQLite syncs the log before it copies
    // anything.
    if (lacksPages && isSameBoot(meta.bootId, bootId)) {
      throw new CorruptFileError('the write-ahead log was truncated during a checkpoint');
    }
    return { database, meta };
  } catch (error) {
    database?.close();
    if (isCorruption(error)) throw new CorruptFileError(messageOf(error), { cause: error });
    if (sqliteCodeOf(error) === 'SQLITE_BUSY') {
      throw new RingletError(
        'RINGLET_DATADIR_LOCKED',
        `Cannot use ${quote(file)}: the file is locked by another SQLite connection`,
        {
          cause: error,
          advice: 'Close the application or SQLite tool that has the file open, then retry.',
        },
      );
    }
    throw error instanceof CorruptFileError ? error : openingError(error, 'open', file);
  }
}

/** The highest version that SQLite writes into its header. 2 stands for a write-ahead log. */
const SQLITE_FORMAT_MAX = 2;

/** The highest format of its schema. */
const SCHEMA_FORMAT_MAX = 4;

/**
 * Checks the header, the first 100 bytes of every SQLite file. The offsets are those of SQLite's
 * file format.
 *
 * @throws {CorruptFileError} if it is no SQLite file or not ours
 * @throws {RingletError} RINGLET_FORMAT_NEWER
 */
export function checkHeader(file: string): void {
  const header = Buffer.alloc(100);
  const descriptor = fs.openSync(file, 'r');
  try {
    if (fs.readSync(descriptor, header) < header.length)
      throw new CorruptFileError('the file is truncated');
  } finally {
    fs.closeSync(descriptor);
  }
  if (header.toString('latin1', 0, 16) !== 'SQLite format 3\0') {
    throw new CorruptFileError('the file is not a SQLite database');
  }
  // SQLite would open the file for reading only, or not at all, and call neither damage.
  if (header[18]! > SQLITE_FORMAT_MAX || header.readUInt32BE(44) > SCHEMA_FORMAT_MAX) {
    throw new CorruptFileError('the file header is corrupt');
  }
  if (header.readUInt32BE(68) !== APPLICATION_ID) {
    throw new CorruptFileError('the file belongs to another application');
  }
  refuseNewerFormat(header.readUInt32BE(60), file);
}

function refuseNewerFormat(version: number, file: string): void {
  if (version <= STORE_FORMAT_VERSION) return;
  throw new RingletError(
    'RINGLET_FORMAT_NEWER',
    `Cannot use ${quote(file)}: the file has format version ${version}, but this release of Ringlet supports only versions up to ${STORE_FORMAT_VERSION}`,
    { advice: 'Upgrade to the release of Ringlet that wrote the file, or a later one.' },
  );
}

/**
 * @throws {CorruptFileError} if the tables are not those of the file's format
 * @throws {RingletError} RINGLET_FORMAT_NEWER
 */
function checkTables(database: Database.Database, file: string): void {
  // The header of the file may be older than the log, which SQLite has read by now.
  refuseNewerFormat(formatOf(database), file);
  const problem = findTableProblem(database);
  if (problem !== null) throw new CorruptFileError(problem);
}

/**
 * Runs SQLite's full check. The quick one takes as long, and does not notice rows that are out of
 * order. Such rows would not be found by their keys.
 *
 * @throws {CorruptFileError} if SQLite finds damage
 */
export function checkPages(database: Database.Database): void {
  const result = database.pragma('integrity_check(1)', { simple: true });
  if (result !== 'ok') throw new CorruptFileError(String(result));
}

interface MetaRow {
  readonly cluster: string;
  readonly node: string;
  readonly incarnation: number;
  readonly durability: string;
  readonly is_clean: number;
  readonly boot: string;
  readonly written_seq: number;
  readonly checksum: number;
}

/** Reads the row of meta data. @throws {CorruptFileError} if it is missing or damaged */
export function readMeta(database: Database.Database): StoreMeta {
  const row = database.prepare<[], MetaRow>('SELECT * FROM meta').get();
  if (row === undefined) throw new CorruptFileError('the metadata row is missing');
  const meta: StoreMeta = {
    clusterId: row.cluster,
    nodeId: row.node,
    incarnation: row.incarnation,
    durability: row.durability as SessionDurability,
    isClean: row.is_clean === 1,
    bootId: row.boot,
    writtenNumber: row.written_seq,
  };
  if (row.checksum !== checksumOf(meta)) {
    throw new CorruptFileError('the metadata row fails its checksum');
  }
  return meta;
}

export class MetaWriter {
  private readonly update: Database.Statement<unknown[]>;

  constructor(database: Database.Database) {
    this.update = database.prepare(
      'UPDATE meta SET cluster = ?, node = ?, incarnation = ?, durability = ?, is_clean = ?, boot = ?, ' +
        'written_seq = ?, checksum = ?',
    );
  }

  write(meta: StoreMeta): void {
    const values = valuesOf(meta).map((value) =>
      typeof value === 'boolean' ? Number(value) : value,
    );
    this.update.run(...values, checksumOf(meta));
  }
}

/** In the order of the columns. */
function valuesOf(meta: StoreMeta): (string | number | boolean)[] {
  const { clusterId, nodeId, incarnation, durability, isClean, bootId, writtenNumber } = meta;
  return [clusterId, nodeId, incarnation, durability, isClean, bootId, writtenNumber];
}

function checksumOf(meta: StoreMeta): number {
  return crc32(JSON.stringify(valuesOf(meta)));
}

/**
 * A checksum that changes when a file is changed or replaced; 0 if there is no file. Two states
 * have the same one only by a rare accident.
 */
export function fileStateOf(file: string): number {
  const status = fs.statSync(file, { bigint: true, throwIfNoEntry: false });
  if (status === undefined) return 0;
  return crc32(`${status.ino} ${status.size} ${status.mtimeNs}`) || 1;
}

/** True if there are files of a database, even if the database itself is missing. */
export function hasCompanion(file: string): boolean {
  return companionSuffixes.some((suffix) => fs.existsSync(file + suffix));
}

/**
 * Renames a database and the files beside it to the first free `<file>.<reason>-<n>`.
 *
 * @returns the new name
 */
export function setAside(file: string, reason: 'corrupt' | 'removed' = 'corrupt'): string {
  const suffixes = ['', ...companionSuffixes];
  let number = 1;
  while (suffixes.some((suffix) => fs.existsSync(`${file}.${reason}-${number}${suffix}`))) number++;
  const target = `${file}.${reason}-${number}`;
  for (const suffix of suffixes) {
    if (fs.existsSync(file + suffix)) renameFile(file + suffix, target + suffix);
  }
  syncDirectory(path.dirname(file));
  return target;
}
