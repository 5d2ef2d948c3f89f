/**
 * Verifies a store file whose last session ended with a read error or apparent corruption.
 *
 * Invariant: the checks find all corruption that can stop a running store. Otherwise, its node would
 * restart and fail indefinitely.
 */
import Database from 'better-sqlite3';
import type { DiskSteps } from '../wal/disk-steps.ts';
import { readTables } from './tables/read-tables.ts';
import { RecordTables } from './tables/record-tables.ts';

/** Throws the errors that reads and writes would throw. Single corrupt records are left to the scrub. */
export function* verifyStore(database: Database.Database): DiskSteps {
  const tables = new RecordTables(database);
  for (const { keyspaceId, key } of readTables(tables)) {
    tables.checkWritable(keyspaceId, key);
    yield;
  }
  // This check cannot pause, so it runs last, when the pages are cached. It also covers the free
  // list and the pointer map, which only writes use.
  const result = String(database.pragma('integrity_check(1)', { simple: true }));
  if (result !== 'ok') throw new Database.SqliteError(result, 'SQLITE_CORRUPT');
}
