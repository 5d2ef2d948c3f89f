/** Expands the `chaos` events of a timeline into ordinary ones, once the nodes and the seed are known. */

import { CHAOS_SECONDS, drawChaos } from '../../../faults/chaos.ts';
import {
  type Fault,
  HOST,
  isOfNetwork,
  isSimulatedFault,
  victimsOf,
} from '../../../faults/fault.ts';
import { faultAt } from '../../../faults/player.ts';
import { splitFault } from '../../../faults/processes.ts';
import { splitNames, topologyOf } from '../../../faults/topology.ts';
import type { Cluster } from '../../../index.ts';
import { InputError } from '../../../terminal/exit.ts';
import { round } from '../../../terminal/output.ts';
import { eventError, type TimelineEvent } from '../../plan/events.ts';
import { type BenchPlan, commandsOf } from '../../plan/plan.ts';
import { simulation } from '../../workloads/current-simulation.ts';

/** The ring changes whose first argument names the nodes that they move. */
const NODE_COMMANDS = /^(pause|resume|leave|replace|remove|rack)$/;

/**
 * Returns the plan's events with the drawn ones added. Without a duration of its own, chaos lasts until the end of
 * a run whose length the user has set.
 * @throws {InputError} if two chaos events overlap, or the cluster cannot have their faults
 */
export function withDrawnEvents(
  { events, workload, sides, isSimulated, module }: BenchPlan,
  cluster: Cluster,
  hasOwnLength: boolean,
): readonly TimelineEvent[] | null {
  if (!events?.some(({ chaos }) => chaos)) return events;
  const topology = topologyOf(cluster);
  const reserved = events
    .flatMap(({ name, words: [first], fault }) =>
      fault ? victimsOf(fault) : NODE_COMMANDS.test(name) && first ? splitNames(first) : [],
    )
    .flatMap((name) => topology.zones.get(name) ?? name);
  const isNetworkReserved = events.some(({ fault }) => fault && isOfNetwork(fault));
  // All sides get the same faults, so chaos strikes only the instances that every module has.
  const instances = (sides[0]!.module?.instances ?? []).filter(
    (name) => isSimulated && sides.every(({ module }) => module!.instances.includes(name)),
  );
  const needsHost = (fault: Fault): boolean =>
    !isSimulatedFault(fault) && splitFault(fault, topology.names).ofCluster !== null;
  // No command can reach the nodes while the host is down.
  const isHostFree =
    instances.length > 0 && commandsOf({ events }).every(({ fault }) => fault && !needsHost(fault));
  const processes = [...instances, ...(isHostFree ? [HOST] : [])].filter(
    (name) => !reserved.includes(name),
  );
  // The user's own events stop the host, so the nodes and the network get no drawn faults.
  const isHostReserved = instances.length > 0 && reserved.includes(HOST);
  const target = {
    config: cluster.config,
    topology,
    reserved,
    isNetworkReserved,
    processes,
    isApplication: isSimulated && module !== null,
  };
  let endSeconds = 0;
  const drawn = events.flatMap(({ chaos, atSeconds, origin }, index) => {
    if (chaos === undefined) return [];
    const leftSeconds = workload.secondsMax! - atSeconds;
    const seconds = Math.min(
      leftSeconds,
      chaos.seconds ?? (hasOwnLength ? leftSeconds : CHAOS_SECONDS),
    );
    // A later chaos event gets other faults than the first.
    const seed = chaos.seed ?? Math.abs(cluster.config.seed - (endSeconds > 0 ? index : 0));
    try {
      if (atSeconds < endSeconds)
        throw new InputError(
          'An earlier chaos event has not ended yet. Give it a duration, as in "chaos for 10s".',
        );
      endSeconds = atSeconds + seconds;
      return drawChaos({ ...chaos, seconds, seed }, target)
        .filter(({ fault }) => !isHostReserved || !needsHost(fault))
        .map((one) => ({
          ...faultAt(round(atSeconds + one.atSeconds, 3), one.fault),
          origin,
          isDrawn: true,
        }));
    } catch (error) {
      throw eventError(origin, error);
    }
  });
  return [...events, ...drawn].sort((a, b) => a.atSeconds - b.atSeconds);
}

/** Omits the drawn faults of what a module has not used by the time that each of its operations has run once. */
export function withoutUnusedFaults({ events }: BenchPlan): BenchPlan['events'] {
  const unused = [
    ...(simulation?.io?.network.isUsed ? [] : ['reset']),
    ...(simulation?.io?.services.isStarted ? [] : ['server-faults']),
  ];
  return events?.filter(({ isDrawn, name }) => !isDrawn || !unused.includes(name)) ?? null;
}
