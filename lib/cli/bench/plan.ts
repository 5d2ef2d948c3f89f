/** The plan of `ringlet bench`: the workload with its properties, the clients, and their rate. */
import { existsSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { shorten } from '../../core/base/check.ts';
import { quote } from '../../core/errors.ts';
import type { ClusterConfig, Replication } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { type ClusterArguments, clusterSettings } from '../../terminal/options.ts';
import { formatCount, type Output, round } from '../../terminal/output.ts';
import { readText, type TextForm } from '../text/text-input.ts';
import { type Properties, parseOverride, parseProperties } from '../workload/properties.ts';
import {
  operationKinds,
  resolveWorkload,
  separateForeign,
  usedProperties,
  type WorkloadSettings,
} from '../workload/settings.ts';
import { standardWorkloads } from '../workload/standard-workloads.ts';

/** The options, as commander parses them. */
export interface BenchArguments extends ClusterArguments {
  /** Property files or names of standard workloads. Later ones override earlier ones. */
  readonly properties: readonly string[];
  /** Single properties, as `name=value`. They override the files. */
  readonly property: readonly string[];
  readonly clients?: number;
  readonly target?: number;
  /** False with `--no-load`. */
  readonly load: boolean;
  readonly loadOnly?: boolean;
  readonly versioned?: boolean;
  /** Settings to compare. */
  readonly compare?: readonly Replication[];
  /** The file for a report. */
  readonly out?: string;
}

interface SourcedProperties {
  readonly properties: Properties;
  /** The path of a file, or {@link BUILT_IN}. */
  readonly source: string;
}

const BUILT_IN = 'built-in';

export interface BenchPlan {
  readonly name: string;
  /** The sources of the workloads in `-P`, joined by `+`: paths, or `built-in`. `null` without `-P`. */
  readonly source: string | null;
  readonly workload: WorkloadSettings;
  readonly clients: number;
  readonly targetPerSecond: number | null;
  readonly isVersioned: boolean;
  /** The options of the command line that give the same workload on any machine. */
  readonly workloadOptions: readonly string[];
}

const CLIENTS_DEFAULT = 64;

/** YCSB's own default, 1000 operations, is over too soon to compare anything. */
const comparedOperations = ['operationcount', '200000'] as const;
const comparedSeconds = ['maxexecutiontime', '8'] as const;

/** @throws {InputError} or a RingletError if a property or a file cannot be used */
export async function createPlan(given: BenchArguments, output: Output): Promise<BenchPlan> {
  const sourced = await Promise.all(given.properties.map((name) => readWorkload(name, output)));
  // One of several files may have only settings of the database.
  if (sourced.length > 0 && sourced.every(({ properties }) => properties.size === 0)) {
    throw new InputError(
      `No workload properties were found in ${given.properties.join(', ')}. Pass a YCSB property file to -P, or one of the built-in workloads, workloada to workloadf.`,
    );
  }
  const properties = mergeProperties(sourced, given.property);
  const files = sourced.filter(({ source }) => source !== BUILT_IN);
  const chosen = mergeProperties(files, given.property);
  const lengths =
    given.compare === undefined || chosen.has('operationcount')
      ? []
      : [comparedOperations, ...(chosen.has('maxexecutiontime') ? [] : [comparedSeconds])];
  const workload = resolveWorkload(new Map([...properties, ...lengths]));
  const names = files.length > 0 ? [] : given.properties;
  return {
    name: given.properties.map((file) => basename(file)).join('+') || 'defaults',
    source: sourced.map(({ source }) => source).join('+') || null,
    workload,
    clients: given.clients ?? workload.clients ?? CLIENTS_DEFAULT,
    targetPerSecond: given.target ?? workload.targetPerSecond,
    isVersioned: given.versioned ?? false,
    workloadOptions: [
      ...names.flatMap((name) => ['-P', name]),
      ...usedProperties(files.length > 0 ? properties : chosen).flatMap((pair) => [
        '-p',
        pair.join('='),
      ]),
    ],
  };
}

/** Later files override earlier ones, and `overrides` override all files. */
function mergeProperties(
  sourced: readonly SourcedProperties[],
  overrides: readonly string[],
): Properties {
  return new Map([
    ...sourced.flatMap(({ properties }) => [...properties]),
    ...overrides.map(parseOverride),
  ]);
}

const FORM: TextForm = {
  what: 'the workload file',
  remedy: 'Pass a YCSB property file in plain text.',
  lineBytesMax: 2 ** 20,
};

const WORKLOAD_BYTES_MAX = 2 ** 20;

/** Further names of unknown properties are counted, but not printed. */
const NAMES_LISTED = 10;

/** Reads a workload. A file is preferred to the standard workload of the same name. */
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

/** Describes the workload in words. */
export function describeWorkload({ name, workload }: BenchPlan, origin = ''): string {
  const mix = operationKinds
    .filter((kind) => workload.proportions[kind] > 0)
    .map((kind) => `${kind} ${round(workload.proportions[kind] * 100, 1)}%`);
  return `${name}${origin}: ${mix.join(', ')}, ${workload.requestDistribution} key distribution`;
}

export function describeRecords({ workload }: BenchPlan): string {
  const size = `${workload.fieldCount} fields of ${workload.fieldLengthMax} bytes`;
  return `${formatCount(workload.insertCount)}, each with ${size}`;
}

export function describeClients({ clients, targetPerSecond }: BenchPlan): string {
  const loop =
    targetPerSecond === null ? 'closed loop' : `open loop at ${formatCount(targetPerSecond)} ops/s`;
  return `${clients}, ${loop}`;
}

/** The settings for `--json`. */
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
    operationcount: workload.operationCount,
    requestdistribution: workload.requestDistribution,
    proportions: workload.proportions,
    fieldcount: workload.fieldCount,
    fieldlength: workload.fieldLengthMax,
  };
}
