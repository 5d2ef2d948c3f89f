/**
 * The SQL of one key table, which has a row for each record, hint or metadata entry. `key-row.ts`
 * describes the rows, and `key-run.ts` their order. Scans take the partition of their run, which is
 * `null` in a table that is sorted by key.
 *
 * A `Buffer` costs more than reading a row, so a query returns many rows as one blob
 * (`packed-rows.ts`), and a single small row as hexadecimal text. A `+` before a parameter keeps SQLite
 * from compiling the statement again for each value that is bound to it.
 */
import type Database from 'better-sqlite3';
import {
  END_KEY,
  type KeyOrder,
  type PartitionId,
  type RecordKey,
} from '../../../../lib/core/base/address.ts';
import { writeBinaryString } from '../../../../lib/core/base/bytes.ts';
import {
  type KeyspaceId,
  keyspaceIdOf,
  partitionOfKeyspace,
  type SpaceName,
} from '../../../../lib/core/store/keyspace-id.ts';
import type { PartitionKey } from '../../../../lib/core/store/partition-store.ts';
import { RowOrderError } from '../store-errors.ts';
import { type NewRow, sealRow } from './key-row.ts';
import { nextInsertCount, prepareInserts } from './multi-row-insert.ts';
import { type ListedRow, NO_ROW_SQL, PackedRows, packedRowSql } from './packed-rows.ts';
import { bindFilter, filterSql, type PartitionFilter } from './partition-filter.ts';
import { ScratchViews } from './scratch-views.ts';
import { blobOf, bytesOf, NO_KEY, prepareLazily, transientBlobOf } from './statements.ts';

/** The names of the key tables in a store's SQLite file. */
export const tableNames = {
  records: 'record',
  hints: 'hint',
  notes: 'note',
} as const satisfies Record<SpaceName, string>;

/** The first store format whose record table is sorted by key instead of by partition. */
export const KEY_ORDER_FORMAT_VERSION = 10;

function isSortedByKey(space: SpaceName, format: number): boolean {
  return space === 'records' && format >= KEY_ORDER_FORMAT_VERSION;
}

export function createKeyTableSql(space: SpaceName, format: number): string {
  const [columns, primaryKey] = isSortedByKey(space, format)
    ? ['key BLOB NOT NULL, partition INTEGER NOT NULL', 'key, partition']
    : ['partition INTEGER NOT NULL, key BLOB NOT NULL', 'partition, key'];
  return (
    `CREATE TABLE ${tableNames[space]} (${columns}, value_id INTEGER NOT NULL, ` +
    `sealed BLOB NOT NULL, PRIMARY KEY (${primaryKey})) STRICT, WITHOUT ROWID`
  );
}

/** The wanted rows with the keys from `from` up to, but excluding, `to`, which may be `END_KEY`. */
export interface RowRange {
  readonly from: RecordKey;
  readonly to: RecordKey;
  readonly order: KeyOrder;
  readonly filter: PartitionFilter;
}

/**
 * Selects the row that a flush changes. A search can end at a neighbor whose key is corrupt, and SQLite
 * does not compare that key again unless it is told to. Reads detect this by the row's checksum.
 */
const EXACT_ROW_SQL = 'partition = ? AND key = ? AND +partition = ? AND +key = ?';

/** The memory for the keys and the columns `sealed` of one statement. */
const blobs = new ScratchViews(64, 320);

export class KeyTable {
  readonly isSortedByKey: boolean;
  private readonly database: Database.Database;
  private readonly firstKeyspace: KeyspaceId;
  /** The `FROM` and `WHERE` clauses that select a run. */
  private readonly ofRun: string;
  private readonly statements: ReturnType<typeof statementsOf>;
  /** The page query for each combination of order, bounds and kind of filter. */
  private readonly pages: (Database.Statement | undefined)[] = [];

  constructor(database: Database.Database, space: SpaceName, format: number) {
    this.database = database;
    this.isSortedByKey = isSortedByKey(space, format);
    this.firstKeyspace = keyspaceIdOf(space, 0 as PartitionId);
    this.ofRun = `FROM ${tableNames[space]} WHERE ${this.isSortedByKey ? 'true' : 'partition = +?'}`;
    this.statements = statementsOf(database, tableNames[space], this.ofRun);
  }

  keyspaceOf(partition: PartitionId): KeyspaceId {
    return (this.firstKeyspace + partition) as KeyspaceId;
  }

  /** Returns the column `sealed` of a key's row, or `null` if SQLite finds no row. */
  get(keyspaceId: KeyspaceId, key: RecordKey): Uint8Array | null {
    const found = this.statements.get().get(partitionOfKeyspace(keyspaceId), transientBlobOf(key));
    return found === undefined ? null : bytesOfResult(found);
  }

  /** Works like {@link get}, but returns the complete row. */
  getRow(keyspaceId: KeyspaceId, key: RecordKey): ListedRow | null {
    const found = this.statements.getRow().get(...exactRow(keyspaceId, key));
    return found === undefined ? null : this.unpack(found).read(key);
  }

