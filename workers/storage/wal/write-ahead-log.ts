/**
 * The write-ahead log (WAL) of a store, which makes commits durable before their records are
 * flushed to the tables. It is separate from SQLite's own WAL (the `-wal` file),
 * which protects only SQLite's tables.
 *
 * All writes of a node's turn form one commit (group commit), which is appended as one checksummed
 * row (`log-file.ts`). The commit is durable once an fsync covers it, and one fsync can cover many
 * commits (`wal-syncer.ts`, `fsync-scheduler.ts`). The records also stay in the write buffer, so
 * the store reads its WAL only when it opens. Crash recovery then replays the rows after the last
 * flushed commit (`wal-replay.ts`).
 *
 * The WAL alternates between two files next to the SQLite file, `-log0` and `-log1`. When the write
 * buffer is full, the WAL rotates to the other file and overwrites it. Rotation is postponed while
 * the store, a backup or a follower's replication slot (`replication-slots.ts`) still needs the
 * rows in that file. A clean shutdown flushes everything and deletes the files that no follower
 * needs, whereas a quick close only fsyncs them. An idle store truncates its files under the same
 * conditions as for a rotation.
 *
 * Invariants:
 * 1. A commit is one row of the current file, and rows have consecutive numbers.
 * 2. A file is reused only when all of its rows have been flushed and checkpointed.
 * 3. Any rows that recovery does not accept are truncated before the first new row is written.
 * 4. Rows that a backup or follower still needs are retained only until the current file exceeds
 *    {@link RETAINED_BYTES_MAX}. A follower's rows are also released if its slot is a day old or
 *    the disk is nearly full. The backup then fails, and the follower copies the store again.
 */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import { messageOf } from '../../../lib/core/errors.ts';
import { performance } from '../../system/host-time.ts';
import { OpenFiles } from '../../system/lost-files.ts';
import { Disk } from './disk.ts';
import { type DiskSteps, syncSteps } from './disk-steps.ts';
import { contentSuffixes, logSuffixes } from './file-names.ts';
import { FsyncScheduler } from './fsync-scheduler.ts';
import { copyRows, LogFile, ROW_HEAD_BYTES } from './log-file.ts';
import { type LogContent, scanLog } from './log-scanner.ts';
import { LoggedRows } from './logged-rows.ts';
import { NO_RETENTION, readRetention, type WalRetention } from './replication-slots.ts';
import { type FsyncListener, WalSyncer } from './wal-syncer.ts';

/** The disk space that must be preallocated in the WAL before a store accepts writes. */
const RESERVED_BYTES = 64 * 1024;

/**
 * The minimum interval between checks that the store's files still exist. A check takes longer than
 * a commit.
 */
const FILE_CHECK_INTERVAL_MS = 100;

/** The size up to which a WAL file may grow for a backup or a follower. */
const RETAINED_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Returns the checksum seed of a store's WAL files, which makes the rows of any other store
 * invalid.
 */
export function seedOf(clusterId: string, nodeId: string): number {
  return crc32(JSON.stringify([clusterId, nodeId]));
}

/** Returns true if both WAL files exist, as they do from the start of a session until its final flush. */
export function hasLogs(storePath: string): boolean {
  return logSuffixes.every((suffix) => fs.existsSync(storePath + suffix));
}

