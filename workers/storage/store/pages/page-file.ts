/**
 * Read-only access to the pages of a closed SQLite file, including those in SQLite's WAL. The code in
 * this directory follows https://www.sqlite.org/fileformat2.html.
 *
 * SQLite itself is unsuitable for reading a corrupt file. It needs an intact header and schema, cannot
 * reach the children of a corrupt page, follows corrupt pointers to deleted rows, and writes to the file
 * when it closes it. better-sqlite3 does not include the recovery extension.
 */
import fs from 'node:fs';
import { ifExists } from '../../../system/lost-files.ts';
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { pinnedWalSuffix } from '../../wal/file-names.ts';
import { needsPinnedWal } from '../pinned-wal.ts';
import { isWalTruncated, readWalFrames, type WalCheckpoint } from '../sqlite-wal.ts';
import { isReadError } from '../store-errors.ts';
import { PAGE_SIZE } from '../store-format.ts';

/** The unit in which a disk fails reads. The other blocks of a page may still be readable. */
const BLOCK_BYTES = 4096;

export class PageFile {
  readonly pageSize: number;
  pageCount: number;
  /**
   * True if a checkpoint was interrupted and SQLite's WAL is corrupt, so that the pages may belong to
   * different transactions.
   */
  isTorn = false;
  /** The error of each block that could not be read, by its offset. Such a block reads as zeros. */
  readonly readErrors = new Map<number, unknown>();
  private readonly path: string;
  private readonly descriptor: number;
  private walDescriptor: number | null = null;
  /** The offsets of each page's versions in the WAL, oldest first. */
  private readonly walOffsets = new Map<number, number[]>();

  constructor(path: string, pageSize: number = PAGE_SIZE) {
    this.path = path;
    this.pageSize = pageSize;
    this.pageCount = Math.ceil(fs.statSync(path).size / pageSize);
    this.descriptor = fs.openSync(path, 'r');
  }

  /**
   * Makes the pages in SQLite's WAL override those of the file.
   *
   * @param newerPage A page that has changed in the file since its last complete checkpoint.
   */
  *applyWal(checkpoint: WalCheckpoint | null, newerPage: number | null): DiskSteps {
    const walPath = this.path + (needsPinnedWal(this.path) ? pinnedWalSuffix : '-wal');
    if (checkpoint !== null && isWalTruncated(walPath, checkpoint)) {
      if (checkpoint.isDone) return;
      this.isTorn = true;
    }
    this.walDescriptor = ifExists(() => fs.openSync(walPath, 'r'));
    if (this.walDescriptor === null) return;
    const frames: [pageNumber: number, offset: number][] = [];
    let [committedCount, copiedCount, committedPageCount] = [0, 0, Number.POSITIVE_INFINITY];
    let isCorrupt = false;
    for (const frame of readWalFrames(this.walDescriptor, this.pageSize)) {
      const { pageNumber, offset, isValid } = frame;
      frames.push([pageNumber, offset]);
      isCorrupt ||= !isValid;
      if (isValid && frame.pageCount > 0)
        [committedCount, committedPageCount] = [frames.length, frame.pageCount];
      // The first page proves nothing, because it is also written without a change.
      if (pageNumber > 1 && frame.page.equals(this.readFromFile(pageNumber)))
        copiedCount = frames.length;
      yield;
    }
    // SQLite ignores the frames after the last intact commit, even if a checkpoint has copied some.
    this.isTorn ||= copiedCount > committedCount;
    // The corruption may have hit the very frames that were copied.
    if (isCorrupt && newerPage !== null)
      this.isTorn ||= !frames.slice(0, committedCount).some(([number]) => number === newerPage);
    const pageCountMax = 2 * (this.pageCount + frames.length);
    for (const [pageNumber, offset] of this.isTorn ? frames : frames.slice(0, committedCount)) {
      if (pageNumber > pageCountMax) continue;
      if (!this.walOffsets.has(pageNumber)) this.walOffsets.set(pageNumber, []);
      this.walOffsets.get(pageNumber)!.push(offset);
      this.pageCount = Math.max(this.pageCount, pageNumber);
    }
    // Vacuuming leaves outdated pages at the end of the file until a checkpoint truncates it.
    if (!this.isTorn) this.pageCount = Math.min(this.pageCount, committedPageCount);
  }

  /** Returns the current version of a page. A page that does not exist reads as zeros. */
  read(pageNumber: number): Buffer {
    const offset = this.walOffsets.get(pageNumber)?.at(-1);
    return offset === undefined ? this.readFromFile(pageNumber) : this.readFromWal(offset);
  }

  /** Returns all versions of a page, starting with the one in the file. */
  versionsOf(pageNumber: number): Buffer[] {
    const offsets = this.walOffsets.get(pageNumber) ?? [];
    return [this.readFromFile(pageNumber), ...offsets.map((offset) => this.readFromWal(offset))];
  }

  /** Rethrows any read error that was transient, because it must not count as a loss. */
  *confirmReadErrors(): DiskSteps {
    for (const [offset, error] of this.readErrors) {
      if (this.tryRead(Buffer.alloc(BLOCK_BYTES), offset) === null) throw error;
      yield;
    }
  }

  private readFromWal(offset: number): Buffer {
    const page = Buffer.alloc(this.pageSize);
    fs.readSync(this.walDescriptor!, page, 0, page.length, offset);
    return page;
  }

  private readFromFile(pageNumber: number): Buffer {
    const page = Buffer.alloc(this.pageSize);
    if (pageNumber < 1 || pageNumber > this.pageCount) return page;
    for (let start = 0; start < page.length; start += BLOCK_BYTES) {
      const offset = (pageNumber - 1) * this.pageSize + start;
      // A failing read can take seconds, so it is not repeated for each row of the page.
      if (this.readErrors.has(offset)) continue;
      const error = this.tryRead(page.subarray(start, start + BLOCK_BYTES), offset);
      if (error !== null) this.readErrors.set(offset, error);
    }
    return page;
  }

  /** Fills `bytes` up to the end of the file, and returns the read error or `null`. */
  private tryRead(bytes: Buffer, offset: number): unknown {
    try {
      for (let done = 0, count = 1; done < bytes.length && count > 0; done += count) {
        count = fs.readSync(this.descriptor, bytes, done, bytes.length - done, offset + done);
      }
      return null;
    } catch (error) {
      if (!isReadError(error)) throw error;
      return error;
    }
  }

  close(): void {
    fs.closeSync(this.descriptor);
    if (this.walDescriptor !== null) fs.closeSync(this.walDescriptor);
  }
}
