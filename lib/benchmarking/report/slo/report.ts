/** The answer, the chart and the tables of an SLO check or search. */

import { formatCount, formatMs } from '../../../terminal/output.ts';
import type { Point } from '../../charts/line-chart.ts';
import type { Markup } from '../../charts/markup.ts';
import {
  describeSlo,
  latencyNameOf,
  latencyNamesOf,
  type Objective,
} from '../../options/objective.ts';
import { operationLabel, sharesOf, UNKNOWN } from '../../plan/descriptions.ts';
import type { BenchPlan } from '../../plan/plan.ts';
import { summariesOf } from '../../run/measurement.ts';
import { WARM_SECONDS_MIN } from '../../verdicts/notices.ts';
import { operationsNeeded } from '../../verdicts/slo/judge-slo.ts';
import type { Step } from '../../verdicts/slo/step.ts';
import { drawBars } from '../charts.ts';
import { curvesOf, drawCurves } from '../curve.ts';
import { drawLineChart } from '../line-chart.ts';
import { drawTables, type TableSection } from '../page.ts';
import type { ModeReport, SideResult } from '../results.ts';
import { columnsOf } from '../side-result.ts';
import { headlineOf } from './headline.ts';
import { decidingStepOf, missesOf, type Outcome, stepHead, stepRow } from './outcome.ts';

/** An outcome with the step that decided it, or with its last step if it is undecided. */
interface Measured extends Outcome {
  readonly step: Step;
}

function measuredOf(outcomes: readonly Outcome[]): Measured[] {
  return outcomes.flatMap((outcome) => {
    const step = decidingStepOf(outcome) ?? outcome.steps.at(-1);
    return step === undefined ? [] : { ...outcome, step };
  });
}

export function drawOutcomes(
  plan: BenchPlan,
  all: readonly Outcome[],
): Omit<ModeReport, 'conditions'> {
  const outcomes = measuredOf(all);
  const headline = headlineOf(all);
  if (outcomes.length === 0) return { headline, chart: null, sides: [], details: [] };
  const isComparison = all.length > 1;
  const { title, tables, notes } = latencySectionOf(plan, all);
  const steps = outcomes.flatMap(({ label, steps }) =>
    steps.map(stepRow).map((row) => (isComparison ? row.with(0, `${label}: ${row[0]}`) : row)),
  );
  return {
    headline,
    caveats: outcomes.some(isTooShort) ? ['short run'] : [],
    chart:
      plan.targetPerSecond === null ? drawSearches(outcomes, isComparison) : drawChecks(outcomes),
    sides: outcomes.map(resultOf),
    details: [
      drawTables(title, tables, notes),
      drawTables('Steps', [[stepHead(plan.objectives!), ...steps]]),
    ],
  };
}

/** Returns true if a side met the SLO in steps that are too short to prove it. */
function isTooShort({ rate, stepSeconds, step, objectives }: Measured): boolean {
  if (rate === null) return false;
  return stepSeconds < WARM_SECONDS_MIN || step.operations < operationsNeeded(objectives);
}

function resultOf({ label, step, steps, isConfirmed }: Measured): SideResult {
  return {
    label,
    figures: {
      target: formatCount(step.targetPerSecond),
      ...columnsOf({ ...step, label }, step.latenciesMs),
    },
    misses: missesOf(step),
    failures: steps.some(({ timelineFailures }) => timelineFailures?.length)
      ? ['timeline checks']
      : [],
    warnings: isConfirmed ? [] : ['unconfirmed'],
  };
}

/** Returns the latency of each operation in each side's deciding step. */
export function latencySectionOf(plan: BenchPlan, outcomes: readonly Outcome[]): TableSection {
  const title = 'Latency of each operation';
  const rows = [...sharesOf(plan).keys()].flatMap((kind) =>
    measuredOf(outcomes).flatMap(({ label, step }) =>
      summariesOf(step, kind).map(({ p50, p99, operations, errors }) => [
        `${operationLabel(plan, kind)}${outcomes.length > 1 ? `: ${label}` : ''}`,
        ...[p50, p99].map((ms) => (operations > errors ? formatMs(ms) : UNKNOWN)),
      ]),
    ),
  );
  if (rows.length === 0) return { title, tables: [] };
  const notes = ['The figures of a side come from the last step that decided its result.'];
  return { title, tables: [[['latency (ms)', 'p50', 'p99'], ...rows]], notes };
}

/** Draws the latencies against their limits: as a curve if the rates differ, and otherwise as bars. */
function drawChecks(outcomes: readonly Measured[]): Markup {
  const { objectives } = outcomes[0]!;
  const curves = curvesOf(
    outcomes.map(({ label, step }) => ({
      ...step,
      label,
      load: step.targetPerSecond,
      isBehind: step.failures.includes('rate'),
    })),
  );
  if (curves.length > 0)
    return drawCurves(curves, objectives.map(latencyNameOf), thresholdsOf(objectives));
  const rows = objectives.flatMap((objective) =>
    outcomes.map(({ label, step }) => {
      const name = latencyNameOf(objective);
      const value = step.latenciesMs[name] ?? 0;
      const limit = objective.limitMs;
      return { label, note: name, isNoteStrong: false, value, limit, hasFailed: value > limit };
    }),
  );
  return drawBars('Latency against the SLO (ms)', rows, (ms) => (ms ? formatMs(ms) : UNKNOWN));
}

function thresholdsOf(objectives: readonly Objective[]): { y: number; label: string }[] {
  return objectives.map((one) => ({ y: one.limitMs, label: `SLO: ${describeSlo([one])}` }));
}

/** Draws a curve for each percentile. A comparison has only the SLO's percentiles, for each side. */
function drawSearches(outcomes: readonly Outcome[], isComparison: boolean): Markup {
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
      // A step can fail below the latency limit, for example because of errors.
      reference: steps
        .filter((step) => !step.passed && step.latenciesMs[name])
        .map((step) => pointOf(step, name)),
    })),
  );
  return drawLineChart({
    title: 'Latency against throughput',
    x: { label: 'Offered throughput (ops/s)', scale: 'linear' },
    y: { label: 'Latency (ms)', scale: 'logarithmic' },
    lines: curves,
    ...(curves.some(({ reference }) => reference.length > 0) && { referenceName: 'failed step' }),
    markers: outcomes.flatMap(({ label, rate }) =>
      rate === null
        ? []
        : [{ x: rate, label: `${isComparison ? label : 'Result'}: ${formatCount(rate)} ops/s` }],
    ),
    thresholds: thresholdsOf(objectives),
  });
}