export class WriteAheadLog implements FsyncListener {
  /** The number of the last commit. */
  commitNumber = 0;
  /** The number of the last commit that has been fsynced. */
  syncedNumber = 0;
  /** The number of the last commit for which an fsync has been requested. */
  private requestedNumber = 0;
  /**
   * True while a backup prevents rotation. It resets itself if the current file exceeds
   * {@link retainedBytesMax}.
   */
  isHeldForBackup = false;
  /** The size up to which a WAL file may grow for a backup or a follower. */
  retainedBytesMax = RETAINED_BYTES_MAX;
  /**
   * The path of the store's high-water mark, whose directory holds the replication slots, or `null`
   * to ignore slots.
   */
  markPath: string | null = null;
  private readonly storePath: string;
  private readonly nodeId: string;
  private readonly seed: number;
  private readonly files: readonly [LogFile, LogFile];
  private current: LogFile;
  private readonly syncer: WalSyncer;
  /** The identities of the store's files at the last call of {@link trackFiles}. */
  private openFiles: OpenFiles | null = null;
  private nextFileCheckMs = 0;
  /** The commit number in the last header for which an fsync was requested. */
  private syncedHeaderNumber: number | null = null;

  /** The listener that is notified when an fsync completes or fails. */
  listener: FsyncListener = { onSynced: () => {}, onFailed: () => {} };

  /** Does not open the WAL files. {@link begin} opens them. */
  constructor(
    storePath: string,
    clusterId: string,
    nodeId: string,
    fsyncScheduler: FsyncScheduler = new FsyncScheduler(),
    disk: Disk = new Disk(),
  ) {
    this.storePath = storePath;
    this.nodeId = nodeId;
    this.seed = seedOf(clusterId, nodeId);
    const [first, second] = logSuffixes.map((suffix) => new LogFile(storePath + suffix, this.seed));
    this.files = [first!, second!];
    this.current = this.files[0];
    this.syncer = new WalSyncer(fsyncScheduler, disk, this);
  }

  /** Handles a completed fsync, and checks that the synced files have not been deleted. */
  onSynced(commitNumber: number): void {
    try {
      // The current WAL file is checked after every fsync, which detects a deleted directory. The
      // other files are checked less often.
      if (this.current.isUnlinked) this.checkFiles();
      this.checkFilesPeriodically();
    } catch (error) {
      this.listener.onFailed(error);
      return;
    }
    this.syncedNumber = Math.max(this.syncedNumber, commitNumber);
    this.listener.onSynced(commitNumber);
  }

  /** Passes a failed fsync on to the listener. */
  onFailed(error: unknown): void {
    this.listener.onFailed(syncFailure(error));
  }

  /**
   * Returns the commits after number `after` in order, and positions the WAL behind
   * them. A power loss can leave rows after a gap, because the kernel writes in any order. If the
   * missing row was never fsynced, the WAL ends at the gap.
   *
   * @param syncedNumber The last commit that is known to have been fsynced. The rows' headers may
   * show a later one.
   */
  *read(after: number, syncedNumber: number): DiskSteps<LoggedRows> {
    const contents: (LogContent & { readonly file: LogFile })[] = [];
    for (const file of this.files) {
      const content = yield* scanLog(file.path, this.seed, after);
      if (content.segments.length > 0) contents.push({ ...content, file });
    }
    const startOf = ({ segments }: LogContent) => segments[0]!.first.commitNumber;
    contents.sort((one, other) => startOf(one) - startOf(other));
    const neededNumber = Math.max(syncedNumber, ...contents.map((one) => one.syncedNumber));

    const rows = new LoggedRows(this.seed);
    let lastNumber = after;
    for (const { file, segments } of contents) {
      file.lacksHeader = segments[0]!.first.start > 0;
      for (const { first, last } of segments) {
        // The row at the start of a file is a header without records.
        if (first.start === 0) continue;
        if (first.commitNumber > lastNumber + 1 && lastNumber >= neededNumber) return rows;
        // Rows up to commit `after` are not replayed, but they stay in the file, because their
        // flushed records may not be durable yet.
        file.continueAfter(first);
        file.continueAfter(last);
        this.current = file;
        if (last.commitNumber <= lastNumber) continue;
        lastNumber = last.commitNumber;
        rows.add(file.path, { first, last });
      }
    }
    return rows;
  }

