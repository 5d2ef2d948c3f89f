/**
 * Applies a fault to the nodes or the network of a real or simulated cluster. It also runs in a browser.
 *
 * Invariant: all names are resolved first, so an unknown one changes nothing.
 */

import { assert } from '../core/base/assert.ts';
import type { ClusterNetwork, LinkControl, NetworkFault } from '../simulator.ts';
import { type Fault, isSimulatedFault } from './fault.ts';
import { type Names, type RingSource, topologyOf } from './topology.ts';

const NODE_METHODS = {
  kill: 'kill',
  restart: 'restart',
  wipe: 'wipe',
  corrupt: 'corrupt',
  freeze: 'pause',
  thaw: 'resume',
} as const;

type NodeMethod = (typeof NODE_METHODS)[keyof typeof NODE_METHODS];

/** The methods of a simulated node are synchronous, so their results are `unknown`. */
export interface FaultTarget extends RingSource {
  node(id: string): Readonly<Record<NodeMethod, () => unknown>> & {
    readonly isUp: boolean;
    slowDisk(delayMs: number): unknown;
    skewClock(skewMs: number): unknown;
  };
  readonly network: Pick<ClusterNetwork, 'partition' | 'block' | 'unblock' | 'heal'> & {
    faults(): Promise<readonly NetworkFault[]>;
    link(from: string, to: string): Pick<LinkControl, 'set'>;
  };
}

/**
 * Resolves to the nodes that the fault has named. `freeze` and `thaw` skip those that are down, and fail if all are.
 *
 * @throws {InputError} if a name is unknown
 */
export async function applyFault(fault: Fault, target: FaultTarget): Promise<readonly string[]> {
  assert(!isSimulatedFault(fault), 'only a simulation has this fault');
  const { network } = target;
  const topology = topologyOf(target);
  switch (fault.type) {
    case 'heal':
      await network.heal();
      return [];
    case 'partition':
      await network.partition(topology.selectGroups(fault.groups));
      return [];
    case 'link':
      return applyToAll(topology.selectLinks(fault.from, fault.to), (link) =>
        network.link(...link).set(fault.settings),
      ).then(() => []);
    case 'block':
    case 'unblock':
      await network[fault.type](...topology.selectEnds(fault.from, fault.to));
      return [];
    case 'isolate': {
      const ids = topology.selectIsolated(fault.names);
      const groups = groupsOf(await network.faults(), target.nodeIds);
      await network.partition(groupsThatIsolate(ids, groups));
      return ids;
    }
    case 'slow-disk':
      return applyToAll(topology.select(fault.names), (id) => target.node(id).slowDisk(fault.ms));
    case 'skew':
      return applyToAll(topology.select(fault.names), (id) => target.node(id).skewClock(fault.ms));
    default: {
      const type = fault.type as keyof typeof NODE_METHODS;
      const ids = topology.select(fault.names);
      const up =
        type === 'freeze' || type === 'thaw' ? ids.filter((id) => target.node(id).isUp) : [];
      return applyToAll(up.length > 0 ? up : ids, (id) => target.node(id)[NODE_METHODS[type]]());
    }
  }
}

/** Returns the groups of the network partition. Without a partition, all nodes form one group. */
export function groupsOf(faults: readonly NetworkFault[], nodeIds: Names): readonly Names[] {
  return faults.find((fault) => fault.type === 'partition')?.groups ?? [nodeIds];
}

/** Returns the argument of `network.partition` that cuts nodes off from all others, and keeps the given groups apart. */
export function groupsThatIsolate(ids: Names, groups: readonly Names[]): Names[] {
  const split = [
    ...groups.map((group) => group.filter((id) => ids.includes(id))),
    ...groups.map((group) => group.filter((id) => !ids.includes(id))),
  ].filter((group) => group.length > 0);
  // The last group is left implicit, so that nodes that join later belong to it.
  return split.slice(0, -1);
}

/**
 * Applies a fault to all items concurrently, as when a zone fails. It throws the first error only
 * after all calls have finished, so that none overlaps the next command.
 */
async function applyToAll<T>(
  items: readonly T[],
  act: (item: T) => unknown,
): Promise<readonly T[]> {
  const outcomes = await Promise.allSettled(items.map(async (item) => act(item)));
  const failure = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
  return items;
}
