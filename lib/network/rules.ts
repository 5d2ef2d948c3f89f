/**
 * Commands that put faults on the links between nodes, and their checks. Commands are plain data,
 * so that threads can send them to each other.
 *
 * Invariant: a resolved command is complete and valid, so that no thread has to check it again. A
 * refused command has no effect.
 */
import type { ActorAddress } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { checkNumber, invalidOption, show } from '../base/check.ts';
import { suggestion } from '../base/suggestion.ts';
import { RingletError } from '../errors.ts';
import { kindName, kindOfName, MessageKind, type MessageKindName } from '../protocol/messages.ts';

/**
 * Latency, losses and bandwidth of a link. A link leads from one node to another, in one direction.
 */
export interface LinkSettings {
  /** Milliseconds that each message takes at least. 0 to 3600000. @default 0 */
  readonly latencyMs: number;
  /** Random milliseconds that are added to the latency. 0 to 3600000. @default 0 */
  readonly jitterMs: number;
  /**
   * `uniform` adds from 0 to `jitterMs`. `exponential` adds `jitterMs` on average, and sometimes
   * much more.
   * @default 'uniform'
   */
  readonly jitterDistribution: 'uniform' | 'exponential';
  /** Share of messages that are lost. 0 to 1. @default 0 */
  readonly loss: number;
  /** Share of messages that arrive twice. 0 to 1. @default 0 */
  readonly duplication: number;
  /**
   * Share of messages that others may overtake. The rest arrives in the order of sending. 0 to 1.
   * @default 0
   */
  readonly reordering: number;
  /**
   * Milliseconds by which these messages are delayed, so that others do overtake them. 0 to
   * 3600000.
   * @default 10
   */
  readonly reorderMs: number;
  /** At least 1; `null` for no limit. Sizes of messages are estimates. @default null */
  readonly bandwidthBytesPerSecond: number | null;
  /**
   * Bytes that can wait while the bandwidth is used up. Further messages are dropped, but an empty
   * queue takes one of any size. At least 1.
   * @default 1048576 (1 MiB)
   */
  readonly queueBytesMax: number;
}

/** A link without faults. */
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

/** Chooses envelopes that match all three lists. `null` matches every envelope. */
export interface EnvelopeFilter {
  readonly sources: readonly ActorAddress[] | null;
  readonly targets: readonly ActorAddress[] | null;
  readonly kinds: readonly MessageKind[] | null;
}

/** The effect of a rule on the messages that it chooses. */
export type RuleVerdict =
  | { readonly type: 'deliver' }
  | {
      readonly type: 'delay';
      /** Milliseconds until it is delivered. */
      readonly delayMs: number;
    }
  | { readonly type: 'drop' }
  /** Delivers the message at once, and again later. */
  | {
      readonly type: 'duplicate';
      /** Milliseconds until the second delivery. */
      readonly delayMs: number;
    }
  /** Keeps the message until the rule is removed. */
  | { readonly type: 'hold' };

/**
 * Decides what happens to certain messages, for example to those of one kind. The link's settings
 * do not apply to them: no latency, loss or bandwidth, and no order.
 */
export interface MessageRule extends EnvelopeFilter {
  readonly verdict: RuleVerdict;
  /**
   * Share of the matching messages that the rule applies to. The next rule may apply to the rest. 0
   * to 1.
   */
  readonly probability: number;
}

/** A {@link MessageRule} as an application writes it. */
export interface MessageRuleOptions {
  /** @default every node */
  readonly sources?: readonly ActorAddress[] | null;
  /** @default every node */
  readonly targets?: readonly ActorAddress[] | null;
  /**
   * Kinds of messages, by number or by name. Rules apply only to messages between nodes.
   * @default every kind
   */
  readonly kinds?: readonly (MessageKind | MessageKindName)[] | null;
  /** `delayMs` of `duplicate` is 0 by default. */
  readonly verdict: RuleVerdict | { readonly type: 'duplicate' };
  /** @default 1 */
  readonly probability?: number | undefined;
}

type Command<Settings, Rule> =
  /** Sets all settings of one link. Those that are left out get their defaults. */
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
   * Cuts all links between nodes of different groups. Nodes in no group form another one. Replaces
   * the present partition; without groups, ends it.
   */
  | { readonly type: 'partition'; readonly groups: readonly (readonly ActorAddress[])[] }
  /** Cuts the links from each source to each target, but not those back. */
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
   * Adds a rule behind the present ones. If there is one with this id, replaces it in its position
   * and delivers what it held.
   */
  | { readonly type: 'rule'; readonly id: string; readonly rule: Rule }
  /** Removes a rule, if it exists, and delivers what it held, in order. */
  | { readonly type: 'remove-rule'; readonly id: string }
  /** Keeps all further messages of a link. */
  | { readonly type: 'hold'; readonly source: ActorAddress; readonly target: ActorAddress }
  /** Ends `hold` and delivers what it kept, in order. */
  | { readonly type: 'release'; readonly source: ActorAddress; readonly target: ActorAddress }
  /** Ends all faults and delivers what is held, in order. Delayed messages stay delayed. */
  | { readonly type: 'heal' };

