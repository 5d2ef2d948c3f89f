/**
 * Verifies that the rows of the ordered tables are sorted by key. A corrupt page can break the
 * order. SQLite does not detect that, and then fails to find rows that exist.
 *
 * The scrub checks all rows, one slice at a time.
 *
 * Invariant: each slice starts with the last row of the previous slice, so every pair of neighbors
 * is compared.
 */
import type Database from 'better-sqlite3';
import { bySpace, type SpaceName, spaceNames } from '../../lib/core/store/keyspace-id.ts';
import { RowOrderError } from './store-errors.ts';

/** The names of the ordered tables in a store's SQLite file. */
export const tableNames = {
  records: 'record',
  hints: 'hint',
  notes: 'note',
} as const satisfies Record<SpaceName, string>;

type RowKey = [partition: number, key: Buffer];

/**
 * Runs SQLite's integrity check on one table. Unlike a query, it notices a page whose header counts
 * too few rows.
 *
 * @throws {RowOrderError} if the table is corrupt
 */
export function checkTablePages(database: Database.Database, table: string): void {
  const result = database.pragma(`integrity_check(${table})`, { simple: true });
  if (result !== 'ok') throw new RowOrderError();
}

/** Checks the row order of an open store file. The methods pass on SQLite's errors. */
export class RowOrder {
  private readonly statements: Readonly<Record<SpaceName, ReturnType<typeof prepareStatements>>>;
  /**
   * The index of the table that is being checked. `last` is its last checked row, or `null` at the
   * start.
   */
  private spaceIndex = 0;
  private last: RowKey | null = null;

  constructor(database: Database.Database) {
    this.statements = bySpace((space) => prepareStatements(database, space));
  }

  /**
   * Checks the order of the next batch of rows, going through one table after another.
   *
   * @returns `false` after the last batch of the last table
   * @throws {RowOrderError} if rows are out of order
   */
  checkNext(rowCountMax: number): boolean {
    const space = spaceNames[this.spaceIndex]!;
    const { first, from } = this.statements[space];
    const { last } = this;
    const wantedCount = last === null ? rowCountMax : rowCountMax + 1;
    const rows = (
      last === null ? first.all(wantedCount) : from.all(...last, wantedCount)
    ) as RowKey[];
    checkOrder(rows);
    const isFound = last === null || (rows.length > 0 && compareRows(last, rows[0]!) === 0);
    if (!isFound) throw new RowOrderError();
    this.last = rows.at(-1) ?? null;
    if (rows.length === wantedCount) return true;
    this.last = null;
    this.spaceIndex = (this.spaceIndex + 1) % spaceNames.length;
    return this.spaceIndex > 0;
  }

  /**
   * Keeps the position of the incremental order check valid, and must be called before a row is
   * removed. If that row was checked last, the check resumes from its predecessor.
   */
  onRemove(space: SpaceName, partition: number, key: Buffer): void {
    const { last } = this;
    if (last === null || spaceNames[this.spaceIndex] !== space) return;
    if (compareRows(last, [partition, key]) !== 0) return;
    const [, before] = this.statements[space].below.all(partition, key) as RowKey[];
    this.last = before === undefined ? null : [before[0], before[1]];
  }
}

function checkOrder(rows: readonly RowKey[]): void {
  for (const [index, row] of rows.entries()) {
    // The values of a corrupt row may have any type.
    const isRow = typeof row[0] === 'number' && row[1] instanceof Uint8Array;
    if (!isRow || (index > 0 && compareRows(rows[index - 1]!, row) >= 0)) throw new RowOrderError();
  }
}

function compareRows(a: RowKey, b: RowKey): number {
  return a[0] - b[0] || Buffer.compare(a[1], b[1]);
}

function prepareStatements(database: Database.Database, space: SpaceName) {
  const table = tableNames[space];
  const name = `SELECT partition, key FROM ${table}`;
  return {
    first: database.prepare(`${name} ORDER BY partition, key LIMIT ?`).raw(),
    from: database
      .prepare(`${name} WHERE (partition, key) >= (?, ?) ORDER BY partition, key LIMIT ?`)
      .raw(),
    below: database
      .prepare(`${name} WHERE (partition, key) <= (?, ?) ORDER BY partition DESC, key DESC LIMIT 2`)
      .raw(),
  };
}
