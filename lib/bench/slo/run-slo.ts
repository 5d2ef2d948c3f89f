/**
 * `ringlet bench --slo`: loads the records, warms up, estimates the peak rate with a closed loop,
 * and searches for the highest open-loop rate that meets the SLO.
 */
import { resolve } from 'node:path';
import type { Cluster } from '../../index.ts';
import { ExitStatus } from '../../terminal/exit.ts';
import { clusterLine, clusterOptionsOf, replicationText } from '../../terminal/options.ts';
import { formatCount, type Output, plural } from '../../terminal/output.ts';
import { type Terminal, withCluster } from '../../terminal/with-cluster.ts';
import { benchDefaults } from '../defaults.ts';
import {
  type BenchArguments,
  type BenchPlan,
  describeLength,
  quorumsOf,
  settingsOf,
} from '../plan.ts';
import { reproducingCommand } from '../report/command.ts';
import { writeReportFile } from '../report/file.ts';
import type { Condition } from '../report/page.ts';
import { announce, printPhases } from '../report/summary.ts';
import { type PhaseReport, runLoad, runWarmup } from '../run/phase.ts';
import { storeOf } from '../targets/store.ts';
import { CoreWorkload } from '../workload/core-workload.ts';
import { describeSlo, type Objective } from './objective.ts';
import { headlineOf, notesOf, type Outcome, stepHead, stepRow } from './outcome.ts';
import { drawSloReport } from './report.ts';
import { searchRate } from './search.ts';
import { runPeak, runStep, type Step, type StepSetup, settle } from './step.ts';
import { operationsNeeded } from './step-recorder.ts';

/** The first step's share of the peak rate. A low start adds light loads to the latency curve. */
const FIRST_SHARE = 1 / 4;

/** The lowest rate to try, as a share of the peak rate. */
const LOWEST_SHARE = 1 / 1000;

/** The width of the numeric columns. It is fixed because each row is printed when its step ends. */
const COLUMN_WIDTH = 9;

export function runSlo(
  plan: BenchPlan,
  given: BenchArguments,
  objectives: readonly Objective[],
  terminal: Terminal,
): Promise<ExitStatus> {
  return withCluster(clusterOptionsOf(given), terminal, (cluster) =>
    runOnCluster(timedPlanOf(plan, given), given, objectives, cluster, terminal),
  );
}

/** Returns the plan without the `operationcount` and `target` properties, which a search ignores. */
function timedPlanOf(plan: BenchPlan, given: BenchArguments): BenchPlan {
  const secondsMax = plan.workload.secondsMax ?? benchDefaults.durationSeconds;
  return {
    ...plan,
    workload: { ...plan.workload, operationCount: Number.POSITIVE_INFINITY, secondsMax },
    warmupSeconds: given.warmup ?? benchDefaults.warmupSeconds,
    targetPerSecond: null,
  };
}

async function runOnCluster(
  plan: BenchPlan,
  given: BenchArguments,
  objectives: readonly Objective[],
  cluster: Cluster,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { config } = cluster;
  const { output, signal } = terminal;
  const store = storeOf(cluster, plan);
  const source = new CoreWorkload(plan.workload, config.seed);
  const clients = given.clients ?? null;
  const setup = { objectives, seconds: plan.workload.secondsMax!, clients, source, store, signal };
  const slo = describeSlo(objectives);
  const length = `steps of ${describeLength(plan)}`;
  const loop = `open loop${clients === null ? '' : `, at most ${plural(clients, 'operation')} in flight`}`;
  const quorums = quorumsOf(plan, config.replication);
  announce(plan, clusterLine(config, quorums), output, `${length}, to meet ${slo}`, loop);

  const load = given.load ? await runLoad(plan, source, store, terminal) : null;
  if (load !== null && (load.errors > 0 || signal.aborted)) printPhases(load, null, output);
  const warmup = signal.aborted ? null : await runWarmup(plan, source, store, terminal);
  const peak = signal.aborted ? null : await runPeak(setup, plan.clients);
  const conditions: Condition[] = [
    ['Run', length],
    ['Clients', loop],
    ['Replication', replicationText(quorums)],
  ];
  if (peak !== null) {
    const text = `${formatCount(peak.opsPerSecond)} ops/s in a closed loop with ${plural(plan.clients, 'client')}`;
    conditions.push(['Estimate', text]);
    output.say(`estimate  ${text}\n`);
  }
  const outcome = await search(setup, peak, output);

  const notes = notesOf(outcome);
  if (peak !== null && peak.notFound > 0) {
    notes.push(`${plural(peak.notFound, 'read')} found no record in the closed loop.`);
  }
  output.say(`\n${headlineOf(outcome)}`);
  for (const note of notes) output.say(note);
  const command = reproducingCommand({ ...plan, clients }, config, [
    '--slo',
    slo.replaceAll(' ', ''),
  ]);
  const { rate, failedRate, isConfirmed, isInterrupted, steps } = outcome;
  output.result({
    slo: {
      objectives,
      maxOpsPerSecond: rate,
      failedOpsPerSecond: failedRate,
      confirmed: isConfirmed,
      interrupted: isInterrupted,
      notes,
      steps,
    },
    ...{ load, warmup, peak },
    workload: plan.name,
    settings: settingsOf(plan, config),
    command: command.join(' '),
  });
  if (given.out !== undefined) {
    writeReportFile(
      given.out,
      drawSloReport({ plan, config, outcome, notes, conditions, command }),
    );
    output.say(`report  ${resolve(given.out)}`);
  }
  const hasFailed = rate === null || (load?.errors ?? 0) > 0;
  return hasFailed ? ExitStatus.Failed : ExitStatus.Ok;
}

/** Runs the steps of the search, and prints a row for each one. */
async function search(
  setup: StepSetup,
  peak: PhaseReport | null,
  output: Output,
): Promise<Outcome> {
  const { objectives, seconds, signal } = setup;
  const peakRate = peak?.opsPerSecond ?? 0;
  const rateMin = Math.ceil(
    Math.max(operationsNeeded(objectives) / seconds, peakRate * LOWEST_SHARE),
  );
  if (rateMin > peakRate && !signal.aborted) {
    output.remark(
      `With steps of ${seconds} s, this SLO can only be measured at ${formatCount(rateMin)} ops/s or more, which is above the estimated peak rate. Raise --duration to try lower rates.`,
    );
  }
  const head = stepHead(objectives);
  const steps: Step[] = [];
  if (!signal.aborted) output.say(formatRow(head, head));
  const result = await searchRate({ firstRate: peakRate * FIRST_SHARE, rateMin }, async (rate) => {
    // The closed loop before the first step also leaves a backlog.
    if (steps.at(-1)?.passed !== true) await settle(setup);
    const step = await runStep(setup, rate);
    if (step === null) return null;
    output.say(formatRow(stepRow(step, steps.length), head));
    steps.push(step);
    return step.passed;
  });
  return { ...result, objectives, stepSeconds: seconds, steps, isInterrupted: signal.aborted };
}

/** Aligns the numbers of a row with the header. The last cell is text, and is not padded. */
function formatRow(cells: readonly string[], head: readonly string[]): string {
  const widthOf = (column: number): number =>
    Math.max(head[column]!.length, column === 0 ? 0 : COLUMN_WIDTH);
  const numbers = cells.slice(0, -1).map((cell, column) => cell.padStart(widthOf(column)));
  return `${numbers.join(' ')}  ${cells.at(-1)}`;
}
