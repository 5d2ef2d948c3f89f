/**
 * Migrates a closed store from formats 1 to 9 while its node opens it. It sorts the records into a new
 * file, fsyncs that, renames it over the old one, and deletes any block file. The write-ahead log (WAL)
 * files, the high-water mark and the saved Merkle trees stay valid, so the store then opens as it would
 * have without the migration. An interrupted attempt starts over.
 *
 * Invariants:
 * 1. After a crash or an error at any point, the store is complete in either format.
 * 2. A store that would be rejected because it has lost data is not migrated, so that its missing
 *    files can still be put back.
 * 3. A corrupt file keeps its old format, from which it is then salvaged.
 */
import fs from 'node:fs';
import path from 'node:path';
import type Database from 'better-sqlite3';
import { quote, RingletError } from '../../../../lib/core/errors.ts';
import { ObjectBuffer } from '../../../../lib/core/store/object-buffer.ts';
import { syncDirectory } from '../../../system/sync-files.ts';
import { copyFileSteps, type DiskSteps, syncDirectorySteps } from '../../wal/disk-steps.ts';
import { beforeMigrationSuffix, blocksSuffix, temporarySuffixes } from '../../wal/file-names.ts';
import { EpochFilter, hasLegacyWal, readWal, replay } from '../../wal/wal-replay.ts';
import { WriteAheadLog } from '../../wal/write-ahead-log.ts';
import { Checkpointer } from '../checkpointer.ts';
import { HighWaterMarkFile } from '../high-water-mark.ts';
import type { NodeStoreOptions } from '../node-store.ts';
import { hasFreeSpace, noSpaceError, ReplacementFile } from '../replacement-file.ts';
import { isDiskFull, writeReason } from '../store-errors.ts';
import {
  formatInHeader,
  hasOlderFormat,
  type OpenStoreFile,
  openOwnStoreFile,
} from '../store-file.ts';
import {
  formatOf,
  isSalvagedFormat,
  MANIFEST_FORMAT_VERSION,
  STORE_FORMAT_VERSION,
  STORE_FORMAT_VERSION_MAX,
  storeTableNames,
} from '../store-format.ts';
import { checkLastSession } from '../store-session.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { verifyClosedFile, verifyStore } from '../verify-store.ts';
import { LegacyReader } from './legacy-reader.ts';
import { legacyTableNames } from './legacy-schema.ts';
import { PartitionedReader } from './partitioned-reader.ts';
import { RecordSorter } from './record-sorter.ts';

/** The page cache of the old and of the new file. A migration gains little from a larger one. */
const CACHE_KIB = 2048;

type Reader = PartitionedReader | LegacyReader;

/**
 * Migrates a store, unless it is missing or has the current format.
 *
 * @throws the same errors as opening the store, including those that reveal corruption
 */
export function* migrateStore(options: NodeStoreOptions): DiskSteps {
  if (!hasOlderFormat(options.path)) return;
  removeTemporaryFiles(options.path);
  const mark = new HighWaterMarkFile(options.markPath ?? `${options.path}.mark`);
  let old: OpenStoreFile | undefined;
  try {
    const isVerifiable = formatInHeader(options.path) >= MANIFEST_FORMAT_VERSION;
    if (isVerifiable) yield* verifyClosedFile(options, mark);
    old = openOwnStoreFile(options, mark.walCheckpoint);
    old.database.pragma(`cache_size = -${CACHE_KIB}`);
    if (isVerifiable && (options.verifies ?? mark.needsVerification))
      yield* verifyStore(old.database, options);
    if (formatOf(old.database) < STORE_FORMAT_VERSION) yield* replaceFile(options, old, mark);
  } finally {
    old?.database.close();
    mark.close();
  }
}

function* replaceFile(
  options: NodeStoreOptions,
  old: OpenStoreFile,
  mark: HighWaterMarkFile,
): DiskSteps {
  const { path: storePath } = options;
  const { database } = old;
  const hasManifest = formatOf(database) >= MANIFEST_FORMAT_VERSION;
  const reader = hasManifest ? new PartitionedReader(database) : new LegacyReader(database);
  const { totalBytes } = reader;
  const keptPath = hasUserTables(database) ? storePath + beforeMigrationSuffix : undefined;
  // An interrupted attempt may have left a copy, whose space this one needs.
  if (keptPath !== undefined) fs.rmSync(keptPath, { force: true });
  const neededBytes =
    keptPath === undefined ? totalBytes : totalBytes + fs.statSync(storePath).size;
  const problem = `Cannot migrate ${quote(storePath)} to the current store format: the migration`;
  if (!hasFreeSpace(storePath, neededBytes)) throw noSpaceError(problem, neededBytes);
  const target = new ReplacementFile(storePath);
  try {
    const log = yield* recoverLog(options, old, mark);
    // Closing the file would ignore a failed checkpoint, and its WAL is deleted below.
    const checkpointer = new Checkpointer(database, mark);
    if (checkpointer.hasUncopiedPages) checkpointer.run();
    const isSalvaged = isSalvagedFormat(formatOf(database));
    target.create(
      { ...old.meta, writtenNumber: log.writtenNumber },
      options.diskPagesMax?.(),
      isSalvaged ? STORE_FORMAT_VERSION_MAX : STORE_FORMAT_VERSION,
    );
    yield* copyRecords(options, reader, target);
    yield* target.write(log.changes);
    database.close();
    // Renaming the file instead would leave no store after a crash.
    if (keptPath !== undefined) yield* copyFileSteps(storePath, keptPath);
    // If a power loss brought back the old file's WAL, SQLite would apply it to the new file.
    fs.rmSync(`${storePath}-wal`, { force: true });
    yield* syncDirectorySteps(path.dirname(storePath));
    yield* target.saveAs(storePath);
    yield* syncDirectorySteps(path.dirname(storePath));
  } catch (error) {
    if (error instanceof RingletError || !isDiskFull(writeReason(error, storePath))) throw error;
    throw noSpaceError(problem, Math.max(neededBytes, 1.1 * target.size), error);
  } finally {
    target.discard();
  }
  removeObsoleteFiles(storePath);
  options.onRebuildProgress?.({ migratedBytes: totalBytes, totalBytes, keptPath });
}

