/**
 * A store session, which lasts from opening a store until closing it. This file checks the
 * previous session for data loss, marks the file as in use, and maintains the metadata row and the
 * high-water mark.
 *
 * Invariants:
 * 1. The mark is never ahead of the store, unless the store has lost commits and its node has not
 *    recorded that loss yet.
 * 2. The mark never has a different incarnation than the file, unless that incarnation was
 *    announced first.
 */
import { dirname } from 'node:path';
import { messageOf, quote, RingletError } from '../../../lib/core/errors.ts';
import {
  checkLossIsRecoverable,
  classifyFoundStore,
  evidenceOf,
  type FoundStore,
  type HighWaterMark,
  mayLackLastCommits,
  minHighWaterMark,
  mustRenewIncarnation,
  type OpenReport,
} from '../../../lib/core/store/opening.ts';
import { type DiskSteps, syncDirectorySteps } from '../wal/disk-steps.ts';
import { hasLogs, type WriteAheadLog } from '../wal/write-ahead-log.ts';
import type { HighWaterMarkFile } from './high-water-mark.ts';
import { type StoredReport, saveLossReport } from './loss-report.ts';
import type { NodeStoreOptions } from './node-store.ts';
import type { StoreDatabase } from './store-database.ts';
import { isOutOfSpace, isSyncFailure, tryWriteSteps } from './store-errors.ts';
import { MetaWriter, type StoreMeta } from './store-meta.ts';
import type { RecordTables } from './tables/record-tables.ts';

/**
 * Checks whether commits of the previous session were lost. Call this before anything is written.
 *
 * @throws {RingletError} RINGLET_STORE_ROLLED_BACK
 */
export function checkLastSession(
  options: NodeStoreOptions,
  meta: StoreMeta,
  mark: HighWaterMark | null,
  found: Pick<FoundStore, 'lastNumber' | 'damagedCount' | 'isCorrupt'>,
): OpenReport {
  const { path, bootId, isSuspect = false, note = null } = options;
  const { hasPeers = true, acceptsPowerLoss = false } = options;
  const store = {
    ...found,
    highWaterMark: mark,
    meta,
    bootId,
    isSuspect,
    note,
    hasLogs: hasLogs(path),
  };
  const report = classifyFoundStore(store);
  const isAccepted = hasPeers || (acceptsPowerLoss && mayLackLastCommits(meta, bootId));
  checkLossIsRecoverable(report, evidenceOf(store), isAccepted, quote(path));
  return report;
}

export class StoreSession {
  meta: StoreMeta;
  private readonly options: NodeStoreOptions;
  private readonly database: StoreDatabase;
  private readonly log: WriteAheadLog;
  private readonly markFile: HighWaterMarkFile;
  private readonly metaWriter: MetaWriter;
  /**
   * The incarnation that is stored in the file. It is the previous session's until this session can
   * write.
   */
  private incarnationInFile: number;
  /**
   * The lowest commit number that this session may write to the high-water mark. After a data loss
   * it is one ahead of the store, so that the loss stays detectable until the node has recorded it.
   */
  private leastMark = 0;
  /** True if a power loss may have discarded commits, as the previous session's durability permits. */
  private hasPermittedLoss = false;
  /** Saves the report of a loss. It is `null` if there is none, or once the report is durable. */
  private saveReport: (() => DiskSteps) | null = null;
  /** True if the file was created for this session, and is therefore already marked as in use. */
  private isNew = false;
  /** True once a write of this session has succeeded. */
  private hasWritten = false;

  constructor(
    options: NodeStoreOptions,
    database: StoreDatabase,
    log: WriteAheadLog,
    meta: StoreMeta,
    markFile: HighWaterMarkFile,
  ) {
    this.options = options;
    this.database = database;
    this.log = log;
    this.meta = meta;
    this.markFile = markFile;
    this.metaWriter = new MetaWriter(database.connection);
    this.incarnationInFile = meta.incarnation;
  }

  /** The high-water mark that the previous session left for the file's incarnation. */
  get mark(): HighWaterMark | null {
    return this.markFile.markOf(this.meta.incarnation);
  }

  /**
   * Starts the session in memory, with a new incarnation if commits may have been lost.
   *
   * @param report The result of checking the previous session.
   * @param isNew True if the file was just created.
   */
  begin(report: OpenReport, isNew: boolean, lastNumber: number): void {
    const { meta } = this;
    const { bootId, durability, createIncarnation, note = null } = this.options;
    this.isNew = isNew;
    this.hasPermittedLoss = report.durability !== undefined;
    const found = {
      highWaterMark: null,
      note,
      meta,
      lastNumber,
      hasLogs: hasLogs(this.options.path),
    };
    const witness = this.markFile.stored ?? (isNew ? note : evidenceOf(found));
    this.leastMark = minHighWaterMark(report, witness, lastNumber);
    const isRetired =
      !isNew &&
      (mustRenewIncarnation(report, meta, bootId) ||
        this.markFile.isRenewalPending(meta.incarnation));
    const incarnation = isRetired ? createIncarnation() : meta.incarnation;
    this.meta = { ...meta, incarnation, durability, isClean: false, bootId };
  }

  /** Makes the session save the report of a loss before it claims the file. */
  retainReport(stored: StoredReport, tables: RecordTables): void {
    this.saveReport = () => saveLossReport(this.database, tables, stored);
  }

  /** Makes the batches of a replay durable. It can be retried after a failure. */
  *endReplay(): DiskSteps {
    yield* this.commitMeta({});
    yield* this.syncMark(this.log.commitNumber);
  }

