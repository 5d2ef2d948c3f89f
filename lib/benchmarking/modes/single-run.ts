/** The default mode of the benchmark, which loads the records, warms up and measures one run. */
import type { Output } from '../../terminal/output.ts';
import { drawFigures } from '../report/comparison/report.ts';
import { jsonOfSides, metricsOf, type Results } from '../report/results.ts';
import { describeCpu, printPhases, totalsOf } from '../report/summary.ts';
import { PART_COUNT, type Session } from '../run/session.ts';
import { figuresOf } from '../verdicts/comparison-figures.ts';
import { noticesOf } from '../verdicts/notices.ts';

export async function runOnce(session: Session, output: Output): Promise<Results> {
  const { plan, target, signal } = session;
  await session.prepare();
  if (!plan.isLoadOnly) await session.warmUp();
  const measurement =
    plan.isLoadOnly || signal.aborted ? null : await session.measure({ partCount: PART_COUNT });
  const run = measurement?.report() ?? null;
  const cpu = run && describeCpu(plan, run);
  printPhases(plan, session.load, run, output);
  if (cpu !== null) output.say(`\nCPU time  ${cpu}`);
  const figures = run?.operations ? figuresOf(plan, [{ side: target, run, rounds: [run] }]) : null;
  return {
    json: jsonOfSides([session], [{ ...run }]),
    page:
      figures &&
      drawFigures([session], figures, { tables: [totalsOf(plan, run!)], cpuTime: cpu ?? '' }),
    runs: run === null ? [] : [{ ...run, label: target.label }],
    metrics: measurement === null ? [] : metricsOf('', measurement),
    notices: noticesOf(plan, run, signal.aborted),
    problems: [],
    hasPassed: true,
  };
}
