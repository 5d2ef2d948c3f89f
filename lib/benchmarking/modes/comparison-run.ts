/** The comparison mode of the benchmark, which measures the sides in rounds and prints their figures. */
import { type Output, plural, round } from '../../terminal/output.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { drawFigures } from '../report/comparison/report.ts';
import { cpuNotesOf, notesOf, tablesOf } from '../report/comparison/tables.ts';
import { metricsOf, type Results } from '../report/results.ts';
import { printSection } from '../report/summary.ts';
import { failureOf, type Session } from '../run/session.ts';
import { figuresOf, ROUND_COUNT_MIN, type SideRounds } from '../verdicts/comparison-figures.ts';
import { type Notice, noticesOf } from '../verdicts/notices.ts';
import { compareSessions, isSequential, roundCountOf } from './comparison.ts';

/** A round is too short if its clients complete fewer operations than this, on average. */
const OPERATIONS_PER_CLIENT_MIN = 3;

export async function runComparison(
  plan: BenchPlan,
  sessions: readonly Session[],
  output: Output,
): Promise<Results> {
  const measurements = (await compareSessions(sessions)).filter(({ parts }) => parts.length > 0);
  const sides = measurements.map((all, index) => ({
    side: sessions[index]!.target,
    run: all.report(),
    rounds: all.parts,
  }));
  const roundCount = sides[0]?.rounds.length ?? 0;
  const isPartial = isSequential(plan)
    ? sides.length < sessions.length
    : roundCount < roundCountOf(plan);
  const figures = figuresOf(plan, sides);
  const runs = figures.map((one) => ({ ...one, opsPerSecond: one.opsPerSecond.median }));
  const tables = tablesOf(plan, figures);
  const cpuNotes = cpuNotesOf(figures);
  if (roundCount > 0) {
    output.say(
      plan.requests === null
        ? `Throughput is the median of ${plural(roundCount, 'round')}, with the interquartile range in parentheses.`
        : 'Each side replays the requests once. A difference is clear only if most periods of the replay show it.',
    );
    output.say(
      'Percentiles cover all successful operations. Each side is compared with the first.',
    );
    printSection({ tables, notes: [...cpuNotes, ...notesOf(figures)] }, output);
  }
  const rounds = ` per side, in ${plural(roundCount, isSequential(plan) ? 'consecutive round' : 'interleaved round')}`;
  return {
    json: { comparison: figures, rounds: roundCount, partial: isPartial },
    page:
      roundCount === 0
        ? null
        : drawFigures(sessions, figures, { tables, rounds, cpuTime: cpuNotes.join(' ') }),
    runs,
    metrics: measurements.flatMap((all, index) =>
      metricsOf(runs[index]!.label, all, runs[index]!.opsPerSecond),
    ),
    notices: roundCount === 0 ? [] : lengthNoticesOf(plan, sessions, sides),
    problems: isPartial ? [describePartial(plan, roundCount, failureOf(sessions) === null)] : [],
    hasPassed: true,
  };
}

function describePartial(plan: BenchPlan, roundCount: number, isInterrupted: boolean): string {
  const ended = `The comparison ${isInterrupted ? 'was interrupted' : 'stopped'}`;
  if (isSequential(plan)) return `${ended}, so the sides that had not finished have no results.`;
  if (roundCount === 0) return `${ended} before its first round ended, so there are no results.`;
  const limit = roundCount < ROUND_COUNT_MIN ? ' They are too few to establish a difference.' : '';
  return `${ended}, so these results cover only ${roundCount} of ${roundCountOf(plan)} rounds.${limit}`;
}

/** Returns a notice if the rounds, or the comparison as a whole, are too short to be meaningful. */
function lengthNoticesOf(
  plan: BenchPlan,
  sessions: readonly Session[],
  sides: readonly SideRounds[],
): Notice[] {
  const labels = sides
    .filter(
      ({ run, rounds }, index) =>
        run.operations < OPERATIONS_PER_CLIENT_MIN * sessions[index]!.clients * rounds.length,
    )
    .map(({ side }) => side.label);
  if (plan.targetPerSecond === null && labels.length > 0) {
    const message = `The rounds were too short to measure ${new Intl.ListFormat('en').format(labels)} reliably: each client completed fewer than ${OPERATIONS_PER_CLIENT_MIN} operations per round. Use a longer --duration.`;
    return [{ code: 'too-short', message }];
  }
  const least = (name: 'seconds' | 'operations') => Math.min(...sides.map(({ run }) => run[name]));
  const shortest = { seconds: round(least('seconds'), 1), operations: least('operations') };
  return noticesOf(plan, shortest, false);
}
