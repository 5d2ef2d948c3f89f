/**
 * How a command ends: exit statuses, errors, and Ctrl-C.
 *
 * Invariant: however a command ends, its cluster is closed first. Bad input gives one line on stderr.
 */

import { SAME_SIGNAL_MS, stopSignals } from '../../workers/system/signals.ts';
import {
  adviceOf,
  asSentence,
  type ErrorCode,
  isRingletError,
  messageOf,
  problemOf,
} from '../core/errors.ts';
import { watchStarter } from './npm-parent.ts';

export const ExitStatus = { Ok: 0, Failed: 1, BadInput: 2, Interrupted: 130 } as const;
export type ExitStatus = (typeof ExitStatus)[keyof typeof ExitStatus];

/** An argument, a file or another input cannot be used. The user sees the message alone, as one line. */
export class InputError extends Error {
  override readonly name = 'InputError';
}

/**
 * Runs `work`, and turns any error into an {@link InputError}.
 *
 * @param what What failed, such as `Cannot write to "x"`.
 * @param advice What to do about it, as a complete sentence.
 */
export function asInput<T>(what: string, work: () => T, advice?: string): T {
  try {
    return work();
  } catch (error) {
    throw inputErrorOf(what, error, advice);
  }
}

/** Creates an {@link InputError} that quotes its cause. The advice defaults to that of the cause. */
export function inputErrorOf(what: string, cause: unknown, advice = adviceOf(cause)): InputError {
  const problem = asSentence(`${what}: ${problemOf(cause)}`);
  return new InputError(advice === undefined ? problem : `${problem} ${advice}`, { cause });
}

/** Something outside ended the command: see {@link listenForInterrupts}. */
export class InterruptedError extends Error {
  override readonly name = 'InterruptedError';

  constructor() {
    super('interrupted');
  }
}

/** Errors of the library that mean bad input: an argument or a folder cannot be used. */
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

/** The exit status after an error. */
export function exitStatusOf(error: unknown): ExitStatus {
  if (error instanceof InterruptedError) return ExitStatus.Interrupted;
  if (error instanceof InputError) return ExitStatus.BadInput;
  if (isRingletError(error) && inputCodes.has(error.code)) return ExitStatus.BadInput;
  return ExitStatus.Failed;
}

/** Formats an error as one line. */
export function errorLine(error: unknown): string {
  const code = isRingletError(error) ? ` [${error.code}]` : '';
  return `ringlet: ${messageOf(error).replace(/\s*\n\s*/g, ' ')}${code}`;
}

/** Stdout accepts no more output, as with `ringlet export … | head`. This error is not printed. */
export class OutputClosedError extends InterruptedError {}

/**
 * Creates a signal that aborts on Ctrl-C, on SIGTERM, when the terminal closes, when the reader of stdout is gone, and when
 * npm has started the command and is gone.
 * A second Ctrl-C or signal, a second or more later, ends the process at once.
 */
export function listenForInterrupts(): AbortSignal {
  const controller = new AbortController();
  let firstMs = Number.POSITIVE_INFINITY;
  const onSignal = (): void => {
    if (performance.now() > firstMs + SAME_SIGNAL_MS) process.exit(ExitStatus.Interrupted);
    firstMs = Math.min(firstMs, performance.now());
    controller.abort(new InterruptedError());
  };
  for (const name of stopSignals) process.on(name, onSignal);
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // A reader such as `head` may exit early, which is not a failure.
    if (error.code !== 'EPIPE') reportLostOutput(error);
    if (needsStdout) controller.abort(new OutputClosedError());
  });
  // Warnings and progress are advisory, and this error cannot be reported anywhere.
  process.stderr.on('error', () => {});
  watchStarter(process.env, () => controller.abort(new InterruptedError()));
  return controller.signal;
}

let needsStdout = true;
let hasLostOutput = false;

/** Lets the command continue if stdout fails. Use it if the command's work is not its output. */
export function continueWithoutStdout(): void {
  needsStdout = false;
}

/** Reports the first failed write. It can arrive after the command has chosen its exit status. */
function reportLostOutput(error: Error): void {
  if (hasLostOutput) return;
  hasLostOutput = true;
  process.stderr.write(`ringlet: Cannot write to stdout: ${asSentence(messageOf(error))}\n`);
  process.once('exit', () => {
    process.exitCode = ExitStatus.Failed;
  });
}

/** Lets Ctrl-C end the process at once. For long synchronous work, during which no listener would be called. */
export function endAtInterrupts(): void {
  for (const name of stopSignals) process.removeAllListeners(name);
}
