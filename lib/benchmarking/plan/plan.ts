/** Builds the plan of a benchmark from its options: the workload, the sides, the load and the timeline. */
import { basename, isAbsolute } from 'node:path';
import { MAJORITY, quorumSize } from '../../core/base/quorum-size.ts';
import type { Replication } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { type Output, round } from '../../terminal/output.ts';
import type { Arrivals } from '../options/arguments.ts';
import { type BenchArguments, type ComparedSetting, checkArguments } from '../options/arguments.ts';
import { sideArguments, varies } from '../options/compared-settings.ts';
import { benchDefaults } from '../options/defaults.ts';
import { ALL_ZONES, NO_LOCATION } from '../options/locations.ts';
import { type Objective, resolveObjectives } from '../options/objective.ts';
import { simulationModel } from '../options/simulation-model.ts';
import { parseTargets, type TargetAddress } from './addresses.ts';
import { defaultDurationOf, readTimeline, type TimelineEvent } from './events.ts';
import type { LoadCurve } from './load-curve.ts';
import { loadOf } from './rate-events.ts';
import { curveOf, type Requests, workloadOf } from './requests/requests.ts';
import { replayLengthOf, runLengthOf } from './run-length.ts';
import { type GivenProperties, readProperties } from './ycsb/property-files.ts';
import {
  remarksOf,
  resolveWorkload,
  usedProperties,
  type WorkloadSettings,
} from './ycsb/settings.ts';

/** The facts about a workload module that a plan needs. */
export interface ModuleOutline {
  /** The base name of the file, or its relative path if another module has the same base name. */
  readonly name: string;
  /** The fraction of the operations that each name gets. The fractions add up to 1. */
  readonly shares: ReadonlyMap<string, number>;
  /** The names of its instances. A module without `start` has none. */
  readonly instances: readonly string[];
  readonly hasVerify: boolean;
}

/** Imports the workload modules of a benchmark, and returns them by their files. */
export type ModuleLoader = (
  files: readonly string[],
  signal: AbortSignal,
) => Promise<ReadonlyMap<string | undefined, ModuleOutline>>;

export interface BenchPlan {
  readonly name: string;
  /** The origins of the `-P` workloads, or `null` without `-P`. */
  readonly source: string | null;
  /** The YCSB workload. With a module, only its number of records and its length apply. */
  readonly workload: WorkloadSettings;
  /** The user's own workload, or `null` for a YCSB workload. */
  readonly module: ModuleOutline | null;
  /** The recorded requests that replace the YCSB workload, which then only summarizes them. */
  readonly requests: Requests | null;
  /** The properties that the user has set and that no flag replaces. */
  readonly properties: readonly (readonly [name: string, value: string])[];
  /** The command-line options that reproduce the workload without its property files. */
  readonly workloadOptions: readonly string[];
  /** The kind of collection that holds the records. */
  readonly api: 'bucket' | 'map';
  readonly isVersioned: boolean;
  readonly isLoadOnly: boolean;

  /** The settings of `--compare`. */
  readonly compared: readonly ComparedSetting[];
  /** The plan of each setting of `--compare`, or this plan alone if there are none. */
  readonly sides: readonly BenchPlan[];
  /** The stores of `--against`. */
  readonly others: readonly TargetAddress[];
  readonly hasCache: boolean;
  readonly nodeCapacity: number | null;
  readonly isSimulated: boolean;

  /** The duration of the unmeasured run that precedes the measured run, or 0 for none. */
  readonly warmupSeconds: number;
  /** The zone or node of the clients, {@link ALL_ZONES} or {@link NO_LOCATION}. */
  readonly location: string;
  readonly clients: number;
  /** If it is set, this replaces `clients`, so that the load grows with the cluster. */
  readonly clientsPerNode: number | null;
  readonly hasClientsFlag: boolean;
  /** True if `--clients` or `threadcount` is given. Only then does `clients` limit an open loop. */
  readonly limitsInFlight: boolean;
  /** The rate of an open loop. With a curve, it is the rate of the warm-up, or the mean of a replay. */
  readonly targetPerSecond: number | null;
  /** The rate over time, if `rate` events or recorded requests make it vary. */
  readonly curve: LoadCurve | null;
  /** The spacing of operations in an open loop. A closed loop ignores it. */
  readonly arrivals: Arrivals;
  /** The timeline, or `null` without one. That of a replay may be empty. Chaos adds to it once the cluster is open. */
  events: readonly TimelineEvent[] | null;
  /** How often each operation runs with `--counts`, or `null` in a timed run. */
  readonly executions: number | null;

