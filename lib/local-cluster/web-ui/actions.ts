/**
 * The actions of the web UI's buttons, and the equivalent application code for each. An action stands for
 * faults, which are applied like those of the REPL and of timelines, or for a change of the ring.
 *
 * Invariant: for each action, `code` makes the same calls as `runAction`.
 */

import { InputError } from '../../core/base/input-error.ts';
import { LIST_LENGTH_MAX } from '../../core/base/short-list.ts';
import { applyFault, type FaultTarget, groupsThatIsolate } from '../../faults/apply-fault.ts';
import type { Fault } from '../../faults/fault.ts';
import type { Names } from '../../faults/topology.ts';
import type { LoggedEvent } from '../../simulator/internal.ts';
import type { LinkSettings } from '../../simulator.ts';
import { quoted } from './code-text.ts';

/** The subset of a real or simulated cluster that actions use. */
export interface ActionTarget extends FaultTarget {
  /** Starts a membership change. Missing in a simulated cluster, whose ring is fixed. */
  plan?(): Plan;
}

interface Plan {
  join(id: string, options?: { readonly rack: string }): Plan;
  leave(id: string): Plan;
  commit(): Promise<unknown>;
}

type NodeMethod = 'kill' | 'restart' | 'wipe' | 'pause' | 'resume';

interface ActionKind {
  /** The types of the events that the action causes. */
  readonly effects: readonly LoggedEvent['type'][];
  /** @param partition The groups of the current network partition, or one group of all nodes. */
  code(action: Action, partition: readonly Names[]): string;
  faults(action: Action, nodeIds: Names): readonly Fault[];
}

export type ActionType =
  | NodeMethod
  | 'slowDisk'
  | 'resetDisk'
  | 'isolate'
  | 'block'
  | 'unblock'
  | 'slow'
  | 'heal'
  | 'join'
  | 'leave';

const kinds: Readonly<Record<ActionType, ActionKind>> = {
  kill: onEachNode('kill', 'kill', ['down']),
  restart: onEachNode('restart', 'restart', ['down', 'up']),
  wipe: onEachNode('wipe', 'wipe', ['down', 'wipe']),
  pause: onEachNode('freeze', 'pause', ['pause']),
  resume: onEachNode('thaw', 'resume', ['resume']),
  slowDisk: diskDelay(),
  resetDisk: diskDelay(0),
  isolate: {
    effects: ['partition'],
    code: ({ nodes }, partition) =>
      `await cluster.network.partition([${groupsThatIsolate(nodes, partition).map(listOf).join(', ')}]);`,
    faults: ({ nodes }) => [{ type: 'isolate', names: nodes }],
  },
  /** Blocks the links among the given nodes, or only those between the given groups. */
  block: onLinksAmong('block'),
  unblock: onLinksAmong('unblock'),
  /** Applies the link settings to all links of the given nodes, in both directions. */
  slow: {
    effects: ['set-link'],
    code: ({ nodes: ids, settings = {} }) => `for (const from of cluster.nodeIds)
  for (const to of cluster.nodeIds)
    if (from !== to && [from, to].some((id) => ${listOf(ids)}.includes(id)))
      await cluster.network.link(from, to).set(${objectOf(settings)});`,
    faults: ({ nodes, settings = {} }, nodeIds) => [
      { type: 'link', from: nodes, to: nodeIds, settings },
      { type: 'link', from: nodeIds.filter((id) => !nodes.includes(id)), to: nodes, settings },
    ],
  },
  /** Removes all network faults, including those that the application injected. */
  heal: {
    effects: ['heal'],
    code: () => 'await cluster.network.heal();',
    faults: () => [{ type: 'heal' }],
  },
  /** Starts new nodes and rebalances partitions onto them. */
  join: changeOfRing('join'),
  /** Transfers the partitions of the given nodes to the other nodes, then stops the given nodes. */
  leave: changeOfRing('leave'),
};

export interface Action {
  readonly type: ActionType;
  /** The IDs of the nodes that the action applies to. */
  readonly nodes: readonly string[];
  /** The link settings of a `slow` action. */
  readonly settings?: Partial<LinkSettings>;
  /** The fsync delay of a `slowDisk` action. */
  readonly delayMs?: number;
  /** The zone to which a `join` action adds its nodes. The default is the smallest zone. */
  readonly zone?: string;
  /** Groups of the nodes, such as zones, whose internal links `block` and `unblock` leave alone. */
  readonly groups?: readonly (readonly string[])[];
}

/**
 * Returns the application code that is equivalent to an action.
 *
 * @param partition The groups of the current network partition, or one group of all nodes.
 */
export function codeOf(action: Action, partition: readonly Names[]): string {
  return kinds[action.type].code(action, partition);
}

