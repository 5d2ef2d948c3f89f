/**
 * The SQLite baseline for the cluster benchmarks: an unreplicated key-value table on
 * better-sqlite3, in WAL mode on one thread.
 */
import os from 'node:os';
import path from 'node:path';
import Database from 'better-sqlite3';

export interface SqliteTable {
  readonly db: Database.Database;
  /** The statement that inserts or replaces a row. Its parameters are the key and the value. */
  readonly upsert: Database.Statement;
  /** The statement that returns the value of a key. */
  readonly select: Database.Statement;
}

/**
 * Opens the table in the trial's temporary directory.
 * @param synchronous SQLite's `synchronous` pragma. With `FULL`, every commit is fsynced.
 */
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
