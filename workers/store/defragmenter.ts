/**
 * The defragmenter, which shrinks the block file. A compaction writes its output after the runs
 * that it replaces, which leaves free pages before those in use. When half of the file is free, the
 * last pages are copied into the free ones, so that the file can be truncated.
 *
 * A run's block list is rewritten as a whole, so doing that after each step would take quadratic
 * time. Pages are therefore moved in batches that grow with the run. Each step copies a bounded
 * number of pages, and the last step of a batch commits the list.
 *
 * Invariant: the copy of a page is durable before the block list refers to it, and the original is
 * only retired. Until then the copy belongs to no run, so a crash loses nothing.
 */
import type { Run } from './run.ts';
import type { RunTables } from './run-tables.ts';

/**
 * The size of one defragmentation batch, as a fraction of the run's pages. A batch moves pages from
 * the end of the block file, and then rewrites the run's block list once.
 */
const BATCH_FRACTION = 1 / 8;

/** Runs a transaction, and returns `false` if the disk is full. */
type Write = (work: () => void) => boolean;

interface Batch {
  readonly run: Run;
  /** The positions in the run's block list of the pages to move. */
  readonly indexes: readonly number[];
  /** The destinations of the pages that have been copied so far, in the order of `indexes`. */
  readonly targets: number[];
}

export class Defragmenter {
  private readonly tables: RunTables;
  private readonly stepPages: number;
  /**
   * True once defragmentation has started. It then continues even if less than half of the file is
   * free.
   */
  private hasStarted = false;
  private batch: Batch | null = null;

  /**
   * @param stepPages The maximum number of pages that a step copies. This many free pages may
   * remain in the file.
   */
  constructor(tables: RunTables, stepPages: number) {
    this.tables = tables;
    this.stepPages = stepPages;
  }

  get isDue(): boolean {
    const { end, isReleasePending } = this.tables.allocator;
    if (isReleasePending) return false;
    if (this.batch !== null) return true;
    const { freeCount } = this;
    this.hasStarted &&= freeCount > this.stepPages;
    const isSparse = freeCount > this.stepPages && 2 * freeCount >= end - this.stepPages;
    return (this.hasStarted || isSparse) && this.lastRun !== undefined;
  }

  private get freeCount(): number {
    const { end, allocatedCount } = this.tables.allocator;
    return end - allocatedCount;
  }

  /**
   * The run that uses the last page of the file, or `undefined` if that run is still being written.
   */
  private get lastRun(): Run | undefined {
    const { runs, allocator } = this.tables;
    return runs.find(({ list }) => list?.lastPage === allocator.end - 1);
  }

  /** Copies the next few pages. Call this only if {@link isDue} is true. */
  step(write: Write): void {
    this.batch ??= this.planBatch();
    this.advance(this.batch, this.stepPages, write);
  }

  /** Commits the pages that were copied so far. Call this before the store is closed. */
  finish(write: Write): void {
    if (this.batch !== null) this.advance(this.batch, 0, write);
  }

  private planBatch(): Batch {
    const { allocatedCount, end } = this.tables.allocator;
    const run = this.lastRun!;
    const { pages } = run.list!;
    const batchPages = Math.max(this.stepPages, Math.ceil(pages.length * BATCH_FRACTION));
    // Only pages numbered `allocatedCount` or higher are moved. The free pages below that number
    // are exactly enough to receive them.
    const firstPage = Math.max(allocatedCount, end - batchPages);
    const indexes: number[] = [];
    pages.forEach((page, index) => {
      if (page >= firstPage) indexes.push(index);
    });
    return { run, indexes, targets: [] };
  }

  /**
   * Copies up to `pageCountMax` pages, and commits the batch if it is complete or no page was
   * copied.
   */
  private advance(batch: Batch, pageCountMax: number, write: Write): void {
    const { tables } = this;
    const { blocks, allocator } = tables;
    const { run, indexes, targets } = batch;
    // A compaction may have replaced the run since the last step.
    if (!tables.runs.includes(run)) {
      this.abandon(batch);
      return;
    }
    const list = run.list!;
    const pagesAt = (some: readonly number[]) => some.map((index) => list.pages[index]!);
    // New runs may have taken the free pages since the batch was planned.
    const count = Math.min(pageCountMax, this.freeCount, indexes.length - targets.length);
    const sources = pagesAt(indexes.slice(targets.length, targets.length + count));
    const isLast = count === 0 || targets.length + count === indexes.length;
    const movedIndexes = isLast ? indexes.slice(0, targets.length + count) : [];
    let moved = list;
    this.hasStarted = write(() => {
      targets.push(...allocator.write(blocks.readAll(sources), count));
      if (!isLast) return;
      moved = list.moved(movedIndexes, targets);
      tables.writeList(run.number, moved);
    });
    if (!this.hasStarted) this.abandon(batch);
    else if (isLast) {
      this.batch = null;
      run.list = moved;
      allocator.retire(pagesAt(movedIndexes));
    }
  }

  private abandon({ targets }: Batch): void {
    this.batch = null;
    this.tables.allocator.free(targets);
  }
}
