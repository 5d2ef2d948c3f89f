/**
 * The page frame that all reports of `ringlet bench --out` share. A report is a self-contained HTML
 * file that needs no server or script, so it can be mailed or printed. It does not reveal the
 * machine's paths or host name.
 *
 * Invariant: every string is escaped, so names from the user remain text.
 */
import { cpus } from 'node:os';
import { packageVersion } from '../../../workers/system/version.ts';
import { plural } from '../../terminal/output.ts';
import { Markup, markup } from '../charts/markup.ts';
import { realDate } from '../workloads/current-simulation.ts';
import { reportStyle } from './style.ts';

/** A row of the report's "Setup" section. */
export type Condition = readonly [name: string, text: string];

export interface Page {
  /** The name of the workload. */
  readonly name: string;
  /** The main result, as one sentence. */
  readonly headline: string;
  /** Warnings that appear below the answer, such as a note that the run was interrupted. */
  readonly problems?: readonly string[];
  /** The chart and the table that support the headline. */
  readonly answer: readonly Markup[];
  /** The other charts and tables, in order. */
  readonly details: readonly Markup[];
  /** The settings of the benchmark. The page adds the machine, the versions and the date. */
  readonly conditions: readonly Condition[];
  /** The shell-quoted words of the command that repeats the benchmark. */
  readonly command: readonly string[];
}

/** The tag that identifies a file as a benchmark report, which a later run may overwrite. */
export const REPORT_MARK = '<meta name="generator" content="ringlet bench">';

/** Returns the HTML document of a report. */
export function drawPage(page: Page): string {
  const title = `Ringlet benchmark: ${page.name}`;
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
</header>
<main>
<section class="wide answer">
${page.answer}
${(page.problems ?? []).map((problem) => markup`<p class="problem">${problem}</p>\n`)}</section>
<h2 class="wide divider">Details</h2>
${page.details.map((section) => markup`${section}\n`)}<section>
${drawTerms('Setup', [...page.conditions, ...machineConditions()])}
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

/** Draws a title and a list of names with their texts. */
export function drawTerms(title: string, terms: readonly Condition[]): Markup {
  return markup`<h2>${title}</h2>
<dl>
${terms.map(([name, text]) => markup`<div><dt>${name}</dt><dd>${text}</dd></div>\n`)}</dl>`;
}

export interface Cell {
  readonly text: string;
  /** A note on the cell's text: the interquartile range, or the difference from the baseline. */
  readonly remark: string;
  /** The result that the cell states, which determines its color. */
  readonly result?: 'pass' | 'warning' | 'fail';
}

/** A table whose first row and first column are headers. */
export type ReportTable = readonly (readonly (Cell | string)[])[];

/** Tables with their explanations, which appear both in the terminal and in the HTML report. */
export interface TableSection {
  readonly title: string;
  readonly tables: readonly ReportTable[];
  readonly notes?: readonly string[];
}

/** Draws a full-width section of tables, which appear side by side if they fit. */
export function drawTables(
  title: string,
  tables: readonly ReportTable[],
  notes: readonly string[] = [],
): Markup {
  return markup`<section class="wide">
<h2>${title}</h2>
<div class="tables">
${tables.map(drawTable)}</div>
${notes.map((note) => markup`<p>${note}</p>\n`)}</section>`;
}

export function drawTable([head, ...rows]: ReportTable): Markup {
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
  const text = cell.result ? markup`<b class="${cell.result}">${cell.text}</b>` : cell.text;
  return markup`${text}${cell.remark === '' ? '' : markup` <small>${cell.remark}</small>`}`;
}

function machineConditions(): Condition[] {
  const cores = cpus();
  return [
    ['Machine', `${plural(cores.length, 'core')}, ${cores[0]?.model.trim() ?? 'unknown'}`],
    ['Software', `Ringlet ${packageVersion}, Node.js ${process.version}`],
    ['Date', realDate().toISOString().slice(0, 10)],
  ];
}
