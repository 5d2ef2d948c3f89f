/** Builds the command line that repeats a benchmark on any machine. */

import { basename } from 'node:path';
import { zoneLatencyOf } from '../../core/config/zone-latency.ts';
import type { ClusterConfig } from '../../index.ts';
import { round } from '../../terminal/output.ts';
import { formatZoneLatency, zoneFlags } from '../../terminal/zones.ts';
import type { BenchArguments, OptionName } from '../options/arguments.ts';
import { settingText, varies } from '../options/compared-settings.ts';
import { describeSlo } from '../options/objective.ts';
import { eventTextsOf, variesCluster } from '../plan/descriptions.ts';
import { arrivalsOf, type BenchPlan, workloadFlags } from '../plan/plan.ts';

/**
 * Returns the shell-quoted words of the command. It omits the credentials of servers.
 * @param config The configuration of the first side's cluster.
 */
export function reproducingCommand(
  plan: BenchPlan,
  given: BenchArguments,
  config: ClusterConfig,
): string[] {
  const { compared, objectives } = plan;
  // If the sides have their own clusters, the first cluster's values do not apply to the others.
  const cluster = variesCluster(plan) ? given : { ...config, nodes: config.nodes.length };
  const { replication } = compared.length > 0 ? given : config;
  const isClosedLoop = (objectives ?? plan.targetPerSecond) === null;
  const hasFixedClients = isClosedLoop ? plan.clientsPerNode === null : plan.hasClientsFlag;
  const percent = (share: number | null) => (share === null ? null : `${round(100 * share, 6)}%`);
  // The first side's value of a compared option must not become the default of the other sides.
  const common = <Name extends OptionName, T>(name: Name, value: T) =>
    varies(plan, name, 'properties', 'property', 'nodeCapacity') ? given[name] : value;
  const options = {
    '--compare': compared.map(settingText).join(' ') || null,
    '--against': plan.others.map(({ text }) => text),
    '--slo': objectives && describeSlo(objectives, ''),
    '--at': eventTextsOf(plan),
    '--replication': replication && settingText({ replication }),
    '--nodes': cluster.nodes,
    '--threads': plan.isSimulated ? null : cluster.threads,
    '--durability': cluster.durability,
    '--memory-budget': given.memoryBudget,
    '--clients': common('clients', hasFixedClients ? plan.clients : null),
    '--target': common('target', plan.curve === null ? plan.targetPerSecond : given.target),
    '--arrivals': common('arrivals', arrivalsOf(plan)),
    '--node-capacity': given.nodeCapacity,
    '--location': given.location,
    '--max-errors': percent(plan.errorShareMax),
    '--max-stale': percent(plan.staleShareMax),
    '--baseline': given.baseline && basename(given.baseline),
    '--threshold': percent(given.threshold ?? null),
    '--seed': config.seed,
  };
  return [
    ...['npx', 'ringlet', 'bench'],
    ...(varies(plan, 'properties', 'property', 'records', 'api', 'workload')
      ? [...(plan.requests?.options ?? []), ...workloadFlags(given)]
      : plan.workloadOptions),
    ...Object.entries(options).flatMap(([flag, values]) =>
      [values ?? []].flat().flatMap((value) => [flag, value]),
    ),
    ...(plan.isSimulated ? ['--simulated'] : []),
    ...(given.cache === false ? ['--no-cache'] : []),
    ...(varies(plan, 'zones', 'zoneLatency')
      ? givenZoneFlags(given)
      : zoneFlags({ ...config, location: null })),
    ...(given.failOnInconclusive && given.baseline ? ['--fail-on-inconclusive'] : []),
    ...(plan.needsEveryPhase ? ['--every-phase'] : []),
    ...(given.versioned ? ['--versioned'] : []),
    ...(given.strict ? ['--strict'] : []),
    ...(plan.isLoadOnly ? ['--load-only'] : ['--out', 'report.html']),
  ].map((word) => quoteWord(String(word)));
}

export function givenZoneFlags({ zones, zoneLatency }: BenchArguments): string[] {
  return [
    ...(zones === undefined ? [] : ['--zones', `${zones}`]),
    ...(zoneLatency === undefined
      ? []
      : ['--zone-latency', formatZoneLatency(zoneLatencyOf(zoneLatency))]),
  ];
}

/**
 * Quotes a word for a shell if necessary. It prefers double quotes, which work on every platform.
 */
export function quoteWord(word: string): string {
  if (/^[\w./:=,@%+-]+$/.test(word)) return word;
  return /^[\w./:=,@%+ <|-]+$/.test(word) ? `"${word}"` : `'${word.replaceAll("'", "'\\''")}'`;
}
