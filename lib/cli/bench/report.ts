/**
 * The report of `ringlet bench --out`: one HTML file that needs nothing else, neither a server nor a script, so that it can
 * be mailed and printed. It names no folder, file or host of the machine.
 */
import { cpus } from 'node:os';
import { readVersion } from '../../../workers/system/version.ts';
import type { ClusterConfig } from '../../index.ts';
import { formatMs, plural } from '../../terminal/output.ts';
import { drawMark, Markup, markup, shapes } from '../charts/markup.ts';
import { createScale, drawTicks, type Scale } from '../charts/scale.ts';
import {
  type Difference,
  describeDifference,
  type Measure,
  type OperationFigures,
  percentileNames,
  percentiles,
  type SettingFigures,
  type Spread,
} from './figures.ts';
import { type BenchPlan, describeClients, describeRecords, describeWorkload } from './plan.ts';
import { reportStyle } from './report-style.ts';
import {
  type Cell,
  formats,
  kindsOf,
  labelOf,
  notesOf,
  percentilesIn,
  tablesOf,
} from './tables.ts';

export interface Report {
  readonly plan: BenchPlan;
  readonly config: ClusterConfig;
  readonly measure: Measure;
  readonly settings: readonly SettingFigures[];
  /** How the time was divided, in words. */
  readonly rounds: string;
}

/** Marks a file as a report, which the next one may replace. */
export const REPORT_MARK = '<meta name="generator" content="ringlet bench">';

export function drawReport(report: Report): string {
  const { plan, settings, measure } = report;
  const title = `Ringlet benchmark: ${plan.name}`;
  return markup`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
${new Markup(REPORT_MARK)}
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<style>${new Markup(reportStyle)}</style>
</head>
<body>
<header>
<p>${title}</p>
<h1>${answer(report)}</h1>
</header>
<main>
${drawMeasure(report)}
${drawAllLatencies(settings)}
<section class="wide">
<h2>Results</h2>
<div class="tables">
${tablesOf(settings, measure).map(drawTable)}</div>
</section>
<section>
<h2>Setup</h2>
<dl>
${conditionsOf(report).map(([name, text]) => markup`<div><dt>${name}</dt><dd>${text}</dd></div>\n`)}</dl>
</section>
<section>
<h2>Command to reproduce</h2>
<pre><code>${commandOf(report).map((word) => markup`<span>${word}</span> `)}</code></pre>
</section>
</main>
</body>
</html>
`.text;
}

/** The greatest clear difference, or the only figure, as one sentence. */
function answer({ settings, measure }: Report): string {
  const [first, ...others] = settings;
  if (others.length === 0) {
    return `Throughput: ${formats.opsPerSecond(first!.opsPerSecond.median)} ops/s`;
  }
  const all = others.map((setting) => ({ setting, ...setting, what: 'overall', measure }));
  const byKind = others.flatMap((setting) =>
    Object.entries(setting.byOperation).map(([kind, { difference }]) => {
      return { setting, difference, what: `for ${pluralOf(kind)}`, measure: 'p50' as const };
    }),
  );
  // A difference of all operations says more than one of some.
  const [most] = [all, byKind].flatMap((some) =>
    some
      .filter(({ difference }) => difference?.isClear)
      .toSorted((a, b) => sizeOf(b.difference!) - sizeOf(a.difference!))
      .slice(0, 1),
  );
  if (most === undefined) return 'No clear difference between the settings';
  const text = describeDifference(most.difference, most.measure);
  const scope = most.measure === 'p50' ? ` latency ${most.what}` : '';
  return `${labelOf(most.setting)} has ${text}${scope} than ${labelOf(first!)}`;
}

function sizeOf({ ratio }: Difference): number {
  return Math.abs(Math.log(ratio));
}

function pluralOf(kind: string): string {
  return `${kind.toLowerCase()}s`;
}

/** The texts above a setting in a chart. */
function textsOf(setting: SettingFigures, difference: Difference | null, measure: Measure) {
  const note = describeDifference(difference, measure);
  return { label: labelOf(setting), note, isNoteStrong: difference?.isClear === true };
}

function drawMeasure({ settings, measure }: Report): Markup {
  const title = measure === 'p50' ? 'Median (p50) latency (ms)' : 'Throughput (ops/s)';
  const rows = settings.flatMap((setting) => {
    const spread = setting[measure];
    const texts = textsOf(setting, setting.difference, measure);
    return spread === null ? [] : [{ ...texts, spread }];
  });
  const hasRange = rows.some(({ spread: { q1, q3 } }) => q1 < q3);
  const legend = markup`<p><span><svg width="24" height="10" aria-hidden="true">${drawRange('1', '23', 5)}</svg>interquartile range of the rounds</span></p>`;
  return markup`<figure>
<figcaption><h2>${title}</h2>${hasRange ? legend : ''}</figcaption>
${drawBars(title, rows, formats[measure])}
${notesOf(settings).map((note) => markup`<p class="problem">${note}</p>\n`)}</figure>`;
}

