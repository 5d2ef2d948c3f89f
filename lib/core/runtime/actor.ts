/**
 * The actor model that nodes implement. Handlers are synchronous, and they get time, random numbers
 * and messaging only from the context, so a run is a deterministic function of its inputs.
 */

import type { ActorAddress } from '../base/address.ts';
import type { Prng } from '../base/prng.ts';
import type { Message } from '../protocol/messages.ts';

export type TimerId = number & { readonly brand: 'TimerId' };

/**
 * The simulator's hooks in actor code, which force rare branches and measure their coverage. Each
 * site and ID is a constant string that occurs once in the source. Outside the simulator, the hooks
 * do nothing.
 */
export interface Probe {
  /**
   * Returns true if the simulator wants a legal but rare branch to be taken now.
   *
   * @example if (isLate || context.probe.buggify('coordinator: hedge at once'))
   * this.hedge(context);
   */
  buggify(site: string): boolean;
  /**
   * Records whether `condition` was true. In a sweep over many seeds, the condition of each ID must
   * be true at least once.
   */
  sometimes(id: string, condition: boolean): void;
  /** Lets a test choose a coordinator or a replica, which load balancing otherwise picks at random. */
  choose?(candidates: readonly ActorAddress[]): ActorAddress;
}

/**
 * An actor's interface to its environment. Sent messages are buffered in the outbox and leave after
 * the turn commits.
 */
export interface Context {
  readonly self: ActorAddress;
  /**
   * The monotonic time in milliseconds. It is sampled once per turn, so it is constant within a
   * turn.
   */
  readonly nowMs: number;
  /**
   * The node's wall-clock time as Unix time in milliseconds, sampled once per turn. This clock may
   * jump, and may differ from those of other nodes.
   */
  readonly wallMs: number;
  /** The node's own random stream, which is its only source of randomness. */
  readonly random: Prng;
  /** The hooks that force and count rare branches in the simulator. They do nothing elsewhere. */
  readonly probe: Probe;
  /**
   * True while the actor accepts only control messages. The actor sets it, and other messages then
   * stay in the mailbox.
   */
  isWaiting: boolean;
  /**
   * The output of admission control, greater than 0 and at most 1, from which the scheduler derives
   * the share of the thread for this node's background steps. The actor sets it.
   */
  backgroundShare: number;
  /** True while requests compete for the thread, so long background steps must wait for their slices. */
  readonly isContended: boolean;
  /** The number of operations that wait for the node's modeled capacity, if it has one. */
  readonly queuedOperations?: number | undefined;
  /** Returns the part of a batch of this size that a background step can handle in its time slice. */
  sliceOf(size: number): number;
  /**
   * Queues `message` for `target`. It may be lost, duplicated or reordered, and must not be
   * modified afterward.
   *
   * @param commitNumber The last commit that must be durable before the message leaves. By default,
   * the message waits for everything that the store contains when the handler returns.
   */
  send(target: ActorAddress, message: Message, commitNumber?: number): void;
  /**
   * Delivers `message` to this actor after `delayMs`. Timers are messages, so they appear in traces
   * and are lost in a crash.
   */
  schedule(delayMs: number, message: Message): TimerId;
  /** Cancels a timer. It does nothing if the timer is unknown or has already fired. */
  cancel(timer: TimerId): void;
}

/** A state machine that gets all of its input as messages through `receive`. */
export interface Actor {
  /** Called once, in the actor's first turn. */
  start(context: Context): void;
  /**
   * Handles one message. It may throw only if an invariant is violated or the store fails, and the
   * node is then stopped.
   */
  receive(context: Context, source: ActorAddress, message: Message): void;
  /**
   * Called at the end of each turn in which the node ran, after its last message and before the
   * commit.
   */
  endTurn(context: Context): void;
  /**
   * Called when further commits may have become durable, and before any message that has waited for
   * them is sent. It must not send messages or change the store.
   */
  publishDurable?(): void;
  /** The background steps that wait for a time slice. The runtime runs each like a message's handler. */
  readonly steps?: { readonly isEmpty: boolean; runNext(): void };
  /** The number of client requests that this node has not replied to yet. */
  readonly queueDepth: number;
}
