/**
 * Gives a verified store of a backup the state that a clean shutdown leaves: its write-ahead log is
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
import { retirement } from '../../../actors/replica/dot-floor.ts';
import { PartitionTrees } from '../../../actors/replica/partition-trees.ts';
import { walkOutlines } from '../../../actors/replica/record-walk.ts';
import { type PartitionState, snapshotEntries } from '../../../actors/replica/shutdown-snapshot.ts';
import { allPartitions, type PartitionId } from '../../../lib/core/base/address.ts';
import { expiryOfOnlyValue, NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import { keyspaceIdOf } from '../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { LayeredReader } from '../../store/layered-reader.ts';
import { CorruptFileError } from '../../store/store-errors.ts';
import type { OpenStoreFile } from '../../store/store-file.ts';
import { MetaWriter } from '../../store/store-meta.ts';
import { RecordTables } from '../../store/tables/record-tables.ts';
import type { CopyClosing } from '../../transport/thread-messages.ts';
import { logSuffixes } from '../../wal/file-names.ts';
import { FrozenBuffer } from '../../wal/frozen-buffer.ts';
import type { WalRow } from '../../wal/logged-rows.ts';
import { WriteBuffer } from '../../wal/write-buffer.ts';

/** The number of records that are written at a time. */
const SLICE_COUNT = 512;

/** The size of SQLite's WAL, in pages, at which a checkpoint runs. */
const WAL_PAGES_MAX = 1024;

/**
 * Closes a copied store. It yields once for each record, so that the caller can pause.
 *
 * @param rows The commits that have not been flushed.
 * @param lastNumber The number of the last commit, as found by the verification.
 */
export function* closeCopy(
  { database, meta }: OpenStoreFile,
  rows: Iterable<WalRow>,
  lastNumber: number,
  { bufferBytesMax, ...settings }: CopyClosing,
): Generator<void, void> {
  database.pragma('synchronous = OFF');
  database.pragma(`wal_autocheckpoint = ${WAL_PAGES_MAX}`);
  const tables = new RecordTables(database);
  let buffer = new WriteBuffer();
  let { writtenNumber } = meta;
  for (const { commitNumber, records } of rows) {
    if (records === null || commitNumber !== writtenNumber + 1) break;
    writtenNumber = commitNumber;
    for (const { keyspaceId, key, record } of records) buffer.put(keyspaceId, key, record);
    buffer.endRow();
    if (buffer.memoryBytes < bufferBytesMax) continue;
    yield* flush(database, tables, buffer);
    buffer = new WriteBuffer();
  }
  if (writtenNumber !== lastNumber)
    throw new CorruptFileError('the write-ahead log has changed since it was verified');
  yield* flush(database, tables, buffer);

  const partitions = yield* scanPartitions(tables, settings);
  const stamp = { ...settings, incarnation: meta.incarnation, commitNumber: lastNumber };
  const metadata = new WriteBuffer();
  for (const { key, record } of [...snapshotEntries(stamp, (id) => partitions[id]!), retirement])
    metadata.put(keyspaceIdOf('notes', 0 as PartitionId), key, record);
  metadata.endRow();
  yield* flush(database, tables, metadata);

  new MetaWriter(database).write({ ...meta, writtenNumber, isClean: true });
  // SQLite ignores the errors of the checkpoint that it runs when it closes.
  database.pragma('wal_checkpoint(TRUNCATE)');
  for (const suffix of logSuffixes) fs.rmSync(database.name + suffix, { force: true });
}

/** Writes a buffer to the tables, and releases it. */
function* flush(
  database: Database.Database,
  tables: RecordTables,
  buffer: WriteBuffer,
): Generator<void, void> {
  const write = database.transaction(tables.write.bind(tables));
  for (const frozen = new FrozenBuffer(buffer, 0); frozen.writtenCount < buffer.count; ) {
    const slice = frozen.slice(SLICE_COUNT);
    write(slice);
    frozen.advance(slice);
    for (const _ of slice) yield;
  }
  buffer.release();
}

function* scanPartitions(
  tables: RecordTables,
  { partitionCount, spentCountMax }: Pick<CopyClosing, 'partitionCount' | 'spentCountMax'>,
): Generator<void, PartitionState[]> {
  const partitions = allPartitions(partitionCount);
  const states = partitions.map(() => ({
    trees: new PartitionTrees(),
    expiryMs: NO_EXPIRY as number | null,
  }));
  const reader = new LayeredReader([], tables);
  for (const { partition, key, record, complete } of walkOutlines(reader, partitions)) {
    if (record === CORRUPT) throw new CorruptFileError('a flushed record fails its checksum');
    const state = states[partition]!;
    const { trees, expiryMs } = state;
    trees.add(key, record, complete);
    const ownMs = expiryOfOnlyValue(record, spentCountMax);
    state.expiryMs = expiryMs === null || ownMs === null ? null : Math.min(expiryMs, ownMs);
    yield;
  }
  return states;
}
