/**
 * Copies a store while its node is using it. First the blocks of its runs and the file are copied, page
 * by page between turns, and the blocks that were written meanwhile. Then the log files are copied up to a given commit. So all stores of a cluster can be copied as
 * of one moment, although copying takes long.
 *
 * Invariants:
 * 1. The copy has every commit up to the given one, and none after it: from the moment when the
 *    file is copied, no log file is begun anew.
 * 2. A node that opens the copy begins a new incarnation. The copy looks like a store whose power
 *    failed after everything was synced: it lacks nothing, but other nodes may know later writes
 *    that have the same dots (`lib/core/store/opening.ts`).
 * 3. The store releases no page of its blocks while they are copied, so a page that a run has had
 *    does not change.
 */
import fs from 'node:fs';
import Database from 'better-sqlite3';
import { messageOf, quote, RingletError } from '../../lib/core/errors.ts';
import { inheritOwner } from '../system/file-owner.ts';
import { setImmediate } from '../system/host-time.ts';
import type { BackupProgress, StoreFiles } from '../transport/thread-messages.ts';
import { blocksSuffix, logSuffixes } from '../wal/file-names.ts';
import type { WriteAheadLog } from '../wal/write-ahead-log.ts';
import { BLOCK_BYTES, BlockFile } from './block-file.ts';
import { HighWaterMarkFile } from './high-water-mark.ts';
import type { RunningBackup } from './node-store.ts';
import type { RunTables } from './run-tables.ts';
import { removeTruncatedWal } from './sqlite-wal.ts';
import { copyStore } from './store-copy.ts';
import { CorruptFileError, fileError, isCorruption, writeReason } from './store-errors.ts';
import { MetaWriter, PAGE_SIZE, readMeta } from './store-file.ts';

/** The part of the store that a backup uses. */
interface BackupSource {
  readonly database: Database.Database;
  readonly log: WriteAheadLog;
  readonly runs: RunTables;
}

/**
 * The boot id of a copy. No machine has this one, so the copy is opened like a store after a power
 * failure.
 */
const NO_BOOT = 'backup';

/**
 * Pages that are copied between two syncs. These syncs run in the background. They keep the last
 * one short, for which the thread has to wait.
 */
const SYNC_PAGES = (32 * 1024 * 1024) / PAGE_SIZE;

export class StoreBackup implements RunningBackup {
  private readonly source: BackupSource;
  private readonly target: StoreFiles;
  private readonly slicePages: number;
  /** The pages of the file of blocks that are copied, or are being copied. */
  private readonly knownBlocks = new Set<number>();
  private copiedBlockCount = 0;
  private isEnded = false;
  private copiedPages = 0;
  private totalPages = 0;
  private syncedPages = 0;
  error: RingletError | null = null;
  work: Promise<void>;

  /** Begins to copy the file. @param slicePages Pages that are copied between two turns. */
  constructor(source: BackupSource, target: StoreFiles, slicePages: number) {
    this.source = source;
    this.target = target;
    this.slicePages = slicePages;
    this.work = this.watched(this.copyFile());
  }

