/**
 * The block file, which holds the blocks of a store's sorted runs in fixed-size pages. The SQLite
 * file records which pages are in use (`block-list.ts`), and `page-allocator.ts` chooses the pages
 * to write. Blocks are kept outside SQLite, which would write each one twice: first to its own WAL
 * and then to its file. The block file is created with the store's first run.
 *
 * The first page holds no block. It starts with a random stamp, which changes before a page of a
 * former run is overwritten or truncated. A process that copies the store detects such changes by
 * the stamp (`store-copy.ts`).
 *
 * The file is deliberately not memory-mapped, because a failed page read would then crash the
 * process instead of failing one store.
 */
import fs from 'node:fs';
import path from 'node:path';
import { assert } from '../../lib/core/base/assert.ts';
import { quote } from '../../lib/core/errors.ts';
import { OpenFiles } from '../system/lost-files.ts';
import { openPrivateFile, syncDirectory } from '../system/sync-files.ts';
import { blocksSuffix } from '../wal/file-names.ts';
import { drawSalt } from '../wal/log-file.ts';
import { syncFailure } from '../wal/write-ahead-log.ts';
import { CorruptBlockError, diskFullError } from './store-errors.ts';

/** The page size of the block file. A block is one page, unless a single row needs more. */
export const BLOCK_BYTES = 8192;

/**
 * The size of the stamp at the start of the block file: a random number that changes before pages
 * are reused, so that a process that copies the file notices.
 */
export const STAMP_BYTES = 4;

export class BlockFile {
  /** The page limit with which tests simulate a full disk. */
  pageCountMax = Number.POSITIVE_INFINITY;
  /** The number of pages written since the last fsync. */
  unsyncedCount = 0;
  private readonly path: string;
  private opened: { readonly descriptor: number; readonly name: OpenFiles } | null = null;
  private isClosed = false;
  /**
   * True once this session has fsynced the file's directory entry. Every session must do that,
   * because an earlier session may have created the file and crashed before the fsync.
   */
  private isNameSynced = false;

  /** Does not open the file, which is opened on first use. */
  constructor(storePath: string) {
    this.path = storePath + blocksSuffix;
  }

  /** The file descriptor. The first access opens or creates the file. */
  private get descriptor(): number {
    if (this.isClosed) throw new Error(`the file ${quote(this.path)} is closed`);
    this.opened ??= { descriptor: openPrivateFile(this.path), name: new OpenFiles([this.path]) };
    return this.opened.descriptor;
  }

  private get exists(): boolean {
    return this.opened !== null || fs.existsSync(this.path);
  }

  /** Returns the number of complete pages, or 0 if the file does not exist. */
  countPages(): number {
    return this.exists ? Math.floor(fs.fstatSync(this.descriptor).size / BLOCK_BYTES) : 0;
  }

  /**
   * Reads a page into `bytes` at `offset`.
   *
   * @throws {CorruptBlockError} if the file is too short
   */
  read(page: number, bytes: Buffer, offset = 0): void {
    const count = fs.readSync(this.descriptor, bytes, offset, BLOCK_BYTES, page * BLOCK_BYTES);
    if (count < BLOCK_BYTES) throw new CorruptBlockError('is truncated');
  }

  /** Reads the given pages and returns them concatenated. It throws like {@link read}. */
  readAll(pages: readonly number[] | Uint32Array): Buffer {
    const bytes = Buffer.allocUnsafe(pages.length * BLOCK_BYTES);
    for (const [index, page] of pages.entries()) this.read(page, bytes, index * BLOCK_BYTES);
    return bytes;
  }

  /**
   * Writes the bytes to the given pages, with one system call for each range of consecutive pages.
   */
  write(pages: readonly number[], bytes: Buffer): void {
    assert(bytes.length === pages.length * BLOCK_BYTES, 'blocks fill their pages');
    this.unsyncedCount += pages.length;
    for (let first = 0, end = 1; first < pages.length; first = end++) {
      while (pages[end] === pages[end - 1]! + 1) end++;
      if (pages[end - 1]! >= this.pageCountMax) {
        throw diskFullError(this.path);
      }
      this.writeAt(pages[first]!, bytes.subarray(first * BLOCK_BYTES, end * BLOCK_BYTES));
    }
  }

  private writeAt(page: number, bytes: Buffer): void {
    const start = page * BLOCK_BYTES;
    for (let done = 0; done < bytes.length; ) {
      done += fs.writeSync(this.descriptor, bytes, done, bytes.length - done, start + done);
    }
  }

  /**
   * Writes a new random number (the stamp) at the start of the file. A process that is copying the
   * file sees from the new stamp that pages may have changed. No fsync is needed, because only
   * running processes compare the stamp.
   */
  stamp(): void {
    const bytes = Buffer.alloc(STAMP_BYTES);
    bytes.writeUInt32LE(drawSalt());
    this.writeAt(0, bytes);
  }

  /**
   * Fsyncs the written pages and the file's directory entry.
   *
   * @throws {Error} if the fsync fails, or if the file was deleted or replaced
   */
  sync(): void {
    if (this.unsyncedCount === 0) return;
    const { descriptor } = this;
    try {
      fs.fdatasyncSync(descriptor);
      if (!this.isNameSynced) syncDirectory(path.dirname(this.path));
    } catch (error) {
      throw syncFailure(error);
    }
    this.opened!.name.check();
    this.isNameSynced = true;
    this.unsyncedCount = 0;
  }

  /** Truncates the file to this many pages, if the file system allows it. */
  truncate(pageCount: number): void {
    if (!this.exists) return;
    const size = pageCount * BLOCK_BYTES;
    const { descriptor } = this;
    try {
      if (fs.fstatSync(descriptor).size > size) fs.ftruncateSync(descriptor, size);
    } catch {
      // A failed truncation is harmless: the pages are free either way, and the next call retries.
    }
  }

  close(): void {
    if (this.opened !== null) fs.closeSync(this.opened.descriptor);
    this.opened = null;
    this.isClosed = true;
  }
}
