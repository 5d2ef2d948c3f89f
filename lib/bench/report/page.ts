/**
 * The page frame that all reports of `ringlet bench --out` share. A report is a self-contained HTML
 * file that needs no server or script, so it can be mailed or printed. It does not reveal the
 * machine's paths or host name.
 *
 * Invariant: every string is escaped, so names from the user remain text.
 */
import { cpus } from 'node:os';
import { packageVersion } from '../../../workers/system/version.ts';
import { Markup, markup } from '../../charts/markup.ts';
import type { ClusterConfig } from '../../index.ts';
import { plural } from '../../terminal/output.ts';
import { zonesText } from '../../terminal/zones.ts';
import type { Cell } from '../comparison/tables.ts';
import { type BenchPlan, describeRecords, describeWorkload } from '../plan.ts';
import { reportStyle } from './style.ts';

/** A row of the report's "Setup" section. */
export type Condition = readonly [name: string, text: string];

export interface Page {
  readonly plan: BenchPlan;
  readonly config: ClusterConfig;
  /** The main result, as one short phrase. */
  readonly headline: string;
  /** Warnings that appear below the headline, such as a note that the run was interrupted. */
  readonly problems?: readonly string[];
  /** The charts and tables, in order. */
  readonly sections: readonly Markup[];
  /** The conditions that are specific to the mode. The page adds those that all modes share. */
  readonly conditions: readonly Condition[];
  /** True if `conditions` describes the compared stores, so that the page omits the cluster. */
  readonly omitsCluster?: boolean;
  /** The shell-quoted words of the command that repeats the benchmark. */
  readonly command: readonly string[];
}

/** The tag that identifies a file as a benchmark report, which a later run may overwrite. */
export const REPORT_MARK = '<meta name="generator" content="ringlet bench">';

/** Returns the HTML document of a report. */
export function drawPage(page: Page): string {
  const title = `Ringlet benchmark: ${page.plan.name}`;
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
<h1>${page.headline}</h1>
${(page.problems ?? []).map((problem) => markup`<p class="problem">${problem}</p>\n`)}</header>
<main>
${page.sections.map((section) => markup`${section}\n`)}<section>
<h2>Setup</h2>
<dl>
${conditionsOf(page).map(([name, text]) => markup`<div><dt>${name}</dt><dd>${text}</dd></div>\n`)}</dl>
</section>
<section>
<h2>Command to reproduce</h2>
<pre><code>${page.command.map((word) => markup`<span>${word}</span> `)}</code></pre>
</section>
</main>
</body>
</html>
`.text;
}

/** A table whose first row and first column are headers. */
export type ReportTable = readonly (readonly (Cell | string)[])[];

/** Draws a full-width section of tables, which appear side by side if they fit. */
export function drawTables(title: string, tables: readonly ReportTable[]): Markup {
  return markup`<section class="wide">
<h2>${title}</h2>
<div class="tables">
${tables.map(drawTable)}</div>
</section>`;
}

function drawTable([head, ...rows]: ReportTable): Markup {
  return markup`<div class="table"><table>
<thead><tr>${head!.map((cell) => markup`<th scope="col">${drawCell(cell)}</th>`)}</tr></thead>
<tbody>
${rows.map(
  ([name, ...cells]) =>
    markup`<tr><th scope="row">${drawCell(name!)}</th>${cells.map((cell) => markup`<td>${drawCell(cell)}</td>`)}</tr>\n`,
)}</tbody>
</table></div>
`;
}

function drawCell(cell: Cell | string): Markup {
  if (typeof cell === 'string') return markup`${cell}`;
  return markup`${cell.text}${cell.remark === '' ? '' : markup` <small>${cell.remark}</small>`}`;
}

function conditionsOf({ plan, config, conditions, omitsCluster }: Page): Condition[] {
  const zones = zonesText(config);
  const cluster: Condition[] = [
    ['Cluster', `${plural(config.nodes.length, 'node')} on ${plural(config.threads, 'thread')}`],
    ...(zones === null ? [] : [['Zones', zones] as const]),
    ['Durability', config.durability],
  ];
  const cores = cpus();
  return [
    ['Workload', describeWorkload(plan)],
    ['Records', describeRecords(plan)],
    ...conditions,
    ...(omitsCluster === true ? [] : cluster),
    ['Machine', `${plural(cores.length, 'core')}, ${cores[0]?.model.trim() ?? 'unknown'}`],
    ['Software', `Ringlet ${packageVersion}, Node.js ${process.version}`],
    ['Date', new Date().toISOString().slice(0, 10)],
  ];
}
