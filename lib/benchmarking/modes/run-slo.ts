/**
 * The SLO mode of the benchmark. For each side, it searches for the highest open-loop rate that meets
 * the SLO, or checks the rate of `--target`. The sides take turns, one step at a time, so that changes
 * in the machine's load affect all of them alike.
 */
import { formatCount, type Output, plural } from '../../terminal/output.ts';
import { jsonOfSides, metricsOf, type Results } from '../report/results.ts';
import { decidingStepOf, notesOf, type Outcome, stepHead, stepRow } from '../report/slo/outcome.ts';
import { drawOutcomes, latencySectionOf } from '../report/slo/report.ts';
import { printPhases, printSection } from '../report/summary.ts';
import type { Measurement, PhaseReport } from '../run/measurement.ts';
import { isShare, isWork, type Metric } from '../run/metric.ts';
import { failureOf, PART_COUNT, type Session } from '../run/session.ts';
import { expectStoredRecords } from '../run/timeline/timeline.ts';
import { operationsNeeded } from '../verdicts/slo/judge-slo.ts';
import { checkRate, type SearchRange, searchRate } from '../verdicts/slo/search.ts';
import type { Step } from '../verdicts/slo/step.ts';
import { runStep, settle } from './run-step.ts';

/** The first step's share of the peak rate. A low start adds light loads to the latency curve. */
const FIRST_SHARE = 1 / 4;

/** The lowest rate to try, as a share of the peak rate. */
const LOWEST_SHARE = 1 / 1000;

/** The width of the numeric columns. It is fixed because each row is printed when its step ends. */
const COLUMN_WIDTH = 9;

/** The metrics of the run behind each step and each estimate of the peak rate. */
const measuredMetrics = new WeakMap<Step | PhaseReport, Metric[]>();

export async function runSlo(sessions: readonly Session[], output: Output): Promise<Results> {
  const about = (label: string, text: string) => (sessions.length > 1 ? `${label}: ${text}` : text);
  const peaks: (PhaseReport | null)[] = [];
  const estimates: string[] = [];
  for (const session of sessions) {
    const peak = await prepare(session, output);
    peaks.push(peak);
    if (peak === null) continue;
    estimates.push(
      about(
        session.target.label,
        `${formatCount(peak.opsPerSecond)} ops/s in a closed loop with ${plural(session.clients, 'client')}`,
      ),
    );
    output.say(`estimate  ${estimates.at(-1)}`);
  }
  if (estimates.length > 0) output.say();
  const outcomes = await searchInTurns(sessions, peaks, output);

  const { plan } = sessions[0]!;
  printSection(latencySectionOf(plan, outcomes), output);
  return {
    json: jsonOfSides(
      sessions,
      outcomes.map((outcome) => ({ slo: jsonOf(outcome), peak: outcome.peak })),
    ),
    page: {
      ...drawOutcomes(plan, outcomes),
      conditions: estimates.map((text) => ['Estimate', text]),
    },
    runs: outcomes.flatMap((outcome) => {
      const step = decidingStepOf(outcome);
      return step === undefined ? [] : [{ ...step, label: outcome.label }];
    }),
    metrics: outcomes.flatMap((outcome) =>
      sloMetricsOf(outcome, outcomes.length > 1 ? outcome.label : ''),
    ),
    notices: [],
    problems: problemsOf(outcomes),
    hasPassed:
      outcomes.some(({ rate }) => rate !== null) &&
      !outcomes.some(({ steps }) => steps.some(({ timelineFailures }) => timelineFailures?.length)),
  };
}

/** Loads and warms up a side. For a search, it also estimates the peak rate with a closed loop. */
async function prepare(session: Session, output: Output): Promise<PhaseReport | null> {
  const { plan, signal } = session;
  if (plan.events !== null) await expectStoredRecords(session);
  await session.prepare();
  if (signal.aborted || failureOf([session]) !== null)
    printPhases(plan, session.load, null, output);
  await session.warmUp();
  if (signal.aborted || plan.targetPerSecond !== null) return null;
  const measurement = await session.measure({ label: 'peak', partCount: PART_COUNT });
  const peak = measurement.report();
  measuredMetrics.set(peak, metricsOf('', measurement));
  await settle(session, peak.opsPerSecond);
  return peak;
}

