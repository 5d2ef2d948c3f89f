/**
 * The layout of the record tables in the current store format. Tests that damage or inspect rows go
 * through this file, so that no other test depends on table names, columns or the order of rows.
 */
import assert from 'node:assert/strict';
import Database from 'better-sqlite3';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import type { SpaceName } from '../../../lib/core/store/keyspace-id.ts';
import type { PartitionKey } from '../../../lib/core/store/partition-store.ts';
import { LayeredReader } from '../../../workers/storage/store/layered-reader.ts';
import { createTables } from '../../../workers/storage/store/store-format.ts';
import { RecordTables } from '../../../workers/storage/store/tables/record-tables.ts';

export { INLINE_BYTES_MAX } from '../../../workers/storage/store/tables/key-row.ts';

/** The names of the tables, in the order of their root pages. */
export const tables = {
  meta: 'meta',
  records: 'record',
  hints: 'hint',
  notes: 'note',
  values: 'value',
  manifest: 'manifest',
} as const;

/** Returns the number of a table's root page. The header and the pointer map come first. */
export function rootOf(table: keyof typeof tables): number {
  return 3 + Object.keys(tables).indexOf(table);
}

/** The header, the pointer map and the roots of all tables. */
export const FIRST_PAGES: readonly number[] = [1, 2, ...Object.keys(tables).map((_, at) => 3 + at)];

/** Compares two replicas by the position of their rows. */
export function compareRows(a: PartitionKey, b: PartitionKey): number {
  return Number(a.key > b.key) - Number(a.key < b.key) || a.partition - b.partition;
}

export interface PageInfo {
  readonly name: string;
  readonly pageno: number;
  readonly pagetype: 'internal' | 'leaf' | 'overflow';
  readonly ncell: number;
}

/** Returns the number of replicas that have their key or a part of their value on a page. */
export function countRecordsOn({ name, pagetype, ncell }: PageInfo): number {
  const hasRecords = name === tables.records || (name === tables.values && pagetype !== 'internal');
  return hasRecords ? Math.max(1, ncell) : 0;
}

interface RawRow {
  readonly id: number;
  readonly columns: readonly (number | Buffer)[];
}

/** Finds the replicas among rows that were parsed from pages, each with the rows that hold it. */
export function replicasIn<Row extends RawRow>(
  parsed: ReadonlyMap<string, readonly Row[]>,
): (PartitionKey & { record: Buffer; rows: Row[] })[] {
  const values = new Map(parsed.get(tables.values)!.map((row) => [row.id, row]));
  return parsed.get(tables.records)!.map((row) => {
    const [first, second, valueId, sealed] = row.columns as [unknown, unknown, number, Buffer];
    // In formats 6 to 9, the partition precedes the key.
    const [key, partition] = (Buffer.isBuffer(first) ? [first, second] : [second, first]) as [
      Buffer,
      PartitionId,
    ];
    const value = values.get(valueId);
    return {
      partition,
      key: key.toString('latin1') as RecordKey,
      record: (value?.columns[2] as Buffer | undefined) ?? sealed,
      rows: value === undefined ? [row] : [row, value],
    };
  });
}

/** Changes that another SQLite tool could make to the table of replicas. */
export const schemaChanges = {
  analyze: 'ANALYZE record',
  addIndex: 'CREATE INDEX record_key ON record (key)',
  addView: 'CREATE VIEW keys AS SELECT key FROM record',
  addTrigger: 'CREATE TRIGGER t AFTER INSERT ON record BEGIN DELETE FROM record; END',
  renameColumn: 'ALTER TABLE record RENAME COLUMN sealed TO value',
} as const;

export function insertsRecords(sql: string): boolean {
  return sql.includes('INTO record');
}

/** Selects the rows that match all given fields. The default table is that of the replicas. */
interface Selection {
  readonly space?: SpaceName;
  readonly partition?: number;
  readonly key?: string;
  readonly keySuffix?: string;
}

const corruptions = {
  truncated: 'substr(sealed, 1, length(sealed) - 1)',
  zeroed: 'zeroblob(length(sealed))',
  'one byte': "x'00'",
  empty: "x''",
} as const;

/** The rows of a store. Each method that changes rows throws if it has found none. */
export class StoredRows {
  private readonly source: string | Database.Database;

  /** @param source The file of a closed store, or an open connection. */
  constructor(source: string | Database.Database) {
    this.source = source;
  }

  /** Lists the pages of all tables. Each table starts with its root. */
  pages(): PageInfo[] {
    return this.use((database) => database.prepare<[], PageInfo>('SELECT * FROM dbstat').all());
  }

  count(table: SpaceName | 'values'): number {
    return this.query(`SELECT count(*) FROM ${tables[table]}`);
  }

