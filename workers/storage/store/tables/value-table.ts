/**
 * The value table, which holds the records that are too large for their key rows. New records are
 * appended roughly in the key order of their flush, and later versions overwrite them in place, so
 * neighboring keys tend to share pages.
 *
 * A record that is too large for one row is split. Its first part has the record's ID, and the other
 * parts have negative IDs that are derived from it.
 *
 * The pages that this table frees are not erased, which would triple the bytes that deleting large
 * values writes. An outdated value is harmless, because it fails the checksum in its key row.
 *
 * Invariants:
 * 1. Exactly one key row refers to each record. Both change in one transaction.
 * 2. A row stores the hash of its key, so a corrupt reference cannot overwrite or delete the record
 *    of another key.
 */
import type Database from 'better-sqlite3';
import type { StoreEntry } from '../../../../lib/core/store/partition-store.ts';
import { RowOrderError } from '../store-errors.ts';
import { type KeyRow, type NewRow, type ValueReference, verifyValue } from './key-row.ts';
import { nextInsertCount, prepareInserts } from './multi-row-insert.ts';
import { bytesOf, prepareLazily } from './statements.ts';

export const createValueTableSql =
  'CREATE TABLE value (id INTEGER PRIMARY KEY, key_hash INTEGER NOT NULL, record BLOB NOT NULL) STRICT';

/** The maximum size of the records that one query concatenates. Larger records are read singly. */
const BATCH_BYTES_MAX = 128 * 1024;

/** Larger records are inserted singly, because SQLite copies all parameters of a statement. */
const MULTI_ROW_BYTES_MAX = 16 * 1024;

/**
 * Up to this many neighboring records are appended in the order of their partitions. Removing a
 * partition then frees whole pages, instead of rewriting every page.
 */
const GROUP_COUNT = 256;

/** better-sqlite3 limits rows and query results to V8's maximum string length, just under 512 MiB. */
const PART_BYTES_MAX = 500 * 1024 * 1024;

/** The number of IDs that are reserved for the parts of each record. */
const PART_COUNT_MAX = 16;

export function partIdOf(id: number, index: number): number {
  return -(id * PART_COUNT_MAX + index);
}

/** The value table of an open store file. Its methods throw `RowOrderError` if a row is missing. */
export class ValueTable {
  private readonly statements: ReturnType<typeof statementsOf>;
  /** Whether the file may have split records, or `null` until a write needs to know. */
  private mayHaveParts: boolean | null = null;
  private readonly database: Database.Database;
  private readonly erasesPages: boolean;
  /** The updates and removals of the running {@link batch}. A removal has no record. */
  private readonly deferred: { row: KeyRow; record: Uint8Array | null }[] = [];

  constructor(database: Database.Database) {
    this.database = database;
    this.erasesPages = database.pragma('secure_delete', { simple: true }) === 1;
    this.statements = statementsOf(database);
  }

  /** Reads and verifies records, and returns them in the order of their references. */
  read(references: readonly ValueReference[]): StoreEntry['record'][] {
    const records: StoreEntry['record'][] = [];
    while (records.length < references.length) {
      const ids: number[] = [];
      let size = 0;
      for (let at = records.length; at < references.length; at++) {
        if (ids.length > 0 && size + references[at]!.size > BATCH_BYTES_MAX) break;
        ids.push(references[at]!.id);
        size += references[at]!.size;
      }
      const bytes =
        ids.length > 1 ? bytesOf(this.statements.many().get(JSON.stringify(ids))) : null;
      for (let count = 0, start = 0; count < ids.length; count++) {
        const reference = references[records.length]!;
        // One record of the wrong size would shift all records after it.
        if (bytes?.length !== size) records.push(this.readOne(reference));
        else records.push(verifyValue(reference, bytes.subarray(start, start + reference.size)));
        start += reference.size;
      }
    }
    return records;
  }

  private readOne(reference: ValueReference): StoreEntry['record'] {
    const found = this.statements.one().get(reference.id);
    if (found === undefined) throw new RowOrderError();
    const first = bytesOf(found);
    const isSplit = first.length < reference.size;
    return verifyValue(reference, isSplit ? this.joinParts(reference.id, first) : first);
  }

  /** Reads the rest of a split record. If a part is missing, the result fails its checksum. */
  private joinParts(id: number, first: Uint8Array): Uint8Array {
    const parts = [first];
    while (parts.length < PART_COUNT_MAX) {
      const found = this.statements.one().get(partIdOf(id, parts.length));
      if (found === undefined) break;
      parts.push(bytesOf(found));
    }
    return bytesOf(Buffer.concat(parts));
  }

  /** Returns true if the record that a key row refers to exists and belongs to that key. */
  has({ valueId, keyHash }: KeyRow): boolean {
    return this.statements.has().get(valueId, keyHash) !== undefined;
  }

