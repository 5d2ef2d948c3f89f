/**
 * The `ringlet try` command. It runs an application's tests with injected production faults, and
 * diagnoses each line that mishandles one. The implementation is in `lib/testing/try/`.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { suggestion } from '../core/base/suggestion.ts';
import { quote } from '../core/errors.ts';
import { asInput, ExitStatus, InputError } from '../terminal/exit.ts';
import { type Output, plural } from '../terminal/output.ts';
import { checkOutputFile, writeOutputFile } from '../terminal/output-file.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { readBaseline } from '../testing/try/baseline-file.ts';
import {
  type BaselineEntry,
  entryOf,
  formatBaseline,
  matchBaseline,
} from '../testing/try/findings/baseline.ts';
import { isAtLeast, type Severity } from '../testing/try/findings/finding.ts';
import { type Investigation, investigate } from '../testing/try/investigation.ts';
import { checkNames, MIXED, onlyNames, type Plan, plansOf } from '../testing/try/plans.ts';
import { NO_SETTINGS, readSettings } from '../testing/try/project-settings.ts';
import { annotationOf } from '../testing/try/reports/annotations.ts';
import {
  bugReportFileOf,
  bugReportOf,
  removeBugReports,
} from '../testing/try/reports/bug-report.ts';
import { linesOfOutcome } from '../testing/try/reports/console.ts';
import { jsonOf } from '../testing/try/reports/json-report.ts';
import type { Outcome } from '../testing/try/reports/outcome.ts';
import { Progress } from '../testing/try/reports/progress.ts';
import { repositoryPaths } from '../testing/try/reports/repository-paths.ts';
import { sarifOf } from '../testing/try/reports/sarif.ts';
import { commandForFinding, type Invocation } from '../testing/try/reproduction.ts';
import { RunClusters } from '../testing/try/run-clusters.ts';
import { WHOLE_RUN } from '../testing/try/test-names.ts';

/** The command's options, as commander parses them. */
export interface TryArguments extends Omit<Invocation, 'command'> {
  readonly only?: readonly string[];
  readonly mixed?: number;
  readonly timeout?: number;
  /** The time budget in milliseconds. */
  readonly budget?: number;
  readonly test?: string;
  readonly testFile?: string;
  readonly baseline?: string;
  readonly updateBaseline?: boolean;
  readonly failOn: Severity;
  readonly sarif?: string;
  readonly annotations?: boolean;
  readonly logs?: string;
  readonly json?: boolean;
}

/** The number of runs with mixed faults if `--only` names `mixed` and `--mixed` is not given. */
const MIXED_COUNT = 3;

const statuses = {
  passed: ExitStatus.Ok,
  failed: ExitStatus.Failed,
  untested: ExitStatus.Untested,
};

export async function tryCommand(
  command: readonly string[],
  given: TryArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  const { only = null, seed, timeout, budget = Number.POSITIVE_INFINITY } = given;
  const { redisPort, port = null, testCode = [], test = null, testFile = null } = given;
  const endMs = performance.now() + budget;
  const wanted = wantedPlans(given);
  if (testFile !== null && !fs.existsSync(testFile)) {
    throw new InputError(`The file ${quote(testFile)} in --test-file does not exist.`);
  }
  const entries = await readBaseline(given.baseline, given.updateBaseline ?? false);
  if (given.sarif !== undefined) checkOutputFile(given.sarif);
  const directory = openDirectory(given.logs);
  const root = process.cwd();
  await using clusters = new RunClusters(seed);
  const investigation = await investigate(wanted, only, {
    ...{ command, root, seed, port, redisPort, directory, signal, clusters },
    ...{ endMs, testCode, test, testFile },
    settings: port === null ? readSettings(root) : NO_SETTINGS,
    timeoutMs: timeout === undefined ? null : timeout * 1000,
    missesEarlierCalls: only !== null,
    listener: new Progress(output, directory),
  });
  const invocation = { ...given, command };
  const baseline = given.updateBaseline
    ? updateBaseline(given, entries, investigation, output)
    : entries;
  const outcome = judge(investigation, baseline, invocation, directory);
  writeReports({ ...outcome, wanted }, invocation, directory, output);
  return statuses[outcome.verdict];
}

function wantedPlans({ only, seed, mixed }: TryArguments): Plan[] {
  const unknown = only?.find((name) => !onlyNames.includes(name));
  if (unknown !== undefined) {
    const advice = suggestion(unknown, onlyNames) || `Valid faults are: ${onlyNames.join(', ')}.`;
    throw new InputError(`Unknown fault ${quote(unknown)} in --only. ${advice}`);
  }
  const wanted = plansOf(only ?? null, seed, mixed ?? (only?.includes(MIXED) ? MIXED_COUNT : 0));
  if (wanted.length > 0 || Object.values(checkNames).some((name) => only?.includes(name)))
    return wanted;
  throw new InputError(
    `--only ${MIXED} with --mixed 0 selects no runs. Set --mixed to 1 or more, or omit it.`,
  );
}

