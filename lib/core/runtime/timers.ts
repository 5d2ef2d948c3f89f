/**
 * The timer queue of a node. A timer is a message that the node receives at a later time.
 */

import { assert } from '../base/assert.ts';
import { DelayQueue } from '../base/delay-queue.ts';
import type { Message } from '../protocol/messages.ts';
import type { TimerId } from './actor.ts';

/**
 * This many cancelled timers may stay in the queue, however short it is. With 0 a short queue would
 * be rebuilt at almost every cancel.
 */
const CANCELLED_COUNT_MAX = 16;

/**
 * The timers of one node. Timers that are due at the same time fire in the order in which they were
 * set.
 *
 * Invariants:
 * 1. The first entry of the queue was not cancelled, so {@link Timers.dueMs} is the time of a timer
 *    that will fire.
 * 2. At most half of the queue, and {@link CANCELLED_COUNT_MAX} entries, are cancelled timers.
 */
export class Timers {
  private readonly queue = new DelayQueue<TimerId>();
  /**
   * The message of each timer that will fire. A timer that is in the queue and not here was
   * cancelled.
   */
  private readonly messages = new Map<TimerId, Message>();
  /** When the next timer is due; Infinity if there is none. */
  dueMs = Number.POSITIVE_INFINITY;
  /** The id of the timer that was set last. */
  lastId = 0 as TimerId;

  get count(): number {
    return this.messages.size;
  }

  /** Entries of the queue, including cancelled timers. */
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

  /** Unknown and fired timers are ignored. */
  cancel(id: TimerId): void {
    if (this.messages.delete(id)) this.dropCancelled();
  }

  /**
   * Returns the message of the next timer if it is due, else `null`.
   *
   * @param lastId Later timers are not taken. So a turn does not run timers that it has set itself.
   */
  takeDue(nowMs: number, lastId: TimerId): Message | null {
    if (this.dueMs > nowMs) return null;
    const { first } = this.queue;
    assert(first !== undefined, 'a timer is due');
    if (first > lastId) return null;
    const message = this.messages.get(first);
    assert(message !== undefined, 'the first timer was not cancelled');
    this.messages.delete(first);
    this.dropCancelled();
    return message;
  }

  private dropCancelled(): void {
    const { queue, messages } = this;
    while (queue.first !== undefined && !messages.has(queue.first)) queue.pop();
    if (queue.size > 2 * messages.size + CANCELLED_COUNT_MAX) {
      queue.retain((id) => messages.has(id));
    }
    this.dueMs = queue.dueMs;
  }
}
