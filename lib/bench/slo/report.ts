/** Draws the tables of an SLO search, and a chart of latency against throughput. */

import type { Point } from '../../charts/line-chart.ts';
import type { Markup } from '../../charts/markup.ts';
import { formatCount } from '../../terminal/output.ts';
import { drawLineChart } from '../report/line-chart.ts';
import { drawTables, type TableSection } from '../report/page.ts';
import { describeSlo, latencyNameOf, latencyNamesOf } from './objective.ts';
import { type Outcome, stepHead, stepRow } from './outcome.ts';
import type { Step } from './step.ts';

export function drawSearches(all: readonly Outcome[], overview: readonly TableSection[]): Markup[] {
  const outcomes = all.filter(({ steps }) => steps.length > 0);
  if (outcomes.length === 0) return [];
  const isComparison = all.length > 1;
  return [
    ...(outcomes[0]!.targetPerSecond === null ? [drawCurves(outcomes, isComparison)] : []),
    ...overview.map(({ title, tables, notes }) => drawTables(title, tables, notes)),
    ...outcomes.map(({ label, objectives, steps }) =>
      drawTables(isComparison ? `Steps: ${label}` : 'Steps', [
        [stepHead(objectives), ...steps.map(stepRow)],
      ]),
    ),
  ];
}

/** Draws a curve for each percentile. A comparison has only the SLO's percentiles, for each side. */
function drawCurves(outcomes: readonly Outcome[], isComparison: boolean): Markup {
  const { objectives } = outcomes[0]!;
  const names = isComparison ? objectives.map(latencyNameOf) : latencyNamesOf(objectives);
  const pointOf = (step: Step, name: string): Point => [
    step.targetPerSecond,
    step.latenciesMs[name]!,
  ];
  const curves = outcomes.flatMap(({ label, steps }) =>
    names.map((name) => ({
      name: isComparison ? `${label} ${name}` : name,
      points: steps.map((step) => pointOf(step, name)).sort((a, b) => a[0] - b[0]),
      hasMarks: true,
    })),
  );
  // A step can fail below the latency limit, because of errors or because it fell behind its rate.
  // The gaps keep these points from being joined by a line.
  const failed = outcomes
    .flatMap(({ steps }) => steps.filter(({ passed }) => !passed))
    .flatMap((step) => [pointOf(step, names.at(-1)!), null]);
  return drawLineChart({
    title: 'Latency against throughput',
    x: { label: 'Offered throughput (ops/s)', scale: 'linear' },
    y: { label: 'Latency (ms)', scale: 'logarithmic' },
    lines:
      failed.length === 0
        ? curves
        : [...curves, { name: 'failed step', points: failed, hasMarks: true, color: 'gray' }],
    markers: outcomes.flatMap(({ label, rate }) =>
      rate === null
        ? []
        : [{ x: rate, label: `${isComparison ? label : 'Result'}: ${formatCount(rate)} ops/s` }],
    ),
    thresholds: objectives.map((objective) => ({
      y: objective.limitMs,
      label: `SLO: ${describeSlo([objective])}`,
    })),
  });
}
