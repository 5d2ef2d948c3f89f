/**
 * Runs the checkpoints of a store. A checkpoint copies SQLite's own WAL (the `-wal` file) into the
 * database file, and makes all earlier transactions durable.
 *
 * SQLite would block the thread for three fsyncs. A background checkpoint therefore disables them,
 * and runs the same fsyncs in the same order on other threads:
 *
 * 1. Pin the WAL (`pinned-wal.ts`), and fsync it.
 * 2. Let SQLite copy the pages, and fsync the database file.
 * 3. Restart the WAL with a single page, fsync its new header, and unpin it.
 *
 * SQLite itself cannot run on another thread. A second connection needs either a memory-mapped `-shm`
 * file, with which a failing disk crashes the process, or URI file names for the whole process.
 *
 * Background checkpoints keep additional files open. A process that is close to its limit of open files
 * runs blocking checkpoints instead.
 *
 * While another process is copying the database file, a checkpoint only fsyncs the WAL. That is
 * equally durable, and leaves the file unchanged.
 *
 * Invariant: no transaction runs during a background checkpoint. Reads continue.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import type Database from 'better-sqlite3';
import { canSpareFiles } from '../../system/open-files.ts';
import { Disk } from '../wal/disk.ts';
import {
  type DiskSteps,
  runBlocking,
  syncDirectorySteps,
  syncFileSteps,
} from '../wal/disk-steps.ts';
import { syncFailure } from '../wal/write-ahead-log.ts';
import { BackgroundFsync } from './background-fsync.ts';
import type { HighWaterMarkFile } from './high-water-mark.ts';
import type { OverwriteDetector } from './overwrite-detector.ts';
import { pinWal, unpinWal } from './pinned-wal.ts';
import { readSqliteWalId, WAL_FRAME_HEAD_BYTES } from './sqlite-wal.ts';
import { tryWrite } from './store-errors.ts';
import { PAGE_SIZE, WAL_BYTES_KEPT } from './store-file.ts';

/** A WAL up to this size is not worth truncating. */
const MINIMAL_WAL_BYTES = 64 * 1024;
/** The database file, the WAL and their directory each need two descriptors for background fsyncs. */
const FSYNC_FILE_COUNT = 6;

export interface CheckpointRequest {
  /** Returns true if a WAL of this size must be retained because another process is copying the file. */
  isHeld(pageCount: number): boolean;
  /** Called when all earlier transactions are durable. */
  onDurable(): void;
}

/** Each step ends with an fsync, which must complete before the next step. */
type Steps = Generator<BackgroundFsync, void>;

const UNCONDITIONAL: CheckpointRequest = { isHeld: () => false, onDurable: () => {} };

export class Checkpointer {
  /** Called when {@link advance} can continue. Without it, all checkpoints block the thread. */
  onReady: (() => void) | null = null;
  /** True if the next checkpoint that copies the WAL also truncates it. */
  isTruncationDue = false;
  private readonly overwrites: OverwriteDetector | undefined;
  private readonly connection: Database.Database;
  private readonly disk: Disk;
  private readonly markFile: HighWaterMarkFile;
  private readonly measureWal: Database.Statement<
    [],
    [busy: number, pages: number, copied: number]
  >;
  private readonly selectWritten: Database.Statement<[], number>;
  /** The number of WAL pages that the last checkpoint has left, all of which are durable. */
  private durablePages = 0;
  private areNamesSynced = false;
  /** True if the connection is about to close, so that the WAL need not be restarted. */
  private isClosing = false;
  private running: { readonly steps: Steps; readonly fsync: BackgroundFsync } | null = null;
  /** These stay open, because closing a descriptor of the database file releases SQLite's lock. */
  private readonly fsyncs = new Map<string, BackgroundFsync>();

  constructor(
    connection: Database.Database,
    markFile: HighWaterMarkFile,
    disk: Disk = new Disk(),
    overwrites?: OverwriteDetector,
  ) {
    this.overwrites = overwrites;
    this.disk = disk;
    this.connection = connection;
    this.markFile = markFile;
    this.selectWritten = connection.prepare<[], number>('SELECT written_seq FROM meta').pluck();
    this.measureWal = connection
      .prepare<[], [number, number, number]>('PRAGMA wal_checkpoint(NOOP)')
      .raw();
  }

  /** Call this after each transaction. It throws if a file has been overwritten. */
  onWalWritten(): void {
    const [, pageCount, copiedCount] = this.measureWal.get()!;
    this.overwrites?.onWalWritten(copiedCount < pageCount ? pageCount : 0);
  }

