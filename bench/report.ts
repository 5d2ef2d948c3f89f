/**
 * The tool `npm run bench -- report FILE...`, which renders result files as one self-contained HTML
 * page with tables and charts.
 *
 * The page has a chart for each metric and each setting that was varied while the others stayed
 * constant. If the files contain several runs, an additional chart for each metric compares the
 * runs.
 */
import fs from 'node:fs';
import { Command } from 'commander';
import { type Axis, drawChart, type Point } from '../lib/benchmarking/charts/line-chart.ts';
import { Markup, markup } from '../lib/benchmarking/charts/markup.ts';
import { messageOf } from '../lib/core/errors.ts';
import { InputError } from '../lib/terminal/exit.ts';
import { exitStatuses } from '../lib/terminal/help-format.ts';
import { runCommand } from './harness/command.ts';
import { goalTable } from './harness/goals.ts';
import {
  commonSettings,
  formatFigure,
  formatSettings,
  gatherRows,
  labelRows,
  type MetricName,
  median,
  metrics,
  type Row,
} from './harness/measurement.ts';
import { type Result, readResults } from './harness/results.ts';
import { checkGoals, summarize } from './harness/standard.ts';

/** The maximum number of lines in a chart, which is the number of available colors. */
const SERIES_COUNT_MAX = 6;

/**
 * The metrics that get charts. Latency is charted only for open loops, and the other metrics only
 * for closed loops (see {@link isDrawn}).
 */
const drawnMetrics: readonly MetricName[] = [
  'opsPerSecond',
  'cpuMicros',
  'p999Ms',
  'openMs',
  'bytesPerKey',
  'bytesPerNode',
  'messagesPerSecond',
];

interface Run {
  readonly title: string;
  readonly suite: string;
  readonly rows: readonly Row[];
}

function runsOf(results: readonly Result[]): Run[] {
  const byRun = [...Map.groupBy(results, ({ run }) => run)].sort(([a], [b]) => (a < b ? -1 : 1));
  return byRun.map(([run, lines], index) => {
    const { commit, node, cpu, cores, suite } = lines[0]!;
    const when = run.slice(0, 16).replace('T', ' ');
    const title = `${index + 1}: ${when}, commit ${commit}, Node.js ${node}, ${cores} × ${cpu}`;
    return { title, suite, rows: gatherRows(lines) };
  });
}

export function drawReport(results: readonly Result[]): string {
  const runs = runsOf(results);
  const charts = [...chartsOverRuns(runs), ...runs.flatMap(chartsOverSettings)];
  return markup`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Ringlet benchmark report</title>
<style>
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { margin: 2em auto; max-width: 100em; padding: 0 1em }
.chart { width: min(100%, 47em); height: auto; margin: 0.5em }
table { border-collapse: collapse; display: block; overflow-x: auto; margin: 1em 0 }
td, th { padding: 0.2em 0.8em; text-align: right; border-bottom: 1px solid #8884 }
td { white-space: nowrap }
td:first-child { text-align: left }
</style>
<h1>Ringlet benchmark report</h1>
<p>Each figure is the median of its trials, with the minimum and maximum in parentheses.</p>
${runs.map(drawRun)}
<h2>Charts</h2>
${charts.map((chart) => new Markup(chart))}</html>
`.text;
}

// ------------------------------------------------------------------------------------------- charts

interface NamedPoint {
  readonly series: string;
  readonly point: Point;
}

/**
 * Draws a chart for each metric and each numeric setting that has several values. Lines are labeled
 * with the other settings in which they differ.
 */
function chartsOverSettings({ title, rows }: Run): string[] {
  const settings = new Set(rows.flatMap(({ settings }) => Object.keys(settings)));
  return drawnMetrics.flatMap((metric) => {
    const drawn = rows.filter((row) => isDrawn(row, metric));
    return [...settings].flatMap((setting) => {
      const placed = drawn.filter((row) => typeof row.settings[setting] === 'number');
      const others = placed.map((row) => {
        const { [setting]: _, ...rest } = row.settings;
        return { name: row.name, settings: rest };
      });
      const labels = labelRows(others);
      const points = placed.map((row, index) => ({
        series: labels[index]!,
        point: [row.settings[setting] as number, medianOf(row, metric)] as const,
      }));
      return drawCharts(`run ${title.split(':')[0]}`, setting, metric, points);
    });
  });
}

function chartsOverRuns(runs: readonly Run[]): string[] {
  return drawnMetrics.flatMap((metric) => {
    const placed = runs.flatMap(({ rows }, index) =>
      rows.filter((row) => isDrawn(row, metric)).map((row) => ({ row, number: index + 1 })),
    );
    const labels = labelRows(placed.map(({ row }) => row));
    const points = placed.map(({ row, number }, index) => ({
      series: labels[index]!,
      point: [number, medianOf(row, metric)] as const,
    }));
    return drawCharts('all runs', 'run', metric, points);
  });
}

function isDrawn({ settings, figures }: Row, metric: MetricName): boolean {
  const isOpenLoop = settings.load !== undefined;
  return figures[metric] !== undefined && isOpenLoop === (metric === 'p999Ms');
}

