/**
 * One node as its thread holds it: actor, store, mailbox, timers and outbox.
 *
 * Invariant: a message that the actor sends stays in the outbox until everything that the store
 * held at that moment is durable. Only messages that promise nothing may leave earlier, after the
 * turn's commit.
 */
import type { ActorAddress } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { DelayQueue } from '../base/delay-queue.ts';
import type { Prng } from '../base/prng.ts';
import type { Message } from '../protocol/messages.ts';
import type { PartitionStore } from '../store/contract.ts';
import type { Actor, Context, Probe, TimerId } from './actor.ts';
import { Mailbox, type MailboxLimits } from './mailbox.ts';

/**
 * The run state of a node.
 *
 * - `running`: The node processes messages.
 * - `paused`: Its messages and timers are suspended, as in a long GC pause.
 * - `stopped`: The node and its store have shut down, on request or after a failure.
 */
export type CellState = 'running' | 'paused' | 'stopped';

interface CellOptions {
  readonly address: ActorAddress;
  readonly actor: Actor;
  readonly store: PartitionStore;
  readonly random: Prng;
  readonly limits: MailboxLimits;
  /** @default a probe that does nothing */
  readonly probe?: Probe;
}

/**
 * This many cancelled timers may stay in the queue, however short it is. With 0 a short queue would
 * be rebuilt at almost every cancel.
 */
const CANCELLED_COUNT_MAX = 16;

/** The probe of nodes outside the simulator. */
export const silentProbe: Probe = Object.freeze({
  buggify: () => false,
  sometimes: () => {},
});

/** The runtime's internal container for one node, with its mailbox, timers, store and outbox. */
export class NodeCell implements Context {
  readonly self: ActorAddress;
  readonly actor: Actor;
  readonly store: PartitionStore;
  readonly random: Prng;
  readonly probe: Probe;
  readonly mailbox: Mailbox;
  readonly timers = new Timers();
  turn = 0;
  nowMs = 0;
  wallMs = 0;
  /** How far this node's clock is ahead of the host's. */
  wallSkewMs = 0;
  state: CellState = 'running';
  hasStarted = false;
  isWaiting = false;
  backgroundShare = 1;
  /** The store has background work left, so it gets a slice in the next turn too. */
  hasStoreWork = false;

  /** The outbox: the target and the message of each envelope, at the same index. */
  readonly outboxTargets: ActorAddress[] = [];
  readonly outboxMessages: Message[] = [];
  /** For each envelope, the number of the commit that must be durable before it leaves. */
  readonly outboxCommits: number[] = [];
  /**
   * A message in the outbox waits for a sync, and somebody for the message. Until then the thread runs no
   * turn, and messages gather in the mailboxes.
   */
  awaitsSync = false;
  /** When a sync of the store has to begin, although nobody waits for it. */
  syncDueMs = Number.POSITIVE_INFINITY;
  /** The messages that the turn took. Their senders get an answer if the commit fails. */
  readonly takenSources: ActorAddress[] = [];
  readonly takenMessages: Message[] = [];

  constructor(options: CellOptions) {
    this.self = options.address;
    this.actor = options.actor;
    this.store = options.store;
    this.random = options.random;
    this.probe = options.probe ?? silentProbe;
    this.mailbox = new Mailbox(options.limits);
  }

  send(target: ActorAddress, message: Message): void {
    assert(target !== this.self, 'a node does not send to itself; it schedules');
    this.outboxTargets.push(target);
    this.outboxMessages.push(message);
  }

  /**
   * Ends a handler: what it sent depends on everything that the store holds now, and on nothing
   * that the turn changes later.
   */
  endHandler(): void {
    const { store, outboxMessages, outboxCommits } = this;
    if (outboxCommits.length === outboxMessages.length) return;
    const commitNumber = store.hasUncommitted ? store.commitNumber + 1 : store.commitNumber;
    while (outboxCommits.length < outboxMessages.length) outboxCommits.push(commitNumber);
  }

  schedule(delayMs: number, message: Message): TimerId {
    assert(delayMs >= 0, 'delay of a timer');
    return this.timers.schedule(this.nowMs + delayMs, message);
  }

  cancel(timer: TimerId): void {
    this.timers.cancel(timer);
  }

  /** Forgets the messages that the turn took, and all but the first `heldCount` of the outbox. */
  endTurn(heldCount: number): void {
    // Most nodes of a thread had nothing to do in a turn, and emptying empty lists takes time too.
    if (this.outboxMessages.length > heldCount) {
      this.outboxTargets.length = heldCount;
      this.outboxMessages.length = heldCount;
      this.outboxCommits.length = heldCount;
    }
    if (this.takenMessages.length === 0) return;
    this.takenSources.length = 0;
    this.takenMessages.length = 0;
  }
}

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
