/**
 * The compaction scheduler, which starts a store's compactions (`compaction.ts`) and classifies
 * them for the background writer. In order of priority, a compaction is:
 *
 * - due if flushes have given it enough budget for its next step;
 * - overdue if earlier sessions left it unfinished, so it runs when nothing else needs to;
 * - reclaiming if it would drop half of its rows, so it runs while the store is idle.
 *
 * Invariant: two compactions never share a run.
 */

import { Compaction } from './compaction.ts';
import type { OrderedTables } from './ordered-tables.ts';
import type { Run } from './run.ts';

/**
 * The maximum number of rows in a compaction that runs on close. Larger ones would delay the
 * shutdown, so they wait for a longer session.
 */
const ON_CLOSE_COUNT_MAX = 500_000;

export class CompactionScheduler {
  private readonly tables: OrderedTables;
  private compactions: readonly Compaction[] = [];
  /**
   * True if the last compaction was aborted on a full disk. Optional compactions then pause, so
   * that they do not fill the disk repeatedly.
   */
  private hitDiskFull = false;

  constructor(tables: OrderedTables) {
    this.tables = tables;
  }

  /**
   * Starts all compactions that the current runs call for. Call this when the store becomes
   * writable, and after each new run.
   */
  plan(isOnOpen = false): void {
    // The last compaction was aborted on a full disk, and that may be what made the store writable
    // again. Restarting it now would refill the disk, so it waits until the next sorted run is
    // written.
    if (isOnOpen && this.hitDiskFull) return;
    const isBusy = (run: Run) => this.compactions.some(({ runs }) => runs.includes(run));
    for (;;) {
      const runs = this.tables.runs.findCompactable(isBusy);
      if (runs === null) return;
      this.compactions = [...this.compactions, new Compaction(this.tables, runs, isOnOpen)];
    }
  }

  /**
   * A compaction that has enough budget for its next step, or `undefined` if there is none. Flushes
   * add to the budget.
   */
  get due(): Compaction | undefined {
    return this.compactions.find(({ isDue }) => isDue);
  }

  /** A compaction that earlier sessions left unfinished. It runs when there is no other work. */
  get overdue(): Compaction | undefined {
    return this.compactions.find(({ isOverdue }) => isOverdue);
  }

  /** A compaction that would free at least half of its rows. It runs while the store is idle. */
  get reclaiming(): Compaction | undefined {
    return this.hitDiskFull
      ? undefined
      : this.compactions.find(({ reclaimsSpace }) => reclaimsSpace);
  }

  /**
   * The compactions that earlier sessions left unfinished, and that are small enough to be finished
   * when the store closes.
   */
  get dueOnClose(): readonly Compaction[] {
    return this.compactions.filter(
      ({ isOverdue, remainingCount }) => isOverdue && remainingCount <= ON_CLOSE_COUNT_MAX,
    );
  }

  has(compaction: Compaction): boolean {
    return this.compactions.includes(compaction);
  }

  /**
   * Allows all compactions to read more input rows, in proportion to the number of rows that were
   * just flushed.
   */
  addBudget(rowCount: number): void {
    for (const compaction of this.compactions) compaction.addBudget(rowCount);
  }

  /**
   * Removes a compaction from the schedule.
   *
   * @param isDone True if the compaction has completed. Otherwise it is aborted.
   */
  end(compaction: Compaction, isDone: boolean): void {
    this.hitDiskFull = !isDone;
    if (!isDone) compaction.abort();
    this.compactions = this.compactions.filter((other) => other !== compaction);
  }
}
