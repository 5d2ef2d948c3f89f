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
  private readonly statements: Readonly<Record<KeyOrder, ReturnType<typeof preparePages>>>;

  constructor(database: Database.Database, table: string) {
    this.statements = {
      ascending: preparePages(database, table, '>', 'ASC'),
      descending: preparePages(database, table, '<', 'DESC'),
    };
  }

  /**
   * Lists rows with the same paging as `RecordSpace.entries`. The records still include their
   * checksums.
   *
   * @throws {RowOrderError} if the rows are out of order
   */
  read(partition: number, after: Buffer | null, countMax: number, order: KeyOrder): StoreEntry[] {
    const { selectFirst, selectAfter } = this.statements[order];
    const page =
      after === null
        ? selectFirst.get(partition, countMax)
        : selectAfter.get(partition, after, countMax);
    return unpack(page as PackedPage, order);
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

function preparePages(
  database: Database.Database,
  table: string,
  comparison: '<' | '>',
  direction: 'ASC' | 'DESC',
) {
  // The columns of a corrupt row can have any type. Only a blob compares as `>= x''`. The `+` in
  // the limit keeps SQLite from compiling the statement again for each value that is bound to it.
  const prepare = (condition: string) =>
    database
      .prepare(
        `SELECT CAST(group_concat(key || value, '') AS BLOB),
           json_group_array(
             CASE WHEN key >= x'' AND length(key) < ${KEY_LENGTH_END}
             THEN length(value) * ${KEY_LENGTH_END} + length(key) END)
         FROM (
           SELECT key, CASE WHEN sealed >= x'' THEN sealed ELSE x'' END AS value
           FROM ${table} WHERE ${condition} ORDER BY key ${direction} LIMIT +?)`,
      )
      .raw();
  return {
    selectFirst: prepare('partition = ?'),
    selectAfter: prepare(`partition = ? AND key ${comparison} ?`),
  };
}
