/**
 * A session: the time from the opening of a store to its end. Judges the last one, claims the file,
 * and keeps what the file and its high-water mark say about the present one.
 *
 * Invariant: the mark is never ahead of the store, unless that lacks commits and its node has not
 * noted it yet. It is never of an incarnation that the file does not have, unless it was announced.
 */
import { dirname } from 'node:path';
import { messageOf, quote, RingletError } from '../../lib/core/errors.ts';
import {
  checkLossIsRecoverable,
  classifyFoundStore,
  type FoundStore,
  type HighWaterMark,
  isBehindRecordedState,
  mayLackLastCommits,
  minHighWaterMark,
  mustRenewIncarnation,
  type OpenReport,
} from '../../lib/core/store/opening.ts';
import { syncDirectory } from '../system/sync-files.ts';
import { FrozenBuffer } from '../wal/frozen-buffer.ts';
import { hasLegacyWal } from '../wal/wal-replay.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import { WriteBuffer } from '../wal/write-buffer.ts';
import type { HighWaterMarkFile } from './high-water-mark.ts';
import type { NodeStoreOptions } from './node-store.ts';
import type { StoreDatabase } from './store-database.ts';
import { isOutOfSpace, isSyncFailure } from './store-errors.ts';
import { fileStateOf, MetaWriter, type StoreMeta } from './store-file.ts';
import { migrate } from './store-format.ts';

export class StoreSession {
  meta: StoreMeta;
  private readonly options: NodeStoreOptions;
  private readonly database: StoreDatabase;
  private readonly log: WriteAheadLog;
  private readonly markFile: HighWaterMarkFile;
  private readonly metaWriter: MetaWriter;
  /** The incarnation of the last session until this one can write. */
  private incarnationInFile: number;
  /** See {@link minHighWaterMark}. */
  private leastMark = 0;
  /** The file was created for this session, and says from the start that it is in use. */
  private isNew = false;
  /** The disk has taken a write of this session. */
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

  /** The mark that belongs to the file, as the last session left it. */
  get mark(): HighWaterMark | null {
    return this.markFile.markOf(this.meta.incarnation);
  }

  /**
   * Judges the last session. Call this before anything is written.
   *
   * @throws {RingletError} RINGLET_STORE_ROLLED_BACK
   */
  checkLastSession(found: Pick<FoundStore, 'lastNumber' | 'damagedCount'>): OpenReport {
    const { path, bootId, isSuspect = false, note = null } = this.options;
    const { hasPeers = true, acceptsPowerLoss = false } = this.options;
    const { meta, mark } = this;
    const store = { ...found, highWaterMark: mark, meta, bootId, isSuspect, note };
    const report = classifyFoundStore(store);
    const isAccepted = hasPeers || (acceptsPowerLoss && mayLackLastCommits(meta, bootId));
    checkLossIsRecoverable(
      report,
      isBehindRecordedState(store) ? note : mark,
      isAccepted,
      quote(path),
    );
    return report;
  }

  /**
   * @param report On the last session.
   * @param isNew The file was just created.
   */
  begin(report: OpenReport, isNew: boolean, lastNumber: number): void {
    const { meta } = this;
    const { bootId, durability, createIncarnation, note = null } = this.options;
    this.isNew = isNew;
    const witness = this.markFile.stored ?? (isNew ? note : null);
    this.leastMark = minHighWaterMark(report, witness, lastNumber);
    const isRetired =
      !isNew &&
      (mustRenewIncarnation(report, meta, bootId) ||
        this.markFile.isRenewalPending(meta.incarnation));
    const incarnation = isRetired ? createIncarnation() : meta.incarnation;
    this.meta = { ...meta, incarnation, durability, isClean: false, bootId };
  }

