/**
 * The timer queue of a node. A timer is a message that the node receives at a later time.
 */

import { assert } from '../base/assert.ts';
import { DelayQueue } from '../base/delay-queue.ts';
import type { Message } from '../protocol/messages.ts';
import type { TimerId } from './actor.ts';

/**
 * The number of canceled timers that may always stay in the queue. Without this slack, a short
 * queue would be rebuilt on almost every cancellation.
 */
const CANCELED_COUNT_MAX = 16;

/**
 * The timers of one node. Timers with the same due time fire in the order in which they were
 * scheduled. Canceled timers are removed lazily.
 *
 * Invariants:
 * 1. The first entry of the queue is never a canceled timer, so {@link Timers.dueMs} is the time of
 *    a timer that will fire.
 * 2. Canceled timers make up at most half of the queue, plus {@link CANCELED_COUNT_MAX} entries.
 */
export class Timers {
  private readonly queue = new DelayQueue<TimerId>();
  /**
   * The message of each active timer. A timer that is in the queue but not in this map was
   * canceled.
   */
  private readonly messages = new Map<TimerId, Message>();
  /** The due time of the next timer, or Infinity if there is none. */
  dueMs = Number.POSITIVE_INFINITY;
  /** The ID of the most recently scheduled timer. */
  lastId = 0 as TimerId;

  get count(): number {
    return this.messages.size;
  }

  /** The number of entries in the queue, including canceled timers. */
  get entryCount(): number {
    return this.queue.size;
  }

  schedule(dueMs: number, message: Message): TimerId {
    const id = (this.lastId + 1) as TimerId;
    this.lastId = id;
    this.messages.set(id, message);
    this.queue.push(dueMs, id);
    if (dueMs < this.dueMs) this.dueMs = dueMs;
    return id;
  }

  /** Cancels a timer. It does nothing if the timer is unknown or has already fired. */
  cancel(id: TimerId): void {
    if (this.messages.delete(id)) this.dropCanceled();
  }

  /**
   * Removes the next timer and returns its message if it is due, and otherwise returns `null`.
   *
   * @param lastId The newest timer that may fire. This keeps a turn from running timers that it
   * scheduled itself.
   */
  takeDue(nowMs: number, lastId: TimerId): Message | null {
    if (this.dueMs > nowMs) return null;
    const { first } = this.queue;
    assert(first !== undefined, 'a timer is due');
    if (first > lastId) return null;
    const message = this.messages.get(first);
    assert(message !== undefined, 'the first timer was not cancelled');
    this.messages.delete(first);
    this.dropCanceled();
    return message;
  }

  private dropCanceled(): void {
    const { queue, messages } = this;
    while (queue.first !== undefined && !messages.has(queue.first)) queue.pop();
    if (queue.size > 2 * messages.size + CANCELED_COUNT_MAX) {
      queue.retain((id) => messages.has(id));
    }
    this.dueMs = queue.dueMs;
  }
}