  readonly objectives: readonly Objective[] | null;
  /** True if each phase of the timeline must meet the objectives too. */
  readonly needsEveryPhase: boolean;
  readonly errorShareMax: number | null;
  readonly staleShareMax: number | null;
}

const CLIENTS_DEFAULT = 64;

/** With a capacity, each node gets enough clients to keep it busy, but too few to cause timeouts. */
const CLIENTS_PER_NODE_MAX = 32;
const CAPACITY_PER_CLIENT = 10;

/**
 * Reads the workload and the timeline, and returns the plan. With `--compare`, it is the plan of the
 * first side.
 * @throws {InputError} or a RingletError if an option, a property or a file is invalid
 */
export async function createPlan(
  given: BenchArguments,
  loadModules: ModuleLoader,
  output: Output,
  signal: AbortSignal = new AbortController().signal,
): Promise<BenchPlan> {
  const all = (given.compare ?? [{}]).map((setting) => sideArguments(given, setting));
  for (const own of all) checkArguments(own);
  const requests = await readRequests(given, output, signal);
  // A replay is followed second by second, unless it is only a comparison.
  const isComparison = all.length > 1 || given.against !== undefined;
  const isFollowed =
    requests !== null && !given.loadOnly && (!isComparison || given.slo !== undefined);
  const events = (await readTimeline(given)) ?? (isFollowed ? [] : null);
  const files = new Set(all.flatMap(({ workload }) => workload ?? []));
  const modules = await loadModules([...files], signal);
  const read = async (own: BenchArguments): Promise<GivenProperties> => {
    const properties = await readProperties(own.properties, own.property, output);
    for (const remark of remarksOf(properties.all)) output.remark(remark);
    return properties;
  };
  // A workload that all sides share is read only once, because its file may be a pipe.
  const isShared = !varies({ compared: given.compare ?? [] }, 'properties', 'property');
  const shared = isShared ? await read(given) : null;
  const sides: BenchPlan[] = [];
  const plans: BenchPlan[] = [];
  for (const own of all) {
    const module = modules.get(own.workload) ?? null;
    plans.push(planSide(own, shared ?? (await read(own)), { events, module, requests, sides }));
  }
  sides.push(...plans);
  return sides[0]!;
}

async function readRequests(
  given: BenchArguments,
  output: Output,
  signal: AbortSignal,
): Promise<Requests | null> {
  const { requests, columns, speed = 1 } = given;
  if (requests === undefined) return null;
  // Only this option needs the CSV parser, which takes 13 ms to load.
  const { openRequestFile } = await import('./requests/request-file.ts');
  const file = await openRequestFile(requests, columns, signal);
  for (const remark of file.remarks) output.remark(`${file.name}: ${remark}`);
  const options = [
    ...['--requests', isAbsolute(requests) ? file.name : requests],
    ...(columns === undefined ? [] : ['--columns', columns]),
    ...(speed === 1 ? [] : ['--speed', `${speed}`]),
  ];
  return { file, speed, options };
}

