/** Executes a timeline's faults and other commands on a cluster, and afterward removes the faults that remain. */
import type { Cluster } from '../../../index.ts';
import { replTargetOf } from '../../../local-cluster/repl/cluster-target.ts';
import { createRepl, type Repl } from '../../../local-cluster/repl/repl.ts';
import { applyFault } from '../../../scenarios/apply-fault.ts';
import { formatFault } from '../../../scenarios/fault.ts';
import { placedNodesOf, topologyOf } from '../../../scenarios/topology.ts';
import type { Session } from '../run/session.ts';
import { storeOf } from '../targets/store.ts';
import { ClusterState, isRingChange, selectedIdsOf } from './cluster-state.ts';
import type { TimelineEvent } from './events.ts';
import { undosOf } from './recovery.ts';

export class Commands {
  readonly cluster: Cluster;
  private readonly session: Session;
  private readonly repl: Repl;
  private readonly state: ClusterState;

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
    const ids = selectedIdsOf(event, topologyOf(cluster));
    await (event.fault ? applyFault(event.fault, cluster) : repl.execute(event.command));
    state.apply(event, ids);
    if (event.name === 'quorum') {
      const { plan, ycsb } = this.session;
      const quorums = { local: cluster.config.replication.local === true, ...repl.quorums };
      ycsb!.store = storeOf(cluster, plan, plan.workload.table, quorums);
    }
    return event.name === 'commit' || (isRingChange(event) && !state.isPlanOpen);
  }

  /** @param executed Receives each command that has succeeded. */
  async removeFaults(executed: string[]): Promise<void> {
    const { cluster, state } = this;
    for (const fault of undosOf(cluster, state.faults)) {
      await applyFault(fault, cluster);
      executed.push(formatFault(fault));
    }
    if (!state.isRingChangePaused || cluster.transition() === null) return;
    await this.repl.execute('resume');
    executed.push('resume');
  }
}
