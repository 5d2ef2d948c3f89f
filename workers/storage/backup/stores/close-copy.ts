/**
 * Gives a store of a backup the state that a clean shutdown leaves: its write-ahead log is
 * flushed and deleted, and its Merkle trees are saved.
 *
 * Invariants:
 * 1. The store keeps its records, its incarnation and its last commit number. If it replaces the
 *    files of one node of its source, the rollback is therefore still detected.
 * 2. The incarnation is retired before the store is marked as closed. Each node that opens the backup
 *    takes a new one, so it reuses neither the dots of the source nor those of another restore.
 * 3. An interrupted call can be repeated. The caller must fsync the file and its directory.
 */
import fs from 'node:fs';
import type Database from 'better-sqlite3';
import { retirement } from '../../../../actors/replica/dot-floor.ts';
import {
  type PartitionState,
  snapshotEntries,
} from '../../../../actors/replica/shutdown-snapshot.ts';
import type { PartitionId } from '../../../../lib/core/base/address.ts';
import { keyspaceIdOf } from '../../../../lib/core/store/keyspace-id.ts';
import type { OpenStoreFile } from '../../store/store-file.ts';
import { MetaWriter } from '../../store/store-meta.ts';
import type { RecordTables } from '../../store/tables/record-tables.ts';
import { logSuffixes } from '../../wal/file-names.ts';
import { FrozenBuffer } from '../../wal/frozen-buffer.ts';
import type { WalRow } from '../../wal/logged-rows.ts';
import { WriteBuffer } from '../../wal/write-buffer.ts';
import type { CopyClosing } from './verifier-messages.ts';

/** The number of records that are written at a time. */
const SLICE_COUNT = 512;

/** The size of SQLite's WAL, in pages, at which a checkpoint runs. */
const WAL_PAGES_MAX = 1024;

/**
 * Writes logged commits to the tables. They stay in the log until {@link closeCopy}, so crash recovery
 * can still open the store. For each record, it yields that record's share of the log in bytes.
 */
export function* flushLog(
  { database }: OpenStoreFile,
  tables: RecordTables,
  rows: Iterable<WalRow>,
  bufferBytesMax: number,
): Generator<number, void> {
  database.pragma('synchronous = OFF');
  database.pragma(`wal_autocheckpoint = ${WAL_PAGES_MAX}`);
  let buffer = new WriteBuffer();
  for (const { records } of rows) {
    for (const { keyspaceId, key, record } of records!) buffer.put(keyspaceId, key, record);
    buffer.endRow();
    if (buffer.memoryBytes < bufferBytesMax) continue;
    yield* flush(database, tables, buffer);
    buffer = new WriteBuffer();
  }
  yield* flush(database, tables, buffer);
}

/** Closes a store after {@link flushLog}, once its tables have been verified. */
export function* closeCopy(
  { database, meta }: OpenStoreFile,
  tables: RecordTables,
  state: CopyClosing & { readonly commitNumber: number },
  stateOf: (partition: PartitionId) => PartitionState,
): Generator<number, void> {
  const stamp = { ...state, incarnation: meta.incarnation };
  const metadata = new WriteBuffer();
  for (const { key, record } of [...snapshotEntries(stamp, stateOf), retirement])
    metadata.put(keyspaceIdOf('notes', 0 as PartitionId), key, record);
  metadata.endRow();
  yield* flush(database, tables, metadata);

  new MetaWriter(database).write({ ...meta, writtenNumber: state.commitNumber, isClean: true });
  // SQLite ignores the errors of the checkpoint that it runs when it closes.
  database.pragma('wal_checkpoint(TRUNCATE)');
  for (const suffix of logSuffixes) fs.rmSync(database.name + suffix, { force: true });
}

/** Writes a buffer to the tables, and releases it. */
function* flush(
  database: Database.Database,
  tables: RecordTables,
  buffer: WriteBuffer,
): Generator<number, void> {
  const write = database.transaction(tables.write.bind(tables));
  for (const frozen = new FrozenBuffer(buffer, 0); frozen.writtenCount < buffer.count; ) {
    const slice = frozen.slice(SLICE_COUNT);
    write(slice);
    frozen.advance(slice);
    for (const _ of slice) yield buffer.walBytes / buffer.count;
  }
  buffer.release();
}
