/**
 * The standard benchmark suite: its parts, the summary of their results, and the performance goals.
 * Most results are ratios to a baseline from the same run, such as plain SQLite, so that they
 * depend less on the machine.
 */
import { formatCount, plural, round } from '../../lib/terminal/output.ts';
import { caseNames, cases, groups } from '../cost/cases.ts';
import { type CostSummary, costGoals, costPart, summarizeCost } from '../cost/parts.ts';
import {
  type HostSummary,
  hostGoals,
  hostParts,
  remarksOnRates,
  remarksOnStores,
  summarizeHost,
} from '../host/parts.ts';
import { hasClients } from '../peers/presence.ts';
import { checkGoal, type Goal, type GoalCheck } from './goals.ts';
import { base, type Point, trialOf } from './matrix.ts';
import { type MetricName, median, type Row, type Settings } from './measurement.ts';
import { STEADY, STEADY_AFTER } from './phase.ts';
import { buildPart, type Part } from './suite.ts';

/** The number of keys in the benchmarks that compare a cluster with plain SQLite. */
const KEY_COUNT = 100_000;
const MEMORY_KEY_COUNT = 200_000;
const MAP_KEY_COUNT = 20_000;
/** The key counts that the results `ratio.keys1M` and `ratio.keys5M` are named after. */
const MILLION = 1_000_000;
export const LARGE_KEY_COUNT = 5 * MILLION;

const MANY_NODES = 100;
const MANY_NODES_MIN = 10;

/**
 * The number of seeds that `ringlet sim` runs. With fewer seeds, JIT compilation would dominate the
 * result.
 */
const SEED_COUNT = 200;

/** The names that `--only` accepts. Each name selects one or more parts of the suite. */
export const partNames = [
  'cost',
  ...groups,
  'sqlite',
  'full',
  'normal',
  'maps',
  'open',
  'nodes',
  'keys',
  'sim',
  'buffer',
  'memory',
  'host',
  'rest',
  'rates',
  'growth',
  'disks',
] as const;
type PartName = (typeof partNames)[number];

interface StandardPart extends Part {
  readonly names: readonly PartName[];
}

interface StandardOptions {
  /** The duration of each measured phase. */
  readonly seconds: number;
  /** The number of keys in the largest data set, which is reported as `ratio.keys5M`. */
  readonly largeKeys: number;
  /**
   * The factor by which the numbers of keys and nodes are scaled. A value below 1 is only useful as
   * a smoke test.
   */
  readonly scale: number;
  /** The names of the parts to run, or `undefined` to run all parts. */
  readonly only?: readonly string[] | undefined;
}

/**
 * The baseline for the benchmarks with many keys and many nodes: half reads and half writes, with
 * uniformly chosen keys.
 */
const small = { ...base, workload: 'mixed' };

