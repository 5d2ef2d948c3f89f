/**
 * Represents a command that a shell has already split into arguments. REPL syntax cannot express
 * every argument, such as an empty value or one that ends with a space. The line of such a command
 * therefore has a NUL character before each argument, which no argument can contain.
 */

const SEPARATOR = '\0';

/** Returns the line for these arguments. A single argument is a complete line in REPL syntax. */
export function lineOfArguments(args: readonly string[]): string {
  return args.length === 1 ? args[0]! : args.map((argument) => SEPARATOR + argument).join('');
}

/** Returns the arguments of a line from {@link lineOfArguments}, or `null` if it has REPL syntax. */
export function argumentsOfLine(line: string): string[] | null {
  return line.startsWith(SEPARATOR) ? line.slice(1).split(SEPARATOR) : null;
}

/** Formats a line for messages and `--json`. */
export function shownLine(line: string): string {
  return argumentsOfLine(line)?.map(quoteIfNeeded).join(' ') ?? line;
}

function quoteIfNeeded(argument: string): string {
  return /^$|^["']|\s/.test(argument) ? JSON.stringify(argument) : argument;
}
