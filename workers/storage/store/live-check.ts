/**
 * Checks the parts of an open store's files that reading its records does not reach: the free list, the
 * node's metadata and the write-ahead log. Unlike `verify-store.ts`, it runs while the store is in use.
 */
import { messageOf } from '../../../lib/core/errors.ts';
import type { DiskSteps } from '../wal/disk-steps.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import type { StoreDatabase } from './store-database.ts';
import { integrityProblem } from './store-file.ts';
import type { StoreSession } from './store-session.ts';
import { readTables } from './tables/read-tables.ts';
import type { RecordTables } from './tables/record-tables.ts';

/** SQLite's full check blocks the thread, so in a larger file it checks only the schema and the free list. */
const FULL_CHECK_BYTES_MAX = 8 * 1024 * 1024;

interface CheckedParts {
  readonly database: StoreDatabase;
  readonly tables: RecordTables;
  readonly log: WriteAheadLog;
  readonly session: StoreSession;
}

/** Returns a description of the corruption, or `null` if there is none or the store has closed. */
export function* findCorruption({
  database,
  tables,
  log,
  session,
}: CheckedParts): DiskSteps<string | null> {
  const { connection } = database;
  try {
    database.overwrites.check();
    log.checkFiles();
    const scope = database.bytes > FULL_CHECK_BYTES_MAX ? 'sqlite_schema' : '1';
    const result = String(connection.pragma(`integrity_check(${scope})`, { simple: true }));
    if (result !== 'ok') return integrityProblem(result);
    for (const _ of readTables(tables, ['notes'])) yield;
    const { writtenNumber } = session.meta;
    const isIntact = yield* log.hasCommitsAfter(writtenNumber);
    // After a flush, the store may have reused the file that was being read.
    if (isIntact || session.meta.writtenNumber !== writtenNumber || !connection.open) return null;
    return 'commits in the write-ahead log are corrupt or missing';
  } catch (error) {
    return connection.open ? messageOf(error) : null;
  }
}