/** A chart for each kind of operation, all with the same scale. */
function drawAllLatencies(settings: readonly SettingFigures[]): Markup[] {
  const kinds = kindsOf(settings);
  const names = percentilesIn(settings, kinds);
  const all = settings
    .flatMap(({ byOperation }) => Object.values(byOperation))
    .flatMap((figures) => names.flatMap((name) => figures[name]?.median ?? []));
  if (all.length === 0) return [];
  const legend = names.map(
    (name) =>
      markup`<span><svg class="mark" width="14" height="14" viewBox="-7 -7 14 14" aria-hidden="true"><path d="${percentileMarks[name].outline}"/></svg>${percentiles[name].label}</span>\n`,
  );
  return kinds.map((kind) => {
    const title = `Latency of ${pluralOf(kind)} (ms)`;
    const rows = settings.flatMap((setting) => {
      const figures = setting.byOperation[kind];
      if (figures === undefined) return [];
      return [{ ...textsOf(setting, figures.difference, 'p50'), figures }];
    });
    return markup`<figure>
<figcaption><h2>${title}</h2><p>${legend}<span>logarithmic scale</span></p></figcaption>
${drawLatencies(title, rows, all, formatMs)}
</figure>
`;
  });
}

function drawTable([head, ...rows]: readonly (readonly Cell[])[]): Markup {
  const draw = ({ text, remark }: Cell) =>
    markup`${text}${remark === '' ? '' : markup` <small>${remark}</small>`}`;
  return markup`<div class="table"><table>
<thead><tr>${head!.map((cell) => markup`<th scope="col">${draw(cell)}</th>`)}</tr></thead>
<tbody>
${rows.map(
  ([name, ...cells]) =>
    markup`<tr><th scope="row">${draw(name!)}</th>${cells.map((cell) => markup`<td>${draw(cell)}</td>`)}</tr>\n`,
)}</tbody>
</table></div>
`;
}

function conditionsOf({ plan, config, settings, rounds }: Report): [name: string, text: string][] {
  const cores = cpus();
  const counts = settings.map(({ operations }) => operations);
  const [min, max] = [Math.min(...counts), Math.max(...counts)].map(formats.opsPerSecond);
  return [
    ['Workload', describeWorkload(plan)],
    ['Records', describeRecords(plan)],
    ['Operations', `${min === max ? min : `${min} to ${max}`}${rounds}`],
    ['Clients', describeClients(plan)],
    ['Cluster', `${plural(config.nodes.length, 'node')} on ${plural(config.threads, 'thread')}`],
    ['Durability', config.durability],
    ['Machine', `${plural(cores.length, 'core')}, ${cores[0]?.model.trim() ?? 'unknown'}`],
    ['Software', `Ringlet ${readVersion()}, Node.js ${process.version}`],
    ['Date', new Date().toISOString().slice(0, 10)],
  ];
}

/** The command that measures the same again, on any machine: its words, quoted for a shell. */
export function commandOf({
  plan,
  config,
  settings,
}: Omit<Report, 'measure' | 'rounds'>): string[] {
  const texts = settings.map(({ replication: { n, r, w } }) => `${n},${r},${w}`);
  const options = {
    [texts.length > 1 ? '--compare' : '--replication']: texts.join(' '),
    '--nodes': config.nodes.length,
    '--threads': config.threads,
    '--durability': config.durability,
    '--clients': plan.clients,
    ...(plan.targetPerSecond !== null && { '--target': plan.targetPerSecond }),
    '--seed': config.seed,
  };
  return [
    ...['npx', 'ringlet', 'bench'],
    ...plan.workloadOptions,
    ...Object.entries(options).flat(),
    ...(plan.isVersioned ? ['--versioned'] : []),
    ...['--out', 'report.html'],
  ].map((word) => quoteWord(String(word)));
}

/** Quotes a word for a shell, if it needs that. Double quotes do for spaces everywhere. */
function quoteWord(word: string): string {
  if (/^[\w./:=,@%+-]+$/.test(word)) return word;
  return /^[\w./:=,@%+ -]+$/.test(word) ? `"${word}"` : `'${word.replaceAll("'", "'\\''")}'`;
}

