/** The answer, the charts and the tables of a timeline. */

import type { EventReport } from '../../../faults/player.ts';
import { summaryHead, summaryRow } from '../../../terminal/latencies.ts';
import { formatCount, formatMs, plural } from '../../../terminal/output.ts';
import { drawFigure } from '../../charts/line-chart.ts';
import { type Markup, markup } from '../../charts/markup.ts';
import { describeSlo } from '../../options/objective.ts';
import { formatList, UNKNOWN } from '../../plan/descriptions.ts';
import { type BenchPlan, commandsOf, hasOwnHost } from '../../plan/plan.ts';
import type { PhaseReport } from '../../run/measurement.ts';
import { seriesHead, seriesRow, type TimelineResults } from '../../run/timeline/results.ts';
import type { Step } from '../../verdicts/slo/step.ts';
import { failedChecksOf, outcomesOf } from '../../verdicts/timeline-checks.ts';
import { describeBacklogs } from '../load-notices.ts';
import { formatStaleShare, nodeLoadTable } from '../observations.ts';
import { type Condition, drawTables, drawTerms, type ReportTable } from '../page.ts';
import type { ModeReport, SideResult } from '../results.ts';
import { columnsOf, warningsOf } from '../side-result.ts';
import { missesOf, verdictOf } from '../slo/outcome.ts';
import { totalsOf } from '../summary.ts';
import { drawComparedTimelines, timelineChartOf } from './chart.ts';

export interface TimelineSide {
  readonly label: string;
  readonly plan: BenchPlan;
  readonly run: PhaseReport;
  readonly results: TimelineResults;
  /** The verdict on the SLO, or `null` without one. */
  readonly step: Step | null;
}

/** Returns the summary of each phase, and with a node capacity also the load of the nodes in it. */
export function phaseTablesOf(plan: BenchPlan, { phases }: TimelineResults): ReportTable[] {
  const runs = phases.map((phase) => ({ ...phase, label: `${phase.atSeconds}s ${phase.label}` }));
  const withOffered = (cells: string[], offered: string) =>
    plan.curve ? cells.toSpliced(2, 0, offered) : cells;
  const rows = runs.map((run) =>
    withOffered(
      [...summaryRow(run.label, run), formatStaleShare(run)],
      formatCount(run.offeredPerSecond ?? 0),
    ),
  );
  return [
    [withOffered([...summaryHead('phase'), 'stale'], 'offered'), ...rows],
    ...(plan.nodeCapacity === null || hasOwnHost(plan) ? [] : [nodeLoadTable(runs)]),
  ];
}

function resultOf({ label, plan, run, results, step }: TimelineSide): SideResult {
  const { loss } = results;
  return {
    label,
    figures: {
      ...columnsOf({ ...run, label }, step?.latenciesMs ?? { p50: run.p50, p99: run.p99 }),
      'lost writes': loss === null ? UNKNOWN : formatCount(loss.lostWrites),
    },
    misses: step === null ? [] : missesOf(step),
    failures: failedChecksOf(results),
    warnings: step === null ? warningsOf(plan, { ...run, label }) : [],
  };
}

export function outcomesOfSide(
  plan: BenchPlan,
  { results, step }: Pick<TimelineSide, 'results' | 'step'>,
): Condition[] {
  const slo: Condition[] = step
    ? [['SLO', `${verdictOf(step)} (${describeSlo(plan.objectives!)})`]]
    : [];
  const outcomes = outcomesOf(results);
  if (plan.module?.hasVerify) outcomes.at(-1)![1] = "left to the module's verify function";
  return [...outcomes, ...slo];
}

export function drawTimelines(sides: readonly TimelineSide[]): ModeReport {
  const isComparison = sides.length > 1;
  return {
    headline: headlineOf(sides),
    chart: isComparison
      ? markup`<figure class="wide">${drawComparedTimelines(sides, CHART_TITLE)}</figure>`
      : drawChart(sides[0]!, ''),
    sides: sides.map(resultOf),
    details: sides.flatMap((side) => {
      const suffix = `: ${side.label}`;
      return isComparison
        ? [drawChart(side, suffix), ...drawSide(side, suffix)]
        : drawSide(side, '');
    }),
    conditions: [],
  };
}

const CHART_TITLE = 'Throughput, latency and errors over time';

function drawChart({ results }: TimelineSide, suffix: string): Markup {
  return markup`<figure class="wide">${drawFigure(timelineChartOf(results, CHART_TITLE + suffix))}</figure>`;
}

