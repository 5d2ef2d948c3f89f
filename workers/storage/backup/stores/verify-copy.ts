/**
 * Verifies the files of one store in a backup: SQLite's pages, the checksum of every record, the
 * write-ahead log and the Merkle trees. SQLite creates a temporary file next to the store, so the caller
 * must own the backup.
 */

import fs from 'node:fs';
import {
  readSavedTrees,
  type SnapshotSource,
} from '../../../../actors/replica/shutdown-snapshot.ts';
import { messageOf } from '../../../../lib/core/errors.ts';
import { spaceNames } from '../../../../lib/core/store/keyspace-id.ts';
import type { HighWaterMark } from '../../../../lib/core/store/opening.ts';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import { isRemoval } from '../../../../lib/core/store/removal-marker.ts';
import { readBootId } from '../../../system/boot-id.ts';
import { HighWaterMarkFile } from '../../store/high-water-mark.ts';
import { LegacyReader } from '../../store/legacy/legacy-reader.ts';
import { CorruptFileError, isCorruption } from '../../store/store-errors.ts';
import { checkPages, type OpenStoreFile, openStoreFile } from '../../store/store-file.ts';
import type { StoreFiles } from '../../store/store-files.ts';
import {
  formatOf,
  isSalvagedFormat,
  MANIFEST_FORMAT_VERSION,
  STORE_FORMAT_VERSION,
} from '../../store/store-format.ts';
import { readTables, type TableRow } from '../../store/tables/read-tables.ts';
import { RecordTables } from '../../store/tables/record-tables.ts';
import { replayedStore } from '../../store/tree-check.ts';
import { runBlocking } from '../../wal/disk-steps.ts';
import { logSuffixes, tableSuffixes } from '../../wal/file-names.ts';
import { LogIndex } from '../../wal/log-index.ts';
import type { WalRow } from '../../wal/logged-rows.ts';
import { readWal } from '../../wal/wal-replay.ts';
import { WriteAheadLog } from '../../wal/write-ahead-log.ts';
import { closeCopy, flushLog } from './close-copy.ts';
import { RowSurvey } from './row-survey.ts';
import type { CopyTask, CopyVerdict } from './verifier-messages.ts';

/** A scan gains little from a page cache, and a backup runs beside a cluster that needs the memory. */
const CACHE_KIB = 2048;

/** The number of records that are read at a time. */
const PAGE_COUNT = 256;

/** The cost of a logged byte, relative to that of a byte in the tables. */
const LOG_COST = 2;

/** The approximate size of a row in the file, without its key and record. */
const ROW_BYTES = 24;

/** Estimates the sum of the amounts that {@link verifyCopy} yields. */
export function estimateWork({ storePath }: StoreFiles): number {
  const sizeOf = (suffixes: readonly string[]) =>
    suffixes.reduce(
      (sum, suffix) =>
        sum + (fs.statSync(storePath + suffix, { throwIfNoEntry: false })?.size ?? 0),
      0,
    );
  const logBytes = sizeOf(logSuffixes);
  return Math.max(sizeOf(tableSuffixes), logBytes) + LOG_COST * logBytes;
}

/**
 * Reads a copied store completely, and closes it if the task says so. It yields the amount of work for
 * each record, so that the caller can pause and report progress.
 *
 * @throws errors that say nothing about the content, such as a missing permission
 */
export function* verifyCopy(task: CopyTask): Generator<number, CopyVerdict> {
  let file: OpenStoreFile | null = null;
  const logged = new LogIndex();
  try {
    file = openStoreFile(task.storePath, null, readBootId());
    const { owner = file.meta } = task;
    if (file.meta.clusterId !== owner.clusterId || file.meta.nodeId !== owner.nodeId)
      throw new CorruptFileError('the file belongs to another node or cluster');
    file.database.pragma(`cache_size = -${CACHE_KIB}`);
    checkPages(file.database);
    return yield* verifyRows(file, task, logged);
  } catch (error) {
    if (!(error instanceof CorruptFileError || isCorruption(error))) throw error;
    const problem = messageOf(error).replaceAll('\n', ' ');
    return { problem, corruptCount: 0, gapCount: 0, hasStaleRecords: false, isSalvaged: false };
  } finally {
    logged.release();
    file?.database.close();
  }
}