  /**
   * Marks the file as in use, in the present format, and proves that the disk takes writes. May be
   * called again if it has failed.
   *
   * @param buffer What the journal holds.
   * @returns the buffer that goes on
   */
  startWriting(buffer: WriteBuffer): WriteBuffer {
    const { isSuspect = false } = this.options;
    try {
      this.log.begin(isSuspect);
      const left = this.claimFile(buffer);
      // Records that the last session could not write or sync are written anew.
      if (isSuspect) this.database.checkpoint(0);
      this.hasWritten = true;
      return left;
    } catch (error) {
      // A suspect store that has promised nothing yet has nothing to lose: it tries again.
      const isHarmless = isSuspect && !this.hasWritten;
      const hasSyncFailed =
        isSyncFailure(error) || (error instanceof Error && isSyncFailure(error.cause));
      if (!hasSyncFailed || !isHarmless) throw error;
      const problem = `Cannot fsync the store: ${messageOf(error)}`;
      const advice = 'Check that the disk has free space and no errors.';
      throw new RingletError('RINGLET_DISK_FULL', problem, { cause: error, advice });
    }
  }

  /**
   * The claim is durable whatever the durability: were it lost, a lost end of the journal would look
   * like a clean close. The records of an old journal go to the tables, because its table goes.
   */
  private claimFile(buffer: WriteBuffer): WriteBuffer {
    const { connection } = this.database;
    const { commitNumber } = this.log;
    // A later claim probes a disk that was full. By then the tables may have changes that are not durable.
    if (this.isNew && !this.hasWritten) {
      // The names of all files must be durable before the mark, which would tell of a lost store.
      syncDirectory(dirname(this.options.path));
      this.database.beginLog();
      this.syncMark(commitNumber);
      return buffer;
    }
    const isOld = hasLegacyWal(connection);
    const walRecords = isOld ? new FrozenBuffer(buffer, 0).all() : [];
    const meta = isOld ? { ...this.meta, writtenNumber: commitNumber } : this.meta;
    this.markFile.announce(meta.incarnation, this.incarnationInFile);
    this.database.syncedTransaction(() => {
      migrate(connection, walRecords);
      this.metaWriter.write(meta);
    });
    this.meta = meta;
    this.incarnationInFile = meta.incarnation;
    this.syncMark(commitNumber);
    return isOld ? new WriteBuffer() : buffer;
  }

  /** Call this in a transaction. If that fails, {@link meta} has to be set back. */
  writeMeta(change: Partial<StoreMeta>): void {
    const meta = { ...this.meta, ...change };
    this.metaWriter.write(meta);
    this.meta = meta;
  }

  /** Changes the file's row durably, or changes nothing. */
  private commitMeta(change: Partial<StoreMeta>): void {
    const meta = { ...this.meta, ...change };
    this.database.syncedTransaction(() => this.metaWriter.write(meta));
    this.meta = meta;
  }

  renewIncarnation(incarnation: number, commitNumber: number): void {
    this.markFile.announce(incarnation, this.meta.incarnation);
    this.commitMeta({ incarnation });
    // A mark of the incarnation before would accuse the store after a power loss.
    this.syncMark(commitNumber);
  }

  /** Notes that a loss of power may take copies that others have been told of. */
  allowLoss(): void {
    this.commitMeta({ durability: 'early' });
  }

  end(commitNumber: number): void {
    this.commitMeta({ isClean: true });
    this.syncMark(commitNumber);
  }

  private syncMark(commitNumber: number): void {
    this.markFile.write(this.markAt(commitNumber));
    this.markFile.sync();
  }

  /** Where there is no space the mark stays behind, as it may. */
  writeMark(commitNumber: number): void {
    const { incarnation } = this.meta;
    // A new incarnation that is not in the file yet: the mark must go on telling that the old one
    // is retired.
    if (incarnation !== this.incarnationInFile) return;
    try {
      this.markFile.write({ commitNumber: Math.max(commitNumber, this.leastMark), incarnation });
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

  /** Call this after the last change of a damaged file. The next opening sets it aside. */
  markFileCorrupt(commitNumber: number): void {
    const mark = this.markAt(commitNumber);
    try {
      this.markFile.write(mark, fileStateOf(this.options.path));
    } catch {
      // The caller is reporting the corruption. Without the mark, the next session has to find it again.
    }
  }

  close(): void {
    this.markFile.close();
  }
}
