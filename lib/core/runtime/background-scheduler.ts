/**
 * The scheduler for all background work of a thread, which worker threads and the simulator call
 * after their turns. There are two kinds of work: the stores' flushes and checkpoints, and the
 * nodes' *steps*, such as one batch of a transfer, a repair or the scrub.
 *
 * Without requests, all work runs immediately and in full batches. While requests arrive, the thread
 * is *contended*. Work then runs in slices of about a millisecond, and each slice is followed by a
 * pause that keeps background work within its share of the thread. Admission control (Dynamo §6.5)
 * sets that share for steps. It does not throttle flushes, because the rate of writes paces those.
 * A store that is opening or closing has no node, and yields by itself (`workers/storage/wal/disk-steps.ts`).
 *
 * Invariants:
 * 1. Background work takes at most {@link SHARE_MAX} of a contended thread. Only overdue flushes are
 *    exempt, because their nodes would soon stall.
 * 2. No work is starved, even under a load that never pauses. The two kinds take turns, and so do the
 *    nodes within each kind.
 */
import type { NodeCell } from './node-cell.ts';

/** A thread is contended for this long after a request. */
const CONTENDED_MS = 100;
/** The target duration of a slice. A request that arrives during a slice waits for the rest of it. */
const SLICE_MS = 1;
/** The typical duration of a step with a full batch, which is also the longest slice. */
const FULL_BATCH_MS = 4;
/**
 * The range of the thread's time that admission control can give to background work. The minimum is
 * high because requests are also slower until a ring change or a repair has ended.
 */
const SHARE_MIN = 1 / 3;
const SHARE_MAX = 1 / 2;
/** The unused time that later slices may make up for. It covers the resolution of the thread's timer. */
const CREDIT_MS = 2;
/** The longest time for which background work yields to requests. */
const YIELD_MS = 5;
/**
 * The longest pause, so that one stalled slice does not stop all work for long. A flush that is ahead
 * of its schedule always pauses this long, because it also competes with requests for the disk.
 */
const PAUSE_MS_MAX = 20;
/** The most stores that run a full batch between two turns, because a request may arrive meanwhile. */
const STORE_COUNT_MAX = 8;

/** The operations of the turn runner that the scheduler uses. */
interface Runner {
  readonly awake: readonly NodeCell[];
  hasWork(nowMs: number): boolean;
  maintain(cell: NodeCell, sliceMs?: number): void;
  runStep(cell: NodeCell, nowMs: number, wallMs: number): void;
}

/** Runs a piece of work, and returns its duration in milliseconds. The simulator models the duration. */
export type Stopwatch = (work: () => void) => number;

type WorkKind = 'store' | 'steps';

/** The next slice of one kind of work. */
interface Slice {
  readonly kind: WorkKind;
  readonly cell: NodeCell;
  readonly dueMs: number;
}

export class BackgroundScheduler {
  /** The arrival time of the latest request. */
  requestMs = Number.NEGATIVE_INFINITY;
  private readonly runner: Runner;
  /** The current target for a slice. It grows with the turns, which requests wait for anyway. */
  private sliceMs = SLICE_MS;
  /** The end of the pause after the last slice. */
  private readyMs = 0;
  /** The end of the last slice of each kind. */
  private readonly endMs: Record<WorkKind, number> = { store: 0, steps: 0 };
  /** The position among the awake nodes at which {@link runAll} continues. */
  private firstIndex = 0;

  constructor(runner: Runner) {
    this.runner = runner;
  }

  isContended(nowMs: number): boolean {
    return nowMs - this.requestMs < CONTENDED_MS;
  }

  /** The fraction of a full batch that fits in a slice. */
  get batchFraction(): number {
    return this.sliceMs / FULL_BATCH_MS;
  }

  /** Records the duration of a turn that handled messages. */
  onTurn(tookMs: number): void {
    const averageMs = this.sliceMs + (Math.min(tookMs, FULL_BATCH_MS) - this.sliceMs) / 8;
    this.sliceMs = Math.max(SLICE_MS, averageMs);
  }

  /**
   * Runs the background work that is due.
   *
   * @returns the time at which the thread must call this again, or Infinity if no work is waiting
   */
  run(nowMs: number, wallMs: number, time: Stopwatch): number {
    if (!this.isContended(nowMs)) return this.runAll(nowMs, wallMs);
    const slice = this.nextSlice(nowMs);
    if (slice === null) return Number.POSITIVE_INFINITY;
    if (slice.dueMs > nowMs) return slice.dueMs;
    const hasMessages = this.runner.hasWork(nowMs);
    if (hasMessages && nowMs < Math.max(this.endMs.store, this.endMs.steps) + YIELD_MS)
      return nowMs;

    const { kind, cell } = slice;
    const tookMs =
      kind === 'steps'
        ? this.runSteps(cell, nowMs, wallMs, time)
        : this.runStore(cell, nowMs, hasMessages, time);
    this.endMs[kind] = cell.sliceEndMs[kind] = nowMs + tookMs;
    return this.nextSlice(nowMs)?.dueMs ?? Number.POSITIVE_INFINITY;
  }

