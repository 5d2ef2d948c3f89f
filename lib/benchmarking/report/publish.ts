/**
 * The last step of every mode. It applies the limits and the baseline check to the results, and
 * writes them to the terminal, the JSON output, the HTML report and a new baseline.
 */
import { basename, resolve } from 'node:path';
import type { ClusterConfig } from '../../index.ts';
import { ExitStatus } from '../../terminal/exit.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { BenchArguments } from '../options/arguments.ts';
import type { BenchPlan } from '../plan/plan.ts';
import { failureOf, type Session } from '../run/session.ts';
import {
  baselineWarningOf,
  compareWithBaseline,
  describeCheck,
} from '../verdicts/baseline/check.ts';
import type { Environment } from '../verdicts/baseline/environment.ts';
import {
  type Baseline,
  type Fields,
  metricMembersOf,
  RESULT_FORMAT,
  saveBaseline,
} from '../verdicts/baseline/file.ts';
import { type Violation, violationsOf } from '../verdicts/limits.ts';
import {
  capacityNoticesOf,
  locationNoticesOf,
  modelNoticesOf,
  storageNoticesOf,
  workloadNoticesOf,
} from '../verdicts/notices.ts';
import { invalidityOf, validityNoticesOf } from '../verdicts/validity.ts';
import { simulation } from '../workloads/current-simulation.ts';
import { answerOf } from './answer.ts';
import { reproducingCommand } from './command.ts';
import { conditionsOf } from './conditions.ts';
import { writeReportFile } from './file.ts';
import { loadNoticesOf } from './load-notices.ts';
import { observationsOf } from './observations.ts';
import { drawPage, drawTable, drawTables, type TableSection } from './page.ts';
import type { Results } from './results.ts';
import { resultTableOf } from './side-result.ts';
import { printSection } from './summary.ts';

export interface Setup {
  readonly plan: BenchPlan;
  readonly given: BenchArguments;
  /** The configuration of the first side's cluster. */
  readonly config: ClusterConfig;
  readonly settings: Fields;
  readonly environment: Environment;
  readonly sessions: readonly Session[];
  readonly baseline: Baseline | null;
}

export async function publish(
  setup: Setup,
  results: Results,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { plan, given, config, settings, environment, sessions, baseline } = setup;
  const { output, signal } = terminal;
  const { runs, metrics, page } = results;
  const sides = sessions.map(({ target }) => target);
  const failure = sessions.flatMap((session) => invalidityOf(session) ?? []).join(' ') || null;
  const violated = await findViolations(setup, results);
  const violations = violated.map(({ label, message }) => `${label}: ${message}`);
  const notices = [
    ...sessions.flatMap(validityNoticesOf),
    ...results.notices,
    ...runs.flatMap((run) =>
      loadNoticesOf(
        sessions.find(({ target }) => target.label === run.label)!,
        run,
        sessions.length > 1,
      ),
    ),
    ...workloadNoticesOf(plan),
    ...modelNoticesOf(plan, settings, baseline),
    ...locationNoticesOf(plan, sides),
    ...(plan.isSimulated
      ? []
      : storageNoticesOf(sides.flatMap(({ ringlet }) => ringlet?.config ?? []))),
    ...capacityNoticesOf(plan, sides, runs),
  ];
  const isComplete = failureOf(sessions) === null && !signal.aborted;
  const compared =
    baseline && isComplete
      ? compareWithBaseline(baseline, metrics, { ...given, environment })
      : null;
  // An invalid run can fail a baseline check, but it cannot pass one.
  const check = failure !== null && compared?.outcome !== 'failed' ? null : compared;
  const hasPassed =
    results.hasPassed &&
    isComplete &&
    failure === null &&
    violations.length === 0 &&
    check?.passed !== false;
  const problems = [...violations, ...results.problems, ...notices.map(({ message }) => message)];
  const observations = observationsOf(plan, runs);
  const verdict = check && describeCheck(check);
  const verdicts: TableSection[] = verdict
    ? [
        {
          title: `Baseline: ${basename(given.baseline!)}`,
          tables: [verdict.table],
          notes: verdict.notes,
        },
      ]
    : [];
  const answer = answerOf(page, {
    sessions,
    failure,
    violations: violated,
    notices,
    check,
    hasPassed,
  });
  const resultTables = answer?.sides.length ? [resultTableOf(answer.sides)] : [];
  const command = reproducingCommand(plan, given, config);

  for (const section of [...observations, ...verdicts]) printSection(section, output);
  for (const problem of problems) output.say(`\n${problem}`);
  const fingerprint = simulation?.fingerprint;
  if (fingerprint !== undefined) output.say(`\nFingerprint  ${fingerprint}`);
  printSection({ tables: resultTables }, output);
  if (answer !== null && failure === null) output.say(`\n${answer.sentence}`);
  const json = {
    ...results.json,
    ...{ notices, failure, violations, baseline: check, passed: hasPassed },
    interrupted: signal.aborted,
    workload: plan.name,
    settings,
    fingerprint,
    command: command.join(' '),
    ...{ format: RESULT_FORMAT, environment, ...metricMembersOf(metrics) },
  };
  output.result(json);
  if (failure !== null) output.remark(`ringlet: ${failure}`);
  if (given.saveBaseline !== undefined) {
    const warning = baselineWarningOf(metrics, plan.isSimulated);
    if (hasPassed) {
      saveBaseline(given.saveBaseline, json);
      if (warning !== null) output.remark(`Warning: ${warning}`);
      output.say(`\nbaseline  ${resolve(given.saveBaseline)}`);
    } else output.remark('The baseline was not saved, because the run failed or was interrupted.');
  }
  if (given.out !== undefined && answer !== null) {
    const draw = ({ title, tables, notes }: TableSection) => drawTables(title, tables, notes);
    const html = drawPage({
      name: plan.name,
      headline: answer.sentence,
      answer: [answer.chart ?? [], resultTables.map(drawTable)].flat(),
      problems,
      details: [
        ...verdicts.map(draw),
        ...(page?.chart && page.chart !== answer.chart ? [page.chart] : []),
        ...(page?.details ?? []),
        ...observations.map(draw),
      ],
      conditions: conditionsOf(plan, config, sides, [
        ...(page?.conditions ?? []),
        ...(fingerprint ? [['Fingerprint', fingerprint] as const] : []),
      ]),
      command,
    });
    writeReportFile(given.out, html);
    output.say(`\nreport  ${resolve(given.out)}`);
  }
  return hasPassed ? ExitStatus.Ok : ExitStatus.Failed;
}

/**
 * Returns a violation for each limit that a side exceeds, for each failed check of a module, and for a
 * new baseline against which every check with `--fail-on-inconclusive` would fail.
 */
async function findViolations(
  { plan, given, sessions }: Setup,
  { runs, metrics }: Results,
): Promise<Violation[]> {
  // With an SLO, the limits decide which steps and sides pass instead.
  const violations = plan.objectives === null ? runs.flatMap((run) => violationsOf(plan, run)) : [];
  for (const session of sessions) {
    const { label } = session.target;
    const message = await session.verify();
    if (message !== null) violations.push({ label, reason: 'verification', message });
    if (!given.failOnInconclusive || given.saveBaseline === undefined) continue;
    const warning = baselineWarningOf(
      metrics.filter(({ side }) => [label, ''].includes(side)),
      plan.isSimulated,
    );
    if (warning !== null) violations.push({ label, reason: 'inconclusive', message: warning });
  }
  return violations;
}