  /** Reads the files of the open WAL, and returns false if a commit after this one is corrupt or missing. */
  *hasCommitsAfter(after: number): DiskSteps<boolean> {
    const { commitNumber, current } = this;
    let foundNumber = after;
    if (foundNumber === commitNumber) return true;
    const scans: LogContent[] = [];
    for (const file of [this.other, current])
      scans.push(yield* scanLog(file.path, this.seed, after));
    for (const { first, last } of scans.flatMap(({ segments }) => segments)) {
      if (first.start > 0 && first.commitNumber <= foundNumber + 1)
        foundNumber = Math.max(foundNumber, last.commitNumber);
    }
    return foundNumber >= commitNumber;
  }

  /**
   * Prepares the WAL files for writing, and can be retried after a failure. The names of new files
   * become durable when the session claims the store, which fsyncs the directory.
   *
   * @param isSuspect True if the kernel may have discarded data after a failed write, so the rows
   * must be rewritten.
   */
  *begin(isSuspect: boolean): DiskSteps {
    const kept: LogFile[] = [];
    try {
      for (const file of this.files) if (yield* file.open()) kept.push(file);
      if (isSuspect) for (const file of kept) yield* file.rewrite();
      // Recovered records must be durable before they are served, even if the disk has no room for
      // new ones.
      for (const file of kept) yield* syncSteps(file.syncer);
    } finally {
      for (const file of this.files) file.closeSyncer();
    }
    this.syncedNumber = this.commitNumber;
    if (this.current.end === 0) this.resetFile(this.current);
    this.current.reserve(RESERVED_BYTES);
    this.trackFiles();
  }

  /**
   * Records the identities of the store's current files, so that {@link checkFiles} detects their
   * deletion. It throws if a file that was tracked before is gone.
   */
  trackFiles(): void {
    this.checkFiles();
    this.openFiles = new OpenFiles(contentSuffixes.map((suffix) => this.storePath + suffix));
  }

  /** The offset in the current WAL file at which the next row will be written. */
  get end(): number {
    return this.current.end;
  }

  /** Appends a row as the next commit. The row must be complete except for its header. */
  append(row: Uint8Array): void {
    this.current.append(row, {
      commitNumber: this.commitNumber + 1,
      syncedNumber: this.syncedNumber,
    });
    this.commitNumber++;
  }

  /** Requests an fsync of all commits so far, without waiting for it. */
  requestFsync(): void {
    const isCovered = Math.max(this.requestedNumber, this.syncedNumber) >= this.commitNumber;
    if (isCovered) return;
    this.requestedNumber = this.commitNumber;
    this.syncer.request(this.current.syncer, this.commitNumber);
  }

  /** Fsyncs all commits, blocking the thread until that is done. */
  sync(): void {
    try {
      for (const file of this.files) file.syncBlocking();
    } catch (error) {
      throw syncFailure(error);
    }
    this.syncedNumber = this.commitNumber;
  }

  /** Calls {@link checkFiles} at most once per {@link FILE_CHECK_INTERVAL_MS}. */
  checkFilesPeriodically(): void {
    const nowMs = performance.now();
    if (nowMs < this.nextFileCheckMs) return;
    this.nextFileCheckMs = nowMs + FILE_CHECK_INTERVAL_MS;
    this.checkFiles();
  }

  /** Throws if any of the store's files has been deleted or replaced. */
  checkFiles(): void {
    this.openFiles?.check();
  }

  /**
   * Switches to the other WAL file, unless the store, a backup or a follower still needs its rows.
   *
   * @param checkpointedNumber The last commit that is durable in the tables.
   */
  rotate(checkpointedNumber: number): void {
    const { other } = this;
    if (this.current.end > this.retainedBytesMax) this.isHeldForBackup = false;
    if (this.isOtherNeeded(checkpointedNumber)) return;
    this.resetFile(other);
    this.current = other;
  }

  private get other(): LogFile {
    return this.files[this.current === this.files[0] ? 1 : 0];
  }

