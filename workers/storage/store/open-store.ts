/**
 * Opens a node's store and performs crash recovery. A store consists of a SQLite file with the
 * record tables, and two write-ahead log (WAL) files with the commits that have not been flushed yet.
 *
 * Recovery replays the WAL into a write buffer, and compares the result with the high-water mark to
 * detect lost commits. A corrupt store is salvaged. One that is missing or unrecognizable is replaced by
 * an empty one, provided that other nodes have the lost data. A log that is too large for the
 * buffer is flushed in batches (`batched-replay.ts`).
 */
import fs from 'node:fs';
import { quote, RingletError } from '../../../lib/core/errors.ts';
import { openMemoryStore } from '../../../lib/core/store/memory-store.ts';
import {
  checkLossIsRecoverable,
  classifyMissingStore,
  type HighWaterMark,
  knownDurableNumber,
  type OpenReport,
} from '../../../lib/core/store/opening.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import { virtualHost } from '../../system/virtual-host.ts';
import { type DiskSteps, runBlocking, throttleProgress } from '../wal/disk-steps.ts';
import { EpochFilter, replay } from '../wal/wal-replay.ts';
import { WriteAheadLog } from '../wal/write-ahead-log.ts';
import { BatchedReplay } from './batched-replay.ts';
import { BufferPolicy } from './buffer-policy.ts';
import { FailureDiagnosis } from './failure-diagnosis.ts';
import { HighWaterMarkFile } from './high-water-mark.ts';
import { migrateStore, removeObsoleteFiles } from './legacy/migration.ts';
import { withSavedLoss } from './loss-report.ts';
import type { NodeStore, NodeStoreOptions } from './node-store.ts';
import { resumeInstallation } from './salvage/installation.ts';
import { withSalvageReport } from './salvage/salvage-report.ts';
import { salvageStore } from './salvage/salvage-store.ts';
import { SqliteStore } from './sqlite-store.ts';
import type { WalCheckpoint } from './sqlite-wal.ts';
import { NO_BOOT } from './store-backup.ts';
import { StoreDatabase } from './store-database.ts';
import { CorruptFileError, openingError } from './store-errors.ts';
import {
  checkSqliteVersion,
  createStoreFile,
  hasCompanion,
  hasOlderFormat,
  type OpenStoreFile,
  openOwnStoreFile,
  setAside,
  sqliteVersion,
} from './store-file.ts';
import { formatOf, isSalvagedFormat, STORE_FORMAT_VERSION } from './store-format.ts';
import { checkLastSession, StoreSession } from './store-session.ts';
import { readTables } from './tables/read-tables.ts';
import { RecordTables } from './tables/record-tables.ts';
import { verifyClosedFile, verifyStore } from './verify-store.ts';

export type { NodeStore, NodeStoreOptions };

/** Runs {@link openStoreSteps}, and blocks the thread meanwhile. */
export function openNodeStore(options: NodeStoreOptions): NodeStore {
  return runBlocking(openStoreSteps(options), throttleProgress(options.onProgress));
}

/**
 * Opens or creates a node's store. A store in an older format is migrated first.
 *
 * @throws {RingletError} RINGLET_SQLITE_VERSION, RINGLET_DATADIR_FOREIGN, RINGLET_DATADIR_LOCKED,
 * RINGLET_FORMAT_NEWER, RINGLET_DISK_FULL (only if the store had to be created, migrated or salvaged),
 * RINGLET_STORE_FAILED, or RINGLET_OPTION_INVALID for an in-memory store whose file exists
 */
