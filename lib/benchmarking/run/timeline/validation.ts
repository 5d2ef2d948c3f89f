/** Checks a timeline against a cluster before the run, without changing the cluster. */

import { resolveCommand } from '../../../../workers/internal.ts';
import type { ActorAddress } from '../../../core/base/address.ts';
import { suggestion } from '../../../core/base/suggestion.ts';
import { checkDiskDelay } from '../../../core/config/disk-delay.ts';
import type { Durability } from '../../../core/config/durability.ts';
import { zoneChangeProblems } from '../../../core/config/zones.ts';
import { drawnFaults } from '../../../emulators/fault-options.ts';
import { checkFaults } from '../../../emulators/faults.ts';
import { ActiveFaults } from '../../../faults/active-faults.ts';
import { type Fault, HOST, isSimulatedFault, type SimulatedFault } from '../../../faults/fault.ts';
import { checkProcessFault, splitFault } from '../../../faults/processes.ts';
import { placedNodesOf, type Topology, topologyOf } from '../../../faults/topology.ts';
import type { Cluster } from '../../../index.ts';
import { MAP_QUORUM_PROBLEM } from '../../../local-cluster/repl/client-commands.ts';
import { replTargetOf } from '../../../local-cluster/repl/cluster-target.ts';
import type { ReplTarget } from '../../../local-cluster/repl/command.ts';
import { createRepl, type Repl } from '../../../local-cluster/repl/repl.ts';
import { InputError } from '../../../terminal/exit.ts';
import { checkLocalPath } from '../../../terminal/local-paths.ts';
import { varies } from '../../options/compared-settings.ts';
import { eventError, type TimelineEvent } from '../../plan/events.ts';
import { type BenchPlan, commandsOf } from '../../plan/plan.ts';
import { ClusterState, isRingChange, newIdsOf, selectedIdsOf } from './cluster-state.ts';

/** @throws {InputError} if the plan's timeline cannot run on the cluster, or with the other options */
export async function checkTimeline(plan: BenchPlan, cluster: Cluster): Promise<void> {
  const isSearch = plan.objectives !== null && plan.targetPerSecond === null;
  for (const event of commandsOf(plan)) {
    const { name, origin } = event;
    if (isSearch && (isRingChange(event) || name === 'backup')) {
      throw new InputError(
        `${origin}: An SLO search repeats the timeline in every step, but \`${name}\` can run only once. Add --target to check the SLO at one rate.`,
      );
    }
    if (name === 'backup' && plan.compared.length > 1) {
      throw new InputError(
        `${origin}: All sides would write their backup to the same directory. Remove the event or --compare.`,
      );
    }
    if (name === 'quorum' && plan.module !== null) {
      throw new InputError(`${origin}: A workload module sets its own quorums. Remove the event.`);
    }
  }
  const target = replTargetOf(cluster, { kind: plan.api, name: plan.workload.table });
  await checkEvents(checkProcessEvents(plan, cluster), target, cluster.config.durability);
}

/** Checks the faults of instances and of the host, and returns the events that concern the cluster. */
function checkProcessEvents(plan: BenchPlan, cluster: Cluster): TimelineEvent[] {
  const events = commandsOf(plan);
  const names = [...topologyOf(cluster).names, ...events.flatMap(newIdsOf)];
  const host = new ActiveFaults();
  return events.flatMap((event) => {
    const { fault, origin } = event;
    const { ofProcesses = null, ofCluster } = fault ? splitFault(fault, names) : {};
    try {
      if (fault && isSimulatedFault(fault) && !(plan.isSimulated && plan.module !== null))
        throw new InputError(
          `\`${fault.type}\` needs a simulated module. Add --simulated and --workload, or use \`ringlet sim --workload\`.`,
        );
      if (ofProcesses)
        checkProcessFault(ofProcesses, plan.module?.instances ?? [], plan.isSimulated);
      const isOfHost = ofProcesses?.names.includes(HOST) === true;
      if (fault && 'trigger' in fault && (ofCluster || isOfHost))
        throw new InputError(
          'Only the fault of an instance can wait for a call, as in "kill app-1 after call 2".',
        );
      if (fault?.type === 'power-loss') host.clear();
      else if (isOfHost) host.add(fault!, [HOST]);
      if (ofCluster === null) return [];
      if (ofCluster && isSimulatedFault(ofCluster)) return checkSimulatedFault(ofCluster, cluster);
      if (host.down.size + host.frozen.size > 0)
        throw new InputError(
          'The event needs the host, which is not running at that time. Add an earlier `restart host` or `thaw host`.',
        );
      return { ...event, fault: ofCluster };
    } catch (error) {
      throw eventError(varies(plan, 'workload') ? `${origin} with ${plan.name}` : origin, error);
    }
  });
}