/** A checked and complete command. */
export type NetworkCommand = Command<LinkSettings, MessageRule>;

/** A command as an application writes it. */
export type NetworkCommandOptions = Command<Partial<LinkSettings>, MessageRuleOptions>;

const RULE_ID_LENGTH_MAX = 64;

type Range = readonly [min: number, max: number];
const SHARE: Range = [0, 1];
const DELAY_MS: Range = [0, 3_600_000];
const BYTES: Range = [1, 2 ** 40];

const settingRanges: Record<Exclude<keyof LinkSettings, 'jitterDistribution'>, Range> = {
  latencyMs: DELAY_MS,
  jitterMs: DELAY_MS,
  loss: SHARE,
  duplication: SHARE,
  reordering: SHARE,
  reorderMs: DELAY_MS,
  bandwidthBytesPerSecond: BYTES,
  queueBytesMax: BYTES,
};

const commandFields: Record<NetworkCommand['type'], readonly string[]> = {
  'set-link': ['type', 'source', 'target', 'settings'],
  'reset-link': ['type', 'source', 'target'],
  'set-default': ['type', 'settings'],
  'reset-default': ['type'],
  partition: ['type', 'groups'],
  block: ['type', 'sources', 'targets'],
  unblock: ['type', 'sources', 'targets'],
  rule: ['type', 'id', 'rule'],
  'remove-rule': ['type', 'id'],
  hold: ['type', 'source', 'target'],
  release: ['type', 'source', 'target'],
  heal: ['type'],
};

const verdictFields: Record<RuleVerdict['type'], readonly string[]> = {
  deliver: ['type'],
  delay: ['type', 'delayMs'],
  drop: ['type'],
  duplicate: ['type', 'delayMs'],
  hold: ['type'],
};

const ruleFields = ['sources', 'targets', 'kinds', 'verdict', 'probability'];

/**
 * Checks a command and fills in its defaults.
 *
 * @param nodeCount Nodes of the cluster; their addresses are 0 to `nodeCount - 1`.
 * @throws {RingletError} RINGLET_FAULT_SPEC
 */
export function resolveCommand(command: NetworkCommandOptions, nodeCount: number): NetworkCommand {
  checkType('command', command, commandFields);
  const { type } = command;
  switch (type) {
    case 'set-link':
      return {
        type,
        ...resolveLink(command, nodeCount),
        settings: resolveLinkSettings(command.settings),
      };
    case 'reset-link':
    case 'hold':
    case 'release':
      return { type, ...resolveLink(command, nodeCount) };
    case 'set-default':
      return { type, settings: resolveLinkSettings(command.settings) };
    case 'partition':
      return { type, groups: resolveGroups(command.groups, nodeCount) };
    case 'block':
    case 'unblock':
      return {
        type,
        sources: checkNodes('sources', command.sources, nodeCount),
        targets: checkNodes('targets', command.targets, nodeCount),
      };
    case 'rule':
      return { type, id: checkRuleId(command.id), rule: resolveRule(command.rule, nodeCount) };
    case 'remove-rule':
      return { type, id: checkRuleId(command.id) };
    case 'reset-default':
    case 'heal':
      return { type };
    default:
      return unreachable(type);
  }
}

/**
 * Checks a link's settings and fills in the defaults.
 *
 * @throws {RingletError} RINGLET_FAULT_SPEC
 */
export function resolveLinkSettings(settings: Partial<LinkSettings>): LinkSettings {
  checkFields('link setting', settings, Object.keys(defaultLinkSettings));
  const merged: LinkSettings = { ...defaultLinkSettings, ...settings };
  checkName('jitterDistribution', merged.jitterDistribution, ['uniform', 'exponential']);
  for (const name of Object.keys(settingRanges) as (keyof typeof settingRanges)[]) {
    if (name === 'bandwidthBytesPerSecond' && merged[name] === null) continue;
    checkNumber(name, merged[name], ...settingRanges[name], 'RINGLET_FAULT_SPEC');
  }
  return Object.freeze(merged);
}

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

