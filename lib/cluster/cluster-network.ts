/** `cluster.network`: makes the links between nodes fail, for tests of an application. */

import type { ActorAddress } from '../base/address.ts';
import { checkFunction, readOptions, show } from '../base/check.ts';
import { inspect } from '../base/console.ts';
import { suggestion } from '../base/suggestion.ts';
import { RingletError } from '../errors.ts';
import type { LinkCounters } from '../network/link.ts';
import type { Verdict } from '../network/observers.ts';
import {
  type EnvelopeFilter,
  type LinkSettings,
  type MessageRuleOptions,
  type NetworkCommandOptions,
  type RuleVerdict,
  resolveCommand,
} from '../network/rules.ts';
import { kindName, kindOfName, MessageKind, type MessageKindName } from '../protocol/messages.ts';
import type { ClusterHost } from '../runtime/host.ts';
import type { NodeNames } from './node-names.ts';

/**
 * Chooses messages between nodes, for a rule or an observer. A filter that is left out accepts any
 * message.
 */
export interface MessageFilter {
  /** Ids of the sending nodes. @default any */
  readonly from?: readonly string[] | undefined;
  /** Ids of the receiving nodes. @default any */
  readonly to?: readonly string[] | undefined;
  /** Kinds of messages, such as `ReplicaPut`; docs/testing.md lists them. @default any */
  readonly kinds?: readonly MessageKindName[] | undefined;
}

/** The verdict of a link on one message. */
export interface ObservedVerdict {
  /** The sending node. */
  readonly from: string;
  /** The receiving node. */
  readonly to: string;
  readonly kind: MessageKindName;
  /** Milliseconds on the sending thread's clock. */
  readonly timeMs: number;
  /** The link's decision about the message. */
  readonly verdict: Verdict;
}

/**
 * Counters of one link: what became of its messages while any fault, rule or observer was in place.
 */
export interface LinkStats extends Omit<LinkCounters, 'source' | 'target'> {
  /** The sending node. */
  readonly from: string;
  /** The receiving node. */
  readonly to: string;
}

/** One direction of one link. All methods reject with RINGLET_CLOSED once the cluster is closed. */
export interface LinkControl {
  /**
   * Replaces the link's settings as a whole. Those that are not given get their default values.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC
   */
  set(settings: Partial<LinkSettings>): Promise<void>;
  /** Returns the link to the default settings. */
  reset(): Promise<void>;
  /** Keeps all messages that are sent from now on, until {@link release}. */
  hold(): Promise<void>;
  /** Ends {@link hold} and delivers the kept messages in order. */
  release(): Promise<void>;
}

/** The part of a host that the links use. */
export type NetworkHost = Pick<
  ClusterHost<unknown>,
  'applyNetwork' | 'observeNetwork' | 'networkCounters'
>;

/**
 * The links between the nodes, which fail on command. Clients reach every node, whatever is set
 * here.
 *
 * All methods resolve when every thread has taken the change. They reject with RINGLET_FAULT_SPEC
 * if a node does not exist or a setting or rule is wrong, and with RINGLET_CLOSED.
 *
 * @example
 * await cluster.network.partition([['a', 'b'], ['c', 'd', 'e']]);
 * await cluster.network.heal();
 */
export class ClusterNetwork {
  private readonly names: NodeNames;
  private readonly host: NetworkHost;

  /** Use `cluster.network`. */
  constructor(names: NodeNames, host: NetworkHost) {
    this.names = names;
    this.host = host;
  }

  /**
   * Cuts all links between groups of nodes. Nodes that are not named form one more group. Replaces
   * an earlier partition.
   */
  async partition(groups: readonly (readonly string[])[]): Promise<void> {
    const lists = checkList(groups, 'lists of node ids');
    await this.apply({ type: 'partition', groups: lists.map((ids) => this.addresses(ids)) });
  }

  /** Cuts the links from each node of `from` to each of `to`. The opposite direction stays open. */
  async block(from: readonly string[], to: readonly string[]): Promise<void> {
    const [sources, targets] = [this.addresses(from), this.addresses(to)];
    await this.apply({ type: 'block', sources, targets });
  }

  /** Undoes {@link block} for these links. */
  async unblock(from: readonly string[], to: readonly string[]): Promise<void> {
    const [sources, targets] = [this.addresses(from), this.addresses(to)];
    await this.apply({ type: 'unblock', sources, targets });
  }

