/** Expands the `chaos` events of a timeline into ordinary ones, once the nodes and the seed are known. */
import type { Cluster } from '../../../index.ts';
import { CHAOS_SECONDS, drawChaos } from '../../../local-cluster/repl/chaos.ts';
import { replTargetOf } from '../../../local-cluster/repl/cluster-target.ts';
import { splitNames, topologyOf } from '../../../local-cluster/repl/node-selection.ts';
import { InputError } from '../../../terminal/exit.ts';
import { round } from '../../../terminal/output.ts';
import type { BenchPlan } from '../plan.ts';
import { eventError, parseEvent, type TimelineEvent } from './events.ts';

/** The commands whose first argument names the nodes that they stop, slow down or move. */
const NODE_COMMANDS =
  /^(kill|restart|wipe|freeze|thaw|pause|resume|slow-disk|leave|replace|remove|rack)$/;

/**
 * Returns the plan's events with the drawn ones added. Without a duration of its own, chaos lasts until the end of
 * a run whose length the user has set.
 * @throws {InputError} if two chaos events overlap, or the cluster cannot have their faults
 */
export function withDrawnEvents(
  { events, workload, api }: BenchPlan,
  cluster: Cluster,
  hasOwnLength: boolean,
): readonly TimelineEvent[] | null {
  if (!events?.some(({ chaos }) => chaos)) return events;
  const topology = topologyOf(replTargetOf(cluster, { kind: api, name: workload.table }));
  const reserved = events
    .filter(({ name, words }) => NODE_COMMANDS.test(name) && words.length > 0)
    .flatMap(({ words }) => splitNames(words[0]!))
    .flatMap((name) => topology.zones.get(name) ?? name);
  const isNetworkReserved = events.some(({ name }) =>
    ['partition', 'isolate', 'link'].includes(name),
  );
  const target = { config: cluster.config, topology, reserved, isNetworkReserved };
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
      return drawChaos({ ...chaos, seconds, seed }, target).map((one) => ({
        ...parseEvent(`${round(atSeconds + one.atSeconds, 3)}s ${one.command}`, origin),
        isDrawn: true,
      }));
    } catch (error) {
      throw eventError(origin, error);
    }
  });
  return [...events, ...drawn].sort((a, b) => a.atSeconds - b.atSeconds);
}
