/** Renders the HTML report of an SLO search, which plots latency against throughput. */

import type { Point } from '../../charts/line-chart.ts';
import type { Markup } from '../../charts/markup.ts';
import type { ClusterConfig } from '../../index.ts';
import { formatCount } from '../../terminal/output.ts';
import type { BenchPlan } from '../plan.ts';
import { drawLineChart } from '../report/line-chart.ts';
import { type Condition, drawPage, drawTables } from '../report/page.ts';
import { describeSlo } from './objective.ts';
import { headlineOf, type Outcome, stepHead, stepRow } from './outcome.ts';
import type { Step } from './step.ts';
import { percentilesOf } from './step-recorder.ts';

export interface SloReport {
  readonly plan: BenchPlan;
  readonly config: ClusterConfig;
  readonly outcome: Outcome;
  readonly notes: readonly string[];
  readonly conditions: readonly Condition[];
  readonly command: readonly string[];
}

export function drawSloReport({ outcome, notes, ...page }: SloReport): string {
  const { objectives, steps } = outcome;
  const table = [stepHead(objectives), ...steps.map(stepRow)];
  return drawPage({
    ...page,
    headline: headlineOf(outcome),
    problems: notes,
    sections: steps.length === 0 ? [] : [drawCurve(outcome), drawTables('Steps', [table])],
  });
}

function drawCurve({ objectives, steps, rate }: Outcome): Markup {
  const sorted = steps.toSorted((a, b) => a.targetPerSecond - b.targetPerSecond);
  const names = percentilesOf(objectives).map((percentile) => `p${percentile}`);
  const pointOf = (step: Step, name: string): Point => [
    step.targetPerSecond,
    step.latenciesMs[name]!,
  ];
  const curves = names.map((name) => ({
    name,
    points: sorted.map((step) => pointOf(step, name)),
    hasMarks: true,
  }));
  // A step can fail below the latency limit, because of errors or because it fell behind its rate.
  // The gaps keep these points from being joined by a line.
  const failed = sorted
    .filter(({ passed }) => !passed)
    .flatMap((step) => [pointOf(step, names.at(-1)!), null]);
  return drawLineChart({
    title: 'Latency against throughput',
    x: { label: 'Offered throughput (ops/s)', scale: 'linear' },
    y: { label: 'Latency (ms)', scale: 'logarithmic' },
    lines:
      failed.length === 0
        ? curves
        : [...curves, { name: 'failed step', points: failed, hasMarks: true }],
    markers: rate === null ? [] : [{ x: rate, label: `Result: ${formatCount(rate)} ops/s` }],
    thresholds: objectives.map((objective) => ({
      y: objective.limitMs,
      label: `SLO: ${describeSlo([objective])}`,
    })),
  });
}
