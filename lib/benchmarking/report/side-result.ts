/** The table of a benchmark's answer, which has the main figures and the result of each side. */
import { formatCount, formatMs } from '../../terminal/output.ts';
import { formatShare, UNKNOWN } from '../plan/descriptions.ts';
import type { BenchPlan } from '../plan/plan.ts';
import type { SideRun } from '../run/measurement.ts';
import { formatStaleShare } from './observations.ts';
import type { Cell, ReportTable } from './page.ts';
import type { SideResult } from './results.ts';

/** Returns the usual columns of a side. A latency is `undefined` or 0 if it was not measured. */
export function columnsOf(
  run: SideRun,
  latenciesMs: Readonly<Record<string, number | undefined>>,
): SideResult['figures'] {
  const latencies = Object.entries(latenciesMs).map(([name, ms]) => [
    `${name} ms`,
    ms ? formatMs(ms) : UNKNOWN,
  ]);
  return {
    'ops/s': formatCount(run.opsPerSecond),
    ...Object.fromEntries(latencies),
    errors: formatCount(run.errors),
    stale: formatStaleShare(run),
  };
}

/** Returns the warnings for a run without an SLO. Errors within `--max-errors` need none. */
export function warningsOf(plan: BenchPlan, run: SideRun): string[] {
  const hasErrors = run.errors > 0 && plan.errorShareMax === null;
  return [
    ...(hasErrors ? [`${formatShare(run.errors / run.operations)} errors`] : []),
    ...(run.late > 0 && plan.errorShareMax === null
      ? [`${formatShare(run.late / run.operations)} late`]
      : []),
    ...(run.fellBehind ? ['fell behind'] : []),
  ];
}

export function resultTableOf(sides: readonly SideResult[]): ReportTable {
  const columns = Object.keys(sides[0]!.figures);
  return [
    ['side', ...columns, 'result'],
    ...sides.map((side) => [
      side.label,
      ...columns.map((name) => side.figures[name] ?? UNKNOWN),
      resultOf(side),
    ]),
  ];
}

function resultOf({ misses = [], failures, warnings }: SideResult): Cell {
  const reasons = [...misses, ...failures];
  const result = reasons.length > 0 ? 'fail' : warnings.length > 0 ? 'warning' : 'pass';
  return { text: result, result, remark: (result === 'fail' ? reasons : warnings).join(', ') };
}
