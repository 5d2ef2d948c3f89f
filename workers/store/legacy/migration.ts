/**
 * Migrates a closed store from formats 1 to 9. It sorts the records into a new file, renames that
 * over the old one, and deletes any block file. The write-ahead log (WAL) files, the high-water mark
 * and the saved Merkle trees stay valid, so the store then opens as it would have without the migration.
 *
 * Invariants:
 * 1. After a crash or an error at any point, the store is complete in either format.
 * 2. A store that would be rejected because it has lost data is not migrated, so that its missing
 *    files can still be put back.
 * 3. A corrupt file keeps its old format, from which it is then salvaged.
 */
import fs from 'node:fs';
import path from 'node:path';
import { quote, RingletError } from '../../../lib/core/errors.ts';
import { ObjectBuffer } from '../../../lib/core/store/object-buffer.ts';
import { syncDirectory } from '../../system/sync-files.ts';
import type { StoreProgress } from '../../transport/thread-messages.ts';
import { runBlocking, throttleProgress } from '../../wal/disk-steps.ts';
import { blocksSuffix } from '../../wal/file-names.ts';
import { EpochFilter, hasLegacyWal, readWal, replay } from '../../wal/wal-replay.ts';
import { WriteAheadLog } from '../../wal/write-ahead-log.ts';
import { Checkpointer } from '../checkpointer.ts';
import { FailureDiagnosis } from '../failure-diagnosis.ts';
import { HighWaterMarkFile } from '../high-water-mark.ts';
import type { NodeStoreOptions } from '../node-store.ts';
import { ReplacementFile } from '../replacement-file.ts';
import { resumeInstallation } from '../salvage/installation.ts';
import { isDiskFull, openingError, writeReason } from '../store-errors.ts';
import {
  checkSqliteVersion,
  formatInHeader,
  hasOlderFormat,
  type OpenStoreFile,
  openOwnStoreFile,
  sqliteVersion,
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

/** The page cache of each file. A migration gains little from a larger one. */
const CACHE_KIB = 2048;

/**
 * The space that stores turned out to need when their migration filled the disk, by path. A retry
 * waits for that much, instead of filling the disk again while other nodes are using it.
 */
const neededBytesByPath = new Map<string, number>();

/**
 * Migrates a store in short steps, unless it is missing or has the current format. Ending the
 * generator early cancels the migration. When the progress reaches `totalBytes`, the new file is
 * durable, and the next step replaces the old one.
 *
 * @returns a description of the corruption that prevents the migration, or `null`
 * @throws {RingletError} the same errors as opening the store
 */
export function* migrateStore(options: NodeStoreOptions): Generator<StoreProgress, string | null> {
  if (!hasOlderFormat(options.path)) return null;
  checkSqliteVersion(sqliteVersion());
  const diagnosis = new FailureDiagnosis(options);
  try {
    // An earlier release may have been killed while it installed a salvaged file.
    runBlocking(resumeInstallation(options.path));
    for (;;) {
      try {
        yield* migrateOnce(options);
        return null;
      } catch (error) {
        const onStep = throttleProgress(options.onProgress);
        const corruption = runBlocking(diagnosis.examine(error), onStep);
        if (corruption !== null) return corruption;
      }
    }
  } catch (error) {
    throw openingError(error, 'migrate', options.path);
  }
}

function* migrateOnce(options: NodeStoreOptions): Generator<StoreProgress, void> {
  const mark = new HighWaterMarkFile(options.markPath ?? `${options.path}.mark`);
  let old: OpenStoreFile | undefined;
  const onStep = throttleProgress(options.onProgress);
  try {
    const isVerifiable = formatInHeader(options.path) >= MANIFEST_FORMAT_VERSION;
    if (isVerifiable) runBlocking(verifyClosedFile(options, mark), onStep);
    old = openOwnStoreFile(options, mark.walCheckpoint);
    old.database.pragma(`cache_size = -${CACHE_KIB}`);
    if (isVerifiable && (options.verifies ?? mark.needsVerification))
      runBlocking(verifyStore(old.database, options), onStep);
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
): Generator<StoreProgress, void> {
  const file = new ReplacementFile(options.path);
  const format = formatOf(old.database);
  const [reader, ownNames] =
    format >= MANIFEST_FORMAT_VERSION
      ? [new PartitionedReader(old.database), storeTableNames]
      : [new LegacyReader(old.database), ['meta', ...legacyTableNames(format)]];
  const newFormat = isSalvagedFormat(format) ? STORE_FORMAT_VERSION_MAX : STORE_FORMAT_VERSION;
  const { totalBytes } = reader;
  const expectedBytes = neededBytesByPath.get(options.path) ?? totalBytes;
  if (!hasFreeSpace(options.path, expectedBytes)) throw noSpaceError(options.path, expectedBytes);
  try {
    const { changes, writtenNumber } = recoverLog(options, old, mark);
    yield { migratedBytes: 0, totalBytes };
    new Checkpointer(old.database, mark).run();
    file.create({ ...old.meta, writtenNumber }, options.diskPagesMax?.(), newFormat);
    file.connection.pragma(`cache_size = -${CACHE_KIB}`);
    const sorter = new RecordSorter(file.connection);
    for (const steps of [
      file.write(sorter.sort(reader.records())),
      file.write(changes),
      file.addUserTables(old.database, ownNames),
    ]) {
      for (const _ of steps) {
        // Reading and writing each count as half of the work.
        const fraction = (Math.min(1, reader.readBytes / totalBytes) + sorter.outputFraction) / 2;
        yield { migratedBytes: 1 + Math.floor(fraction * (totalBytes - 2)), totalBytes };
      }
    }
    runBlocking(file.finish());
    // The old file stays locked while the other stores of the cluster are migrated.
    old.database.pragma('shrink_memory');
    yield { migratedBytes: totalBytes, totalBytes };
    old.database.close();
    file.publish();
    removeBlockFile(options.path);
  } catch (error) {
    if (!isDiskFull(writeReason(error, options.path))) throw error;
    const growth = reader.readBytes === 0 ? 1 : Math.min(2, file.size / reader.readBytes);
    const neededBytes = Math.max(totalBytes, growth * totalBytes, 1.1 * file.size);
    neededBytesByPath.set(options.path, neededBytes);
    throw noSpaceError(options.path, neededBytes, error);
  } finally {
    file.discard();
  }
  neededBytesByPath.delete(options.path);
}

/**
 * Checks the store for lost commits. Up to format 2, the WAL is a table of the old file, so its
 * changes are returned and must be written to the new one.
 */
function recoverLog(
  options: NodeStoreOptions,
  { database, meta }: OpenStoreFile,
  markFile: HighWaterMarkFile,
): { changes: TableChange[]; writtenNumber: number } {
  const mark = markFile.markOf(meta.incarnation);
  const log = new WriteAheadLog(options.path, meta.clusterId, meta.nodeId);
  const buffer = hasLegacyWal(database) ? new ObjectBuffer() : null;
  const onStep = throttleProgress(options.onProgress);
  const rows = runBlocking(readWal(database, log, meta, mark, options.bootId), onStep);
  const filter = new EpochFilter(meta.writtenNumber, mark ?? options.note);
  const { lastNumber, damagedCount } = runBlocking(
    replay(filter.apply(rows), meta.writtenNumber, buffer ?? { put() {} }),
    onStep,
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

/** Deletes the block file of a store that has been migrated, if it still exists. */
export function removeBlockFile(storePath: string): void {
  if (!fs.existsSync(storePath + blocksSuffix)) return;
  // The process that renamed the store file may have died before the new name was durable.
  syncDirectory(path.dirname(storePath));
  fs.rmSync(storePath + blocksSuffix);
}

export function hasFreeSpace(storePath: string, neededBytes: number): boolean {
  try {
    const { blocks, bavail, bsize } = fs.statfsSync(path.dirname(storePath));
    return blocks === 0 || bavail * bsize >= neededBytes;
  } catch {
    // Not every file system reports its size. A failed write then reveals a full disk.
    return true;
  }
}

export function noSpaceError(
  storePath: string,
  neededBytes: number,
  cause?: unknown,
): RingletError {
  return new RingletError(
    'RINGLET_DISK_FULL',
    `Cannot migrate ${quote(storePath)} to the current store format: the migration needs about ${Math.ceil(neededBytes / 2 ** 20)} MiB of free disk space`,
    {
      cause,
      definite: true,
      advice: "Free up space on that disk, then retry. The node's data is intact.",
    },
  );
}
