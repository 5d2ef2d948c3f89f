/** The tables of a timeline, and its part of the HTML report. */
import { type Markup, markup } from '../../charts/markup.ts';
import { summaryHead, summaryRow } from '../../terminal/latencies.ts';
import { formatCount, plural } from '../../terminal/output.ts';
import type { BenchPlan } from '../plan.ts';
import { formatStaleShare, nodeLoadTable } from '../report/observations.ts';
import { type Condition, drawTables, drawTerms, type ReportTable } from '../report/page.ts';
import { totalsOf } from '../report/summary.ts';
import type { Results } from '../results.ts';
import type { PhaseReport } from '../run/measurement.ts';
import { describeSlo } from '../slo/objective.ts';
import { verdictOf } from '../slo/outcome.ts';
import type { Step } from '../slo/step.ts';
import { drawTimelineChart } from './chart.ts';
import type { EventReport } from './player.ts';
import { outcomesOf, SERIES_HEAD, seriesRow, type TimelineResults } from './results.ts';

export interface TimelineSide {
  readonly label: string;
  readonly run: PhaseReport;
  readonly results: TimelineResults;
  /** The verdict on the SLO, or `null` without one. */
  readonly step: Step | null;
}

/** Returns the summary of each phase, and with a node capacity also the load of the nodes in it. */
export function phaseTablesOf(plan: BenchPlan, { phases }: TimelineResults): ReportTable[] {
  const runs = phases.map((phase) => ({ ...phase, label: `${phase.atSeconds}s ${phase.label}` }));
  const rows = runs.map((run) => [...summaryRow(run.label, run), formatStaleShare(run)]);
  return [
    [[...summaryHead('phase'), 'stale'], ...rows],
    ...(plan.nodeCapacity === null ? [] : [nodeLoadTable(runs)]),
  ];
}

/** Returns a table with one row for each compared side. */
export function overviewOf(sides: readonly TimelineSide[]): ReportTable {
  return [
    [...summaryHead('side'), 'stale', 'lost writes', ...(sides[0]!.step ? ['SLO'] : [])],
    ...sides.map(({ label, run, results: { loss }, step }) => [
      ...summaryRow(label, run),
      formatStaleShare(run),
      loss === null ? '–' : formatCount(loss.lostWrites),
      ...(step ? [verdictOf(step)] : []),
    ]),
  ];
}

export function outcomesOfSide(
  plan: BenchPlan,
  { results, step }: Pick<TimelineSide, 'results' | 'step'>,
): Condition[] {
  const slo: Condition[] = step
    ? [['SLO', `${verdictOf(step)} (${describeSlo(plan.objectives!)})`]]
    : [];
  const outcomes = outcomesOf(results);
  if (plan.module !== null)
    outcomes.at(-1)![1] = "left to the module's verify function, if it has one";
  return [...outcomes, ...slo];
}

export function drawTimelines(plan: BenchPlan, sides: readonly TimelineSide[]): Results['page'] {
  const isComparison = sides.length > 1;
  return {
    headline: headlineOf(sides),
    sections: [
      ...(isComparison ? [drawTables('Results', [overviewOf(sides)])] : []),
      ...sides.flatMap((side) => drawSide(plan, side, isComparison ? `: ${side.label}` : '')),
    ],
    conditions: [],
  };
}

/** @param suffix The text that follows each title. */
function drawSide(plan: BenchPlan, side: TimelineSide, suffix: string): Markup[] {
  const { run, results } = side;
  const { series, events } = results;
  const isMerged = series.some(({ atSeconds }, index) => atSeconds !== index);
  const seriesTitle = isMerged ? 'Intervals, with the latencies of their worst second' : 'Seconds';
  return [
    markup`<figure class="wide">${drawTimelineChart(results, `Throughput, latency and errors over time${suffix}`)}</figure>`,
    ...phaseTablesOf(plan, results).map((table, index) =>
      drawTables(`${index === 0 ? 'Phases' : 'Node load in each phase'}${suffix}`, [table]),
    ),
    markup`<section class="wide">${drawTerms(`After the run${suffix}`, outcomesOfSide(plan, side))}</section>`,
    drawTables(`Totals${suffix}`, [totalsOf(plan, run)]),
    drawTables(`Events${suffix}`, [
      [['command', 'scheduled', 'started', 'took'], ...events.map(eventRow)],
    ]),
    markup`<details class="wide"><summary>Show the chart as a table</summary>
${drawTables(seriesTitle, [[SERIES_HEAD, ...series.map((point) => seriesRow(point, results))]])}
</details>`,
  ];
}

function headlineOf(sides: readonly TimelineSide[]): string {
  const sum = (count: (side: TimelineSide) => number) =>
    sides.reduce((total, side) => total + count(side), 0);
  const lostCount = sum(({ results }) => results.loss?.lostWrites ?? 0);
  const metCount = sum(({ step }) => Number(step?.passed === true));
  const met =
    sides.length > 1
      ? `met by ${metCount} of ${sides.length} sides`
      : metCount > 0
        ? 'met'
        : 'missed';
  const rest = `${plural(
    sum(({ run }) => run.errors),
    'failed operation',
  )}${sides[0]!.step ? `, SLO ${met}` : ''}`;
  if (lostCount > 0) return `${plural(lostCount, 'acknowledged write')} lost, ${rest}`;
  const isChecked = sides.every(({ results }) => results.loss !== null);
  return `${isChecked ? 'No acknowledged writes lost' : 'Lost writes not checked'}, ${rest}`;
}

function eventRow(event: EventReport): string[] {
  const { command, atSeconds, startedSeconds: start, finishedSeconds: end, error } = event;
  return [
    error === null ? command : `${command} (failed)`,
    `${atSeconds} s`,
    start === null ? 'never' : `${start.toFixed(2)} s`,
    start === null || end === null ? '-' : `${Math.round((end - start) * 1000)} ms`,
  ];
}