function planSide(
  given: BenchArguments,
  properties: GivenProperties,
  { events, module, requests, sides }: Pick<BenchPlan, 'events' | 'module' | 'requests' | 'sides'>,
): BenchPlan {
  const { nodeCapacity = null, slo: objectives = null } = given;
  const timedSeconds = events?.length
    ? defaultDurationOf(events)
    : objectives && benchDefaults.durationSeconds;
  const ycsb = requests
    ? planReplay(given, requests)
    : planWorkload(given, properties, timedSeconds);
  const { workload } = ycsb;
  if (events !== null) checkEvents(given, events, workload.secondsMax!);
  // Only the flag turns an SLO search into the check of one rate.
  const target = given.target ?? (objectives === null ? workload.targetPerSecond : null);
  const curve = requests && curveOf(requests, ycsb.warmupSeconds);
  const load = curve
    ? { curve, targetPerSecond: round(curve.meanRateOf(0, workload.secondsMax!), 3) }
    : (loadOf(events ?? [], target) ?? { curve: null, targetPerSecond: target });
  checkWorkload(given, { ...workload, targetPerSecond: load.targetPerSecond });
  // All sides get the same default arrivals, even if only some of them have a capacity.
  const isModeled =
    nodeCapacity !== null || varies({ compared: given.compare ?? [] }, 'nodeCapacity');
  const clients = given.clients ?? workload.clients;
  const shares = module?.shares ?? new Map(Object.entries(workload.proportions));
  return {
    ...ycsb,
    name:
      (module ?? requests?.file)?.name ??
      (given.properties.map((file) => basename(file)).join('+') || 'defaults'),
    ...load,
    module,
    requests,
    api: given.api ?? 'bucket',
    isVersioned: given.versioned ?? false,
    isLoadOnly: given.loadOnly ?? workload.isLoadOnly,
    compared: given.compare ?? [],
    sides,
    location: given.location ?? (module === null ? ALL_ZONES : NO_LOCATION),
    others: parseTargets(given.against ?? [], ycsb),
    // Clients on other machines could not read the nodes' memory, so a capacity turns the cache off.
    hasCache: given.cache !== false && nodeCapacity === null,
    nodeCapacity,
    isSimulated: given.simulated ?? false,
    clients: clients ?? CLIENTS_DEFAULT,
    clientsPerNode:
      clients === null && nodeCapacity !== null
        ? Math.min(CLIENTS_PER_NODE_MAX, Math.ceil(nodeCapacity / CAPACITY_PER_CLIENT))
        : null,
    hasClientsFlag: given.clients !== undefined,
    limitsInFlight: clients !== null,
    arrivals: given.arrivals ?? (objectives || isModeled ? 'poisson' : 'uniform'),
    events,
    executions: given.counts === undefined ? null : (given.executions ?? benchDefaults.executions),
    objectives: objectives && resolveObjectives(objectives, shares, module?.name),
    needsEveryPhase: given.everyPhase ?? false,
    errorShareMax: given.maxErrors ?? null,
    staleShareMax: given.maxStale ?? null,
  };
}

type WorkloadPlan = Pick<
  BenchPlan,
  'source' | 'workload' | 'warmupSeconds' | 'properties' | 'workloadOptions'
>;

function planReplay(given: BenchArguments, requests: Requests): WorkloadPlan {
  const { warmupSeconds, ...length } = replayLengthOf(
    given,
    requests.file.lengthMs / requests.speed / 1000,
  );
  return {
    source: null,
    workload: { ...workloadOf(requests, resolveWorkload(new Map())), ...length },
    warmupSeconds,
    properties: [],
    workloadOptions: [
      ...requests.options,
      ...workloadFlags({ ...given, warmup: warmupSeconds || undefined }),
    ],
  };
}

/** @throws {InputError} if an event comes too late, or contradicts the other options */
function checkEvents(
  given: BenchArguments,
  events: readonly TimelineEvent[],
  seconds: number,
): void {
  const isReplay = given.requests !== undefined;
  const advice =
    isReplay && given.duration === undefined ? 'lower --speed' : 'set a longer --duration';
  for (const { origin, rate, name, atSeconds } of events) {
    if (atSeconds >= seconds)
      throw new InputError(
        `${origin}: The event is at ${atSeconds} s, but the run ends at ${seconds} s. Move the event, or ${advice}.`,
      );
    if (rate !== undefined && isReplay)
      throw new InputError(
        `${origin}: Recorded requests have their own rate. Remove the event, and use --speed.`,
      );
    if (rate === undefined && given.against !== undefined) {
      throw new InputError(
        `${origin}: A timeline cannot be used with --against unless it only sets rates, because the benchmark cannot inject faults into other stores. Remove one of them.`,
      );
    }
    if (name === 'backup' && given.simulated)
      throw new InputError(
        `${origin}: A simulated cluster has no files to back up. Remove the event or --simulated.`,
      );
  }
}

/** @param timedSeconds The default duration of a run that ignores `operationcount`, or `null`. */
function planWorkload(
  given: BenchArguments,
  { all, chosen, hasFiles, source }: GivenProperties,
  timedSeconds: number | null,
): WorkloadPlan {
  const records = given.records ?? (chosen.has('recordcount') ? null : benchDefaults.records);
  const recordProperty = records === null ? [] : [['recordcount', String(records)] as const];
  const resolved = resolveWorkload(new Map([...all, ...recordProperty]));
  const lengthOptions = { loadOnly: resolved.isLoadOnly, ...given };
  const { warmupSeconds, ...length } = runLengthOf(
    lengthOptions,
    resolved,
    chosen.has('operationcount'),
    timedSeconds,
  );
  const isTimed = !Number.isFinite(length.operationCount);
  const hasRun = given.loadOnly !== true && !resolved.isLoadOnly;
  // The reproducing command states these properties as flags instead.
  const replaced = [
    ...(records === null ? [] : ['recordcount']),
    ...(isTimed ? ['operationcount', 'maxexecutiontime'] : []),
  ];
  const properties = usedProperties(hasFiles ? all : chosen).filter(
    ([name]) => !replaced.includes(name),
  );
  const workloadOptions = workloadFlags({
    ...given,
    properties: hasFiles ? [] : given.properties,
    property: properties.map((pair) => pair.join('=')),
    records: records ?? undefined,
    warmup: hasRun && (isTimed || warmupSeconds > 0) ? warmupSeconds : undefined,
    duration: hasRun && isTimed ? length.secondsMax! : undefined,
  });
  return {
    source,
    workload: { ...resolved, ...length },
    warmupSeconds,
    properties,
    workloadOptions,
  };
}

