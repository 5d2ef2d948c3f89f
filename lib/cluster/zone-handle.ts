/** `cluster.node(zone)`: a node handle that injects each fault into all nodes of a zone. */
import { inspect } from '../core/base/console.ts';
import { zoneForNodeError } from './node-names.ts';

/** The methods that inject faults into both real and simulated nodes. */
export const nodeFaults = [
  'kill',
  'restart',
  'wipe',
  'corrupt',
  'pause',
  'resume',
  'skewClock',
  'slowDisk',
] as const;

interface NodeHandle {
  readonly id: string;
  readonly isUp: boolean;
}

/**
 * Combines the handles of a zone's nodes, which are real or simulated. The zone is up if all of its
 * nodes are. Members that describe a single node, such as `stats`, throw RINGLET_NODE_UNKNOWN.
 *
 * @param actions The methods to call on every node.
 * @param combine Turns the results of those calls into one.
 */
export function zoneHandle<Handle extends NodeHandle>(
  zone: string,
  nodes: readonly Handle[],
  actions: readonly (keyof Handle & string)[],
  combine: (results: unknown[]) => unknown,
): Handle {
  const ids = nodes.map(({ id }) => id);
  const prototype = Object.getPrototypeOf(nodes[0]);
  const members: PropertyDescriptorMap = {};
  for (const name of [...Object.getOwnPropertyNames(prototype), ...Object.keys(nodes[0]!)]) {
    const reject = (): never => {
      throw zoneForNodeError(`\`${name}\``, zone, ids);
    };
    if (name !== 'constructor') members[name] = { get: reject };
  }
  for (const name of actions) {
    const value = (...args: unknown[]): unknown =>
      combine(nodes.map((node) => prototype[name].apply(node, args)));
    members[name] = { value };
  }
  return Object.create(prototype, {
    ...members,
    id: { value: zone, enumerable: true },
    isUp: { get: () => nodes.every(({ isUp }) => isUp) },
    [inspect]: { value: () => `Zone(${zone}: ${ids.join(', ')})` },
  });
}

/** Waits for all calls, and only then throws the first error, so that no call is left in flight. */
export async function awaitAll(calls: readonly unknown[]): Promise<void> {
  await Promise.allSettled(calls);
  await Promise.all(calls);
}
