/**
 * The types of network fault injection: link settings, message rules and the commands that apply
 * them. Commands are plain data, so they can be sent between threads. `resolve-command.ts`
 * validates them.
 */
import type { ActorAddress } from '../base/address.ts';
import type { MessageKind, MessageKindName } from '../protocol/messages.ts';

/**
 * The simulated latency, message loss and bandwidth of a link. A link carries messages from one
 * node to another, in one direction.
 */
export interface LinkSettings {
  /**
   * The minimum delay of each message, in milliseconds from 0 to 3600000.
   * @default 0
   */
  readonly latencyMs: number;
  /**
   * The random delay that is added to the latency, in milliseconds from 0 to 3600000.
   * @default 0
   */
  readonly jitterMs: number;
  /**
   * How jitter is distributed. `uniform` adds between 0 and `jitterMs`. `exponential` adds
   * `jitterMs` on average, with a long tail.
   * @default 'uniform'
   */
  readonly jitterDistribution: 'uniform' | 'exponential';
  /**
   * The fraction of messages that are dropped, from 0 to 1.
   * @default 0
   */
  readonly loss: number;
  /**
   * The fraction of messages that are delivered twice, from 0 to 1.
   * @default 0
   */
  readonly duplication: number;
  /**
   * The fraction of messages that may be delivered out of order, from 0 to 1. All other messages
   * arrive in the order they were sent.
   * @default 0
   */
  readonly reordering: number;
  /**
   * The extra delay of a reordered message, which lets later messages overtake it. It is in
   * milliseconds, from 0 to 3600000.
   * @default 10
   */
  readonly reorderMs: number;
  /**
   * The link's bandwidth in bytes per second (at least 1), or `null` for no limit. Message sizes
   * are estimated. Allow at least 1,000 for the nodes' heartbeats, and give `cluster.repair()` a
   * `timeoutMs` of several times the transfer time of a partition.
   * @default null
   */
  readonly bandwidthBytesPerSecond: number | null;
  /**
   * The maximum number of bytes that can be queued while the bandwidth is exhausted (at least 1).
   * Further messages are dropped, but an empty queue accepts a message of any size.
   * @default 1048576 (1 MiB)
   */
  readonly queueBytesMax: number;
}

/** The settings of a link without faults. */
export const defaultLinkSettings: LinkSettings = Object.freeze({
  latencyMs: 0,
  jitterMs: 0,
  jitterDistribution: 'uniform',
  loss: 0,
  duplication: 0,
  reordering: 0,
  reorderMs: 10,
  bandwidthBytesPerSecond: null,
  queueBytesMax: 1024 * 1024,
});

/** Returns false if a link with these settings delivers each message at once, like one without any. */
export function hasEffect(settings: LinkSettings): boolean {
  const { latencyMs, jitterMs, loss, duplication, reordering, bandwidthBytesPerSecond } = settings;
  return (
    latencyMs + jitterMs + loss + duplication + reordering > 0 || bandwidthBytesPerSecond !== null
  );
}

/** Selects the messages that match all three fields. A `null` field matches every message. */
export interface EnvelopeFilter {
  /** The addresses of the sending nodes. */
  readonly sources: readonly ActorAddress[] | null;
  /** The addresses of the receiving nodes. */
  readonly targets: readonly ActorAddress[] | null;
  /** The message kinds to match. */
  readonly kinds: readonly MessageKind[] | null;
}

/**
 * What a network rule does with matching messages: deliver, delay, drop, duplicate or hold them.
 */
export type RuleVerdict =
  | { readonly type: 'deliver' }
  | {
      readonly type: 'delay';
      /** The delay before delivery, in milliseconds. */
      readonly delayMs: number;
    }
  | { readonly type: 'drop' }
  /** Delivers the message immediately, and a second time after a delay. */
  | {
      readonly type: 'duplicate';
      /** The delay before the second delivery, in milliseconds. */
      readonly delayMs: number;
    }
  /** Holds the message back until the rule is removed. */
  | { readonly type: 'hold' };