  countManifestKeys(): number {
    const withPartitions = '(length(sealed) - 5) / (2 + unicode(substr(sealed, 5, 1)))';
    return this.query(
      `SELECT total(iif(keyspace = 0, ${withPartitions}, (length(sealed) - 4) / 2)) FROM manifest`,
    );
  }

  /** Counts the parts of split records, except for the first part of each. */
  countLaterParts(): number {
    return this.query('SELECT count(*) FROM value WHERE id < 0');
  }

  /** Returns a value that is stored apart from its key. */
  readValue(row: Selection): Buffer {
    return this.query(`SELECT record FROM value WHERE id = ${select('value_id', row)}`);
  }

  /** Replaces a value that is stored apart from its key, but not its checksum. */
  overwriteValue(row: Selection, bytes: Uint8Array): void {
    this.change(`UPDATE value SET record = ? WHERE id = ${select('value_id', row)}`, bytes);
  }

  /** Makes rows refer to the value of another key. */
  redirectValue(rows: Selection, target: Selection): void {
    this.update(rows, `value_id = ${select('value_id', target)}`);
  }

  /** Damages the content of rows, and leaves their keys intact. */
  corrupt(rows: Selection, kind: keyof typeof corruptions): void {
    this.update(rows, `sealed = ${corruptions[kind]}`);
  }

  /** Gives rows the content and checksum of another row. */
  copyContent(rows: Selection, origin: Selection): void {
    this.update(rows, `sealed = ${select('sealed', origin)}`);
  }

  setPartition(rows: Selection, partition: number): void {
    this.update(rows, `partition = ${partition}`);
  }

  setKey(rows: Selection, key: string): void {
    this.update(rows, `key = ${blobOf(key)}`);
  }

  /** Deletes rows, but leaves them in the manifest. */
  hide(rows: Selection): void {
    this.change(`DELETE FROM ${tableOf(rows)} WHERE ${conditionOf(rows)}`);
  }

  /** Inserts a corrupt row that the manifest does not list. */
  insertUnlisted(space: SpaceName, partition: number, key: string, size = 1): void {
    const columns = `${partition}, ${blobOf(key)}, 0, zeroblob(${size})`;
    this.change(
      `INSERT INTO ${tables[space]} (partition, key, value_id, sealed) VALUES (${columns})`,
    );
  }

  private update(rows: Selection, assignment: string): void {
    this.change(`UPDATE ${tableOf(rows)} SET ${assignment} WHERE ${conditionOf(rows)}`);
  }

  private change(sql: string, ...parameters: unknown[]): void {
    const { changes } = this.use((database) => database.prepare(sql).run(...parameters));
    assert(changes > 0, `no row matches: ${sql}`);
  }

  private query<Result>(sql: string): Result {
    return this.use((database) => database.prepare(sql).pluck().get() as Result);
  }

  private use<Result>(work: (database: Database.Database) => Result): Result {
    if (typeof this.source !== 'string') return work(this.source);
    const database = new Database(this.source);
    try {
      return work(database);
    } finally {
      database.close();
    }
  }
}

function blobOf(key: string): string {
  return `x'${Buffer.from(key, 'latin1').toString('hex')}'`;
}

function tableOf({ space = 'records' }: Selection): string {
  return tables[space];
}

function conditionOf({ partition, key, keySuffix }: Selection): string {
  const terms = ['true'];
  if (partition !== undefined) terms.push(`partition = ${partition}`);
  if (key !== undefined) terms.push(`key = ${blobOf(key)}`);
  if (keySuffix !== undefined)
    terms.push(`substr(key, -${keySuffix.length}) = ${blobOf(keySuffix)}`);
  return terms.join(' AND ');
}

function select(column: string, row: Selection): string {
  return `(SELECT ${column} FROM ${tableOf(row)} WHERE ${conditionOf(row)})`;
}

/**
 * Creates the tables without a store, for tests that count statements or change rows between two
 * calls. An open store allows neither, because it locks its file.
 */
export function createBareTables(t: { teardown(work: () => void): void }) {
  const statements: unknown[] = [];
  const database = new Database(':memory:', { verbose: (sql) => statements.push(sql) });
  t.teardown(() => void database.close());
  createTables(database);
  const records = new RecordTables(database);
  return {
    statements,
    rows: new StoredRows(database),
    reader: new LayeredReader([], records),
    get: (partition: PartitionId, key: RecordKey) => records.get(partition, key),
    flush: (changes: readonly (PartitionKey & { record: Uint8Array })[]) =>
      records.write(
        changes.toSorted(compareRows).map((one) => ({ ...one, keyspaceId: one.partition })),
      ),
  };
}
