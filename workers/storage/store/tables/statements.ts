/**
 * Prepares SQL statements on first use. A store has dozens of statements, most of which a short
 * session never needs.
 */
import type Database from 'better-sqlite3';
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import { writeBinaryString } from '../../../../lib/core/base/bytes.ts';

export type LazyStatement = () => Database.Statement;

/** @param shape Whether a query returns the first column of each row, or each row as an array. */
export function prepareLazily(
  database: Database.Database,
  sql: string,
  shape?: 'pluck' | 'raw',
): LazyStatement {
  let statement: Database.Statement | undefined;
  return () => {
    statement ??= shape === undefined ? database.prepare(sql) : database.prepare(sql)[shape]();
    return statement;
  };
}

export const NO_KEY = '' as RecordKey;

/** Converts a binary string to the bytes that SQLite compares. */
export function blobOf(key: string): Buffer {
  return Buffer.from(key, 'latin1');
}

/** A reusable buffer for each length of a short key. */
const keyBuffers = Array.from({ length: 64 }, (_, length) => Buffer.allocUnsafe(length));

/** Works like {@link blobOf} without an allocation. The result is valid until the next call. */
export function transientBlobOf(key: string): Buffer {
  if (key.length >= keyBuffers.length) return blobOf(key);
  const blob = keyBuffers[key.length]!;
  writeBinaryString(blob, 0, key);
  return blob;
}

/**
 * Returns the bytes of a blob as a plain `Uint8Array`, whose views are cheaper to create than those
 * of a `Buffer`. A column of a corrupt row can have any other type, and then counts as empty.
 */
export function bytesOf(column: unknown): Uint8Array {
  if (!(column instanceof Uint8Array)) return new Uint8Array(0);
  return new Uint8Array(column.buffer, column.byteOffset, column.length);
}
