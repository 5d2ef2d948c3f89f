/** The subset of a Ringlet map that the workloads share, and its implementation on SQLite. */
import type { SqliteTable } from './sqlite-table.ts';

/** A collection of JSON values. Each write is atomic and is committed separately. */
export interface Collection<T> {
  get(key: string): Promise<T | undefined> | T | undefined;
  set(key: string, value: T): unknown;
  update(key: string, change: (value: T | undefined) => T): Promise<T> | T;
}

/** Returns a collection whose keys have a common prefix in SQLite's key-value table. */
export function sqliteCollection<T>({ db, select, upsert }: SqliteTable, name: string) {
  const get = (key: string): T | undefined => {
    const text = select.get(`${name} ${key}`) as string | undefined;
    return text === undefined ? undefined : JSON.parse(text);
  };
  const set = (key: string, value: T) => upsert.run(`${name} ${key}`, JSON.stringify(value));
  const update = db.transaction((key: string, change: (value: T | undefined) => T) => {
    const value = change(get(key));
    set(key, value);
    return value;
  });
  return { get, set, update: update.immediate } satisfies Collection<T>;
}
