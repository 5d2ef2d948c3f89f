/**
 * Executes the test command once. A run starts servers on a fresh cluster with the faults of a
 * plan, spawns the command, and collects its outcome, its failed tests and the recorded requests.
 */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { FaultOptions, FaultsMet } from '../../emulators/fault-options.ts';
import { Forwarding } from '../../emulators/forwarding.ts';
import { listen } from '../../emulators/listen.ts';
import { DYNAMO_PORT } from '../../emulators/ports.ts';
import { type InputError, inputErrorOf } from '../../terminal/exit.ts';
import { PRIVATE_MODE } from '../../terminal/output-file.ts';
import { environmentOf } from './child-environment.ts';
import { launchOf } from './command-line.ts';
import { failedTests, lastLines, reasonOf } from './failed-tests.ts';
import type { ProjectSettings } from './project-settings.ts';
import type { RunClusters } from './run-clusters.ts';
import { isSameTest } from './test-names.ts';
import { readFailures, type TestFailure } from './trial/reported-failures.ts';
import { writeRunConfig } from './trial/run-config.ts';
import { addReports, readReports, type ServerReport } from './trial/server-reports.ts';
import { Trial, type TrialOptions } from './trial/trial.ts';

export interface RunOptions {
  /** The program and its arguments. A single string is run by the shell. */
  readonly command: readonly string[];
  /**
   * The DynamoDB port. 0 selects a free port, and `null` selects the standard port 8000 if it is
   * free.
   */
  readonly port: number | null;
  readonly redisPort: number;
  readonly settings: ProjectSettings;
  /** False if the tests must run without the default for `AWS_REGION`. @default true */
  readonly setsRegion?: boolean;
  readonly timeoutMs: number;
  /** The log directory, which receives each run's output and its list of injected faults. */
  readonly directory: string;
  readonly signal: AbortSignal;
  readonly clusters: RunClusters;
}

export interface RunPlan {
  /** The run's name, which is the base name of its log files. */
  readonly name: string;
  readonly faults: FaultOptions;
  readonly seed: number;
  readonly trial: TrialOptions;
  /** The test files to run if the runner supports selecting files, or `null` for all. */
  readonly files: readonly string[] | null;
  /** The only test to run if the runner supports that, or `null` for all. */
  readonly test: string | null;
}

export interface Run extends ServerReport {
  /** How the command ended. `timeout` means that it was killed for exceeding its time limit. */
  readonly outcome: 'passed' | 'failed' | 'timeout';
  /** The signal that ended the command, such as `SIGKILL`; `null` if none did. */
  readonly signal: string | null;
  /** The names of the failed tests. The array is empty if the output names none. */
  readonly failed: readonly string[];
  /** The failures that the hooks for Mocha and pytest have reported. */
  readonly reported: readonly TestFailure[];
  /** The end of the output, if it names no failed test. */
  readonly lastLines: readonly string[];
  /** The command's output, or only its end if it is very long. */
  readonly output: string;
  readonly durationMs: number;
  readonly logFile: string;
  /** The port on which the server accepted DynamoDB requests. */
  readonly port: number;
}

/**
 * Only this many bytes at the end of the output are parsed, since runners list their failed tests
 * last.
 */
const READ_BYTES_MAX = 4 * 1024 * 1024;
const LAST_LINE_COUNT = 5;
/** Matches the name under which Mocha prints the failure of a test's hook. */
const MOCHA_HOOK = /^"\w+ each" hook.* for "(.*)"$/;

/**
 * Runs the test command once against a fresh cluster with the plan's faults.
 * @throws {InputError} if a port is in use, or the command cannot be started
 */
export async function runPlan(plan: RunPlan, options: RunOptions): Promise<Run> {
  const { port, redisPort, directory, signal, clusters, settings } = options;
  const { name, faults, seed, trial: trialOptions, files, test } = plan;
  const logFile = path.join(directory, `${name}.log`);
  // The directory for the test servers' reports is hidden, because users only need the logs and bug
  // reports.
  const reports = fs.mkdtempSync(path.join(directory, `.${name}-`));
  using _removal = { [Symbol.dispose]: () => removeReports(reports) };
  const trial = new Trial(trialOptions);
  await using cluster = await clusters.take();
  const serve = (chosen: number) =>
    listen(cluster, { port: chosen, redisPort, seed, faults }, trial);
  await using server = await (port === null
    ? serve(DYNAMO_PORT).catch(() => serve(0))
    : serve(port));
  const ownPort = Number(new URL(server.url).port);
  await using _forwarding = await Forwarding.open(
    settings.ports.filter((one) => one !== ownPort),
    ownPort,
  );
  const runVariables = writeRunConfig(reports, { faults, seed, trial: trialOptions, files, test });
  const env = environmentOf(server, runVariables, reports, options.setsRegion);
  const startMs = performance.now();
  const status = await runCommand(options, env, logFile);
  const endedBy = signalOf(status);
  signal.throwIfAborted();
  const durationMs = performance.now() - startMs;
  const own = { met: server.faultsMet(), ...trial.report() };
  const { met, asked, events, observations } = addReports(own, readReports(reports));
  writeFaultLog(met, path.join(directory, `${name}.faults`));
  const output = readEnd(logFile);
  const reported = readFailures(reports);
  const named = [...new Set(reported.map((one) => one.test))];
  // A command may start several runners, of which only some have a hook.
  const printed = failedTests(output).filter(
    (one) => !named.some((other) => isSameTest(other, one.replace(MOCHA_HOOK, '$1'))),
  );
  const failed = [...named, ...printed];
  // The exit status alone is not enough, because a test that calls `process.exit(0)` can hide
  // earlier failures.
  const isPassed = status === 0 && failed.length === 0;
  const outcome = isPassed ? 'passed' : status === null ? 'timeout' : 'failed';
  const last = failed.length > 0 ? [] : lastLines(output, LAST_LINE_COUNT);
  return {
    outcome,
    signal: endedBy,
    failed,
    reported,
    lastLines: last,
    output,
    met,
    asked,
    events,
    observations,
    durationMs,
    logFile,
    port: ownPort,
  };
}