/** Returns the flags that describe a workload, without the directories of its files. */
export function workloadFlags(given: BenchArguments): string[] {
  const { workload, records, warmup, duration } = given;
  return [
    ...(workload === undefined
      ? []
      : ['--workload', isAbsolute(workload) ? basename(workload) : workload]),
    ...given.properties.flatMap((file) => ['-P', basename(file)]),
    ...given.property.flatMap((pair) => ['-p', pair]),
    ...(records === undefined ? [] : ['--records', `${records}`]),
    ...(warmup === undefined ? [] : ['--warmup', `${warmup}s`]),
    ...(duration === undefined ? [] : ['--duration', `${duration}s`]),
    ...(given.api === 'map' ? ['--api', 'map'] : []),
  ];
}

/** @throws {InputError} if an option needs something that the workload does not do */
function checkWorkload(
  given: BenchArguments,
  { isLoadOnly, proportions, targetPerSecond }: WorkloadSettings,
): void {
  const { compare, against, slo, at, timeline, out, baseline, saveBaseline } = given;
  if (
    isLoadOnly &&
    (compare ?? against ?? slo ?? at ?? timeline ?? out ?? baseline ?? saveBaseline ?? given.counts)
  ) {
    throw new InputError(
      'dotransactions=false only loads the records, but the other options need a measured run. Add -p dotransactions=true.',
    );
  }
  if (given.arrivals !== undefined && !(slo ?? targetPerSecond)) {
    throw new InputError(
      '--arrivals needs --target or --slo, because a closed loop starts each operation when the previous one ends. Add a rate, such as --target 1000.',
    );
  }
  if (given.maxStale !== undefined && (given.workload !== undefined || proportions.READ === 0)) {
    throw new InputError(
      '--max-stale needs a YCSB workload with reads, because only those reads are checked for staleness. Remove the option.',
    );
  }
}

/** Returns the arrivals of the plan's open loop, or `null` for a closed loop and for a replay. */
export function arrivalsOf({
  arrivals,
  objectives,
  targetPerSecond,
  requests,
}: BenchPlan): Arrivals | null {
  return (objectives ?? targetPerSecond) === null || requests !== null ? null : arrivals;
}

/** Returns true if the nodes of any side have a modeled capacity. */
export function hasCapacity(plan: BenchPlan): boolean {
  return plan.nodeCapacity !== null || varies(plan, 'nodeCapacity');
}

/** Returns the capacity of the plan's nodes. Simulated ones always have one, or a closed loop would have no limit. */
export function capacityOf({ nodeCapacity, isSimulated }: BenchPlan): number | null {
  return nodeCapacity ?? (isSimulated ? simulationModel.nodeCapacity : null);
}

/** Returns true if the nodes run in a simulated process of their own, whose work and load are not measured. */
export function hasOwnHost({ isSimulated, module }: BenchPlan): boolean {
  return isSimulated && module !== null && module.instances.length > 0;
}

/** Returns the events that are REPL commands, which are all but `rate` and `chaos`. */
export function commandsOf({ events }: Pick<BenchPlan, 'events'>): TimelineEvent[] {
  return (events ?? []).filter(({ rate, chaos }) => (rate ?? chaos) === undefined);
}

/** Returns the quorums that the plan's operations use. A map uses majorities, regardless of R and W. */
export function quorumsOf({ api }: Pick<BenchPlan, 'api'>, replication: Replication): Replication {
  if (api === 'bucket') return replication;
  const majority = quorumSize(MAJORITY, replication.n);
  const { local: _, ...clusterWide } = replication;
  return { ...clusterWide, r: majority, w: majority };
}