function medianOf({ figures }: Row, metric: MetricName): number {
  return median(figures[metric]!);
}

/**
 * Draws every series that has at least two points, with up to {@link SERIES_COUNT_MAX} series per
 * chart.
 */
function drawCharts(
  title: string,
  setting: string,
  metric: MetricName,
  points: readonly NamedPoint[],
): string[] {
  const unit = unitOf(points.map(({ point: [, y] }) => y));
  const lines = [...Map.groupBy(points, ({ series }) => series)]
    .map(([name, members]) => ({
      name,
      points: members
        .map(({ point: [x, y] }): Point => [x, y / unit.size])
        .sort(([a], [b]) => a - b),
      hasMarks: true,
    }))
    .filter(({ points }) => new Set(points.map(([x]) => x)).size > 1);
  const charts: string[] = [];
  for (let first = 0; first < lines.length; first += SERIES_COUNT_MAX) {
    const series = lines.slice(first, first + SERIES_COUNT_MAX);
    const all = series.flatMap((line) => line.points);
    const label = `${metrics[metric].label}${unit.name}`;
    const ys = all.map(([, y]) => y);
    charts.push(
      drawChart({
        title: `${metrics[metric].label} by ${setting} (${title})`,
        x: axisOf(
          setting,
          all.map(([x]) => x),
        ),
        panels: [{ y: axisOf(label, ys), series }],
      }),
    );
  }
  return charts;
}

/**
 * Chooses thousands or millions as the unit of an axis with large values, because long tick labels
 * do not fit.
 */
function unitOf(values: readonly number[]): { readonly size: number; readonly name: string } {
  const max = Math.max(...values);
  if (max >= 10_000_000) return { size: 1_000_000, name: ', in millions' };
  return max >= 10_000 ? { size: 1000, name: ', in thousands' } : { size: 1, name: '' };
}

/**
 * Returns an axis for the values. It is logarithmic if the maximum is at least ten times the
 * minimum.
 */
function axisOf(label: string, values: readonly number[]): Axis {
  const [min, max] = [Math.min(...values), Math.max(...values)];
  return { label, scale: min > 0 && max >= 10 * min ? 'logarithmic' : 'linear' };
}

// ------------------------------------------------------------------------------------------- tables

function drawRun({ title, suite, rows }: Run): Markup {
  return markup`<h2>${title}</h2>
${suite === 'standard' ? drawGoals(rows) : ''}${drawRows(rows)}`;
}

function drawGoals(rows: readonly Row[]): Markup {
  const goals = checkGoals(summarize(rows)).filter(({ value }) => !Number.isNaN(value));
  return drawTable(goalTable(goals));
}

function drawRows(rows: readonly Row[]): Markup {
  const names = (Object.keys(metrics) as MetricName[]).filter((metric) =>
    rows.some(({ figures }) => figures[metric] !== undefined),
  );
  const labels = labelRows(rows);
  const table = drawTable([
    ['', ...names.map((metric) => metrics[metric].label)],
    ...rows.map(({ figures }, index) => [
      labels[index]!,
      ...names.map((metric) => formatRange(figures[metric] ?? [])),
    ]),
  ]);
  const common = formatSettings(commonSettings(rows));
  return markup`${table}<p>Settings, unless a row says otherwise: ${common}</p>\n`;
}

function formatRange(values: readonly number[]): string {
  if (values.length === 0) return '';
  const [min, max] = [Math.min(...values), Math.max(...values)].map(formatFigure);
  return min === max ? min! : `${formatFigure(median(values))} (${min}–${max})`;
}

function drawTable([head, ...rows]: readonly (readonly string[])[]): Markup {
  return markup`<table><tr>${head!.map((cell) => markup`<th>${cell}</th>`)}</tr>
${rows.map((row) => markup`<tr>${row.map((cell) => markup`<td>${cell}</td>`)}</tr>\n`)}</table>
`;
}

// ------------------------------------------------------------------------------------------- the command

function report(files: readonly string[], given: { readonly out?: string }): void {
  const results = files.flatMap(readResults);
  const out = given.out ?? `${files[0]!.replace(/\.jsonl$/, '')}.html`;
  try {
    fs.writeFileSync(out, drawReport(results));
  } catch (error) {
    throw new InputError(
      `Cannot write ${out}: ${messageOf(error)}. Pass a writable file to --out.`,
    );
  }
  console.log(`Wrote ${out}`);
}

if (import.meta.main) {
  await runCommand(() =>
    new Command('npm run bench -- report')
      .description('Render benchmark results as one HTML page with tables and charts.')
      .argument('<files...>', 'result files written by `npm run bench -- --out`')
      .option(
        '--out <file>',
        'the HTML file to write (default: the first file with the extension .html)',
      )
      .addHelpText(
        'after',
        `\n${exitStatuses({ 0: 'the report was written', 1: 'an unexpected error occurred', 130: null })}`,
      )
      .action(report),
  );
}
