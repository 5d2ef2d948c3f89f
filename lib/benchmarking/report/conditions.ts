/** Lists the settings of a benchmark for the terminal and the HTML report. */

import { isSimulatedFault } from '../../faults/fault.ts';
import type { ClusterConfig } from '../../index.ts';
import { clusterLine, replicationText } from '../../terminal/options.ts';
import { formatCount, type Output, plural } from '../../terminal/output.ts';
import { varies } from '../options/compared-settings.ts';
import { usesAllZones } from '../options/locations.ts';
import { describeSlo } from '../options/objective.ts';
import { simulationModel } from '../options/simulation-model.ts';
import {
  anyOf,
  describeNodes,
  describeZones,
  eventTextsOf,
  formatCapacity,
  formatShare,
  sharesOf,
  variesCluster,
} from '../plan/descriptions.ts';
import { type BenchPlan, hasCapacity, quorumsOf } from '../plan/plan.ts';
import type { Side } from '../targets/target.ts';
import type { Condition } from './page.ts';

const LISTED_EVENT_COUNT = 6;

/**
 * Prints the settings.
 * @param config The configuration of the first side's cluster.
 */
export function announce(
  plan: BenchPlan,
  config: ClusterConfig,
  sides: readonly Side[],
  output: Output,
): void {
  const origin = plan.source === null ? '' : ` (${plan.source})`;
  const cluster = variesCluster(plan)
    ? `one per setting, seed ${config.seed}`
    : clusterLine(
        config,
        varies(plan, 'replication') ? null : quorumsOf(plan, config.replication),
        describeNodes(plan, config),
      );
  const rows: Condition[] = [
    ['Workload', describeWorkload(plan, origin)],
    ['Records', describeRecords(plan)],
    ['Cluster', cluster],
    ...runConditionsOf(plan, config),
  ];
  for (const [name, text] of rows) output.say(`${name.toLowerCase().padEnd(10)}${text}`);
  // The faults of connections are omitted, because only the run shows whether the module has any.
  const drawn =
    plan.events?.filter(({ isDrawn, fault }) => isDrawn && !isSimulatedFault(fault!)) ?? [];
  for (const [index, { atSeconds, command }] of drawn.entries())
    output.say(`${index === 0 ? 'chaos' : '     '}     ${atSeconds}s ${command}`);
  const place = usesAllZones(plan, config) && !variesCluster(plan) ? ', in every zone' : '';
  output.say(`clients   ${describeClients(plan)}${place}`);
  output.say();
  if (!describesSides(plan)) return;
  for (const { label, durability, replicas, method } of sides) {
    output.say(label);
    output.say(`  durability  ${durability}`);
    output.say(`  replicas    ${replicas}`);
    if (method !== undefined) output.say(`  method      ${method}`);
  }
  output.say();
}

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
  const quorums = replicationText(quorumsOf(plan, config.replication));
  const cluster = present({
    Replication: !varies(plan, 'replication') && quorums,
    Cluster: describeNodes(plan, config),
    Zones: describeZones(plan, config),
    Durability: config.durability,
  });
  return [
    ['Workload', describeWorkload(plan)],
    ['Records', describeRecords(plan)],
    ...runConditionsOf(plan, config),
    ['Clients', describeClients(plan)],
    ...own,
    ...(describesSides(plan) ? sides.map(sideCondition) : cluster),
  ];
}

function runConditionsOf(plan: BenchPlan, { replication }: ClusterConfig): Condition[] {
  const { linkMs, fsyncMs, clientCapacity } = simulationModel;
  const [capacity, events] = [formatCapacity(plan), eventTextsOf(plan) ?? []];
  return present({
    // If only some sides are strict, their labels say so.
    Quorums: replication.strict && !varies(plan, 'strict') && 'strict',
    Model:
      plan.isSimulated &&
      `virtual time; a link takes ${linkMs} ms plus any injected latency, an fsync takes ${fsyncMs} ms, a node reads or writes ${capacity} replicas/s (--node-capacity), and a closed loop starts at most ${formatCount(clientCapacity)} ops/s`,
    Capacity: hasCapacity(plan) && !plan.isSimulated && `${capacity} ops/s for each node (modeled)`,
    Run: !plan.isLoadOnly && describeLength(plan),
    Timeline:
      events.length > LISTED_EVENT_COUNT ? plural(events.length, 'event') : events.join('; '),
  });
}

/** Returns the rows that have a text. */
function present(texts: Readonly<Record<string, string | false | null>>): Condition[] {
  return Object.entries(texts).filter((row): row is [string, string] => Boolean(row[1]));
}

function sideCondition({ label, durability, replicas, method }: Side): Condition {
  const use = method === undefined ? '' : ` Method: ${method}.`;
  return [label, `Durability: ${durability}. Replicas: ${replicas}.${use}`];
}

