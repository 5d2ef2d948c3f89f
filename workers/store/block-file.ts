/**
 * The file with the blocks of a store's runs, in pages. SQLite's file says which pages count: see
 * `block-list.ts`. Through SQLite each block would be written twice, first to the write-ahead log.
 * A store gets this file with its first run.
 *
 * The first page has no block. It begins with a random number that changes before a page of a former
 * run is overwritten or cut off, so that a process which copies the store can tell (`store-copy.ts`).
 *
 * Not done: mapping the file into memory. A disk that fails to read a page would end the process
 * instead of one store.
 *
 * Invariant: a page that a run has had is free again only after {@link PageAllocator.release}. Until
 * SQLite's file durably says that the run is gone, a loss of power or of the write-ahead log may bring
 * it back.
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

/** The size of a page, and of a block unless one row is longer. */
export const BLOCK_BYTES = 8192;

/** The size of the random number at the beginning of the file. */
export const STAMP_BYTES = 4;

export class BlockFile {
  /** More pages would count as a full disk. */
  pageCountMax = Number.POSITIVE_INFINITY;
  /** Pages that were written since the last sync. */
  unsyncedCount = 0;
  private readonly path: string;
  private opened: { readonly descriptor: number; readonly name: OpenFiles } | null = null;
  private isClosed = false;
  /** A killed session may have created the file, so each session syncs the name once. */
  private isNameSynced = false;

  /** Opens no file yet: the first use does. */
  constructor(storePath: string) {
    this.path = storePath + blocksSuffix;
  }

  /** Opens the file, or creates it. */
  private get descriptor(): number {
    if (this.isClosed) throw new Error(`the file ${quote(this.path)} is closed`);
    this.opened ??= { descriptor: openPrivateFile(this.path), name: new OpenFiles([this.path]) };
    return this.opened.descriptor;
  }

  private get exists(): boolean {
    return this.opened !== null || fs.existsSync(this.path);
  }

  /** The number of whole pages; 0 if there is no file. */
  countPages(): number {
    return this.exists ? Math.floor(fs.fstatSync(this.descriptor).size / BLOCK_BYTES) : 0;
  }

  /** Reads a page to `offset` in `bytes`. @throws {CorruptBlockError} if the file ends before it */
  read(page: number, bytes: Buffer, offset = 0): void {
    const count = fs.readSync(this.descriptor, bytes, offset, BLOCK_BYTES, page * BLOCK_BYTES);
    if (count < BLOCK_BYTES) throw new CorruptBlockError('is truncated');
  }

  /** Returns these pages, one after the other. @throws as {@link read} */
  readAll(pages: readonly number[] | Uint32Array): Buffer {
    const bytes = Buffer.allocUnsafe(pages.length * BLOCK_BYTES);
    for (const [index, page] of pages.entries()) this.read(page, bytes, index * BLOCK_BYTES);
    return bytes;
  }

  /** Divides the bytes among these pages. Successive pages take one call of the system. */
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

  /** Changes the random number. It need not be durable, because only running processes compare it. */
  stamp(): void {
    const bytes = Buffer.alloc(STAMP_BYTES);
    bytes.writeUInt32LE(drawSalt());
    this.writeAt(0, bytes);
  }

  /** Makes all pages and the file's name durable. @throws {Error} also if the file was deleted or replaced */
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
      // The pages are free either way, and the next call tries again.
    }
  }

  close(): void {
    if (this.opened !== null) fs.closeSync(this.opened.descriptor);
    this.opened = null;
    this.isClosed = true;
  }
}
