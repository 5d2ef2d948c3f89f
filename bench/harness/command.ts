/** Runs the commands of the benchmarks: arguments, errors and exit statuses. */
import { type Command, CommanderError, InvalidArgumentError } from 'commander';
import { messageOf } from '../../lib/core/errors.ts';
import { ExitStatus, exitStatusOf, listenForInterrupts } from '../../lib/terminal/exit.ts';

/**
 * Runs a command with the arguments of this process, and sets the exit status: 0 done, 1 failed, 2 bad input, 130
 * interrupted.
 *
 * @param create Creates the command. The signal aborts on Ctrl-C.
 */
export async function runCommand(create: (signal: AbortSignal) => Command): Promise<void> {
  try {
    await prepare(create(listenForInterrupts())).parseAsync();
  } catch (error) {
    process.exitCode = statusAfter(error);
  }
}

/** Parses the arguments of this process. Ends the process after `--help` and after wrong arguments. */
export function readArguments<Given extends object>(command: Command): Given {
  try {
    return prepare(command).parse().opts<Given>();
  } catch (error) {
    process.exit(statusAfter(error));
  }
}

function prepare(command: Command): Command {
  return command
    .configureOutput({
      outputError: (text, write) =>
        write(`bench: ${text.replace(/^error: (.)/, (_, first: string) => first.toUpperCase())}`),
    })
    .showHelpAfterError('Use --help to see all options.')
    .allowExcessArguments(false)
    .exitOverride();
}

/** Prints the error that ended a command, unless commander has done so. */
function statusAfter(error: unknown): ExitStatus {
  if (error instanceof CommanderError) {
    return error.exitCode === 0 ? ExitStatus.Ok : ExitStatus.BadInput;
  }
  process.stderr.write(`bench: ${messageOf(error)}\n`);
  return exitStatusOf(error);
}

/** Creates a parser for numbers above 0. */
export function positive(max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (text.trim() !== '' && value > 0 && value <= max) return value;
    throw new InvalidArgumentError(`Expected a number greater than 0 and at most ${max}.`);
  };
}
