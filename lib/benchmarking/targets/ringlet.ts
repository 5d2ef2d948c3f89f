/**
 * The Ringlet targets of a benchmark. Where possible, settings that differ only in N, R and W are
 * buckets of one cluster. Other settings have their own clusters, which stay open for the whole run.
 */

import { resolve } from 'node:path';
import { quote } from '../../core/errors.ts';
import type { Cluster, ClusterOptions, Durability } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { withMemoryBudget } from '../../terminal/memory-option.ts';
import { clusterOptionsOf, replicationText } from '../../terminal/options.ts';
import { plural } from '../../terminal/output.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { BenchArguments, ComparedSetting } from '../options/arguments.ts';
import {
  DEFAULT_SETTING,
  namedPartsOf,
  settingText,
  sideArguments,
} from '../options/compared-settings.ts';
import { ALL_ZONES, NO_LOCATION } from '../options/locations.ts';
import { describeNodes, describeZones } from '../plan/descriptions.ts';
import { type BenchPlan, hasOwnHost, quorumsOf } from '../plan/plan.ts';
import { simulation } from '../workloads/current-simulation.ts';
import { hasCluster, withProtectedCluster } from './data-directory.ts';
import { storeOf } from './store.ts';
import type { Target } from './target.ts';

const durabilityTexts: Readonly<Record<Durability, string>> = {
  full: 'fsync before each acknowledgment (full)',
  normal: 'no fsync before an acknowledgment (normal)',
  memory: 'none (memory)',
};

/**
 * Returns the target for a bucket or map of an open cluster. Closing it leaves the cluster open.
 * @param setting Its N, R and W apply to the bucket.
 */
export function ringletTarget(
  cluster: Cluster,
  plan: BenchPlan,
  label = 'Ringlet',
  setting: ComparedSetting = {},
): Target {
  const { strict } = cluster.config.replication;
  const replication = setting.replication && { ...setting.replication, strict };
  const { nodes, threads, durability } = cluster.config;
  const zones = describeZones(plan, cluster.config);
  const { n, r, w, local } = quorumsOf(plan, replication ?? cluster.config.replication);
  const quorums = { n, r, w, ...(local && { local }) };
  return {
    label,
    durability: durabilityTexts[durability],
    replicas: n === 1 ? '1' : `${n}; a write waits for ${w}`,
    method: `${plan.module === null ? `a ${plan.api} with ` : ''}${replicationText(quorums)}; ${describeNodes(plan, cluster.config)}${zones === null ? '' : `, ${zones}`}`,
    isInProcess: true,
    replication: quorums,
    cluster: { nodes: nodes.length, threads, durability },
    store: storeOf(cluster, plan, collectionName(plan, setting), replication),
    ringlet: cluster,
    close: async () => {},
  };
}

function collectionName({ workload, events }: BenchPlan, { replication }: ComparedSetting): string {
  if (replication === undefined || events !== null) return workload.table;
  return `${workload.table} ${settingText({ replication })}`;
}

/**
 * Returns the part of a setting that applies to its cluster. Maps and modules take their quorums from
 * the cluster, and a timeline changes its cluster, so their sides cannot share one.
 */
function clusterSettingOf(setting: ComparedSetting, plan: BenchPlan): ComparedSetting {
  const { replication: _, ...rest } = setting;
  return plan.api === 'map' || plan.module !== null || plan.events !== null ? setting : rest;
}

/** The request timeout of `--counts`. With the default, an overloaded machine could fail unchanged code. */
const COUNTS_TIMEOUT_MS = 120_000;

/** Returns the options with which to open the cluster of a side. */
function optionsOf(given: BenchArguments, { hasCache, location }: BenchPlan): ClusterOptions {
  const isPlaced = location !== ALL_ZONES && location !== NO_LOCATION;
  return {
    ...clusterOptionsOf({ ...given, location: isPlaced ? location : undefined }),
    ...(given.strict && { replication: { ...given.replication, strict: true } }),
    ...(!hasCache && { readCache: false }),
    ...(given.simulated && { threads: 0 }),
    ...(given.counts !== undefined && { requestTimeoutMs: COUNTS_TIMEOUT_MS }),
  };
}

/**
 * Opens the clusters for the settings of `--compare`, or the one cluster that the options describe,
 * runs `work` with one target for each setting, and closes the clusters.
 */
export async function withRingletTargets<T>(
  plan: BenchPlan,
  given: BenchArguments,
  terminal: Terminal,
  work: (targets: readonly Target[]) => Promise<T>,
): Promise<T> {
  const settings = given.compare ?? [{}];
  const owns = settings.map((setting, index) => clusterSettingOf(setting, plan.sides[index]!));
  const isShared = owns.every((own) => settingText(own) === DEFAULT_SETTING);
  if (!isShared && given.data !== undefined && hasCluster(given.data)) {
    throw new InputError(
      `These settings need separate clusters, but ${quote(given.data)} is the data directory of one cluster. Pass a new directory to --data.`,
    );
  }
  const clusters = new Map<string, Cluster>();
  const targets: Target[] = [];
  const openRest = async (): Promise<T> => {
    const [first] = clusters.values();
    const setting = settings[targets.length];
    if (setting === undefined) return work(targets);
    const [own, side] = [owns[targets.length]!, plan.sides[targets.length]!];
    const key = settingText(own);
    const cluster = clusters.get(key);
    if (cluster !== undefined) {
      targets.push(await targetOf(setting, cluster, side, given));
      return openRest();
    }
    const flags = {
      ...sideArguments(given, own),
      ...(first !== undefined && { seed: first.config.seed }),
      ...(given.data !== undefined &&
        !isShared && { data: resolve(given.data, key.replace(/\W/g, '-')) }),
    };
    // Without this check, `--no-load` would create an empty cluster in a mistyped directory.
    if (!given.load && !hasCluster(flags.data!)) {
      throw new InputError(
        `--no-load needs the data of an earlier run, but ${quote(flags.data!)} has no cluster. Check --data, or run the benchmark once without --no-load.`,
      );
    }
    const { memoryBudget = terminal.memoryBudget } = flags;
    const options = optionsOf(flags, side);
    const data = { isDisposable: given.disposable === true, isLoadOnly: side.isLoadOnly };
    const use = (opened: Cluster): Promise<T> => {
      clusters.set(key, opened);
      return openRest();
    };
    if (!hasOwnHost(side))
      return withProtectedCluster(options, data, { ...terminal, memoryBudget }, use);
    return simulation!.withHostedCluster(withMemoryBudget(options, { memoryBudget }), use);
  };
  return openRest();
}

async function targetOf(
  setting: ComparedSetting,
  cluster: Cluster,
  plan: BenchPlan,
  given: BenchArguments,
): Promise<Target> {
  const { replication } = setting;
  const nodeCount = cluster.config.nodes.length;
  if (replication !== undefined && replication.n > nodeCount) {
    throw new InputError(
      `--compare has a setting with N=${replication.n}, but the cluster has only ${plural(nodeCount, 'node')}. Lower N or raise --nodes.`,
    );
  }
  const label = [
    ...(given.against === undefined ? [] : ['Ringlet']),
    ...(replication === undefined ? [] : [replicationText(replication)]),
    ...namedPartsOf(setting),
    ...(given.compare && settingText(setting) === DEFAULT_SETTING ? [DEFAULT_SETTING] : []),
  ].join(' ');
  const target = ringletTarget(
    cluster,
    plan,
    label || replicationText(quorumsOf(plan, cluster.config.replication)),
    setting,
  );
  return { ...target, plan, isLoaded: !given.load };
}
