/**
 * The data model of benchmark results. A measurement has a name, settings and figures, which are
 * the values of metrics.
 */
import { formatCount } from '../../lib/terminal/output.ts';

/** The label of each metric in tables, including its unit. */
export const metrics = {
  opsPerSecond: 'ops/s',
  cpuMicros: 'CPU µs/op',
  coldCpuRatio: 'cold CPU ratio',
  cpuRatio: 'warm CPU ratio',
  nodeTurns: 'turns/op',
  nodeMessages: 'messages/op',
  postMessages: 'postMessage/op',
  fileReads: 'read/op',
  fileWrites: 'write/op',
  fsyncs: 'fsync/op',
  threadWakes: 'wakeups/op',
  socketWrites: 'socket writes/op',
  othersShare: 'CPU fraction of other processes',
} as const;
export type MetricName = keyof typeof metrics;

/** The parameters of a measurement, such as the number of nodes or the durability mode. */
type Settings = Readonly<Record<string, string | number>>;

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
function rowKey({ name, settings }: Pick<Measurement, 'name' | 'settings'>): string {
  return JSON.stringify([name, Object.entries(settings).sort(([a], [b]) => (a < b ? -1 : 1))]);
}

/** Formats a number with three significant digits, or as an integer if it is 1,000 or more. */
export function formatFigure(value: number): string {
  return Math.abs(value) >= 1000 ? formatCount(value) : String(Number(value.toPrecision(3)));
}