  /**
   * Returns one direction of the link between two nodes.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if there is no such node
   * @example await cluster.network.link('a', 'b').set({ loss: 0.1, latencyMs: 20 });
   */
  link(from: string, to: string): LinkControl {
    const [source, target] = [this.address(from), this.address(to)];
    return {
      set: (settings) => this.apply({ type: 'set-link', source, target, settings }),
      reset: () => this.apply({ type: 'reset-link', source, target }),
      hold: () => this.apply({ type: 'hold', source, target }),
      release: () => this.apply({ type: 'release', source, target }),
    };
  }

  /** Sets the settings of all links that have none of their own. `null` undoes it. */
  async setDefault(settings: Partial<LinkSettings> | null): Promise<void> {
    await this.apply(
      settings === null ? { type: 'reset-default' } : { type: 'set-default', settings },
    );
  }

  /**
   * Adds a rule for certain messages. If several rules choose a message, the first one decides.
   *
   * @param id A name for the rule. It replaces a rule of the same name.
   * @param options.probability The share of the chosen messages that it applies to, from 0 to 1.
   * @default 1
   * @returns a function that removes the rule
   */
  async rule(
    id: string,
    filter: MessageFilter,
    verdict: RuleVerdict,
    options: { readonly probability?: number | undefined } = {},
  ): Promise<() => Promise<void>> {
    const given = readOptions('rule option', options, { probability: true });
    const rule: MessageRuleOptions = { ...given, ...this.filter(filter), verdict };
    await this.apply({ type: 'rule', id, rule });
    return () => this.apply({ type: 'remove-rule', id });
  }

  /** Undoes every fault and rule, and delivers the messages that were held. */
  async heal(): Promise<void> {
    await this.apply({ type: 'heal' });
  }

  /**
   * Calls `listener` for every message that `filter` chooses, with what the link did to it.
   *
   * @returns a function that ends it
   */
  async observe(
    filter: MessageFilter,
    listener: (event: ObservedVerdict) => void,
  ): Promise<() => Promise<void>> {
    checkFunction('listener', listener);
    return this.host.observeNetwork(this.filter(filter), (event) =>
      listener({
        from: this.names.idOf(event.source),
        to: this.names.idOf(event.target),
        kind: kindName(event.kind),
        timeMs: event.timeMs,
        verdict: event.verdict,
      }),
    );
  }

  /**
   * Returns the counters of all links. They count only while a fault, rule or observer is in place.
   */
  async counters(): Promise<LinkStats[]> {
    const counters = await this.host.networkCounters();
    return counters.map(({ source, target, ...counts }) => ({
      from: this.names.idOf(source),
      to: this.names.idOf(target),
      ...counts,
    }));
  }

  [inspect](): string {
    return `ClusterNetwork(${this.names.ids.join(', ')})`;
  }

  private async apply(command: NetworkCommandOptions): Promise<void> {
    await this.host.applyNetwork(resolveCommand(command, this.names.addressCount));
  }

  private filter(filter: MessageFilter): EnvelopeFilter {
    const { from, to, kinds } = readOptions('filter option', filter, filterOptionNames);
    return {
      sources: from === undefined ? null : this.addresses(from),
      targets: to === undefined ? null : this.addresses(to),
      kinds: kinds === undefined ? null : checkList(kinds, 'message kinds').map(kindOf),
    };
  }

  private address(id: string): ActorAddress {
    return this.names.addressOf(id, 'RINGLET_FAULT_SPEC');
  }

  private addresses(ids: readonly string[]): ActorAddress[] {
    return checkList(ids, 'node ids').map((id) => this.address(id));
  }
}

const filterOptionNames = { from: true, to: true, kinds: true } as const;

function checkList<T>(list: readonly T[], what: string): readonly T[] {
  if (Array.isArray(list)) return list;
  throw new RingletError('RINGLET_FAULT_SPEC', `got ${show(list)}, expected a list of ${what}`);
}

function kindOf(name: MessageKindName): MessageKind {
  const kind = kindOfName(name);
  if (kind !== undefined) return kind;
  const hint = suggestion(name, Object.keys(MessageKind));
  throw new RingletError('RINGLET_FAULT_SPEC', `there is no message kind ${show(name)}${hint}`);
}
