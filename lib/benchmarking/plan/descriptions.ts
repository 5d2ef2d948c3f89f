/** The words and numbers with which later stages describe a plan. */
import type { ClusterConfig } from '../../index.ts';
import { clusterSettings, nodesText } from '../../terminal/options.ts';
import { formatCount, plural } from '../../terminal/output.ts';
import { zonesText } from '../../terminal/zones.ts';
import { settingText, varies } from '../options/compared-settings.ts';
import { ALL_ZONES, usesAllZones } from '../options/locations.ts';
import { describeSlo } from '../options/objective.ts';
import { simulationModel } from '../options/simulation-model.ts';
import { arrivalsOf, type BenchPlan, capacityOf } from './plan.ts';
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
export function anyOf(plan: BenchPlan, textOf: (side: BenchPlan) => string): string {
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

export function describeNodes({ isSimulated }: BenchPlan, config: ClusterConfig): string {
  return isSimulated ? plural(config.nodes.length, 'simulated node') : nodesText(config);
}

export function variesCluster(plan: BenchPlan): boolean {
  return varies(plan, 'nodes', 'threads', 'durability', 'zones', 'zoneLatency', 'location', 'api');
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
