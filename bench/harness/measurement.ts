/**
 * The data model of benchmark results. A measurement has a name, settings and figures, which are
 * the values of metrics. {@link metrics} lists every metric and whether higher or lower is better,
 * so that tools can compare and chart the results of any benchmark.
 */
import { formatCount } from '../../lib/terminal/output.ts';

interface Metric {
  /** The metric's label in tables and charts, including its unit. */
  readonly label: string;
  /** Whether higher or lower values are better, or `null` for a purely informational metric. */
  readonly better: 'more' | 'less' | null;
}

export const metrics = {
  opsPerSecond: { label: 'ops/s', better: 'more' },
  peakPerSecond: { label: 'peak ops/s', better: 'more' },
  cpuMicros: { label: 'CPU µs/op', better: 'less' },
  coldCpuRatio: { label: 'cold CPU ratio', better: 'less' },
  cpuRatio: { label: 'warm CPU ratio', better: 'less' },
  nodeTurns: { label: 'turns/op', better: 'less' },
  nodeMessages: { label: 'messages/op', better: 'less' },
  postMessages: { label: 'postMessage/op', better: 'less' },
  fileReads: { label: 'read/op', better: 'less' },
  fileWrites: { label: 'write/op', better: 'less' },
  fsyncs: { label: 'fsync/op', better: 'less' },
  threadWakes: { label: 'wakeups/op', better: 'less' },
  socketWrites: { label: 'socket writes/op', better: 'less' },
  corePercent: { label: 'CPU % of a core', better: 'less' },
  wakes: { label: 'total wakeups/s', better: 'less' },
  mainWakes: { label: 'main thread wakeups/s', better: 'less' },
  workerWakes: { label: 'worker wakeups/s', better: 'less' },
  poolWakes: { label: 'libuv wakeups/s', better: 'less' },
  engineWakes: { label: 'V8 wakeups/s', better: 'less' },
  p50Ms: { label: 'p50 ms', better: 'less' },
  p99Ms: { label: 'p99 ms', better: 'less' },
  p999Ms: { label: 'p99.9 ms', better: 'less' },
  openMs: { label: 'startup ms', better: 'less' },
  firstSetMs: { label: 'startup + first set ms', better: 'less' },
  loadSeconds: { label: 'load time s', better: 'less' },
  writtenBytes: { label: 'bytes written/op', better: 'less' },
  processMegabytes: { label: 'RSS MB', better: 'less' },
  bytesPerKey: { label: 'memory bytes/key', better: 'less' },
  bytesPerNode: { label: 'memory bytes/node', better: 'less' },
  writesPerSecond: { label: 'simulated writes/s', better: 'more' },
  messagesPerSecond: { label: 'simulated messages/s', better: 'more' },
  errorCount: { label: 'errors', better: 'less' },
  othersShare: { label: 'CPU fraction of other processes', better: null },
} as const satisfies Readonly<Record<string, Metric>>;
export type MetricName = keyof typeof metrics;

/** The parameters of a measurement, such as the number of nodes or the durability mode. */
export type Settings = Readonly<Record<string, string | number>>;

export interface Measurement {
  readonly name: string;
  readonly settings: Settings;
  readonly figures: Readonly<Partial<Record<MetricName, number>>>;
}

/** Returns the median. For an even count, that is the mean of the two middle numbers. */
export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/**
 * The combined trials of one benchmark with the same settings. Each metric has one value per trial.
 */
export interface Row {
  readonly name: string;
  readonly settings: Settings;
  readonly figures: Readonly<Partial<Record<MetricName, readonly number[]>>>;
}

/** Groups measurements by name and settings, in the order in which these first appear. */
export function gatherRows(measurements: readonly Measurement[]): Row[] {
  const groups = Map.groupBy(measurements, rowKey);
  return [...groups.values()].map((trials) => {
    const { name, settings } = trials[0]!;
    const names = Object.keys(metrics) as MetricName[];
    const values = names.map(
      (metric) => [metric, trials.flatMap(({ figures }) => figures[metric] ?? [])] as const,
    );
    return {
      name,
      settings,
      figures: Object.fromEntries(values.filter(([, list]) => list.length)),
    };
  });
}

/** Converts a row for `--json` output, with the median, minimum and maximum of each metric. */
export function summarizeRow({ name, settings, figures }: Row) {
  const summaries = Object.entries(figures).map(([metric, values]) => [
    metric,
    { median: median(values), min: Math.min(...values), max: Math.max(...values) },
  ]);
  return { name, settings, ...Object.fromEntries(summaries) };
}

/**
 * Returns a grouping key for a measurement's name and settings. The order of the settings does not
 * affect it.
 */
export function rowKey({ name, settings }: Pick<Measurement, 'name' | 'settings'>): string {
  return JSON.stringify([name, Object.entries(settings).sort(([a], [b]) => (a < b ? -1 : 1))]);
}

type Named = Pick<Row, 'name' | 'settings'>;

/** Returns the settings that have the same value in more than half of the rows. */
export function commonSettings(rows: readonly Named[]): Settings {
  const values = Map.groupBy(
    rows.flatMap(({ settings }) => Object.entries(settings)),
    ([name]) => name,
  );
  const common: Record<string, string | number> = {};
  for (const [name, entries] of values) {
    for (const [value, equal] of Map.groupBy(entries, ([, value]) => value)) {
      if (equal.length * 2 > rows.length) common[name] = value;
    }
  }
  return common;
}

/** Display titles for rows. Their names cannot change, because they identify rows in stored results. */
const rowTitles = new Map([
  ['yardstick put', 'SQLite put'],
  ['yardstick get', 'SQLite get'],
  ['empty loop at the rate of a put', 'no-op loop at the put rate'],
  ['empty loop at the rate of a get', 'no-op loop at the get rate'],
  ['change', 'map update'],
  ['put beside changes', 'put (baseline for map update)'],
  ['change with an index', 'map update with an index'],
  ['change beside changes with an index', 'map update without an index'],
  ['change of one key', 'map update of one hot key'],
  ['change read', 'watch event'],
  ['many new items', 'bulk insert'],
  ['slowest writes', 'write tail latency'],
  ['at rest', 'idle cluster'],
  ['put at a rate', 'put at a fixed rate'],
  ['get at a rate', 'get at a fixed rate'],
  ['change at a rate', 'map update at a fixed rate'],
  ['request at a rate', 'no-op at a fixed rate'],
]);

/** Returns the title under which a row is shown. */
export function rowTitle(name: string): string {
  return rowTitles.get(name) ?? name;
}

/**
 * Returns a label for each row: its title and the settings that differ from the
 * {@link commonSettings}.
 */
export function labelRows(rows: readonly Named[]): string[] {
  const common = commonSettings(rows);
  return rows.map(({ name, settings }) => {
    const telling = Object.entries(settings).filter(
      ([setting, value]) => common[setting] !== value,
    );
    return [rowTitle(name), formatSettings(Object.fromEntries(telling))].join(' ').trim();
  });
}

/** Formats settings as in `nodes=6 threads=2`. */
export function formatSettings(settings: Settings): string {
  return Object.entries(settings)
    .map(([setting, value]) => `${setting}=${value}`)
    .join(' ');
}

/** Formats a number with three significant digits, or as an integer if it is 1,000 or more. */
export function formatFigure(value: number): string {
  return Math.abs(value) >= 1000 ? formatCount(value) : String(Number(value.toPrecision(3)));
}
