/** Allocates the pages of the block file. */
import { BLOCK_BYTES, type BlockFile } from './block-file.ts';

/** The page before it has no block. */
const FIRST_PAGE = 1;

/**
 * Decides which pages of the file are written to. The lowest free ones are taken first, and free
 * pages at the end are cut off.
 */
export class BlockSpace {
  /** The page behind the last one that is taken. */
  end: number;
  /** Pages that are not free, the first one of the file included. */
  takenCount: number;
  /** Backups that are copying pages. None is released meanwhile. */
  keeperCount = 0;
  private readonly file: BlockFile;
  /** 1 for each page that is not free. */
  private taken: Uint8Array;
  /** No page before this one is free. */
  private firstFree = FIRST_PAGE;
  /** Pages that runs have had, and that are not free yet. */
  private retired: number[] = [];

  /** @param used The pages of each run. All others of the file count as retired, since nothing tells whose they were. */
  constructor(file: BlockFile, used: readonly Uint32Array[]) {
    this.file = file;
    this.end = this.takenCount = Math.max(FIRST_PAGE, file.countPages());
    this.taken = new Uint8Array(this.end);
    for (const pages of used) for (const page of pages) this.taken[page] = 1;
    for (let page = FIRST_PAGE; page < this.end; page++) {
      if (this.taken[page] === 0) this.retired.push(page);
    }
    this.taken.fill(1);
  }

  /** Writes blocks to free pages, which are taken then. If that fails, none is. */
  write(bytes: Buffer, pageCount: number): number[] {
    const isEmpty = this.end === FIRST_PAGE && pageCount > 0;
    const pages = Array.from({ length: pageCount }, () => this.take());
    try {
      // The first stamp needs room on the disk, and `release` must work when there is none.
      if (isEmpty) this.file.stamp();
      this.file.write(pages, bytes);
      return pages;
    } catch (error) {
      this.giveBack(pages);
      throw error;
    }
  }

  private take(): number {
    const free = this.taken.indexOf(0, this.firstFree);
    const page = free === -1 ? this.taken.length : free;
    if (free === -1) {
      const taken = new Uint8Array(2 * page);
      taken.set(this.taken);
      this.taken = taken;
    }
    this.taken[page] = 1;
    this.takenCount++;
    this.firstFree = page + 1;
    this.end = Math.max(this.end, page + 1);
    return page;
  }

  /** Frees pages that no run has had. */
  giveBack(pages: readonly number[]): void {
    if (pages.length === 0) return;
    for (const page of pages) {
      this.taken[page] = 0;
      this.firstFree = Math.min(this.firstFree, page);
    }
    this.takenCount -= pages.length;
    this.end = this.taken.lastIndexOf(1, this.end) + 1;
    this.file.cut(this.end);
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
    return this.retired.length > 0 && this.keeperCount === 0;
  }

  /** True if the file has pages that are neither free nor in use, or a backup copies it. */
  get isUnsettled(): boolean {
    return this.retired.length > 0 || this.keeperCount > 0;
  }

  /** Frees the retired pages. Call this when SQLite's file durably has all of its write-ahead log. */
  release(): void {
    if (!this.isReleasable) return;
    this.file.stamp();
    this.giveBack(this.retired.splice(0));
  }
}
