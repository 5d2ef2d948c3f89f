/**
 * A thread of a world. It runs turns and waits for timers as `workers/thread/node-thread.ts` does,
 * but without an event loop.
 *
 * Invariant: it asks for a turn only where a real thread does. So a bug that lets a real thread
 * sleep although mail waits shows here too.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import type { NodeCell } from '../../core/runtime/node-cell.ts';
import { type TurnEnvironment, type TurnLimits, TurnRunner } from '../../core/runtime/turn.ts';
import type { RunQueue } from './run-queue.ts';

interface VirtualThreadOptions {
  /** Also the number of its task in the run queue. */
  readonly index: number;
  readonly limits: TurnLimits;
  readonly runQueue: RunQueue;
  readonly clock: { readonly nowMs: number };
  readonly environment: Pick<TurnEnvironment, 'route' | 'onCellFailed'>;
  /** Milliseconds by which a node's wall clock is ahead. */
  readonly skewOf: (node: ActorAddress, wallMs: number) => number;
  /** Calls back at a time. */
  readonly at: (timeMs: number, action: () => void) => void;
}

export class VirtualThread {
  readonly runner: TurnRunner;
  /** How long a turn takes. The next one begins no earlier. */
  turnMs = 0;
  /** When the next timer fires; Infinity if a turn comes first. */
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

  /** Runs the thread's task: one turn of all its nodes. */
  runTurn(wallMs: number): void {
    const { clock, skewOf } = this.options;
    this.isQueued = false;
    this.isTurnDue = false;
    for (const cell of this.runner.all()) cell.wallSkewMs = skewOf(cell.self, wallMs);
    this.runner.run(clock.nowMs, wallMs);
    if (this.turnMs > 0) this.stayBusy();
    if (this.runner.hasWork(clock.nowMs)) this.scheduleTurn();
    else if (!this.isTurnDue) this.timerDueMs = this.runner.dueMs;
  }

  /** Takes a node off the thread and discards its store. */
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
