/**
 * `ringlet start --background`: starts the background process, and waits until it is ready.
 *
 * Invariants:
 * 1. If this command fails or is interrupted, the background process has exited.
 * 2. The background process keeps none of the caller's file descriptors, so it holds none of the
 *    caller's locks, and a shell that captures the output does not wait.
 */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import {
  checkNotBackupTarget,
  inheritOwner,
  isServed,
  prepareDirectory,
} from '../../../workers/internal.ts';
import { childProcessOptions } from '../../../workers/system/node-options.ts';
import { untilAborted } from '../../core/base/until-aborted.ts';
import { resolveConfig } from '../../core/config/resolve-config.ts';
import { quote } from '../../core/errors.ts';
import { asInput, ExitStatus, errorLine, InputError } from '../../terminal/exit.ts';
import { clusterOptionsOf } from '../../terminal/options.ts';
import type { Output } from '../../terminal/output.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import { runBackgroundProcess } from './background-process.ts';
import { inheritableDescriptors } from './inherited-descriptors.ts';
import {
  ARGUMENTS_VARIABLE,
  alreadyRunningError,
  type BackgroundArguments,
  type BackgroundTask,
  type StartupMessage,
  type StartupOutcome,
} from './messages.ts';

const LOG_FILE = 'ringlet.log';

/** @param main The entry file of the `ringlet` command, which the background process runs. */
export async function startInBackground(
  main: string,
  given: BackgroundArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const inherited = process.env[ARGUMENTS_VARIABLE];
  if (inherited !== undefined) return runBackgroundProcess(JSON.parse(inherited), terminal);
  const { output, signal } = terminal;
  const dataDir = prepareDirectory(await checkArguments(given));
  checkNotBackupTarget(dataDir);
  const logFile = path.join(dataDir, LOG_FILE);
  const child = spawnProcess(main, given, dataDir, logFile);
  const exited = new Promise((resolve) => child.once('exit', resolve).once('error', resolve));
  let outcome: StartupOutcome | undefined;
  try {
    outcome = await untilAborted(awaitStartup(child, logFile, output), signal);
  } finally {
    // The background process shuts down if the channel closes without this confirmation.
    if (outcome?.type === 'ready') await new Promise((resolve) => child.send('detach', resolve));
    if (child.connected) child.disconnect();
    if (outcome?.type === 'ready') child.unref();
    else await exited;
  }
  if (outcome.type === 'failed') {
    output.remark(outcome.line);
    return outcome.status;
  }
  output.say(
    `The cluster is running in the background as process ${child.pid}, and logs to ${logFile}`,
  );
  output.result({ pid: child.pid, dataDir, logFile, ...outcome.addresses });
  return ExitStatus.Ok;
}

/** Rejects invalid options before anything is created, and returns the data directory. */
async function checkArguments(given: BackgroundArguments): Promise<string> {
  const { data, durability } = given;
  if (data === undefined) {
    throw new InputError(
      '--background requires --data, because `ringlet ctl` and `ringlet stop` find the cluster through its directory.',
    );
  }
  if (durability === 'memory') {
    throw new InputError(
      '--background cannot be used with --durability memory. Use --durability normal for faster writes.',
    );
  }
  resolveConfig(clusterOptionsOf(given), { coreCount: 1, randomSeed: 0 });
  if (await isServed(data)) throw alreadyRunningError(data);
  return data;
}

function spawnProcess(
  main: string,
  given: BackgroundArguments,
  dataDir: string,
  logFile: string,
): ChildProcess {
  const { O_APPEND, O_CREAT, O_NOFOLLOW = 0, O_WRONLY } = fs.constants;
  const log = asInput(`Cannot write to the log file ${quote(logFile)}`, () =>
    fs.openSync(logFile, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW, 0o600),
  );
  inheritOwner(log, logFile);
  const stdio: StdioOptions = ['ignore', log, log, 'ipc'];
  const descriptors = inheritableDescriptors().filter((one) => one >= stdio.length);
  const task: BackgroundTask = { given: { ...given, data: dataDir }, descriptors };
  const options = childProcessOptions();
  // With this variable, the process would shut down when npm or npx exits.
  const { npm_lifecycle_script: _, ...env } = options.env;
  try {
    return spawn(
      process.execPath,
      [...options.execArgv, main, 'start', '--background', '--data', dataDir],
      {
        detached: true,
        windowsHide: true,
        stdio,
        env: { ...env, [ARGUMENTS_VARIABLE]: JSON.stringify(task) },
      },
    );
  } finally {
    fs.closeSync(log);
  }
}

/** Prints the output of the background process until it is ready or has failed. */
function awaitStartup(
  child: ChildProcess,
  logFile: string,
  output: Output,
): Promise<StartupOutcome> {
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('message', (message: StartupMessage) => {
      if (message.type === 'ready' || message.type === 'failed') resolve(message);
      else output[message.type](message.line);
    });
    child.once('close', (status, signal) => {
      const problem = `The background process exited during startup (${signal ?? `status ${status}`}). See ${quote(logFile)}.`;
      resolve({ type: 'failed', line: errorLine(new Error(problem)), status: ExitStatus.Failed });
    });
  });
}
