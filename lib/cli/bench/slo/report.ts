/** Renders the HTML report of an SLO search, which plots latency against throughput. */
import type { ClusterConfig } from '../../../index.ts';
import { formatCount } from '../../../terminal/output.ts';
import type { Markup } from '../../charts/markup.ts';
import type { BenchPlan } from '../plan.ts';
import { drawLineChart } from '../report-line-chart.ts';
import { type Condition, drawPage, drawTables } from '../report-page.ts';
import { describeSlo } from './objective.ts';
import { headlineOf, type Outcome, stepHead, stepRow } from './outcome.ts';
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
  const sorted = steps.toSorted((a, b) => a.opsPerSecond - b.opsPerSecond);
  return drawLineChart({
    title: 'Latency against throughput',
    x: { label: 'Achieved throughput (ops/s)', scale: 'linear' },
    y: { label: 'Latency (ms)', scale: 'logarithmic' },
    lines: percentilesOf(objectives).map((percentile) => ({
      name: `p${percentile}`,
      points: sorted.map((step) => [step.opsPerSecond, step.latenciesMs[`p${percentile}`]!]),
      hasMarks: true,
    })),
    markers: rate === null ? [] : [{ x: rate, label: `Result: ${formatCount(rate)} ops/s` }],
    thresholds: objectives.map((objective) => ({
      y: objective.limitMs,
      label: `SLO: ${describeSlo([objective])}`,
    })),
  });
}
