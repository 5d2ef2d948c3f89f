/** Formats the runs of `npm run bench -- ycsb` as the blocks and the chart of the benchmark page. */

import { drawChart } from '../../lib/benchmarking/charts/line-chart.ts';
import { timelineChartOf } from '../../lib/benchmarking/report/timeline/chart.ts';
import type { PhaseReport } from '../../lib/benchmarking/run/measurement.ts';
import { formatCount, formatMs, plural } from '../../lib/terminal/output.ts';
import { formatFigure, median } from '../harness/measurement.ts';
import { markdownTable } from '../harness/page.ts';
import {
  CLIENT_COUNT,
  FIRST_WARMUP_FACTOR,
  LONG_RUN_FACTOR,
  NODE_CAPACITY,
  type PartName,
  workloads,
} from './catalog.ts';
import type { Run } from './runs.ts';

/** The path of the chart, relative to the page. */
export const CHART_PATH = 'pictures/faults.svg';

/** A column computes a cell from the row's report in each run. */
type Column = readonly [head: string, cell: (reports: readonly PhaseReport[]) => string];

const medianOf = (reports: readonly PhaseReport[], figure: (report: PhaseReport) => number) =>
  median(reports.map(figure));
const rateOf = (report: PhaseReport) => report.opsPerSecond;

const throughput: readonly Column[] = [
  ['Throughput', (all) => `${formatRate(medianOf(all, rateOf))} ops/s`],
  ['Range of runs', (all) => formatRange(all.map(rateOf), formatRate)],
];
const latency = (name: 'p50' | 'p99' | 'p999', head: string = name): Column => [
  head,
  (all) => `${formatMs(medianOf(all, (report) => report[name]))} ms`,
];
const percentiles = [latency('p50'), latency('p99')];
const cacheHits: Column = [
  'Cache hits',
  (all) =>
    all.every(({ cache }) => cache)
      ? `${(100 * medianOf(all, ({ cache }) => cache!.share)).toFixed(1)}%`
      : '',
];
const errors: Column = [
  'Errors',
  (all) => formatCount(all.reduce((sum, report) => sum + report.errors, 0)),
];

function table(
  runs: readonly Run[],
  head: readonly string[],
  columns: readonly Column[],
): string[] {
  const groups = Map.groupBy(
    runs.flatMap(({ rows }) => rows),
    ({ labels }) => labels.join(),
  );
  return markdownTable(
    [...head, ...columns.map(([name]) => name)],
    [...groups.values()].map((rows) => [
      ...rows[0]!.labels,
      ...columns.map(([, cell]) => cell(rows.map(({ report }) => report))),
    ]),
  );
}

/** The median throughput, and how far the most distant run is from it. */
const rateWithSpread: Column = [
  'ops/s',
  (all) => {
    const rate = medianOf(all, rateOf);
    const distance = Math.max(...all.map((report) => Math.abs(rateOf(report) - rate)));
    return `${formatRate(rate)} ±${formatCount((100 * distance) / (rate || 1))}%`;
  },
];

/** Returns a table with a column for each workload, and a few rows for each store. */
function comparisonTable(runs: readonly Run[]): string[] {
  const rows = runs.flatMap((run) => run.rows);
  const names = [...new Set(rows.map(({ labels }) => labels[0]!))];
  const lines = [...Map.groupBy(rows, ({ labels }) => labels[1]!)].flatMap(([store, own]) => {
    const reportsOf = (name: string) =>
      own.filter(({ labels }) => labels[0] === name).map(({ report }) => report);
    const figures = [rateWithSpread, latency('p99')];
    if (own.some(({ report }) => report.cache?.share)) figures.push(cacheHits);
    if (own.some(({ report }) => report.errors > 0)) figures.push(errors);
    return figures.map(([figure, cell], index) => [
      index === 0 ? store : '',
      figure,
      ...names.map(reportsOf).map((reports) => (reports.length > 0 ? cell(reports) : '')),
    ]);
  });
  const hasErrors = rows.some(({ report }) => report.errors > 0);
  return [
    ...markdownTable(['Store', 'Figure', ...names], lines),
    ...(hasErrors ? [] : ['', 'No operation failed.']),
  ];
}

function ycsb(runs: readonly Run[]): string[] {
  const { settings, stores = [] } = runs[0]!;
  return [
    `Each of ${plural(runs.length, 'run')} starts new processes, loads ${formatCount(settings.records)} records of 1 KB, and runs these workloads in order`,
    `with ${CLIENT_COUNT} clients. For each workload, a store warms up for ${formatWarmup(settings.warmup)} and is measured for ${settings.duration} s.`,
    `In A and F, Ringlet and SQLite instead run ${formatCount(settings.operations)} operations, so that the figures include flushes and checkpoints.`,
    '',
    ...(settings.workloads ?? []).map((name) => `- **${name.toUpperCase()}:** ${workloads[name]}`),
    '',
    'The percentage after a throughput is the largest difference between a run and the median.',
    '"Cache hits" is the share of single-key reads that a cache served, so it does not cover the scans of E.',
    '',
    ...comparisonTable(runs),
    '',
    ...markdownTable(['Store', 'Version', 'Replicas', 'Durability', 'Method'], stores),
  ];
}