export function standardParts({ seconds, largeKeys, scale, only }: StandardOptions): Part[] {
  const scaled = (count: number) => Math.ceil(count * scale);
  const nodes = Math.max(MANY_NODES_MIN, scaled(MANY_NODES));
  const keys = scaled(KEY_COUNT);
  const point = { ...small, keys: scaled(small.keys) };
  const large = { ...point, keys: scaled(largeKeys) };
  const fewerKeys = largeKeys > MILLION ? scaled(MILLION) : undefined;
  const memory = { ...base, workload: 'memory', keys: scaled(MEMORY_KEY_COUNT) };
  const cluster = (durability: string, latency: string) => ({
    file: '../macro/cluster.ts',
    options: { durability, keys, seconds, latency },
  });
  const mixed = (name: string, point: Point, more: object = {}) => ({
    file: '../macro/workload.ts',
    options: { name, point, seconds, warmUpSeconds: seconds * STEADY_AFTER, loads: [], ...more },
  });
  const isSmoke = scale < 1;
  const bulk = (store: string): StandardPart => ({
    names: ['maps'],
    label: `bulk insert, ${store}`,
    trial: { file: '../macro/bulk.ts', options: { store, items: scaled(MILLION / 10) } },
  });
  const opening = (names: readonly PartName[], nodeCount: number): StandardPart => ({
    names,
    label: `opening ${nodeCount} nodes`,
    trial: { file: '../macro/open.ts', options: { nodes: nodeCount, isBuilt: !isSmoke } },
  });
  const once = (name: PartName, label: string, trial: Part['trial']): StandardPart => {
    return { names: [name], label, trial, isOnce: true };
  };
  const building: StandardPart = {
    ...buildPart,
    names: ['open', 'memory', 'host', 'cost', ...groups],
  };
  const parts: StandardPart[] = [
    ...(isSmoke ? [] : [building]),
    ...caseNames.map(
      (name): StandardPart => ({ ...costPart(name, scale), names: ['cost', cases[name].group] }),
    ),
    {
      names: ['sqlite'],
      label: 'plain SQLite',
      trial: { file: '../macro/yardstick.ts', options: { keys, seconds } },
    },
    { names: ['full'], label: 'cluster, durability full', trial: cluster('full', 'half-rate') },
    {
      names: ['normal'],
      label: 'cluster, durability normal',
      trial: cluster('normal', 'one-in-flight'),
    },
    {
      names: ['maps'],
      label: 'maps',
      // The map benchmark has many phases, so each phase is shortened.
      trial: {
        file: '../macro/map.ts',
        options: { keys: scaled(MAP_KEY_COUNT), seconds: seconds / 3 },
      },
    },
    bulk('cluster'),
    ...(hasClients('lmdb') ? [bulk('lmdb')] : []),
    opening(['open', 'host'], 5),
    opening(['open'], nodes),
    {
      names: ['nodes', 'keys'],
      label: `${formatCount(point.keys)} keys`,
      trial: mixed('small cluster', point),
    },
    { names: ['nodes'], label: `${nodes} nodes`, trial: mixed('many nodes', { ...point, nodes }) },
    once('keys', `${formatCount(large.keys)} keys`, mixed('many keys', large, { fewerKeys })),
    {
      names: ['sim'],
      label: 'simulator',
      trial: { file: '../macro/simulator.ts', options: { isSmoke } },
    },
    once('sim', 'simulated seeds', {
      file: '../macro/sweep.ts',
      options: { seeds: scaled(SEED_COUNT) },
    }),
    once('buffer', 'object buffer', { file: '../macro/buffer.ts', options: { isSmoke } }),
    once('memory', 'memory', trialOf(memory, 0, [])),
    ...hostParts({ seconds, scaled, isBuilt: !isSmoke }),
  ];
  return parts.filter(
    ({ names }) => only === undefined || names.some((name) => only.includes(name)),
  );
}

interface Summary extends CostSummary {
  /**
   * Performance relative to a baseline, as throughput ratios unless stated otherwise. The list of
   * goals describes each baseline.
   */
  readonly ratio: {
    readonly put: number;
    readonly putNormal: number;
    readonly get: number;
    readonly keys1M: number;
    readonly keys5M: number;
    readonly nodes100: number;
    /**
     * The p99.9 latency of direct writes, relative to writes to an object buffer without fsync
     * (Dynamo §6.1, figure 5).
     */
    readonly bufferP999: number;
  };
  /** The time to load the largest data set, which `ratio.keys5M` is measured on. */
  readonly loadSeconds: number;
  /** The number of keys in the largest data set, which `ratio.keys5M` is measured on. */
  readonly keyCountMax: number;
  /** The CPU time per operation, summed over all threads. */
  readonly cpuMicros: { readonly put: number; readonly putNormal: number; readonly get: number };
  /**
   * The throughput ratios and CPU time of puts after JIT warm-up. The other put results are from
   * the first seconds of a process.
   */
  readonly steady: {
    readonly ratio: { readonly put: number; readonly putNormal: number };
    readonly cpuMicros: { readonly put: number; readonly putNormal: number };
  };
  /**
   * The p99.9 latency in an open loop at half of peak throughput, measured from each request's
   * scheduled start.
   */
  readonly p999Ms: { readonly put: number; readonly get: number };
  /** The p99.9 latency at half of peak throughput, relative to a no-op loop at the same rate. */
  readonly p999Ratio: { readonly put: number; readonly get: number };
  /** The median latency with one request in flight and durability `normal`. */
  readonly oneInFlightMs: { readonly put: number; readonly get: number };
  /** The results of the map benchmarks, with durability `normal`. */
  readonly map: {
    /** The throughput of map updates relative to plain bucket puts. */
    readonly changeRatio: number;
    /** The throughput of map updates that all go to one hot key. */
    readonly hotChangesPerSecond: number;
    /** The median latency of a four-key transaction relative to a single update. */
    readonly transactionRatio: number;
    /** The update throughput of a map with an index relative to a map without one. */
    readonly indexRatio: number;
    /** The number of change events per second that one watcher can consume. */
    readonly readChangesPerSecond: number;
    /** The CPU time per item of `setMany` relative to an LMDB batch. */
    readonly bulkRatio: number;
  };
  /**
   * The duration of `Cluster.open` in a new process with an empty data directory. `firstSet` also
   * includes the first `set`, with 5 nodes.
   */
  readonly openMs: {
    readonly nodes5: number;
    readonly nodes100: number;
    readonly firstSet: number;
  };
  /** The CPU and memory overhead for an application that embeds a cluster. */
  readonly host: HostSummary;
  readonly memoryBytesPerKey: number;
  readonly simulatorMessagesPerSecond: number;
  /** The number of acknowledged writes per second that `ringlet sim` simulates and checks. */
  readonly simulatorWritesPerSecond: number;
}

