/**
 * Exit statuses, error reporting and graceful shutdown for all commands.
 *
 * Invariant: a command closes its cluster before it exits, whatever the cause. Invalid input
 * produces one line on stderr.
 */

import { SAME_SIGNAL_MS, stopSignals } from '../../workers/system/signals.ts';
import { resourceAdviceFor } from '../../workers/system/system-errors.ts';
import { InputError } from '../core/base/input-error.ts';
import {
  adviceOf,
  asSentence,
  type ErrorCode,
  isRingletError,
  messageOf,
  problemOf,
} from '../core/errors.ts';
import { watchNpmParent } from './npm-parent.ts';
import { printable } from './output.ts';

export const ExitStatus = {
  Ok: 0,
  Failed: 1,
  BadInput: 2,
  /** `ringlet try` ran the tests, but could not test anything meaningful. */
  Untested: 3,
  Interrupted: 130,
} as const;
export type ExitStatus = (typeof ExitStatus)[keyof typeof ExitStatus];

export { InputError };

/**
 * Runs `work`, and converts any error into an {@link InputError}.
 * @param what The action that failed, such as `Cannot write to "x"`.
 * @param advice How to fix the problem, as a complete sentence.
 */
export function asInput<T>(what: string, work: () => T, advice?: string): T {
  try {
    return work();
  } catch (error) {
    throw inputErrorOf(what, error, advice);
  }
}

/**
 * Creates an {@link InputError} that quotes its cause.
 *
 * @param usualAdvice The advice unless a resource is exhausted or failing. It defaults to that of the cause.
 */
export function inputErrorOf(
  what: string,
  cause: unknown,
  usualAdvice = adviceOf(cause),
): InputError {
  const advice = resourceAdviceFor(cause) ?? usualAdvice;
  const problem = asSentence(`${what}: ${problemOf(cause)}`);
  return new InputError(advice === undefined ? problem : `${problem} ${advice}`, { cause });
}

/**
 * The abort reason of a command that was interrupted from outside (see
 * {@link listenForInterrupts}).
 */
export class InterruptedError extends Error {
  override readonly name = 'InterruptedError';

  constructor() {
    super('interrupted');
  }
}

/**
 * The library's error codes that indicate bad input, such as an invalid argument or an unusable
 * directory.
 */
const inputCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'RINGLET_OPTION_INVALID',
  'RINGLET_OPTION_UNKNOWN',
  'RINGLET_OPTION_N',
  'RINGLET_OPTION_DEADLINE',
  'RINGLET_QUORUM_IMPOSSIBLE',
  'RINGLET_RING_SIZE',
  'RINGLET_NODE_ID',
  'RINGLET_NODE_UNKNOWN',
  'RINGLET_FAULT_SPEC',
  'RINGLET_DATADIR',
  'RINGLET_DATADIR_NAME',
  'RINGLET_DATADIR_LINK',
  'RINGLET_DATADIR_LOCKED',
  'RINGLET_DATADIR_FOREIGN',
  'RINGLET_FORMAT_NEWER',
  'RINGLET_LINE_INVALID',
]);

/** Returns the exit status of a command that failed with this error. */
export function exitStatusOf(error: unknown): ExitStatus {
  if (error instanceof InterruptedError) return ExitStatus.Interrupted;
  if (error instanceof InputError) return ExitStatus.BadInput;
  if (isRingletError(error) && inputCodes.has(error.code)) return ExitStatus.BadInput;
  return ExitStatus.Failed;
}

/** Formats an error as one line. */
export function errorLine(error: unknown): string {
  const code = isRingletError(error) ? ` [${error.code}]` : '';
  return `ringlet: ${printable(messageOf(error).replace(/\s*\n\s*/g, ' '))}${code}`;
}

/**
 * The abort reason when stdout accepts no more output, as with `ringlet export … | head`. It is not
 * printed.
 */
export class OutputClosedError extends InterruptedError {}

/**
 * Returns the signal that starts a graceful shutdown. It aborts on Ctrl-C, on SIGTERM, when the
 * terminal closes, when stdout fails, and when the npm process that started the command exits.
 *
 * A second Ctrl-C or signal, at least a second after the first, exits the process immediately.
 */
export function listenForInterrupts(): AbortSignal {
  const controller = new AbortController();
  let firstMs = Number.POSITIVE_INFINITY;
  const onSignal = (): void => {
    if (performance.now() > firstMs + SAME_SIGNAL_MS) exitProcess(ExitStatus.Interrupted);
    firstMs = Math.min(firstMs, performance.now());
    controller.abort(new InterruptedError());
  };
  for (const name of stopSignals) process.on(name, onSignal);
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // A reader such as `head` may exit early, which is not a failure.
    if (error.code !== 'EPIPE') reportLostOutput(error);
    if (needsStdout) controller.abort(new OutputClosedError());
  });
  // Errors on stderr are ignored, because it carries only warnings and progress, and they cannot be
  // reported anywhere.
  process.stderr.on('error', () => {});
  watchNpmParent(process.env, () => controller.abort(new InterruptedError()));
  return controller.signal;
}

/** Ends the command. A workload module replaces `process.exit`, so that its code cannot do that. */
export const exitProcess: (status: ExitStatus) => never = process.exit.bind(process);

let needsStdout = true;
let hasLostOutput = false;

/**
 * Lets the command keep running if a write to stdout fails. This is for commands that print only
 * their status, such as `backup` and `import`.
 */
export function continueWithoutStdout(): void {
  needsStdout = false;
}

/**
 * Reports the first failed write to stdout and makes the command fail, even if it has already set
 * its exit status.
 */
function reportLostOutput(error: Error): void {
  if (hasLostOutput) return;
  hasLostOutput = true;
  process.stderr.write(`ringlet: Cannot write to stdout: ${asSentence(messageOf(error))}\n`);
  process.once('exit', () => {
    process.exitCode = ExitStatus.Failed;
  });
}

/**
 * Removes the signal handlers, so that Ctrl-C kills the process immediately. Call this before long
 * synchronous work, during which handlers cannot run.
 */
export function restoreDefaultSignalHandling(): void {
  for (const name of stopSignals) process.removeAllListeners(name);
}

let needsExplicitExit = false;

/** Makes {@link finishCommand} exit the process, even if a user's code has left timers or sockets open. */
export function requireExplicitExit(): void {
  needsExplicitExit = true;
}

/** Sets the exit status of a finished command, and exits if the process would otherwise stay alive. */
export async function finishCommand(status: ExitStatus): Promise<void> {
  process.exitCode = status;
  // The timers of the interrupted work would keep the process alive.
  if (status === ExitStatus.Interrupted) exitProcess(status);
  if (!needsExplicitExit) return;
  // Writes to a pipe can be asynchronous, and a failed write emits its error after its callback.
  for (const stream of [process.stdout, process.stderr]) {
    await new Promise((resolve) => stream.write('', () => setImmediate(resolve)));
  }
  exitProcess(status);
}
