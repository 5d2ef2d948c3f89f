/**
 * The tables of store formats 1 to 5, apart from `meta`, which all formats share.
 *
 * 1. Records are in three ordered tables, and the write-ahead log is the table `journal`.
 * 2. A large record has an empty row, and its content is in the table `large`.
 * 3. The write-ahead log is in separate files, as it still is.
 * 4. Sorted runs override the ordered tables. Their blocks are rows of the table `block`.
 * 5. The blocks of new runs are pages of the block file, which the table `block_list` locates.
 */
import type Database from 'better-sqlite3';
import { RowOrderError } from '../store-errors.ts';

const ORDERED =
  '(partition INTEGER, key BLOB, sealed BLOB, PRIMARY KEY (partition, key)) WITHOUT ROWID,';

/** Each table with its columns, and the first and last format that has it. */
const tables: readonly (readonly [name: string, columns: string, first: number, last: number])[] = [
  ['record', ORDERED, 1, 5],
  ['hint', ORDERED, 1, 5],
  ['note', ORDERED, 1, 5],
  ['journal', '(seq INTEGER PRIMARY KEY, batch BLOB)', 1, 2],
  ['large', '(place INTEGER, key BLOB, sealed BLOB)', 2, 5],
  ['block', '(id INTEGER PRIMARY KEY, rows BLOB)', 4, 5],
  [
    'run',
    '(number INTEGER PRIMARY KEY, first_block INTEGER, count INTEGER, starts BLOB, filter BLOB)',
    4,
    5,
  ],
  ['block_list', '(number INTEGER PRIMARY KEY, list BLOB)', 5, 5],
];

function tablesOf(version: number): typeof tables {
  return tables.filter(([, , first, last]) => first <= version && version <= last);
}

export function legacyTableNames(version: number): string[] {
  return tablesOf(version).map(([name]) => name);
}

/** Returns SQL that creates the columns of a format, so that a file can be compared with them. */
export function createLegacyTablesSql(version: number): string {
  return tablesOf(version)
    .map(([name, columns]) => `CREATE TABLE ${name} ${columns} STRICT`)
    .join(';');
}

/**
 * Returns true if a table exists and has this column. The reader does not rely on the format number
 * for that, because the number has no checksum.
 */
export function hasColumn(database: Database.Database, table: string, column: string): boolean {
  const find = database.prepare('SELECT 1 FROM pragma_table_info(?) WHERE name = ?');
  return find.get(table, column) !== undefined;
}

/**
 * Runs SQLite's integrity check on one table. Unlike a query, it notices a page whose header counts
 * too few rows, and a column of the wrong type.
 *
 * @throws {RowOrderError} if the table is corrupt
 */
export function checkTablePages(database: Database.Database, table: string): void {
  const result = database.pragma(`integrity_check(${table})`, { simple: true });
  if (result !== 'ok') throw new RowOrderError();
}
