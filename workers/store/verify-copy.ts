/**
 * Verifies the files of one store in a backup: SQLite's pages, the checksum of every record, and the
 * write-ahead log. SQLite creates a temporary file next to the store, so the caller must own the
 * backup.
 */
import { messageOf } from '../../lib/core/errors.ts';
import { gapOfEntry } from '../../lib/core/store/gaps.ts';
import { partitionOfKeyspace, spaceOf } from '../../lib/core/store/keyspace-id.ts';
import { isRemoval } from '../../lib/core/store/layers.ts';
import { ObjectBuffer } from '../../lib/core/store/object-buffer.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import { readBootId } from '../system/boot-id.ts';
import type { CopyVerdict, StoreFiles } from '../transport/thread-messages.ts';
import { runBlocking } from '../wal/disk-steps.ts';
import { readWal, replay } from '../wal/wal-replay.ts';
import { WriteAheadLog } from '../wal/write-ahead-log.ts';
import { HighWaterMarkFile } from './high-water-mark.ts';
import { LegacyReader } from './legacy/legacy-reader.ts';
import { CorruptFileError, isCorruption } from './store-errors.ts';
import { checkPages, type OpenStoreFile, openStoreFile } from './store-file.ts';
import { formatOf, SALVAGED_FORMAT_VERSION, STORE_FORMAT_VERSION } from './store-format.ts';
import { readTables } from './tables/read-tables.ts';
import { RecordTables, type TableChange } from './tables/record-tables.ts';

/**
 * Reads a copied store completely. It yields after each record, so that the caller can pause.
 *
 * @throws errors that say nothing about the content, such as a missing permission
 */
export function* verifyCopy(files: StoreFiles): Generator<void, CopyVerdict> {
  let file: OpenStoreFile | null = null;
  try {
    file = openStoreFile(files.storePath, null, readBootId());
    let [corruptCount, gapCount] = [0, 0];
    for (const row of currentRows(file, replayLog(file, files))) {
      // Corrupt metadata other than a gap is not a loss, because a node rebuilds it.
      if (spaceOf(row.keyspaceId) !== 'notes') corruptCount += Number(row.record === CORRUPT);
      else if (gapOfEntry(partitionOfKeyspace(row.keyspaceId), row) !== null) gapCount++;
      yield;
    }
    checkPages(file.database);
    const isSalvaged = formatOf(file.database) >= SALVAGED_FORMAT_VERSION;
    return { problem: null, corruptCount, gapCount, isSalvaged };
  } catch (error) {
    if (!(error instanceof CorruptFileError || isCorruption(error))) throw error;
    const problem = messageOf(error).replaceAll('\n', ' ');
    return { problem, corruptCount: 0, gapCount: 0, isSalvaged: false };
  } finally {
    file?.database.close();
  }
}

function replayLog({ database, meta }: OpenStoreFile, files: StoreFiles): ObjectBuffer {
  const mark = HighWaterMarkFile.peek(files.markPath);
  if (mark === null) throw new CorruptFileError('the high-water mark is missing or corrupt');
  const log = new WriteAheadLog(files.storePath, meta.clusterId, meta.nodeId);
  const rows = runBlocking(readWal(database, log, meta, mark, readBootId()));
  const buffer = new ObjectBuffer();
  const { lastNumber, damagedCount } = runBlocking(replay(rows, meta.writtenNumber, buffer));
  if (damagedCount > 0 || lastNumber < mark.commitNumber) {
    throw new CorruptFileError('commits in the write-ahead log are corrupt or missing');
  }
  return buffer;
}

/** Lists the rows that the store has once its write-ahead log is applied. */
function* currentRows({ database }: OpenStoreFile, logged: ObjectBuffer): Generator<TableChange> {
  const flushed =
    formatOf(database) >= STORE_FORMAT_VERSION
      ? readTables(new RecordTables(database))
      : new LegacyReader(database).records();
  for (const row of flushed) if (logged.get(row.keyspaceId, row.key) === null) yield row;
  for (const keyspaceId of logged.keyspaceIds()) {
    for (const key of logged.sortedKeys(keyspaceId)) {
      const record = logged.get(keyspaceId, key)!;
      if (!isRemoval(record)) yield { keyspaceId, key, record };
    }
  }
}