/** Returns the error of a test that has failed in a run, on one line and in full. */
export function failureOf(run: Run, test: string): Omit<TestFailure, 'test'> {
  const { error, text } =
    run.reported.find((one) => one.test === test) ?? reasonOf(run.output, test);
  return { error: error || endOf(run), text };
}

/** Describes how a run ended, for when its output has no error message for the test. */
function endOf({ outcome, signal, lastLines: [first = 'the tests failed'] }: Run): string {
  if (outcome === 'timeout') return 'the tests timed out';
  return signal === null ? first : `the tests were killed by ${signal}`;
}

function removeReports(directory: string): void {
  try {
    fs.rmSync(directory, { recursive: true, force: true });
  } catch {
    // A process that outlived the run may still use the directory. The result does not depend on it.
  }
}

/** Shells report death by a signal as this number plus the signal's number. */
const SIGNALLED = 128;

function signalOf(status: number | null): string | null {
  const number = (status ?? 0) - SIGNALLED;
  const [name = null] =
    Object.entries(os.constants.signals).find(([, value]) => value === number) ?? [];
  return name;
}

/**
 * Runs the command, and returns its exit status as a shell would report it, or `null` if it timed
 * out.
 */
async function runCommand(
  { command, timeoutMs, signal }: RunOptions,
  env: NodeJS.ProcessEnv,
  logFile: string,
): Promise<number | null> {
  const child = startCommand(command, env, logFile);
  const end = () => killProcessTree(child);
  signal.addEventListener('abort', end);
  let hasTimedOut = false;
  const timer = setTimeout(() => {
    hasTimedOut = true;
    end();
  }, timeoutMs);
  try {
    return await new Promise((resolve, reject) => {
      child.on('error', (error) => reject(startError(command, error)));
      child.on('exit', (status, name) => {
        const signalled = SIGNALLED + os.constants.signals[name ?? 'SIGKILL'];
        resolve(hasTimedOut ? null : (status ?? signalled));
      });
    });
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', end);
    // Leftover processes are killed, because a server that the tests left running would disturb the
    // next run.
    end();
  }
}

function startCommand(
  command: readonly string[],
  env: NodeJS.ProcessEnv,
  logFile: string,
): ChildProcess {
  const { file, args, options } = launchOf(command, env);
  const log = fs.openSync(logFile, 'w', PRIVATE_MODE);
  try {
    // A process group lets `killProcessTree` reach the processes that a test runner starts.
    const detached = process.platform !== 'win32';
    return spawn(file, args, { ...options, stdio: ['ignore', log, log], detached });
  } catch (error) {
    throw startError(command, error);
  } finally {
    fs.closeSync(log);
  }
}

function startError([program]: readonly string[], error: unknown): InputError {
  const advice = 'Check that it is installed and executable.';
  return inputErrorOf(`Cannot run the test command ${program}`, error, advice);
}

/** Kills the command and the processes that it has started. */
function killProcessTree(child: ChildProcess): void {
  const { pid } = child;
  if (pid === undefined) return;
  if (process.platform === 'win32') {
    // Windows reuses pids quickly, so the pid of an exited command may already belong to another
    // program.
    if (child.exitCode !== null || child.signalCode !== null) return;
    spawnSync('taskkill', ['/pid', `${pid}`, '/T', '/F']);
    child.kill();
    return;
  }
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // All processes of the group have already exited.
  }
}

function readEnd(file: string): string {
  const { size } = fs.statSync(file);
  const start = Math.max(0, size - READ_BYTES_MAX);
  const bytes = Buffer.alloc(size - start);
  const opened = fs.openSync(file, 'r');
  try {
    fs.readSync(opened, bytes, 0, bytes.length, start);
  } finally {
    fs.closeSync(opened);
  }
  return bytes.toString();
}

/** Writes a file with one line for each injected fault. */
function writeFaultLog({ last }: FaultsMet, file: string): void {
  const lines = last.map(({ timeMs, fault, operation, about }) => {
    const time = new Date(timeMs).toISOString().slice(11, -1);
    return `${time} ${fault} ${operation} ${about}\n`;
  });
  fs.writeFileSync(file, lines.join(''), { mode: PRIVATE_MODE });
}
