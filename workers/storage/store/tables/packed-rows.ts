/**
 * The encoding in which SQLite returns many key rows as one blob. better-sqlite3 allocates a `Buffer`
 * for every blob that it returns, which costs ten times as much as reading a row.
 *
 * A row starts with its numbers as UTF-8 code points, because `char()` is the cheapest way to encode
 * integers in SQL. A number that may exceed 20 bits takes several. The key and `sealed` follow.
 *
 * Invariant: rows that are out of order, or whose key is not a blob, are never returned. Reading them
 * throws. The caller must verify that no row is missing.
 */
import type { KeyOrder, PartitionId, RecordKey } from '../../../../lib/core/base/address.ts';
import { readBinaryString } from '../../../../lib/core/base/bytes.ts';
import { type KeyspaceId, PARTITION_COUNT_MAX } from '../../../../lib/core/store/keyspace-id.ts';
import { RowOrderError } from '../store-errors.ts';
import { hashOfKey, type KeyRow } from './key-row.ts';

const BASE = 2 ** 20;

export interface ListedRow extends KeyRow {
  readonly partition: PartitionId;
}

/** Returns the SQL expression that encodes a row. A part that it omits is decoded as empty. */
export function packedRowSql(omitted?: 'key' | 'sealed'): string {
  // The columns of a corrupt row can have any type. Only a blob compares as `>= x''`.
  const keyLength = `iif(key >= x'' AND partition < ${PARTITION_COUNT_MAX}, length(key) + 1, 0)`;
  const mask = BASE - 1;
  const numbers = [
    omitted === 'key' ? '1' : keyLength,
    'partition',
    omitted === 'sealed' ? '0, 0' : `octet_length(sealed) >> 20, octet_length(sealed) & ${mask}`,
    `value_id >> 40, (value_id >> 20) & ${mask}, value_id & ${mask}`,
  ];
  const parts = ['key', 'sealed'].filter((part) => part !== omitted);
  return `concat(char(${numbers.join()}), ${parts.join()})`;
}

/** The SQL expression that stands for a row that a lookup has not found. */
export const NO_ROW_SQL = "x'00'";

export class PackedRows {
  private readonly bytes: Uint8Array;
  private readonly firstKeyspace: KeyspaceId;
  private offset = 0;

  /** @param firstKeyspace The keyspace ID of the table's partition 0. */
  constructor(bytes: Uint8Array, firstKeyspace: KeyspaceId) {
    this.bytes = bytes;
    this.firstKeyspace = firstKeyspace;
  }

  /** Decodes the result of a scan. */
  readAll(order: KeyOrder): ListedRow[] {
    const isAscending = order === 'ascending';
    const rows: ListedRow[] = [];
    for (let last: ListedRow | null = null; this.offset < this.bytes.length; ) {
      const row = this.read(null);
      if (row === null) throw new RowOrderError();
      if (last !== null && !(isAscending ? precedes(last, row) : precedes(row, last)))
        throw new RowOrderError();
      rows.push(row);
      last = row;
    }
    return rows;
  }

  /** @param knownKey The row's key, if the statement omits it. */
  read(knownKey: RecordKey | null): ListedRow | null {
    const { bytes } = this;
    const keyLength = this.readNumber() - 1;
    if (keyLength < 0) return null;
    const partition = this.readNumber() as PartitionId;
    const sealedLength = this.readNumber() * BASE + this.readNumber();
    const valueId = (this.readNumber() * BASE + this.readNumber()) * BASE + this.readNumber();
    const start = this.offset + keyLength;
    const end = start + sealedLength;
    if (end > bytes.length) throw new RowOrderError();
    const key = knownKey ?? (readBinaryString(bytes, this.offset, start) as RecordKey);
    this.offset = end;
    const keyHash = hashOfKey((this.firstKeyspace + partition) as KeyspaceId, key);
    return { key, keyHash, bytes, start, end, valueId, partition };
  }

  private readNumber(): number {
    const first = this.bytes[this.offset++]!;
    if (first < 0x80) return first;
    const count = first < 0xe0 ? 1 : first < 0xf0 ? 2 : 3;
    let number = first & (0x3f >> count);
    for (let left = count; left > 0; left--)
      number = (number << 6) | (this.bytes[this.offset++]! & 0x3f);
    return number;
  }
}

function precedes(a: ListedRow, b: ListedRow): boolean {
  return a.key < b.key || (a.key === b.key && a.partition < b.partition);
}
