/** Applies a fault to the nodes or the network of a cluster. It resolves all names first, so an unknown one changes nothing. */

import { assert } from '../core/base/assert.ts';
import type { Cluster, ClusterNetwork, ClusterNode, NetworkFault } from '../index.ts';
import { type Fault, isSimulatedFault } from './fault.ts';
import { topologyOf } from './topology.ts';

const NODE_METHODS = {
  kill: 'kill',
  restart: 'restart',
  wipe: 'wipe',
  corrupt: 'corrupt',
  freeze: 'pause',
  thaw: 'resume',
} as const;

type NodeMethod = (typeof NODE_METHODS)[keyof typeof NODE_METHODS];

export interface FaultTarget extends Pick<Cluster, 'nodeIds' | 'ring'> {
  node(id: string): Pick<ClusterNode<unknown>, NodeMethod | 'isUp' | 'slowDisk' | 'skewClock'>;
  readonly network: Pick<ClusterNetwork, 'partition' | 'heal'> & {
    faults(): Promise<readonly NetworkFault[]>;
    link(from: string, to: string): Pick<ReturnType<ClusterNetwork['link']>, 'set'>;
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
    case 'isolate':
      return isolate(topology.selectIsolated(fault.names), target);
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

/** Cuts nodes off from all others, in addition to any existing partition. */
async function isolate(
  ids: readonly string[],
  { network, nodeIds }: FaultTarget,
): Promise<readonly string[]> {
  const existing = (await network.faults()).find((fault) => fault.type === 'partition');
  const groups = existing?.groups ?? [nodeIds];
  const split = [
    ...groups.map((group) => group.filter((id) => ids.includes(id))),
    ...groups.map((group) => group.filter((id) => !ids.includes(id))),
  ].filter((group) => group.length > 0);
  // The last group is left implicit, so that nodes that join later belong to it.
  await network.partition(split.slice(0, -1));
  return ids;
}

/**
 * Applies a fault to all items concurrently, as when a zone fails. It throws the first error only
 * after all calls have finished, so that none overlaps the next command.
 */
async function applyToAll<T>(
  items: readonly T[],
  act: (item: T) => Promise<void>,
): Promise<readonly T[]> {
  const outcomes = await Promise.allSettled(items.map(async (item) => act(item)));
  const failure = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
  return items;
}
