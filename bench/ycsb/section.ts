/** Formats the results of `npm run bench -- ycsb` as a Markdown section of the benchmark page. */
import os from 'node:os';
import { ROUND_COUNT } from '../../lib/bench/comparison/comparison.ts';
import { formatCount, formatMs, plural } from '../../lib/terminal/output.ts';
import { gatherRows, type Measurement, median, type Row } from '../harness/measurement.ts';
import type { Environment } from '../harness/results.ts';
import { CLIENT_COUNT, fullSize, type Size, type StoreName, stores, workloads } from './catalog.ts';
import type { Failure } from './failure.ts';

/** The path of the chart, relative to the page. */
export const CHART_PATH = 'pictures/node-failure.svg';
export const CHART_TITLE = 'One of five nodes fails under load';

/** @param measurements The measurements of all runs, workloads and stores. */
export function comparisonSection(
  measurements: readonly Measurement[],
  size: Size,
  { commit, cores, cpu, node }: Environment,
): string[] {
  const rows = gatherRows(measurements);
  const sides = new Map(rows.map((row) => [row.name, row]));
  const memory = `${Math.round(os.totalmem() / 2 ** 30)} GiB of memory`;
  const mixes = Object.entries(workloads).map(([name, mix]) => `${name.toUpperCase()} (${mix})`);
  return [
    `Measured at commit ${commit} on ${plural(cores, 'core')} (${cpu}) and ${memory}, with ${os.type()} and Node.js ${node}.`,
    '',
    `The YCSB workloads are ${new Intl.ListFormat('en').format(mixes)}.`,
    `They use ${formatCount(size.records)} records of 1 KB, ${CLIENT_COUNT} concurrent clients and a Zipfian key distribution.`,
    '',
    '| Workload | Store | Throughput | Range of runs | p50 | p99 | Errors | Options |',
    '|-|-|-|-|-|-|-|-|',
    ...rows.map((row) => resultLine(row, size)),
    '',
    `Each figure is the median of ${plural(size.runs, 'run')} in fresh processes, except that errors are totals.`,
    `A run loads the records once and then runs the workloads in order. For each workload, a store warms up for ${size.warmup} s`,
    `and is then measured for ${size.duration} s, in ${ROUND_COUNT} turns that alternate with those of the other stores. The result of a`,
    'run is the median of its turns. `npm run bench -- ycsb` measures the whole table. To repeat one row, add',
    "that row's options.",
    '',
    '| Store | Version | Replicas | Durability | Method |',
    '|-|-|-|-|-|',
    ...[...sides.values()].map(({ name, settings: { version, replicas, durability, method } }) =>
      tableLine([labelOf(name), version!, replicas!, durability!, method!]),
    ),
  ];
}

function resultLine({ name, settings: { workload }, figures }: Row, size: Size): string {
  const { opsPerSecond: rates = [], p50Ms, p99Ms, errorCount = [] } = figures;
  const changed = (['runs', 'warmup', 'duration'] as const)
    .filter((option) => size[option] !== fullSize[option])
    .map((option) => ` --${option} ${size[option]}`);
  // A percentile is missing from a run whose turns had too few operations for it.
  const latency = (values: readonly number[] = []) =>
    values.length < rates.length ? 'too few operations' : `${formatMs(median(values))} ms`;
  return tableLine([
    String(workload).toUpperCase(),
    labelOf(name),
    `${formatRate(median(rates))} ops/s`,
    `${formatRate(Math.min(...rates))} to ${formatRate(Math.max(...rates))}`,
    latency(p50Ms),
    latency(p99Ms),
    formatCount(errorCount.reduce((sum, count) => sum + count, 0)),
    `\`--workloads ${workload} --stores ${name}${changed.join('')}\``,
  ]);
}

export function failureSection({ words, runs, median: run }: Failure, size: Size): string[] {
  const command = words.map((word) => (word.includes(' ') ? `"${word}"` : word)).join(' ');
  const errorCount = runs.reduce((sum, { errors }) => sum + errors, 0);
  const operationCount = runs.reduce((sum, { operations }) => sum + operations, 0);
  return [
    '### A node fails under load',
    '',
    `Workload A runs on a bucket of the default cluster at a fixed rate of ${formatCount(size.failure.target)} ops/s, while one node is`,
    'killed and later restarted. The commit and the machine are the same as above.',
    '',
    `![${CHART_TITLE}: latency and throughput for each second](${CHART_PATH})`,
    '',
    `The chart shows the median of ${plural(runs.length, 'run')}, ranked by p99. That run had a p50 of ${formatMs(run.p50)} ms, a p99 of ${formatMs(run.p99)} ms`,
    `and a p99.9 of ${formatMs(run.p999)} ms. Across all runs, p99 ranged from ${formatMs(runs[0]!.p99)} to ${formatMs(runs.at(-1)!.p99)} ms, and ${formatCount(errorCount)} of`,
    // `measureFailure` rejects a run that lost a write.
    `${formatCount(operationCount)} operations failed. No acknowledged write was lost. Each run used this command:`,
    '',
    `\`npx ringlet ${command}\``,
  ];
}

function labelOf(name: string): string {
  return stores[name as StoreName].label;
}

/** Formats a throughput with three significant digits, because further digits are noise. */
function formatRate(opsPerSecond: number): string {
  return formatCount(Number(opsPerSecond.toPrecision(3)));
}

function tableLine(cells: readonly (string | number)[]): string {
  return `| ${cells.join(' | ')} |`;
}