/** True if the command would have found the finding of a baseline entry, had it still existed. */
function isTested(entry: BaselineEntry, given: TryArguments, done: Investigation): boolean {
  const { fault, file } = entry;
  const { only, test, testFile } = given;
  const isWhole = done.isComplete && done.isMeaningful && (test ?? testFile) === undefined;
  const byDefault = [
    ...plansOf(null, 0, 0)[0]!.kinds.map(({ name }) => name),
    ...Object.values(checkNames),
  ];
  // The entry may come from a run with `--only`, in which reads also miss the writes of earlier calls.
  const isWeaker = only === undefined && ['stale-reads', 'late-indexes'].includes(fault);
  return (
    isWhole && (only ?? byDefault).includes(fault) && !isWeaker && !done.untestedFiles.has(file)
  );
}

/** Rewrites the baseline so that it accepts all findings, and returns its new entries. */
function updateBaseline(
  given: TryArguments,
  entries: readonly BaselineEntry[],
  done: Investigation,
  output: Output,
): readonly BaselineEntry[] {
  const { accepted, unused } = matchBaseline(entries, done.findings);
  const updated = [
    ...done.findings.map((finding) => ({ ...accepted.get(finding), ...entryOf(finding) })),
    ...unused.filter((entry) => !isTested(entry, given, done)),
  ];
  writeOutputFile(given.baseline!, formatBaseline(updated), { isPublic: true });
  output.remark(`Wrote ${plural(updated.length, 'accepted finding')} to ${given.baseline}.`);
  return updated;
}

function judge(
  done: Investigation,
  entries: readonly BaselineEntry[],
  invocation: Invocation & TryArguments,
  directory: string,
): Omit<Outcome, 'wanted'> {
  const { accepted, unused } = matchBaseline(entries, done.findings);
  const findings = done.findings.map((finding, index) => ({
    ...finding,
    acceptedBy: accepted.get(finding) ?? null,
    repeat: commandForFinding(invocation, finding),
    reportFile: bugReportFileOf(directory, finding, index + 1),
  }));
  const hasFailed =
    findings.some((one) => one.acceptedBy === null && isAtLeast(one.severity, invocation.failOn)) ||
    done.results.some(({ unexplained }) => unexplained.includes(WHOLE_RUN));
  // A failure whose cause was not confirmed in time may be a bug, so the result is not a pass.
  const isOpen = done.results.some((one) => !one.isComplete && one.unexplained.length > 0);
  const verdict = hasFailed ? 'failed' : done.isMeaningful && !isOpen ? 'passed' : 'untested';
  const outdated = unused.filter((entry) => isTested(entry, invocation, done));
  return { ...done, findings, outdated, verdict };
}

function writeReports(
  outcome: Outcome,
  invocation: Invocation & TryArguments,
  directory: string,
  output: Output,
): void {
  const { only, sarif, annotations = process.env.GITHUB_ACTIONS === 'true' } = invocation;
  const pathOf = repositoryPaths(process.cwd());
  for (const finding of outcome.findings) {
    writeOutputFile(finding.reportFile, bugReportOf(finding));
    if (!annotations || finding.acceptedBy !== null) continue;
    // GitHub reads commands from both streams, and stdout must be valid JSON with `--json`.
    (output.isJson ? output.remark : output.say)(annotationOf(finding, pathOf));
  }
  for (const line of linesOfOutcome(outcome, only !== undefined)) output.say(line);
  output.result(jsonOf(outcome, invocation, directory));
  if (sarif === undefined) return;
  writeOutputFile(sarif, `${JSON.stringify(sarifOf(outcome, pathOf), null, 2)}\n`, {
    isPublic: true,
  });
}

function openDirectory(given: string | undefined): string {
  if (given === undefined) {
    const parent = os.tmpdir();
    return asInput(
      `Cannot create a log directory in ${quote(parent)}`,
      () => fs.mkdtempSync(path.join(parent, 'ringlet-try-')),
      'Pass a writable directory with --logs, or set TMPDIR.',
    );
  }
  // The path must be absolute, because tests may run in other working directories.
  const directory = path.resolve(given);
  asInput(
    `Cannot create the log directory ${quote(directory)}`,
    () => {
      fs.mkdirSync(directory, { recursive: true });
      removeBugReports(directory);
    },
    'Pass a writable directory with --logs.',
  );
  return directory;
}