  /** Appends the records of these rows, and sets their `valueId`. */
  insert(rows: readonly NewRow[]): void {
    for (let start = 0; start < rows.length; start += GROUP_COUNT)
      this.append(
        rows.slice(start, start + GROUP_COUNT).sort((a, b) => a.keyspaceId - b.keyspaceId),
      );
  }

  private append(rows: readonly NewRow[]): void {
    const hasLarge = rows.some(({ record }) => record.length > MULTI_ROW_BYTES_MAX);
    for (let start = 0, count = 0; start < rows.length; start += count) {
      count = hasLarge ? 1 : nextInsertCount(rows.length - start);
      const batch = rows.slice(start, start + count);
      const columns: unknown[] = [];
      for (const { keyHash, record } of batch) columns.push(keyHash, partOf(record, 0));
      // SQLite gives each row the highest ID of the table plus one.
      let id = (this.statements.insert(count).run(...columns).lastInsertRowid as number) - count;
      for (const row of batch) {
        row.valueId = ++id;
        this.insertOtherParts(id, row.keyHash, row.record);
      }
    }
  }

  /**
   * Runs `write`, and then applies its calls of {@link update} and {@link remove} together, because
   * erasing can be switched off only for the entire connection.
   */
  batch(write: () => void): void {
    try {
      write();
      if (this.deferred.length > 0) this.applyDeferred();
    } finally {
      this.deferred.length = 0;
    }
  }

  update(row: KeyRow, record: Uint8Array): void {
    this.deferred.push({ row, record });
  }

  remove(row: KeyRow): void {
    this.deferred.push({ row, record: null });
  }

  private applyDeferred(): void {
    if (this.erasesPages) this.database.exec('PRAGMA secure_delete = FAST');
    try {
      for (const { row, record } of this.deferred) {
        if (record === null) this.removeNow(row);
        else this.updateNow(row, record);
      }
    } finally {
      if (this.erasesPages) this.database.exec('PRAGMA secure_delete = ON');
    }
  }

  private updateNow({ valueId, keyHash }: KeyRow, record: Uint8Array): void {
    if (this.statements.update().run(partOf(record, 0), valueId, keyHash).changes !== 1)
      throw new RowOrderError();
    this.removeOtherParts(valueId);
    this.insertOtherParts(valueId, keyHash, record);
  }

  private removeNow({ valueId, keyHash }: KeyRow): void {
    if (this.statements.remove().run(valueId, keyHash).changes !== 1) throw new RowOrderError();
    this.removeOtherParts(valueId);
  }

  private insertOtherParts(id: number, keyHash: number, record: Uint8Array): void {
    if (record.length <= PART_BYTES_MAX) return;
    this.mayHaveParts = true;
    for (let index = 1; index * PART_BYTES_MAX < record.length; index++) {
      this.statements.insertPart().run(partIdOf(id, index), keyHash, partOf(record, index));
    }
  }

  private removeOtherParts(id: number): void {
    this.mayHaveParts ??= this.statements.hasParts().get() !== undefined;
    if (!this.mayHaveParts) return;
    this.statements.removeParts().run(partIdOf(id, PART_COUNT_MAX), partIdOf(id, 0));
  }
}

function partOf(record: Uint8Array, index: number): Uint8Array {
  if (record.length <= PART_BYTES_MAX) return record;
  return record.subarray(index * PART_BYTES_MAX, (index + 1) * PART_BYTES_MAX);
}

function statementsOf(database: Database.Database) {
  // `CROSS JOIN` makes SQLite visit the IDs in the given order.
  const many =
    "SELECT CAST(group_concat(record, '') AS BLOB) " +
    'FROM json_each(?) AS wanted CROSS JOIN value AS stored ON stored.id = wanted.value';
  return {
    one: prepareLazily(database, 'SELECT record FROM value WHERE id = ?', 'pluck'),
    has: prepareLazily(database, 'SELECT 1 FROM value WHERE id = ? AND key_hash = ?', 'pluck'),
    hasParts: prepareLazily(database, 'SELECT 1 FROM value WHERE id < 0 LIMIT 1', 'pluck'),
    many: prepareLazily(database, many, 'pluck'),
    insert: prepareInserts(database, 'INSERT OR FAIL INTO value (key_hash, record)', '(?, ?)'),
    update: prepareLazily(database, 'UPDATE value SET record = ? WHERE id = ? AND key_hash = ?'),
    insertPart: prepareLazily(database, 'REPLACE INTO value VALUES (?, ?, ?)'),
    removeParts: prepareLazily(database, 'DELETE FROM value WHERE id > ? AND id < ?'),
    remove: prepareLazily(database, 'DELETE FROM value WHERE id = ? AND key_hash = ?'),
  };
}
