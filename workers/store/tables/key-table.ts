/**
 * The SQL of one key table, which has a row for each record, hint or metadata entry, sorted by
 * partition and key. `key-row.ts` describes the rows.
 *
 * better-sqlite3 allocates a `Buffer` for every blob that it returns, which costs ten times as much
 * as reading the row. SQLite therefore concatenates everything that a query returns into one blob,
 * and returns a single small row as hexadecimal text.
 *
 * Invariant: rows that are out of order, or whose key is not a blob, are never returned. Reading
 * them throws.
 */
import type Database from 'better-sqlite3';
import {
  isBefore,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../../lib/core/base/address.ts';
import { readBinaryString, writeBinaryString } from '../../../lib/core/base/bytes.ts';
import type { KeyInterval } from '../../../lib/core/base/key-interval.ts';
import {
  type KeyspaceId,
  partitionOfKeyspace,
  type SpaceName,
} from '../../../lib/core/store/keyspace-id.ts';
import { RowOrderError } from '../store-errors.ts';
import { hashOfKey, type KeyRow, type NewRow, sealRow } from './key-row.ts';
import { nextInsertCount, prepareInserts } from './multi-row-insert.ts';
import { ScratchViews } from './scratch-views.ts';
import {
  blobOf,
  bytesOf,
  type LazyStatement,
  prepareLazily,
  transientBlobOf,
} from './statements.ts';

/** The names of the key tables in a store's SQLite file. */
export const tableNames = {
  records: 'record',
  hints: 'hint',
  notes: 'note',
} as const satisfies Record<SpaceName, string>;

export function createKeyTableSql(space: SpaceName): string {
  return (
    `CREATE TABLE ${tableNames[space]} (partition INTEGER NOT NULL, key BLOB NOT NULL, ` +
    'value_id INTEGER NOT NULL, sealed BLOB NOT NULL, PRIMARY KEY (partition, key)) STRICT, WITHOUT ROWID'
  );
}

/**
 * The result of a page query: the key and the column `sealed` of each row, concatenated, and JSON
 * arrays with the size and the value ID of each row. A size is `null` if the key is not a blob.
 */
type PackedPage = [rows: Buffer | null, sizes: string, valueIds: string];

/** The size of a row is the length of `sealed` times this number, plus the length of its key. */
const KEY_LENGTH_END = 2 ** 20;

/** The memory for the keys and the columns `sealed` of one statement. */
const blobs = new ScratchViews(64, 320);

export class KeyTable {
  private readonly database: Database.Database;
  private readonly name: string;
  private readonly statements: ReturnType<typeof statementsOf>;
  /** The page query for each combination of order and bounds. */
  private readonly pages: (LazyStatement | undefined)[] = [];

  constructor(database: Database.Database, space: SpaceName) {
    this.database = database;
    this.name = tableNames[space];
    this.statements = statementsOf(database, this.name);
  }

  /** Returns the column `sealed` of a key's row, or `null` if SQLite finds no row. */
  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    const found = this.statements.get().get(partitionOfKeyspace(keyspaceId), transientBlobOf(key));
    return found === undefined ? null : bytesOfRow(found);
  }

  /** Works like {@link get}, but returns the complete row. */
  getRow(keyspaceId: KeyspaceId, key: RecordKey): KeyRow | null {
    const found = this.statements.getRow().get(partitionOfKeyspace(keyspaceId), blobOf(key));
    if (found === undefined) return null;
    const [sealed, valueId] = found as [unknown, number];
    const bytes = bytesOf(sealed);
    const keyHash = hashOfKey(keyspaceId, key);
    return { key, keyHash, bytes, start: 0, end: bytes.length, valueId };
  }

  /**
   * Works like {@link get}, and appends the row's record from the value table.
   *
   * @throws {RowOrderError} if that record is missing
   */
  getWithValue(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    const found = this.statements
      .getWithValue()
      .get(partitionOfKeyspace(keyspaceId), transientBlobOf(key));
    if (found === null) throw new RowOrderError();
    return found === undefined ? null : bytesOfRow(found);
  }

  /**
   * Reads the rows of an interval, with the nearest row outside each of its bounds. These neighbors
   * count toward `countMax`, and let the caller verify that no row is missing at either end.
   */
  readWithNeighbors(
    keyspaceId: KeyspaceId,
    { after, through }: KeyInterval,
    countMax: number,
    order: KeyOrder,
  ): KeyRow[] {
    const partition = partitionOfKeyspace(keyspaceId);
    const parameters: unknown[] = [partition];
    for (const key of [after, through]) {
      if (key === null) continue;
      const blob = blobOf(key);
      parameters.push(partition, blob, blob);
    }
    const statement = this.pageQuery(order, after !== null, through !== null);
    return unpack(keyspaceId, statement.get(...parameters, countMax) as PackedPage, order);
  }

  private pageQuery(order: KeyOrder, hasAfter: boolean, hasThrough: boolean): Database.Statement {
    const index = (order === 'ascending' ? 0 : 4) + (hasAfter ? 2 : 0) + (hasThrough ? 1 : 0);
    if (this.pages[index] === undefined) {
      const sql = pageSql(this.name, neighborClauses(this.name, '+?', order, hasAfter, hasThrough));
      this.pages[index] = prepareLazily(this.database, sql, 'raw');
    }
    return this.pages[index]();
  }

  /** Reads up to `countMax` rows in ascending order, starting at the key `first`, without `sealed`. */
  readFrom(keyspaceId: KeyspaceId, first: RecordKey, countMax: number): KeyRow[] {
    const page = this.statements
      .from()
      .get(partitionOfKeyspace(keyspaceId), blobOf(first), countMax);
    return unpack(keyspaceId, page as PackedPage, 'ascending');
  }

  nextPartition(after: number): PartitionId | null {
    return (this.statements.nextPartition().get(after) ?? null) as PartitionId | null;
  }

  /** Adds the rows of new keys. */
  insert(keyspaceId: KeyspaceId, rows: readonly NewRow[]): void {
    const shared = { partition: partitionOfKeyspace(keyspaceId) };
    for (let start = 0, count = 0; start < rows.length; start += count) {
      count = nextInsertCount(rows.length - start);
      const batch = rows.slice(start, start + count);
      if (count > 1) {
        const { changes } = this.statements
          .insert(count)
          .run(shared, ...columnsOf(keyspaceId, batch));
        // The insert skips a key if corruption has left a row that the manifest does not list.
        if (changes === count) continue;
      }
      for (const row of batch) this.put(keyspaceId, row);
    }
  }

  /** Adds or replaces the row of a key. */
  put(keyspaceId: KeyspaceId, { key, keyHash, record, valueId }: NewRow): void {
    blobs.reset();
    this.putSealed(
      keyspaceId,
      key,
      valueId,
      sealRow(keyspaceId, key, keyHash, record, blobs.allocate),
    );
  }

  putSealed(keyspaceId: KeyspaceId, key: RecordKey, valueId: number, sealed: Uint8Array): void {
    this.statements
      .put()
      .run(partitionOfKeyspace(keyspaceId), transientBlobOf(key), valueId, sealed);
  }

  remove(keyspaceId: KeyspaceId, key: RecordKey): void {
    this.statements.remove().run(partitionOfKeyspace(keyspaceId), transientBlobOf(key));
  }
}

