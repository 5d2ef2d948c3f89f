/** Describes the settings of a benchmark, for the terminal, the HTML report and the JSON output. */
import type { ClusterConfig } from '../../../index.ts';
import { clusterSettings, nodesText } from '../../../terminal/options.ts';
import { formatCount, plural } from '../../../terminal/output.ts';
import { zonesText } from '../../../terminal/zones.ts';
import { settingText, varies } from '../options/compared-settings.ts';
import { ALL_ZONES, usesAllZones } from '../options/locations.ts';
import { describeSlo } from '../options/objective.ts';
import { simulationModel } from '../options/simulation-model.ts';
import { arrivalsOf, type BenchPlan, capacityOf, hasCapacity } from './plan.ts';
import { operationKinds } from './ycsb/settings.ts';

/** The text of a figure that was not measured. */
export const UNKNOWN = '–';

export function formatList(texts: readonly string[]): string {
  return new Intl.ListFormat('en').format(texts);
}

/** Formats a fraction as a percentage. A small share never appears as 0%, nor a large one as 100%. */
export function formatShare(share: number): string {
  if (share > 0.999 && share < 1) return '>99.9%';
  return `${(100 * share).toLocaleString('en-US', { maximumSignificantDigits: share < 0.01 ? 2 : 3 })}%`;
}

/** Lists the different values that the sides have, as in `bucket or map`. */
function anyOf(plan: BenchPlan, textOf: (side: BenchPlan) => string): string {
  const texts = (plan.compared.length > 0 ? plan.sides : [plan]).map(textOf);
  return new Intl.ListFormat('en', { type: 'disjunction' }).format(new Set(texts));
}

/**
 * Returns the share of each type of operation, in the order in which reports list them. A type that
 * only other sides run has a share of 0.
 */
export function sharesOf(plan: BenchPlan): ReadonlyMap<string, number> {
  const { module, workload, sides } = plan;
  if (module !== null) {
    const names = [plan, ...sides].flatMap((side) => [...side.module!.shares.keys()]);
    return new Map(names.map((name) => [name, module.shares.get(name) ?? 0]));
  }
  const used = operationKinds.filter((kind) =>
    [plan, ...sides].some((side) => side.workload.proportions[kind] > 0),
  );
  return new Map(used.map((kind) => [kind, workload.proportions[kind]]));
}

/** Returns the name of an operation in tables. The names of a module appear as they were written. */
export function operationLabel({ module }: BenchPlan, kind: string): string {
  return module === null ? kind.toLowerCase() : kind;
}

/** Returns a one-line description of the workload's operation mix and key distribution. */
export function describeWorkload(plan: BenchPlan, origin = ''): string {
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
export function describeLength(plan: BenchPlan): string {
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

/** Describes what a simulated run assumes, or returns `null` for a run in real time. */
export function describeModel(plan: BenchPlan): string | null {
  if (!plan.isSimulated) return null;
  const { linkMs, fsyncMs, clientCapacity } = simulationModel;
  return `virtual time; a link takes ${linkMs} ms plus any injected latency, an fsync takes ${fsyncMs} ms, a node reads or writes ${formatCapacity(plan)} replicas/s (--node-capacity), and a closed loop starts at most ${formatCount(clientCapacity)} ops/s`;
}

export function describeCapacity(plan: BenchPlan): string | null {
  if (!hasCapacity(plan) || plan.isSimulated) return null;
  return `${formatCapacity(plan)} ops/s for each node (modeled)`;
}

export function formatCapacity(plan: BenchPlan): string {
  return anyOf(plan, (side) =>
    capacityOf(side) === null ? 'unlimited' : formatCount(capacityOf(side)!),
  );
}

/** Describes the zones and the location of the clients, or returns `null` if there are neither. */
export function describeZones(plan: BenchPlan, config: ClusterConfig): string | null {
  const text = zonesText(config);
  return usesAllZones(plan, config) ? `${text}, clients in every zone` : text;
}

/** Returns `strict` if `--strict` applies to all sides. Otherwise, their labels say which are strict. */
export function describeQuorums(plan: BenchPlan, { replication }: ClusterConfig): string | null {
  return replication.strict && !varies(plan, 'strict') ? 'strict' : null;
}

export function describeNodes({ isSimulated }: BenchPlan, config: ClusterConfig): string {
  return isSimulated ? plural(config.nodes.length, 'simulated node') : nodesText(config);
}

export function variesCluster(plan: BenchPlan): boolean {
  return varies(plan, 'nodes', 'threads', 'durability', 'zones', 'zoneLatency', 'location', 'api');
}

/** Returns true if each side needs its own description, because its label does not say enough. */
export function describesSides(plan: BenchPlan): boolean {
  return plan.others.length > 0 || variesCluster(plan);
}

const LISTED_EVENT_COUNT = 6;

export function describeTimeline(plan: BenchPlan): string | null {
  const texts = eventTextsOf(plan);
  if (!texts?.length) return null;
  return texts.length > LISTED_EVENT_COUNT ? plural(texts.length, 'event') : texts.join('; ');
}

/** Returns the events in the syntax of `--at`. */
export function eventTextsOf({ events }: BenchPlan): string[] | undefined {
  return events
    ?.filter(({ isDrawn }) => !isDrawn)
    .map(({ atSeconds, command }) => `${atSeconds}s ${command}`);
}

/** Returns the settings of one side for `--json`. */
export function settingsOf(plan: BenchPlan, config: ClusterConfig): Record<string, unknown> {
  const { workload, module, compared, others, objectives } = plan;
  const ycsb = {
    versioned: plan.isVersioned,
    api: plan.api,
    requestdistribution: workload.requestDistribution,
    // The baselines of earlier releases have no proportion of deletes.
    proportions: { ...workload.proportions, DELETE: workload.proportions.DELETE || undefined },
    fieldcount: workload.fieldCount,
    fieldlength: workload.fieldLengthMax,
    writeallfields: !workload.writesOneField,
    properties: Object.fromEntries(plan.properties),
  };
  return {
    ...clusterSettings(config),
    ...(compared.some(({ replication }) => replication) && { replication: undefined }),
    ...(usesAllZones(plan, config) && { location: ALL_ZONES }),
    ...(config.replication.strict && { strict: true }),
    workload: plan.name,
    source: plan.source,
    clients: plan.clients,
    clientsPerNode: plan.clientsPerNode,
    target: plan.targetPerSecond,
    arrivals: arrivalsOf(plan) ?? undefined,
    recordcount: workload.recordCount,
    // As in YCSB, 0 means that the number of operations has no limit.
    operationcount: Number.isFinite(workload.operationCount) ? workload.operationCount : 0,
    durationSeconds: workload.secondsMax,
    warmupSeconds: plan.warmupSeconds,
    cache: plan.hasCache,
    nodeCapacity: plan.nodeCapacity,
    ...(module === null ? ycsb : { proportions: Object.fromEntries(module.shares) }),
    ...(plan.isSimulated && {
      simulated: { ...simulationModel, nodeCapacity: capacityOf(plan), seed: config.seed },
    }),
    ...(plan.requests !== null && {
      requests: { digest: plan.requests.file.digest, speed: plan.requests.speed },
    }),
    ...(compared.length > 0 && { compare: compared.map(settingText) }),
    ...(others.length > 0 && { against: others.map(({ text }) => text) }),
    ...(plan.events !== null && { events: eventTextsOf(plan) }),
    ...(objectives !== null && {
      slo: describeSlo(objectives),
      maxErrors: plan.errorShareMax,
      maxStale: plan.staleShareMax,
    }),
  };
}
