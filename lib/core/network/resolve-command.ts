/**
 * Validates the commands that inject network faults, and applies their defaults.
 *
 * Invariant: a resolved command is complete and valid, so no thread has to validate it again. A
 * rejected command has no effect.
 */

import type { ActorAddress } from '../base/address.ts';
import { unreachable } from '../base/assert.ts';
import { checkNumber, invalidOption, show } from '../base/check.ts';
import { suggestion } from '../base/suggestion.ts';
import { RingletError } from '../errors.ts';
import { kindName, kindOfName, MessageKind, type MessageKindName } from '../protocol/messages.ts';
import {
  defaultLinkSettings,
  type LinkSettings,
  type MessageRule,
  type MessageRuleOptions,
  type NetworkCommand,
  type NetworkCommandOptions,
  type RuleVerdict,
} from './rules.ts';

const RULE_ID_LENGTH_MAX = 64;

type Range = readonly [min: number, max: number];
const FRACTION: Range = [0, 1];
const DELAY_MS: Range = [0, 3_600_000];
const BYTES: Range = [1, 2 ** 40];

const settingRanges: Record<Exclude<keyof LinkSettings, 'jitterDistribution'>, Range> = {
  latencyMs: DELAY_MS,
  jitterMs: DELAY_MS,
  loss: FRACTION,
  duplication: FRACTION,
  reordering: FRACTION,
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
 * Validates a network command and applies its defaults.
 *
 * @param nodeCount The number of nodes in the cluster, whose addresses are 0 to `nodeCount - 1`.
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

function resolveRule(rule: MessageRuleOptions, nodeCount: number): MessageRule {
  checkFields('rule option', rule, ruleFields);
  const { sources = null, targets = null, kinds = null, probability = 1 } = rule;
  return {
    sources: sources === null ? null : checkNodes('sources', sources, nodeCount),
    targets: targets === null ? null : checkNodes('targets', targets, nodeCount),
    kinds: kinds === null ? null : checkList('kinds', kinds).map(resolveKind),
    verdict: resolveVerdict(rule.verdict),
    probability: checkNumber('probability', probability, ...FRACTION, 'RINGLET_FAULT_SPEC'),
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
  throw invalid('kinds', kind, 'message kinds such as "ReplicaPut"');
}

function resolveLink(
  link: { readonly source: ActorAddress; readonly target: ActorAddress },
  nodeCount: number,
): { source: ActorAddress; target: ActorAddress } {
  const source = checkNode('source', link.source, nodeCount);
  const target = checkNode('target', link.target, nodeCount);
  if (source === target) {
    throw new RingletError(
      'RINGLET_FAULT_SPEC',
      'A network fault cannot be set on a link from a node to itself',
      {
        advice: 'Pass two different nodes.',
      },
    );
  }
  return { source, target };
}

function resolveGroups(
  groups: readonly (readonly ActorAddress[])[],
  nodeCount: number,
): readonly (readonly ActorAddress[])[] {
  if (!Array.isArray(groups)) throw invalid('groups', groups, 'an array of arrays of nodes');
  const resolved = groups.map((group) => checkNodes('groups', group, nodeCount));
  const seen = new Set<ActorAddress>();
  for (const node of resolved.flat()) {
    if (seen.has(node)) {
      throw new RingletError(
        'RINGLET_FAULT_SPEC',
        'A node appears twice in the groups of the network partition',
        { advice: 'List each node in only one group.' },
      );
    }
    seen.add(node);
  }
  return resolved;
}

function checkNode(name: string, node: ActorAddress, nodeCount: number): ActorAddress {
  if (Number.isInteger(node) && node >= 0 && node < nodeCount) return node;
  const expected = `the index of a node in the cluster, an integer from 0 to ${nodeCount - 1}`;
  throw invalid(`network fault ${name}`, node, expected);
}

function checkNodes(name: string, nodes: readonly ActorAddress[], nodeCount: number) {
  return checkList(name, nodes).map((node) => checkNode(name, node, nodeCount));
}

/**
 * Validates a non-empty array. An empty array would match nothing, which is almost certainly a
 * mistake.
 */
function checkList<T>(name: string, list: readonly T[]): readonly T[] {
  if (!Array.isArray(list)) throw invalid(name, list, 'a non-empty array');
  if (list.length > 0) return list;
  const problem = `Invalid ${name}: got an empty array, expected a non-empty array`;
  throw new RingletError('RINGLET_FAULT_SPEC', problem);
}

function checkRuleId(id: string): string {
  if (typeof id === 'string' && id.length >= 1 && id.length <= RULE_ID_LENGTH_MAX) return id;
  throw invalid('id', id, `a string of 1 to ${RULE_ID_LENGTH_MAX} characters`);
}

/** Validates an object whose `type` determines which other fields it may have. */
function checkType(
  what: string,
  value: { readonly type: string },
  fieldsOf: Readonly<Record<string, readonly string[]>>,
): void {
  checkObject(what, value);
  checkName(what, value.type, Object.keys(fieldsOf));
  checkFields(`\`${value.type}\` field`, value, fieldsOf[value.type]!);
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
  const advice = suggestion(name, known) || listValidNames(known);
  return new RingletError('RINGLET_FAULT_SPEC', `Unknown ${what} ${show(name)}`, { advice });
}

/** The maximum number of valid names that an error lists. Only the message kinds exceed it. */
const NAMES_LISTED_MAX = 16;

function listValidNames(known: readonly string[]): string {
  const listed = known.slice(0, NAMES_LISTED_MAX).join(', ');
  return `Valid names ${known.length > NAMES_LISTED_MAX ? 'include' : 'are'}: ${listed}.`;
}

function invalid(name: string, value: unknown, expected: string): RingletError {
  return invalidOption(name, value, expected, 'RINGLET_FAULT_SPEC');
}