/** Builds the summary from the medians of the trials. Results that were not measured are NaN. */
export function summarize(rows: readonly Row[]): Summary {
  const value = (name: string, metric: MetricName, settings: Settings = {}): number => {
    // Two benchmarks can use the same name for rows with different metrics.
    const named = rows.filter((row) => row.name === name && metric in row.figures);
    const row = named.find((candidate) => hasAll(candidate, settings));
    return median(row?.figures[metric] ?? []);
  };
  const rate = (name: string, settings?: Settings) => value(name, 'opsPerSecond', settings);
  const slowest = (store: string) => value('slowest writes', 'p999Ms', { store });
  const full = { durability: 'full', inFlight: 256 };
  const normal = { durability: 'normal', inFlight: 256 };
  const half = { durability: 'full', load: '50 %' };
  const single = { durability: 'normal', inFlight: 1 };
  const steady = (settings: Settings) => ({ ...settings, ...STEADY });
  const ratioOfPuts = (settings: Settings) =>
    round(rate('cluster put', settings) / rate('yardstick put'), 3);
  const cpuOfPuts = (settings: Settings) => value('cluster put', 'cpuMicros', settings);
  const alone = (name: string) => value(name, 'p50Ms', { inFlight: 1 });
  const overEmptyLoop = (name: string) => {
    const empty = value(`empty loop at the rate of a ${name}`, 'p999Ms', half);
    return round(value(`cluster ${name}`, 'p999Ms', half) / empty, 2);
  };
  const keyCounts = rows.flatMap(({ name, settings }) =>
    name === 'many keys' ? Number(settings.keys) : [],
  );
  const ratioOfKeys = (keys: number) =>
    round(rate('many keys', { keys }) / rate('small cluster'), 3);
  const manyNodes = rows.find(({ settings }) => Number(settings.nodes) >= MANY_NODES_MIN);
  return {
    ...summarizeCost(rows),
    ratio: {
      put: ratioOfPuts(full),
      putNormal: ratioOfPuts(normal),
      get: round(rate('cluster get', full) / rate('yardstick get'), 3),
      keys1M: ratioOfKeys(Math.min(...keyCounts)),
      keys5M: ratioOfKeys(Math.max(...keyCounts)),
      nodes100: round(rate('many nodes') / rate('small cluster'), 3),
      bufferP999: round(slowest('direct') / slowest('buffer, unsynced'), 3),
    },
    loadSeconds: value('many keys', 'loadSeconds', { keys: Math.max(0, ...keyCounts) }),
    keyCountMax: Math.max(0, ...keyCounts),
    cpuMicros: {
      put: cpuOfPuts(full),
      putNormal: cpuOfPuts(normal),
      get: value('cluster get', 'cpuMicros', full),
    },
    steady: {
      ratio: { put: ratioOfPuts(steady(full)), putNormal: ratioOfPuts(steady(normal)) },
      cpuMicros: { put: cpuOfPuts(steady(full)), putNormal: cpuOfPuts(steady(normal)) },
    },
    p999Ms: {
      put: value('cluster put', 'p999Ms', half),
      get: value('cluster get', 'p999Ms', half),
    },
    p999Ratio: { put: overEmptyLoop('put'), get: overEmptyLoop('get') },
    oneInFlightMs: {
      put: value('cluster put', 'p50Ms', single),
      get: value('cluster get', 'p50Ms', single),
    },
    map: {
      changeRatio: round(rate('change', { inFlight: 256 }) / rate('put beside changes'), 3),
      hotChangesPerSecond: rate('change of one key'),
      transactionRatio: round(alone('transaction') / alone('change'), 3),
      indexRatio: round(
        rate('change with an index') / rate('change beside changes with an index'),
        3,
      ),
      readChangesPerSecond: rate('change read'),
      bulkRatio: round(
        value('many new items', 'cpuMicros', { store: 'cluster' }) /
          value('many new items', 'cpuMicros', { store: 'lmdb' }),
        2,
      ),
    },
    openMs: {
      nodes5: value('open', 'openMs', { nodes: 5 }),
      nodes100: value('open', 'openMs', { nodes: manyNodes?.settings.nodes ?? MANY_NODES }),
      firstSet: value('open', 'firstSetMs', { nodes: 5 }),
    },
    host: summarizeHost(value),
    memoryBytesPerKey: value('memory', 'bytesPerKey'),
    simulatorMessagesPerSecond: value('simulator', 'messagesPerSecond'),
    simulatorWritesPerSecond: value('simulated seeds', 'writesPerSecond'),
  };
}

