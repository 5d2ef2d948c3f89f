/**
 * The journal of a store: two log files beside its SQLite file, and their syncs. Commits go to one of
 * them until the other is free again.
 *
 * Invariants:
 * 1. A commit is one row of the current file. Rows have successive numbers.
 * 2. A file is begun anew only when all its rows are in the ordered tables, and durable there.
 * 3. Rows that a session does not accept when it begins are cut off before it writes any.
 * 4. Rows that a follower has yet to read stay, up to {@link RETAINED_BYTES_MAX} in the current file.
 * 5. A log has one sync at a time. A commit counts as synced only by a sync that began after it.
 * 6. Each sync that was asked for begins once, and ends once. One that failed is never tried again:
 *    the system may have dropped what it could not write.
 */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import { messageOf } from '../../lib/core/errors.ts';
import { performance } from '../system/host-time.ts';
import { OpenFiles } from '../system/lost-files.ts';
import { contentSuffixes, logSuffixes } from './file-names.ts';
import { FsyncScheduler } from './fsync-scheduler.ts';
import { copyRows, LogFile, type LogRecord, ROW_HEAD_BYTES, readRecords } from './log-file.ts';
import { NO_RETENTION, readRetention, type WalRetention } from './replication-slots.ts';
import { type FsyncListener, WalSyncer } from './wal-syncer.ts';

/** Room that a session must find on the disk before it takes writes. */
const RESERVED_BYTES = 64 * 1024;

/** Between two looks whether the files still have their names. A look takes longer than a commit. */
const FILE_CHECK_INTERVAL_MS = 100;

/** How long a file may get that is kept for a backup or a follower. A cluster that opens the copy has all of it in memory. */
const RETAINED_BYTES_MAX = 256 * 1024 * 1024;

/** A commit, as it is read from a journal. */
export interface WalRow {
  readonly commitNumber: number;
  readonly bytes: number;
  /** `null` if the row is damaged. */
  readonly records: readonly LogRecord[] | null;
}

/** The number that begins all checksums of a store's log files. */
export function seedOf(clusterId: string, nodeId: string): number {
  return crc32(JSON.stringify([clusterId, nodeId]));
}

export class WriteAheadLog implements FsyncListener {
  /** The last commit. */
  commitNumber = 0;
  /** The last commit that is synced. */
  syncedNumber = 0;
  /** The last commit that a sync was asked for. */
  private requestedNumber = 0;
  /** While true, no file is begun anew. Becomes false if the files grow beyond {@link retainedBytesMax}. */
  isHeldForBackup = false;
  /** How long a file may get that is kept. */
  retainedBytesMax = RETAINED_BYTES_MAX;
  /** The store's high-water mark, beside which followers leave their notes; `null`: none counts. */
  markPath: string | null = null;
  private readonly storePath: string;
  private readonly nodeId: string;
  private readonly files: readonly [LogFile, LogFile];
  private current: LogFile;
  private readonly syncer: WalSyncer;
  /** All files of the store, as they were when they were last noted. */
  private openFiles: OpenFiles | null = null;
  private nextFileCheckMs = 0;

  /** Told how syncs end. */
  listener: FsyncListener = { onSynced: () => {}, onFailed: () => {} };

  /** Opens no file yet: {@link begin} does. */
  constructor(
    storePath: string,
    clusterId: string,
    nodeId: string,
    fsyncScheduler: FsyncScheduler = new FsyncScheduler(),
  ) {
    this.storePath = storePath;
    this.nodeId = nodeId;
    const seed = seedOf(clusterId, nodeId);
    const [first, second] = logSuffixes.map((suffix) => new LogFile(storePath + suffix, seed));
    this.files = [first!, second!];
    this.current = this.files[0];
    this.syncer = new WalSyncer(fsyncScheduler, this);
  }

  /** Called when a sync has ended. */
  onSynced(commitNumber: number): void {
    try {
      // Programs that delete a folder delete this file too. The others are looked at less often.
      if (this.current.isUnlinked) this.checkFiles();
      this.checkFilesPeriodically();
    } catch (error) {
      this.listener.onFailed(error);
      return;
    }
    this.syncedNumber = Math.max(this.syncedNumber, commitNumber);
    this.listener.onSynced(commitNumber);
  }

  /** Called when a sync has failed. */
  onFailed(error: unknown): void {
    this.listener.onFailed(syncFailure(error));
  }

  /**
   * The rows after `after`, in order. After a loss of power there may be rows behind one that is
   * missing, because the system writes in any order. If the missing one was never synced, it is the
   * end.
   *
   * @param syncedNumber The last commit that is known to have been synced. More may be known from the
   * rows themselves.
   */
  *read(after: number, syncedNumber: number): Generator<WalRow> {
    const contents = this.files
      .map((file) => ({ file, ...file.read() }))
      .filter(({ rows }) => rows.length > 0)
      .sort((one, other) => one.rows[0]!.commitNumber - other.rows[0]!.commitNumber);
    const allRows = contents.flatMap(({ rows }) => rows);
    const neededNumber = allRows.reduce(
      (max, row) => Math.max(max, row.syncedNumber),
      syncedNumber,
    );
    let lastNumber = after;
    for (const { file, bytes, rows } of contents) {
      // The first row has no records.
      for (const row of rows.slice(1)) {
        if (row.commitNumber > lastNumber + 1 && lastNumber >= neededNumber) return;
        // Rows up to `after` stay too: the tables have their records, but perhaps not durably yet.
        file.continueAfter(row);
        this.current = file;
        if (row.commitNumber <= lastNumber) continue;
        lastNumber = row.commitNumber;
        const records = readRecords(bytes.subarray(row.start + ROW_HEAD_BYTES, row.end));
        yield { commitNumber: row.commitNumber, bytes: row.end - row.start, records };
      }
    }
  }

