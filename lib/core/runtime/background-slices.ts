/**
 * Chooses the background work that a contended thread does between its turns, within the thread's
 * budget (`background-budget.ts`). The kinds of work have this order:
 *
 * 1. Overdue flushes, which do not wait for the budget, because their nodes would soon stall.
 * 2. Flushes and checkpoints that are due, and the nodes' own steps, such as transfers and repairs.
 * 3. The stores' optional work, such as flushing ahead of schedule.
 *
 * Invariant: the nodes take turns within each kind, so none of them is starved.
 */
import type { BackgroundBudget } from './background-budget.ts';
import type { NodeCell } from './node-cell.ts';

/** Optional work is charged this many times its duration, because it also competes for the disk. */
const OPTIONAL_WEIGHT = 16;

/** Overdue flushes hold back the other work for at most this long, so that it still finishes. */
const OVERDUE_MS_MAX = 10;

/** While a node and its store both have work, the node's steps get one in this many slices. */
const STEP_INTERVAL = 4;

/** The operations of the turn runner that slices use. */
export interface SliceRunner {
  readonly budget: BackgroundBudget;
  all(): Iterable<NodeCell>;
  hasWork(nowMs: number): boolean;
  maintain(cell: NodeCell, sliceMs: number): void;
  runStep(cell: NodeCell, nowMs: number, wallMs: number): void;
}

export class BackgroundSlices {
  private readonly runner: SliceRunner;
  private readonly now: () => number;
  private sliceCount = 0;
  private lastDueMs = 0;

  /** @param now Reads the clock of the turns, which must advance while work runs. */
  constructor(runner: SliceRunner, now: () => number) {
    this.runner = runner;
    this.now = now;
  }

  /** The time at which the next slice may run, or Infinity if there is no work. */
  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const cell of this.runner.all()) {
      const { backlog } = cell;
      if (backlog === 'overdue') return 0;
      if (backlog !== 'none' || cell.hasStep) dueMs = this.runner.budget.readyMs;
    }
    return dueMs;
  }

  /** Runs the next slice, unless the budget is used up or messages are waiting. */
  run(wallMs: number): void {
    const { runner } = this;
    const { budget } = runner;
    const startMs = this.now();
    const isSaturated = runner.hasWork(startMs);
    if (startMs < this.dueMs || (isSaturated && !budget.isStarved(startMs))) return;
    const cells = [...runner.all()].sort((a, b) => a.sliceNumber - b.sliceNumber);
    const overdue = cells.filter(({ backlog }) => backlog === 'overdue');
    const due = cells.find(({ backlog, hasStep }) => backlog === 'due' || hasStep);
    if (due !== undefined && (overdue.length === 0 || startMs - this.lastDueMs >= OVERDUE_MS_MAX)) {
      this.lastDueMs = startMs;
      this.runDue(due, wallMs);
    } else if (overdue.length > 0) {
      for (const cell of isSaturated ? overdue : overdue.slice(0, 1)) this.maintain(cell);
    } else this.maintain(cells.find(({ backlog }) => backlog === 'optional')!);
    const isOptional = due === undefined && overdue.length === 0;
    budget.charge(startMs, this.now(), isOptional ? OPTIONAL_WEIGHT : 1);
  }

  /** Gives a slice to a node or its store. The store gets most, because the node's steps fill it. */
  private runDue(cell: NodeCell, wallMs: number): void {
    const isStoreNext =
      cell.backlog === 'due' && (!cell.hasStep || ++cell.contestCount % STEP_INTERVAL !== 0);
    if (isStoreNext) this.maintain(cell);
    else this.runSteps(cell, wallMs);
  }

  private maintain(cell: NodeCell): void {
    cell.sliceNumber = ++this.sliceCount;
    this.runner.maintain(cell, this.runner.budget.sliceMs);
  }

  /** Runs a node's steps until one of them has taken a considerable part of the slice. */
  private runSteps(cell: NodeCell, wallMs: number): void {
    const { budget } = this.runner;
    const startMs = this.now();
    let nowMs = startMs;
    cell.sliceNumber = ++this.sliceCount;
    while (cell.hasStep && nowMs - startMs < budget.sliceMs / 4) {
      this.runner.runStep(cell, nowMs, wallMs);
      nowMs = this.now();
    }
    budget.adapt(nowMs - startMs);
  }
}
