/**
 * Keeps records that are too long for a page of an ordered table in a table of their own.
 *
 * To search an ordered table SQLite compares keys, and for that it copies whole rows, including
 * those that continue on other pages. Looking up a small record beside one of 8 MB took 55 ms. This
 * table is searched through an index that holds only keys. The ordered table keeps an empty row for
 * each of these records, so listings still find them in order.
 *
 * Invariant: a record is in this table if and only if the newest row of its key is empty, be it in a
 * run or in the ordered table. Both change in one transaction.
 */
import type Database from 'better-sqlite3';
import type { KeyspaceId } from '../../lib/core/store/keyspace-id.ts';
import { isRemoval } from '../../lib/core/store/layers.ts';
import type { LogRecord } from '../wal/log-file.ts';
import { isLarge, sealRecord } from './sealed-record.ts';

/** `sealed` is the result of `sealRecord`. */
export const createLargeTableSql =
  'CREATE TABLE IF NOT EXISTS large (place INTEGER NOT NULL, key BLOB NOT NULL, sealed BLOB NOT NULL, UNIQUE (place, key)) STRICT';

/** The table of an open file. Methods throw what SQLite throws. */
export class LargeRecords {
  private readonly database: Database.Database;
  /** `null` while the file has a format without this table. */
  private statements: ReturnType<typeof prepareStatements> | null = null;
  /**
   * Most stores have no large records. This spares them a search in the index for each record that
   * is written.
   */
  isEmpty = true;

  constructor(database: Database.Database) {
    this.database = database;
    this.begin();
  }

  /** Call this again after the file was migrated. */
  begin(): void {
    if (this.statements !== null) return;
    const find = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = 'large'";
    if (this.database.prepare(find).get() === undefined) return;
    this.statements = prepareStatements(this.database);
    this.isEmpty = this.statements.any.get() === undefined;
  }

  /** The sealed record; `undefined` if there is none. */
  get(keyspaceId: KeyspaceId, keyBytes: Uint8Array): Buffer | undefined {
    return this.statements?.select.get(keyspaceId, keyBytes) as Buffer | undefined;
  }

  /** Keeps a record if it belongs here, and forgets the one before it. */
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
