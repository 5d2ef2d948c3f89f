/**
 * The observers of a simulated network, which are callbacks that receive the verdict on each
 * message.
 */
import type { ActorAddress } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import type { Message, MessageKind } from '../protocol/messages.ts';
import { type TracedMessage, tracedPartOf } from '../protocol/traced-message.ts';
import type { DropReason, Link } from './link.ts';
import { type EnvelopeFilter, matchesFilter } from './rules.ts';

/**
 * What the network did with a message: deliver, delay, drop, duplicate or hold it. After a
 * `duplicate` verdict, the duplicate gets a verdict of its own. A held message gets another verdict
 * when it is released.
 */
export type Verdict =
  | { readonly type: 'deliver' }
  | {
      readonly type: 'delay';
      /** The delay before delivery, in milliseconds. */
      readonly delayMs: number;
    }
  | {
      readonly type: 'drop';
      /** The fault or limit that caused the message to be dropped. */
      readonly reason: DropReason;
    }
  | { readonly type: 'duplicate' }
  | { readonly type: 'hold' };

/** Describes what the network did with one message. */
export interface VerdictEvent {
  /** The time of the verdict, in milliseconds. */
  readonly timeMs: number;
  /** The address of the sending node. */
  readonly source: ActorAddress;
  /** The address of the receiving node. */
  readonly target: ActorAddress;
  /** The kind of message. */
  readonly kind: MessageKind;
  /** Whether the message was delivered, delayed, dropped, duplicated or held. */
  readonly verdict: Verdict;
  /** The message's trace information. Present only if the observer's filter sets `isTraced`. */
  readonly traced?: TracedMessage;
}

/** Selects the messages whose verdicts an observer receives. */
export interface VerdictFilter extends EnvelopeFilter {
  /**
   * Matches only the messages of traced requests.
   * @default false
   */
  readonly isTraced?: boolean;
}

const OBSERVER_COUNT_MAX = 64;

interface Observer {
  readonly filter: VerdictFilter;
  readonly callback: (event: VerdictEvent) => void;
}

export class VerdictObservers {
  private readonly observers = new Set<Observer>();

  get count(): number {
    return this.observers.size;
  }

  /** Registers an observer, and returns a function that removes it. */
  add(filter: VerdictFilter, callback: (event: VerdictEvent) => void): () => void {
    assert(this.observers.size < OBSERVER_COUNT_MAX, 'too many observers');
    const observer = { filter, callback };
    this.observers.add(observer);
    return () => void this.observers.delete(observer);
  }

  report(timeMs: number, { source, target }: Link, message: Message, verdict: Verdict): void {
    for (const { filter, callback } of this.observers) {
      const { kind } = message;
      if (!matchesFilter(filter, source, target, kind)) continue;
      const event = { timeMs, source, target, kind, verdict };
      const traced = filter.isTraced === true ? tracedPartOf(message) : null;
      if (traced !== null) callback({ ...event, traced });
      else if (filter.isTraced !== true) callback(event);
    }
  }
}
