/**
 * Renders the report of `ringlet bench --out`. The report is a self-contained HTML file that needs
 * no server or script, so it can be mailed or printed. It does not reveal the machine's paths or
 * host name.
 */
import { cpus } from 'node:os';
import { readVersion } from '../../../workers/system/version.ts';
import type { ClusterConfig } from '../../index.ts';
import { formatMs, plural } from '../../terminal/output.ts';
import { Markup, markup } from '../charts/markup.ts';
import {
  type Difference,
  describeDifference,
  type Measure,
  percentiles,
  type SettingFigures,
} from './figures.ts';
import { type BenchPlan, describeClients, describeRecords, describeWorkload } from './plan.ts';
import { drawBars, drawLatencies, drawRange, percentileMarks } from './report-charts.ts';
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
  /** A phrase that describes the rounds of a comparison. It is empty for a single run. */
  readonly rounds: string;
}

/** The tag that identifies a file as a benchmark report, which a later run may overwrite. */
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
<h1>${headline(report)}</h1>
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

/**
 * Returns the report's headline: the largest significant difference, or the throughput if there is
 * only one setting.
 */
function headline({ settings, measure }: Report): string {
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
  // A difference over all operations takes precedence over a difference in one operation type.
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

/**
 * Returns the text that a chart shows above the row of one N, R and W setting: its label, and a
 * note on its difference from the first setting.
 */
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

/** Draws one latency chart for each operation type. All charts use the same scale. */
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

/** Returns the shell-quoted words of a command that repeats the benchmark on any machine. */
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

/**
 * Quotes a word for a shell if necessary. Spaces get double quotes, which work on every platform.
 */
function quoteWord(word: string): string {
  if (/^[\w./:=,@%+-]+$/.test(word)) return word;
  return /^[\w./:=,@%+ -]+$/.test(word) ? `"${word}"` : `'${word.replaceAll("'", "'\\''")}'`;
}
