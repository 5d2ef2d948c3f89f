/**
 * The actions that the web UI can apply to a cluster, such as killing a node or partitioning the
 * network, and the equivalent application code for each.
 *
 * Invariant: for each action, `code` shows the same calls that `run` makes.
 */
import type { LinkSettings } from '../simulator.ts';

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
  join(id: string): Plan;
  leave(id: string): Plan;
  commit(): Promise<unknown>;
}

type NodeMethod = 'kill' | 'restart' | 'wipe' | 'pause' | 'resume';

interface ActionKind {
  code(ids: readonly string[], settings: Partial<LinkSettings>, delayMs: number): string;
  run(
    target: ActionTarget,
    ids: readonly string[],
    settings: Partial<LinkSettings>,
    delayMs: number,
  ): Promise<unknown>;
}

const kinds = {
  kill: onEachNode('kill'),
  restart: onEachNode('restart'),
  wipe: onEachNode('wipe'),
  pause: onEachNode('pause'),
  resume: onEachNode('resume'),
  slowDisk: diskDelay(),
  resetDisk: diskDelay(0),
  /** Partitions the given nodes from all other nodes. */
  isolate: {
    code: (ids) => `await cluster.network.partition([${listOf(ids)}]);`,
    run: ({ network }, ids) => network.partition([ids]),
  },
  /** Blocks the links among the given nodes. */
  block: {
    code: (ids) => `await cluster.network.block(${listOf(ids)}, ${listOf(ids)});`,
    run: ({ network }, ids) => network.block(ids, ids),
  },
  unblock: {
    code: (ids) => `await cluster.network.unblock(${listOf(ids)}, ${listOf(ids)});`,
    run: ({ network }, ids) => network.unblock(ids, ids),
  },
  /** Applies the link settings to all links of the given nodes, in both directions. */
  slow: {
    code: (ids, settings) => `for (const from of cluster.nodeIds)
  for (const to of cluster.nodeIds)
    if (from !== to && [from, to].some((id) => ${listOf(ids)}.includes(id)))
      await cluster.network.link(from, to).set(${objectOf(settings)});`,
    async run({ network, nodeIds }, ids, settings) {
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
    code: () => 'await cluster.network.heal();',
    run: ({ network }) => network.heal(),
  },
  /** Starts new nodes and rebalances partitions onto them. */
  join: changeOfRing('join'),
  /** Transfers the partitions of the given nodes to the other nodes, then stops the given nodes. */
  leave: changeOfRing('leave'),
} satisfies Record<string, ActionKind>;

export type ActionType = keyof typeof kinds;

export interface Action {
  readonly type: ActionType;
  /** The IDs of the nodes that the action applies to. */
  readonly nodes: readonly string[];
  /** The link settings of a `slow` action. */
  readonly settings?: Partial<LinkSettings>;
  /** The fsync delay of a `slowDisk` action. */
  readonly delayMs?: number;
}

/** Returns the application code that is equivalent to an action. */
export function codeOf({ type, nodes, settings = {}, delayMs = 0 }: Action): string {
  return kinds[type].code(nodes, settings, delayMs);
}

/**
 * Applies an action to the cluster.
 *
 * @throws {RingletError} RINGLET_NODE_UNKNOWN, RINGLET_NODE_ID, RINGLET_FAULT_SPEC,
 * RINGLET_RING_CHANGE, or any other error from the cluster.
 */
export async function runAction(
  target: ActionTarget,
  { type, nodes, settings = {}, delayMs = 0 }: Action,
): Promise<void> {
  await kinds[type].run(target, nodes, settings, delayMs);
}

export function isAction(value: unknown): value is Action {
  const {
    type,
    nodes,
    settings = {},
    delayMs,
  } = Object(value) as Partial<Record<keyof Action, unknown>>;
  const isList = Array.isArray(nodes) && nodes.every((id) => typeof id === 'string');
  const isKnown = typeof type === 'string' && Object.hasOwn(kinds, type);
  if (type === 'slowDisk' && typeof delayMs !== 'number') return false;
  return isList && isKnown && typeof settings === 'object' && settings !== null;
}

function onEachNode(method: NodeMethod): ActionKind {
  return {
    code: (ids) => ids.map((id) => `await cluster.node('${id}').${method}();`).join('\n'),
    async run(target, ids) {
      for (const id of ids) await target.node(id)[method]();
    },
  };
}

/** @param fixedMs The delay to set instead of the action's own. */
function diskDelay(fixedMs?: number): ActionKind {
  return {
    code: (ids, _, delayMs) =>
      ids.map((id) => `await cluster.node('${id}').slowDisk(${fixedMs ?? delayMs});`).join('\n'),
    async run(target, ids, _, delayMs) {
      for (const id of ids) await target.node(id).slowDisk(fixedMs ?? delayMs);
    },
  };
}

function changeOfRing(method: 'join' | 'leave'): ActionKind {
  return {
    code: (ids) =>
      `await cluster.plan()${ids.map((id) => `.${method}('${id}')`).join('')}.commit();`,
    async run(target, ids) {
      if (target.plan === undefined) {
        throw new Error('A simulated cluster does not support adding or removing nodes.');
      }
      await ids.reduce((plan, id) => plan[method](id), target.plan()).commit();
    },
  };
}

function listOf(ids: readonly string[]): string {
  return `[${ids.map((id) => `'${id}'`).join(', ')}]`;
}

function objectOf(settings: Partial<LinkSettings>): string {
  const entries = Object.entries(settings).map(([name, value]) => `${name}: ${value}`);
  return `{ ${entries.join(', ')} }`;
}
