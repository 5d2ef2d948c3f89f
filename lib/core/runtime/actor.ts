/**
 * The interface of actors. Handlers are synchronous. Time, random numbers and messages
 * come from the context alone, so a run is a function of its inputs.
 */

import type { ActorAddress } from '../base/address.ts';
import type { Prng } from '../base/prng.ts';
import type { Message } from '../protocol/messages.ts';

export type TimerId = number & { readonly brand: 'TimerId' };

/**
 * Hooks of the simulator in the code of actors. They force branches that are rare by themselves, and
 * count whether branches were taken. Each site and id is a constant string that occurs once in the
 * code. Outside the simulator they do nothing.
 */
export interface Probe {
  /**
   * True if the simulator wants a legal but rare branch to be taken now.
   *
   * @example if (isLate || context.probe.buggify('coordinator: hedge at once')) this.hedge(context);
   */
  buggify(site: string): boolean;
  /**
   * Counts whether `condition` was true. In a sweep over many seeds each id must have been true at
   * least once.
   */
  sometimes(id: string, condition: boolean): void;
}

/**
 * Lets an actor act on the world. Calls are recorded in the outbox and take effect when the turn
 * commits.
 */
export interface Context {
  readonly self: ActorAddress;
  /**
   * The number of this node's present turn. Messages that a turn sends leave when it has ended;
   * messages that arrive during a turn wait for the next one.
   */
  readonly turn: number;
  /** Monotonic milliseconds, sampled once per turn. Two reads in one turn are equal. */
  readonly nowMs: number;
  /**
   * Milliseconds since 1970 by this node's own clock, sampled once per turn. This clock may jump,
   * and may differ from those of other nodes.
   */
  readonly wallMs: number;
  /** The node's own random stream. The only source of randomness. */
  readonly random: Prng;
  /** Forces and counts rare branches in the simulator; silent elsewhere. */
  readonly probe: Probe;
  /**
   * The actor sets this while it takes only control messages. All others wait in its mailbox.
   */
  isWaiting: boolean;
  /**
   * The actor sets how much of its full speed the store's background work may use: above 0, at most
   * 1.
   */
  backgroundShare: number;
  /** Queues `message` for `target`. Delivery may fail, repeat or reorder. The message must not change afterwards. */
  send(target: ActorAddress, message: Message): void;
  /** Delivers `message` to this actor after `delayMs`. Timers are messages, so traces and crashes see them. */
  schedule(delayMs: number, message: Message): TimerId;
  /** Cancels a timer. Unknown or fired timers are ignored. */
  cancel(timer: TimerId): void;
}

/** A state machine with one entrance: every input of a node comes through `receive`. */
export interface Actor {
  /** Called once, in the actor's first turn. */
  start(context: Context): void;
  /** Handles one message. May throw only if an invariant is broken or its store failed: the node then stops. */
  receive(context: Context, source: ActorAddress, message: Message): void;
  /** Called after the last message of each turn that took any, before the commit. */
  endTurn(context: Context): void;
  /** Client requests that have not been answered yet. */
  readonly queueDepth: number;
}