  get progress(): BackupProgress {
    return {
      copiedBytes: this.copiedPages * PAGE_SIZE + this.copiedBlockCount * BLOCK_BYTES,
      totalBytes: this.totalPages * PAGE_SIZE + this.knownBlocks.size * BLOCK_BYTES,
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

  private async copyFile(): Promise<void> {
    // The mode is set before SQLite opens the file.
    const file = await fs.promises.open(this.target.storePath, 'wx', 0o600);
    inheritOwner(file.fd, this.target.storePath);
    const { allocator } = this.source.runs;
    const syncs: Promise<void>[] = [];
    allocator.pinCount++;
    try {
      // Most blocks are copied before the logs have to be kept, which is possible only up to a limit.
      await this.copyBlocks();
      const progress = (pages: Database.BackupMetadata) => {
        this.checkEnded();
        this.copiedPages = pages.totalPages - pages.remainingPages;
        this.totalPages = pages.totalPages;
        if (this.copiedPages - this.syncedPages >= SYNC_PAGES) {
          this.syncedPages = this.copiedPages;
          const sync = file.datasync();
          // Its error is thrown below. The kernel may report it only once, so the last fsync can succeed.
          sync.catch(() => {});
          syncs.push(sync);
        }
        return this.slicePages;
      };
      await this.source.database.backup(this.target.storePath, { progress });
      // No turn has run since the last page was copied.
      this.checkEnded();
      this.source.log.isHeldForBackup = true;
      this.copiedPages = this.totalPages;
      await this.copyBlocks();
      await Promise.all(syncs);
    } finally {
      allocator.pinCount--;
      await file.close();
    }
  }

  /** Copies the blocks that the copy lacks of the present runs, each page to the same place. */
  private async copyBlocks(): Promise<void> {
    const { runs, blocks } = this.source.runs;
    const all = runs.flatMap(({ list }) => [...(list?.pages ?? [])]);
    const pages = all.filter((page) => !this.knownBlocks.has(page));
    for (const page of pages) this.knownBlocks.add(page);
    const target = new BlockFile(this.target.storePath);
    try {
      for (let start = 0; start < pages.length; start += this.slicePages) {
        const slice = pages.slice(start, start + this.slicePages);
        target.write(slice, blocks.readAll(slice));
        this.copiedBlockCount += slice.length;
        if (target.unsyncedCount >= SYNC_PAGES) await this.syncBlocks(target);
        else await new Promise<void>((resolve) => setImmediate(resolve));
        this.checkEnded();
      }
    } finally {
      target.close();
    }
  }

  /** The thread does not wait for this sync. {@link finalizeCopy} does the last one. */
  private async syncBlocks(target: BlockFile): Promise<void> {
    target.unsyncedCount = 0;
    await using file = await fs.promises.open(this.target.storePath + blocksSuffix, 'r+');
    await file.datasync();
  }

  private async addCommits(commitNumber: number): Promise<void> {
    const { log } = this.source;
    await log.copyTo(this.target.storePath, commitNumber, () => {
      this.checkEnded();
      if (log.isHeldForBackup) return;
      throw new RingletError(
        'RINGLET_OVERLOADED',
        'backup(): too much data was written while the backup was running',
        { advice: 'Retry when the write load is lower.' },
      );
    });
    log.isHeldForBackup = false;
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
 * Copies a store that is not open. If there is none, nothing is copied.
 *
 * @throws {RingletError} as a backup
 */
export async function copyClosedStore(source: StoreFiles, target: StoreFiles): Promise<void> {
  try {
    const { mark, fileBytes, walCheckpoint } = await copyStore(source, target);
    removeTruncatedWal(target.storePath, walCheckpoint);
    // The copy gets a mark of its own.
    fs.rmSync(target.markPath, { force: true });
    if (fileBytes !== null) await finalizeCopy(target, mark?.commitNumber ?? 0);
  } catch (error) {
    throw copyError(error, target.storePath);
  }
}

/**
 * Turns copied files into a store that can be opened, and makes them durable: see the second
 * invariant.
 *
 * @param lastNumber The last commit that the copy must have.
 * @returns the incarnation of the copy
 */
export async function finalizeCopy(
  { storePath, markPath }: StoreFiles,
  lastNumber: number,
): Promise<number> {
  const copy = openCopy(storePath);
  let incarnation: number;
  try {
    const meta = readMeta(copy);
    incarnation = meta.incarnation;
    const sealed = { ...meta, durability: 'full', isClean: false, bootId: NO_BOOT } as const;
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
  for (const suffix of ['', blocksSuffix, ...logSuffixes]) {
    if (!fs.existsSync(storePath + suffix)) continue;
    await using file = await fs.promises.open(storePath + suffix, 'r+');
    await file.sync();
  }
  return incarnation;
}

/** Opens a copy for a few changes. The caller syncs them together at the end. */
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
  const advice =
    'Run `ringlet inspect` on the data directory to find the corrupt store, and see docs/troubleshooting.md.';
  return fileError(error, 'RINGLET_STORE_CORRUPT', problem, { advice });
}