  /**
   * Marks the file as in use, which also proves that the disk accepts writes. It can be retried
   * after a failure.
   */
  *startWriting(): DiskSteps {
    const { isSuspect = false } = this.options;
    try {
      yield* this.log.begin(isSuspect);
      this.markFile.adoptFile(this.meta.writtenNumber);
      if (this.saveReport !== null) yield* this.saveReport();
      this.saveReport = null;
      yield* this.claimFile();
      // The checkpoint rewrites the pages that the previous session may have failed to write or
      // fsync.
      const { checkpointer, connection } = this.database;
      if (isSuspect) yield* checkpointer.runSteps();
      // On a full disk, the store can accept writes although its file cannot grow.
      else if (!this.isNew && !this.hasWritten)
        yield* tryWriteSteps(checkpointer.restartSteps(), connection.name);
      this.hasWritten = true;
    } catch (error) {
      // A failed fsync is normally fatal, because acknowledged data may be lost. A store that was
      // reopened after a disk error may retry until its first successful write. It has acknowledged
      // nothing before then. A background checkpoint cannot be retried, however.
      const isHarmless = isSuspect && !this.hasWritten && !this.database.checkpointer.isRunning;
      const hasSyncFailed =
        isSyncFailure(error) || (error instanceof Error && isSyncFailure(error.cause));
      if (!hasSyncFailed || !isHarmless) throw error;
      const problem = `Cannot fsync the store: ${messageOf(error)}`;
      const advice = 'Check that the disk has free space and no errors.';
      throw new RingletError('RINGLET_DISK_FULL', problem, { cause: error, advice });
    }
  }

  /**
   * Durably marks the file as in use. This is fsynced under every durability setting. Otherwise, a
   * truncated WAL would look like a clean shutdown.
   */
  private *claimFile(): DiskSteps {
    const { commitNumber } = this.log;
    // A new file is already marked as in use, so the first call needs no transaction. Later calls
    // do need one. They test whether a full disk has space again, and the tables may have changes
    // that are not durable by then.
    if (this.isNew && !this.hasWritten) {
      // The directory entries of the store's files must be durable before the high-water mark is.
      // Otherwise a power loss could leave only the mark, and the store would be reported as lost.
      yield* syncDirectorySteps(dirname(this.options.path));
      this.database.checkpointer.beginWal();
      yield* this.syncMark(commitNumber);
      return;
    }
    const { meta } = this;
    // Once the file has the current boot ID, the power loss no longer explains a mark that is ahead.
    const markNumber = this.hasPermittedLoss ? commitNumber : undefined;
    yield* this.markFile.announce(meta.incarnation, this.incarnationInFile, markNumber);
    if (this.hasWritten) yield* this.commitMeta({});
    else yield* this.database.firstTransaction(() => this.metaWriter.write(meta));
    this.incarnationInFile = meta.incarnation;
    yield* this.syncMark(commitNumber);
  }

  /**
   * Updates the metadata row in the caller's transaction. If that transaction fails, the caller
   * must restore {@link meta}.
   */
  writeMeta(change: Partial<StoreMeta>): void {
    const meta = { ...this.meta, ...change };
    this.metaWriter.write(meta);
    this.meta = meta;
  }

  /** Updates the metadata row atomically and durably. */
  private *commitMeta(change: Partial<StoreMeta>): DiskSteps {
    const meta = { ...this.meta, ...change };
    yield* this.database.syncedTransaction(() => this.metaWriter.write(meta));
    this.meta = meta;
  }

  *renewIncarnation(incarnation: number, commitNumber: number): DiskSteps {
    yield* this.markFile.announce(incarnation, this.meta.incarnation);
    yield* this.commitMeta({ incarnation });
    this.incarnationInFile = incarnation;
    // The high-water mark is fsynced, because a mark of the old incarnation would make the store
    // look rolled back after a power loss.
    yield* this.syncMark(commitNumber);
  }

  /**
   * Durably records that a power loss may drop replica writes that the node has already
   * acknowledged.
   */
  *allowLoss(): DiskSteps {
    yield* this.commitMeta({ durability: 'early' });
  }

  *end(commitNumber: number): DiskSteps {
    yield* this.commitMeta({ isClean: true });
    yield* this.syncMark(commitNumber);
  }

  private *syncMark(commitNumber: number): DiskSteps {
    this.markFile.write(this.markAt(commitNumber));
    yield* this.markFile.syncSteps();
  }

  /**
   * Advances the high-water mark without an fsync. On a full disk the mark stays behind, which is
   * safe.
   */
  writeMark(commitNumber: number): void {
    const { incarnation } = this.meta;
    // The high-water mark stays unchanged until the store file has the new incarnation. Until then,
    // the mark is the evidence that the old incarnation must not be used again.
    if (incarnation !== this.incarnationInFile || this.saveReport !== null) return;
    try {
      this.markFile.write({
        commitNumber: Math.max(commitNumber, this.leastMark),
        incarnation,
      });
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
    }
  }

  private markAt(commitNumber: number): HighWaterMark {
    return {
      commitNumber: Math.max(commitNumber, this.leastMark),
      incarnation: this.meta.incarnation,
    };
  }

  /** Records that the store file may be corrupt, so that the next open verifies it. */
  requestVerification(commitNumber: number): void {
    // A mark with an incarnation that the file does not have would make it look rolled back.
    if (this.meta.incarnation !== this.incarnationInFile) return;
    const mark = this.markAt(commitNumber);
    try {
      this.markFile.write(mark, true);
    } catch {
      // The error is ignored, because the caller is already reporting the failure. If it is not
      // recorded in the high-water mark file, the next session has to find it again.
    }
  }

  /** Call this before the store closes, in case another program has replaced the mark. */
  *restoreMark(): DiskSteps {
    try {
      yield* this.markFile.restore();
    } catch {
      // The next open reports a mark that is missing or unusable.
    }
  }

  close(): void {
    this.markFile.close();
  }
}