  /** Runs the steps that are still waiting, and one batch of each of the next stores with work. */
  private runAll(nowMs: number, wallMs: number): number {
    const { awake } = this.runner;
    const { firstIndex } = this;
    this.firstIndex = 0;
    let dueMs = Number.POSITIVE_INFINITY;
    let storeCount = 0;
    for (let offset = 0, { length } = awake; offset < length; offset++) {
      const index = (firstIndex + offset) % length;
      const cell = awake[index]!;
      while (cell.hasStep) this.runner.runStep(cell, nowMs, wallMs);
      if (cell.state !== 'running' || !cell.hasStoreWork) continue;
      // A store without a backlog only checks for work, and its node cannot sleep until it has.
      if (cell.backlog !== 'none' && ++storeCount > STORE_COUNT_MAX) {
        this.firstIndex = index;
        return nowMs;
      }
      this.runner.maintain(cell);
      if (cell.hasStoreWork || cell.hasStep) dueMs = nowMs;
    }
    return dueMs;
  }

  private nextSlice(nowMs: number): Slice | null {
    const { runner, readyMs, endMs } = this;
    let store: Slice | null = null;
    for (const cell of runner.awake) {
      const { backlog } = cell;
      if (backlog === 'none') continue;
      const earliestMs = backlog === 'optional' ? endMs.store + PAUSE_MS_MAX : 0;
      // Work that is due, such as the probe of a full disk, eventually ranks with overdue flushes.
      const isStarved =
        backlog === 'due' && nowMs >= Math.max(readyMs, cell.sliceEndMs.store + PAUSE_MS_MAX);
      const dueMs = backlog === 'overdue' || isStarved ? 0 : Math.max(readyMs, earliestMs);
      store = firstOf(store, { kind: 'store', cell, dueMs });
    }
    let steps: Slice | null = null;
    for (const cell of runner.awake) {
      if (!cell.hasStep) continue;
      // Steps yield to overdue flushes, because they add to what must be flushed.
      const yields = store?.cell.backlog === 'overdue';
      const dueMs = Math.max(readyMs, yields ? endMs.steps + YIELD_MS : 0);
      steps = firstOf(steps, { kind: 'steps', cell, dueMs });
    }
    if (store === null || steps === null) return store ?? steps;
    const leadMs = Math.max(nowMs, steps.dueMs) - Math.max(nowMs, store.dueMs);
    return (leadMs || endMs.steps - endMs.store) > 0 ? store : steps;
  }

  /** Runs a node's steps until they have used a good part of a slice. Most only check for work. */
  private runSteps(cell: NodeCell, nowMs: number, wallMs: number, time: Stopwatch): number {
    let tookMs = 0;
    while (cell.hasStep && tookMs < this.sliceMs / 4) {
      tookMs += time(() => this.runner.runStep(cell, nowMs, wallMs));
    }
    this.pause(nowMs, tookMs, SHARE_MIN + cell.backgroundShare * (SHARE_MAX - SHARE_MIN));
    return tookMs;
  }

  private runStore(cell: NodeCell, nowMs: number, hasMessages: boolean, time: Stopwatch): number {
    const isOverdue = cell.backlog === 'overdue';
    let tookMs = 0;
    for (const other of this.runner.awake) {
      // A saturated thread has few slices, so all overdue flushes share each one.
      if (other !== cell && !(hasMessages && other.backlog === 'overdue')) continue;
      tookMs += time(() => this.runner.maintain(other, this.sliceMs));
    }
    if (!isOverdue) this.pause(nowMs, tookMs, SHARE_MAX);
    return tookMs;
  }

  /** Delays the next slice, so that the one that just ran amounts to `share` of the thread's time. */
  private pause(startMs: number, tookMs: number, share: number): void {
    const fromMs = Math.max(this.readyMs, startMs - CREDIT_MS);
    this.readyMs = Math.min(fromMs + tookMs / share, startMs + tookMs + PAUSE_MS_MAX);
  }
}

/** Returns the slice that is due first, or else the one whose node has waited longer. */
function firstOf(one: Slice | null, other: Slice): Slice {
  if (one === null) return other;
  const { kind } = one;
  const order = one.dueMs - other.dueMs || one.cell.sliceEndMs[kind] - other.cell.sliceEndMs[kind];
  return order <= 0 ? one : other;
}

/** The time that a step counts against the share in virtual time, where it does not block the thread. */
const MODELED_STEP_MS = 0.125;

/** Runs a step in virtual time, and returns the duration that it is assumed to have. */
export function modeledDurationOf(work: () => void): number {
  work();
  return MODELED_STEP_MS;
}