/** @param suffix The text that follows each title. */
function drawSide(side: TimelineSide, suffix: string): Markup[] {
  const { plan, run, results } = side;
  const { series, events } = results;
  const isMerged = series.some(({ atSeconds }, index) => atSeconds !== index);
  const seriesTitle = isMerged ? 'Intervals, with the latencies of their worst second' : 'Seconds';
  return [
    ...phaseTablesOf(plan, results).map((table, index) =>
      drawTables(`${index === 0 ? 'Phases' : 'Node load in each phase'}${suffix}`, [table]),
    ),
    markup`<section class="wide">${drawTerms(`After the run${suffix}`, outcomesOfSide(plan, side))}</section>`,
    markup`<details class="wide"><summary>Show the totals, the events and each second</summary>
${drawTables('Totals', [totalsOf(plan, run)])}
${drawTables('Events', [[['command', 'scheduled', 'started', 'took'], ...events.map(eventRow)]])}
${drawTables(seriesTitle, [[seriesHead(results.isLoadVarying), ...series.map((point) => seriesRow(point, results))]])}
</details>`,
  ];
}

function headlineOf(sides: readonly TimelineSide[]): string {
  const subjectOf = (some: readonly TimelineSide[], preposition = 'with'): string =>
    sides.length > 1 ? ` ${preposition} ${formatList(some.map(({ label }) => label))}` : '';
  const countOf = (name: 'errors' | 'late', what: (count: number) => string): string[] => {
    const some = sides.filter(({ run }) => run[name] > 0);
    const count = some.reduce((sum, { run }) => sum + run[name], 0);
    return count === 0 ? [] : [`${plural(count, 'operation')} ${what(count)}${subjectOf(some)}`];
  };
  const missed = [
    ...countOf('errors', () => 'failed'),
    ...countOf('late', (count) => `${count === 1 ? 'was' : 'were'} late`),
  ];
  const { plan } = sides[0]!;
  if (
    plan.curve !== null &&
    plan.requests === null &&
    commandsOf(plan).length === 0 &&
    plan.objectives === null
  )
    return [describeLoad(sides), ...missed].join('; ');
  const losses = describeLosses(sides);
  const clauses = [
    ...(losses === null ? [] : [losses]),
    ...(missed.length > 0 ? missed : ['no operations failed']),
  ];
  const peakOf = ({ results }: TimelineSide): number =>
    Math.max(0, ...results.series.map(({ p99 }) => p99 ?? 0));
  const slowest = sides.toSorted((a, b) => peakOf(b) - peakOf(a))[0]!;
  if (sides[0]!.step !== null) {
    const met = sides.filter(({ step }) => step?.passed);
    clauses.push(`the SLO was ${met.length === 0 ? 'missed' : `met${subjectOf(met, 'by')}`}`);
  } else if (missed.length === 0 && peakOf(slowest) > 0) {
    clauses.push(
      `the p99 latency peaked at ${formatMs(peakOf(slowest))} ms${subjectOf([slowest])}`,
    );
  }
  const isVerified = sides.every((side) => side.plan.module?.hasVerify);
  const hasLoadResult = sides.some(({ run }) => run.fellBehind !== null);
  return [
    formatList(clauses).replace(/^no /, 'No '),
    ...(hasLoadResult ? [describeLoad(sides).replace(/^The/, 'the')] : []),
    ...(losses === null && !isVerified ? ['lost writes were not checked'] : []),
  ].join('; ');
}

/** Says when and at which rate each side first fell behind, or else names the highest rate that it completed in time. */
function describeLoad(sides: readonly TimelineSide[]): string {
  const texts = sides.map(({ label, run }) => {
    const isStore = run.fellBehind === null || run.bottleneck === null;
    const subject = sides.length > 1 ? label : isStore ? 'The store' : 'The run';
    if (run.fellBehind === null)
      return `${subject} kept up with up to ${formatCount(run.sustainedPerSecond!)} ops/s`;
    return `${subject} ${describeBacklogs(run.backlogs)}`;
  });
  return formatList(texts);
}

/** Returns `null` if no loss was found, but a side was not checked. */
function describeLosses(sides: readonly TimelineSide[]): string | null {
  const losses = sides.map(({ results }) => results.loss);
  const count = losses.reduce((sum, loss) => sum + (loss?.lostWrites ?? 0), 0);
  if (count > 0)
    return `${plural(count, 'acknowledged write')} ${count === 1 ? 'was' : 'were'} lost`;
  if (losses.includes(null)) return null;
  return `No ${losses.every((loss) => loss!.isComplete) ? 'acknowledged' : 'checked'} writes were lost`;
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
