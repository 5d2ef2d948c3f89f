/**
 * `cluster.network`: injects faults into the simulated links between nodes, to test an application.
 */

import type { ActorAddress } from '../core/base/address.ts';
import { checkFunction, invalidOption, readOptions, show } from '../core/base/check.ts';
import { inspect } from '../core/base/console.ts';
import { rejectIfIgnored } from '../core/base/ignored-arguments.ts';
import { guardListener, type OnListenerError } from '../core/base/listener-guard.ts';
import { definePublicCalls, eachOf } from '../core/base/public-calls.ts';
import { suggestion } from '../core/base/suggestion.ts';
import type { Clock } from '../core/base/yielding-calls.ts';
import { RingletError } from '../core/errors.ts';
import type { LinkCounters } from '../core/network/link.ts';
import type { Verdict } from '../core/network/observers.ts';
import { resolveCommand } from '../core/network/resolve-command.ts';
import type {
  EnvelopeFilter,
  LinkSettings,
  MessageRuleOptions,
  NetworkCommandOptions,
  RuleVerdict,
} from '../core/network/rules.ts';
import {
  kindName,
  kindOfName,
  MessageKind,
  type MessageKindName,
} from '../core/protocol/messages.ts';
import type { ClusterHost } from '../core/runtime/host.ts';
import { describeFaults, type NetworkFault } from './network-faults.ts';
import type { NodeNames } from './node-names.ts';
import { awaitAll } from './zone-handle.ts';

/**
 * Selects messages between nodes for a rule or an observer. An omitted field matches every message.
 */
export interface MessageFilter {
  /**
   * The sending nodes or zones.
   * @default any node
   */
  readonly from?: readonly string[] | undefined;
  /**
   * The receiving nodes or zones.
   * @default any node
   */
  readonly to?: readonly string[] | undefined;
  /**
   * The message kinds to match, such as `ReplicaPut`. See {@link MessageKindName}.
   * @default any kind
   */
  readonly kinds?: readonly MessageKindName[] | undefined;
}

/** Describes what the network did with one message. `cluster.network.observe` reports these. */
export interface ObservedVerdict {
  /** The id of the sending node. */
  readonly from: string;
  /** The id of the receiving node. */
  readonly to: string;
  /** The kind of message, such as `ReplicaPut`. */
  readonly kind: MessageKindName;
  /**
   * The time at which the network decided what to do with the message, in milliseconds on the
   * sending thread's clock.
   */
  readonly timeMs: number;
  /** Whether the message was delivered, delayed, dropped, duplicated or held. */
  readonly verdict: Verdict;
}

/**
 * The message counters of one link. Messages are counted only while a fault, rule or observer is
 * active.
 */
export interface LinkStats extends Omit<LinkCounters, 'source' | 'target'> {
  /** The id of the sending node. */
  readonly from: string;
  /** The id of the receiving node. */
  readonly to: string;
}

/**
 * Injects faults into the link from one node to another, in that direction only. All methods reject
 * with RINGLET_CLOSED after the cluster is closed.
 */
export interface LinkControl {
  /**
   * Replaces all of the link's settings. Omitted settings return to their default values.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC
   */
  set(settings: Partial<LinkSettings>): Promise<void>;
  /** Removes the link's own settings, so that it uses the network's default settings again. */
  reset(): Promise<void>;
  /** Holds back every message sent on this link from now on, until you call {@link release}. */
  hold(): Promise<void>;
  /** Ends a {@link hold} and delivers the held messages in order. */
  release(): Promise<void>;
}

/** The host operations that {@link ClusterNetwork} needs. For internal use. */
export type NetworkHost = Pick<
  ClusterHost<unknown>,
  'applyNetwork' | 'observeNetwork' | 'networkCounters' | 'networkFaults'
>;

/**
 * Injects faults into the links between nodes: network partitions, latency, message loss and more.
 * A client can still reach every node, unless it has a `location`. The name of a zone can replace a
 * node id, and stands for the nodes that the zone has at the time of the call.
 *
 * Each method resolves once every thread has applied the change. It rejects with RINGLET_FAULT_SPEC
 * if a node does not exist or a setting or rule is invalid, and with RINGLET_CLOSED after the
 * cluster is closed.
 *
 * @example
 * await cluster.network.partition([['a', 'b'], ['c', 'd', 'e']]);
 * await cluster.network.heal();
 */
export class ClusterNetwork {
  private readonly names: NodeNames;
  private readonly host: NetworkHost;
  private readonly time: Clock;
  private readonly onListenerError: OnListenerError | undefined;

  static {
    const changes = ['partition', 'block', 'unblock', 'setDefault', 'rule', 'heal'] as const;
    definePublicCalls(
      ClusterNetwork.prototype,
      { clockOf: (network) => network.time },
      eachOf([...changes, 'observe', 'counters', 'faults']),
    );
  }

  /** For internal use. Get the instance from `cluster.network`. */
  constructor(
    names: NodeNames,
    host: NetworkHost,
    onListenerError?: OnListenerError,
    time: Clock = {},
  ) {
    this.time = time;
    this.onListenerError = onListenerError;
    this.names = names;
    this.host = host;
  }

  /**
   * Creates a network partition, so that nodes can reach only the nodes in their own group. Nodes
   * that are not listed form one more group. Replaces any earlier partition.
   */
  partition(groups: readonly (readonly string[])[]): Promise<void>;
  async partition(groups: readonly (readonly string[])[], ...extra: unknown[]): Promise<void> {
    rejectIfIgnored('partition', extra, 'Pass all groups in one array.');
    const lists = checkList('groups', groups, 'arrays of node ids');
    await this.apply({ type: 'partition', groups: lists.map((ids) => this.addresses(ids)) });
  }

