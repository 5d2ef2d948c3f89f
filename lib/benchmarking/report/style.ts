/**
 * The style sheet of the benchmark report, for screen and print. It uses the colors and fonts of
 * the web UI (`lib/local-cluster/web-ui/browser/style.css`).
 */
import { lineChartStyle } from '../charts/line-chart.ts';

export const reportStyle = `
:root {
  color-scheme: light dark;
  --paper: #f7f7f5;
  --card: #fff;
  --ink: #1d2026;
  --quiet: #5d6470;
  --line: #d9dbdf;
  --accent: #0b5cad;
  --alarm: #b34700;
  --good: #17703c;
  font: 15px/1.4 system-ui, sans-serif;
  background: var(--paper);
  color: var(--ink);
}
@media screen and (prefers-color-scheme: dark) {
  :root {
    --paper: #15171b;
    --card: #1e2126;
    --ink: #e8e9ec;
    --quiet: #a2a8b3;
    --line: #373c45;
    --accent: #7cb8f5;
    --alarm: #ff9a52;
    --good: #6fd394;
  }
}
* { box-sizing: border-box }
body { margin: 0 auto; max-width: 76rem; padding: 0.75rem 1rem 2rem }
h1, h2, p, figure, dl, dd, pre { margin: 0 }
h1 { font-size: 1.5rem; line-height: 1.25; text-wrap: balance; overflow-wrap: anywhere }
h2 { font-size: 0.95rem }
header { margin-bottom: 1rem }
header p { color: var(--quiet) }
main { display: grid; gap: 1rem }
main > *, section > * { min-width: 0 }
figure, .table, dl, pre {
  padding: 0.75rem;
  background: var(--card);
  border: 1px solid var(--line);
  border-radius: 0.4rem;
}
section { display: grid; gap: 0.5rem; align-content: start }
figcaption p { display: flex; flex-wrap: wrap; gap: 0 1rem; color: var(--quiet) }
figcaption span { display: inline-flex; align-items: center; gap: 0.25rem; overflow-wrap: anywhere }
.problem, .fail { color: var(--alarm) }
.pass { color: var(--good) }
.answer { gap: 0.75rem }
figure { overflow: hidden }
.divider { margin-top: 1.5rem; padding-top: 1rem; border-top: 1px solid var(--line); font-size: 1.2rem }

.chart { display: block; margin-top: 0.25rem; overflow: visible; font-variant-numeric: tabular-nums }
.chart text { fill: var(--ink); paint-order: stroke; stroke: var(--card); stroke-width: 4px; stroke-linejoin: round }
.chart .strong { font-weight: 600 }
.chart .weak { fill: var(--quiet) }
.chart .scale { fill: var(--quiet); font-size: 0.8rem }
.tick { stroke: var(--line) }
.bar, .mark path { fill: var(--accent) }
.bar.fail { fill: var(--alarm) }
.limit { stroke: var(--ink); stroke-width: 2.5 }
.range { stroke: var(--ink); stroke-width: 1.5 }
.link { stroke: var(--accent); stroke-width: 2 }
.mark { overflow: visible }
${lineChartStyle}
.figures:empty { display: none }
.figures > .wide { grid-column: auto }
.tables, .figures { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 23rem), 1fr)); gap: 1rem; align-items: start }
.table { overflow-x: auto }
table { width: 100%; border-collapse: collapse; font-variant-numeric: tabular-nums }
th, td { padding: 0.3rem 0 0.3rem 0.6rem; text-align: end; vertical-align: baseline }
th:first-child { padding-left: 0; text-align: start }
thead th { color: var(--quiet); font-weight: 600 }
tbody th { font-weight: 400; white-space: nowrap }
tbody tr { border-top: 1px solid var(--line) }
small { display: block; color: var(--quiet); font-size: 0.75rem }
th small { white-space: normal }
dl { display: grid; gap: 0.25rem }
dl div { display: grid; grid-template-columns: 7.5rem 1fr }
dt { color: var(--quiet) }
dd, code { overflow-wrap: anywhere }
code { font: 0.85rem/1.5 ui-monospace, monospace; white-space: pre-wrap }
code span { display: inline-block }

@media (min-width: 60rem) {
  main { grid-template-columns: 1fr 1fr }
  .wide { grid-column: 1 / -1 }
}
@media (max-width: 40rem) {
  h1 { font-size: 1.2rem }
  table, .chart { font-size: 0.85rem }
  tbody th { white-space: normal }
  /* A side and its result share a line above the figures, so that the table needs no scrolling. */
  .answer tr { display: flex; flex-wrap: wrap }
  .answer tr > * { flex: 1 0 2.5rem; padding: 0.15rem 0 0.15rem 0.3rem }
  .answer tr > :first-child { order: -2; flex-basis: 65%; overflow-wrap: anywhere }
  .answer tr > :last-child { order: -1; flex-basis: 35% }
}
@media print {
  :root { --paper: #fff; font-size: 11px }
  body { max-width: none; padding: 0 }
  figure, .table, dl, pre { break-inside: avoid }
  .chart *, .mark path { print-color-adjust: exact }
}
`;
