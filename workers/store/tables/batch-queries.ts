/**
 * The SQL that reads the key rows of many partitions, or of many keys, with one statement.
 *
 * A statement runs a subquery for each partition or key. A subquery can return only one column, so
 * each row is encoded as `KEY_LENGTH,SEALED_LENGTH,VALUE_ID,` in decimal, followed by the key and the
 * column `sealed`. A semicolon follows the rows of each subquery.
 *
 * Invariant: as in `key-table.ts`, reading rows that are out of order, or whose key is not a blob,
 * throws. The caller must verify that no row is missing.
 */
import type Database from 'better-sqlite3';
import {
  isBefore,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { readBinaryString } from '../../../lib/core/base/bytes.ts';
import type { PartitionKey } from '../../../lib/core/store/partition-store.ts';
import { RowOrderError } from '../store-errors.ts';
import { hashOfKey, type KeyRow } from './key-row.ts';
import { neighborClauses, tableNames } from './key-table.ts';
import { blobOf, bytesOf, type LazyStatement, prepareLazily } from './statements.ts';

const COMMA = 0x2c;
const SEMICOLON = 0x3b;
const ZERO = 0x30;

/** Batched reads of the key table of replicas. */
export class BatchQueries {
  private readonly lookup: LazyStatement;
  /** The page queries of each order, without and with an end bound. */
  private readonly pages: Record<KeyOrder, LazyStatement[]>;

  constructor(database: Database.Database) {
    const pagesOf = (order: KeyOrder) =>
      [false, true].map((hasEnd) => prepareLazily(database, pagesSql(order, hasEnd), 'pluck'));
    this.pages = { ascending: pagesOf('ascending'), descending: pagesOf('descending') };
    this.lookup = prepareLazily(database, lookupSql(), 'pluck');
  }

  /** Returns the result of `KeyTable.readWithNeighbors` for each partition. */
  readWithNeighbors(
    partitions: readonly PartitionId[],
    { after, through }: { after: RecordKey; through: RecordKey | null },
    countMax: number,
    order: KeyOrder,
  ): KeyRow[][] {
    const start = blobOf(after);
    const end = through === null ? null : blobOf(through);
    const bounds = end === null ? [start, start] : [start, start, end, end];
    const statement = this.pages[order][Number(end !== null)]!();
    const reader = new RowReader(statement.get(...bounds, countMax, JSON.stringify(partitions)));
    return partitions.map((partition) => {
      const rows: KeyRow[] = [];
      while (!reader.skipTerminator()) {
        const row = reader.readRow(partition);
        if (rows.length > 0 && !isBefore(rows.at(-1)!.key, row.key, order))
          throw new RowOrderError();
        rows.push(row);
      }
      return rows;
    });
  }

  /** Returns the row of each key, or `null` if SQLite finds none. */
  getRows(keys: readonly PartitionKey[]): (KeyRow | null)[] {
    if (keys.length === 0) return [];
    const hex = blobOf(keys.map(({ key }) => key).join('')).toString('hex');
    let end = 0;
    // `json_each` visits the members of an object in order, even if their names repeat.
    const members = keys.map(({ partition, key }) => {
      end += 2 * key.length;
      return `"${hex.slice(end - 2 * key.length, end)}":${partition}`;
    });
    const reader = new RowReader(this.lookup().get(`{${members.join()}}`));
    return keys.map(({ partition, key }) => {
      if (reader.skipTerminator()) return null;
      const row = reader.readRow(partition, key);
      reader.skipTerminator();
      return row;
    });
  }
}

/** Decodes the result of a statement. */
class RowReader {
  private readonly bytes: Uint8Array;
  private offset = 0;

  constructor(result: unknown) {
    this.bytes = bytesOf(result);
  }

  /** Moves to the rows of the next subquery and returns true, if the current one has no more. */
  skipTerminator(): boolean {
    if (this.bytes[this.offset] !== SEMICOLON) return false;
    this.offset++;
    return true;
  }

  /** @param knownKey The row's key, if the statement omits it. */
  readRow(partition: PartitionId, knownKey?: RecordKey): KeyRow {
    const { bytes } = this;
    const keyLength = this.readNumber();
    const sealedLength = this.readNumber();
    // A corrupt value ID matters only when the value is read.
    const valueId = Math.max(0, this.readNumber());
    const start = this.offset + keyLength;
    const end = start + sealedLength;
    if (keyLength < 0 || sealedLength < 0 || end >= bytes.length) throw new RowOrderError();
    const key = knownKey ?? (readBinaryString(bytes, this.offset, start) as RecordKey);
    this.offset = end;
    return { key, keyHash: hashOfKey(partition, key), bytes, start, end, valueId };
  }

  /** Reads a field and its comma. Returns -1 if the field contains anything but digits. */
  private readNumber(): number {
    const { bytes } = this;
    let number = 0;
    let at = this.offset;
    for (; at < bytes.length && bytes[at] !== COMMA; at++) {
      const digit = bytes[at]! - ZERO;
      number = number < 0 || digit < 0 || digit > 9 ? -1 : 10 * number + digit;
    }
    this.offset = at + 1;
    return number;
  }
}

/** Returns a statement that runs a subquery for each element `wanted` of a JSON parameter. */
function forEachSql(subquery: string): string {
  return `SELECT CAST(group_concat(concat((${subquery}), ';'), '') AS BLOB) FROM json_each(?) AS wanted`;
}

function pagesSql(order: KeyOrder, hasEnd: boolean): string {
  const table = tableNames.records;
  const clauses = neighborClauses(table, 'wanted.value', order, true, hasEnd);
  return forEachSql(`
    SELECT group_concat(concat(
      iif(key >= x'', length(key), -1), ',', octet_length(sealed), ',', value_id + 0, ',', key, sealed), '')
    FROM (SELECT key, value_id, sealed FROM ${table} WHERE partition = wanted.value ${clauses} LIMIT +?)`);
}

function lookupSql(): string {
  return forEachSql(`
    SELECT concat('0,', octet_length(sealed), ',', value_id + 0, ',', sealed)
    FROM ${tableNames.records} WHERE partition = wanted.value AND key = unhex(wanted.key)`);
}