/** True if an event is one that the action causes. */
export function isEffectOf({ type, nodes }: Action, event: LoggedEvent): boolean {
  return (
    kinds[type].effects.includes(event.type) && (!('node' in event) || nodes.includes(event.node))
  );
}

/**
 * Applies an action to the cluster.
 *
 * @throws {InputError} if the action does not apply to its nodes
 * @throws {RingletError} RINGLET_NODE_ID, RINGLET_FAULT_SPEC, RINGLET_RING_CHANGE, or any other
 * error from the cluster.
 */
export async function runAction(target: ActionTarget, action: Action): Promise<void> {
  const { type, nodes, zone } = action;
  if (type === 'unblock') await checkBlocked(target, nodes);
  for (const fault of kinds[type].faults(action, target.nodeIds)) await applyFault(fault, target);
  if (type !== 'join' && type !== 'leave') return;
  if (target.plan === undefined) {
    throw new InputError('A simulated cluster does not support adding or removing nodes.');
  }
  const options = zone === undefined ? undefined : { rack: zone };
  await nodes.reduce((plan, id) => plan[type](id, options), target.plan()).commit();
}

/** Rejects an `unblock` without an effect, which the event log would report as if it had reconnected the nodes. */
async function checkBlocked({ network }: ActionTarget, nodes: Names): Promise<void> {
  const ids = new Set(nodes);
  const faults = await network.faults();
  if (faults.some((one) => one.type === 'block' && ids.has(one.from) && ids.has(one.to))) return;
  throw new InputError(
    'No link between these nodes is blocked. To end a network partition or other link faults, click “Heal all”.',
  );
}

export function isAction(value: unknown): value is Action {
  const {
    type,
    nodes,
    settings = {},
    delayMs,
    zone = '',
    groups = [],
  } = Object(value) as Partial<Record<keyof Action, unknown>>;
  const isList = (ids: unknown) => Array.isArray(ids) && ids.every((id) => typeof id === 'string');
  if (typeof zone !== 'string' || !Array.isArray(groups) || !groups.every(isList)) return false;
  const isKnown = typeof type === 'string' && Object.hasOwn(kinds, type);
  if (type === 'slowDisk' && typeof delayMs !== 'number') return false;
  return isList(nodes) && isKnown && typeof settings === 'object' && settings !== null;
}

function onEachNode(
  type: 'kill' | 'restart' | 'wipe' | 'freeze' | 'thaw',
  method: NodeMethod,
  effects: ActionKind['effects'],
): ActionKind {
  return {
    effects,
    code: ({ nodes: ids }) => callOnEach(ids, `${method}()`),
    faults: ({ nodes }) => [{ type, names: nodes }],
  };
}

/** @param fixedMs The delay to set instead of the action's own. */
function diskDelay(fixedMs?: number): ActionKind {
  return {
    effects: ['slow-disk'],
    code: ({ nodes: ids, delayMs = 0 }) => callOnEach(ids, `slowDisk(${fixedMs ?? delayMs})`),
    faults: ({ nodes, delayMs = 0 }) => [
      { type: 'slow-disk', names: nodes, ms: fixedMs ?? delayMs },
    ],
  };
}

function onLinksAmong(method: 'block' | 'unblock'): ActionKind {
  const endsOf = ({ nodes, groups }: Action): (readonly [readonly string[], readonly string[]])[] =>
    groups?.map((group) => [group, nodes.filter((id) => !group.includes(id))]) ?? [[nodes, nodes]];
  return {
    effects: [method],
    code: (action) =>
      endsOf(action)
        .map((ends) => `await cluster.network.${method}(${ends.map(listOf).join(', ')});`)
        .join('\n'),
    faults: (action) => endsOf(action).map(([from, to]) => ({ type: method, from, to })),
  };
}

function changeOfRing(method: 'join' | 'leave'): ActionKind {
  return {
    // A ring change can take long, so the events during it get entries of their own.
    effects: [],
    code({ nodes, zone }) {
      const options = method === 'join' && zone !== undefined ? `, { rack: ${quoted(zone)} }` : '';
      return `await cluster.plan()${nodes.map((id) => `.${method}('${id}'${options})`).join('')}.commit();`;
    },
    faults: () => [],
  };
}

function callOnEach(ids: readonly string[], call: string): string {
  return ids.length > LIST_LENGTH_MAX
    ? `for (const id of ${listOf(ids)})\n  await cluster.node(id).${call};`
    : ids.map((id) => `await cluster.node('${id}').${call};`).join('\n');
}

function listOf(ids: readonly string[]): string {
  return `[${ids.map((id) => `'${id}'`).join(', ')}]`;
}

function objectOf(settings: Partial<LinkSettings>): string {
  const entries = Object.entries(settings).map(([name, value]) => `${name}: ${value}`);
  return `{ ${entries.join(', ')} }`;
}
