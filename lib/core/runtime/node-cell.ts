/**
 * One node as its thread holds it: actor, store, mailbox, timers and outbox.
 *
 * Invariant: a message that the actor sends stays in the outbox until everything that the store
 * held at that moment is durable. Only messages that promise nothing may leave earlier, after the
 * turn's commit.
 */
import type { ActorAddress } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import type { Prng } from '../base/prng.ts';
import type { Message } from '../protocol/messages.ts';
import type { PartitionStore } from '../store/partition-store.ts';
import type { Actor, Context, Probe, TimerId } from './actor.ts';
import { Mailbox, type MailboxLimits } from './mailbox.ts';
import { Timers } from './timers.ts';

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
  awaitsFsync = false;
  /** When a sync of the store has to begin, although nobody waits for it. */
  fsyncDueMs = Number.POSITIVE_INFINITY;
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
