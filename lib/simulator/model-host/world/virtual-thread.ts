/**
 * A simulated worker thread. It runs turns and waits for timers like
 * `workers/thread/node-thread.ts`, but without an event loop.
 *
 * Invariant: it schedules a turn only when a real thread would. A lost wakeup, which leaves a real
 * thread asleep while messages are waiting, therefore also occurs here.
 */
import type { ActorAddress } from '../../../core/base/address.ts';
import { modeledDurationOf } from '../../../core/runtime/background-scheduler.ts';
import type { NodeCell } from '../../../core/runtime/node-cell.ts';
import { type TurnEnvironment, type TurnLimits, TurnRunner } from '../../../core/runtime/turn.ts';
import type { RunQueue } from './run-queue.ts';

interface VirtualThreadOptions {
  /** The index of the thread, which is also its task number in the run queue. */
  readonly index: number;
  readonly limits: TurnLimits;
  readonly runQueue: RunQueue;
  readonly clock: { readonly nowMs: number };
  readonly environment: Pick<TurnEnvironment, 'route' | 'deliverRouted' | 'onCellFailed'>;
  /** Returns how many milliseconds a node's wall clock is ahead of the simulation's true time. */
  readonly skewOf: (node: ActorAddress, wallMs: number) => number;
  /** Runs `action` at the virtual time `timeMs`. */
  readonly at: (timeMs: number, action: () => void) => void;
}

export class VirtualThread {
  readonly runner: TurnRunner;
  /**
   * The virtual duration of each turn (one batch of messages and timers). The next turn cannot
   * start until it has elapsed.
   */
  turnMs = 0;
  /**
   * The virtual time at which the next timer fires, or Infinity if the thread is already scheduled
   * to run.
   */
  timerDueMs = Number.POSITIVE_INFINITY;
  private readonly options: VirtualThreadOptions;
  private isTurnDue = false;
  private isQueued = false;
  private busyUntilMs = 0;

  constructor(options: VirtualThreadOptions) {
    this.options = options;
    this.runner = new TurnRunner(options.limits, {
      ...options.environment,
      onReleased: () => this.scheduleTurn(),
    });
  }

  get index(): number {
    return this.options.index;
  }

  scheduleTurn(): void {
    const { clock, runQueue, index } = this.options;
    this.isTurnDue = true;
    this.timerDueMs = Number.POSITIVE_INFINITY;
    if (this.isQueued || this.busyUntilMs > clock.nowMs) return;
    this.isQueued = true;
    runQueue.add(index);
  }

  /**
   * Runs one turn of the thread, in which each of its nodes processes a batch of messages and
   * timers.
   */
  runTurn(wallMs: number): void {
    const { clock, skewOf } = this.options;
    this.isQueued = false;
    this.isTurnDue = false;
    for (const cell of this.runner.all()) cell.wallSkewMs = skewOf(cell.self, wallMs);
    this.runner.run(clock.nowMs, wallMs);
    const sliceDueMs = this.runner.background.run(clock.nowMs, wallMs, modeledDurationOf);
    if (this.turnMs > 0) this.stayBusy();
    if (sliceDueMs <= clock.nowMs || this.runner.hasWork(clock.nowMs)) this.scheduleTurn();
    else if (!this.isTurnDue) this.timerDueMs = Math.min(this.runner.dueMs, sliceDueMs);
  }

  /** Removes a node from the thread and closes its store without committing. */
  drop(cell: NodeCell): void {
    this.runner.remove(cell.self);
    cell.state = 'stopped';
    cell.store.discard();
  }

  private stayBusy(): void {
    const { clock, at } = this.options;
    this.busyUntilMs = clock.nowMs + this.turnMs;
    at(this.busyUntilMs, () => {
      if (this.isTurnDue) this.scheduleTurn();
    });
  }
}
