/** Executes a timeline's faults and other commands on a cluster, and afterward removes the faults that remain. */

import { applyFault } from '../../../faults/apply-fault.ts';
import {
  type Fault,
  formatFault,
  HOST,
  isSimulatedFault,
  victimsOf,
} from '../../../faults/fault.ts';
import { splitFault } from '../../../faults/processes.ts';
import { placedNodesOf, topologyOf } from '../../../faults/topology.ts';
import type { Cluster } from '../../../index.ts';
import { replTargetOf } from '../../../local-cluster/repl/cluster-target.ts';
import { createRepl, type Repl } from '../../../local-cluster/repl/repl.ts';
import type { TimelineEvent } from '../../plan/events.ts';
import { storeOf } from '../../targets/store.ts';
import { simulation } from '../../workloads/current-simulation.ts';
import { hostedClusters } from '../../workloads/hosted-clusters.ts';
import type { Session } from '../session.ts';
import { ClusterState, isRingChange, selectedIdsOf } from './cluster-state.ts';
import { undosOf } from './recovery.ts';

export class Commands {
  readonly cluster: Cluster;
  private readonly session: Session;
  private readonly repl: Repl;
  private readonly state: ClusterState;
  private readonly processUndos = (): Fault[] => [
    ...(simulation?.io?.undos() ?? []),
    ...(hostedClusters.get(this.cluster)?.undos() ?? []),
  ];
  private lastChangeMs = Number.NEGATIVE_INFINITY;

  constructor(session: Session, cluster: Cluster) {
    const { api, workload } = session.plan;
    this.session = session;
    this.cluster = cluster;
    this.repl = createRepl(replTargetOf(cluster, { kind: api, name: workload.table }));
    this.state = new ClusterState(placedNodesOf(cluster));
  }

  /** Resolves to true if the event has started a change of the ring. */
  async execute(event: TimelineEvent): Promise<boolean> {
    const { cluster, repl, state } = this;
    if (event.fault !== undefined) return this.inject(event.fault).then(() => false);
    const ids = selectedIdsOf(event, topologyOf(cluster));
    await repl.execute(event.command);
    state.apply(event, ids);
    if (event.name === 'quorum') {
      const { plan, ycsb } = this.session;
      const quorums = { local: cluster.config.replication.local === true, ...repl.quorums };
      ycsb!.store = storeOf(cluster, plan, plan.workload.table, quorums);
    }
    return event.name === 'commit' || (isRingChange(event) && !state.isPlanOpen);
  }

  private async inject(fault: Fault): Promise<void> {
    const { cluster, state } = this;
    const topology = topologyOf(cluster);
    const { ofProcesses, ofCluster } = splitFault(fault, topology.names);
    this.lastChangeMs = performance.now();
    if (ofProcesses !== null) {
      await hostedClusters.get(cluster)!.apply(ofProcesses, fault);
      const hasStopped = ['kill', 'restart', 'power-loss'].includes(fault.type);
      if (hasStopped && ofProcesses.names.includes(HOST)) state.faults.clear();
    }
    if (ofCluster === null) return;
    if (isSimulatedFault(ofCluster))
      return simulation!.io!.inject(ofCluster, topology.select(victimsOf(ofCluster)));
    await applyFault(ofCluster, cluster);
    state.faults.add(ofCluster, topology.select(victimsOf(ofCluster)));
  }

  /** True if a fault is active, or has been within the given time. */
  hadFaultsWithin(durationMs: number): boolean {
    const undos = [...this.processUndos(), ...undosOf(this.cluster, this.state.faults)];
    return undos.length > 0 || performance.now() - this.lastChangeMs < durationMs;
  }

  /** @param executed Receives each command that has succeeded. */
  async removeFaults(executed: string[]): Promise<void> {
    const { cluster, state } = this;
    // The processes come first, because the nodes need their host.
    for (const undos of [this.processUndos, () => undosOf(cluster, state.faults)]) {
      for (const fault of undos()) {
        await this.inject(fault);
        executed.push(formatFault(fault));
      }
    }
    if (!state.isRingChangePaused || cluster.transition() === null) return;
    await this.repl.execute('resume');
    executed.push('resume');
  }
}