function hasAll(row: Row, settings: Settings): boolean {
  return Object.entries(settings).every(([name, value]) => row.settings[name] === value);
}

const puts = 'put throughput relative to SQLite';
const half = 'p99.9 latency at 50% load, ms';
const loop = 'p99.9 latency at 50% load relative to a no-op loop';

/**
 * The performance goals of the standard suite. A goal's name is the path of its result in
 * {@link Summary}.
 */
const goals: readonly Goal[] = [
  ...costGoals,
  { name: 'ratio.put', atLeast: 1.5, what: `${puts}, durability full`, state: 'first seconds' },
  { name: 'steady.ratio.put', atLeast: 1.5, what: `${puts}, durability full`, state: 'warmed up' },
  {
    name: 'ratio.putNormal',
    atLeast: 2.5,
    what: `${puts}, durability normal`,
    state: 'first seconds',
  },
  {
    name: 'steady.ratio.putNormal',
    atLeast: 2.5,
    what: `${puts}, durability normal`,
    state: 'warmed up',
  },
  {
    name: 'oneInFlightMs.put',
    atMost: 0.12,
    what: 'put p50 latency with 1 in flight, durability normal, ms',
  },
  { name: 'oneInFlightMs.get', atMost: 0.1, what: 'get p50 latency with 1 in flight, ms' },
  { name: 'p999Ms.put', atMost: 10, what: `put ${half}` },
  { name: 'p999Ms.get', atMost: 5, what: `get ${half}` },
  { name: 'p999Ratio.put', atMost: 2, what: `put ${loop}` },
  { name: 'p999Ratio.get', atMost: 2, what: `get ${loop}` },
  { name: 'map.changeRatio', atLeast: 0.8, what: 'map update throughput relative to puts' },
  {
    name: 'map.hotChangesPerSecond',
    atLeast: 2000,
    what: 'map update throughput on one hot key, ops/s',
  },
  {
    name: 'map.transactionRatio',
    atMost: 2,
    what: 'latency of a 4-key transaction relative to one update',
  },
  {
    name: 'map.indexRatio',
    atLeast: 0.5,
    what: 'map update throughput with an index relative to none',
  },
  {
    name: 'map.readChangesPerSecond',
    atLeast: 100_000,
    what: 'throughput of one watcher, events/s',
  },
  {
    name: 'map.bulkRatio',
    atMost: 10,
    what: 'CPU time per `setMany` item relative to an LMDB batch',
  },
  {
    name: 'ratio.keys1M',
    atLeast: 0.8,
    what: 'throughput with 1 million keys relative to 100,000',
  },
  {
    name: 'ratio.keys5M',
    atLeast: 0.6,
    what: 'throughput with 5 million keys relative to 100,000',
  },
  { name: 'loadSeconds', atMost: 240, what: 'time to load 5 million keys, s' },
  { name: 'ratio.nodes100', atLeast: 0.7, what: 'throughput with 100 nodes relative to 6' },
  {
    name: 'ratio.bufferP999',
    atLeast: 2,
    what: 'p99.9 latency of direct writes relative to buffered writes',
  },
  { name: 'openMs.nodes5', atMost: 300, what: 'time to open 5 nodes, ms' },
  {
    name: 'openMs.firstSet',
    atMost: 100,
    what: 'time to open 5 nodes and complete the first `set`, ms',
  },
  { name: 'openMs.nodes100', atMost: 3000, what: 'time to open 100 nodes, ms' },
  { name: 'memoryBytesPerKey', atMost: 16, what: 'memory per stored key, bytes' },
  { name: 'simulatorWritesPerSecond', atLeast: 20_000, what: '`ringlet sim` throughput, writes/s' },
  {
    name: 'simulatorMessagesPerSecond',
    atLeast: 200_000,
    what: 'simulator throughput per core, messages/s',
  },
  ...hostGoals,
];

