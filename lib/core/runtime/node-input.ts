/**
 * Passes a node's input to its actor during a turn (`turn.ts`): first its due timers, and then a
 * bounded number of messages.
 */
import { requesterOf } from '../protocol/messages.ts';
import { queueTimeoutMs, rejectionOf } from '../protocol/rejections.ts';
import { VERY_SLOW_FSYNC_MS } from '../store/fsync-timer.ts';
import type { NodeCell } from './node-cell.ts';

/**
 * The queueing time below which a message's timeout is not checked. Almost all messages are
 * dequeued sooner.
 */
const LATE_MS_MIN = 1;

/**
 * Returns true if the node has not started yet, has a due timer, or has a message that it can
 * handle now.
 */
export function hasInput(cell: NodeCell, nowMs: number): boolean {
  const { hasStarted, isWaiting, mailbox } = cell;
  if (!hasStarted) return true;
  const hasMessage = mailbox.next(isWaiting || cell.isMetered) !== null;
  return (hasMessage || inputDueMs(cell, nowMs) <= nowMs) && !cell.isBlocked;
}

/** Returns the time of a node's next timer, or of the next message that its capacity holds back. */
export function inputDueMs(cell: NodeCell, nowMs: number): number {
  const dueMs = timerDueMs(cell, nowMs);
  return cell.isMetered ? Math.min(dueMs, cell.meter.dueMs(cell.mailbox)) : dueMs;
}

/**
 * Returns the time of a node's next timer, or Infinity while it waits for a very slow fsync. Nodes
 * often share a disk, and would otherwise take its stall for the failure of all their peers.
 */
function timerDueMs({ timers, awaitsFsync, store }: NodeCell, nowMs: number): number {
  const isStuck = awaitsFsync && nowMs - (store.fsyncTimer?.sinceMs ?? nowMs) >= VERY_SLOW_FSYNC_MS;
  return isStuck ? Number.POSITIVE_INFINITY : timers.dueMs;
}

/**
 * Starts the node if necessary, and then handles its due timers and at most `countMax` messages.
 *
 * @returns the number of messages dequeued
 */
export function handle(cell: NodeCell, countMax: number): number {
  const { actor, mailbox, meter, timers } = cell;
  if (!cell.hasStarted) {
    cell.hasStarted = true;
    actor.start(cell);
    cell.endHandler();
  }
  // Timers that this turn schedules do not fire until the next turn.
  const lastTimer = timers.lastId;
  while (timerDueMs(cell, cell.nowMs) <= cell.nowMs) {
    const timer = timers.takeDue(cell.nowMs, lastTimer);
    if (timer === null) break;
    actor.receive(cell, cell.self, timer);
    cell.endHandler();
  }
  let count = 0;
  for (; count < countMax; count++) {
    const lane = cell.isMetered ? meter.admit(mailbox, cell.nowMs) : mailbox.next(cell.isWaiting);
    if (lane === null) break;
    const message = lane.shift();
    const source = lane.takenSource;
    // The second pass of a turn takes messages that have arrived since the turn read the clock.
    const waitedMs = Math.max(0, cell.nowMs - lane.takenArrivalMs);
    mailbox.takenCount++;
    mailbox.waitedMs += waitedMs;
    if (waitedMs >= LATE_MS_MIN && waitedMs >= queueTimeoutMs(message)) {
      mailbox.expiredCount++;
      const rejection = rejectionOf(message, cell.self);
      if (rejection !== null) cell.send(requesterOf(source, message), rejection);
      cell.endHandler();
      continue;
    }
    meter.onReceived(message);
    cell.takenSources.push(source);
    cell.takenMessages.push(message);
    actor.receive(cell, source, message);
    cell.endHandler();
  }
  if (count < countMax) {
    cell.hasRead = false;
    cell.hasWrite = false;
  }
  actor.endTurn(cell);
  cell.endHandler();
  return count;
}