  private isOtherNeeded(checkpointedNumber: number): boolean {
    const { other } = this;
    if (this.isHeldForBackup || other.lastNumber > checkpointedNumber) return true;
    // Reading the slots lists a directory with a file for each node, which an empty log can skip.
    return other.lastNumber > 0 && other.lastNumber > this.followedNumber();
  }

  /** True until all requested fsyncs have succeeded. */
  get isSyncing(): boolean {
    return !this.syncer.isIdle;
  }

  /** Requests an fsync of the current file's header, unless an earlier fsync has covered it. */
  requestHeaderFsync(): void {
    const { current } = this;
    if (current.firstNumber === this.syncedHeaderNumber || this.other.end === 0) return;
    this.syncedHeaderNumber = current.firstNumber;
    this.syncer.request(current.syncer, this.commitNumber);
  }

  /**
   * Empties the previous file unless it is still needed, and trims the current one. The fsync of
   * {@link requestHeaderFsync} must have completed. Otherwise a power loss could bring back the older
   * rows of the current file, without the rows that followed them.
   *
   * @returns `true` if no commit up to `checkpointedNumber` remains in the files
   */
  truncate(checkpointedNumber: number): boolean {
    this.current.trim(RESERVED_BYTES);
    if (this.isOtherNeeded(checkpointedNumber)) return false;
    this.other.clear();
    return this.current.firstNumber >= checkpointedNumber;
  }

  /**
   * Rotates away from a file whose commits are all checkpointed, but which was retained for a backup
   * or a follower. Otherwise that file would grow with each session.
   */
  rotateRetainedFile(checkpointedNumber: number): void {
    const isCheckpointed =
      checkpointedNumber === this.commitNumber && this.current.end > ROW_HEAD_BYTES;
    if (isCheckpointed) this.rotate(checkpointedNumber);
  }

  /**
   * Returns the last commit that all followers have read. A follower whose next rows are already
   * gone is ignored.
   */
  private followedNumber(): number {
    const { commitNumbers, isCopying } = this.retention(this.current.end);
    const begun = this.files.filter(({ end }) => end > 0);
    const firstNumber = Math.min(...begun.map((file) => file.firstNumber));
    if (isCopying) return firstNumber;
    return Math.min(...commitNumbers.filter((number) => number >= firstNumber));
  }

  /**
   * Returns true while a follower is copying the store's SQLite file.
   *
   * @param retainedBytes The disk space that the store cannot free in the meantime.
   */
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
   * Copies all rows up to a commit into the WAL files of a backup. {@link isHeldForBackup} must be
   * true.
   *
   * @param flushedNumber The last commit in the backup's tables. A previous file without later commits
   * is skipped.
   * @param check Called between the chunks that are copied. It may throw to abort the copy.
   */
  async copyTo(
    storePath: string,
    flushedNumber: number,
    lastNumber: number,
    check: () => void,
  ): Promise<void> {
    for (const [index, file] of this.files.entries()) {
      if (file !== this.current && file.lastNumber <= flushedNumber) continue;
      await copyRows(file, storePath + logSuffixes[index]!, lastNumber, check, () => this.end);
    }
    check();
  }

  set bytesMax(bytesMax: number) {
    for (const file of this.files) file.bytesMax = bytesMax;
  }

  /** Closes the files as soon as no fsync is in flight, and then calls `onClosed`. */
  close(onClosed?: () => void): void {
    this.syncer.close(() => {
      for (const file of this.files) file.close();
      onClosed?.();
    });
  }

  /** Deletes the WAL files after a clean shutdown, except those that a follower still needs. */
  remove(): void {
    const followedNumber = this.followedNumber();
    for (const file of this.files) {
      if (file.lastNumber > followedNumber) continue;
      try {
        fs.rmSync(file.path, { force: true });
      } catch {
        // A failed deletion is harmless: the file's commits are all flushed, and the next session
        // reuses it.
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
