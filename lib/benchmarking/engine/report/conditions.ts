/** Lists the settings of a benchmark for the HTML report. */
import type { ClusterConfig } from '../../../index.ts';
import { replicationText } from '../../../terminal/options.ts';
import { varies } from '../options/compared-settings.ts';
import {
  describeCapacity,
  describeClients,
  describeLength,
  describeModel,
  describeNodes,
  describeQuorums,
  describeRecords,
  describesSides,
  describeTimeline,
  describeWorkload,
  describeZones,
} from '../plan/descriptions.ts';
import { type BenchPlan, quorumsOf } from '../plan/plan.ts';
import type { Side } from '../targets/target.ts';
import type { Condition } from './page.ts';

/**
 * Returns the rows of the report's "Setup" section.
 * @param own The rows that are specific to the mode.
 */
export function conditionsOf(
  plan: BenchPlan,
  config: ClusterConfig,
  sides: readonly Side[],
  own: readonly Condition[],
): Condition[] {
  const optional = (name: string, text: string | null): Condition[] =>
    text === null ? [] : [[name, text]];
  const cluster: Condition[] = [
    ...optional(
      'Replication',
      varies(plan, 'replication') ? null : replicationText(quorumsOf(plan, config.replication)),
    ),
    ['Cluster', describeNodes(plan, config)],
    ...optional('Zones', describeZones(plan, config)),
    ['Durability', config.durability],
  ];
  return [
    ['Workload', describeWorkload(plan)],
    ['Records', describeRecords(plan)],
    ['Run', describeLength(plan)],
    ['Clients', describeClients(plan)],
    ...optional('Model', describeModel(plan)),
    ...optional('Capacity', describeCapacity(plan)),
    ...optional('Timeline', describeTimeline(plan)),
    ...optional('Quorums', describeQuorums(plan, config)),
    ...own,
    ...(describesSides(plan) ? sides.map(sideCondition) : cluster),
  ];
}

function sideCondition({ label, durability, replicas, method }: Side): Condition {
  const use = method === undefined ? '' : ` Method: ${method}.`;
  return [label, `Durability: ${durability}. Replicas: ${replicas}.${use}`];
}
