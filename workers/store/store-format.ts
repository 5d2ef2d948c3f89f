/**
 * The format of a store file: its tables, its version number, and the migration from each older
 * format.
 *
 * To change the format, add a step at the end of {@link steps}, and a test that opens an archive of
 * the format before it (`test/unit/store/store-format.test.ts`). Never change a step that was
 * released.
 *
 * Invariants:
 * 1. A new file is created by the same steps by which an old one is migrated.
 * 2. A file can be read before it is migrated, because on a full disk it cannot be migrated.
 * 3. Tables, views and indexes that others have added are accepted, unless they change what is
 *    written.
 */
import Database from 'better-sqlite3';
import type { LogRecord } from '../wal/log-file.ts';
import { createLargeTableSql } from './large-records.ts';
import { createTableSql, OrderedTables } from './ordered-tables.ts';
import { createListTableSql, createRunTablesSql } from './run-tables.ts';

/** The tables of format 1. */
const firstTables = [
  createTableSql('hints'),
  'CREATE TABLE journal (seq INTEGER PRIMARY KEY, batch BLOB NOT NULL) STRICT',
  'CREATE TABLE meta (id INTEGER PRIMARY KEY CHECK (id = 1), cluster TEXT NOT NULL, node TEXT NOT NULL, ' +
    'incarnation INTEGER NOT NULL, durability TEXT NOT NULL, is_clean INTEGER NOT NULL, boot TEXT NOT NULL, ' +
    'written_seq INTEGER NOT NULL, checksum INTEGER NOT NULL) STRICT',
  createTableSql('notes'),
  createTableSql('records'),
];

/**
 * The first step migrates format 1 to format 2, and so on. Each step must also work if a part of it
 * was done before.
 */
const steps: readonly ((database: Database.Database, walRecords: readonly LogRecord[]) => void)[] =
  [
    // Long records get a table of their own. Those that are in an ordered table are moved when they
    // are read.
    (database) => database.exec(createLargeTableSql),
    // The journal is in files of its own.
    (database, walRecords) => {
      // A new file has none, and the tables would prepare all their statements.
      if (walRecords.length > 0) {
        const tables = new OrderedTables(database);
        for (const record of walRecords) tables.write(record);
      }
      database.exec('DROP TABLE journal');
    },
    // Full buffers become runs.
    (database) => database.exec(createRunTablesSql),
    // The blocks of new runs are in a file of their own. Those of older runs stay where they are.
    (database) => database.exec(createListTableSql),
  ];

/**
 * The present format. It is stored in SQLite's `user_version`. A file of a newer format is refused.
 */
export const STORE_FORMAT_VERSION = 1 + steps.length;

/** Creates the tables of a new file. */
export function createTables(database: Database.Database, version = STORE_FORMAT_VERSION): void {
  for (const statement of firstTables) database.exec(statement);
  database.pragma('user_version = 1');
  migrate(database, [], version);
}

/**
 * Takes all steps that a file still lacks. The caller must have begun a transaction, so that either
 * all of them take effect or none.
 *
 * @param walRecords What an old journal holds, in the order of places and keys.
 */
export function migrate(
  database: Database.Database,
  walRecords: readonly LogRecord[] = [],
  target = STORE_FORMAT_VERSION,
): void {
  for (let version = formatOf(database); version < target; version++) {
    steps[version - 1]!(database, walRecords);
    database.pragma(`user_version = ${version + 1}`);
  }
}

/**
 * The format of an open file. The number in the file's header may be older, because the newest one
 * may still be in the log.
 */
export function formatOf(database: Database.Database): number {
  return database.pragma('user_version', { simple: true }) as number;
}

/** @returns why the tables of a file cannot be used; `null` if they can */
export function findTableProblem(database: Database.Database): string | null {
  const version = formatOf(database);
  if (version < 1) return 'the file has no format version';
  const found = new Set(columnsOf(database));
  const isIntact = neededColumns(version).every((column) => found.has(column));
  if (!isIntact) return 'the file does not have the tables of a Ringlet store';
  const foreign = database.prepare<[], string>(SELECT_INTERFERING).pluck().get();
  return foreign === undefined
    ? null
    : `the file has ${foreign} that Ringlet did not create and that interferes with writes`;
}

/** Finds triggers, and unique indexes that others have added. */
const SELECT_INTERFERING =
  "SELECT 'a trigger' FROM sqlite_schema WHERE type = 'trigger' UNION ALL " +
  "SELECT 'an index' FROM sqlite_schema AS t, pragma_index_list(t.name) AS i " +
  "WHERE t.type = 'table' AND i.origin = 'c' AND i.[unique] LIMIT 1";

const needed = new Map<number, readonly string[]>();

/** The result of {@link columnsOf} for a new file of a format. */
function neededColumns(version: number): readonly string[] {
  let columns = needed.get(version);
  if (columns === undefined) {
    const database = new Database(':memory:');
    createTables(database, version);
    columns = columnsOf(database);
    database.close();
    needed.set(version, columns);
  }
  return columns;
}

/**
 * Describes each column of each table by one string. Two tables with the same strings can be read
 * and written in the same way.
 */
function columnsOf(database: Database.Database): string[] {
  return database
    .prepare<[], string>(
      'SELECT t.name || char(0) || t.wr || char(0) || t.strict || char(0) || c.name || char(0) || c.type || char(0) || c.pk ' +
        "FROM pragma_table_list AS t, pragma_table_info(t.name) AS c WHERE t.schema = 'main' AND t.type = 'table' " +
        "AND t.name NOT LIKE 'sqlite_%'",
    )
    .pluck()
    .all();
}
