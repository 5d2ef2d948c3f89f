/**
 * Counts a node's replica operations (`operation-cost.ts`), and optionally limits their rate with a
 * leaky bucket. The limit models a separate machine for each node in benchmarks.
 *
 * Client requests wait in the mailbox until the node has worked off its earlier operations. Messages
 * from peers belong to requests in progress, and may run slightly ahead of the capacity. The queue
 * therefore forms in front of the coordinators, where it causes neither hedged reads nor hints.
 *
 * Invariants:
 * 1. Control messages and timers never wait, so a saturated node does not appear to be down.
 * 2. An idle node saves up no capacity.
 * 3. A node is never ahead of its capacity by more than its credit and one message or background step.
 */
import { type Message, MessageKind } from '../protocol/messages.ts';
import { costOfReceiving, costOfSending } from '../protocol/operation-cost.ts';
import type { Lane, Mailbox } from './mailbox.ts';

/** Requests may start this early, which is the precision of a thread's timer. */
const BURST_MS = 2;
/** If its thread runs late while requests are waiting, a node makes up for at most this much time. */
const CATCH_UP_MS = 50;
/** The credit for messages from peers is this long, or this many operations if they take longer. */
const CREDIT_MS = 50;
const CREDIT_COUNT = 16;

export class NodeMeter {
  operationCount = 0;
  /** The size of the records that partition transfers have brought to the node. */
  transferBytes = 0;
  isLimited = false;
  private operationMs = 0;
  private creditMs = 0;
  /** The time at which the node will have worked off all operations so far. */
  private busyUntilMs = Number.NEGATIVE_INFINITY;
  private lastRequestMs = Number.NEGATIVE_INFINITY;

  /** Sets the limit, or removes it with `null`. The caller must then schedule a turn. */
  setCapacity(opsPerSecond: number | null): void {
    this.isLimited = opsPerSecond !== null;
    this.operationMs = opsPerSecond === null ? 0 : 1000 / opsPerSecond;
    this.creditMs = Math.max(CREDIT_MS, CREDIT_COUNT * this.operationMs);
    this.busyUntilMs = Number.NEGATIVE_INFINITY;
  }

  /** Discards the capacity that the node has not used since its last turn. */
  beginTurn({ requests }: Mailbox, nowMs: number): void {
    const neededSinceMs = requests.count > 0 ? requests.nextArrivalMs : nowMs;
    this.busyUntilMs = Math.max(this.busyUntilMs, neededSinceMs, nowMs - CATCH_UP_MS);
  }

  /** Estimates how many operations a limited node has yet to work off. */
  queuedCount(mailbox: Mailbox, nowMs: number): number {
    return mailbox.count + Math.max(0, this.busyUntilMs - nowMs) / this.operationMs;
  }

  /** Returns the time at which a limited node can take its next data message, or Infinity. */
  dueMs({ readsAndReplies, data, requests }: Mailbox): number {
    if (readsAndReplies.count + data.count > 0) return this.peerDueMs;
    return requests.count > 0 ? this.requestDueMs : Number.POSITIVE_INFINITY;
  }

  private get peerDueMs(): number {
    return this.busyUntilMs - this.creditMs;
  }

  /** From this time on, a request goes ahead of the peers, which would otherwise starve the clients. */
  private get starvedMs(): number {
    return Math.max(this.peerDueMs, this.lastRequestMs + this.creditMs);
  }

  private get requestDueMs(): number {
    return Math.min(this.busyUntilMs - BURST_MS, this.starvedMs);
  }

  /** Returns the lane whose next message a limited node must now dequeue, or `null` if all wait. */
  admit(mailbox: Mailbox, nowMs: number): Lane | null {
    const { control, requests } = mailbox;
    if (control.count > 0) return control;
    if (this.dueMs(mailbox) > nowMs) return null;
    const lane = requests.count > 0 && this.starvedMs <= nowMs ? requests : mailbox.next(false);
    if (lane === requests) this.lastRequestMs = nowMs;
    return lane;
  }

  onReceived(message: Message): void {
    this.charge(costOfReceiving(message));
    if (message.kind === MessageKind.TransferReadReply) {
      for (const record of message.page.records) this.transferBytes += record.length;
    }
  }

  onSent(message: Message): void {
    this.charge(costOfSending(message));
  }

  private charge(count: number): void {
    this.operationCount += count;
    this.busyUntilMs += count * this.operationMs;
  }
}