/** Returns the parameters of a multi-row insert, which are valid until the next write. */
function columnsOf(keyspaceId: KeyspaceId, rows: readonly NewRow[]): unknown[] {
  const columns: unknown[] = [];
  blobs.reset();
  for (const { key, keyHash, record, valueId } of rows) {
    const keyBlob = blobs.allocate(key.length);
    writeBinaryString(keyBlob, 0, key);
    columns.push(keyBlob, valueId, sealRow(keyspaceId, key, keyHash, record, blobs.allocate));
  }
  return columns;
}

function bytesOfRow(found: unknown): Uint8Array {
  return bytesOf(typeof found === 'string' ? Buffer.from(found, 'hex') : found);
}

function unpack(keyspaceId: KeyspaceId, page: PackedPage, order: KeyOrder): KeyRow[] {
  const bytes = bytesOf(page[0]);
  const valueIds = JSON.parse(page[2]) as number[];
  const rows: KeyRow[] = [];
  let last: RecordKey | null = null;
  let end = 0;
  for (const size of JSON.parse(page[1]) as (number | null)[]) {
    if (size === null) throw new RowOrderError();
    const sealedLength = Math.floor(size / KEY_LENGTH_END);
    const start = end + size - sealedLength * KEY_LENGTH_END;
    const key = readBinaryString(bytes, end, start) as RecordKey;
    if (last !== null && !isBefore(last, key, order)) throw new RowOrderError();
    last = key;
    end = start + sealedLength;
    const keyHash = hashOfKey(keyspaceId, key);
    rows.push({ key, keyHash, bytes, start, end, valueId: valueIds[rows.length]! });
  }
  return rows;
}

