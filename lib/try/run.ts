/** A run of the tried command: a new cluster with the faults of a plan, and what the command made of it. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Cluster } from '../index.ts';
import type { FaultOptions, FaultsMet } from '../serve/fault-options.ts';
import { Forwarding } from '../serve/forwarding.ts';
import { openOwnCluster } from '../serve/own-cluster.ts';
import { DYNAMO_PORT } from '../serve/ports.ts';
import { clearAddresses, redirectClients, TRY_MARK } from '../serve/test-environment.ts';
import { type InputError, inputErrorOf } from '../terminal/exit.ts';
import { listen } from '../terminal/listen.ts';
import { launchOf, quoteForSh } from './command-line.ts';
import { failedTests, lastLines } from './failed-tests.ts';
import type { ProjectSettings } from './project-settings.ts';
import { writeRunConfig } from './trial/run-config.ts';
import { addReports, readReports, type ServerReport } from './trial/server-reports.ts';
import { Trial, type TrialOptions } from './trial/trial.ts';

export interface RunOptions {
  /** The program and its arguments; a single text is for the shell. */
  readonly command: readonly string[];
  /** 0 takes a free one, `null` that which most programs expect, if it is free. */
  readonly port: number | null;
  readonly redisPort: number;
  readonly settings: ProjectSettings;
  readonly timeoutMs: number;
  /** Gets the output of each run, and what its requests met. */
  readonly directory: string;
  readonly signal: AbortSignal;
  readonly clusters: RunClusters;
}

export interface RunPlan {
  /** Names its files. */
  readonly name: string;
  readonly faults: FaultOptions;
  readonly seed: number;
  readonly trial: TrialOptions;
  /** The files whose tests shall run, for runners that can choose; `null` for all. */
  readonly files: readonly string[] | null;
}

export interface Run extends ServerReport {
  /** `timeout`: it was ended. */
  readonly outcome: 'passed' | 'failed' | 'timeout';
  /** The signal that ended the command, such as `SIGKILL`; `null` if none did. */
  readonly signal: string | null;
  /** Empty if the output does not name them. */
  readonly failed: readonly string[];
  /** The end of the output, if it names no failed test. */
  readonly lastLines: readonly string[];
  /** All that was printed, or the end of it. */
  readonly output: string;
  readonly durationMs: number;
  readonly logFile: string;
  /** That of DynamoDB's requests. */
  readonly port: number;
}

/** The end of a long output has the names. */
const READ_BYTES_MAX = 4 * 1024 * 1024;
const LAST_LINE_COUNT = 5;

/** Each run has a cluster of its own. That of the next one is opened while the present run goes on. */
export class RunClusters {
  private readonly seed: number;
  private next: Promise<Cluster>;

  constructor(seed: number) {
    this.seed = seed;
    this.next = this.open();
  }

  /** The caller closes it. */
  take(): Promise<Cluster> {
    const taken = this.next;
    this.next = this.open();
    return taken;
  }

  private open(): Promise<Cluster> {
    const opened = openOwnCluster({ isInMemory: true, seed: this.seed });
    // Whoever takes it gets the error.
    opened.catch(() => {});
    return opened;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const last = await this.next.catch(() => null);
    await last?.close();
  }
}

/** @throws {InputError} if a port is in use, or the command cannot be started */
export async function runPlan(plan: RunPlan, options: RunOptions): Promise<Run> {
  const { port, redisPort, directory, signal, clusters, settings } = options;
  const { name, faults, seed, trial: trialOptions, files } = plan;
  const logFile = path.join(directory, `${name}.log`);
  // Hidden, because people only look for the other files.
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
  const runVariables = writeRunConfig(reports, { faults, seed, trial: trialOptions, files });
  const env = environmentOf(server, runVariables, reports, settings.variables);
  const startMs = performance.now();
  const status = await runCommand(options, env, logFile);
  const endedBy = signalOf(status);
  signal.throwIfAborted();
  const durationMs = performance.now() - startMs;
  const own = { met: server.faultsMet(), ...trial.report() };
  const { met, asked, events } = addReports(own, readReports(reports));
  writeFaultLog(met, path.join(directory, `${name}.faults`));
  const output = readEnd(logFile);
  const failed = failedTests(output);
  // Tests that end their process can hide that others have failed.
  const isPassed = status === 0 && failed.length === 0;
  const outcome = isPassed ? 'passed' : status === null ? 'timeout' : 'failed';
  const last = failed.length > 0 ? [] : lastLines(output, LAST_LINE_COUNT);
  return {
    outcome,
    signal: endedBy,
    failed,
    lastLines: last,
    output,
    met,
    asked,
    events,
    durationMs,
    logFile,
    port: ownPort,
  };
}

function removeReports(directory: string): void {
  try {
    fs.rmSync(directory, { recursive: true, force: true });
  } catch {
    // A process that outlived the run may still use the directory. The result does not depend on it.
  }
}

/** Shells tell of a signal by a status above this. */
const SIGNALLED = 128;

function signalOf(status: number | null): string | null {
  const number = (status ?? 0) - SIGNALLED;
  const [name = null] =
    Object.entries(os.constants.signals).find(([, value]) => value === number) ?? [];
  return name;
}

/** @returns its exit status, as a shell tells it; `null` if it took too long */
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
    // A server that the tests have left behind would disturb the next run.
    end();
  }
}