/** Returns a one-line description of the workload's operation mix and key distribution. */
function describeWorkload(plan: BenchPlan, origin = ''): string {
  return anyOf(plan, (side) => describeMix(side, side.source === plan.source ? origin : ''));
}

function describeMix(plan: BenchPlan, origin: string): string {
  const mix = [...sharesOf(plan)]
    .filter(([, share]) => share > 0)
    .map(([kind, share]) => `${kind} ${formatShare(share)}`);
  const { requests } = plan;
  if (requests !== null)
    return `${plan.name} (${requests.file.layout}): ${plural(requests.file.requestCount, 'request')}, ${mix.join(', ')}`;
  const keys =
    plan.module === null ? `, ${plan.workload.requestDistribution} key distribution` : '';
  return `${plan.name}${origin}: ${mix.join(', ')}${keys}`;
}

export function describeRecords(plan: BenchPlan): string {
  const count = anyOf(plan, ({ workload }) => formatCount(workload.insertCount));
  if (plan.module !== null) return `${count}, passed to the module's setup`;
  if (plan.requests !== null)
    return `${formatCount(plan.workload.recordCount)} in a ${anyOf(plan, ({ api }) => api)}, of which the ${count} that are read first are loaded`;
  return `${count} in a ${anyOf(plan, ({ api }) => api)}, each with ${anyOf(plan, describeFields)}`;
}

function describeFields({ workload }: BenchPlan): string {
  const { proportions, fieldCount, fieldLengthMax, fieldLengthDistribution } = workload;
  const size = `${plural(fieldCount, 'field')} of ${fieldLengthDistribution === 'constant' ? '' : 'up to '}${fieldLengthMax} bytes`;
  const update = workload.writesOneField
    ? 'reads the record and changes one field'
    : 'writes the whole record';
  const hasUpdates = proportions.UPDATE + proportions['READ-MODIFY-WRITE'] > 0;
  return `${size}${hasUpdates ? `; an update ${update}` : ''}`;
}

/** Returns a description of the run's length, such as `10 s, after a warm-up of 5 s`. */
function describeLength(plan: BenchPlan): string {
  const { workload, warmupSeconds, objectives, events, targetPerSecond } = plan;
  const { operationCount, secondsMax } = workload;
  const limit = secondsMax === null ? '' : ` or at most ${secondsMax} s`;
  const steps =
    objectives !== null && (events === null || targetPerSecond === null) ? 'steps of ' : '';
  return [
    Number.isFinite(operationCount)
      ? `${plural(operationCount, 'operation')}${limit}`
      : `${steps}${secondsMax} s`,
    warmupSeconds > 0 ? `after a warm-up of ${warmupSeconds} s` : 'without a warm-up',
    ...(plan.compared.length + plan.others.length > 0 ? ['for each side'] : []),
    ...(objectives === null ? [] : [`to meet ${describeSlo(objectives)}`]),
  ].join(', ');
}

export function describeClients(plan: BenchPlan): string {
  if ((plan.objectives ?? plan.targetPerSecond) === null) {
    const count = anyOf(plan, ({ clients, clientsPerNode }) =>
      clientsPerNode === null ? `${clients}` : `${clientsPerNode} for each node`,
    );
    return `${count}, closed loop`;
  }
  const openLoop = `open loop${describeRate(plan)}`;
  if (!plan.limitsInFlight && !varies(plan, 'clients')) return openLoop;
  const limit = anyOf(plan, ({ limitsInFlight, clients }) =>
    limitsInFlight ? `at most ${plural(clients, 'operation')}` : 'any number of operations',
  );
  return `${openLoop}, ${limit} in flight`;
}

function describeRate(plan: BenchPlan): string {
  const { requests, curve, targetPerSecond } = plan;
  if (requests !== null) {
    const speed = requests.speed === 1 ? '' : `${requests.speed} times `;
    return ` at ${speed}the recorded speed, ${formatCount(targetPerSecond!)} ops/s on average`;
  }
  const arrivals = anyOf(
    plan,
    (side) =>
      ({ poisson: 'random (Poisson)', uniform: 'evenly spaced', bursts: 'simultaneous' })[
        side.arrivals
      ],
  );
  if (targetPerSecond === null) return ` with ${arrivals} arrivals`;
  const rate = anyOf(plan, (side) =>
    formatCount(side.curve?.peakPerSecond ?? side.targetPerSecond!),
  );
  return ` at ${curve === null ? '' : 'up to '}${rate} ops/s with ${arrivals} arrivals`;
}

/** Returns true if each side needs its own description, because its label does not say enough. */
function describesSides(plan: BenchPlan): boolean {
  return plan.others.length > 0 || variesCluster(plan);
}
