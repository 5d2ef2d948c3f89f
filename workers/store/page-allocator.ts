/**
 * The page allocator of the block file. It allocates the lowest free pages first, and truncates
 * free pages at the end of the file.
 *
 * A page is free, in use or retired. The pages of a run that was replaced are retired, and become
 * free only after the next checkpoint. A backup pins the retired pages while it copies the file.
 *
 * Invariant: a page that belonged to a run is reused only after {@link PageAllocator.release}.
 * Until the SQLite file durably records that the run is gone, a power loss or the loss of SQLite's
 * WAL can bring the run back.
 */
import { BLOCK_BYTES, type BlockFile } from './block-file.ts';

/**
 * The first page that can hold a block. Page 0 holds the random stamp by which a process that
 * copies the file detects changes.
 */
const FIRST_PAGE = 1;

export class PageAllocator {
  /** The number of the last allocated page plus one. */
  end: number;
  /** The number of pages that are not free, including page 0. */
  allocatedCount: number;
  /**
   * The number of backups that are copying the block file. While there is one, the pages of
   * replaced runs are not reused.
   */
  pinCount = 0;
  private readonly file: BlockFile;
  /** The allocation map, with 1 for each page that is not free. */
  private allocated: Uint8Array;
  /** The page at which the search for a free page starts. No earlier page is free. */
  private firstFree = FIRST_PAGE;
  /** The pages of replaced runs that cannot be reused yet. */
  private retired: number[] = [];

  /**
   * @param used The pages of each run. All other pages of the file are retired (not reusable until
   * the next checkpoint), because they may have belonged to a run.
   */
  constructor(file: BlockFile, used: readonly Uint32Array[]) {
    this.file = file;
    this.end = this.allocatedCount = Math.max(FIRST_PAGE, file.countPages());
    this.allocated = new Uint8Array(this.end);
    for (const pages of used) for (const page of pages) this.allocated[page] = 1;
    for (let page = FIRST_PAGE; page < this.end; page++) {
      if (this.allocated[page] === 0) this.retired.push(page);
    }
    this.allocated.fill(1);
  }

  /**
   * Allocates pages, writes the blocks to them and returns their numbers. A failed write allocates
   * nothing.
   */
  write(bytes: Buffer, pageCount: number): number[] {
    const isEmpty = this.end === FIRST_PAGE && pageCount > 0;
    const pages = Array.from({ length: pageCount }, () => this.allocate());
    try {
      // The random stamp in page 0 is first written now, while the file is growing anyway.
      // `release` must be able to overwrite it on a full disk.
      if (isEmpty) this.file.stamp();
      this.file.write(pages, bytes);
      return pages;
    } catch (error) {
      this.free(pages);
      throw error;
    }
  }

  private allocate(): number {
    const free = this.allocated.indexOf(0, this.firstFree);
    const page = free === -1 ? this.allocated.length : free;
    if (free === -1) {
      const allocated = new Uint8Array(2 * page);
      allocated.set(this.allocated);
      this.allocated = allocated;
    }
    this.allocated[page] = 1;
    this.allocatedCount++;
    this.firstFree = page + 1;
    this.end = Math.max(this.end, page + 1);
    return page;
  }

  /** Frees pages immediately. No committed run may still refer to them. */
  free(pages: readonly number[]): void {
    if (pages.length === 0) return;
    for (const page of pages) {
      this.allocated[page] = 0;
      this.firstFree = Math.min(this.firstFree, page);
    }
    this.allocatedCount -= pages.length;
    this.end = this.allocated.lastIndexOf(1, this.end) + 1;
    this.file.truncate(this.end);
  }

  /**
   * Marks the pages that a run no longer uses as retired, so that they become free after the next
   * checkpoint. Call this after the transaction that removes them from the run has committed.
   */
  retire(pages: Iterable<number>): void {
    for (const page of pages) this.retired.push(page);
  }

  get retiredBytes(): number {
    return this.retired.length * BLOCK_BYTES;
  }

  /** True if {@link release} would free pages. */
  get isReleasable(): boolean {
    return this.retired.length > 0 && this.pinCount === 0;
  }

  /** True if pages of replaced runs are waiting to be freed, or if a backup is copying the file. */
  get isReleasePending(): boolean {
    return this.retired.length > 0 || this.pinCount > 0;
  }

  /**
   * Frees the pages of replaced runs. Call this after a complete, durable checkpoint of SQLite's
   * WAL.
   */
  release(): void {
    if (!this.isReleasable) return;
    this.file.stamp();
    this.free(this.retired.splice(0));
  }
}