function large(runs: readonly Run[]): string[] {
  const { largeRecords, largeOperations, warmup, duration } = runs[0]!.settings;
  return [
    `Each store is loaded once with ${formatCount(largeRecords)} records of 1 KB, and ${CLIENT_COUNT} clients choose keys uniformly.`,
    `In each of ${plural(runs.length, 'run')} in the same process, a workload warms up for ${formatWarmup(warmup)} and is measured for ${duration * LONG_RUN_FACTOR} s.`,
    `Workload A instead runs ${formatCount(largeOperations)} operations, so that the figures include flushes and checkpoints.`,
    '',
    ...comparisonTable(runs),
  ];
}

function faults(runs: readonly Run[]): string[] {
  const { largeRecords, target } = runs[0]!.settings;
  const joins = runs.map(({ timeline }) => timeline!.rebalancing[0]!);
  const seconds = joins.map((join) => join.finishedSeconds! - join.startedSeconds);
  const megabytes = median(joins.map(({ bytesMoved }) => bytesMoved / 1e6));
  return [
    `Each of ${plural(runs.length, 'run')} opens a copy of the map with ${formatCount(largeRecords)} records in a new process, and runs workload A`,
    `with uniform keys at ${formatCount(target)} ops/s.`,
    '',
    ...table(
      runs,
      ['Phase'],
      [
        ['Duration', (all) => `${formatCount(medianOf(all, (report) => report.seconds))} s`],
        ...percentiles,
        [
          'Range of p99',
          (all) =>
            formatRange(
              all.map(({ p99 }) => p99),
              formatMs,
            ),
        ],
        latency('p999', 'p99.9'),
        cacheHits,
        errors,
      ],
    ),
    '',
    `The rebalancing ended ${formatCount(median(seconds))} s after the join (${formatRange(seconds, formatCount)} s across runs) and moved ${formatFigure(megabytes)} MB.`,
    'The chart starts at the steady state. It shows the median run, ranked by the p99 of its worst phase.',
    '',
    `![Latency and throughput through a slow disk, a kill, a restart and a join](${CHART_PATH})`,
  ];
}

function scaling(runs: readonly Run[]): string[] {
  const isMachineBound = runs.some(({ rows }) =>
    rows.some(({ report }) => report.nodeLoad!.isMachineBound),
  );
  return [
    `Each node is limited to ${NODE_CAPACITY} replica operations per second. Each of ${plural(runs.length, 'run')} measures workload A`,
    `on a bucket for ${runs[0]!.settings.duration * LONG_RUN_FACTOR} s, with the cache off. The real machine was the bottleneck in ${isMachineBound ? 'at least one run' : 'none of the runs'}.`,
    '',
    ...table(
      runs,
      ['Keys', 'Nodes', 'Clients'],
      [
        ...throughput,
        ...percentiles,
        [
          'Load of the busiest node',
          (all) =>
            `${formatFigure(medianOf(all, ({ nodeLoad }) => nodeLoad!.peakToMean))}× the mean`,
        ],
        errors,
      ],
    ),
  ];
}

export const sections: Readonly<Record<PartName, (runs: readonly Run[]) => string[]>> = {
  ycsb,
  large,
  faults,
  scaling,
};

/** Returns the chart of the median run of the part `faults` as an SVG document. */
export function drawFaults(runs: readonly Run[]): string {
  const worstOf = ({ timeline }: Run) => Math.max(...timeline!.phases.map(({ p99 }) => p99));
  const run = runs.toSorted((a, b) => worstOf(a) - worstOf(b))[runs.length >> 1]!;
  const { series, events, rebalancing } = run.timeline!;
  const end = { command: 'rebalanced', startedSeconds: rebalancing[0]!.finishedSeconds };
  const title = `Faults under load: a map with ${formatCount(run.settings.largeRecords)} records of 1 KB`;
  // The last second is incomplete, so it has too few samples.
  return drawChart(
    timelineChartOf({ series: series.slice(0, -1), events: [...events, end] }, title),
  );
}

function formatWarmup(seconds: number): string {
  return `${seconds} s (${formatFigure(seconds * FIRST_WARMUP_FACTOR)} s for the first workload)`;
}

function formatRange(values: readonly number[], format: (value: number) => string): string {
  return `${format(Math.min(...values))} to ${format(Math.max(...values))}`;
}

/** Formats a throughput with three significant digits, because further digits are noise. */
function formatRate(opsPerSecond: number): string {
  return formatCount(Number(opsPerSecond.toPrecision(3)));
}
