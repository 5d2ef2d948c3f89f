/**
 * Verifies a store file whose last session ended with a read error or apparent corruption.
 *
 * The checks must find the corruption that can stop a running store. Otherwise, its node would
 * restart and fail indefinitely.
 */
import fs from 'node:fs';
import Database from 'better-sqlite3';
import type { DiskSteps } from '../wal/disk-steps.ts';
import { integrityProblem } from './store-file.ts';
import { readTables } from './tables/read-tables.ts';
import { RecordTables } from './tables/record-tables.ts';

/** In a larger file, SQLite checks only the free list, because its full check could time out the thread. */
const FULL_CHECK_BYTES_MAX = 2 ** 30;

/** Throws the errors that reads and writes would throw. Single corrupt records are left to the scrub. */
export function* verifyStore(database: Database.Database): DiskSteps {
  const tables = new RecordTables(database);
  for (const { keyspaceId, key } of readTables(tables)) {
    tables.checkWritable(keyspaceId, key);
    yield;
  }
  // This check cannot pause, so it runs last, when the pages are cached. It also covers the free
  // list and the pointer map, which only writes use.
  const isLarge = fs.statSync(database.name).size > FULL_CHECK_BYTES_MAX;
  const check = isLarge ? 'integrity_check(sqlite_schema)' : 'integrity_check(1)';
  const result = String(database.pragma(check, { simple: true }));
  if (result !== 'ok') throw new Database.SqliteError(integrityProblem(result), 'SQLITE_CORRUPT');
}
