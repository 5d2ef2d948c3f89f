/**
 * Lets the file of blocks shrink. A merge writes behind the runs that it replaces, which leaves free
 * pages before those in use. When they are half of the file, the last pages are copied into them.
 *
 * Invariant: a copy is durable before the list of its run names it, and the page that it replaces is
 * only retired.
 */
import type { Run } from './run.ts';
import type { RunTables } from './run-tables.ts';

export class BlockMoves {
  private readonly tables: RunTables;
  private readonly stepPages: number;
  /** Moves have begun, and go on although less than half of the file is free. */
  private isUnderWay = false;

  /** @param stepPages The most pages that a step moves. So many free ones are no reason for a step. */
  constructor(tables: RunTables, stepPages: number) {
    this.tables = tables;
    this.stepPages = stepPages;
  }

  get isDue(): boolean {
    const { end, takenCount, isUnsettled } = this.tables.space;
    if (isUnsettled) return false;
    const freeCount = end - takenCount;
    this.isUnderWay &&= freeCount > this.stepPages;
    const isSparse = freeCount > this.stepPages && 2 * freeCount >= end - this.stepPages;
    return (this.isUnderWay || isSparse) && this.lastRun !== undefined;
  }

  /** The run that has the last page; `undefined` if a run that is being written has it. */
  private get lastRun(): Run | undefined {
    const { runs, space } = this.tables;
    return runs.find(({ list }) => list?.lastPage === space.end - 1);
  }

  /**
   * Moves some pages. Call this if it {@link isDue}.
   *
   * @param write Runs a transaction. Returns `false` if the disk refuses it.
   */
  step(write: (work: () => void) => boolean): void {
    const { tables } = this;
    const { blocks, space } = tables;
    const run = this.lastRun!;
    const list = run.list!;
    // There are as many free pages before `takenCount` as taken ones from there on.
    const firstPage = Math.max(space.takenCount, space.end - this.stepPages);
    const indexes: number[] = [];
    list.pages.forEach((page, index) => {
      if (page >= firstPage) indexes.push(index);
    });
    const sources = indexes.map((index) => list.pages[index]!);
    let [targets, moved] = [[] as number[], list];
    this.isUnderWay = write(() => {
      targets = space.write(blocks.readAll(sources), sources.length);
      moved = list.moved(indexes, targets);
      tables.writeList(run.number, moved);
    });
    if (!this.isUnderWay) {
      space.giveBack(targets);
      return;
    }
    run.list = moved;
    space.retire(sources);
  }
}