/** Writes the flushed records in key order, and reports each further percent below 100. */
function* copyRecords(
  { onRebuildProgress }: NodeStoreOptions,
  reader: Reader,
  target: ReplacementFile,
): DiskSteps {
  const { totalBytes } = reader;
  target.connection.pragma(`cache_size = -${CACHE_KIB}`);
  const sorter = new RecordSorter(target.connection);
  let lastPercent = 0;
  onRebuildProgress?.({ migratedBytes: 0, totalBytes });
  yield* target.write(sorter.sort(reader.records()), () => {
    // Reading and writing each count as half of the work.
    const fraction = (Math.min(1, reader.readBytes / totalBytes) + sorter.outputFraction) / 2;
    const percent = Math.min(99, Math.floor(100 * fraction));
    if (percent === lastPercent) return;
    lastPercent = percent;
    onRebuildProgress?.({ migratedBytes: Math.ceil((percent * totalBytes) / 100), totalBytes });
  });
}

/** Returns true if a file has tables or views that Ringlet has not created. */
function hasUserTables(database: Database.Database): boolean {
  const format = formatOf(database);
  const ownNames: readonly string[] =
    format >= MANIFEST_FORMAT_VERSION ? storeTableNames : ['meta', ...legacyTableNames(format)];
  const select = database.prepare<[], string>(
    "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*'",
  );
  return select
    .pluck()
    .all()
    .some((name) => !ownNames.includes(name));
}

interface RecoveredLog {
  readonly changes: readonly TableChange[];
  readonly writtenNumber: number;
}

/**
 * Checks the store for lost commits. Up to format 2, the WAL is a table of the old file, so its
 * changes are returned and must be written to the new one.
 */
function* recoverLog(
  options: NodeStoreOptions,
  { database, meta }: OpenStoreFile,
  markFile: HighWaterMarkFile,
): DiskSteps<RecoveredLog> {
  const mark = markFile.markOf(meta.incarnation);
  const log = new WriteAheadLog(options.path, meta.clusterId, meta.nodeId);
  const buffer = hasLegacyWal(database) ? new ObjectBuffer() : null;
  const rows = yield* readWal(database, log, meta, mark, options.bootId);
  const filter = new EpochFilter(meta.writtenNumber, mark ?? options.note);
  const { lastNumber, damagedCount } = yield* replay(
    filter.apply(rows),
    meta.writtenNumber,
    buffer ?? { put() {} },
  );
  checkLastSession(options, meta, mark, { lastNumber, damagedCount });
  if (buffer === null) return { changes: [], writtenNumber: meta.writtenNumber };
  if (damagedCount > 0 && mark !== null && mark.commitNumber <= lastNumber) {
    // The corrupt rows disappear with the old file, so the high-water mark must reveal the loss.
    markFile.write({ ...mark, commitNumber: lastNumber + 1 });
    markFile.sync();
  }
  const changes = Array.from(buffer.sorted.keys(), ({ keyspaceId, key }) => ({
    keyspaceId,
    key,
    record: buffer.get(keyspaceId, key)!,
  }));
  return { changes, writtenNumber: lastNumber };
}

function removeTemporaryFiles(storePath: string): void {
  const files = temporarySuffixes.map((suffix) => storePath + suffix).filter(fs.existsSync);
  for (const file of files) fs.rmSync(file, { force: true });
}

/** Deletes the block file and the temporary files of a store that has the current format. */
export function removeObsoleteFiles(storePath: string): void {
  removeTemporaryFiles(storePath);
  if (!fs.existsSync(storePath + blocksSuffix)) return;
  // The process that renamed the store file may have died before the new name was durable.
  syncDirectory(path.dirname(storePath));
  fs.rmSync(storePath + blocksSuffix);
}
