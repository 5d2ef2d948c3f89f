/** The table with which the cluster is compared: better-sqlite3 on one thread, one copy, a write-ahead log. */
import os from 'node:os';
import path from 'node:path';
import Database from 'better-sqlite3';

export interface SqliteTable {
  readonly db: Database.Database;
  /** Takes a key and a value. */
  readonly upsert: Database.Statement;
  /** Takes a key and returns its value. */
  readonly select: Database.Statement;
}

/** Opens the table in the folder of the trial. @param synchronous `FULL`: each commit is synced */
export function openSqliteTable(synchronous: 'FULL' | 'NORMAL'): SqliteTable {
  const db = new Database(path.join(os.tmpdir(), 'kv.db'));
  db.pragma('journal_mode = WAL');
  db.pragma(`synchronous = ${synchronous}`);
  db.exec(
    'CREATE TABLE IF NOT EXISTS kv (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID',
  );
  return {
    db,
    upsert: db.prepare(
      'INSERT INTO kv (key, value) VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value',
    ),
    select: db.prepare('SELECT value FROM kv WHERE key = ?').pluck(),
  };
}
