/**
 * Shrinks the block file. A merge writes its result after the runs that it replaces, which leaves free
 * pages before those in use. When half of the file is free, the last pages are copied into the free ones.
 *
 * A run's block list is rewritten as a whole, so doing that after each step would take quadratic time.
 * Pages are therefore moved in batches that grow with the run. Each step copies a bounded number of pages,
 * and the last step of a batch commits the list.
 *
 * Invariant: the copy of a page is durable before the block list names it, and the original is only
 * retired. Until then the copy belongs to no run, so a crash loses nothing.
 */
import type { Run } from './run.ts';
import type { RunTables } from './run-tables.ts';

/** A batch covers the last pages of the file, as many as this fraction of the run has. */
const BATCH_FRACTION = 1 / 8;

/** Runs a transaction. Returns `false` if the disk rejects it. */
type Write = (work: () => void) => boolean;

interface Batch {
  readonly run: Run;
  /** The positions in the run's block list of the pages to move. */
  readonly indexes: readonly number[];
  /** The pages to which the first of them have been copied. */
  readonly targets: number[];
}

export class Defragmenter {
  private readonly tables: RunTables;
  private readonly stepPages: number;
  /** Once moves have started, they continue even though less than half of the file is free. */
  private hasStarted = false;
  private batch: Batch | null = null;

  /** @param stepPages The most pages that a step copies. This many free pages may remain in the file. */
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

  /** The run that has the last page, or `undefined` if a run that is still being written has it. */
  private get lastRun(): Run | undefined {
    const { runs, allocator } = this.tables;
    return runs.find(({ list }) => list?.lastPage === allocator.end - 1);
  }

  /** Copies some pages. Call this only if it {@link isDue}. */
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
    // There are as many free pages before `allocatedCount` as there are taken ones from there on.
    const firstPage = Math.max(allocatedCount, end - batchPages);
    const indexes: number[] = [];
    pages.forEach((page, index) => {
      if (page >= firstPage) indexes.push(index);
    });
    return { run, indexes, targets: [] };
  }

  /** Copies up to this many pages, and commits the batch if it is complete or no page was copied. */
  private advance(batch: Batch, pageCountMax: number, write: Write): void {
    const { tables } = this;
    const { blocks, allocator } = tables;
    const { run, indexes, targets } = batch;
    // A merge may have replaced the run since the last step.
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
