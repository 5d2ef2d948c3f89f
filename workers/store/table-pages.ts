/**
 * Reads pages of consecutive rows from an ordered table.
 *
 * better-sqlite3 allocates a `Buffer` for every blob that it returns, which costs ten times as much
 * as reading the row. SQLite therefore concatenates the rows of a page into one blob, and the
 * records that this file returns are views into that blob.
 *
 * Invariants:
 * 1. Rows that are out of order, or whose key is not a blob, are never returned. Reading them throws.
 * 2. A row whose value is not a blob is returned with an empty value, which fails its checksum.
 */
import type Database from 'better-sqlite3';
import { isBefore, type KeyOrder, type RecordKey } from '../../lib/core/base/address.ts';
import { NO_BYTES, readBinaryString } from '../../lib/core/base/bytes.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import type { StoreEntry } from '../../lib/core/store/partition-store.ts';
import { RowOrderError } from './store-errors.ts';

/**
 * The result of a page query: the key and value of each row, concatenated, and a JSON array with
 * the size of each row. A size is `null` if the row's key is not a blob.
 */
type PackedPage = [rows: Buffer | null, sizes: string];

/** The size of a row is its value's length times this number, plus its key's length. */
const KEY_LENGTH_END = 2 ** 24;

export class TablePages {
  private readonly database: Database.Database;
  private readonly table: string;
  /** The statement for each combination of order and bounds, which is prepared on first use. */
  private readonly statements: (Database.Statement | undefined)[] = [];

  constructor(database: Database.Database, table: string) {
    this.database = database;
    this.table = table;
  }

  /**
   * Lists rows with the same paging as `RecordSpace.entries`. The records still include their
   * checksums.
   *
   * @throws {RowOrderError} if the rows are out of order
   */
  read(partition: number, interval: KeyInterval, countMax: number, order: KeyOrder): StoreEntry[] {
    const entries = this.query(partition, interval, countMax, order);
    if (interval.through !== null && entries.length < countMax) {
      // A corrupt key can look like the end of the range. It is then out of order with the row
      // after it, which makes this query throw.
      this.query(
        partition,
        { after: entries.at(-1)?.key ?? interval.after, through: null },
        2,
        order,
      );
    }
    return entries;
  }

  private query(
    partition: number,
    { after, through }: KeyInterval,
    countMax: number,
    order: KeyOrder,
  ): StoreEntry[] {
    const bounds = [after, through]
      .filter((key) => key !== null)
      .map((key) => Buffer.from(key, 'latin1'));
    const statement = this.statementFor(order, after !== null, through !== null);
    return unpack(statement.get(partition, ...bounds, countMax) as PackedPage, order);
  }

  private statementFor(
    order: KeyOrder,
    hasAfter: boolean,
    hasThrough: boolean,
  ): Database.Statement {
    const [after, through, direction] =
      order === 'ascending' ? ['>', '<=', 'ASC'] : ['<', '>=', 'DESC'];
    const index = (order === 'ascending' ? 0 : 4) + (hasAfter ? 2 : 0) + (hasThrough ? 1 : 0);
    this.statements[index] ??= preparePage(
      this.database,
      `${this.table} WHERE partition = ?${hasAfter ? ` AND key ${after} ?` : ''}` +
        `${hasThrough ? ` AND key ${through} ?` : ''} ORDER BY key ${direction}`,
    );
    return this.statements[index];
  }
}

function unpack([rows, sizes]: PackedPage, order: KeyOrder): StoreEntry[] {
  // Views of a plain `Uint8Array` are cheaper to create than views of a `Buffer`.
  const bytes =
    rows === null ? NO_BYTES : new Uint8Array(rows.buffer, rows.byteOffset, rows.length);
  const entries: StoreEntry[] = [];
  let last: RecordKey | null = null;
  let end = 0;
  for (const size of JSON.parse(sizes) as (number | null)[]) {
    if (size === null) throw new RowOrderError();
    const valueLength = Math.floor(size / KEY_LENGTH_END);
    const keyEnd = end + size - valueLength * KEY_LENGTH_END;
    const key = readBinaryString(bytes, end, keyEnd) as RecordKey;
    // SQLite returns rows in stored order, and its searches miss some rows that are out of order.
    if (last !== null && !isBefore(last, key, order)) throw new RowOrderError();
    last = key;
    end = keyEnd + valueLength;
    entries.push({ key, record: bytes.subarray(keyEnd, end) });
  }
  return entries;
}

/** @param source The table of the query, followed by its `WHERE` and `ORDER BY` clauses. */
function preparePage(database: Database.Database, source: string): Database.Statement {
  // The columns of a corrupt row can have any type. Only a blob compares as `>= x''`. The `+` in
  // the limit keeps SQLite from compiling the statement again for each value that is bound to it.
  const sql = `
    SELECT CAST(group_concat(key || value, '') AS BLOB),
      json_group_array(
        CASE WHEN key >= x'' AND length(key) < ${KEY_LENGTH_END}
        THEN length(value) * ${KEY_LENGTH_END} + length(key) END)
    FROM (
      SELECT key, CASE WHEN sealed >= x'' THEN sealed ELSE x'' END AS value
      FROM ${source} LIMIT +?)`;
  return database.prepare(sql).raw();
}