export function* openStoreSteps(options: NodeStoreOptions): DiskSteps<NodeStore> {
  if (virtualHost !== null) {
    const afterDelay = (action: () => void) => options.disk!.afterDelay(action);
    return withoutFiles(virtualHost.openStore({ ...options, afterDelay }));
  }
  if (options.durability === 'memory') {
    if (fs.existsSync(options.path)) {
      throw new RingletError(
        'RINGLET_OPTION_INVALID',
        `Cannot use durability 'memory', because it would ignore the existing data in ${quote(options.path)}`,
        { advice: 'Omit `durability` to open the existing data, or use another `dataDir`.' },
      );
    }
    const { image } = options;
    const status = (image?.incarnation ?? null) === null ? 'created' : 'recovered';
    const store = openMemoryStore({ incarnation: options.createIncarnation(), image });
    return withoutFiles(Object.assign(store, { openReport: { status, detail: '' } as const }));
  }
  checkSqliteVersion(sqliteVersion());
  const diagnosis = new FailureDiagnosis(options);
  let corruption: string | null = null;
  try {
    yield* resumeInstallation(options.path);
    while (corruption === null) {
      try {
        yield* migrateStore(options);
        return yield* openOnce(options, null);
      } catch (error) {
        corruption = yield* diagnosis.examine(error);
      }
    }
    if (!(yield* salvageStore(options, corruption))) return yield* openOnce(options, corruption);
    return yield* openOnce({ ...options, verifies: false }, null);
  } catch (error) {
    throw openingError(error, 'open', options.path);
  }
}

/**
 * Makes one attempt to open a store, and closes its files on failure.
 *
 * @param corruption A description of the file's confirmed corruption, or `null`.
 */
function* openOnce(options: NodeStoreOptions, corruption: string | null): DiskSteps<NodeStore> {
  const mark = new HighWaterMarkFile(options.markPath ?? `${options.path}.mark`);
  try {
    const found =
      corruption === null
        ? yield* openOrCreate(options, mark)
        : yield* replaceCorrupt(options, mark.stored, corruption);
    return yield* recoverStore(options, found, mark);
  } catch (error) {
    mark.close();
    throw error;
  }
}

/**
 * An open store file. `report` says why the file was just created, or is `null` if it already
 * existed.
 */
interface FoundFile {
  readonly file: OpenStoreFile;
  readonly report: OpenReport | null;
}

/**
 * Replays the WAL, checks the last session for data loss and starts a new session. Closes the file
 * on failure.
 */
function* recoverStore(
  options: NodeStoreOptions,
  { file, report }: FoundFile,
  mark: HighWaterMarkFile,
): DiskSteps<NodeStore> {
  const { database: connection, meta } = file;
  const log = new WriteAheadLog(
    options.path,
    options.clusterId,
    options.nodeId,
    options.fsyncScheduler,
    options.disk,
  );
  const reportProgress = throttleProgress(options.onProgress);
  let database: StoreDatabase | null = null;
  try {
    database = new StoreDatabase(connection, mark, options.disk);
    const session = new StoreSession(options, database, log, meta, mark);
    const tables = new RecordTables(connection);
    const policy = new BufferPolicy(database, options);
    const buffer = policy.createBuffer();
    const durableNumber = knownDurableNumber(meta, session.mark, options.bootId);
    const rows = yield* log.read(meta.writtenNumber, durableNumber);
    const batchBytes = policy.replayBytesMax;
    const isBatched = rows.bytes > batchBytes;
    // A large log is only checked at first, because a store that is rejected must stay unchanged.
    const target = isBatched ? { put() {} } : buffer;
    const filter = new EpochFilter(meta.writtenNumber, mark.stored ?? options.note);
    const { lastNumber, damagedCount } = yield* replay(
      filter.apply(rows),
      meta.writtenNumber,
      target,
    );
    if (report === null && (options.verifies ?? mark.needsVerification))
      yield* verifyStore(connection, options);
    // The high-water mark file records that an earlier session suspected corruption. If that file
    // is missing, as after `ringlet recover`, all rows are checked instead.
    if (report === null && mark.stored === null) for (const _ of readTables(tables)) yield;
    let openReport =
      report ?? checkLastSession(options, meta, session.mark, { lastNumber, damagedCount });
    if (isSalvagedFormat(formatOf(connection)))
      openReport = withSalvageReport(openReport, tables, lastNumber);
    removeObsoleteFiles(options.path);
    session.begin(openReport, report !== null, lastNumber);
    if (options.retainsReport !== undefined) {
      openReport = withSavedLoss(openReport, tables, lastNumber);
      // Salvage has saved its own report.
      if (openReport.status !== 'salvaged' && options.retainsReport(openReport))
        session.retainReport({ report: openReport, commitNumber: lastNumber }, tables);
    }
    log.commitNumber = log.syncedNumber = lastNumber;
    const parts = {
      database,
      session,
      log,
      tables,
      policy,
      buffer,
      replay: isBatched
        ? new BatchedReplay({ database, session, tables, rows, filter, lastNumber, batchBytes })
        : null,
      damagedCount,
      openReport,
      isRestored: meta.bootId === NO_BOOT,
      reportProgress,
    };
    const store = new SqliteStore(parts, options);
    yield* store.begin();
    return store;
  } catch (error) {
    log.close();
    if (database === null) connection.close();
    else yield* database.close();
    throw error;
  }
}

