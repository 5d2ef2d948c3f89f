/**
 * The online backup of one store. It first copies the SQLite file, a few pages at a time between
 * turns, and then the WAL files up to a given commit. The backups of all stores can therefore form
 * a consistent snapshot, even though copying takes a long time.
 *
 * Invariants:
 * 1. The backup has every commit up to the given one, and no later commit. The WAL does not rotate
 *    after the SQLite file has been copied.
 * 2. A node that opens the backup starts a new incarnation. Until `close-copy.ts` closes it, the copy
 *    looks like a store that lost power after its last fsync: it lacks nothing, but other nodes may
 *    know later writes whose dots it would reuse (`lib/core/store/opening.ts`).
 */
import fs from 'node:fs';
import Database from 'better-sqlite3';
import { messageOf, quote, RingletError } from '../../../lib/core/errors.ts';
import {
  mayLackLastCommits,
  type SessionDurability,
  type SessionMeta,
} from '../../../lib/core/store/opening.ts';
import { readBootId } from '../../system/boot-id.ts';
import { inheritOwner } from '../../system/file-owner.ts';
import { contentSuffixes, logSuffixes } from '../wal/file-names.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import { HighWaterMarkFile } from './high-water-mark.ts';
import type { RunningBackup } from './node-store.ts';
import type { OverwriteDetector } from './overwrite-detector.ts';
import { removeTruncatedWal } from './sqlite-wal.ts';
import { copyStore } from './store-copy.ts';
import {
  CORRUPT_ADVICE,
  CorruptFileError,
  fileError,
  isCorruption,
  writeReason,
} from './store-errors.ts';
import { PAGE_SIZE } from './store-file.ts';
import type { BackupProgress, StoreFiles } from './store-files.ts';
import { MetaWriter, readMeta } from './store-meta.ts';
import type { StoreSession } from './store-session.ts';

/** The components of a store that a backup reads. */
interface BackupSource {
  readonly database: Database.Database;
  readonly overwrites: OverwriteDetector;
  readonly log: WriteAheadLog;
  readonly session: Pick<StoreSession, 'meta'>;
}

/**
 * The boot ID that is written into a backup. No machine has it, so the backup opens like a store
 * after a power loss.
 */
export const NO_BOOT = 'backup';

/**
 * The number of pages that a backup copies between two background fsyncs. The final fsync blocks
 * the thread, and the background fsyncs keep it short.
 */
const SYNC_PAGES = (32 * 1024 * 1024) / PAGE_SIZE;

/**
 * A store is copied at least this many times as fast as its log grows. Under heavy writes, the stores
 * that were copied earlier would otherwise have to retain too much of their logs.
 */
const PACE_FACTOR = 4;

export class StoreBackup implements RunningBackup {
  private readonly source: BackupSource;
  private readonly target: StoreFiles;
  private readonly slicePages: number;
  private isEnded = false;
  private hasLogs = false;
  private copiedPages = 0;
  private totalPages = 0;
  private syncedPages = 0;
  /** The last commit that the copied tables have. */
  private flushedNumber = 0;
  /** The size of the current log at the cut while the logs are being copied, and otherwise 0. */
  private pendingLogBytes = 0;
  error: RingletError | null = null;
  work: Promise<void>;

  /**
   * Starts copying the store.
   *
   * @param slicePages The minimum number of pages that are copied between two turns.
   * @param after A promise that delays the copying until it resolves.
   */
  constructor(source: BackupSource, target: StoreFiles, slicePages: number, after?: Promise<void>) {
    this.source = source;
    this.target = target;
    this.slicePages = slicePages;
    this.work = this.watched(this.copyFile(after));
  }

  get progress(): BackupProgress {
    const sizeOf = (suffix: string) =>
      fs.statSync(this.target.storePath + suffix, { throwIfNoEntry: false })?.size ?? 0;
    const logBytes = this.hasLogs ? sizeOf(logSuffixes[0]) + sizeOf(logSuffixes[1]) : 0;
    return {
      copiedBytes: this.copiedPages * PAGE_SIZE + logBytes,
      totalBytes: this.totalPages * PAGE_SIZE + Math.max(logBytes, this.pendingLogBytes),
    };
  }

  finish(commitNumber: number): void {
    this.work = this.watched(this.addCommits(commitNumber));
  }

  end(): void {
    this.isEnded = true;
    this.source.log.isHeldForBackup = false;
  }

