/**
 * Ends a command with the npm that has started it. `kill` reaches only npm: it passes the signal on to a shell at most,
 * and the command would go on with its port and its files.
 */

import { isRunning, statusOf } from '../../workers/system/processes.ts';

const WATCH_INTERVAL_MS = 500;

/** The command as a script of package.json has it; `npx` puts it in quotes. */
const OWN_COMMAND = /(?:^|[\s'"/;&|(])(?:ringlet|lib\/cli\/main\.ts)(?=$|[\s'"])/;

/** `&` after a command, but neither `&&` nor `2>&1`. */
const BACKGROUND = /(?<![&>])&(?![&>\d])/;

const SHELL = /^(?:ba|da|k|z)?sh$/;

/**
 * True if npm, or a package manager that sets the same variables, has started the command as the work of a script. A
 * script that puts it into the background wants it to stay.
 */
export function isStartedByNpm({ npm_lifecycle_script: script = '' }: NodeJS.ProcessEnv): boolean {
  return OWN_COMMAND.test(script) && !BACKGROUND.test(script);
}

/** Calls `onGone` once, when those that have started this process on behalf of npm are gone. */
export function watchStarter(env: NodeJS.ProcessEnv, onGone: () => void): void {
  if (!isStartedByNpm(env)) return;
  const { ppid } = process;
  // npm runs scripts in a shell. If npm is killed at once, the shell stays.
  const parent = statusOf(ppid);
  const npm = parent !== null && SHELL.test(parent.name) ? parent.parent : null;
  const timer = setInterval(() => {
    // Windows never changes the parent's pid.
    const isThere = process.ppid === ppid && isRunning(ppid);
    if (isThere && (npm === null || statusOf(ppid)?.parent === npm)) return;
    clearInterval(timer);
    onGone();
  }, WATCH_INTERVAL_MS);
  timer.unref();
}
