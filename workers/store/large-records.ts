/**
 * The overflow table for records that are too large for a page of an ordered table.
 *
 * When SQLite compares keys in an ordered table, it copies whole rows, including their overflow
 * pages. Looking up a small record next to one of 8 MB took 55 ms. This table is instead searched
 * through an index that holds only keys. The ordered table keeps an empty row for each large
 * record, so scans still find it in order.
 *
 * Invariant: a record is in this table if and only if the newest row of its key, in a run or in the
 * ordered table, is empty. Both change in one transaction.
 */
import type Database from 'better-sqlite3';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { isRemoval } from '../../lib/core/store/layers.ts';
import type { LogRecord } from '../wal/log-file.ts';
import { isLarge, sealRecord } from './sealed-record.ts';

/**
 * Creates the table of large records. The column `place` holds the keyspace ID, and `sealed` holds
 * the record with its checksum.
 */
export const createLargeTableSql =
  'CREATE TABLE IF NOT EXISTS large (place INTEGER NOT NULL, key BLOB NOT NULL, sealed BLOB NOT NULL, UNIQUE (place, key)) STRICT';

/** The table of large records in an open store file. Its methods pass on SQLite's errors. */
export class LargeRecords {
  private readonly database: Database.Database;
  /** The prepared statements, or `null` while the file has an older format without this table. */
  private statements: ReturnType<typeof prepareStatements> | null = null;
  /**
   * True if the table is known to be empty, as in most stores. Writes then skip the index lookup.
   */
  isEmpty = true;

  constructor(database: Database.Database) {
    this.database = database;
    this.begin();
  }

  /**
   * Prepares the statements if the table exists. Call this again after the file has been migrated.
   */
  begin(): void {
    if (this.statements !== null) return;
    const find = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = 'large'";
    if (this.database.prepare(find).get() === undefined) return;
    this.statements = prepareStatements(this.database);
    this.isEmpty = this.statements.any.get() === undefined;
  }

  /** Returns the large record with its checksum, or `undefined` if there is none. */
  get(keyspaceId: KeyspaceId, keyBytes: Uint8Array): Buffer | undefined {
    return this.statements?.select.get(keyspaceId, keyBytes) as Buffer | undefined;
  }

  /**
   * Stores the record if it is large, and otherwise deletes any large record under the same key.
   */
  change({ keyspaceId, key, record }: LogRecord): void {
    const belongsHere = !isRemoval(record) && isLarge(key, record);
    if (!belongsHere && this.isEmpty) return;
    const keyBytes = Buffer.from(key, 'latin1');
    if (belongsHere) {
      this.statements!.upsert.run(keyspaceId, keyBytes, sealRecord(keyspaceId, keyBytes, record));
      this.isEmpty = false;
    } else this.statements!.remove.run(keyspaceId, keyBytes);
  }
}

function prepareStatements(database: Database.Database) {
  return {
    any: database.prepare('SELECT 1 FROM large LIMIT 1'),
    select: database.prepare('SELECT sealed FROM large WHERE place = ? AND key = ?').pluck(),
    upsert: database.prepare('REPLACE INTO large (place, key, sealed) VALUES (?, ?, ?)'),
    remove: database.prepare('DELETE FROM large WHERE place = ? AND key = ?'),
  };
}
