/** The answer, the charts and the tables of a single run or of a comparison. */

import { formatCount } from '../../../terminal/output.ts';
import { type Markup, markup } from '../../charts/markup.ts';
import { formatList, operationLabel } from '../../plan/descriptions.ts';
import type { BenchPlan } from '../../plan/plan.ts';
import { summariesOf } from '../../run/measurement.ts';
import type { Session } from '../../run/session.ts';
import {
  type Difference,
  describeDifference,
  type Measure,
  measureOf,
  type SettingFigures,
} from '../../verdicts/comparison-figures.ts';
import { drawBars, drawLatencies } from '../charts.ts';
import { type CurvePoint, curvesOf, describeCurves, drawCurves } from '../curve.ts';
import { describeBacklogs } from '../load-notices.ts';
import { drawTables, type ReportTable } from '../page.ts';
import type { ModeReport } from '../results.ts';
import { columnsOf, warningsOf } from '../side-result.ts';
import { describeComparison, describeFlaws, describeRun, pluralOf } from './headline.ts';
import { kindsOf, notesOf } from './tables.ts';

interface Details {
  readonly tables: readonly ReportTable[];
  /** A phrase that describes the rounds of a comparison. */
  readonly rounds?: string;
  /** The description of the CPU time, which is empty if it was not measured. */
  readonly cpuTime: string;
}

/** A headline and its charts. The first chart shows the data behind the headline. */
interface View {
  readonly headline: string;
  readonly charts: readonly Markup[];
}

export function drawFigures(
  sessions: readonly Pick<Session, 'plan' | 'clients'>[],
  settings: readonly SettingFigures[],
  { tables, rounds = '', cpuTime }: Details,
): ModeReport {
  const sides = settings.map((setting, index) => {
    const { plan, clients } = sessions[index]!;
    const run = { ...setting, opsPerSecond: setting.opsPerSecond.median };
    const isBehind = setting.fellBehind !== null;
    const latenciesMs = { p50: setting.p50?.median, p99: setting.p99?.median };
    return {
      label: run.label,
      load: plan.targetPerSecond ?? clients,
      opsPerSecond: run.opsPerSecond,
      latenciesMs,
      isBehind,
      figures: columnsOf(run, latenciesMs),
      failures: [],
      warnings: warningsOf(plan, run),
    };
  });
  const { plan } = sessions[0]!;
  const { headline, charts } =
    settings.length === 1 ? viewOfRun(plan, settings[0]!) : viewOfComparison(plan, settings, sides);
  const counts = settings.map(({ operations }) => operations);
  const [min, max] = [Math.min(...counts), Math.max(...counts)].map(formatCount);
  return {
    headline,
    chart: charts[0] ?? null,
    sides,
    details: [
      markup`<div class="wide figures">${charts.slice(1)}</div>`,
      drawTables('Throughput and latency', tables, notesOf(settings)),
    ],
    conditions: [
      ['Operations', `${min === max ? min : `${min} to ${max}`}${rounds}`],
      ...(cpuTime === '' ? [] : [['CPU time', cpuTime] as const]),
    ],
  };
}

function viewOfRun(plan: BenchPlan, run: SettingFigures): View {
  const rows = kindsOf(plan, [run]).map((kind) => {
    const figures = run.byOperation[kind]!;
    const note = `${formatCount(figures.opsPerSecond.median)} ops/s`;
    return { label: operationLabel(plan, kind), note, isNoteStrong: false, figures };
  });
  return {
    headline: run.fellBehind
      ? `The ${run.bottleneck === null ? 'store' : 'run'} ${describeBacklogs(run.backlogs)}${describeFlaws([run], false)}`
      : describeRun(run),
    charts: rows.length === 0 ? [] : [drawLatencies('Latency of each operation (ms)', rows)],
  };
}

function viewOfComparison(
  plan: BenchPlan,
  settings: readonly SettingFigures[],
  points: readonly CurvePoint[],
): View {
  const behind = points.filter(({ isBehind }) => isBehind).map(({ label }) => label);
  const overload = behind.length > 0 ? `${formatList(behind)} fell behind the target rate` : null;
  const curves = curvesOf(points);
  if (curves.length > 0) {
    const text = [describeCurves(curves), overload].filter(Boolean).join('; ');
    return {
      headline: `${text || 'There are too few measurements for a curve'}${describeFlaws(settings)}`,
      charts: [drawCurves(curves, ['p50', 'p99'])],
    };
  }
  const { headline, kind } = describeComparison(plan, settings);
  const latencies = drawAllLatencies(plan, settings, kind);
  const throughput = drawThroughput(settings, measureOf(plan));
  // The latency of a side that fell behind depends on the length of a round, so it is no answer.
  if (overload !== null) return { headline: overload, charts: [throughput, ...latencies] };
  if (measureOf(plan) === 'p50') return { headline, charts: latencies };
  return { headline, charts: latencies.toSpliced(kind === undefined ? 0 : 1, 0, throughput) };
}

/** Returns the label of a side's row in a chart, and a note on its difference from the first side. */
function textsOf(setting: SettingFigures, difference: Difference | null, measure: Measure) {
  const note = describeDifference(difference, measure);
  return { label: setting.label, note, isNoteStrong: difference?.isClear === true };
}

function drawThroughput(settings: readonly SettingFigures[], measure: Measure): Markup {
  const rows = settings.map((setting) => ({
    ...textsOf(setting, measure === 'opsPerSecond' ? setting.difference : null, measure),
    value: setting.opsPerSecond.median,
    range: setting.opsPerSecond,
  }));
  return drawBars('Throughput (ops/s)', rows, formatCount);
}

/** Draws one latency chart for each operation, starting with `firstKind`. All have the same scale. */
function drawAllLatencies(
  plan: BenchPlan,
  settings: readonly SettingFigures[],
  firstKind: string | undefined,
): Markup[] {
  const all = settings.flatMap(({ byOperation }) => Object.values(byOperation));
  return kindsOf(plan, settings)
    .sort((a, b) => Number(b === firstKind) - Number(a === firstKind))
    .map((kind) => {
      const rows = settings.flatMap((setting) =>
        summariesOf(setting, kind).map((figures) => ({
          ...textsOf(setting, figures.difference?.isClear ? figures.difference : null, 'p50'),
          figures,
        })),
      );
      return drawLatencies(`Latency of ${pluralOf(plan, kind)} (ms)`, rows, all);
    });
}