  /** Works like {@link getRow} for many keys, with one statement. */
  getRows(keys: readonly PartitionKey[]): (ListedRow | null)[] {
    if (keys.length <= 1) return keys.map(({ partition, key }) => this.getRow(partition, key));
    const hex = blobOf(keys.map(({ key }) => key).join('')).toString('hex');
    let end = 0;
    // `json_each` visits the members of an object in order, even if their names repeat.
    const members = keys.map(({ partition, key }) => {
      end += 2 * key.length;
      return `"${hex.slice(end - 2 * key.length, end)}":${partition}`;
    });
    const rows = this.unpack(this.statements.getRows().get(`{${members.join()}}`));
    return keys.map(({ key }) => rows.read(key));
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
    return found === undefined ? null : bytesOfResult(found);
  }

  /**
   * Reads the rows of a range, and those of the nearest key outside each bound, in any partition. These
   * neighbors count toward `limit`, and let the caller verify that no row is missing at either end.
   */
  readWithNeighbors(run: PartitionId | null, range: RowRange, limit: number): ListedRow[] {
    const { order, filter } = range;
    const from = range.from === NO_KEY ? null : transientBlobOf(range.from);
    const to = range.to === END_KEY ? null : (from ? blobOf : transientBlobOf)(range.to);
    const parameters: unknown[] = run === null ? [] : [run];
    if (from !== null) {
      if (run !== null) parameters.push(run);
      parameters.push(from);
    }
    if (to !== null) {
      if (run !== null) parameters.push(run);
      parameters.push(to, to);
    }
    let variant = (order === 'ascending' ? 0 : 1) + (from ? 2 : 0) + (to ? 4 : 0);
    if (filter !== null) {
      variant += filter.mask === null ? 8 : 16;
      bindFilter(filter, parameters);
      if (from !== null) parameters.push(from);
      if (to !== null) parameters.push(to);
    }
    parameters.push(limit);
    this.pages[variant] ??= this.database.prepare(pageSql(this.ofRun, range)).pluck();
    return this.unpack(this.pages[variant]!.get(...parameters)).readAll(order);
  }

  /** Reads up to `limit` rows in ascending order, starting at the key `first`, without `sealed`. */
  readKeysFrom(run: PartitionId | null, first: RecordKey, limit: number): ListedRow[] {
    const scope = run === null ? [] : [run];
    const found = this.statements.keysFrom().get(...scope, transientBlobOf(first), limit);
    return this.unpack(found).readAll('ascending');
  }

  /** Works like {@link readKeysFrom}, but starts at the nearest key before `key`. */
  readKeysAround(run: PartitionId | null, key: RecordKey, limit: number): ListedRow[] {
    const scope = run === null ? [] : [run, run];
    const found = this.statements.keysAround().get(...scope, transientBlobOf(key), limit);
    return this.unpack(found).readAll('ascending');
  }

  private unpack(found: unknown): PackedRows {
    return new PackedRows(bytesOfResult(found), this.firstKeyspace);
  }

  hasRows(run: PartitionId | null): boolean {
    return this.statements.hasRows().get(run === null ? [] : [run]) !== undefined;
  }

  /** Returns the next partition that has rows. The table must be sorted by partition. */
  nextPartition(after: number): PartitionId | null {
    return (this.statements.nextPartition().get(after) ?? null) as PartitionId | null;
  }

  /** Adds the rows of new keys. */
  insert(rows: readonly NewRow[]): void {
    for (let start = 0, count = 0; start < rows.length; start += count) {
      count = nextInsertCount(rows.length - start);
      const batch = rows.slice(start, start + count);
      if (count > 1) {
        const { changes } = this.statements.insert(count).run(...columnsOf(batch));
        // The insert skips a key if corruption has left a row that the manifest does not list.
        if (changes === count) continue;
      }
      for (const row of batch) this.putSealed(row.keyspaceId, row.key, row.valueId, sealedOf(row));
    }
  }

  /** @throws {RowOrderError} if SQLite does not find the row, so that a second one is never added */
  update(row: NewRow): void {
    const { changes } = this.statements
      .update()
      .run(row.valueId, sealedOf(row), ...exactRow(row.keyspaceId, row.key));
    if (changes !== 1) throw new RowOrderError();
  }

  /** Adds or replaces the row of a key. */
  putSealed(keyspaceId: KeyspaceId, key: RecordKey, valueId: number, sealed: Uint8Array): void {
    this.statements
      .put()
      .run(partitionOfKeyspace(keyspaceId), transientBlobOf(key), valueId, sealed);
  }

  /** Removes a row unless its record is in the value table. Returns `true` if it was removed. */
  removeInline(keyspaceId: KeyspaceId, key: RecordKey): boolean {
    return this.statements.removeInline().run(...exactRow(keyspaceId, key)).changes === 1;
  }

  /** @throws {RowOrderError} if SQLite does not find the row */
  remove(keyspaceId: KeyspaceId, key: RecordKey): void {
    if (this.statements.remove().run(...exactRow(keyspaceId, key)).changes !== 1)
      throw new RowOrderError();
  }
}

