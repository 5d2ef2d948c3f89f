/**
 * The nodes that the turns of a thread visit. An idle node sleeps until a message arrives, a timer is
 * due or its store has work, so the cost of a turn does not depend on the number of idle nodes.
 *
 * Invariant: a sleeping node has no input, output or backlog, and has a queued wakeup that is no later
 * than its first timer.
 */
import { DelayQueue } from '../base/delay-queue.ts';
import type { NodeCell } from './node-cell.ts';

/** Up to this many nodes stay awake, because visiting them costs less than queueing their wakeups. */
const AWAKE_COUNT_MAX = 8;

/**
 * Timers wake at most this many nodes for one turn, in the order of their due times. A request would
 * otherwise wait at each of its steps for the polls of hundreds of nodes.
 */
const WAKE_COUNT_MAX = 32;

export class AwakeCells {
  /** The nodes that are awake. A removal replaces the array, so it does not disturb a running loop. */
  list: NodeCell[] = [];
  /** An entry is stale unless its time is the `wakeMs` of its node. */
  private readonly wakeups = new DelayQueue<NodeCell>();

  /** The earliest time at which a sleeping node may have a due timer, or Infinity. */
  get dueMs(): number {
    return this.wakeups.dueMs;
  }

  add(cell: NodeCell): void {
    this.list.push(cell);
  }

  remove(cell: NodeCell): void {
    cell.isAsleep = false;
    this.list = this.list.filter((other) => other !== cell);
  }

  wake(cell: NodeCell): void {
    if (!cell.isAsleep) return;
    cell.isAsleep = false;
    this.list.push(cell);
  }

  /** Lets the idle nodes sleep, and wakes those whose timers are due. Call this before a turn. */
  update(nowMs: number): void {
    const { wakeups } = this;
    if (this.list.length > AWAKE_COUNT_MAX)
      this.list = this.list.filter((cell) => !this.trySleep(cell));
    const countMax = this.list.length + WAKE_COUNT_MAX;
    while (wakeups.dueMs <= nowMs && this.list.length < countMax) {
      const cell = wakeups.pop();
      if (cell.wakeMs > nowMs) continue;
      cell.wakeMs = Number.POSITIVE_INFINITY;
      this.wake(cell);
    }
  }

  private trySleep(cell: NodeCell): boolean {
    const { dueMs } = cell.timers;
    if (!isIdle(cell)) return false;
    cell.isAsleep = true;
    if (dueMs < cell.wakeMs) {
      cell.wakeMs = dueMs;
      this.wakeups.push(dueMs, cell);
    }
    return true;
  }
}

function isIdle(cell: NodeCell): boolean {
  const { actor, store } = cell;
  if (!cell.hasStarted || cell.isWaiting || cell.state !== 'running') return false;
  if (cell.mailbox.count > 0 || cell.outboxMessages.length > 0 || actor.queueDepth > 0)
    return false;
  if (store.durableNumber < store.commitNumber || cell.delay.isReporting) return false;
  // Under contention, the scheduler runs only the store work that the backlog shows. Any other
  // can wait for the node's next turn.
  if (cell.hasStoreWork && !cell.isContended) return false;
  return actor.steps?.isEmpty !== false && cell.backlog === 'none';
}