function startCommand(
  command: readonly string[],
  env: NodeJS.ProcessEnv,
  logFile: string,
): ChildProcess {
  const { file, args, options } = launchOf(command, env);
  const log = fs.openSync(logFile, 'w');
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
    // Windows reuses pids quickly, so that of an exited command may belong to another program.
    if (child.exitCode !== null || child.signalCode !== null) return;
    spawnSync('taskkill', ['/pid', `${pid}`, '/T', '/F']);
    child.kill();
    return;
  }
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // All of them have ended.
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

/** Writes a line for each fault that a request met. */
function writeFaultLog({ last }: FaultsMet, file: string): void {
  const lines = last.map(({ timeMs, fault, operation, about }) => {
    const time = new Date(timeMs).toISOString().slice(11, -1);
    return `${time} ${fault} ${operation} ${about}\n`;
  });
  fs.writeFileSync(file, lines.join(''));
}

// The environment of the tried command: how its programs find the server, whatever settings a project has, and which module
// all processes of Node.js load first.

type Environment = NodeJS.ProcessEnv;

interface Addresses {
  readonly url: string;
  readonly redisUrl: string;
}

/** Has a module that Python loads first. */
const PYTHON_DIRECTORY = fileURLToPath(new URL('./preload/python', import.meta.url));

/**
 * Lets tools run tests that they have run before with the same files, and keep no result of runs with faults. A daemon
 * would hand on the environment of this run to later ones.
 */
const withoutCaches = (directory: string) => ({
  TURBO_FORCE: 'true',
  TURBO_CACHE_DIR: path.join(directory, 'turbo'),
  TURBO_REMOTE_CACHE_READ_ONLY: 'true',
  NX_SKIP_NX_CACHE: 'true',
  NX_DAEMON: 'false',
});

/**
 * @param given What the processes shall know, besides the addresses.
 * @param directory That of the run.
 * @param names Further variables that have the address of DynamoDB's API in this project.
 */
function environmentOf(
  server: Addresses,
  given: Readonly<Record<string, string>>,
  directory: string,
  names: readonly string[],
): Environment {
  const env: Environment = { ...process.env };
  clearAddresses(env);
  redirectClients(env, server, TRY_MARK);
  for (const name of names) env[name] = server.url;
  // Python's clients would ask a proxy for this machine too.
  for (const name of ['NO_PROXY', 'no_proxy'])
    env[name] = joined(process.env[name], ',', '127.0.0.1,localhost');
  env.PYTHONPATH = joined(PYTHON_DIRECTORY, path.delimiter, env.PYTHONPATH ?? '');
  env.GOFLAGS = joined(env.GOFLAGS, ' ', '-count=1');
  Object.assign(env, withoutCaches(directory), given);
  const option = preloadOption(env, directory);
  env.NODE_OPTIONS = joined(env.NODE_OPTIONS, ' ', `${option[0]} ${quoted(option[1])}`);
  if (process.platform !== 'win32') {
    const first = writeNodeShim(directory, option);
    env.PATH = joined(first, path.delimiter, env.PATH ?? '');
  }
  return env;
}

function joined(first: string | undefined, separator: string, second: string): string {
  return [first, second].filter(Boolean).join(separator);
}

/**
 * Some tools hand on few variables, but this one. So the file that it names has the others. It stays beside the folder,
 * since a process that has outlived its run could start no other without it.
 *
 * Sources run only in releases of Node.js that read TypeScript. In the package there is a single file for all releases.
 */
function preloadOption(env: Environment, directory: string): [flag: string, value: string] {
  const isSource = import.meta.url.endsWith('.ts');
  const name = isSource ? './preload/preload.ts' : './preload/preload.cjs';
  const preload = new URL(name, import.meta.url);
  const changed = Object.entries(env).filter(([one, value]) => process.env[one] !== value);
  const restore = `if (!process.env.RINGLET_TRY) Object.assign(process.env, ${JSON.stringify(Object.fromEntries(changed))});`;
  const file = `${directory}.${isSource ? 'mjs' : 'cjs'}`;
  const load = isSource
    ? `await import(${JSON.stringify(preload.href)});`
    : `require(${JSON.stringify(fileURLToPath(preload))});`;
  fs.writeFileSync(file, `${restore}\n${load}\n`);
  return isSource ? ['--import', pathToFileURL(file).href] : ['--require', file];
}

/**
 * Scripts may replace `NODE_OPTIONS`, as those with `--experimental-vm-modules` for Jest do. So a `node` that comes first in
 * `PATH` starts the next one there with the option.
 *
 * @returns its folder
 */
function writeNodeShim(directory: string, option: readonly string[]): string {
  const own = `${directory}.bin`;
  fs.mkdirSync(own, { recursive: true });
  const script = `#!/bin/sh
case "$NODE_OPTIONS" in
  *${path.basename(directory)}*) ;;
  *) set -- ${option.map(quoteForSh).join(' ')} "$@" ;;
esac
IFS=:
for folder in $PATH; do
  if [ "$folder" != ${quoteForSh(own)} ] && [ -x "$folder/node" ]; then exec "$folder/node" "$@"; fi
done
echo 'node: not found' >&2
exit 127
`;
  fs.writeFileSync(path.join(own, 'node'), script, { mode: 0o755 });
  return own;
}

/** Node.js splits the variable at spaces, and takes backslashes for escapes within quotes. */
function quoted(file: string): string {
  return `"${file.replace(/["\\]/g, '\\$&')}"`;
}
