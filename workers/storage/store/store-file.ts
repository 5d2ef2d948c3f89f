/**
 * Creates, checks and opens a node's SQLite file, and quarantines it if it is corrupt.
 *
 * Invariants:
 * 1. A file under its final name is complete, because it is built under a temporary name and then
 *    renamed.
 * 2. A file that is corrupt or belongs to another application is renamed. It is never opened for
 *    writing and never deleted.
 * 3. All SQL is built from constant strings.
 */

import fs from 'node:fs';
import path from 'node:path';
import Database from 'better-sqlite3';
import { messageOf, quote, RingletError } from '../../../lib/core/errors.ts';
import { isSameBoot } from '../../../lib/core/store/boot.ts';
import { renameFile } from '../../system/rename-file.ts';
import { createPrivateFile } from '../../system/sync-files.ts';
import {
  type DiskSteps,
  runBlocking,
  syncDirectorySteps,
  syncFileSteps,
} from '../wal/disk-steps.ts';
import { companionSuffixes, pinnedWalSuffix, unfinishedSuffix } from '../wal/file-names.ts';
import { protectLocks } from '../wal/late-close.ts';
import { setAsideMismatchedWal } from './mismatched-wal.ts';
import type { NodeStoreOptions } from './node-store.ts';
import { StorePages } from './pages/store-pages.ts';
import { restorePinnedWal } from './pinned-wal.ts';
import { readPart, removeTruncatedWal, type WalCheckpoint } from './sqlite-wal.ts';
import { CorruptFileError, isCorruption, openingError, sqliteCodeOf } from './store-errors.ts';
import {
  createTables,
  findTableProblem,
  formatOf,
  PAGE_SIZE,
  STORE_FORMAT_VERSION,
  STORE_FORMAT_VERSION_MAX,
  USER_VERSION_OFFSET,
} from './store-format.ts';
import { MetaWriter, readMeta, type StoreMeta } from './store-meta.ts';

/**
 * The application ID in SQLite's header, `Rngl` in ASCII. It distinguishes Ringlet's files from
 * those of other applications.
 */
const APPLICATION_ID = 0x526e676c;

export { PAGE_SIZE };

const CACHE_KIB = 16 * 1024;

/** The size to which SQLite truncates its WAL after a backup or a large record has made it grow. */
export const WAL_BYTES_KEPT = 16 * 1024 * 1024;

/**
 * How long to wait for the lock of another connection. Only a thread that is exiting should still
 * hold it.
 */
const BUSY_TIMEOUT_MS = 2000;

let builtInVersion: string | null = null;

/** Returns the version of the SQLite library that is built into better-sqlite3. */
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
 * Rejects SQLite versions with known data-loss bugs: those before 3.51.3, and the withdrawn 3.52.0.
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
 * Creates a complete, closed store file with mode 0600. Its content is durable when this returns,
 * and its name after the next fsync of the directory.
 *
 * @throws {RingletError} RINGLET_DISK_FULL, RINGLET_STORE_FAILED
 */
export function* createStoreFile(file: string, meta: StoreMeta): DiskSteps {
  const unfinished = file + unfinishedSuffix;
  fs.rmSync(unfinished, { force: true });
  fs.rmSync(`${unfinished}-journal`, { force: true });
  try {
    // SQLite's `-wal` file inherits the mode and the owner of this file.
    createPrivateFile(unfinished, emptyStore(meta));
    yield* syncFileSteps(unfinished);
    renameFile(unfinished, file);
  } catch (error) {
    throw openingError(error, 'create', file);
  }
}

/**
 * The cached image of an empty store for {@link emptyStore}, since each thread creates several
 * stores.
 */
let template: Buffer | null = null;

/** The offsets of the two version bytes in SQLite's header. The value 2 selects WAL mode. */
export const WRITE_VERSION = 18;
const READ_VERSION = 19;

/**
 * Returns the bytes of an empty store file. The file is built in memory, because SQLite would write
 * each table to disk separately.
 */
