/** Schedules the compactions of a store. */

import { Compaction } from './compaction.ts';
import type { OrderedTables } from './ordered-tables.ts';
import type { Run } from './run.ts';

/** Larger merges are left to a session that lasts longer: nobody should wait for them on close. */
const ON_CLOSE_COUNT_MAX = 500_000;

/**
 * The merges that are under way.
 *
 * A merge is due when enough was written elsewhere to pay for its next step: see {@link Compaction}.
 */
export class CompactionScheduler {
  private readonly tables: OrderedTables;
  private compactions: readonly Compaction[] = [];
  /** The disk has had no room for a merge. One that nobody waits for must not fill it again and again. */
  private hitDiskFull = false;

  constructor(tables: OrderedTables) {
    this.tables = tables;
  }

  /**
   * Begins those that are wanted. Call this when the file takes writes, and when there is another
   * run.
   */
  plan(isOnOpen = false): void {
    // The disk takes writes again because a merge was given up. That one waits for the next run.
    if (isOnOpen && this.hitDiskFull) return;
    const isBusy = (run: Run) => this.compactions.some(({ runs }) => runs.includes(run));
    for (;;) {
      const runs = this.tables.runs.findCompactable(isBusy);
      if (runs === null) return;
      this.compactions = [...this.compactions, new Compaction(this.tables, runs, isOnOpen)];
    }
  }

  /** A merge whose next step must not wait; `undefined` if there is none. */
  get due(): Compaction | undefined {
    return this.compactions.find(({ isDue }) => isDue);
  }

  /** A merge that earlier sessions have left. It is done when there is nothing else to do. */
  get overdue(): Compaction | undefined {
    return this.compactions.find(({ isOverdue }) => isOverdue);
  }

  /** A merge that gives space back. It is done while the store is at rest. */
  get reclaiming(): Compaction | undefined {
    return this.hitDiskFull
      ? undefined
      : this.compactions.find(({ reclaimsSpace }) => reclaimsSpace);
  }

  /** Late ones that do not take long. A session does them before it ends. */
  get dueOnClose(): readonly Compaction[] {
    return this.compactions.filter(
      ({ isOverdue, remainingCount }) => isOverdue && remainingCount <= ON_CLOSE_COUNT_MAX,
    );
  }

  has(compaction: Compaction): boolean {
    return this.compactions.includes(compaction);
  }

  /** Lets all go on, because this many rows were written elsewhere. */
  addBudget(rowCount: number): void {
    for (const compaction of this.compactions) compaction.addBudget(rowCount);
  }

  /** @param isDone The merged run is there. Otherwise the merge is given up. */
  end(compaction: Compaction, isDone: boolean): void {
    this.hitDiskFull = !isDone;
    if (!isDone) compaction.abort();
    this.compactions = this.compactions.filter((other) => other !== compaction);
  }
}
