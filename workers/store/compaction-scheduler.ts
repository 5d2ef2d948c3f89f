/** Schedules the compactions of a store. */
import type { OrderedTables } from './ordered-tables.ts';
import type { Run } from './run.ts';
import { RunMerge } from './run-merge.ts';

/** Larger merges are left to a session that lasts longer: nobody should wait for them on close. */
const LAST_MERGE_COUNT_MAX = 500_000;

/**
 * The merges that are under way.
 *
 * A merge is due when enough was written elsewhere to pay for its next step: see {@link RunMerge}.
 */
export class RunMerges {
  private readonly tables: OrderedTables;
  private merges: readonly RunMerge[] = [];
  /** The disk has had no room for a merge. One that nobody waits for must not fill it again and again. */
  private wasRefused = false;

  constructor(tables: OrderedTables) {
    this.tables = tables;
  }

  /**
   * Begins those that are wanted. Call this when the file takes writes, and when there is another
   * run.
   */
  plan(isFirst = false): void {
    // The disk takes writes again because a merge was given up. That one waits for the next run.
    if (isFirst && this.wasRefused) return;
    const isBusy = (run: Run) => this.merges.some(({ runs }) => runs.includes(run));
    for (;;) {
      const runs = this.tables.runs.findMergeable(isBusy);
      if (runs === null) return;
      this.merges = [...this.merges, new RunMerge(this.tables, runs, isFirst)];
    }
  }

  /** A merge whose next step must not wait; `undefined` if there is none. */
  get due(): RunMerge | undefined {
    return this.merges.find(({ isDue }) => isDue);
  }

  /** A merge that earlier sessions have left. It is done when there is nothing else to do. */
  get late(): RunMerge | undefined {
    return this.merges.find(({ isLate }) => isLate);
  }

  /** A merge that gives space back. It is done while the store is at rest. */
  get halving(): RunMerge | undefined {
    return this.wasRefused ? undefined : this.merges.find(({ isHalving }) => isHalving);
  }

  /** Late ones that do not take long. A session does them before it ends. */
  get short(): readonly RunMerge[] {
    return this.merges.filter(
      ({ isLate, restCount }) => isLate && restCount <= LAST_MERGE_COUNT_MAX,
    );
  }

  has(merge: RunMerge): boolean {
    return this.merges.includes(merge);
  }

  /** Lets all go on, because this many rows were written elsewhere. */
  pay(rowCount: number): void {
    for (const merge of this.merges) merge.pay(rowCount);
  }

  /** @param isDone The merged run is there. Otherwise the merge is given up. */
  end(merge: RunMerge, isDone: boolean): void {
    this.wasRefused = !isDone;
    if (!isDone) merge.giveUp();
    this.merges = this.merges.filter((other) => other !== merge);
  }
}