/**
 * Returns the conditions and the `ORDER BY` clause that select an interval with the nearest row
 * outside each bound. Each bound must be passed as two parameters.
 *
 * @param partition The SQL expression of the partition, which occurs once before each bound.
 */
export function neighborClauses(
  table: string,
  partition: string,
  order: KeyOrder,
  hasAfter: boolean,
  hasThrough: boolean,
): string {
  const [later, earlier, forward, backward] =
    order === 'ascending' ? ['>', '<', 'ASC', 'DESC'] : ['<', '>', 'DESC', 'ASC'];
  const nearest = (comparison: string, direction: string) =>
    `coalesce((SELECT key FROM ${table} WHERE partition = ${partition} AND key ${comparison} +? ` +
    `ORDER BY key ${direction} LIMIT 1), ?)`;
  const start = hasAfter ? `AND key ${later}= ${nearest(`${earlier}=`, backward)}` : '';
  const end = hasThrough ? `AND key ${earlier}= ${nearest(later, forward)}` : '';
  return `${start} ${end} ORDER BY key ${forward}`;
}

/** @param clauses The conditions on the key, followed by an `ORDER BY` clause. */
function pageSql(table: string, clauses: string): string {
  // The columns of a corrupt row can have any type. Only a blob compares as `>= x''`. A `+` before
  // a parameter keeps SQLite from compiling the statement again for each value that is bound to it.
  return `
    SELECT CAST(group_concat(key || sealed, '') AS BLOB),
      json_group_array(
        CASE WHEN key >= x'' THEN octet_length(sealed) * ${KEY_LENGTH_END} + length(key) END),
      json_group_array(value_id + 0)
    FROM (SELECT key, value_id, sealed FROM ${table} WHERE partition = +? ${clauses} LIMIT +?)`;
}

/** Works like {@link pageSql} for an ascending page whose rows have an empty column `sealed`. */
function keysSql(table: string): string {
  return `
    SELECT CAST(group_concat(key, '') AS BLOB),
      json_group_array(CASE WHEN key >= x'' THEN length(key) END), json_group_array(value_id + 0)
    FROM (SELECT key, value_id FROM ${table} WHERE partition = +? AND key >= +? ORDER BY key LIMIT +?)`;
}

function statementsOf(database: Database.Database, table: string) {
  const ofKey = `FROM ${table} WHERE partition = ? AND key = ?`;
  const withValue = 'CAST(sealed || (SELECT record FROM value WHERE id = value_id) AS BLOB)';
  return {
    get: prepareLazily(database, `SELECT hex(sealed) ${ofKey}`, 'pluck'),
    getRow: prepareLazily(database, `SELECT sealed, value_id ${ofKey}`, 'raw'),
    getWithValue: prepareLazily(
      database,
      `SELECT iif(value_id = 0, hex(sealed), ${withValue}) ${ofKey}`,
      'pluck',
    ),
    from: prepareLazily(database, keysSql(table), 'raw'),
    nextPartition: prepareLazily(
      database,
      `SELECT partition FROM ${table} WHERE partition > +? ORDER BY partition LIMIT 1`,
      'pluck',
    ),
    insert: prepareInserts(
      database,
      `INSERT OR IGNORE INTO ${table} (partition, key, value_id, sealed)`,
      '(@partition, ?, ?, ?)',
    ),
    put: prepareLazily(
      database,
      `REPLACE INTO ${table} (partition, key, value_id, sealed) VALUES (?, ?, ?, ?)`,
    ),
    remove: prepareLazily(database, `DELETE ${ofKey}`),
  };
}
