/** The timeline mode of the benchmark, which runs the timeline on each side in turn and prints each second. */
import type { Output } from '../../terminal/output.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { jsonOfSides, metricsOf, type Results } from '../report/results.ts';
import { notesOnPhases } from '../report/slo/outcome.ts';
import { describeCpu, printPhases, printSection } from '../report/summary.ts';
import {
  drawTimelines,
  outcomesOfSide,
  phaseTablesOf,
  type TimelineSide,
} from '../report/timeline/report.ts';
import { PART_COUNT, type Session } from '../run/session.ts';
import { seriesHead } from '../run/timeline/results.ts';
import { expectStoredRecords, Timeline } from '../run/timeline/timeline.ts';
import { noticesOf } from '../verdicts/notices.ts';
import { failIfInvalid, prepareStep } from '../verdicts/slo/step.ts';
import { failedChecksOf, problemsOf } from '../verdicts/timeline-checks.ts';

/** The widths of the numeric columns. They are fixed, because rows are printed as they happen. */
const COLUMN_WIDTHS = [6, 9, 7, 7, 8, 7];

export async function runTimelines(
  plan: BenchPlan,
  sessions: readonly Session[],
  output: Output,
): Promise<Results> {
  const { signal } = sessions[0]!;
  const isComparison = sessions.length > 1;
  const all: Awaited<ReturnType<typeof runSide>>[] = [];
  for (const session of sessions) {
    if (isComparison) output.say(`${all.length > 0 ? '\n' : ''}${session.target.label}\n`);
    all.push(await runSide(session, isComparison ? session.target.label : '', output));
    if (signal.aborted) break;
  }
  const sides = all.flatMap(({ run, ...side }): TimelineSide[] => (run ? [{ ...side, run }] : []));
  const about = (label: string, text: string) => (isComparison ? `${label}: ${text}` : text);
  return {
    json: jsonOfSides(
      sessions,
      all.map(({ run, results, step }) => ({
        ...run,
        timeline: results,
        ...(step && { slo: { objectives: plan.objectives, met: step.passed, steps: [step] } }),
      })),
    ),
    page: sides.length === 0 ? null : drawTimelines(sides),
    runs: sides.map(({ label, run }) => ({ ...run, label })),
    metrics: all.flatMap(({ metrics }) => metrics),
    notices: all.flatMap(({ label, notices }) =>
      notices.map(({ code, message }) => ({ code, message: about(label, message) })),
    ),
    problems: all.flatMap(({ label, results, step }) =>
      [...problemsOf(results, signal.aborted), ...notesOnPhases(step)].map((text) =>
        about(label, text),
      ),
    ),
    hasPassed:
      sides.every(({ results }) => failedChecksOf(results).length === 0) &&
      sides.some(({ step }) => step?.passed !== false),
  };
}

async function runSide(session: Session, metricSide: string, output: Output) {
  const { plan, signal } = session;
  const widths =
    plan.curve === null ? COLUMN_WIDTHS : COLUMN_WIDTHS.toSpliced(1, 0, COLUMN_WIDTHS[1]!);
  const printRow = (cells: readonly string[]): void => {
    const padded = cells.map((cell, column) => cell.padStart(widths[column] ?? 0));
    output.say(padded.join('  ').trimEnd());
  };
  await expectStoredRecords(session);
  await session.prepare();
  await session.warmUp();
  const timeline = new Timeline(session, printRow);
  const slo = plan.objectives && prepareStep(session, plan.targetPerSecond!);
  if (!signal.aborted) printRow(seriesHead(plan.curve !== null));
  const measurement = signal.aborted
    ? null
    : await timeline.measure({ ...slo?.phase, partCount: PART_COUNT });
  const run = measurement?.report() ?? null;
  const step =
    slo && run && !signal.aborted ? failIfInvalid(session, slo.judge(run, timeline.phases)) : null;
  output.say();
  printPhases(plan, session.load, run, output);

  const results = await timeline.finish();
  if (run !== null) printSection({ tables: phaseTablesOf(plan, results) }, output);
  output.say();
  const cpu = run && describeCpu(plan, run);
  if (cpu !== null) output.say(`CPU time     ${cpu}`);
  for (const [name, text] of outcomesOfSide(plan, { results, step }))
    output.say(`${name.padEnd(12)} ${text}`);
  const notices = noticesOf(plan, run, signal.aborted);
  const metrics = measurement === null ? [] : metricsOf(metricSide, measurement);
  return { label: session.target.label, plan, run, results, step, notices, metrics };
}
