/**
 * Inserts several rows with one statement. A call of better-sqlite3 costs more than the insertion of
 * a small row, and SQLite keeps its position in the B-tree between the rows of a statement.
 */
import type Database from 'better-sqlite3';
import { type LazyStatement, prepareLazily } from './statements.ts';

/** Each row count needs its own prepared statement, so only a few are used. */
const ROW_COUNTS = [32, 8, 3, 1];

/** Returns how many of the remaining rows the next statement inserts. */
export function nextInsertCount(remainingCount: number): number {
  return ROW_COUNTS.find((count) => count <= remainingCount)!;
}

/**
 * Returns the statement for each result of {@link nextInsertCount}.
 *
 * @param head The statement up to `VALUES`. Any other conflict resolution could abort the statement,
 * so SQLite would copy the changed pages to a statement journal, which can need a temporary file.
 * @param row The parenthesized values of one row.
 */
export function prepareInserts(
  database: Database.Database,
  head: `INSERT OR ${'FAIL' | 'IGNORE'} INTO ${string}`,
  row: string,
): (rowCount: number) => Database.Statement {
  const statements: LazyStatement[] = [];
  return (rowCount) => {
    statements[rowCount] ??= prepareLazily(
      database,
      `${head} VALUES ${Array(rowCount).fill(row).join()}`,
    );
    return statements[rowCount]();
  };
}
