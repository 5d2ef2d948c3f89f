/**
 * The format of a store's SQLite file: its schema and its version number. Older formats are read and
 * migrated by the code in `legacy/`. CONTRIBUTING.md explains how to change the format.
 *
 * Invariant: tables, views and indexes that others have added are accepted, unless they interfere
 * with writes.
 */

import Database from 'better-sqlite3';
import { createLegacyTablesSql } from './legacy/legacy-schema.ts';
import { createRecordTablesSql } from './tables/record-tables.ts';

/**
 * The SQLite page size that was fastest in `bench/micro/store.bench.ts`. With larger pages, each
 * flushed batch of records writes fewer of them.
 */
export const PAGE_SIZE = 8192;

/** The offset of the store's format version in SQLite's header. */
export const USER_VERSION_OFFSET = 60;

/** The tables of the current formats, in the order of their creation. */
export const storeTableNames = ['meta', 'record', 'hint', 'note', 'value', 'manifest'] as const;

const createMetaTableSql =
  'CREATE TABLE meta (id INTEGER PRIMARY KEY CHECK (id = 1), cluster TEXT NOT NULL, node TEXT NOT NULL, ' +
  'incarnation INTEGER NOT NULL, durability TEXT NOT NULL, is_clean INTEGER NOT NULL, boot TEXT NOT NULL, ' +
  'written_seq INTEGER NOT NULL, checksum INTEGER NOT NULL) STRICT';

/** The format of new files, which is stored in SQLite's `user_version`. Older files are migrated. */
export const STORE_FORMAT_VERSION = 10;

/**
 * The format that salvage writes. It has the same tables, and shows that the store may have gaps even
 * if their records are lost. A file with a newer format is rejected.
 */
export const STORE_FORMAT_VERSION_MAX = 11;

/** The first format with a key manifest, which `RecordTables` can read. */
export const MANIFEST_FORMAT_VERSION = 6;

/** Returns true if only salvage writes files of this format. */
export function isSalvagedFormat(format: number): boolean {
  return format === 8 || format === 9 || format >= STORE_FORMAT_VERSION_MAX;
}

/** Creates the tables of a new file. */
export function createTables(database: Database.Database, version = STORE_FORMAT_VERSION): void {
  const tables =
    version >= MANIFEST_FORMAT_VERSION
      ? createRecordTablesSql(version)
      : createLegacyTablesSql(version);
  database.exec(`${createMetaTableSql}; ${tables}; PRAGMA user_version = ${version}`);
}

/**
 * Returns the format version of an open file. The file's header may show an older one, because the
 * latest may still be in SQLite's WAL.
 */
export function formatOf(database: Database.Database): number {
  return database.pragma('user_version', { simple: true }) as number;
}

/** Returns the size of the pages that an open file uses. */
export function usedBytesOf(database: Database.Database): number {
  const pragma = (name: string) => database.pragma(name, { simple: true }) as number;
  return (pragma('page_count') - pragma('freelist_count')) * pragma('page_size');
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
