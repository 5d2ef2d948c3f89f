/**
 * The `ringlet try` command. It runs an application's tests with injected production faults, and
 * reports each call site that mishandles one. The implementation is in `lib/try/`.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { suggestion } from '../core/base/suggestion.ts';
import { quote } from '../core/errors.ts';
import { DYNAMO_PORT } from '../serve/ports.ts';
import { asInput, ExitStatus, InputError } from '../terminal/exit.ts';
import type { Output } from '../terminal/output.ts';
import type { Terminal } from '../terminal/with-cluster.ts';
import { removeBugReports, writeBugReport } from '../try/bug-report.ts';
import { formatCommand } from '../try/command-line.ts';
import { reportsPasses } from '../try/failed-tests.ts';
import { describeRuns, hasEndedBadly, unexplainedIn } from '../try/json-report.ts';
import { type Finding, type PlanResult, PlanRunner } from '../try/plan-runner.ts';
import { MIXED, narrow, type Plan, planNames, plansOf } from '../try/plans.ts';
import { NO_SETTINGS, readSettings } from '../try/project-settings.ts';
import {
  lineOfFinding,
  linesOfBaseline,
  linesOfEnd,
  NAMED_COUNT_MAX,
  nameOfFault,
} from '../try/report.ts';
import type { Run } from '../try/run.ts';
import { RunClusters } from '../try/run-clusters.ts';
import type { SuiteOptions } from '../try/suite-runner.ts';

/** The command's options, as commander parses them. */
export interface TryArguments {
  readonly only?: readonly string[];
  readonly mixed?: number;
  readonly seed: number;
  readonly timeout?: number;
  readonly logs?: string;
  readonly port?: number;
  readonly redisPort: number;
  readonly json?: boolean;
}

/** The number of runs with mixed faults if `--only` names `mixed` and `--mixed` is not given. */
const MIXED_COUNT = 3;

/** The default timeout of the baseline run, which runs the tests without faults. */
const BASELINE_TIMEOUT_MS = 3_600_000;
/**
 * If the baseline run (the tests without faults) takes longer than this, the command warns that the
 * tests may be hanging.
 */
const HINT_MS = 60_000;
const LATER_TIMEOUT_MS = 60_000;
/**
 * Faults slow tests down, so the default timeout of a run with faults is at least this multiple of
 * the duration of the run without faults.
 */
const SLOWDOWN_MAX = 10;

export async function tryCommand(
  command: readonly string[],
  given: TryArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  const { only = null, seed, timeout } = given;
  const mixed = given.mixed ?? (only?.includes(MIXED) ? MIXED_COUNT : 0);
  const unknown = only?.find((name) => !planNames.includes(name));
  if (unknown !== undefined) {
    const advice = suggestion(unknown, planNames) || `Valid faults are: ${planNames.join(', ')}.`;
    throw new InputError(`Unknown fault ${quote(unknown)} in --only. ${advice}`);
  }
  const wanted = plansOf(only, seed, mixed);
  if (wanted.length === 0)
    throw new InputError(
      `--only ${MIXED} with --mixed 0 selects no runs. Set --mixed to 1 or more, or omit it.`,
    );
  const directory = openDirectory(given.logs);
  const { redisPort, port = null } = given;
  const timeoutMs = timeout === undefined ? null : timeout * 1000;
  const root = process.cwd();
  await using clusters = new RunClusters(seed);
  const bugReports: string[] = [];
  const onFinding = (finding: Finding) => {
    const repeat = reproductionCommand(command, given, finding.plan, nameOfFault(finding));
    bugReports.push(writeBugReport(finding, { directory, number: bugReports.length + 1, repeat }));
    output.say(lineOfFinding(finding));
  };
  const program: SuiteOptions = {
    ...{ command, root, seed, port, redisPort, directory, signal, clusters },
    settings: port === null ? readSettings(root) : NO_SETTINGS,
    timeoutMs: timeoutMs ?? BASELINE_TIMEOUT_MS,
    missesEarlierCalls: only !== null,
  };
  const runs = new PlanRunner(program, onFinding);
  const laterTimeoutMs = (durationMs: number) =>
    timeoutMs ?? Math.max(LATER_TIMEOUT_MS, SLOWDOWN_MAX * durationMs);
  const baseline = await withHint(output, directory, () => runs.runBaseline(laterTimeoutMs));
  checkBaseline(baseline, port === null);
  for (const line of linesOfBaseline(command, baseline, directory)) output.say(line);
  const plans = wanted.flatMap((plan) => narrow(plan, (fault) => runs.isInjectable(fault)) ?? []);
  const results: PlanResult[] = [];
  for (const plan of plans) results.push(await runs.run(plan));
  for (const line of linesOfEnd(wanted, results, bugReports, only !== null, baseline.asked))
    output.say(line);
  const findings = results.flatMap((one) => one.findings);
  output.result({
    command,
    folder: directory,
    requestCount: baseline.met.requestCount,
    failedBefore: baseline.failed,
    findings: findings.map((finding, index) => {
      const { suspect, error, tests, withFault, without } = finding;
      const { place: parent, request } = suspect;
      const fault = nameOfFault(finding);
      return {
        fault,
        place: parent,
        request,
        error,
        tests,
        withFault,
        without,
        story: bugReports[index],
      };
    }),
    unexplained: results.flatMap(unexplainedIn),
    runs: describeRuns(wanted, results, baseline, (plan, kind) =>
      reproductionCommand(command, given, plan, kind),
    ),
  });
  return findings.length > 0 || results.some(hasEndedBadly) ? ExitStatus.Failed : ExitStatus.Ok;
}

