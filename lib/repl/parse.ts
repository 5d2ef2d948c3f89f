/** Splits a REPL input line into a command and its arguments, according to the command's usage. */

import { shorten } from '../core/base/check.ts';
import { suggestion } from '../core/base/suggestion.ts';
import { DISK_DELAY_MS_MAX } from '../core/config/disk-delay.ts';
import { parseDurationMs } from '../terminal/duration.ts';
import { InputError } from '../terminal/exit.ts';
import { type ReplCommands, usageError } from './command.ts';
import { argumentsOfLine, wordsOfArguments } from './shell-arguments.ts';

/** Matches the usage of a command whose arguments are arbitrary text, in which `#` is no comment. */
const TEXT_USAGE = /(?<!=)\b(?:KEY|PREFIX|INDEX|NAME|DIR|QUEUE|COMMAND)\b(?!=)/;

export interface ParsedCommand {
  readonly name: string;
  /** The arguments. The last one contains the rest of the line. */
  readonly words: readonly string[];
}

/**
 * Parses one input line.
 * @throws {InputError} if the command is unknown or has the wrong number of arguments
 */
export function parseLine(line: string, commands: ReplCommands): ParsedCommand {
  const args = argumentsOfLine(line);
  const { name, rest } = splitCommand(args?.join(' ') ?? line, commands);
  if (!Object.hasOwn(commands, name)) throw unknownCommandError(name, commands);
  const { usage = '', rejectsExtraWords = false } = commands[name]!;
  const countMax = countWords(usage);
  const splitCountMax = rejectsExtraWords ? countMax + 1 : countMax;
  const nameLength = name.split(' ').length;
  // In `ctl 'set tea' green`, the first argument has more than the command's name.
  if (args !== null && args.slice(0, nameLength).join(' ') !== name) throw usageError(name, usage);
  const words =
    args === null
      ? wordsOfText(rest, usage, splitCountMax)
      : wordsOfArguments(args.slice(nameLength), usage, splitCountMax);
  if (words.length < countWords(usage.replace(/\[.*\]/, '')) || words.length > countMax) {
    throw usageError(name, usage);
  }
  return { name, words };
}

function wordsOfText(text: string, usage: string, countMax: number): string[] {
  const rest = TEXT_USAGE.test(usage) ? text : withoutComment(text);
  const quoted = /^\[?(?:KEY|PREFIX)\b/.test(usage) ? readQuoted(rest) : null;
  return quoted === null
    ? splitWords(rest, countMax)
    : [quoted.key, ...splitWords(quoted.rest, countMax - 1)];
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

function unknownCommandError(name: string, commands: ReplCommands): InputError {
  const subcommands = subcommandsOf(name, commands);
  if (subcommands.length > 0) return usageError(name, `${subcommands.join('|')} …`);
  const advice = suggestion(name, topLevelNames(commands)) || 'Type `help` to list the commands.';
  return new InputError(`Unknown command \`${name}\`. ${advice}`);
}

/**
 * Parses the delay of `slow-disk` into milliseconds, which are also the unit of a plain number.
 * @throws {InputError} if the text is not a duration, or exceeds the limit
 */
export function parseDiskDelay(text: string): number {
  const delayMs = parseDurationMs(text, 'ms');
  if (delayMs <= DISK_DELAY_MS_MAX) return delayMs;
  throw new InputError(
    `Invalid delay ${JSON.stringify(shorten(text))}. Use a duration of at most ${DISK_DELAY_MS_MAX / 1000}s, such as 200ms, or 0 to remove the delay.`,
  );
}

/**
 * Counts the arguments in a usage string. All `name=value` settings together count as the last
 * argument.
 */
function countWords(usage: string): number {
  const words = usage.split(' ').filter((word) => word !== '');
  const settings = words.findIndex((word) => word.includes('='));
  return settings === -1 ? words.length : settings + 1;
}

/**
 * Reads a quoted key that contains whitespace from the start of `text`. Double quotes enclose a
 * JSON string, and single quotes enclose literal text. A key without whitespace keeps its quotes,
 * because a bucket can have such keys and a map parses them as JSON.
 * @returns `null` if the text does not begin with such a key
 * @throws {InputError} if an escape sequence is invalid
 */
function readQuoted(text: string): { readonly key: string; readonly rest: string } | null {
  const [, word = '', rest = ''] = /^("(?:[^"\\]|\\.)*"|'[^']*')(?:\s+(.*))?$/s.exec(text) ?? [];
  if (!/\s/.test(word)) return null;
  if (word.startsWith("'")) return { key: word.slice(1, -1), rest };
  try {
    return { key: JSON.parse(word) as string, rest };
  } catch {
    throw new InputError(
      `The key ${word} is not a valid JSON string. Fix its escapes, or use single quotes to pass it literally.`,
    );
  }
}

/** Splits a text into at most `max` words. The last word takes the rest of the text. */
function splitWords(text: string, max: number): string[] {
  const words = text.split(/\s+/).filter((word) => word !== '');
  if (words.length <= max || max === 0) return words;
  const pattern = new RegExp(`^((?:\\S+\\s+){${max - 1}})(.*)$`, 's');
  const last = pattern.exec(text)![2]!;
  return [...words.slice(0, max - 1), last];
}