/** Returns no events, because these faults do not change what the cluster's commands can do. */
function checkSimulatedFault(fault: SimulatedFault, cluster: Cluster): [] {
  if (fault.type === 'reset' && fault.names.length > 0)
    throw new InputError('`reset` applies to an instance, or without a name to all connections.');
  if (fault.type === 'full-disk') {
    topologyOf(cluster).select(fault.names);
    if (cluster.config.durability === 'memory')
      throw new InputError('A cluster with durability "memory" has no disks.');
  }
  if (fault.type !== 'server-faults') return [];
  const names: readonly string[] = [...drawnFaults, 'indexLagMs'];
  const unknown = Object.keys(fault.settings).find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw new InputError(
      `The servers have no fault "${unknown}". ${suggestion(unknown, names) || `Use ${names.join(', ')}.`}`,
    );
  checkFaults(fault.settings);
  return [];
}

/** @throws {InputError} if an event names an unknown node, has invalid settings, or cannot succeed */
export async function checkEvents(
  events: readonly TimelineEvent[],
  target: ReplTarget,
  durability: Durability,
): Promise<void> {
  const state = new ClusterState(placedNodesOf(target));
  // While a plan is open, the REPL validates ring changes without starting them.
  const planner = createRepl(target);
  await planner.execute('plan');
  let committed = state.members;
  for (const event of events) {
    try {
      const { topology } = state;
      const ids = selectedIdsOf(event, topology);
      checkOrder(event, ids, state);
      if (event.name === 'quorum') await checkQuorum(event, target, planner);
      if (event.name === 'backup') checkLocalPath(event.words[0]!);
      if (event.fault !== undefined) checkFault(event.fault, topology, durability);
      // The planner sees the cluster as it is now, so it would reject removing a node that an
      // earlier event kills, or adding a node again after it has left.
      const isRejoin = newIdsOf(event).some((id) => state.isDeparting(id));
      if (isRingChange(event) && event.name !== 'remove' && !isRejoin) {
        const words = ids.length > 0 ? event.words.with(0, ids.join(',')) : event.words;
        await planner.execute([event.name, ...words].join(' '));
      }
      state.apply(event, ids);
      if (state.isPlanOpen) continue;
      const [problem] = zoneChangeProblems(committed, state.members);
      if (problem !== undefined) throw new InputError(`After this event, ${problem}.`);
      committed = state.members;
    } catch (error) {
      throw eventError(event.origin, error);
    }
  }
  if (state.isPlanOpen) {
    const { origin } = events.findLast(({ name }) => name === 'plan')!;
    throw new InputError(`${origin}: The plan is never committed. Add a \`commit\` event.`);
  }
}

async function checkQuorum(event: TimelineEvent, target: ReplTarget, planner: Repl): Promise<void> {
  if (target.collection.kind === 'map') {
    throw new InputError(`${MAP_QUORUM_PROBLEM} Use --api bucket, or remove the event.`);
  }
  if (event.words.length === 0) {
    throw new InputError('The event sets no quorum. Add a setting, as in `quorum r=1 w=1`.');
  }
  await planner.execute(event.command);
}

/** Rejects a command that depends on an earlier event which the timeline does not have. */
function checkOrder(event: TimelineEvent, ids: readonly string[], state: ClusterState): void {
  const name = event.fault?.type ?? event.name;
  const [nodes] = event.words;
  if ((name === 'freeze' || name === 'thaw') && ids.every((id) => state.faults.down.has(id))) {
    throw new InputError(
      `Node ${ids[0]} is down at that time. Add an earlier \`restart ${nodes}\`.`,
    );
  }
  const running = ids.find((id) => !state.faults.down.has(id));
  if (name === 'remove' && running !== undefined) {
    throw new InputError(
      `Node ${running} is running at that time. Add an earlier \`kill ${nodes}\`, or use \`leave ${nodes}\`.`,
    );
  }
  if (name === 'commit' && !state.isPlanOpen) {
    throw new InputError('There is no plan at that time. Add an earlier `plan` event.');
  }
  if (!['pause', 'resume', 'cancel'].includes(name)) return;
  if (event.words.length > 0) {
    throw new InputError(
      `A timeline cannot control single transfers. Use \`${name}\` without arguments for the whole ring change, and \`freeze\` or \`thaw\` for nodes.`,
    );
  }
  if (!state.hasRingChange) {
    throw new InputError(
      `There is no ring change to ${name} at that time. Add an earlier event such as \`join f\`.`,
    );
  }
}

function checkFault(fault: Fault, topology: Topology, durability: Durability): void {
  if (fault.type === 'slow-disk') checkDiskDelay(fault.ms, durability);
  else if (fault.type === 'partition') topology.selectGroups(fault.groups);
  else if (fault.type === 'isolate') topology.selectIsolated(fault.names);
  else if (fault.type === 'block' || fault.type === 'unblock')
    topology.selectEnds(fault.from, fault.to);
  else if (fault.type === 'link') {
    const { nodeIds } = topology;
    const addressOf = (id: string) => nodeIds.indexOf(id) as ActorAddress;
    const [from, to] = topology.selectLinks(fault.from, fault.to)[0]!;
    const [source, target] = [addressOf(from), addressOf(to)];
    resolveCommand({ type: 'set-link', source, target, settings: fault.settings }, nodeIds.length);
  }
}