  /**
   * Drops all messages from the nodes in `from` to the nodes in `to`. Messages in the opposite
   * direction still arrive.
   */
  async block(from: readonly string[], to: readonly string[]): Promise<void> {
    const [sources, targets] = [this.addresses(from), this.addresses(to)];
    await this.apply({ type: 'block', sources, targets });
  }

  /** Removes a {@link block} from the links that lead from the nodes in `from` to those in `to`. */
  async unblock(from: readonly string[], to: readonly string[]): Promise<void> {
    const [sources, targets] = [this.addresses(from), this.addresses(to)];
    await this.apply({ type: 'unblock', sources, targets });
  }

  /**
   * Returns the controls for the link from one node to another, in that direction only. With zones,
   * they apply to all links from the nodes of `from` to those of `to`.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if either node does not exist.
   * @example await cluster.network.link('a', 'b').set({ loss: 0.1, latencyMs: 20 });
   */
  link(from: string, to: string): LinkControl;
  link(from: string, to: string, ...extra: unknown[]): LinkControl {
    rejectIfIgnored('link', extra, 'Pass the settings to link(from, to).set().');
    const [sources, targets] = [this.addresses([from]), this.addresses([to])];
    const all = sources.flatMap((source) => targets.map((target) => ({ source, target })));
    // A single link from a node to itself is kept, so that it is rejected as invalid.
    const links = all.length === 1 ? all : all.filter(({ source, target }) => source !== target);
    const applyToAll = (type: 'reset-link' | 'hold' | 'release'): Promise<void> =>
      awaitAll(links.map((link) => this.apply({ type, ...link })));
    return {
      set: (settings) =>
        awaitAll(links.map((link) => this.apply({ type: 'set-link', ...link, settings }))),
      reset: () => applyToAll('reset-link'),
      hold: async (...args: unknown[]) => {
        rejectIfIgnored('hold', args, 'It holds all messages until release().');
        return applyToAll('hold');
      },
      release: () => applyToAll('release'),
    };
  }

  /** Applies settings to every link that has none of its own. Pass `null` to remove them. */
  async setDefault(settings: Partial<LinkSettings> | null): Promise<void> {
    await this.apply(
      settings === null ? { type: 'reset-default' } : { type: 'set-default', settings },
    );
  }

  /**
   * Adds a rule that delays, drops, duplicates, holds or delivers the messages that match a filter.
   * If several rules match a message, the first one applies.
   *
   * @param id The rule's name. An existing rule with this name is replaced.
   * @param options.probability The fraction of matching messages that the rule applies to, from 0
   * to 1. Defaults to 1.
   * @returns A function that removes the rule.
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

  /** Removes all network faults and rules, and delivers any held messages. */
  heal(): Promise<void>;
  async heal(...args: unknown[]): Promise<void> {
    rejectIfIgnored('heal', args, 'It removes all network faults.');
    await this.apply({ type: 'heal' });
  }

  /**
   * Calls `listener` for every message that matches `filter`, with what the network did to it.
   * An error in the listener is handled like one in a listener of `cluster.events`.
   *
   * Only messages between nodes are observed. A healthy cluster sends none for most map writes, which
   * go from the client straight to the replicas, or for map reads of recently written items.
   *
   * @returns A function that stops observing.
   */
  async observe(
    filter: MessageFilter,
    listener: (event: ObservedVerdict) => void,
  ): Promise<() => Promise<void>> {
    checkFunction('listener', listener);
    const guarded = guardListener(listener, this.onListenerError);
    return this.host.observeNetwork(this.filter(filter), (event) =>
      guarded({
        from: this.names.idOf(event.source),
        to: this.names.idOf(event.target),
        kind: kindName(event.kind),
        timeMs: event.timeMs,
        verdict: event.verdict,
      }),
    );
  }

  /**
   * Returns the message counters of all links. Messages are counted only while a fault, rule or
   * observer is active.
   */
  async counters(): Promise<LinkStats[]> {
    const counters = await this.host.networkCounters();
    return counters.map(({ source, target, ...counts }) => ({
      from: this.names.idOf(source),
      to: this.names.idOf(target),
      ...counts,
    }));
  }

  /**
   * Returns the active network faults, including those that other code or another process injected.
   *
   * @example console.log(await cluster.network.faults()); // [{ type: 'partition', groups: … }]
   */
  async faults(): Promise<NetworkFault[]> {
    return describeFaults(await this.host.networkFaults(), this.names);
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
      kinds:
        kinds === undefined
          ? null
          : checkList('kinds', kinds, 'message kinds such as "ReplicaPut"').map(kindOf),
    };
  }

  private addresses(ids: readonly string[]): ActorAddress[] {
    const addresses = checkList('nodes', ids, 'node ids').flatMap((id) =>
      this.names.addressesOf(id, 'RINGLET_FAULT_SPEC'),
    );
    // A list may name both a zone and one of its nodes.
    return ids.some((id) => this.names.zoneNamed(id)) ? [...new Set(addresses)] : addresses;
  }
}

const filterOptionNames = { from: true, to: true, kinds: true } as const;

function checkList<T>(name: string, list: readonly T[], what: string): readonly T[] {
  if (Array.isArray(list)) return list;
  throw invalidOption(name, list, `an array of ${what}`, 'RINGLET_FAULT_SPEC');
}

function kindOf(name: MessageKindName): MessageKind {
  const kind = kindOfName(name);
  if (kind !== undefined) return kind;
  const advice =
    suggestion(name, Object.keys(MessageKind)) ||
    'Use one of the names in the type `MessageKindName`, such as `ReplicaPut`.';
  throw new RingletError('RINGLET_FAULT_SPEC', `Unknown message kind ${show(name)}`, { advice });
}
