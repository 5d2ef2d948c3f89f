/**
 * Verifies the files of one store in a backup: SQLite's pages, the checksum of every record, the
 * write-ahead log and the Merkle trees. SQLite creates a temporary file next to the store, so the caller
 * must own the backup.
 */
import { messageOf } from '../../../lib/core/errors.ts';
import { gapOfEntry } from '../../../lib/core/store/gaps.ts';
import { partitionOfKeyspace, spaceOf } from '../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../lib/core/store/removal-marker.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { LegacyReader } from '../../store/legacy/legacy-reader.ts';
import { CorruptFileError, isCorruption } from '../../store/store-errors.ts';
import { checkPages, type OpenStoreFile, openStoreFile } from '../../store/store-file.ts';
import {
  formatOf,
  isSalvagedFormat,
  MANIFEST_FORMAT_VERSION,
  STORE_FORMAT_VERSION,
} from '../../store/store-format.ts';
import { readTables } from '../../store/tables/read-tables.ts';
import { RecordTables, type TableChange } from '../../store/tables/record-tables.ts';
import { differsFromChecksums, findStaleGaps, replayedStore } from '../../store/tree-check.ts';
import { readBootId } from '../../system/boot-id.ts';
import type { CopyTask, CopyVerdict, StoreFiles } from '../../transport/thread-messages.ts';
import { runBlocking } from '../../wal/disk-steps.ts';
import { LogIndex } from '../../wal/log-index.ts';
import type { WalRow } from '../../wal/logged-rows.ts';
import { readWal, replay } from '../../wal/wal-replay.ts';
import { WriteAheadLog } from '../../wal/write-ahead-log.ts';
import { closeCopy } from './close-copy.ts';

/** A scan gains little from a page cache, and a backup runs beside a cluster that needs the memory. */
const CACHE_KIB = 2048;

/**
 * Reads a copied store completely, and then closes it if the task says so. It yields after each record,
 * so that the caller can pause.
 *
 * @throws errors that say nothing about the content, such as a missing permission
 */
export function* verifyCopy({
  closing,
  treeChecksums,
  ...files
}: CopyTask): Generator<void, CopyVerdict> {
  let file: OpenStoreFile | null = null;
  const logged = new LogIndex();
  try {
    file = openStoreFile(files.storePath, null, readBootId());
    file.database.pragma(`cache_size = -${CACHE_KIB}`);
    const losses = new Losses();
    for (const row of flushedRows(file)) {
      losses.apply(row);
      yield;
    }
    const { rows, lastNumber, isSealed } = replayLog(file, files, losses, logged);
    checkPages(file.database);
    const hasStaleRecords = isSealed && (yield* isStale(file, logged, lastNumber, treeChecksums));
    // Closing would save new trees, which match the stale records.
    if (closing !== undefined && !hasStaleRecords && mayClose(file, losses))
      yield* closeCopy(file, rows, lastNumber, closing);
    const isSalvaged = isSalvagedFormat(formatOf(file.database));
    return {
      problem: null,
      corruptCount: losses.corrupt.size,
      gapCount: losses.gaps.size,
      hasStaleRecords,
      isSalvaged,
    };
  } catch (error) {
    if (!(error instanceof CorruptFileError || isCorruption(error))) throw error;
    const problem = messageOf(error).replaceAll('\n', ' ');
    return { problem, corruptCount: 0, gapCount: 0, hasStaleRecords: false, isSalvaged: false };
  } finally {
    logged.release();
    file?.database.close();
  }
}

function* isStale(
  { database, meta: { incarnation } }: OpenStoreFile,
  logged: LogIndex,
  commitNumber: number,
  checksums: CopyTask['treeChecksums'],
): Generator<undefined, boolean> {
  if (formatOf(database) < MANIFEST_FORMAT_VERSION) return false;
  const store = replayedStore(new RecordTables(database), logged, { incarnation, commitNumber });
  if (checksums !== undefined) return yield* differsFromChecksums(store, checksums);
  return (yield* findStaleGaps(store)).length > 0;
}

/** A store is left to crash recovery if it may have lost data, or if it needs a migration. */
function mayClose({ database, meta }: OpenStoreFile, { corrupt, gaps }: Losses): boolean {
  const isComplete = meta.durability === 'full' && corrupt.size + gaps.size === 0;
  return isComplete && formatOf(database) >= STORE_FORMAT_VERSION;
}

function replayLog(
  { database, meta }: OpenStoreFile,
  files: StoreFiles,
  losses: Losses,
  logged: LogIndex,
): { rows: Iterable<WalRow>; lastNumber: number; isSealed: boolean } {
  const mark = HighWaterMarkFile.peek(files.markPath);
  if (mark === null) throw new CorruptFileError('the high-water mark is missing or corrupt');
  const log = new WriteAheadLog(files.storePath, meta.clusterId, meta.nodeId);
  const rows = runBlocking(readWal(database, log, meta, mark, readBootId()));
  const { lastNumber, damagedCount } = runBlocking(
    replay(rows, meta.writtenNumber, {
      put(keyspaceId, key, record, source) {
        losses.apply({ keyspaceId, key, record });
        logged.put(keyspaceId, key, record, source);
      },
      endRow: () => logged.endRow(),
    }),
  );
  if (damagedCount > 0 || lastNumber < mark.commitNumber) {
    throw new CorruptFileError('commits in the write-ahead log are corrupt or missing');
  }
  // A continuous backup first copies the tables alone, which may have a part of later commits.
  return { rows, lastNumber, isSealed: mark.commitNumber === lastNumber };
}

function flushedRows({ database }: OpenStoreFile): Iterable<TableChange> {
  return formatOf(database) >= MANIFEST_FORMAT_VERSION
    ? readTables(new RecordTables(database))
    : new LegacyReader(database).records();
}

/** The keys whose newest row is corrupt or describes a gap. Intact records take no memory. */
class Losses {
  readonly corrupt = new Set<string>();
  readonly gaps = new Set<string>();

  apply(row: TableChange): void {
    const { keyspaceId, key, record } = row;
    // Corrupt metadata other than a gap is not a loss, because a node rebuilds it.
    const isMetadata = spaceOf(keyspaceId) === 'notes';
    const keys = isMetadata ? this.gaps : this.corrupt;
    if (isMetadata ? isGap(row) : record === CORRUPT) keys.add(`${keyspaceId} ${key}`);
    else if (keys.size > 0) keys.delete(`${keyspaceId} ${key}`);
  }
}

function isGap(row: TableChange): boolean {
  if (row.record !== CORRUPT && isRemoval(row.record)) return false;
  return gapOfEntry(partitionOfKeyspace(row.keyspaceId), row) !== null;
}
