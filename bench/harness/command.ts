/** Command-line handling for the benchmarks: argument parsing, error output and exit statuses. */
import fs from 'node:fs';
import path from 'node:path';
import { type Command, CommanderError, InvalidArgumentError } from 'commander';
import { messageOf } from '../../lib/core/errors.ts';
import { ExitStatus, exitStatusOf, listenForInterrupts } from '../../lib/terminal/exit.ts';
import { integer } from '../../lib/terminal/options.ts';

/**
 * Runs a command with this process's arguments and sets the exit status: 0 for success, 1 for
 * failure, 2 for invalid input and 130 for an interrupt.
 * @param create Creates the command. Its signal is aborted on Ctrl-C.
 */
export async function runCommand(create: (signal: AbortSignal) => Command): Promise<void> {
  try {
    await prepare(create(listenForInterrupts())).parseAsync();
  } catch (error) {
    process.exitCode = statusAfter(error);
  }
}

/**
 * Parses this process's arguments. Exits the process after `--help` or if the arguments are
 * invalid.
 */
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

/**
 * Returns the exit status for a command's error, and prints the error unless Commander has already
 * printed it.
 */
function statusAfter(error: unknown): ExitStatus {
  if (error instanceof CommanderError) {
    return error.exitCode === 0 ? ExitStatus.Ok : ExitStatus.BadInput;
  }
  process.stderr.write(`bench: ${messageOf(error)}\n`);
  return exitStatusOf(error);
}

/** Creates an option parser for numbers greater than 0 and at most `max`. */
export function positive(max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (text.trim() !== '' && value > 0 && value <= max) return value;
    throw new InvalidArgumentError(`Expected a number greater than 0 and at most ${max}.`);
  };
}

/** Creates a parser for comma-separated integers, which it returns in ascending order. */
export function integers(min: number, max: number = 2 ** 31): (text: string) => number[] {
  const parse = integer(min, max);
  return (text) => [...new Set(text.split(',').map((word) => parse(word)))].sort((a, b) => a - b);
}

/** Parses the repeatable option `--checkout`. */
export function addCheckout(directory: string, earlier: readonly string[] = []): readonly string[] {
  if (fs.existsSync(path.join(directory, 'dist/lib/index.js'))) return [...earlier, directory];
  throw new InvalidArgumentError('Expected a checkout in which `npm run build` has been run.');
}