  get isRunning(): boolean {
    return this.running !== null;
  }

  /** True while a background checkpoint is waiting for the disk. */
  get isWaiting(): boolean {
    return this.running?.fsync.isPending ?? false;
  }

  /** Returns the number of pages that were written to the WAL since the last checkpoint. */
  countNewPages(): number {
    const [, pageCount, copiedCount] = this.measureWal.get()!;
    return pageCount - copiedCount - this.durablePages;
  }

  /** True if the WAL file is small, and has at most the page with which it was restarted. */
  get isWalMinimal(): boolean {
    const [, pageCount] = this.measureWal.get()!;
    const status = fs.statSync(`${this.connection.name}-wal`, { throwIfNoEntry: false });
    return pageCount <= 1 && (status?.size ?? 0) <= MINIMAL_WAL_BYTES;
  }

  /** Runs a complete checkpoint, and blocks the thread meanwhile. */
  run(request?: CheckpointRequest): void {
    this.finish();
    if (this.holdWal(request)) runBlocking(this.syncWal());
    else {
      this.copyPages()();
      if (this.isTruncationDue) runBlocking(this.restartTruncated());
    }
    request?.onDurable();
  }

  /** Truncates and restarts a checkpointed WAL, with the same fsyncs as a background checkpoint. */
  private *restartTruncated(): DiskSteps {
    this.truncateWal();
    yield* this.syncWal();
    this.durablePages = Number(tryWrite(() => this.beginWal(), this.connection.name));
    yield* this.syncWal();
  }

  private truncateWal(): void {
    this.isTruncationDue = false;
    this.withoutFsync(() => this.connection.pragma('wal_checkpoint(TRUNCATE)'));
  }

  /** Starts a background checkpoint, or runs a blocking one if that is not possible. */
  start(request: CheckpointRequest): void {
    if (this.onReady !== null && this.prepareBackground()) this.step(this.stepsOf(request));
    else this.run(request);
  }

  /** Pins the WAL, or returns `false` if a background checkpoint is not possible. */
  private prepareBackground(): boolean {
    const hasFiles = this.fsyncs.size > 0 || canSpareFiles(FSYNC_FILE_COUNT);
    return hasFiles && pinWal(this.connection.name);
  }

  /** Runs the next step of the background checkpoint. It blocks if {@link isWaiting} is true. */
  advance(): void {
    const { steps, fsync } = this.running!;
    fsync.wait();
    this.step(steps);
  }

  /** Completes any background checkpoint, and blocks the thread meanwhile. */
  finish(): void {
    while (this.isRunning) this.advance();
  }

  /** Runs a complete checkpoint of a store that does no background work yet. */
  *runSteps(): DiskSteps {
    yield { runBlocking: () => this.run(), runInBackground: () => this.runInBackground() };
  }

  /**
   * Checkpoints and restarts the WAL at the start of a session. A process that exits without closing the
   * store makes SQLite copy the WAL unchecked, so the metadata row must not stay there.
   */
  *restartSteps(): DiskSteps {
    yield* this.runSteps();
    if (this.hasUncopiedPages) return;
    this.durablePages = Number(tryWrite(() => this.beginWal(), this.connection.name));
    yield* this.syncWal();
  }

  /** Completes all checkpoints, so that SQLite need not fsync when the connection closes. */
  *prepareClose(): DiskSteps {
    this.isClosing = true;
    yield { runBlocking: () => this.finish(), runInBackground: () => this.runInBackground() };
  }

  private async runInBackground(): Promise<void> {
    await this.finishInBackground();
    if (!this.hasUncopiedPages) return;
    if (this.prepareBackground()) this.step(this.stepsOf(UNCONDITIONAL));
    else this.run();
    await this.finishInBackground();
  }

