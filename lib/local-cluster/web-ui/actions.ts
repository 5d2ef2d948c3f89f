/**
 * The actions that the web UI can apply to a cluster, such as killing a node or partitioning the
 * network, and the equivalent application code for each.
 *
 * Invariant: for each action, `code` shows the same calls that `run` makes.
 */

import { LIST_LENGTH_MAX } from '../../core/base/short-list.ts';
import type { LoggedEvent } from '../../sim/internal.ts';
import type { LinkSettings } from '../../simulator.ts';
import { quoted } from './code-text.ts';

/**
 * The subset of a cluster that actions use. A simulated cluster implements it too, and its node
 * methods are synchronous.
 */
export interface ActionTarget {
  readonly nodeIds: readonly string[];
  node(
    id: string,
  ): Readonly<Record<NodeMethod, () => unknown>> & { slowDisk(delayMs: number): unknown };
  readonly network: {
    partition(groups: readonly (readonly string[])[]): Promise<void>;
    block(from: readonly string[], to: readonly string[]): Promise<void>;
    unblock(from: readonly string[], to: readonly string[]): Promise<void>;
    heal(): Promise<void>;
    link(from: string, to: string): { set(settings: Partial<LinkSettings>): Promise<void> };
  };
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
  code(action: Action): string;
  run(target: ActionTarget, action: Action): Promise<unknown>;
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
  kill: onEachNode('kill', ['down']),
  restart: onEachNode('restart', ['down', 'up']),
  wipe: onEachNode('wipe', ['down', 'wipe']),
  pause: onEachNode('pause', ['pause']),
  resume: onEachNode('resume', ['resume']),
  slowDisk: diskDelay(),
  resetDisk: diskDelay(0),
  /** Partitions the given nodes from all other nodes. */
  isolate: {
    effects: ['partition'],
    code: ({ nodes }) => `await cluster.network.partition([${listOf(nodes)}]);`,
    run: ({ network }, { nodes }) => network.partition([nodes]),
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
    async run({ network, nodeIds }, { nodes: ids, settings = {} }) {
      for (const from of nodeIds) {
        for (const to of nodeIds) {
          if (from === to || ![from, to].some((id) => ids.includes(id))) continue;
          await network.link(from, to).set(settings);
        }
      }
    },
  },
  /** Removes all network faults, including those that the application injected. */
  heal: {
    effects: ['heal'],
    code: () => 'await cluster.network.heal();',
    run: ({ network }) => network.heal(),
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

/** Returns the application code that is equivalent to an action. */
export function codeOf(action: Action): string {
  return kinds[action.type].code(action);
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
 * @throws {RingletError} RINGLET_NODE_UNKNOWN, RINGLET_NODE_ID, RINGLET_FAULT_SPEC,
 * RINGLET_RING_CHANGE, or any other error from the cluster.
 */
export async function runAction(target: ActionTarget, action: Action): Promise<void> {
  await kinds[action.type].run(target, action);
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

function onEachNode(method: NodeMethod, effects: ActionKind['effects']): ActionKind {
  return {
    effects,
    code: ({ nodes: ids }) => callOnEach(ids, `${method}()`),
    async run(target, { nodes: ids }) {
      for (const id of ids) await target.node(id)[method]();
    },
  };
}

/** @param fixedMs The delay to set instead of the action's own. */
function diskDelay(fixedMs?: number): ActionKind {
  return {
    effects: ['slow-disk'],
    code: ({ nodes: ids, delayMs = 0 }) => callOnEach(ids, `slowDisk(${fixedMs ?? delayMs})`),
    async run(target, { nodes: ids, delayMs = 0 }) {
      for (const id of ids) await target.node(id).slowDisk(fixedMs ?? delayMs);
    },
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
    async run({ network }, action) {
      for (const ends of endsOf(action)) await network[method](...ends);
    },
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
    async run(target, { nodes, zone }) {
      if (target.plan === undefined) {
        throw new Error('A simulated cluster does not support adding or removing nodes.');
      }
      const options = zone === undefined ? undefined : { rack: zone };
      await nodes.reduce((plan, id) => plan[method](id, options), target.plan()).commit();
    },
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