/** Opens the store file, or creates an empty one if it is missing. */
function* openOrCreate(
  options: NodeStoreOptions,
  markFile: HighWaterMarkFile,
): DiskSteps<FoundFile> {
  const { stored: mark, walCheckpoint } = markFile;
  if (fs.existsSync(options.path)) {
    yield* verifyClosedFile(options, markFile);
    return { file: openOwnFile(options, walCheckpoint), report: null };
  }
  const hasLeftoverFiles = hasCompanion(options.path);
  const { note = null } = options;
  const report = classifyMissingStore(mark, hasLeftoverFiles, note);
  checkLossIsRecoverable(report, mark ?? note, options.hasPeers ?? true, quote(options.path));
  if (hasLeftoverFiles) yield* setAside(options.path);
  return { file: yield* createOwnFile(options), report };
}

/**
 * Quarantines a file that cannot be salvaged, and creates an empty one. Throws instead if no other node
 * has the lost data.
 *
 * @param problem A description of the corruption.
 */
function* replaceCorrupt(
  options: NodeStoreOptions,
  mark: HighWaterMark | null,
  problem: string,
): DiskSteps<FoundFile> {
  const found: OpenReport = { status: 'quarantined', detail: problem };
  checkLossIsRecoverable(
    found,
    mark ?? options.note ?? null,
    options.hasPeers ?? true,
    quote(options.path),
  );
  const detail = `${problem}; the file was renamed to ${quote(yield* setAside(options.path))}`;
  return { file: yield* createOwnFile(options), report: { status: 'quarantined', detail } };
}

function* createOwnFile(options: NodeStoreOptions): DiskSteps<OpenStoreFile> {
  yield* createStoreFile(options.path, {
    clusterId: options.clusterId,
    nodeId: options.nodeId,
    incarnation: options.createIncarnation(),
    durability: options.durability,
    // The new file is marked as not cleanly closed from the start, because its first session is
    // about to use it.
    isClean: false,
    bootId: options.bootId,
    writtenNumber: 0,
  });
  return openOwnFile(options, null);
}

function openOwnFile(options: NodeStoreOptions, checkpoint: WalCheckpoint | null): OpenStoreFile {
  const file = openOwnStoreFile(options, checkpoint);
  if (formatOf(file.database) >= STORE_FORMAT_VERSION) return file;
  file.database.close();
  // The file is not quarantined if only a transient error has prevented its migration.
  if (hasOlderFormat(options.path)) throw new Error('the file has not been migrated');
  throw new CorruptFileError("SQLite's write-ahead log has an older format than the file");
}

function withoutFiles(store: PartitionStore & Pick<NodeStore, 'openReport'>): NodeStore {
  // biome-ignore lint/correctness/useYield: such a store has no disk to wait for.
  function* discardSteps(): DiskSteps {
    store.discard();
  }
  const memoryUse = { writeBufferBytes: 0, pageCacheBytes: 0 };
  return Object.assign(store, { memoryUse, backUp: () => null, discardSteps });
}
