/**
 * Verifies a store file whose last session ended with a read error or apparent corruption.
 *
 * The checks must find the corruption that can stop a running store. Otherwise, its node would
 * restart and fail indefinitely. SQLite's integrity check cannot pause, so on a large file it would
 * time out the thread. {@link verifyLargeFile} checks the pages of such a file instead.
 */
import fs from 'node:fs';
import Database from 'better-sqlite3';
import type { DiskSteps } from '../wal/disk-steps.ts';
import type { HighWaterMarkFile } from './high-water-mark.ts';
import { setAsideMismatchedWal } from './mismatched-wal.ts';
import type { NodeStoreOptions } from './node-store.ts';
import { PageCheck } from './pages/page-check.ts';
import { StorePages } from './pages/store-pages.ts';
import type { WalCheckpoint } from './sqlite-wal.ts';
import { CorruptFileError } from './store-errors.ts';
import { checkHeader, integrityProblem } from './store-file.ts';
import { readTables } from './tables/read-tables.ts';
import { RecordTables } from './tables/record-tables.ts';

const FULL_CHECK_BYTES_MAX = 2 ** 30;

/**
 * Runs the checks that read the file directly, if they are due. Call this before SQLite opens the file,
 * because closing a second descriptor would release SQLite's lock.
 */
export function* verifyClosedFile(
  options: NodeStoreOptions,
  { walCheckpoint, needsVerification }: HighWaterMarkFile,
): DiskSteps {
  // A read error may have interrupted the unrecorded checkpoint that SQLite runs when it closes.
  if (
    needsVerification &&
    (yield* StorePages.peek(options.path, ({ file }) => file.isTorn, walCheckpoint))
  ) {
    throw new CorruptFileError("SQLite's write-ahead log is corrupt, and was partly checkpointed");
  }
  if (options.verifies ?? needsVerification) yield* verifyLargeFile(options, walCheckpoint);
}

/** Checks the pages of a file if it is too large for SQLite's check. */
function* verifyLargeFile(options: NodeStoreOptions, checkpoint: WalCheckpoint | null): DiskSteps {
  if (!isLarge(options)) return;
  checkHeader(options.path);
  setAsideMismatchedWal(options.path, checkpoint);
  const { file } = yield* StorePages.open(options.path, checkpoint);
  try {
    yield* new PageCheck(file).run();
  } catch (error) {
    // An unreadable block looks corrupt, but the error may be transient.
    if (file.readErrors.size === 0) throw error;
  } finally {
    file.close();
  }
  if (file.readErrors.size > 0) throw file.readErrors.values().next().value;
}

/** Throws the errors that reads and writes would throw. Single corrupt records are left to the scrub. */
export function* verifyStore(database: Database.Database, options: NodeStoreOptions): DiskSteps {
  const tables = new RecordTables(database);
  for (const { keyspaceId, key } of readTables(tables)) {
    tables.checkWritable(keyspaceId, key);
    yield;
  }
  // This check cannot pause, so it runs last, when the pages are cached. It also covers the free
  // list and the pointer map, which only writes use.
  const check = isLarge(options) ? 'integrity_check(sqlite_schema)' : 'integrity_check(1)';
  const result = String(database.pragma(check, { simple: true }));
  if (result !== 'ok') throw new Database.SqliteError(integrityProblem(result), 'SQLITE_CORRUPT');
}

function isLarge({ path, fullCheckBytesMax = FULL_CHECK_BYTES_MAX }: NodeStoreOptions): boolean {
  return fs.statSync(path).size > fullCheckBytesMax;
}
