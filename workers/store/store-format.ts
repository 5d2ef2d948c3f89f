/**
 * The format of a store's SQLite file: its schema, its version number, and the migrations from
 * older formats.
 *
 * To change the format, append a step to {@link steps}, and add a test that opens an archive of the
 * previous format (`test/unit/store/store-format.test.ts`). Never change a step that has been
 * released.
 *
 * Invariants:
 * 1. A new file is created by the same steps that migrate an old one.
 * 2. A file can be read before it is migrated, because a full disk prevents the migration.
 * 3. Tables, views and indexes that others have added are accepted, unless they interfere with
 *    writes.
 */
import Database from 'better-sqlite3';
import type { LogRecord } from '../wal/log-file.ts';
import { createLargeTableSql } from './large-records.ts';
import { createTableSql, OrderedTables } from './ordered-tables.ts';
import { createListTableSql, createRunTablesSql } from './run-tables.ts';
import { createRecordTablesSql } from './tables/record-tables.ts';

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
 * The migrations. The first one upgrades format 1 to format 2, and so on. Each must also work if it
 * was partly applied before.
 */
const steps: readonly ((database: Database.Database, walRecords: readonly LogRecord[]) => void)[] =
  [
    // Format 2 adds an overflow table for large records. Existing ones are moved there after they
    // are read.
    (database) => database.exec(createLargeTableSql),
    // Format 3 moves the WAL from the `journal` table to separate files.
    (database, walRecords) => {
      // A new file has no records to move, so it skips the cost of preparing the tables'
      // statements.
      if (walRecords.length > 0) {
        const tables = new OrderedTables(database);
        for (const record of walRecords) tables.write(record);
      }
      database.exec('DROP TABLE journal');
    },
    // Format 4 flushes full write buffers to sorted runs.
    (database) => database.exec(createRunTablesSql),
    // Format 5 keeps the blocks of new runs in the block file. The blocks of older runs stay in
    // their table.
    (database) => database.exec(createListTableSql),
  ];

/**
 * The current store format, which is stored in SQLite's `user_version`. A file with a newer format
 * is rejected.
 */
export const STORE_FORMAT_VERSION = 6;

/** Creates the tables of a new file. */
export function createTables(database: Database.Database, version = STORE_FORMAT_VERSION): void {
  if (version === STORE_FORMAT_VERSION) {
    database.exec(`${firstTables[2]}; ${createRecordTablesSql}; PRAGMA user_version = ${version}`);
    return;
  }
  for (const statement of firstTables) database.exec(statement);
  database.pragma('user_version = 1');
  migrate(database, [], version);
}

/**
 * Applies all migrations that a file still lacks. The caller must have begun a transaction, which
 * makes them atomic.
 *
 * @param walRecords The records of a legacy WAL table, sorted by keyspace ID and key.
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
 * Returns the format version of an open file. The file's header may show an older one, because the
 * latest may still be in SQLite's WAL.
 */
export function formatOf(database: Database.Database): number {
  return database.pragma('user_version', { simple: true }) as number;
}

/** Returns the reason why a file's tables cannot be used, or `null` if they can. */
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

/** The query that finds triggers and unique indexes that Ringlet did not create. */
const SELECT_INTERFERING =
  "SELECT 'a trigger' FROM sqlite_schema WHERE type = 'trigger' UNION ALL " +
  "SELECT 'an index' FROM sqlite_schema AS t, pragma_index_list(t.name) AS i " +
  "WHERE t.type = 'table' AND i.origin = 'c' AND i.[unique] LIMIT 1";

const needed = new Map<number, readonly string[]>();

/** Returns the result of {@link columnsOf} for a new file of the given format. */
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
 * Describes each column of each table as one string. Two tables with the same strings can be read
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
