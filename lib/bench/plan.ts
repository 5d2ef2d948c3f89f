/**
 * Builds the plan of `ringlet bench` from its options: the workload, the length of the run, the
 * number of clients and the target rate.
 */
import { existsSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { shorten } from '../core/base/check.ts';
import { quote } from '../core/errors.ts';
import type { ClusterConfig, Replication } from '../index.ts';
import { InputError } from '../terminal/exit.ts';
import { type ClusterArguments, clusterSettings } from '../terminal/options.ts';
import { formatCount, type Output, plural, round } from '../terminal/output.ts';
import { readText, type TextFormat } from '../text/text-input.ts';
import type { ComparedSetting } from './comparison/compared-settings.ts';
import { benchDefaults } from './defaults.ts';
import { runLengthOf } from './run-length.ts';
import type { Objective } from './slo/objective.ts';
import { type Properties, parseOverride, parseProperties } from './workload/properties.ts';
import {
  operationKinds,
  resolveWorkload,
  separateForeign,
  usedProperties,
  type WorkloadSettings,
} from './workload/settings.ts';
import { standardWorkloads } from './workload/standard-workloads.ts';

/** The options of `ringlet bench`, as parsed by Commander. */
export interface BenchArguments extends ClusterArguments {
  /** Property files or names of built-in workloads. Later entries override earlier ones. */
  readonly properties: readonly string[];
  /** Single properties in the form `name=value`, which override the property files. */
  readonly property: readonly string[];
  /** The duration of the measured run, in seconds. */
  readonly duration?: number;
  /** The duration of the warm-up, in seconds. */
  readonly warmup?: number;
  readonly records?: number;
  readonly api?: BenchPlan['api'];
  readonly clients?: number;
  readonly target?: number;
  /** True if the load phase runs, which is the case unless `--no-load` is given. */
  readonly load: boolean;
  readonly loadOnly?: boolean;
  readonly versioned?: boolean;
  readonly compare?: readonly ComparedSetting[];
  /** The other stores to compare with: `sqlite`, or the URLs of servers. */
  readonly against?: readonly string[];
  /** The latency objectives for which to find the highest rate. */
  readonly slo?: readonly Objective[];
  /** The events of a timeline, such as `10s kill b`. */
  readonly at?: readonly string[];
  /** The path of a file with more events. */
  readonly timeline?: string;
  /** The path of the HTML report. */
  readonly out?: string;
}

interface SourcedProperties {
  readonly properties: Properties;
  /** The path of the property file, or {@link BUILT_IN}. */
  readonly source: string;
}

const BUILT_IN = 'built-in';

export interface BenchPlan {
  readonly name: string;
  /**
   * The origins of the `-P` workloads (file paths or `built-in`) joined by `+`, or `null` without
   * `-P`.
   */
  readonly source: string | null;
  readonly workload: WorkloadSettings;
  /** The kind of collection that holds the records. */
  readonly api: 'bucket' | 'map';
  /** The duration of the unmeasured run that precedes the measured run, or 0 for none. */
  readonly warmupSeconds: number;
  readonly clients: number;
  readonly targetPerSecond: number | null;
  readonly isVersioned: boolean;
  /**
   * The command-line options that reproduce the workload on any machine, without its property
   * files.
   */
  readonly workloadOptions: readonly string[];
}

const CLIENTS_DEFAULT = 64;

/**
 * Reads the workload files, applies the overrides and returns the plan.
 * @param timelineSeconds The default duration of a run with a timeline, or `null` if it has none.
 * @throws {InputError} or a RingletError if a property or a file is invalid
 */
export async function createPlan(
  given: BenchArguments,
  output: Output,
  timelineSeconds: number | null = null,
): Promise<BenchPlan> {
  const sourced = await Promise.all(given.properties.map((name) => readWorkload(name, output)));
  // Some property files contain only the settings of a database binding. The input is therefore
  // rejected only if none of the files has a workload property.
  if (sourced.length > 0 && sourced.every(({ properties }) => properties.size === 0)) {
    throw new InputError(
      `No workload properties were found in ${given.properties.join(', ')}. Pass a YCSB property file to -P, or one of the built-in workloads, workloada to workloadf.`,
    );
  }
  const { api = 'bucket' } = given;
  if (api === 'map' && given.versioned === true) {
    throw new InputError(
      '--versioned applies only to buckets, because a map has no siblings. Remove --versioned or --api map.',
    );
  }
  const properties = mergeProperties(sourced, given.property);
  const files = sourced.filter(({ source }) => source !== BUILT_IN);
  const chosen = mergeProperties(files, given.property);
  const records = given.records ?? (chosen.has('recordcount') ? null : benchDefaults.records);
  const recordProperty = records === null ? [] : [['recordcount', String(records)] as const];
  const resolved = resolveWorkload(new Map([...properties, ...recordProperty]));
  const { warmupSeconds, ...length } = runLengthOf(
    given,
    resolved,
    chosen.has('operationcount'),
    timelineSeconds,
  );
  const workload = { ...resolved, ...length };
  const isTimed = !Number.isFinite(workload.operationCount);
  // The reproducing command states these properties as flags instead.
  const replaced = [
    ...(records === null ? [] : ['recordcount']),
    ...(isTimed ? ['operationcount', 'maxexecutiontime'] : []),
  ];
  const names = files.length > 0 ? [] : given.properties;
  return {
    name: given.properties.map((file) => basename(file)).join('+') || 'defaults',
    source: sourced.map(({ source }) => source).join('+') || null,
    workload,
    api,
    warmupSeconds,
    clients: given.clients ?? workload.clients ?? CLIENTS_DEFAULT,
    targetPerSecond: given.target ?? workload.targetPerSecond,
    isVersioned: given.versioned ?? false,
    workloadOptions: [
      ...names.flatMap((name) => ['-P', name]),
      ...usedProperties(files.length > 0 ? properties : chosen)
        .filter(([name]) => !replaced.includes(name))
        .flatMap((pair) => ['-p', pair.join('=')]),
      ...(records === null ? [] : ['--records', String(records)]),
      ...(isTimed || warmupSeconds > 0 ? ['--warmup', `${warmupSeconds}s`] : []),
      ...(isTimed ? ['--duration', `${workload.secondsMax}s`] : []),
      ...(api === 'map' ? ['--api', api] : []),
    ],
  };
}

/**
 * Merges properties. Later files override earlier ones, and `overrides` takes precedence over all
 * files.
 */
function mergeProperties(
  sourced: readonly SourcedProperties[],
  overrides: readonly string[],
): Properties {
  return new Map([
    ...sourced.flatMap(({ properties }) => [...properties]),
    ...overrides.map(parseOverride),
  ]);
}

const FORM: TextFormat = {
  what: 'the workload file',
  advice: 'Pass a YCSB property file in plain text.',
  lineBytesMax: 2 ** 20,
};

const WORKLOAD_BYTES_MAX = 2 ** 20;

/** The maximum number of ignored properties that a warning names. The rest are only counted. */
const NAMES_LISTED = 10;

/** Reads a workload. A file takes precedence over a built-in workload of the same name. */
async function readWorkload(name: string, output: Output): Promise<SourcedProperties> {
  const standard = standardWorkloads.get(name);
  if (!existsSync(name)) {
    if (standard !== undefined) return { properties: standard, source: BUILT_IN };
    throw new InputError(
      `Cannot read the workload file ${quote(name)}: it was not found. Pass -P the path of a YCSB property file, or one of the built-in workloads: ${[...standardWorkloads.keys()].join(', ')}.`,
    );
  }
  const text = await readText(name, FORM, WORKLOAD_BYTES_MAX);
  const { own, foreign } = separateForeign(parseProperties(text, name));
  if (foreign.length > 0) {
    const more = foreign.length > NAMES_LISTED ? ` and ${foreign.length - NAMES_LISTED} more` : '';
    const names = foreign
      .slice(0, NAMES_LISTED)
      .map((name) => shorten(name))
      .join(', ');
    output.remark(
      `${name}: ignoring properties that are not part of the YCSB core workload: ${names}${more}`,
    );
  }
  return { properties: own, source: resolve(name) };
}

/** Returns a one-line description of the workload's operation mix and key distribution. */
export function describeWorkload({ name, workload }: BenchPlan, origin = ''): string {
  const mix = operationKinds
    .filter((kind) => workload.proportions[kind] > 0)
    .map((kind) => `${kind} ${round(workload.proportions[kind] * 100, 1)}%`);
  return `${name}${origin}: ${mix.join(', ')}, ${workload.requestDistribution} key distribution`;
}

export function describeRecords({ workload, api }: BenchPlan): string {
  const size = `${workload.fieldCount} fields of ${workload.fieldLengthMax} bytes`;
  return `${formatCount(workload.insertCount)} in a ${api}, each with ${size}`;
}

/** Returns a description of the run's length, such as `10 s, after a warm-up of 5 s`. */
export function describeLength({ workload, warmupSeconds }: BenchPlan): string {
  const { operationCount, secondsMax } = workload;
  const limit = secondsMax === null ? '' : ` or at most ${secondsMax} s`;
  const length = Number.isFinite(operationCount)
    ? `${plural(operationCount, 'operation')}${limit}`
    : `${secondsMax} s`;
  return `${length}, ${warmupSeconds > 0 ? `after a warm-up of ${warmupSeconds} s` : 'without a warm-up'}`;
}

export function describeClients({ clients, targetPerSecond }: BenchPlan): string {
  const loop =
    targetPerSecond === null ? 'closed loop' : `open loop at ${formatCount(targetPerSecond)} ops/s`;
  return `${clients}, ${loop}`;
}

/** Returns the quorums that the plan's operations use. A map uses majorities, regardless of R and W. */
export function quorumsOf({ api }: Pick<BenchPlan, 'api'>, replication: Replication): Replication {
  if (api === 'bucket') return replication;
  const majority = Math.floor(replication.n / 2) + 1;
  const { local: _, ...clusterWide } = replication;
  return { ...clusterWide, r: majority, w: majority };
}

/** Returns the benchmark settings that `--json` prints. */
export function settingsOf(plan: BenchPlan, config: ClusterConfig) {
  const { workload } = plan;
  return {
    ...clusterSettings(config),
    workload: plan.name,
    source: plan.source,
    clients: plan.clients,
    target: plan.targetPerSecond,
    versioned: plan.isVersioned,
    recordcount: workload.recordCount,
    // As in YCSB, 0 means that the number of operations has no limit.
    operationcount: Number.isFinite(workload.operationCount) ? workload.operationCount : 0,
    durationSeconds: workload.secondsMax,
    warmupSeconds: plan.warmupSeconds,
    api: plan.api,
    requestdistribution: workload.requestDistribution,
    proportions: workload.proportions,
    fieldcount: workload.fieldCount,
    fieldlength: workload.fieldLengthMax,
  };
}