/** Runs the steps of all sides, and prints a row for each step. */
function searchInTurns(
  sessions: readonly Session[],
  peaks: readonly (PhaseReport | null)[],
  output: Output,
): Promise<Outcome[]> {
  const { plan, signal } = sessions[0]!;
  const head = stepHead(plan.objectives!);
  const labelWidth = Math.max(...sessions.map(({ target }) => target.label.length)) + 2;
  const printRow = (label: string, cells: readonly string[]): void =>
    output.say(`${sessions.length > 1 ? label.padEnd(labelWidth) : ''}${formatRow(cells, head)}`);
  if (!signal.aborted) printRow('', head);
  // A setting that returns a stale read at one rate can return one at any rate.
  const isDisqualifying = (step: Step) =>
    step.failures.includes('invalid') ||
    (plan.staleShareMax === 0 && step.failures.includes('stale'));
  let turn: Promise<Step | null> = Promise.resolve(null);
  const search = async (session: Session, peak: PhaseReport | null): Promise<Outcome> => {
    const { label } = session.target;
    const { targetPerSecond, workload } = session.plan;
    const [objectives, stepSeconds] = [session.plan.objectives!, workload.secondsMax!];
    const steps: Step[] = [];
    const tryRate = async (rate: number): Promise<boolean | null> => {
      turn = turn.then(async () => {
        let measurement!: Measurement;
        const step = await runStep(session, rate, (measured) => {
          measurement = measured;
        });
        if (step === null) return null;
        measuredMetrics.set(step, metricsOf('', measurement));
        printRow(label, stepRow(step, steps.length));
        steps.push(step);
        if (!step.passed) await settle(session, step.opsPerSecond);
        return step;
      });
      const step = await turn;
      return step === null || isDisqualifying(step) ? null : step.passed;
    };
    const result = await (targetPerSecond === null
      ? searchRate(rangeOf(session, peak?.opsPerSecond ?? 0, output), tryRate)
      : checkRate(targetPerSecond, tryRate));
    const last = steps.find(isDisqualifying);
    return {
      ...(last ? { rate: null, failedRate: last.targetPerSecond, isConfirmed: true } : result),
      label,
      objectives,
      targetPerSecond,
      stepSeconds,
      peak,
      steps,
      isInterrupted: signal.aborted,
    };
  };
  return Promise.all(sessions.map((session, index) => search(session, peaks[index]!)));
}

function rangeOf({ plan, signal }: Session, peakRate: number, output: Output): SearchRange {
  const seconds = plan.workload.secondsMax!;
  const rateMin = Math.ceil(
    Math.max(operationsNeeded(plan.objectives!) / seconds, peakRate * LOWEST_SHARE),
  );
  if (rateMin > peakRate && !signal.aborted) {
    output.remark(
      `With steps of ${seconds} s, this SLO can only be measured at ${formatCount(rateMin)} ops/s or more, which is above the estimated peak rate. Raise --duration to try lower rates.`,
    );
  }
  return { firstRate: peakRate * FIRST_SHARE, rateMin };
}

/** Aligns the numbers of a row with the header. The last cell is text, and is not padded. */
function formatRow(cells: readonly string[], head: readonly string[]): string {
  const widthOf = (column: number): number =>
    Math.max(head[column]!.length, column === 0 ? 0 : COLUMN_WIDTH);
  const numbers = cells.slice(0, -1).map((cell, column) => cell.padStart(widthOf(column)));
  return `${numbers.join(' ')}  ${cells.at(-1)}`;
}

/** Returns the notes of all sides. A note that applies to every side appears once, without a label. */
function problemsOf(outcomes: readonly Outcome[]): string[] {
  const notes = outcomes.map(notesOf);
  const labeled = outcomes.flatMap(({ label }, index) =>
    notes[index]!.map((note) =>
      notes.every((all) => all.includes(note)) ? note : `${label}: ${note}`,
    ),
  );
  return [...new Set(labeled)];
}

function jsonOf(outcome: Outcome): object {
  const { objectives, rate, failedRate, isConfirmed, isInterrupted, steps } = outcome;
  return {
    objectives,
    met: rate !== null,
    maxOpsPerSecond: rate,
    failedOpsPerSecond: failedRate,
    confirmed: isConfirmed,
    interrupted: isInterrupted,
    notes: notesOf(outcome),
    steps,
  };
}

/**
 * Returns the metrics of the deciding step at a fixed rate. A search ends at another rate in each run,
 * so it has that rate, and the CPU time, work and errors of its closed loop.
 */
function sloMetricsOf(outcome: Outcome, side: string): Metric[] {
  const { rate, failedRate, targetPerSecond, steps, peak } = outcome;
  const step = decidingStepOf(outcome);
  if (step === undefined) return [];
  const common = { side, operation: null, operations: step.operations - step.errors };
  const measured = (measuredMetrics.get(peak ?? step) ?? [])
    .filter(({ name }) => name !== 'opsPerSecond')
    .map((metric) => ({ ...metric, side }));
  if (targetPerSecond === null) {
    if (rate === null) return [];
    return [
      { ...common, name: 'maxOpsPerSecond', value: rate, samples: [rate, failedRate ?? rate] },
      ...measured.filter(
        (one) => isWork(one) || isShare(one) || one.name === 'cpuMicrosPerOperation',
      ),
    ];
  }
  const latencies = (['p50', 'p99'] as const).map((name) => {
    const samples = steps.map(({ latenciesMs }) => latenciesMs[name]!);
    return { ...common, name, value: step.latenciesMs[name]!, samples };
  });
  return [...latencies, ...measured];
}