/**
 * The minimum data set size for each goal that needs many keys. With fewer keys, the goal is
 * reported as not measured.
 */
const keyGoals = new Map([
  ['ratio.keys1M', MILLION],
  ['ratio.keys5M', LARGE_KEY_COUNT],
  ['loadSeconds', LARGE_KEY_COUNT],
]);

export function checkGoals(summary: Summary): GoalCheck[] {
  return goals.map((goal) => {
    const hasKeys = summary.keyCountMax >= (keyGoals.get(goal.name) ?? 0);
    return checkGoal(goal, hasKeys ? figureOf(summary, goal.name) : Number.NaN);
  });
}

/**
 * Looks up a result in the summary by a dotted path such as `ratio.put`. The result is NaN for a
 * case of the cost benchmark that was not run.
 */
function figureOf(summary: object, name: string): number {
  let part: unknown = summary;
  for (const member of name.split('.')) {
    if (part === undefined) return Number.NaN;
    part = (part as Record<string, unknown>)[member];
  }
  if (typeof part !== 'number') throw new Error(`The summary has no figure for the goal ${name}`);
  return part;
}

/** Returns warnings about skipped stores and about options that reduce the suite's data size. */
export function remarksOnOptions({ largeKeys, scale, only }: StandardOptions): string[] {
  const keys = Math.ceil(largeKeys * scale);
  const isMeasured = only === undefined || only.includes('keys');
  const hasStores = only === undefined || only.includes('host') || only.includes('rates');
  return [
    ...(hasStores ? remarksOnStores() : []),
    ...(scale < 1
      ? [`With --scale ${scale}, this run is only a smoke test. Do not rely on its figures.`]
      : []),
    ...(keys === LARGE_KEY_COUNT || !isMeasured
      ? []
      : [
          `ratio.keys5M was measured with ${formatCount(keys)} keys instead of ${formatCount(LARGE_KEY_COUNT)}.`,
        ]),
  ];
}

/**
 * Returns warnings about conditions that make results unreliable: missed request rates, failed
 * requests and CPU load from other processes.
 */
export function remarksOnRows(rows: readonly Row[]): string[] {
  const shares = rows.flatMap(({ figures }) => figures.othersShare ?? []);
  const others = shares.length === 0 ? 0 : Math.round(median(shares) * 100);
  const errors = rows.flatMap(({ figures }) => figures.errorCount ?? []);
  const errorCount = errors.reduce((sum, count) => sum + count, 0);
  return [
    ...remarksOnRates(rows),
    ...(errorCount === 0 ? [] : [`${plural(errorCount, 'request')} failed.`]),
    ...(others < 10
      ? []
      : [
          `Other processes used ${others}% of the machine's CPU time, so the figures may be unreliable.`,
        ]),
  ];
}