  private async finishInBackground(): Promise<void> {
    while (this.isRunning) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const { onReady } = this;
      this.onReady = resolve;
      if (this.isWaiting) await promise;
      this.onReady = onReady;
      this.advance();
    }
  }

  /** False if the WAL is empty or checkpointed, in which case the next transaction restarts it. */
  get hasUncopiedPages(): boolean {
    const [, pageCount, copiedCount] = this.measureWal.get()!;
    return copiedCount < pageCount;
  }

  private step(steps: Steps): void {
    this.running = null;
    const { done, value: fsync } = steps.next();
    if (done) return;
    this.running = { steps, fsync };
    fsync.start(this.disk, () => this.onReady?.());
  }

  private *stepsOf(request: CheckpointRequest): Steps {
    const { name } = this.connection;
    const wal = this.fsyncOf(`${name}-wal`, 'file');
    const file = this.fsyncOf(name, 'file');
    yield wal;
    yield this.fsyncOf(dirname(name), 'directory');
    request.onDurable();
    if (this.holdWal(request)) return unpinWal(name);

    const walBytes = (this.measureWal.get()![1] + 1) * (PAGE_SIZE + WAL_FRAME_HEAD_BYTES);
    let recordDone: () => void;
    try {
      recordDone = this.withoutFsync(() => this.copyPages());
    } catch (error) {
      // SQLite keeps the WAL of a failed checkpoint, and copies all of its pages again next time.
      unpinWal(name);
      throw error;
    }
    yield file;
    recordDone();
    if (this.isClosing) return unpinWal(name);

    // A restart would shorten such a WAL, and a power loss could then leave only its older pages.
    if (walBytes > WAL_BYTES_KEPT || this.isTruncationDue) {
      this.truncateWal();
      yield wal;
    }
    const isWritten = tryWrite(() => this.beginWal(), name);
    this.durablePages = Number(isWritten);
    yield wal;
    unpinWal(name);
  }

  private fsyncOf(path: string, kind: 'file' | 'directory'): BackgroundFsync {
    if (!this.fsyncs.has(path)) this.fsyncs.set(path, new BackgroundFsync(path, kind));
    return this.fsyncs.get(path)!;
  }

  /** Returns true if the pages must stay in the WAL for now, which the caller then fsyncs. */
  private holdWal(request: CheckpointRequest | undefined): boolean {
    const [, pageCount, copiedCount] = this.measureWal.get()!;
    // SQLite restarts a WAL that is fully checkpointed, so such a WAL cannot be retained.
    const isHeld = copiedCount < pageCount && request?.isHeld(pageCount) === true;
    this.durablePages = isHeld ? pageCount : 0;
    return isHeld;
  }

  /**
   * Copies the WAL into the database file, and records that for the next open (`sqlite-wal.ts`).
   *
   * @returns a function that records the completion, once the file is durable
   */
  private copyPages(): () => void {
    const id = readSqliteWalId(this.connection.name);
    const [, pageCount] = this.measureWal.get()!;
    const writtenNumber = this.selectWritten.get() ?? 0;
    // On a full disk the previous record stays, which never makes an intact WAL look truncated.
    const record = (isDone: boolean) => {
      const fileNumber = isDone ? writtenNumber : (this.markFile.walCheckpoint?.fileNumber ?? 0);
      if (id !== null)
        tryWrite(() => this.markFile.writeWalCheckpoint({ ...id, pageCount, isDone, fileNumber }));
    };
    const copy = (): boolean => {
      record(false);
      const [{ checkpointed }] = this.connection.pragma('wal_checkpoint(PASSIVE)') as [
        { readonly checkpointed: number },
      ];
      return checkpointed === pageCount;
    };
    const isDone = this.overwrites?.guardCheckpoint(pageCount, copy) ?? copy();
    return () => record(isDone);
  }

  /**
   * Writes the first page of a new or checkpointed WAL, without an fsync. After a power loss, the
   * previous pages are then either all valid or all invalid. A checkpointed WAL must be fsynced
   * before it gets a second page.
   *
   * This also speeds up reads: while the WAL is empty, SQLite checks the file size on every read.
   */
  beginWal(): void {
    const { connection } = this;
    const version = connection.pragma('user_version', { simple: true });
    // Unlike other statements, this pragma writes its page even if the value does not change.
    this.withoutFsync(() => connection.exec(`PRAGMA user_version=${version}`));
    this.onWalWritten();
  }

  withoutFsync<T>(work: () => T): T {
    this.connection.exec('PRAGMA synchronous=OFF');
    try {
      return work();
    } finally {
      this.connection.exec('PRAGMA synchronous=NORMAL');
    }
  }

  /** Makes all transactions durable. It writes no page, so it also works on a full disk. */
  *syncWal(): DiskSteps {
    const { name } = this.connection;
    try {
      yield* syncFileSteps(`${name}-wal`);
      if (!this.areNamesSynced) yield* syncDirectorySteps(dirname(name));
    } catch (error) {
      throw syncFailure(error);
    }
    this.areNamesSynced = true;
  }

  /** Abandons any background checkpoint. Call this after the connection has closed. */
  close(): void {
    this.running = null;
    for (const fsync of this.fsyncs.values()) fsync.close();
    this.fsyncs.clear();
  }
}
