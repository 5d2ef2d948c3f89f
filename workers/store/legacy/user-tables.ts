/**
 * Copies the tables, views and indexes that users have added to a store file into its replacement.
 * The rows of every table are kept. A view or index is omitted if the new format makes it invalid.
 */
import type Database from 'better-sqlite3';
import { sqliteCodeOf } from '../store-errors.ts';
import { formatOf } from '../store-format.ts';
import { legacyTableNames } from './legacy-schema.ts';

interface SchemaObject {
  readonly name: string;
  readonly sql: string;
  readonly type: 'table' | 'virtual' | 'shadow' | 'view' | 'index';
}

const SELECT_OBJECTS = `
  SELECT s.name, s.sql, coalesce(t.type, s.type) AS type
  FROM sqlite_schema AS s LEFT JOIN pragma_table_list AS t ON t.name = s.name
  WHERE s.name NOT GLOB 'sqlite_*' ORDER BY s.type != 'table'`;

/** The number of rows that are copied in one step. */
const STEP_COUNT = 1024;

/** Copies the objects in steps. Call this in a transaction of `target`, with foreign keys off. */
export function* copyUserTables(
  source: Database.Database,
  target: Database.Database,
): Generator<void, void> {
  const own = ['meta', ...legacyTableNames(formatOf(source))];
  const objects = source.prepare<[], SchemaObject>(SELECT_OBJECTS).all();
  for (const { name, sql, type } of objects) {
    // A virtual table creates and fills its own shadow tables.
    if (own.includes(name) || type === 'shadow') continue;
    const isCreated = tryCreate(target, sql);
    if (type !== 'table' && !(type === 'virtual' && isCreated)) continue;
    const names = source
      .prepare<[string], string>('SELECT name FROM pragma_table_info(?)')
      .pluck()
      .all(name);
    const columns = (type === 'virtual' ? ['rowid', ...names] : names).map(identifier);
    // If the new format needs the table's name, the rows go into a plain table with a prefix.
    let copy = name;
    if (!isCreated) {
      while (objects.some((other) => other.name.toLowerCase() === copy.toLowerCase()))
        copy = `user_${copy}`;
      target.exec(`CREATE TABLE ${identifier(copy)} (${columns})`);
    }
    const select = source
      .prepare(`SELECT ${columns} FROM ${identifier(name)}`)
      .safeIntegers()
      .raw();
    const insert = target.prepare(
      `INSERT INTO ${identifier(copy)} (${columns}) VALUES (${columns.map(() => '?')})`,
    );
    let count = 0;
    for (const row of select.iterate()) {
      insert.run(row);
      if (++count % STEP_COUNT === 0) yield;
    }
  }
}

/** Returns false if SQLite rejects the statement, and rethrows errors of the disk. */
function tryCreate(target: Database.Database, sql: string): boolean {
  try {
    target.prepare(sql).run();
    return true;
  } catch (error) {
    if (!sqliteCodeOf(error).startsWith('SQLITE_ERROR')) throw error;
    return false;
  }
}

function identifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
