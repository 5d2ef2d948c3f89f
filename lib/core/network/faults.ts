/**
 * The set of faults that are active on a simulated network: link settings, blocked links, network
 * partitions and message rules. Network commands modify it.
 *
 * Invariant: `faultyLinks` contains exactly the links that have a fault of their own. The cost of
 * changing one link does not depend on the number of links.
 */
import { type ActorAddress, NODE_COUNT_MAX } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { Prng } from '../base/prng.ts';
import { RingletError } from '../errors.ts';
import type { Message } from '../protocol/messages.ts';
import { Link } from './link.ts';
import {
  hasEffect,
  type LinkSettings,
  type MessageRule,
  matchesFilter,
  type NetworkCommand,
} from './rules.ts';

/** The most message rules that a network can have. */
export const RULE_COUNT_MAX = 256;

interface LinkEnds {
  readonly source: ActorAddress;
  readonly target: ActorAddress;
}

export class NetworkFaults {
  private readonly random: Prng;
  /** The links, keyed by source and target address. Each link is created on first use. */
  private readonly linkOf = new Map<number, Link>();
  /** The links that differ from a new one. Settings without an effect still override later defaults. */
  private readonly changedLinks = new Set<Link>();
  private readonly faultyLinks = new Set<Link>();
  /** The message rules by ID, in the order in which they are evaluated. */
  private readonly rules = new Map<string, MessageRule>();
  /** The group number, starting at 1, of each node that the current network partition lists. */
  private readonly groupOf = new Map<ActorAddress, number>();
  private defaultSettings: LinkSettings | null = null;

  constructor(seed: number) {
    this.random = new Prng(seed).split('network');
  }

  /** True if any fault or rule is active. */
  get hasAny(): boolean {
    return (
      this.faultyLinks.size > 0 ||
      this.rules.size > 0 ||
      this.groupOf.size > 0 ||
      this.defaultSettings !== null
    );
  }

  /** All links that have been created so far. */
  get links(): Iterable<Link> {
    return this.linkOf.values();
  }

  linkBetween(source: ActorAddress, target: ActorAddress): Link {
    const id = source * NODE_COUNT_MAX + target;
    let link = this.linkOf.get(id);
    if (link === undefined) {
      link = new Link(source, target, this.random.split(`${source}>${target}`));
      this.linkOf.set(id, link);
    }
    return link;
  }

  /**
   * Returns true if the link is blocked, or if its ends are on different sides of a network
   * partition.
   */
  isDisconnected(link: Link): boolean {
    if (link.isBlocked) return true;
    if (this.groupOf.size === 0) return false;
    return (this.groupOf.get(link.source) ?? 0) !== (this.groupOf.get(link.target) ?? 0);
  }

  /**
   * Returns the first rule that applies to a message, with the rule's ID. A random number is drawn
   * only for rules with a probability below 1.
   */
  ruleFor(link: Link, message: Message): readonly [id: string, rule: MessageRule] | null {
    for (const entry of this.rules) {
      const [, rule] = entry;
      if (!matchesFilter(rule, link.source, link.target, message.kind)) continue;
      if (rule.probability === 1 || link.random.chance(rule.probability)) return entry;
    }
    return null;
  }

  /** Returns true if any fault or rule may apply to a message from `source` to `target`. */
  affects(source: ActorAddress, target: ActorAddress): boolean {
    const link = this.linkBetween(source, target);
    if (link.isFaulty || this.defaultSettings !== null || this.isDisconnected(link)) return true;
    for (const { sources, targets } of this.rules.values()) {
      if ((sources?.includes(source) ?? true) && (targets?.includes(target) ?? true)) return true;
    }
    return false;
  }

  settingsOf(link: Link): LinkSettings | null {
    return link.settings ?? this.defaultSettings;
  }

  /**
   * @throws {RingletError} RINGLET_FAULT_SPEC if there would be more than {@link RULE_COUNT_MAX}
   * rules
   */
  execute(command: NetworkCommand): void {
    switch (command.type) {
      case 'set-link':
        this.setFault(command, { settings: command.settings });
        return;
      case 'reset-link':
        this.setFault(command, { settings: null });
        return;
      case 'set-default':
        this.defaultSettings = hasEffect(command.settings) ? command.settings : null;
        return;
      case 'reset-default':
        this.defaultSettings = null;
        return;
      case 'partition':
        this.partition(command.groups);
        return;
      case 'block':
        this.setBlocked(command.sources, command.targets, true);
        return;
      case 'unblock':
        this.setBlocked(command.sources, command.targets, false);
        return;
      case 'rule':
        this.setRule(command.id, command.rule);
        return;
      case 'remove-rule':
        this.rules.delete(command.id);
        return;
      case 'hold':
        this.setFault(command, { isHeld: true });
        return;
      case 'release':
        this.setFault(command, { isHeld: false });
        return;
      case 'heal':
        this.heal();
        return;
      default:
        unreachable(command);
    }
  }

  private setFault(
    { source, target }: LinkEnds,
    fault: Partial<Pick<Link, 'settings' | 'isBlocked' | 'isHeld'>>,
  ): void {
    const link = Object.assign(this.linkBetween(source, target), fault);
    if (link.isFaulty) this.faultyLinks.add(link);
    else this.faultyLinks.delete(link);
    if (link.isFaulty || link.settings !== null) this.changedLinks.add(link);
    else this.changedLinks.delete(link);
  }

  private partition(groups: readonly (readonly ActorAddress[])[]): void {
    this.groupOf.clear();
    groups.forEach((group, index) => {
      for (const node of group) this.groupOf.set(node, index + 1);
    });
  }

  private setBlocked(
    sources: readonly ActorAddress[],
    targets: readonly ActorAddress[],
    isBlocked: boolean,
  ): void {
    for (const source of sources) {
      for (const target of targets) this.setFault({ source, target }, { isBlocked });
    }
  }

  private setRule(id: string, rule: MessageRule): void {
    if (!this.rules.has(id) && this.rules.size >= RULE_COUNT_MAX) {
      throw new RingletError(
        'RINGLET_FAULT_SPEC',
        `The network already has ${RULE_COUNT_MAX} message rules, which is the limit`,
        { advice: 'Remove a rule first, or replace one by reusing its id.' },
      );
    }
    this.rules.set(id, rule);
  }

  private heal(): void {
    this.defaultSettings = null;
    this.rules.clear();
    this.groupOf.clear();
    for (const link of this.changedLinks) {
      this.setFault(link, { settings: null, isBlocked: false, isHeld: false });
    }
  }

  /** Returns the commands that recreate the active faults on a fault-free network. */
  activeFaultCommands(): NetworkCommand[] {
    const commands: NetworkCommand[] = [];
    if (this.defaultSettings !== null) {
      commands.push({ type: 'set-default', settings: this.defaultSettings });
    }
    if (this.groupOf.size > 0) {
      const groups = Map.groupBy(this.groupOf.keys(), (node) => this.groupOf.get(node));
      commands.push({ type: 'partition', groups: [...groups.values()] });
    }
    for (const [id, rule] of this.rules) commands.push({ type: 'rule', id, rule });
    for (const link of this.changedLinks) commands.push(...link.activeFaultCommands());
    return commands;
  }
}
