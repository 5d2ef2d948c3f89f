/**
 * Detects when the npm process that started this command has exited, so that the command can shut
 * down too. Killing npm does not stop the command, because npm forwards the signal only to its
 * shell. The orphaned command would keep its port and its files.
 */

import { isRunning, statusOf } from '../../workers/system/processes.ts';

const WATCH_INTERVAL_MS = 500;

/**
 * Matches the `ringlet` command in a package.json script, or in the quoted form that `npx` uses.
 */
const OWN_COMMAND = /(?:^|[\s'"/;&|(])(?:ringlet|lib\/cli\/main\.ts)(?=$|[\s'"])/;

/** Matches an `&` that runs a command in the background, but not `&&` or `2>&1`. */
const BACKGROUND = /(?<![&>])&(?![&>\d])/;

const SHELL = /^(?:ba|da|k|z)?sh$/;

/**
 * True if npm, or a package manager that sets the same variables, runs this command in the
 * foreground of a script. A command that a script starts in the background is meant to outlive npm.
 */
export function isStartedByNpm({ npm_lifecycle_script: script = '' }: NodeJS.ProcessEnv): boolean {
  return OWN_COMMAND.test(script) && !BACKGROUND.test(script);
}

/**
 * Calls `onGone` once when npm, or the shell through which npm started this process, has exited.
 */
export function watchNpmParent(env: NodeJS.ProcessEnv, onGone: () => void): void {
  if (!isStartedByNpm(env)) return;
  const { ppid } = process;
  // npm runs scripts in a shell, which survives if npm is killed abruptly. The shell's parent is
  // therefore watched too.
  const parent = statusOf(ppid);
  const npm = parent !== null && SHELL.test(parent.name) ? parent.parent : null;
  const timer = setInterval(() => {
    // Windows does not change the parent PID of an orphan, so the parent must also be checked
    // directly.
    const isParentAlive = process.ppid === ppid && isRunning(ppid);
    if (isParentAlive && (npm === null || statusOf(ppid)?.parent === npm)) return;
    clearInterval(timer);
    onGone();
  }, WATCH_INTERVAL_MS);
  timer.unref();
}
