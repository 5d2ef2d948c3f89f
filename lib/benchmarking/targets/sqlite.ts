/**
 * The target of `--against sqlite`: one table in a temporary SQLite database, which runs on the
 * benchmark's thread. Concurrent writes share a transaction, because Ringlet also uses group commit.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'better-sqlite3';
import type { Durability } from '../../index.ts';
import { asInput } from '../../terminal/exit.ts';
import { StoreError } from '../workloads/store-error.ts';
import type { BenchStore } from './store.ts';
import type { Target } from './target.ts';
import { WriteBatcher } from './write-batcher.ts';

const durabilityTexts: Readonly<Record<Durability, string>> = {
  full: 'fsync before each acknowledgment (WAL, synchronous=FULL)',
  normal: 'no fsync before an acknowledgment (WAL, synchronous=NORMAL)',
  memory: 'none (in-memory database)',
};

/** @param parent The directory in which the database gets a temporary subdirectory. */
export function openSqlite(durability: Durability, parent: string = tmpdir()): Target {
  const what = `Cannot create a SQLite database in ${parent}`;
  const directory =
    durability === 'memory'
      ? null
      : asInput(what, () => mkdtempSync(join(parent, 'ringlet-bench-sqlite-')));
  const remove = () => {
    if (directory !== null) rmSync(directory, { recursive: true, force: true });
  };
  let database: Database.Database;
  try {
    const file = directory === null ? ':memory:' : join(directory, 'bench.db');
    database = asInput(what, () => createDatabase(file, durability));
  } catch (error) {
    remove();
    throw error;
  }
  return {
    label: 'SQLite',
    durability: durabilityTexts[durability],
    replicas: '1',
    method: 'one connection; concurrent writes share a transaction (group commit)',
    isInProcess: true,
    store: storeOn(database),
    async close() {
      database.close();
      remove();
    },
  };
}

function createDatabase(file: string, durability: Durability): Database.Database {
  const database = new Database(file);
  database.pragma('journal_mode = WAL');
  database.pragma(`synchronous = ${durability === 'full' ? 'FULL' : 'NORMAL'}`);
  // On macOS, Node.js and therefore Ringlet sync with F_FULLFSYNC, which SQLite omits by default.
  database.pragma('fullfsync = ON');
  database.exec('CREATE TABLE records (key TEXT PRIMARY KEY, value BLOB NOT NULL)');
  return database;
}

function storeOn(database: Database.Database): BenchStore {
  const select = database
    .prepare<[string], Uint8Array>('SELECT value FROM records WHERE key = ?')
    .pluck();
  const range = database.prepare(
    'SELECT key, value FROM records WHERE key >= ? ORDER BY key LIMIT ?',
  );
  const upsert = database.prepare(
    'INSERT INTO records VALUES (?, ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value',
  );
  const remove = database.prepare('DELETE FROM records WHERE key = ?');
  const transaction = database.transaction((writes: readonly (() => unknown)[]) => {
    for (const write of writes) write();
  });
  const batcher = new WriteBatcher<() => unknown>((writes) => attempt(() => transaction(writes)));
  const put = (key: string, value: Uint8Array) => batcher.add(() => upsert.run(key, value));
  return {
    read: async (key) => attempt(() => select.get(key)),
    insert: put,
    update: put,
    delete: (key) => batcher.add(() => remove.run(key)),
    async readModifyWrite(key, value) {
      let isFound = false;
      await batcher.add(() => {
        isFound = select.get(key) !== undefined;
        upsert.run(key, value);
      });
      return isFound;
    },
    scan: async (startKey, limit) => attempt(() => range.all(startKey, limit).length),
  };
}

function attempt<T>(statement: () => T): T {
  try {
    return statement();
  } catch (error) {
    if (!(error instanceof Database.SqliteError)) throw error;
    throw new StoreError(error.code, error.message, { cause: error });
  }
}
