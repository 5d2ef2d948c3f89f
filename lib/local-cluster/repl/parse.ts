/** Splits a REPL input line into a command and its arguments, according to the command's usage. */

import { suggestion } from '../../core/base/suggestion.ts';
import { InputError } from '../../terminal/exit.ts';
import { argumentsOfLine } from '../../terminal/shell-arguments.ts';
import { ArgumentReader, LineReader } from '../../terminal/words.ts';
import { readArguments } from './arguments.ts';
import { type ReplCommands, usageError } from './command.ts';

export interface ParsedCommand {
  readonly name: string;
  /** The arguments, in the order of the parameters in the command's usage. */
  readonly words: readonly string[];
}

/**
 * Parses one input line.
 * @param hasJsonKeys True if the selected collection is a map.
 * @throws {InputError} if the command is unknown or has the wrong number of arguments
 */
export function parseLine(
  line: string,
  commands: ReplCommands,
  hasJsonKeys = false,
): ParsedCommand {
  const args = argumentsOfLine(line);
  const { name, rest } = splitCommand(args?.join(' ') ?? line, commands);
  if (!Object.hasOwn(commands, name)) throw unknownCommandError(name, commands);
  const { usage = '' } = commands[name]!;
  const nameLength = name.split(' ').length;
  // In `ctl 'set tea' green`, the first argument has more than the command's name.
  if (args !== null && args.slice(0, nameLength).join(' ') !== name) throw usageError(name, usage);
  const reader = args === null ? new LineReader(rest) : new ArgumentReader(args.slice(nameLength));
  return { name, words: readArguments(name, usage, reader, hasJsonKeys) };
}

/** Removes a comment that starts with `#` at the beginning of a word. */
export function withoutComment(text: string): string {
  return text.replace(/(?:^|\s)#.*/s, '').trim();
}

/** Splits a line into the name of its command, which has one or two words, and the rest. */
export function splitCommand(
  line: string,
  commands: ReplCommands,
): { readonly name: string; readonly rest: string } {
  const [, first = '', rest = '', second = '', afterSecond = ''] =
    /^(\S*)\s*((\S*)\s*(.*))$/s.exec(line.trim()) ?? [];
  return subcommandsOf(first, commands).includes(second)
    ? { name: `${first} ${second}`, rest: afterSecond }
    : { name: first, rest };
}

/** Returns the words with which a line can start. */
export function topLevelNames(commands: ReplCommands): string[] {
  return [...new Set(Object.keys(commands).map((name) => name.split(' ')[0]!))];
}

/** Returns the second words of the commands whose first word is `first`. */
export function subcommandsOf(first: string, commands: ReplCommands): string[] {
  return Object.keys(commands)
    .filter((name) => name.startsWith(`${first} `))
    .map((name) => name.slice(first.length + 1));
}

export function unknownCommandError(name: string, commands: ReplCommands): InputError {
  const subcommands = subcommandsOf(name, commands);
  if (subcommands.length > 0) return usageError(name, `${subcommands.join('|')} …`);
  const advice = suggestion(name, topLevelNames(commands)) || 'Type `help` to list the commands.';
  return new InputError(`Unknown command \`${name}\`. ${advice}`);
}
