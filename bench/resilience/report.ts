/** Summarizes the runs of the resilience benchmark, and checks them against the goals. */
import { formatCount, formatTable } from '../../lib/terminal/output.ts';
import { checkGoal, type GoalCheck, goalTable } from '../harness/goals.ts';
import { formatFigure, median } from '../harness/measurement.ts';
import type { Figures } from '../scale/measure.ts';
import { type Api, type Phase, phases } from './phases.ts';

export type Runs = Partial<Record<Phase, Figures[]>>;

export interface Summary {
  /** The median of each figure. Errors are totals, because a median could hide them. */
  readonly phases: Partial<Record<Phase, Figures>>;
  readonly goals: readonly GoalCheck[];
  readonly runs: Runs;
}

const latencyGoals: readonly (readonly [phase: Phase, baseline: Phase, ratioMax: number])[] = [
  ['down', 'steady', 2],
  ['restart', 'steady', 2],
  ['join', 'steady', 2],
  ['slow', 'flush', 2],
  ['slow', 'steady', 2],
  ['cold', 'steady', 5],
];

export function summarize(runs: Runs, api: Api): Summary {
  const combined = Object.fromEntries(
    Object.entries(runs).map(([phase, figures]) => [phase, combine(figures)]),
  );
  return { phases: combined, goals: checkGoals(combined, api), runs };
}

function combine(runs: readonly Figures[]): Figures {
  return Object.fromEntries(
    Object.keys(runs[0]!).map((name) => {
      const values = runs.map((figures) => figures[name]!);
      return [name, /errors$/i.test(name) ? values.reduce((a, b) => a + b) : median(values)];
    }),
  );
}

function checkGoals(measured: Summary['phases'], api: Api): GoalCheck[] {
  const of = (phase: Phase, name: string) => measured[phase]?.[name] ?? Number.NaN;
  const check = (name: string, what: string, atMost: number, value: number) =>
    checkGoal({ name, what, atMost }, value);
  const faultCount = of('failover', 'faultCount');
  const updateCount = formatCount(of('hot', 'updateCount'));
  return [
    ...latencyGoals.map(([phase, baseline, ratioMax]) =>
      check(
        `${phase}/${baseline}`,
        `p99 of ${phase} relative to ${baseline}`,
        ratioMax,
        of(phase, 'p99Ms') / of(baseline, 'p99Ms'),
      ),
    ),
    ...Object.entries({
      killReads: `failed reads in ${faultCount} kills`,
      killWrites: `failed writes in ${faultCount} kills`,
      pauseReads: `failed reads in ${faultCount} freezes`,
      pauseWrites: `failed writes in ${faultCount} freezes`,
    })
      // A bucket write may fail with an indefinite error if its coordinator had already started it.
      .filter(([name]) => api === 'map' || name.endsWith('Reads'))
      .map(([name, what]) => check(name, what, 0, of('failover', name))),
    check('hotErrors', `failures of ${updateCount} updates of one key`, 0, of('hot', 'errors')),
    check(
      'hot/spread',
      `their time relative to updates of ${updateCount} keys`,
      1,
      of('hot', 'seconds') / of('hot', 'spreadSeconds'),
    ),
  ].filter(({ verdict }) => verdict !== 'not measured');
}

export function formatSummary({ phases: measured, goals, runs }: Summary): string[] {
  const rows = (Object.entries(measured) as [Phase, Figures][])
    .filter(([, figures]) => 'p99Ms' in figures)
    .map(([phase, { seconds, p50Ms, p99Ms, p999Ms, errors }]) => [
      `${phase}: ${phases[phase]}`,
      ...[seconds!, p50Ms!, p99Ms!, p999Ms!].map((figure) => formatFigure(figure)),
      formatCount(errors!),
      runs[phase]!.map((run) => formatFigure(run.p99Ms!)).join(' / '),
    ]);
  const head = ['phase', 'seconds', 'p50 ms', 'p99 ms', 'p99.9 ms', 'errors', 'p99 of each run'];
  return [[head, ...rows], goalTable(goals)]
    .filter((table) => table.length > 1)
    .flatMap((table) => [...formatTable(table), '']);
}

/** Formats the figures of one run as a line of progress. */
export function formatRun(figures: Figures): string {
  const pairs = Object.entries(figures).filter(([, figure]) => Number.isFinite(figure));
  return pairs.map(([name, figure]) => `${name}=${formatFigure(figure)}`).join(' ') || 'skipped';
}
