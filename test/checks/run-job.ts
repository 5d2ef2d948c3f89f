/**
 * Runs the process of one job, with its output in a log file.
 *
 * Invariant: a job ends within its limit and a grace period, whatever its processes do.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { projectFolder } from '../helpers/project/project-files.ts';
import { processTree, timesOf } from './cpu-time.ts';
import type { Job } from './jobs.ts';
import { logFileOf, readLines, type Status } from './results.ts';

/** The time between SIGTERM and SIGKILL, in which the fault suites unmount their disks. */
const GRACE_MS = 10_000;

const hasProcessGroups = process.platform !== 'win32';

export interface Outcome {
  readonly job: Job;
  readonly status: Status;
  readonly logFile: string;
  readonly elapsedSeconds: number;
  readonly cpuSeconds: number;
  /** The share of each check in `cpuSeconds`. */
  readonly cpuSecondsByCheck: ReadonlyMap<string, number>;
  /** The reasons why the job, or some of its tests, were skipped. */
  readonly skipReasons: readonly string[];
}

export async function runJob(job: Job, directory: string, signal: AbortSignal): Promise<Outcome> {
  const logFile = logFileOf(directory, job.name);
  const [cpuFile, missingFile] = [`${logFile}.cpu`, `${logFile}.missing`];
  const removeReports = () => {
    for (const file of [cpuFile, missingFile]) fs.rmSync(file, { force: true });
  };
  removeReports();
  fs.writeFileSync(logFile, `Checks: ${job.checks.join(' ')}\nCommand: ${job.argv.join(' ')}\n`);
  const log = fs.openSync(logFile, 'a');
  const startMs = performance.now();
  const [program = '', ...args] = job.argv;
  const child = spawn(program === 'node' ? process.execPath : program, args, {
    cwd: projectFolder,
    env: {
      NODE_COMPILE_CACHE: path.join(projectFolder, 'node_modules/.cache/compile'),
      ...process.env,
      ...job.env,
      RINGLET_LOGS: directory,
      RINGLET_CPU_FILE: cpuFile,
      RINGLET_MISSING: missingFile,
    },
    stdio: ['ignore', log, log],
    detached: hasProcessGroups,
  });
  fs.closeSync(log);
  const problem = await supervise(child, job.limitSeconds, signal);
  if (problem !== null) fs.appendFileSync(logFile, `\n${problem}\n`);

  const skipReasons = [
    ...readLines(missingFile).map((name) => `some tests need ${name}`),
    ...readLines(logFile).flatMap((line) => /^skipped: (.*)/.exec(line)?.[1] ?? []),
  ];
  const status = problem !== null ? 'failed' : skipReasons.length > 0 ? 'skipped' : 'passed';
  const elapsedSeconds = (performance.now() - startMs) / 1000;
  const cpu = divideCpuTime(job, cpuFile);
  removeReports();
  return { job, status, logFile, elapsedSeconds, skipReasons, ...cpu };
}

/** Waits for a process, and returns why it has failed, or `null` if it has succeeded. */
async function supervise(
  child: ChildProcess,
  limitSeconds: number,
  signal: AbortSignal,
): Promise<string | null> {
  const exited = new Promise<string | null>((resolve) => {
    child.once('error', ({ message }) => resolve(`The job could not start: ${message}.`));
    child.once('exit', (code, name) =>
      resolve(code === 0 ? null : `The job exited with ${name ?? `status ${code}`}.`),
    );
  });
  const { pid } = child;
  if (pid === undefined) return exited;

  const targets = [hasProcessGroups ? -pid : pid];
  let stopReason: string | undefined;
  const stop = (reason: string): void => {
    stopReason ??= reason;
    // Browsers, daemons and the jobs of a nested runner have their own process groups.
    targets.push(...processTree(pid).map((one) => one.pid));
    signalAll(targets, 'SIGTERM');
    timers.push(setTimeout(signalAll, GRACE_MS, targets, 'SIGKILL'));
  };
  const timers = [
    setTimeout(stop, limitSeconds * 1000, `The job did not finish within ${limitSeconds} seconds.`),
  ];
  const onAbort = () => stop('The run was interrupted.');
  signal.addEventListener('abort', onAbort);
  const problem = await exited;
  signal.removeEventListener('abort', onAbort);
  for (const timer of timers) clearTimeout(timer);
  if (hasProcessGroups) signalAll(targets, 'SIGKILL');
  return stopReason ?? problem;
}

function signalAll(targets: readonly number[], name: NodeJS.Signals): void {
  for (const target of targets) {
    try {
      process.kill(target, name);
    } catch {
      // The process has already exited.
    }
  }
}

const readReapedSeconds = () => timesOf(process.pid)?.reapedSeconds ?? 0;

// After an `exec`, the counter already includes the children of the shell.
let reapedSeconds = readReapedSeconds();

/**
 * Returns the CPU time of the job that has just exited. The time that it has not attributed to a
 * check, such as that of its startup, is divided in proportion to the rest.
 */
function divideCpuTime(
  job: Job,
  cpuFile: string,
): Pick<Outcome, 'cpuSeconds' | 'cpuSecondsByCheck'> {
  const before = reapedSeconds;
  reapedSeconds = readReapedSeconds();
  // Each check starts with one clock tick, which is the resolution of the measurement.
  const weights = new Map(job.checks.map((name) => [name, 0.01]));
  let reportedSeconds = 0;
  for (const [name, seconds] of readLines(cpuFile).map((line) => JSON.parse(line))) {
    weights.set(name, weights.get(name)! + seconds);
    reportedSeconds += seconds;
  }
  // Only the job's own report includes the processes that it has not waited for.
  const cpuSeconds = Math.max(reapedSeconds - before, reportedSeconds);
  const scale = cpuSeconds / [...weights.values()].reduce((sum, weight) => sum + weight);
  const shares = [...weights].map(([name, weight]) => [name, weight * scale] as const);
  return { cpuSeconds, cpuSecondsByCheck: new Map(shares) };
}

/** Returns the outcome of a job that cannot start, because another one has not passed. */
export function blockJob(job: Job, directory: string, need: string): Outcome {
  const logFile = logFileOf(directory, job.name);
  fs.writeFileSync(logFile, `The job did not start, because ${need} has not passed.\n`);
  const times = { elapsedSeconds: 0, cpuSeconds: 0, cpuSecondsByCheck: new Map() };
  return { job, status: 'failed', logFile, skipReasons: [], ...times };
}