// The charts of the report, as SVG that is as wide as its page allows. Places are shares of the width, and letters keep
// their size, so that a chart can be read on a telephone too.
//
// Bars begin at 0. Latencies differ by powers of ten, so their scale is logarithmic; a bar's length would mean nothing there.

/** A row of a chart, with a line of text above what is drawn. */
interface Row {
  readonly label: string;
  /** Stands beside the label. */
  readonly note: string;
  readonly isNoteStrong: boolean;
}

interface BarRow extends Row {
  readonly spread: Spread;
}

interface LatencyRow extends Row {
  readonly figures: OperationFigures;
}

type Format = (value: number) => string;

/** The scales leave room for the numbers beside the bars and the marks. */
const BARS = { start: 0, end: 78, unit: '%', stepCount: 5 } as const;
const LATENCIES = { start: 14, end: 86, unit: '%', stepCount: 5 } as const;

// Heights are in pixels.
const AXIS_HEIGHT = 24;
const BAR_ROW_HEIGHT = 60;
const LATENCY_ROW_HEIGHT = 62;

function drawBars(title: string, rows: readonly BarRow[], format: Format): Markup {
  const scale = createScale('linear', [0, ...rows.map(({ spread }) => spread.q3)], BARS);
  const { at } = scale;
  const bars = rows.map((row, index) => {
    const { median, q1, q3 } = row.spread;
    const top = index * BAR_ROW_HEIGHT;
    return markup`${drawLabel(row, top)}
<rect class="bar" width="${at(median)}" y="${top + 23}" height="18"/>
<text class="number" x="${at(median)}" dx="6" y="${top + 37}">${format(median)}</text>
${q1 === q3 ? '' : drawRange(at(q1), at(q3), top + 46)}`;
  });
  return drawChart(title, rows.length * BAR_ROW_HEIGHT, scale, bars);
}

/** The line has its own place below the bar, whose end would otherwise be hard to see. */
function drawRange(start: string, end: string, y: number): Markup {
  return markup`<line class="range" x1="${start}" x2="${end}" y1="${y}" y2="${y}"/>
${[start, end].map((x) => markup`<line class="range" x1="${x}" x2="${x}" y1="${y - 3}" y2="${y + 3}"/>\n`)}`;
}

/** The marks of the percentiles: a circle, a square and a triangle, and where their numbers stand. */
const percentileMarks = {
  p50: { outline: shapes.circle(5), anchor: 'end', dx: -10, dy: 5 },
  p99: { outline: shapes.square(4.5), anchor: 'middle', dx: 0, dy: -10 },
  p999: { outline: shapes.triangle(5), anchor: 'start', dx: 10, dy: 5 },
} as const;

/** @param latencies Those of all charts to be compared, which so have the same scale. */
function drawLatencies(
  title: string,
  rows: readonly LatencyRow[],
  latencies: readonly number[],
  format: Format,
): Markup {
  const scale = createScale('logarithmic', latencies, LATENCIES);
  const { at } = scale;
  const lines = rows.map((row, index) => {
    const top = index * LATENCY_ROW_HEIGHT;
    const middle = top + 44;
    const marks = percentileNames.flatMap((name) => {
      const ms = row.figures[name]?.median;
      return ms === undefined ? [] : [{ ...percentileMarks[name], ms }];
    });
    const ends = [marks[0], marks.at(-1)].map((mark) => (mark === undefined ? '0' : at(mark.ms)));
    return markup`${drawLabel(row, top)}
<line class="link" x1="${ends[0]!}" x2="${ends[1]!}" y1="${middle}" y2="${middle}"/>
${marks.map(({ outline, anchor, dx, dy, ms }) => {
  const label = markup`<text class="number" text-anchor="${anchor}" x="${dx}" y="${dy}">${format(ms)}</text>`;
  return drawMark(outline, at(ms), middle, '', label);
})}`;
  });
  return drawChart(title, rows.length * LATENCY_ROW_HEIGHT, scale, lines);
}

function drawChart(title: string, height: number, scale: Scale, rows: readonly Markup[]): Markup {
  return markup`<svg class="chart" role="img" aria-label="${title}" width="100%" height="${height + AXIS_HEIGHT}">
${drawTicks(scale, 0, height)}${rows}</svg>`;
}

function drawLabel({ label, note, isNoteStrong }: Row, top: number): Markup {
  return markup`<text y="${top + 16}">${label}<tspan class="${isNoteStrong ? 'strong' : 'weak'}" dx="10">${note}</tspan></text>`;
}