  /**
   * Prepares the files for writing. May be called again if it has failed. The names of new files are
   * durable with the next transaction that is synced, because SQLite then syncs the folder.
   *
   * @param isSuspect The system may have dropped what it could not write.
   */
  begin(isSuspect: boolean): void {
    const kept = this.files.filter((file) => file.open());
    if (isSuspect) for (const file of kept) file.rewrite();
    // Records that are served must be durable, also if there is no room for more.
    for (const file of kept) fs.fdatasyncSync(file.descriptor);
    this.syncedNumber = this.commitNumber;
    if (this.current.end === 0) this.resetFile(this.current);
    this.current.reserve(RESERVED_BYTES);
    this.trackFiles();
  }

  /** Has {@link checkFiles} look at all files that the store has now. @throws as that */
  trackFiles(): void {
    this.checkFiles();
    this.openFiles = new OpenFiles(contentSuffixes.map((suffix) => this.storePath + suffix));
  }

  /** Where the next row begins in its file. */
  get end(): number {
    return this.current.end;
  }

  /** Makes a commit of a row that is complete but for its head. */
  append(row: Uint8Array): void {
    this.current.append(row, {
      commitNumber: this.commitNumber + 1,
      syncedNumber: this.syncedNumber,
    });
    this.commitNumber++;
  }

  /** Has the last commit synced, and all before it. */
  requestFsync(): void {
    const isCovered = Math.max(this.requestedNumber, this.syncedNumber) >= this.commitNumber;
    if (isCovered) return;
    this.requestedNumber = this.commitNumber;
    this.syncer.request(this.current.descriptor, this.commitNumber);
  }

  /** Syncs all commits, and waits for it. */
  sync(): void {
    try {
      for (const file of this.files) fs.fdatasyncSync(file.descriptor);
    } catch (error) {
      throw syncFailure(error);
    }
    this.syncedNumber = this.commitNumber;
  }

  /** {@link checkFiles}, if that was not done lately. */
  checkFilesPeriodically(): void {
    const nowMs = performance.now();
    if (nowMs < this.nextFileCheckMs) return;
    this.nextFileCheckMs = nowMs + FILE_CHECK_INTERVAL_MS;
    this.checkFiles();
  }

  /** @throws {Error} if a file of the store was deleted or replaced */
  checkFiles(): void {
    this.openFiles?.check();
  }

  /**
   * Goes on in the other file, unless that has rows that are still needed.
   *
   * @param checkpointedNumber The last commit that is durable in the ordered tables.
   */
  rotate(checkpointedNumber: number): void {
    const other = this.files[this.current === this.files[0] ? 1 : 0];
    if (this.current.end > this.retainedBytesMax) this.isHeldForBackup = false;
    if (this.isHeldForBackup || other.lastNumber > checkpointedNumber) return;
    if (other.lastNumber > this.followedNumber()) return;
    this.resetFile(other);
    this.current = other;
  }

  /** Leaves a file that the last session has kept for a follower. Otherwise it would grow with each session. */
  rotateRetainedFile(checkpointedNumber: number): void {
    const isCheckpointed =
      checkpointedNumber === this.commitNumber && this.current.end > ROW_HEAD_BYTES;
    if (isCheckpointed) this.rotate(checkpointedNumber);
  }

  /** The last commit that all followers have. One whose next rows are gone already does not count. */
  private followedNumber(): number {
    const { commitNumbers, isCopying } = this.retention(this.current.end);
    const begun = this.files.filter(({ end }) => end > 0);
    const firstNumber = Math.min(...begun.map((file) => file.firstNumber));
    if (isCopying) return firstNumber;
    return Math.min(...commitNumbers.filter((number) => number >= firstNumber));
  }

  /** True while a follower copies the store's file. @param retainedBytes What the store cannot free meanwhile. */
  isFileCopied(retainedBytes: number): boolean {
    return this.retention(retainedBytes).isCopying;
  }

  private retention(retainedBytes: number): WalRetention {
    if (this.markPath === null || retainedBytes > this.retainedBytesMax) return NO_RETENTION;
    return readRetention(this.markPath, this.nodeId, retainedBytes);
  }

  private resetFile(file: LogFile): void {
    file.reset({ commitNumber: this.commitNumber, syncedNumber: this.syncedNumber });
  }

  /**
   * Copies all rows up to a commit beside the copy of a store. {@link isHeldForBackup} must be true.
   *
   * @param check Called between two slices. May throw.
   */
  async copyTo(storePath: string, lastNumber: number, check: () => void): Promise<void> {
    for (const [index, file] of this.files.entries()) {
      await copyRows(file, storePath + logSuffixes[index]!, lastNumber, check);
    }
    check();
  }

  set bytesMax(bytesMax: number) {
    for (const file of this.files) file.bytesMax = bytesMax;
  }

  close(): void {
    this.syncer.close(() => {
      for (const file of this.files) file.close();
    });
  }

  /** Deletes the files, of which the store needs nothing any more, unless a follower does. */
  remove(): void {
    const followedNumber = this.followedNumber();
    for (const file of this.files) {
      if (file.lastNumber > followedNumber) continue;
      try {
        fs.rmSync(file.path, { force: true });
      } catch {
        // The tables have all of its commits, so the next session reuses the file.
      }
    }
  }
}

/**
 * Wraps the error of a failed fsync without its code. An fsync that fails with ENOSPC must not be retried
 * like a write to a full disk, because the kernel may have discarded the data.
 */
export function syncFailure(error: unknown): Error {
  return new Error(messageOf(error), { cause: error });
}
