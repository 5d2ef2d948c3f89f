/** Formats the results of the cost benchmark as the tables of `docs/benchmark.md`. */
import { formatCount } from '../../lib/terminal/output.ts';
import { formatFigure } from '../harness/measurement.ts';
import { markdownTable } from '../harness/page.ts';
import { type CaseName, caseNames, cases } from './cases.ts';
import type { CostSummary } from './parts.ts';

/** Returns the table of the cases whose CPU time was measured relative to SQLite. */
export function cpuTable(cost: CostSummary['cost']): string[] {
  const head = [
    'Operation',
    'SQLite',
    'Floor',
    'Ringlet, cold',
    'Ringlet, warm',
    'Goal',
    'Trials',
    'Case',
  ];
  const rows = measuredCases(cost)
    .filter(([name]) => cases[name].baselineSize === undefined)
    .map(([name, { sqliteMicros, floor, cold, warm, trials }]) => [
      cases[name].title,
      `${formatFigure(sqliteMicros)} µs`,
      ...[floor, cold, warm, cases[name].goal].map(formatRatio),
      String(trials),
      `\`${name}\``,
    ]);
  return markdownTable(head, rows);
}

/** Returns the table of the latency cases that were measured. */
export function latencyTable(latency: CostSummary['latency']): string[] {
  const head = ['Operation', 'Rate', 'p50', 'p99', 'p99.9', 'Trials', 'Case'];
  const rows = measuredCases(latency).map(([name, { perSecond, p50Ms, p99Ms, p999Ms, trials }]) => [
    cases[name].title,
    `${formatCount(perSecond)} ops/s`,
    ...[p50Ms, p99Ms, p999Ms].map((ms) => `${formatFigure(ms)} ms`),
    String(trials),
    `\`${name}\``,
  ]);
  return markdownTable(head, rows);
}

function measuredCases<Figures>(
  results: Partial<Record<CaseName, Figures>>,
): [CaseName, Figures][] {
  return caseNames.flatMap((name) => (results[name] === undefined ? [] : [[name, results[name]]]));
}

/** A ratio that does not exist, which is `null` in JSON, becomes an empty cell. */
function formatRatio(ratio: number | undefined): string {
  return Number.isFinite(ratio) ? `${formatFigure(ratio!)}×` : '';
}