function resolveRule(rule: MessageRuleOptions, nodeCount: number): MessageRule {
  checkFields('rule option', rule, ruleFields);
  const { sources = null, targets = null, kinds = null, probability = 1 } = rule;
  return {
    sources: sources === null ? null : checkNodes('sources', sources, nodeCount),
    targets: targets === null ? null : checkNodes('targets', targets, nodeCount),
    kinds: kinds === null ? null : checkList('kinds', kinds).map(resolveKind),
    verdict: resolveVerdict(rule.verdict),
    probability: checkNumber('probability', probability, ...SHARE, 'RINGLET_FAULT_SPEC'),
  };
}

function resolveVerdict(verdict: MessageRuleOptions['verdict']): RuleVerdict {
  checkType('verdict', verdict, verdictFields);
  const { type } = verdict;
  if (type !== 'delay' && type !== 'duplicate') return { type };
  const delayMs = 'delayMs' in verdict || type === 'delay' ? verdict.delayMs : 0;
  return { type, delayMs: checkNumber('delayMs', delayMs, ...DELAY_MS, 'RINGLET_FAULT_SPEC') };
}

function resolveKind(kind: MessageKind | MessageKindName): MessageKind {
  const kinds = Object.values(MessageKind);
  const found = typeof kind === 'string' ? kindOfName(kind) : kinds.find((own) => own === kind);
  if (found !== undefined) return found;
  if (typeof kind === 'string') throw unknownName('message kind', kind, kinds.map(kindName));
  throw invalid('kinds', kind, 'kinds of messages');
}

function resolveLink(
  link: { readonly source: ActorAddress; readonly target: ActorAddress },
  nodeCount: number,
): { source: ActorAddress; target: ActorAddress } {
  const source = checkNode('source', link.source, nodeCount);
  const target = checkNode('target', link.target, nodeCount);
  if (source === target) {
    const problem = 'link: got a node and itself, expected another node than the source';
    throw new RingletError('RINGLET_FAULT_SPEC', problem);
  }
  return { source, target };
}

function resolveGroups(
  groups: readonly (readonly ActorAddress[])[],
  nodeCount: number,
): readonly (readonly ActorAddress[])[] {
  if (!Array.isArray(groups)) throw invalid('groups', groups, 'a list of lists of nodes');
  const resolved = groups.map((group) => checkNodes('groups', group, nodeCount));
  const seen = new Set<ActorAddress>();
  for (const node of resolved.flat()) {
    if (seen.has(node)) {
      const problem = 'groups: got a node twice, expected each node in one group';
      throw new RingletError('RINGLET_FAULT_SPEC', problem);
    }
    seen.add(node);
  }
  return resolved;
}

function checkNode(name: string, node: ActorAddress, nodeCount: number): ActorAddress {
  if (Number.isInteger(node) && node >= 0 && node < nodeCount) return node;
  throw invalid(name, node, `a node's address from 0 to ${nodeCount - 1}`);
}

function checkNodes(name: string, nodes: readonly ActorAddress[], nodeCount: number) {
  return checkList(name, nodes).map((node) => checkNode(name, node, nodeCount));
}

/** Refuses an empty list: it would choose nothing, which must be a mistake. */
function checkList<T>(name: string, list: readonly T[]): readonly T[] {
  if (Array.isArray(list) && list.length > 0) return list;
  throw invalid(name, list, 'a list that is not empty');
}

function checkRuleId(id: string): string {
  if (typeof id === 'string' && id.length >= 1 && id.length <= RULE_ID_LENGTH_MAX) return id;
  throw invalid('id', id, `a string of 1 to ${RULE_ID_LENGTH_MAX} characters`);
}

/** Checks an object whose `type` decides which other fields it may have. */
function checkType(
  what: string,
  value: { readonly type: string },
  fieldsOf: Readonly<Record<string, readonly string[]>>,
): void {
  checkObject(what, value);
  checkName(what, value.type, Object.keys(fieldsOf));
  checkFields(`field of \`${value.type}\``, value, fieldsOf[value.type]!);
}

function checkFields(what: string, value: object, known: readonly string[]): void {
  checkObject(what, value);
  for (const name of Object.keys(value)) checkName(what, name, known);
}

function checkObject(what: string, value: unknown): void {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw invalid(what, value, 'an object');
  }
}

function checkName(what: string, name: unknown, known: readonly string[]): void {
  if (typeof name !== 'string') throw invalid(what, name, `one of ${known.join(', ')}`);
  if (!known.includes(name)) throw unknownName(what, name, known);
}

function unknownName(what: string, name: string, known: readonly string[]): RingletError {
  const problem = `unknown ${what} ${show(name)}${suggestion(name, known)}`;
  return new RingletError('RINGLET_FAULT_SPEC', problem);
}

function invalid(name: string, value: unknown, expected: string): RingletError {
  return invalidOption(name, value, expected, 'RINGLET_FAULT_SPEC');
}
