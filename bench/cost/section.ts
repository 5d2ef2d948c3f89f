/** Formats the results of the cost benchmark as a table of `docs/results.md`. */
import { formatFigure } from '../harness/measurement.ts';
import { markdownTable } from '../harness/page.ts';
import { caseNames, cases } from './cases.ts';
import type { CostSummary } from './summary.ts';

/** Returns the table of the cases whose CPU time was measured relative to SQLite. */
export function cpuTable(cost: CostSummary['cost']): string[] {
  const rows = caseNames
    .filter((name) => name in cost && cases[name].baselineSize === undefined)
    .map((name) => {
      const { sqliteMicros, cold, warm, trials } = cost[name]!;
      const ratios = [cold, warm].map((ratio) => `${formatFigure(ratio)}×`);
      return [
        cases[name].title,
        `${formatFigure(sqliteMicros)} µs`,
        ...ratios,
        String(trials),
        `\`${name}\``,
      ];
    });
  return markdownTable(
    ['Operation', 'SQLite', 'Ringlet, cold', 'Ringlet, warm', 'Runs', 'Case'],
    rows,
  );
}
