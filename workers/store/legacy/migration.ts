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
 * 4. An interrupted migration continues only if the old store is unchanged, because the earlier release
 *    may have used it in the meantime.
 */
import fs from 'node:fs';
import path from 'node:path';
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
import { resumeInstallation } from '../salvage/installation.ts';
import { isDiskFull, isFileLimit, openingError, writeReason } from '../store-errors.ts';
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
} from '../store-format.ts';
import { checkLastSession } from '../store-session.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { verifyClosedFile, verifyStore } from '../verify-store.ts';
import { MigrationCopy } from './migration-copy.ts';
import { CACHE_KIB, MigrationFile } from './migration-file.ts';
import { hasFreeSpace, keptBytesOf, noSpaceError } from './migration-space.ts';
import { MigrationStateFile, removeMigrationFiles, stampOf } from './migration-state.ts';

/**
 * The space that stores turned out to need when their migration filled the disk, by path. A retry
 * waits for that much, instead of filling the disk again while other nodes are using it.
 */
const neededBytesByPath = new Map<string, number>();

export function forgetFailedMigrations(): void {
  neededBytesByPath.clear();
}

/**
 * Migrates a store in short steps, unless it is missing or has the current format. Ending the
 * generator early suspends the migration. When the progress reaches `totalBytes`, the new file is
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
        if (corruption === null) continue;
        removeMigrationFiles(options.path);
        return corruption;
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
  const copy = new MigrationCopy(old.database);
  const { totalBytes } = copy.reader;
  const expectedBytes = neededBytesByPath.get(options.path) ?? totalBytes;
  if (!hasFreeSpace(options.path, expectedBytes - keptBytesOf(options.path))) {
    removeMigrationFiles(options.path);
    throw noSpaceError(options.path, expectedBytes);
  }
  let file: MigrationFile | undefined;
  try {
    const log = recoverLog(options, old, mark);
    const source = identifySource(old, mark);
    file = new MigrationFile(options.path, new MigrationStateFile(options.path, source));
    if (!file.isFinished) yield* writeFile(options, old, log, file, copy);
    // The old file stays locked while the other stores of the cluster are migrated.
    old.database.pragma('shrink_memory');
    yield { migratedBytes: totalBytes, totalBytes };
    old.database.close();
    file.publish();
    removeObsoleteFiles(options.path);
  } catch (error) {
    if (!isDiskFull(writeReason(error, options.path))) throw error;
    const [size, { readBytes }] = [keptBytesOf(options.path), copy.reader.position];
    file?.discard();
    const growth = readBytes === 0 ? 1 : Math.min(2, size / readBytes);
    const neededBytes = Math.max(totalBytes, growth * totalBytes, 1.1 * size);
    neededBytesByPath.set(options.path, neededBytes);
    throw noSpaceError(options.path, neededBytes, error);
  } finally {
    file?.close();
  }
  neededBytesByPath.delete(options.path);
}

/**
 * Checkpoints the old store, and returns a string that changes whenever it is modified. The mark reveals
 * every session of an earlier release, and the file times reveal restores and edits by other tools.
 */
function identifySource({ database, meta }: OpenStoreFile, mark: HighWaterMarkFile): string {
  const checkpointer = new Checkpointer(database, mark);
  if (checkpointer.hasUncopiedPages) {
    checkpointer.run();
    // After a crash, SQLite would copy the same pages again, which changes the modification time.
    database.pragma('wal_checkpoint(TRUNCATE)');
    runBlocking(checkpointer.syncWal());
  }
  const stamps = [database.name, database.name + blocksSuffix].map(stampOf);
  return [...Object.values(meta), mark.writeCount, ...stamps].join(' ');
}

/** Continues the file of an interrupted attempt. If there is none or it is unusable, writes a new one. */
function* writeFile(
  options: NodeStoreOptions,
  { database, meta }: OpenStoreFile,
  { changes, writtenNumber }: RecoveredLog,
  file: MigrationFile,
  copy: MigrationCopy,
): Generator<StoreProgress, void> {
  const { totalBytes } = copy.reader;
  function* run(isResumed: boolean): Generator<StoreProgress, void> {
    const pageCountMax = options.diskPagesMax?.();
    for (const fraction of copy.run(file, changes, { isResumed, pageCountMax }))
      yield { migratedBytes: 1 + Math.floor(fraction * (totalBytes - 2)), totalBytes };
  }
  try {
    if (file.stateFile.state !== null) return yield* run(true);
  } catch (error) {
    if (copy.hasSourceFailed || isFileLimit(error) || isDiskFull(writeReason(error, options.path)))
      throw error;
    file.close();
  }
  yield { migratedBytes: 0, totalBytes };
  const isSalvaged = isSalvagedFormat(formatOf(database));
  file.create(
    { ...meta, writtenNumber },
    isSalvaged ? STORE_FORMAT_VERSION_MAX : STORE_FORMAT_VERSION,
  );
  yield* run(false);
}

interface RecoveredLog {
  readonly changes: readonly TableChange[];
  readonly writtenNumber: number;
}

/**
 * Checks the store for lost commits. Up to format 2, the WAL is a table of the old file, so its
 * changes are returned and must be written to the new one.
 */
function recoverLog(
  options: NodeStoreOptions,
  { database, meta }: OpenStoreFile,
  markFile: HighWaterMarkFile,
): RecoveredLog {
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

/** Deletes the block file and the migration files of a store that has the current format. */
export function removeObsoleteFiles(storePath: string): void {
  removeMigrationFiles(storePath);
  if (!fs.existsSync(storePath + blocksSuffix)) return;
  // The process that renamed the store file may have died before the new name was durable.
  syncDirectory(path.dirname(storePath));
  fs.rmSync(storePath + blocksSuffix);
}