/** Returns the parameters of {@link EXACT_ROW_SQL}. */
function exactRow(keyspaceId: KeyspaceId, key: RecordKey): unknown[] {
  const partition = partitionOfKeyspace(keyspaceId);
  const blob = transientBlobOf(key);
  return [partition, blob, partition, blob];
}

/** Returns the column `sealed`, which is valid until the next write. */
function sealedOf({ keyspaceId, key, keyHash, record }: NewRow): Uint8Array {
  blobs.reset();
  return sealRow(keyspaceId, key, keyHash, record, blobs.allocate);
}

/** Returns the parameters of a multi-row insert, which are valid until the next write. */
function columnsOf(rows: readonly NewRow[]): unknown[] {
  const columns: unknown[] = [];
  blobs.reset();
  for (const { keyspaceId, key, keyHash, record, valueId } of rows) {
    const keyBlob = blobs.allocate(key.length);
    writeBinaryString(keyBlob, 0, key);
    const sealed = sealRow(keyspaceId, key, keyHash, record, blobs.allocate);
    columns.push(partitionOfKeyspace(keyspaceId), keyBlob, valueId, sealed);
  }
  return columns;
}

function bytesOfResult(found: unknown): Uint8Array {
  return bytesOf(typeof found === 'string' ? Buffer.from(found, 'hex') : found);
}

function previousKeySql(ofRun: string): string {
  return `coalesce((SELECT key ${ofRun} AND key < +? ORDER BY key DESC LIMIT 1), x'')`;
}

function pageSql(ofRun: string, { from, to, order, filter }: RowRange): string {
  let bounds = '';
  let neighbors = '';
  if (from !== NO_KEY) {
    bounds += ` AND key >= ${previousKeySql(ofRun)}`;
    neighbors += ' OR +key < ?';
  }
  if (to !== END_KEY) {
    bounds += ` AND key <= coalesce((SELECT key ${ofRun} AND key >= +? ORDER BY key LIMIT 1), ?)`;
    neighbors += ' OR +key >= ?';
  }
  const wanted = filter === null ? '' : `AND (${filterSql(filter)} ${neighbors})`;
  const direction = order === 'ascending' ? 'ASC' : 'DESC';
  return `
    SELECT CAST(group_concat(packed, '') AS BLOB) FROM (
      SELECT ${packedRowSql()} AS packed ${ofRun} ${bounds} ${wanted}
      ORDER BY key ${direction}, partition ${direction} LIMIT +?)`;
}

function statementsOf(database: Database.Database, table: string, ofRun: string) {
  const keysFrom = (first: string) => `
    FROM (SELECT ${packedRowSql('sealed')} AS packed ${ofRun} AND key >= ${first}
      ORDER BY key, partition LIMIT +?)`;
  const getRows = `
    SELECT CAST(group_concat(coalesce((SELECT ${packedRowSql('key')} FROM ${table}
      WHERE partition = wanted.value AND key = unhex(wanted.key)), ${NO_ROW_SQL}), '') AS BLOB)
    FROM json_each(?) AS wanted`;
  const ofKey = `FROM ${table} WHERE partition = ? AND key = ?`;
  const ofExactRow = `FROM ${table} WHERE ${EXACT_ROW_SQL}`;
  const withValue = 'CAST(sealed || (SELECT record FROM value WHERE id = value_id) AS BLOB)';
  return {
    get: prepareLazily(database, `SELECT hex(sealed) ${ofKey}`, 'pluck'),
    getRow: prepareLazily(database, `SELECT hex(${packedRowSql('key')}) ${ofExactRow}`, 'pluck'),
    getRows: prepareLazily(database, getRows, 'pluck'),
    getWithValue: prepareLazily(
      database,
      `SELECT iif(value_id = 0, hex(sealed), ${withValue}) ${ofKey}`,
      'pluck',
    ),
    keysFrom: prepareLazily(
      database,
      `SELECT CAST(group_concat(packed, '') AS BLOB) ${keysFrom('+?')}`,
      'pluck',
    ),
    keysAround: prepareLazily(
      database,
      `SELECT hex(group_concat(packed, '')) ${keysFrom(previousKeySql(ofRun))}`,
      'pluck',
    ),
    hasRows: prepareLazily(database, `SELECT 1 ${ofRun} LIMIT 1`, 'pluck'),
    nextPartition: prepareLazily(
      database,
      `SELECT partition FROM ${table} WHERE partition > +? ORDER BY partition LIMIT 1`,
      'pluck',
    ),
    insert: prepareInserts(
      database,
      `INSERT OR IGNORE INTO ${table} (partition, key, value_id, sealed)`,
      '(?, ?, ?, ?)',
    ),
    put: prepareLazily(
      database,
      `REPLACE INTO ${table} (partition, key, value_id, sealed) VALUES (?, ?, ?, ?)`,
    ),
    update: prepareLazily(
      database,
      `UPDATE OR FAIL ${table} SET value_id = ?, sealed = ? WHERE ${EXACT_ROW_SQL}`,
    ),
    removeInline: prepareLazily(database, `DELETE ${ofExactRow} AND value_id = 0`),
    remove: prepareLazily(database, `DELETE ${ofExactRow}`),
  };
}