export function emptyStore(meta: StoreMeta, format = STORE_FORMAT_VERSION): Buffer {
  const database = new Database(template ?? ':memory:');
  try {
    if (template === null) {
      database.pragma(`page_size = ${PAGE_SIZE}`);
      database.pragma('auto_vacuum = INCREMENTAL');
      database.pragma(`application_id = ${APPLICATION_ID}`);
      createTables(database);
      database.exec("INSERT INTO meta VALUES (1, '', '', 0, '', 0, '', 0, 0)");
      template = database.serialize();
    }
    if (format !== STORE_FORMAT_VERSION) database.pragma(`user_version = ${format}`);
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
 * Opens an existing store file, and runs those checks whose duration does not depend on its size.
 * The connection is exclusive, and uses `synchronous = FULL` until the caller changes that.
 *
 * @param checkpoint The last checkpoint of SQLite's WAL, as recorded in the mark file.
 * @param bootId The machine's current boot ID.
 * @throws {CorruptFileError} if the file is not a Ringlet store or fails a check
 * @throws {RingletError} RINGLET_FORMAT_NEWER, RINGLET_DATADIR_LOCKED, RINGLET_STORE_FAILED
 */
export function openStoreFile(
  file: string,
  checkpoint: WalCheckpoint | null,
  bootId: string,
): OpenStoreFile {
  // The header is checked before SQLite opens the file, because merely opening another
  // application's file would modify it.
  checkHeader(file);
  let database: Database.Database | null = null;
  try {
    setAsideMismatchedWal(file, checkpoint);
    restorePinnedWal(file);
    if (removeTruncatedWal(file, checkpoint)) checkInterruptedCheckpoint(file, bootId);
    database = new Database(file, { fileMustExist: true, timeout: BUSY_TIMEOUT_MS });
    protectLocks(database);
    // The locking mode must be exclusive before the first access. Only then does SQLite keep its
    // WAL index in memory instead of in a `-shm` file.
    database.pragma('locking_mode = EXCLUSIVE');
    database.pragma('journal_mode = WAL');
    database.pragma('wal_autocheckpoint = 0');
    database.pragma('synchronous = FULL');
    // On macOS, a normal fsync leaves data in the drive's cache. Node.js also uses the full fsync
    // for its own files.
    database.pragma('fullfsync = ON');
    database.pragma('checkpoint_fullfsync = ON');
    database.pragma('mmap_size = 0');
    database.pragma('trusted_schema = OFF');
    database.pragma('cell_size_check = ON');
    // Deleted rows and freed pages are zeroed, so that a corrupt pointer cannot bring a row back.
    database.pragma('secure_delete = ON');
    database.pragma(`journal_size_limit = ${WAL_BYTES_KEPT}`);
    database.pragma(`cache_size = -${CACHE_KIB}`);
    checkTables(database, file);
    return { database, meta: readMeta(database) };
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

/**
 * Handles a SQLite WAL that lacks pages of an incomplete checkpoint. This is harmless after a power loss,
 * because SQLite fsyncs its WAL before it copies any page. Call this before SQLite opens the file, since
 * closing it would delete the WAL, and with it the evidence.
 */
function checkInterruptedCheckpoint(file: string, bootId: string): void {
  const meta = runBlocking(StorePages.peek(file, (pages) => pages.metaOfAnyFormat()));
  if (meta === null || isSameBoot(meta.bootId, bootId)) {
    throw new CorruptFileError('the write-ahead log was truncated during a checkpoint');
  }
}

/** Works like {@link openStoreFile}, but rejects the file of another node or cluster. */
export function openOwnStoreFile(
  options: NodeStoreOptions,
  checkpoint: WalCheckpoint | null,
): OpenStoreFile {
  // SQLite would apply this node's WAL, with its metadata row, to the file of another node.
  const hasWal = ['-wal', pinnedWalSuffix].some((suffix) => fs.existsSync(options.path + suffix));
  const meta = hasWal ? StorePages.metaWithoutWal(options.path) : null;
  if (meta !== null) checkOwner(options, meta);
  const file = openStoreFile(options.path, checkpoint, options.bootId);
  try {
    checkOwner(options, file.meta);
    return file;
  } catch (error) {
    file.database.close();
    throw error;
  }
}

/** @throws {RingletError} RINGLET_DATADIR_FOREIGN if a file belongs to another node or cluster */
export function checkOwner(options: NodeStoreOptions, { clusterId, nodeId }: StoreMeta): void {
  if (clusterId === options.clusterId && nodeId === options.nodeId) return;
  throw new RingletError(
    'RINGLET_DATADIR_FOREIGN',
    `Cannot use ${quote(options.path)}: the file belongs to node ${quote(nodeId)} of cluster ${quote(clusterId)}`,
    { advice: "Put this node's own files back, or run `ringlet recover` to set the file aside." },
  );
}

/** Returns true if a file needs a migration. Opening the store reports a file that is unreadable. */
export function hasOlderFormat(file: string): boolean {
  const version = formatInHeader(file);
  return version > 0 && version < STORE_FORMAT_VERSION;
}

/** Returns the unverified format version of a closed file, or 0 if it is missing or unreadable. */
export function formatInHeader(file: string): number {
  try {
    return readPart(file, USER_VERSION_OFFSET, 4)?.readUInt32BE() ?? 0;
  } catch {
    return 0;
  }
}

/**
 * The highest file format version that SQLite writes into its header. The value 2 means WAL mode.
 */
const SQLITE_FORMAT_MAX = 2;

/** The highest schema format number that SQLite writes into its header. */
const SCHEMA_FORMAT_MAX = 4;

/**
 * Checks the 100-byte header of a SQLite file. The offsets come from SQLite's file format.
 *
 * @throws {CorruptFileError} if the file is not a SQLite database or belongs to another application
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
  // With these values, SQLite would open the file read-only or not at all, without reporting
  // corruption.
  if (header[18]! > SQLITE_FORMAT_MAX || header.readUInt32BE(44) > SCHEMA_FORMAT_MAX) {
    throw new CorruptFileError('the file header is corrupt');
  }
  if (header.readUInt32BE(68) !== APPLICATION_ID) {
    throw new CorruptFileError('the file belongs to another application');
  }
  rejectNewerFormat(header.readUInt32BE(USER_VERSION_OFFSET), file);
}

function rejectNewerFormat(version: number, file: string): void {
  if (version <= STORE_FORMAT_VERSION_MAX) return;
  if (runBlocking(StorePages.peek(file, (pages) => pages.isCorruptVersion(version)))) {
    throw new CorruptFileError('the format version in the file header is corrupt');
  }
  throw new RingletError(
    'RINGLET_FORMAT_NEWER',
    `Cannot use ${quote(file)}: the file has format version ${version}, but this release of Ringlet supports only versions up to ${STORE_FORMAT_VERSION_MAX}`,
    { advice: 'Upgrade to the release of Ringlet that wrote the file, or a later one.' },
  );
}

/**
 * Checks that the file has the tables that its format version requires.
 *
 * @throws {CorruptFileError} if the tables do not match
 * @throws {RingletError} RINGLET_FORMAT_NEWER
 */
function checkTables(database: Database.Database, file: string): void {
  // The version is checked again, because SQLite has now read its WAL, which may be newer than the
  // file's header.
  rejectNewerFormat(formatOf(database), file);
  const problem = findTableProblem(database);
  if (problem !== null) throw new CorruptFileError(problem);
}

/**
 * Runs SQLite's full integrity check. The quick check takes as long and misses rows that are out of
 * order, which lookups would not find.
 *
 * @throws {CorruptFileError} if SQLite finds corruption
 */
export function checkPages(database: Database.Database): void {
  const result = database.pragma('integrity_check(1)', { simple: true });
  if (result !== 'ok') throw new CorruptFileError(integrityProblem(String(result)));
}

/** Formats the result of a failed integrity check as one line, without SQLite's heading. */
export function integrityProblem(result: string): string {
  const findings = result.split('\n').filter((line) => !line.startsWith('*** in database'));
  return `the file is corrupt (SQLite reports: ${findings.join('; ')})`;
}

/**
 * Returns true if any of a store's auxiliary files exist, even if the SQLite file itself is
 * missing.
 */
export function hasCompanion(file: string): boolean {
  return companionSuffixes.some((suffix) => fs.existsSync(file + suffix));
}

/**
 * Quarantines a store by renaming its SQLite file and auxiliary files to the first free
 * `<file>.<reason>-<n>`.
 *
 * @returns the new name of the SQLite file
 */
export function* setAside(
  file: string,
  reason: 'corrupt' | 'removed' = 'corrupt',
): DiskSteps<string> {
  const target = `${file}.${reason}-${firstUnusedNumber(file, reason)}`;
  for (const suffix of ['', ...companionSuffixes]) {
    if (fs.existsSync(file + suffix)) renameFile(file + suffix, target + suffix);
  }
  yield* syncDirectorySteps(path.dirname(file));
  return target;
}

/** Returns the first number for which no file of a store is named `<file>.<reason>-<n>`. */
export function firstUnusedNumber(file: string, reason: 'corrupt' | 'removed'): number {
  for (let number = 1; ; number++) {
    const name = `${file}.${reason}-${number}`;
    if (!fs.existsSync(name) && !hasCompanion(name)) return number;
  }
}