  private watched(work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => {
      this.error = copyError(error, this.target.storePath);
    });
  }

  private async copyFile(after: Promise<void> | undefined): Promise<void> {
    if (after !== undefined) {
      this.totalPages = this.source.database.pragma('page_count', { simple: true }) as number;
      await after;
      this.checkEnded();
    }
    // The file is created here so that it has private permissions before SQLite opens it.
    const file = await fs.promises.open(this.target.storePath, 'wx', 0o600);
    inheritOwner(file.fd, this.target.storePath);
    const syncs: Promise<void>[] = [];
    const { log } = this.source;
    let logEnd = log.end;
    try {
      const progress = (pages: Database.BackupMetadata) => {
        this.checkEnded();
        this.copiedPages = pages.totalPages - pages.remainingPages;
        this.totalPages = pages.totalPages;
        if (this.copiedPages - this.syncedPages >= SYNC_PAGES) {
          this.syncedPages = this.copiedPages;
          const sync = file.datasync();
          // An error of this fsync is not lost: it is thrown later, when all fsyncs are awaited.
          // That matters because the kernel may report the error only once, and the final fsync
          // would then succeed.
          sync.catch(() => {});
          syncs.push(sync);
        }
        const pacedPages = Math.floor((PACE_FACTOR * (log.end - logEnd)) / PAGE_SIZE);
        logEnd = log.end;
        return Math.max(this.slicePages, pacedPages);
      };
      await this.source.database.backup(this.target.storePath, { progress });
      // No turn has run since the last page was copied, so the WAL still has every commit that the
      // copy lacks.
      this.checkEnded();
      // The copy of an overwritten file would have outdated records under the current metadata row.
      if (this.source.database.open) this.source.overwrites.check();
      this.source.log.isHeldForBackup = true;
      this.flushedNumber = this.source.session.meta.writtenNumber;
      this.copiedPages = this.totalPages;
      await Promise.all(syncs);
    } finally {
      await file.close();
    }
  }

  private async addCommits(commitNumber: number): Promise<void> {
    const { log } = this.source;
    this.hasLogs = true;
    this.pendingLogBytes = log.end;
    await log.copyTo(this.target.storePath, this.flushedNumber, commitNumber, () => {
      this.checkEnded();
      if (log.isHeldForBackup) return;
      throw new RingletError(
        'RINGLET_OVERLOADED',
        'backup(): too much data was written while the backup was running',
        { advice: 'Retry when the write load is lower.' },
      );
    });
    log.isHeldForBackup = false;
    this.pendingLogBytes = 0;
    await finalizeCopy(this.target, commitNumber);
  }

  private checkEnded(): void {
    if (this.isEnded)
      throw new RingletError(
        'RINGLET_ABORTED',
        'backup(): the backup was stopped before it finished',
      );
  }
}

/**
 * Backs up a store that is not open. It copies nothing if the store does not exist.
 *
 * @throws {RingletError} the same errors as an online backup
 */
export async function copyClosedStore(source: StoreFiles, target: StoreFiles): Promise<void> {
  try {
    const { mark, fileBytes, walCheckpoint } = await copyStore(source, target);
    removeTruncatedWal(target.storePath, walCheckpoint);
    // The copied high-water mark file is removed, because the backup gets a new one.
    fs.rmSync(target.markPath, { force: true });
    if (fileBytes === null) return;
    // A loss that the node has not detected yet must also be detected in the backup.
    await finalizeCopy(target, mark?.commitNumber ?? 0, (meta) => {
      if (mark === null) return 'normal';
      return mayLackLastCommits(meta, readBootId()) ? meta.durability : 'full';
    });
  } catch (error) {
    throw copyError(error, target.storePath);
  }
}

/**
 * Turns copied files into a store that opens with a new incarnation, and fsyncs them.
 *
 * @param lastNumber The last commit that the copy must contain.
 * @param durabilityOf Returns a level other than `full` if the copy must open as rolled back.
 * @returns the incarnation that is stored in the copy
 */
export async function finalizeCopy(
  { storePath, markPath }: StoreFiles,
  lastNumber: number,
  durabilityOf: (meta: SessionMeta) => SessionDurability = () => 'full',
): Promise<number> {
  const copy = openCopy(storePath);
  let incarnation: number;
  try {
    const meta = readMeta(copy);
    incarnation = meta.incarnation;
    const sealed = { ...meta, durability: durabilityOf(meta), isClean: false, bootId: NO_BOOT };
    new MetaWriter(copy).write(sealed);
    const mark = new HighWaterMarkFile(markPath);
    try {
      mark.write({ commitNumber: lastNumber, incarnation });
      mark.sync();
    } finally {
      mark.close();
    }
  } finally {
    copy.close();
  }
  await syncFiles(contentFiles(storePath));
  return incarnation;
}

/** Fsyncs a copied store. @throws {RingletError} the same errors as an online backup */
export function syncCopy({ storePath, markPath }: StoreFiles): Promise<void> {
  return syncFiles([...contentFiles(storePath), markPath]).catch((error: unknown) => {
    throw copyError(error, storePath);
  });
}

function contentFiles(storePath: string): string[] {
  return contentSuffixes.map((suffix) => storePath + suffix);
}

async function syncFiles(names: readonly string[]): Promise<void> {
  for (const name of names) {
    if (!fs.existsSync(name)) continue;
    await using file = await fs.promises.open(name, 'r+');
    await file.sync();
  }
}

/**
 * Opens a copied SQLite file with fsync disabled. The caller fsyncs all of its changes at the end.
 */
function openCopy(file: string): Database.Database {
  const copy = new Database(file, { fileMustExist: true });
  copy.pragma('locking_mode = EXCLUSIVE');
  copy.pragma('synchronous = OFF');
  return copy;
}

function copyError(error: unknown, file: string): RingletError {
  const isCorrupt = error instanceof CorruptFileError || isCorruption(error);
  const reason = writeReason(error, file);
  const problem = `Cannot back up a store to ${quote(file)}: ${messageOf(reason)}`;
  if (!isCorrupt) return fileError(reason, 'RINGLET_DATADIR', problem);
  return fileError(error, 'RINGLET_STORE_CORRUPT', problem, { advice: CORRUPT_ADVICE });
}
