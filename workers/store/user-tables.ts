/**
 * Copies the tables, views and indexes that users have added to a store file into its replacement.
 * The rows of every table are kept. A view or index is omitted if the new format makes it invalid.
 * Triggers and unique indexes are omitted, because a store must not have them.
 */
import type Database from 'better-sqlite3';
import { sqliteCodeOf } from './store-errors.ts';

interface SchemaObject {
  readonly name: string;
  readonly sql: string;
  readonly type: 'table' | 'virtual' | 'shadow' | 'view' | 'index';
}

const SELECT_OBJECTS = `
  SELECT CAST(s.name AS TEXT) AS name, CAST(s.sql AS TEXT) AS sql, coalesce(t.type, s.type) AS type
  FROM sqlite_schema AS s LEFT JOIN pragma_table_list AS t ON t.name = s.name
  WHERE s.name NOT GLOB 'sqlite_*' AND s.type != 'trigger' AND s.sql NOT LIKE 'CREATE UNIQUE %'
  ORDER BY s.type != 'table'`;

/** The number of rows that are copied in one step. */
const STEP_COUNT = 1024;

type ErrorHandler = (error: unknown) => void;

function rethrow(error: unknown): never {
  throw error;
}

/**
 * Copies the objects in steps. Call this in a transaction of `target`, with foreign keys off.
 *
 * @param ownNames The names of Ringlet's tables in `source`.
 * @param onError Called with each error. Unless it throws, the copy continues with what is readable.
 */
export function* copyUserTables(
  source: Database.Database,
  target: Database.Database,
  ownNames: readonly string[],
  onError: ErrorHandler = rethrow,
): Generator<undefined, void> {
  let objects: SchemaObject[] = [];
  try {
    objects = source.prepare<[], SchemaObject>(SELECT_OBJECTS).all();
  } catch (error) {
    onError(error);
  }
  for (const { name, sql, type } of objects) {
    // A virtual table creates and fills its own shadow tables.
    if (ownNames.includes(name) || type === 'shadow') continue;
    try {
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
      const insert = target.prepare(
        `INSERT INTO ${identifier(copy)} (${columns}) VALUES (${columns.map(() => '?')})`,
      );
      let count = 0;
      for (const row of readRows(
        source,
        `SELECT ${columns} FROM ${identifier(name)} NOT INDEXED`,
        onError,
      )) {
        insert.run(row);
        if (++count % STEP_COUNT === 0) yield;
      }
    } catch (error) {
      onError(error);
    }
  }
}

/** Reads a table up to its first corrupt page, and then backward from its end. */
function* readRows(
  source: Database.Database,
  select: string,
  onError: ErrorHandler,
): Generator<unknown> {
  try {
    yield* source.prepare(select).safeIntegers().raw().iterate();
  } catch (error) {
    onError(error);
    yield* source.prepare(`${select} ORDER BY rowid DESC`).safeIntegers().raw().iterate();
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