/** A store that is to be closed has its log flushed first, so that one scan sees all current rows. */
function* verifyRows(
  file: OpenStoreFile,
  task: CopyTask,
  logged: LogIndex,
): Generator<number, CopyVerdict> {
  const { database, meta } = file;
  const format = formatOf(database);
  const mark = HighWaterMarkFile.peek(task.markPath);
  if (mark === null) throw new CorruptFileError('the high-water mark is missing or corrupt');
  const tables = format >= MANIFEST_FORMAT_VERSION ? new RecordTables(database) : null;
  // A store is left to crash recovery if it may have lost commits, or if it needs a migration.
  const mayClose = meta.durability === 'full' && format >= STORE_FORMAT_VERSION;
  const closing = mayClose ? task.closing : undefined;

  const commits = readCommits(file, mark);
  const logSteps = closing
    ? flushLog(file, tables!, commits, closing.bufferBytesMax)
    : indexLog(commits, logged);
  for (const bytes of logSteps) yield LOG_COST * bytes;
  const commitNumber = commits.lastNumber;

  const survey = new RowSurvey(closing?.spentCountMax);
  const flushed = tables
    ? readTables(tables, spaceNames, PAGE_COUNT)
    : new LegacyReader(database).records();
  for (const row of closing ? flushed : currentRows(flushed, logged)) {
    survey.add(row);
    yield ROW_BYTES + row.key.length + (row.record === CORRUPT ? 0 : row.record.length);
  }

  const state = { incarnation: meta.incarnation, commitNumber };
  // A continuous backup first copies the tables alone, which may have a part of later commits.
  const isComparable = tables !== null && mark.commitNumber === commitNumber;
  const hasStaleRecords =
    isComparable && isStale(survey, replayedStore(tables, logged, state), task.treeChecksums);
  const { corruptCount, gapCount } = survey;
  // Closing would save new trees, which match the stale records.
  if (closing && corruptCount + gapCount === 0 && !hasStaleRecords)
    yield* closeCopy(file, tables!, { ...closing, commitNumber }, (id) => survey.stateOf(id));
  const isSalvaged = isSalvagedFormat(format);
  return { problem: null, corruptCount, gapCount, hasStaleRecords, isSalvaged };
}

/** The commits that have not been flushed. The iteration throws if one is corrupt or missing. */
interface Commits extends Iterable<WalRow> {
  /** The number of the last commit that was read. */
  lastNumber: number;
}

function readCommits({ database, meta }: OpenStoreFile, mark: HighWaterMark): Commits {
  const log = new WriteAheadLog(database.name, meta.clusterId, meta.nodeId);
  const problem = 'commits in the write-ahead log are corrupt or missing';
  return {
    lastNumber: meta.writtenNumber,
    *[Symbol.iterator]() {
      for (const row of runBlocking(readWal(database, log, meta, mark, readBootId()))) {
        if (row.records === null || row.commitNumber !== ++this.lastNumber)
          throw new CorruptFileError(problem);
        yield row;
      }
      if (this.lastNumber < mark.commitNumber) throw new CorruptFileError(problem);
    },
  };
}

/** Adds commits to an index, and yields the size of each. */
function* indexLog(commits: Iterable<WalRow>, logged: LogIndex): Generator<number, void> {
  for (const { records, source, bytes } of commits) {
    for (const { keyspaceId, key, record } of records!) logged.put(keyspaceId, key, record, source);
    logged.endRow();
    yield bytes;
  }
}

/** Yields the newest row of each key that has not been removed. */
function* currentRows(flushed: Iterable<TableRow>, logged: LogIndex): Generator<TableRow> {
  for (const row of flushed) if (!logged.has(row.keyspaceId, row.key)) yield row;
  for (const { keyspaceId, key } of logged.sorted.keys()) {
    const record = logged.get(keyspaceId, key)!;
    if (!isRemoval(record)) yield { keyspaceId, key, record };
  }
}

/** Compares the scanned trees with those of the running node, or else with those in the store. */
function isStale(
  survey: RowSurvey,
  store: SnapshotSource,
  checksums: CopyTask['treeChecksums'],
): boolean {
  if (checksums !== undefined) {
    return [...checksums].some(([partition, checksum]) => {
      const { trees } = survey.stateOf(partition);
      return trees.corruptCount === 0 && trees.checksum !== checksum;
    });
  }
  return [...readSavedTrees(store)].some(
    ([partition, saved]) => saved.compare(survey.stateOf(partition).trees) !== null,
  );
}
