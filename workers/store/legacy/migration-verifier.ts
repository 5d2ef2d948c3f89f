/**
 * Reads back the new file of a resumed migration before it replaces the intact old one. Between two
 * attempts, the file may have been corrupted or separated from its journal. The verification saves its
 * position, so it can be interrupted too.
 */
import type Database from 'better-sqlite3';
import { spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import { CORRUPT, type StoreEntry } from '../../../lib/core/store/partition-store.ts';
import { checkPages } from '../store-file.ts';
import { usedBytesOf } from '../store-format.ts';
import { readMeta } from '../store-meta.ts';
import { readTables } from '../tables/read-tables.ts';
import { RecordTables } from '../tables/record-tables.ts';
import { bytesOf } from '../tables/statements.ts';
import {
  type MigrationStateFile,
  type RowCounts,
  stampOf,
  type Verification,
} from './migration-state.ts';

/** The limits of one step, which ends with an fsync. */
const STEP_COUNT = 16_384;
const STEP_BYTES = 4 * 1024 * 1024;

/** SQLite's integrity check cannot pause, so only the rows of a larger file are verified. */
const FULL_CHECK_BYTES_MAX = 16 * 1024 * 1024;

export function countRow(counts: RowCounts, record: StoreEntry['record'], amount = 1): void {
  if (record === CORRUPT) counts.corruptCount += amount;
  else counts.intactCount += amount;
}

/** Throws unless the file has all rows that were written to it, and no new corrupt ones. */
export function* verifyMigration(
  database: Database.Database,
  stateFile: MigrationStateFile,
): Generator<void, void> {
  const { written, verification: saved } = stateFile.state ?? {};
  if (written === undefined) throw new Error('the new file has no checkpoint');
  const stamp = stampOf(database.name);
  const found: Verification =
    saved?.stamp === stamp ? saved : { stamp, after: null, intactCount: 0, corruptCount: 0 };
  const tables = new RecordTables(database);
  let [count, bytes] = [0, 0];
  for (const { keyspaceId, key, record } of readTables(tables, spaceNames, found.after)) {
    countRow(found, record);
    bytes += key.length + bytesOf(record).length;
    if (++count < STEP_COUNT && bytes < STEP_BYTES) continue;
    count = bytes = 0;
    tables.dropCache();
    found.after = { keyspaceId, key };
    stateFile.save({ written, verification: found });
    yield;
  }
  if (found.intactCount !== written.intactCount || found.corruptCount !== written.corruptCount)
    throw new Error('the new file has lost rows');
  readMeta(database);
  if (usedBytesOf(database) <= FULL_CHECK_BYTES_MAX) checkPages(database);
}