/**
 * A rule that determines what happens to matching messages. These messages bypass the link's
 * settings (latency, loss and bandwidth) and its ordering guarantee.
 */
export interface MessageRule extends EnvelopeFilter {
  readonly verdict: RuleVerdict;
  /**
   * The fraction of matching messages that the rule applies to, from 0 to 1. The next rule may
   * apply to the rest.
   */
  readonly probability: number;
}

/** The options of a {@link MessageRule}, before defaults are filled in. */
export interface MessageRuleOptions {
  /**
   * The addresses of the sending nodes.
   * @default every node
   */
  readonly sources?: readonly ActorAddress[] | null;
  /**
   * The addresses of the receiving nodes.
   * @default every node
   */
  readonly targets?: readonly ActorAddress[] | null;
  /**
   * The message kinds to match, by number or by name. Rules apply only to messages between nodes.
   * @default every kind
   */
  readonly kinds?: readonly (MessageKind | MessageKindName)[] | null;
  /** What to do with matching messages. For `duplicate`, `delayMs` defaults to 0. */
  readonly verdict: RuleVerdict | { readonly type: 'duplicate' };
  /**
   * The fraction of matching messages that the rule applies to, from 0 to 1.
   * @default 1
   */
  readonly probability?: number | undefined;
}

type Command<Settings, Rule> =
  /** Replaces all settings of one link. Omitted settings return to their defaults. */
  | {
      readonly type: 'set-link';
      readonly source: ActorAddress;
      readonly target: ActorAddress;
      readonly settings: Settings;
    }
  /** Removes a link's own settings, so that it follows `set-default`. */
  | { readonly type: 'reset-link'; readonly source: ActorAddress; readonly target: ActorAddress }
  /** Sets the settings of all links that have none of their own. */
  | { readonly type: 'set-default'; readonly settings: Settings }
  /** Undoes `set-default`. */
  | { readonly type: 'reset-default' }
  /**
   * Creates a network partition between the groups. Nodes in no group form one more group. It
   * replaces the current partition, and an empty array of groups ends it.
   */
  | { readonly type: 'partition'; readonly groups: readonly (readonly ActorAddress[])[] }
  /** Drops messages from each source to each target, but not in the opposite direction. */
  | {
      readonly type: 'block';
      readonly sources: readonly ActorAddress[];
      readonly targets: readonly ActorAddress[];
    }
  /** Ends `block` for these links. */
  | {
      readonly type: 'unblock';
      readonly sources: readonly ActorAddress[];
      readonly targets: readonly ActorAddress[];
    }
  /**
   * Appends a rule. An existing rule with this id is replaced in place, and the messages that it
   * held are delivered.
   */
  | { readonly type: 'rule'; readonly id: string; readonly rule: Rule }
  /** Removes a rule, if it exists, and delivers what it held, in order. */
  | { readonly type: 'remove-rule'; readonly id: string }
  /** Holds back all further messages on a link. */
  | { readonly type: 'hold'; readonly source: ActorAddress; readonly target: ActorAddress }
  /** Ends a `hold` and delivers the held messages in order. */
  | { readonly type: 'release'; readonly source: ActorAddress; readonly target: ActorAddress }
  /** Removes all faults and delivers held messages in order. Delayed messages stay delayed. */
  | { readonly type: 'heal' };

/** A validated command that injects or removes a network fault, with defaults filled in. */
export type NetworkCommand = Command<LinkSettings, MessageRule>;

/** A command that injects or removes a network fault, before validation and defaults. */
export type NetworkCommandOptions = Command<Partial<LinkSettings>, MessageRuleOptions>;

export function matchesFilter(
  filter: EnvelopeFilter,
  source: ActorAddress,
  target: ActorAddress,
  kind: MessageKind,
): boolean {
  return (
    (filter.kinds === null || filter.kinds.includes(kind)) &&
    (filter.sources === null || filter.sources.includes(source)) &&
    (filter.targets === null || filter.targets.includes(target))
  );
}
