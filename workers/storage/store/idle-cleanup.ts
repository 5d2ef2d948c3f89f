/**
 * Releases the memory and disk space of an idle store (`idle-detector.ts`). A cleanup flushes the write
 * buffer, which also frees the pages of deleted records. It then truncates SQLite's WAL and the store's
 * own logs. After that, the store does no background work until its next commit.
 *
 * Invariants:
 * 1. A log is truncated only when the database file itself has its commits, because salvage relies on
 *    the log for pages that are only in SQLite's WAL.
 * 2. A commit stays in the log for at least one idle period, so that a follower without a replication
 *    slot can read it.
 */
import fs from 'node:fs';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import type { BackgroundWriter } from './background-writer.ts';
import { type BufferSize, IdleDetector, type IdleOptions } from './idle-detector.ts';
import type { StoreDatabase } from './store-database.ts';

/**
 * A cleanup needs free disk space of this many times the buffered bytes, plus a fixed amount. The
 * margin covers SQLite's WAL and the other stores, which become idle at the same time.
 */
const FREE_SPACE_FACTOR = 8;
const FREE_BYTES_MIN = 1024 * 1024;

/** The components and operations of a store that a cleanup uses. */
interface CleanupParts {
  readonly log: WriteAheadLog;
  readonly database: StoreDatabase;
  readonly writer: BackgroundWriter;
  activeBuffer(): BufferSize;
  /** Starts to flush the active write buffer, and rotates the log if possible. */
  startFlush(): void;
}

/** Each step runs after the background writer has finished the work of the previous one. */
type Steps = Generator<undefined, void>;

export class IdleCleanup {
  private readonly parts: CleanupParts;
  private readonly now: () => number;
  private readonly detector: IdleDetector;
  private steps: Steps | null = null;
  private nextStepMs = 0;
  /** The last commit that a complete cleanup has covered, or `null` before the first one. */
  private cleanedNumber: number | null = null;

  constructor(parts: CleanupParts, options: IdleOptions) {
    this.parts = parts;
    this.now = options.now;
    this.detector = new IdleDetector(options);
  }

  /** Call this before each commit. A store that is busy again abandons its cleanup. */
  onCommit(byteCount: number): void {
    if (this.parts.log.commitNumber === this.cleanedNumber) this.detector.restart();
    if (!this.detector.onCommit(byteCount)) this.steps = null;
  }

  /** True if {@link step} may be called. */
  get isDue(): boolean {
    const { log, writer } = this.parts;
    if (writer.hasWork || log.isSyncing || log.commitNumber === this.cleanedNumber) return false;
    if (this.steps !== null) return this.now() >= this.nextStepMs;
    return this.detector.isIdle(this.parts.activeBuffer());
  }

  /** Runs the next step. The store must have no uncommitted records. */
  step(): void {
    this.steps ??= this.cleanUp();
    if (this.steps.next().done) this.steps = null;
  }

  /** A cleanup that ends early, for example because of a backup, is retried at the next idle time. */
  private *cleanUp(): Steps {
    const { log, database, writer } = this.parts;
    const { commitNumber } = log;
    const { silentAtMs } = this.detector;
    this.detector.restart();
    this.nextStepMs = 0;
    if (!hasSpaceToFlush(database.connection.name, this.parts.activeBuffer())) return;
    this.detector.onFlush(this.parts.activeBuffer());
    this.parts.startFlush();
    yield;
    if (!database.checkpointer.isWalMinimal) writer.requestWalTruncation();
    this.nextStepMs = silentAtMs;
    yield;
    log.requestHeaderFsync();
    yield;
    if (!database.checkpointer.isWalMinimal) return;
    if (!log.truncate(Math.min(commitNumber, writer.checkpointedNumber))) return;
    this.cleanedNumber = commitNumber;
    if (log.commitNumber === commitNumber) database.connection.pragma('shrink_memory');
  }
}

/** Returns false if a flush might fill the disk, which would make a working store read-only. */
export function hasSpaceToFlush(storePath: string, buffer: BufferSize): boolean {
  try {
    const { bavail, bsize } = fs.statfsSync(storePath);
    return bavail * bsize >= FREE_BYTES_MIN + FREE_SPACE_FACTOR * buffer.bytes;
  } catch {
    // An application may delete its data directory before it closes the cluster.
    return false;
  }
}