async function withHint(output: Output, directory: string, work: () => Promise<Run>): Promise<Run> {
  const hint = setTimeout(() => {
    const file = path.join(directory, 'none.log');
    output.say(
      `The baseline run (without faults) has not finished yet. Its output is in ${file}. If the tests hang, stop them with Ctrl-C or set --timeout.`,
    );
  }, HINT_MS);
  try {
    return await work();
  } finally {
    clearTimeout(hint);
  }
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

const NO_REQUEST =
  "The tests sent no requests to Ringlet's server. Make the application read its endpoint from AWS_ENDPOINT_URL_DYNAMODB or REDIS_URL, or pass the port that it uses with --port or --redis-port.";

/** Matches the messages of shells and npm about a missing command or script. */
const NOT_BEGUN = /not found|not recognized as|missing script|no test specified/i;

/**
 * Checks that the baseline run (the tests without faults) can be compared with the later runs that
 * inject faults.
 * @param isFree True if the user did not pass `--port`.
 * @throws {InputError} if the tests did not complete or sent no requests
 */
function checkBaseline(run: Run, isFree: boolean): void {
  const { outcome, signal, failed, lastLines, output, met, logFile, port } = run;
  const hasRequests = met.requestCount > 0;
  const isTaken = isFree && port !== DYNAMO_PORT;
  const noRequest = isTaken
    ? `${NO_REQUEST} The usual DynamoDB port, ${DYNAMO_PORT}, is in use by another process.`
    : NO_REQUEST;
  // If the tests failed without sending a request, they probably could not reach the server. The
  // exception is output which shows that the test command did not start at all.
  const advice =
    hasRequests || NOT_BEGUN.test(lastLines.join('\n'))
      ? 'Make the command pass on its own first.'
      : noRequest;
  // A nonzero exit status is acceptable if the tests ran, because some commands fail even after all
  // tests have passed.
  const isNamed = failed.length > 0 || reportsPasses(output);
  const isComplete = outcome === 'failed' && signal === null && isNamed;
  const isUsable = outcome === 'passed' || (isComplete && hasRequests);
  if (!isUsable) {
    const ended = signal === null ? 'failed' : `were killed by ${signal}`;
    const what = outcome === 'timeout' ? 'timed out' : ended;
    const named = [...failed, ...lastLines].slice(0, NAMED_COUNT_MAX).join('; ');
    const reason = named === '' ? ' and printed nothing' : `: ${named} (full output in ${logFile})`;
    throw new InputError(`The tests ${what} before any fault was injected${reason}. ${advice}`);
  }
  if (!hasRequests) throw new InputError(noRequest);
}

/**
 * Returns the `ringlet try` command line that repeats one test run with the same faults and seed.
 * @param only The comma-separated faults to include, by default all faults of the run's plan.
 */
function reproductionCommand(
  command: readonly string[],
  { port, redisPort }: TryArguments,
  { name, kinds, seed }: Plan,
  only = kinds.map((kind) => kind.name).join(','),
): string {
  const isMixed = name.startsWith(MIXED);
  const options = [
    `--only ${isMixed ? MIXED : only}`,
    ...(isMixed ? ['--mixed 1'] : []),
    `--seed ${seed}`,
    ...(port ? [`--port ${port}`] : []),
    ...(redisPort === 0 ? [] : [`--redis-port ${redisPort}`]),
  ];
  return `npx ringlet try ${options.join(' ')} -- ${formatCommand(command)}`;
}
