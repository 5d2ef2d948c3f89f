/**
 * The value table, which holds the records that are too large for their key rows. New records are
 * appended in the key order of their flush, and later versions overwrite them in place, so
 * neighboring keys tend to share pages.
 *
 * Invariants:
 * 1. Exactly one key row refers to each row. Both change in one transaction.
 * 2. A row stores the hash of its key, so a corrupt reference cannot overwrite or delete the record
 *    of another key.
 */
import type Database from 'better-sqlite3';
import type { StoreEntry } from '../../../lib/core/store/partition-store.ts';
import { RowOrderError } from '../store-errors.ts';
import { type KeyRow, type ValueReference, verifyValue } from './key-row.ts';
import { bytesOf, prepareLazily } from './statements.ts';

export const createValueTableSql =
  'CREATE TABLE value (id INTEGER PRIMARY KEY, key_hash INTEGER NOT NULL, record BLOB NOT NULL) STRICT';

/** The maximum size of the records that one query concatenates. Larger records are read singly. */
const BATCH_BYTES_MAX = 128 * 1024;

/** The value table of an open store file. Its methods throw `RowOrderError` if a row is missing. */
export class ValueTable {
  private readonly statements: ReturnType<typeof statementsOf>;

  constructor(database: Database.Database) {
    this.statements = statementsOf(database);
  }

  /** Reads and verifies records, and returns them in the order of their references. */
  read(references: readonly ValueReference[]): StoreEntry['record'][] {
    const records: StoreEntry['record'][] = [];
    while (records.length < references.length) {
      let end = records.length + 1;
      let size = references[records.length]!.size;
      while (end < references.length && size + references[end]!.size <= BATCH_BYTES_MAX) {
        size += references[end++]!.size;
      }
      records.push(...this.readBatch(references.slice(records.length, end), size));
    }
    return records;
  }

  private readBatch(batch: readonly ValueReference[], size: number): StoreEntry['record'][] {
    if (batch.length === 1) return [this.readOne(batch[0]!)];
    const bytes = bytesOf(this.statements.many().get(JSON.stringify(batch.map(({ id }) => id))));
    // One record of the wrong size would shift all records after it.
    if (bytes.length !== size) return batch.map((reference) => this.readOne(reference));
    let end = 0;
    return batch.map((reference) => {
      end += reference.size;
      return verifyValue(reference, bytes.subarray(end - reference.size, end));
    });
  }

  private readOne(reference: ValueReference): StoreEntry['record'] {
    const found = this.statements.one().get(reference.id);
    if (found === undefined) throw new RowOrderError();
    return verifyValue(reference, bytesOf(found));
  }

  /** Appends a record and returns its ID. */
  insert(keyHash: number, record: Uint8Array): number {
    return this.statements.insert().run(keyHash, record).lastInsertRowid as number;
  }

  update({ valueId, keyHash }: KeyRow, record: Uint8Array): void {
    if (this.statements.update().run(record, valueId, keyHash).changes !== 1)
      throw new RowOrderError();
  }

  remove({ valueId, keyHash }: KeyRow): void {
    if (this.statements.remove().run(valueId, keyHash).changes !== 1) throw new RowOrderError();
  }
}

function statementsOf(database: Database.Database) {
  // `CROSS JOIN` makes SQLite visit the IDs in the given order.
  const many =
    "SELECT CAST(group_concat(record, '') AS BLOB) " +
    'FROM json_each(?) AS wanted CROSS JOIN value AS stored ON stored.id = wanted.value';
  return {
    one: prepareLazily(database, 'SELECT record FROM value WHERE id = ?', 'pluck'),
    many: prepareLazily(database, many, 'pluck'),
    insert: prepareLazily(database, 'INSERT INTO value (key_hash, record) VALUES (?, ?)'),
    update: prepareLazily(database, 'UPDATE value SET record = ? WHERE id = ? AND key_hash = ?'),
    remove: prepareLazily(database, 'DELETE FROM value WHERE id = ? AND key_hash = ?'),
  };
}
