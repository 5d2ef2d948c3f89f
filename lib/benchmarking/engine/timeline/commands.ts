/** Executes a timeline's REPL commands on a cluster, and afterward removes the faults that remain. */
import type { Cluster } from '../../../index.ts';
import { replTargetOf } from '../../../local-cluster/repl/cluster-target.ts';
import type { ReplTarget } from '../../../local-cluster/repl/command.ts';
import { placedNodesOf, topologyOf } from '../../../local-cluster/repl/node-selection.ts';
import { createRepl, type Repl } from '../../../local-cluster/repl/repl.ts';
import type { Session } from '../run/session.ts';
import { storeOf } from '../targets/store.ts';
import { ClusterState, isRingChange, selectedIdsOf } from './cluster-state.ts';
import type { TimelineEvent } from './events.ts';
import { recoveryCommandsOf } from './recovery.ts';

export class Commands {
  readonly cluster: Cluster;
  private readonly session: Session;
  private readonly target: ReplTarget;
  private readonly repl: Repl;
  private readonly state: ClusterState;

  constructor(session: Session, cluster: Cluster) {
    const { api, workload } = session.plan;
    this.session = session;
    this.cluster = cluster;
    this.target = replTargetOf(cluster, { kind: api, name: workload.table });
    this.repl = createRepl(this.target);
    this.state = new ClusterState(placedNodesOf(this.target));
  }

  /** Resolves to true if the event has started a change of the ring. */
  async execute(event: TimelineEvent): Promise<boolean> {
    const { cluster, repl, state } = this;
    const ids = selectedIdsOf(event, topologyOf(this.target));
    await repl.execute(event.command);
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
    for (const command of recoveryCommandsOf(this.cluster, this.state)) {
      await this.repl.execute(command);
      executed.push(command);
    }
  }
}
