/** Allocates the pages of the block file. */
import { BLOCK_BYTES, type BlockFile } from './block-file.ts';

/** The page before it has no block. */
const FIRST_PAGE = 1;

/**
 * Decides which pages of the file are written to. The lowest free ones are taken first, and free
 * pages at the end are cut off.
 */
export class PageAllocator {
  /** The page behind the last one that is taken. */
  end: number;
  /** Pages that are not free, the first one of the file included. */
  allocatedCount: number;
  /** Backups that are copying pages. None is released meanwhile. */
  pinCount = 0;
  private readonly file: BlockFile;
  /** 1 for each page that is not free. */
  private allocated: Uint8Array;
  /** No page before this one is free. */
  private firstFree = FIRST_PAGE;
  /** Pages that runs have had, and that are not free yet. */
  private retired: number[] = [];

  /** @param used The pages of each run. All others of the file count as retired, since nothing tells whose they were. */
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

  /** Writes blocks to free pages, which are taken then. If that fails, none is. */
  write(bytes: Buffer, pageCount: number): number[] {
    const isEmpty = this.end === FIRST_PAGE && pageCount > 0;
    const pages = Array.from({ length: pageCount }, () => this.allocate());
    try {
      // The first stamp needs room on the disk, and `release` must work when there is none.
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

  /** Frees pages that no run has had. */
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

  /** Takes pages that a run no longer has. Call this when the transaction that says so has committed. */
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

  /** True if the file has pages that are neither free nor in use, or a backup copies it. */
  get isReleasePending(): boolean {
    return this.retired.length > 0 || this.pinCount > 0;
  }

  /** Frees the retired pages. Call this when SQLite's file durably has all of its write-ahead log. */
  release(): void {
    if (!this.isReleasable) return;
    this.file.stamp();
    this.free(this.retired.splice(0));
  }
}
